//! Reverts what dead drills have left, with their entries as the only input.
//!
//! Invariant: no command of an entry runs. Only a journal that this user wrote on this machine can run commands, and
//! only such an entry can lead to processes, folders or another scope.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::entry::{Change, DrillEntry, State};
use super::registration::RunEntries;
use super::store::Store;
use crate::journal::{self, REPLAY_LIMIT, Undo};
use crate::providers::Providers;
use firedrill_report::plain;
use firedrill_target::state_store::{Scope, StoreError};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long to wait for a watchdog, or for the renewal of a lock.
const WAIT_LIMIT: Duration = Duration::from_secs(120);
const FOREIGN: &str = "it belongs to another user";

/// Heals dead drills.
#[derive(Debug)]
pub struct Healer {
    providers: Providers,
    /// The revision of each entry when it was first seen.
    first_seen: BTreeMap<String, u64>,
    /// Whether the commands in a run's own journal may run.
    pub(super) runs_commands: bool,
    /// Whether a person gets the result. Otherwise the entry continues to name the clients' data.
    has_reader: bool,
}

/// The result of healing one entry.
#[derive(Debug, Default)]
pub struct Healed {
    /// Descriptions of the reverted changes.
    pub undone: Vec<String>,
    /// Descriptions of the changes that remain, each with its reason.
    pub left: Vec<String>,
    /// The clients' data, which stays.
    pub kept: Vec<String>,
    /// The run's folder, if its journal was replayed.
    pub replayed: Option<PathBuf>,
    /// Whether a change remains next to which no drill may run.
    pub(super) blocks_drills: bool,
}

impl Healer {
    /// Creates a healer.
    pub fn new(providers: &Providers) -> Healer {
        let (providers, first_seen) = (providers.clone(), BTreeMap::new());
        Healer { providers, first_seen, runs_commands: true, has_reader: true }
    }

    /// Lists the wanted entries when their states are certain: waits for watchdogs, and until each drill on another
    /// machine has renewed its lock or lost it.
    pub async fn survey(
        &mut self,
        store: &Store,
        is_wanted: impl Fn(&DrillEntry) -> bool,
    ) -> Result<Vec<(DrillEntry, State)>, StoreError> {
        let deadline = Instant::now() + WAIT_LIMIT;
        loop {
            let mut all = store.entries().await?;
            all.retain(|(entry, _)| is_wanted(entry));
            let uncertain = all.iter().filter(|(entry, state)| self.is_uncertain(entry, *state));
            if uncertain.count() == 0 || Instant::now() >= deadline {
                return Ok(all);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Also announces the wait for an entry.
    fn is_uncertain(&mut self, entry: &DrillEntry, state: State) -> bool {
        let why = match state {
            _ if entry.changes.is_empty() => return false,
            State::Healing => "waiting for the watchdog of a dead drill",
            State::Running if !entry.is_in_sight() => {
                "waiting to see whether this drill still runs"
            }
            State::Running | State::Dead => return false,
        };
        let first = *self.first_seen.entry(entry.id.clone()).or_insert_with(|| {
            tracing::warn!("{why}: {}", plain(&entry.to_string()));
            entry.revision
        });
        state == State::Healing || entry.revision <= first
    }

    /// Reverts the changes of a dead drill in one store, and leaves the others in its entry.
    pub async fn heal(&self, store: &Store, entry: &DrillEntry) -> Healed {
        let mut healed = Healed::default();
        if store.scope == Scope::Machine && store.own_entry(&entry.id).is_none() {
            // Writing the entry would make it this user's own.
            let changes = entry.changes.iter();
            healed.left = changes.map(|change| format!("{change} ({FOREIGN})")).collect();
            healed.blocks_drills = entry.changes.iter().any(Change::blocks_drills);
            return healed;
        }
        let has_commands = entry.changes.iter().any(|change| matches!(change, Change::Manual(_)));
        let own = entry.journal().filter(|(_, found)| found.why_untrusted().is_none());
        let has_own_journal = own.is_some();
        let mut entry = entry.clone();
        if let Some((folder, _)) =
            own.filter(|(_, found)| !found.is_restored() && (self.runs_commands || !has_commands))
        {
            self.replay(folder, &mut healed).await;
            // Without a link in the folder, the entry is as before.
            if healed.replayed.is_some() && healed.left.is_empty() {
                entry.changes.retain(|change| {
                    matches!(
                        change,
                        Change::ClientData(_) | Change::Elsewhere(_) | Change::Unknown(_)
                    )
                });
            } else if healed.replayed.is_some() {
                let now = store.entry(&entry.id).await.unwrap_or(Some(entry));
                healed.blocks_drills =
                    now.iter().flat_map(|now| &now.changes).any(Change::blocks_drills);
                return healed;
            }
        }
        let mut remaining = vec![];
        // Processes could write to the folder again.
        entry.changes.sort_by_key(|change| !matches!(change, Change::Processes(_)));
        for change in &entry.changes {
            match self.revert(store, &entry, change, &mut healed).await {
                Ok(true) => continue,
                Ok(false) => {}
                Err(why) => healed.left.push(format!("{change} ({why})")),
            }
            remaining.push(change.clone());
        }
        healed.blocks_drills = remaining.iter().any(Change::blocks_drills);
        if remaining.is_empty() && !has_own_journal && store.scope != Scope::Machine {
            // The folder may be shared with the container in which the drill ran.
            entry.folder.iter().for_each(|folder| journal::forget(folder));
        }
        if let Err(why) = store.end(DrillEntry { changes: remaining, ..entry }).await {
            healed.left.push(format!("its entry in {} ({why})", store.scope));
        }
        healed
    }

    /// Removes a dead drill's entry without reverting anything.
    pub async fn forget(&self, store: &Store, entry: &DrillEntry) -> Result<(), StoreError> {
        store.remove(&entry.id).await?;
        entry.journal().iter().for_each(|(folder, _)| journal::forget(folder));
        Ok(())
    }

    /// The store with the other entry of a drill that this user ran on this machine.
    pub fn other_store(&self, store: &Store, entry: &DrillEntry) -> Option<Store> {
        Store::open(&self.providers, store.own_entry(&entry.id)?.elsewhere()?.clone())
    }

    /// Waits until the nodes exist that reverting the entry's changes has brought back.
    pub(super) async fn await_nodes(&self, store: &Store, entry: &DrillEntry) {
        for change in entry.changes.iter().filter(|change| change.removes_nodes()) {
            let Some(change) = change.on_platform(&store.scope, entry.run()) else { continue };
            let wait =
                move |providers: &Providers| providers.get(change.kind())?.await_nodes(&change);
            if let Ok(Err(why)) = self.blocking(wait).await {
                tracing::warn!("{why}");
            }
        }
    }

    async fn replay(&self, folder: PathBuf, healed: &mut Healed) {
        let path = folder.clone();
        let replay = move |providers: &Providers| journal::replay(providers, &path, REPLAY_LIMIT);
        let Ok(Ok(replayed)) = self.blocking(replay).await else { return };
        if let Some(entries) = RunEntries::find(&self.providers, &folder) {
            entries.follow_journal(&folder).await;
        }
        (healed.undone, healed.left, healed.replayed) =
            (replayed.undone, replayed.left, Some(folder));
    }

    /// Returns whether the entry no longer needs the change.
    async fn revert(
        &self,
        store: &Store,
        entry: &DrillEntry,
        change: &Change,
        healed: &mut Healed,
    ) -> Result<bool, String> {
        let is_own = || store.own_entry(&entry.id).is_some_and(|own| own.changes.contains(change));
        let undo = match change {
            Change::ClientData(data) => {
                healed.kept.push(data.clone());
                return Ok(self.has_reader);
            }
            Change::Manual(_) => {
                return Err("without the run's folder, only a person may do that".into());
            }
            Change::Folder(_) | Change::Processes(_) | Change::Elsewhere(_) if !is_own() => {
                return Err(FOREIGN.into());
            }
            Change::Elsewhere(scope) => {
                let other = Store::open(&self.providers, scope.clone());
                let other = other.ok_or("this firedrill was built without that target")?;
                let found = other.entry(&entry.id).await.map_err(|why| why.to_string())?;
                return Ok(found.is_none());
            }
            Change::Folder(path) => Undo::RemoveFolder(path.clone()),
            Change::Processes(mark) => Undo::ReapProcesses { run: mark.clone() },
            _ => Undo::Platform(
                change
                    .on_platform(&store.scope, entry.run())
                    .ok_or("firedrill cannot revert it")?,
            ),
        };
        let run = entry.run().to_string();
        let revert =
            move |providers: &Providers| journal::revert_without_journal(providers, &run, &undo);
        healed.undone.extend(self.blocking(revert).await??);
        Ok(true)
    }

    async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Providers) -> T + Send + 'static,
    ) -> Result<T, String> {
        let providers = self.providers.clone();
        tokio::task::spawn_blocking(move || work(&providers)).await.map_err(|why| why.to_string())
    }
}

impl RunEntries {
    /// Heals a run whose folder is gone, for its watchdog. Returns what remains.
    pub(crate) async fn heal(&self, providers: &Providers) -> Vec<String> {
        let (healer, mut left) = (Healer { has_reader: false, ..Healer::new(providers) }, vec![]);
        for store in &self.stores {
            match store.entry(&self.id).await {
                Ok(None) => {}
                Ok(Some(entry)) => left
                    .extend(healer.heal(store, &DrillEntry { watchdog: None, ..entry }).await.left),
                Err(why) => left.push(format!("changes in {} ({why})", store.scope)),
            }
        }
        left
    }
}
