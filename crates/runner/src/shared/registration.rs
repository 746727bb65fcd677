//! Keeps the entries of a running drill up to date: renews their locks, and copies the journal's changes into them.
//!
//! Invariant: the entry at the target has a change before it is made, so that any machine can revert it. An entry
//! outlasts its drill while it has changes.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::future::{BoxFuture, join_all, try_join_all};
use jiff::Timestamp;
use tokio::sync::{Mutex, watch};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::entry::{Change, DrillEntry};
use super::fences::Fence;
use super::store::Store;
use crate::control::Stop;
use crate::journal::{self, Mirror, Undo};
use crate::providers::Providers;
use firedrill_core::runtime::Runtime;
use firedrill_platform::state_store::{Fenced, Scope, StoreError};

/// The entries' ID and their scopes, in the run's folder.
const FILE: &str = "lock.json";
/// After how many seconds a lock is renewed.
const RENEWAL_SECS: i64 = 10;
/// The pause before a failed write is repeated.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// How long an update of the target's entry waits, so that it does not delay the write before an injection.
const UPDATE_DELAY: Duration = Duration::from_millis(150);

/// How long a change waits for one site, if another can record it too.
const SITE_TIMEOUT: Duration = Duration::from_secs(1);

/// The entries of a drill.
#[derive(Debug)]
pub(crate) struct Registration {
    /// At most one on this machine, and one in each scope of the target.
    slots: Vec<Slot>,
    /// The pinned scopes of the entries at the target.
    targets: Vec<Scope>,
    draft: watch::Sender<Draft>,
    validity: Duration,
    /// Whether another firedrill took the drill for dead.
    is_displaced: AtomicBool,
}

/// What the entries should say.
#[derive(Debug, Default)]
pub(super) struct Draft {
    pub entry: DrillEntry,
    pub faults: BTreeMap<u32, String>,
    open: Vec<Undo>,
    data: BTreeSet<String>,
}

/// The lock names of a drill's nodes in one scope.
#[derive(Debug, Clone, Default)]
pub(super) struct Locks {
    /// Those that it locks.
    pub nodes: BTreeSet<String>,
    /// All.
    pub members: BTreeSet<String>,
}

impl Locks {
    /// The drill's entry in this scope.
    pub fn entry(&self, common: &DrillEntry) -> DrillEntry {
        DrillEntry { nodes: self.nodes.clone(), members: self.members.clone(), ..common.clone() }
    }
}

/// The pinned scopes of those stores that are at a target.
fn targets<'a>(stores: impl Iterator<Item = &'a Store>) -> Vec<Scope> {
    stores.map(Store::pinned).filter(|scope| *scope != Scope::Machine).collect()
}

#[derive(Debug)]
struct Slot {
    store: Store,
    locks: Locks,
    /// Its position among the scopes of the target. `None`: it is on this machine.
    position: Option<usize>,
    /// The entry that the store has confirmed, with the revision of the latest attempt, and whether that has failed.
    written: Mutex<(DrillEntry, bool)>,
}

impl Registration {
    /// Creates a registration in stores that have this entry already.
    pub(super) fn new(
        stores: Vec<(Store, Locks)>,
        entry: DrillEntry,
        validity: Duration,
    ) -> Registration {
        let targets = targets(stores.iter().map(|(store, _)| store));
        let slot = |(store, locks): (Store, Locks)| {
            let position = targets.iter().position(|scope| *scope == store.pinned());
            Slot { written: Mutex::new((locks.entry(&entry), false)), store, locks, position }
        };
        let slots = stores.into_iter().map(slot).collect();
        let draft = watch::Sender::new(Draft { entry, ..Draft::default() });
        Registration { slots, targets, draft, validity, is_displaced: AtomicBool::new(false) }
    }

    pub(super) fn edit(&self, edit: impl FnOnce(&mut Draft)) {
        self.draft.send_modify(edit);
    }

    /// Links the entries and the run in this folder.
    pub fn attach(&self, folder: &Path) {
        self.edit(|draft| draft.entry.folder = Some(folder.into()));
        let scopes: Vec<_> = self.slots.iter().map(|slot| slot.store.pinned()).collect();
        let link = serde_json::json!([self.draft.borrow().entry.id, scopes]);
        let _ = fs::write(folder.join(FILE), link.to_string());
    }

    /// Names the drill's watchdog, for which others wait.
    pub fn set_watchdog(&self, pid: Option<u32>) {
        let process = pid.and_then(|pid| Some((pid, journal::start_time(pid)?)));
        self.edit(|draft| draft.entry.watchdog = process);
    }

    /// The entry that a store should have, except for its revision and its lock.
    fn entry(&self, slot: &Slot) -> DrillEntry {
        let draft = self.draft.borrow();
        let (local, mut shared) = Change::split(&draft.open, &draft.data, &self.targets);
        DrillEntry {
            changes: slot.position.map_or(local, |at| shared.swap_remove(at)),
            faults: draft.faults.values().cloned().collect(),
            ..slot.locks.entry(&draft.entry)
        }
    }

    /// Writes an entry if its lock is due or it has changed. `is_urgent`: only if it lacks a change.
    async fn write(&self, slot: &Slot, is_urgent: bool) -> Result<(), StoreError> {
        let (written, has_failed) = &mut *slot.written.lock().await;
        let now = Timestamp::now().as_second();
        let validity = self.validity.as_secs() as i64;
        let revision = written.revision;
        let expires = written.expires;
        let entry = DrillEntry { revision, expires, ..self.entry(slot) };
        let is_needed = if is_urgent {
            entry.changes.iter().any(|change| !written.changes.contains(change))
        } else {
            entry != *written || (now + validity - expires).abs() >= RENEWAL_SECS
        };
        if !is_needed && !*has_failed {
            return Ok(());
        }
        if expires < now && slot.store.scope != Scope::Machine {
            let found = slot.store.entry(&entry.id).await?;
            self.is_displaced
                .fetch_or(found.is_none_or(|found| found.expires == 0), Ordering::Relaxed);
        }
        let entry = DrillEntry { revision: revision + 1, expires: now + validity, ..entry };
        written.revision = entry.revision;
        *has_failed = true;
        slot.store.put(&entry).await?;
        *written = entry;
        *has_failed = false;
        Ok(())
    }

    /// Writes the entries of one engine or cluster that lack a change.
    async fn flush_platform(&self, platform: &Scope) -> Result<(), String> {
        let scope =
            |slot: &Slot| slot.position.map_or(Scope::Machine, |at| self.targets[at].platform());
        for slot in self.slots.iter().filter(|slot| scope(slot) == *platform) {
            let written = self.write(slot, true).await;
            written.map_err(|why| {
                format!("cannot record the change in {}: {why}", slot.store.scope)
            })?;
        }
        Ok(())
    }

    /// Updates the entries until `end`. Does not return during a write, which could otherwise overtake the release.
    pub async fn maintain(&self, stop: &Stop, end: &CancellationToken) {
        let maintain = async |slot: &Slot| {
            let mut draft = self.draft.subscribe();
            loop {
                let _ = self.write(slot, false).await; // the fault may be the cause
                if self.is_displaced.load(Ordering::Relaxed) {
                    let why =
                        "the drill's lock has expired, and another firedrill took it for dead";
                    stop.request(why.into(), None);
                }
                let pause = async {
                    let has_changed = timeout(RETRY_INTERVAL, draft.changed()).await.is_ok();
                    if has_changed && slot.store.scope != Scope::Machine {
                        sleep(UPDATE_DELAY).await;
                    }
                };
                if end.run_until_cancelled(pause).await.is_none() {
                    return;
                }
            }
        };
        join_all(self.slots.iter().map(maintain)).await;
    }

    /// Ends the locks. Changes that the drill could not revert stay in the entries. Its report names the clients' data.
    pub async fn release(&self) {
        self.edit(|draft| draft.data.clear());
        let at_target = self.slots.iter().filter(|slot| slot.position.is_some());
        let is_any_left = at_target.flat_map(|slot| self.entry(slot).changes).any(|c| !c.is_link());
        let release = async |slot: &Slot, keeps_links: bool| {
            let revision = slot.written.lock().await.0.revision;
            let mut entry = DrillEntry { revision, ..self.entry(slot) };
            entry.changes.retain(|change| keeps_links || !change.is_link());
            slot.store.end(entry).await.is_ok()
        };
        let (shared, own): (Vec<_>, Vec<_>) =
            self.slots.iter().partition(|slot| slot.position.is_some());
        let released = join_all(shared.into_iter().map(|slot| release(slot, is_any_left))).await;
        let mut is_released = released.into_iter().all(|ok| ok);
        // A site that is gone keeps its lock, and `heal` has to find it.
        let has_sites = self.targets.iter().any(|one| one.platform() != self.targets[0].platform());
        for slot in own {
            is_released &= release(slot, is_any_left || has_sites && !is_released).await;
        }
        let draft = self.draft.borrow();
        if is_released
            && draft.open.is_empty()
            && let Some(folder) = &draft.entry.folder
        {
            let _ = fs::remove_file(folder.join(FILE));
        }
    }
}

impl Mirror for Registration {
    fn set_open(&self, open: Vec<Undo>) {
        self.edit(|draft| draft.open = open);
    }

    fn set_client_data(&self, data: &str, exists: bool) {
        self.edit(|draft| {
            _ = if exists { draft.data.insert(data.into()) } else { draft.data.remove(data) }
        });
    }

    fn set_fence<'a>(
        &self,
        scope: Scope,
        object: Fenced,
        run: Option<&'a str>,
    ) -> BoxFuture<'a, ()> {
        let stores = self.slots.iter().map(|slot| slot.store.clone()).collect();
        Box::pin(Fence::record(stores, scope, object, run))
    }

    fn flush<'a>(&'a self, changes: &'a [Undo]) -> BoxFuture<'a, Result<(), String>> {
        Box::pin(async {
            // The changes of other nodes then share the write.
            tokio::task::yield_now().await;
            let _ = self.flush_platform(&Scope::Machine).await;
            let mut platforms: Vec<_> = self.targets.iter().map(Scope::platform).collect();
            platforms.dedup();
            let is_changed = |platform: &&Scope| {
                changes.iter().any(|one| one.platform().as_ref() == Some(platform))
            };
            let changed: Vec<_> = platforms.iter().filter(is_changed).collect();
            if !changed.is_empty() {
                return try_join_all(changed.into_iter().map(|one| self.flush_platform(one)))
                    .await
                    .map(drop);
            }
            // Each site gets the other changes, and any site may be gone.
            let Some((last, others)) = platforms.split_last() else { return Ok(()) };
            for platform in others {
                if let Ok(Ok(())) = timeout(SITE_TIMEOUT, self.flush_platform(platform)).await {
                    return Ok(());
                }
            }
            self.flush_platform(last).await
        })
    }
}

/// The entries of a run, as its folder names them.
#[derive(Debug)]
pub struct RunEntries {
    pub(super) id: String,
    /// Those of the target come first, beginning with the drill's own scope.
    pub(super) stores: Vec<Store>,
}

impl RunEntries {
    /// Reads the link in a run's folder. `None`: the run has no entries any more.
    pub fn find(providers: &Providers, folder: &Path) -> Option<RunEntries> {
        let (id, mut scopes): (String, Vec<Scope>) =
            serde_json::from_slice(&fs::read(folder.join(FILE)).ok()?).ok()?;
        scopes.sort_by_key(|scope| *scope == Scope::Machine);
        let stores = scopes.into_iter().filter_map(|scope| Store::open(providers, scope));
        Some(RunEntries { id, stores: stores.collect() })
    }

    /// Like [`RunEntries::follow_journal`]. Blocks.
    pub fn update(providers: &Providers, folder: &Path) {
        if let Some((entries, runtime)) =
            RunEntries::find(providers, folder).zip(Runtime::current_thread().ok())
        {
            runtime.block_on(entries.follow_journal(folder));
            runtime.shutdown_background();
        }
    }

    /// Ends the locks of a dead run, and removes from its entries what a replay of its journal has reverted.
    pub(super) async fn follow_journal(&self, folder: &Path) {
        let Ok(found) = journal::find(folder) else { return };
        let open: Vec<_> = found.open.into_iter().map(|(_, undo)| undo).collect();
        let (local, shared) = Change::split(&open, &BTreeSet::new(), &targets(self.stores.iter()));
        let at_targets = shared.concat();
        let has_links = at_targets.iter().any(|change| !change.is_link());
        let mut is_any_left = false;
        let mut is_updated = true;
        for (at, store) in self.stores.iter().enumerate() {
            let open = shared.get(at).unwrap_or(&local);
            // This process may not know the run's secrets, so the texts of commands may differ.
            let has_commands = open.iter().any(|change| matches!(change, Change::Manual(_)));
            let update = async {
                let entry = match store.scope {
                    Scope::Machine => store.own_entry(&self.id),
                    _ => store.entry(&self.id).await?,
                };
                let Some(mut entry) = entry else { return Ok(false) };
                entry.changes.retain_mut(|change| match change {
                    Change::ClientData(_) | Change::Unknown(_) => true,
                    Change::Manual(_) => has_commands,
                    Change::Namespaces(_) | Change::Sites(_) => has_links,
                    Change::Elsewhere(_, copy) => {
                        copy.retain(|change| at_targets.contains(change));
                        is_any_left
                    }
                    change => open.contains(change),
                });
                let is_left = !entry.changes.is_empty();
                store.end(DrillEntry { watchdog: None, ..entry }).await.map(|()| is_left)
            };
            let is_left: Result<_, StoreError> = update.await;
            is_updated &= is_left.is_ok();
            is_any_left |= is_left.unwrap_or(true);
        }
        if is_updated && open.is_empty() {
            let _ = fs::remove_file(folder.join(FILE));
        }
    }
}
