//! Reverts what dead drills have left, with their entries as the only input.
//!
//! Invariant: no command of an entry runs. Only a journal that this user wrote on this machine can run commands, and
//! only such an entry can lead to processes, folders, an engine or a cluster. An entry in a namespace leads to another
//! namespace only if the entry there leads back.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::entry::{Change, DrillEntry, State};
use super::registration::RunEntries;
use super::store::Store;
use crate::journal::{self, REPLAY_LIMIT, Undo};
use crate::providers::Providers;
use firedrill_platform::state_store::{Scope, StoreError};
use firedrill_report::plain;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long to wait for a watchdog, or for the renewal of a lock.
pub(super) const WAIT_LIMIT: Duration = Duration::from_secs(120);

/// Heals dead drills.
#[derive(Debug)]
pub struct Healer {
    providers: Providers,
    /// The revision of each entry when it was first seen, by its ID and its scope. Each store counts its own revisions.
    first_seen: BTreeMap<(String, Scope), u64>,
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
    /// The faults that needed no revert: they were never injected, or a person has restored or replaced their objects.
    pub absent: Vec<String>,
    /// The clients' data, which stays.
    pub kept: Vec<String>,
    /// The options of `heal` for the drill's other sites.
    pub sites: BTreeSet<String>,
    /// The run's folder, if its journal was replayed.
    pub replayed: Option<PathBuf>,
    /// Whether a change remains next to which no drill may run.
    pub(super) blocks_drills: bool,
}

/// Reports all changes of another user's entry as left, unless that entry is gone.
async fn leave_foreign_entry(store: &Store, entry: &DrillEntry) -> Healed {
    if matches!(store.entry(&entry.id).await, Ok(None)) {
        return Healed::default();
    }
    let describe = |change| format!("{change} (it belongs to another user)");
    Healed {
        left: entry.changes.iter().map(describe).collect(),
        blocks_drills: entry.changes.iter().any(Change::blocks_drills),
        ..Healed::default()
    }
}

impl Healer {
    /// Creates a healer.
    pub fn new(providers: &Providers) -> Healer {
        let providers = providers.clone();
        let first_seen = BTreeMap::new();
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
            let with_changes = all.iter().filter(|(entry, _)| !entry.changes.is_empty());
            let uncertain = with_changes
                .filter(|(entry, state)| self.is_uncertain(&store.scope, entry, *state));
            if uncertain.count() == 0 || Instant::now() >= deadline {
                return Ok(all);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Whether a drill elsewhere has not renewed its lock during a wait for it.
    pub fn is_silent(&self, scope: &Scope, entry: &DrillEntry) -> bool {
        self.first_seen
            .get(&(entry.id.clone(), scope.clone()))
            .is_some_and(|first| entry.revision <= *first)
    }

    /// Whether waiting may change the state of an entry to dead. Also announces the wait.
    pub(super) fn is_uncertain(&mut self, scope: &Scope, entry: &DrillEntry, state: State) -> bool {
        let why = match state {
            State::Healing => "waiting for the watchdog of a dead drill",
            State::Running if !entry.is_in_sight() => {
                "waiting to see whether this drill still runs"
            }
            State::Running | State::Dead => return false,
        };
        if self.first_seen.keys().all(|(id, _)| *id != entry.id) {
            tracing::warn!("{why}: {}", plain(&entry.to_string()));
        }
        self.first_seen.entry((entry.id.clone(), scope.clone())).or_insert(entry.revision);
        state == State::Healing || self.is_silent(scope, entry)
    }

    /// Reverts the changes of a dead drill in one store and in its other namespaces. The rest stays in its entries.
    pub async fn heal(&self, store: &Store, listed: &DrillEntry) -> Healed {
        if listed.namespaces().next().is_none() {
            return self.heal_entry(store, listed).await;
        }
        let mut healed = Healed::default();
        let all = self.linked_entries(store, listed, &mut healed.left).await;
        for (store, entry) in &all {
            // A replay of the journal has tried all changes, and has updated all entries.
            if healed.replayed.is_none() {
                let one = self.heal_entry(store, entry).await;
                let Healed { undone, left, absent, kept, .. } = &mut healed;
                for (all, new) in
                    [(undone, one.undone), (left, one.left), (absent, one.absent), (kept, one.kept)]
                {
                    all.extend(new);
                }
                healed.blocks_drills |= one.blocks_drills;
                healed.sites.extend(one.sites);
                healed.replayed = one.replayed;
            }
        }
        if !healed.left.is_empty() {
            return healed;
        }
        for (store, _) in &all {
            if let Ok(Some(mut entry)) = store.entry(&listed.id).await {
                entry.changes.retain(|change| !change.is_link());
                let _ = store.end(entry).await; // the next heal tries again
            }
        }
        healed
    }

    /// The current entries of a drill in this namespace and in its others. `errors` gets those that cannot be read.
    async fn linked_entries(
        &self,
        store: &Store,
        listed: &DrillEntry,
        errors: &mut Vec<String>,
    ) -> Vec<(Store, DrillEntry)> {
        let Scope::Namespace(which) = &store.scope else { return vec![] };
        let others = listed.namespaces().map(|name| Scope::Namespace(which.with_namespace(name)));
        let others = others.filter_map(|scope| Store::open(&self.providers, scope));
        let mut all = vec![];
        for other in [store.clone()].into_iter().chain(others) {
            let is_linked = |entry: &DrillEntry| {
                other.scope == store.scope
                    || entry.namespaces().any(|name| *name == which.namespace)
            };
            match other.entry(&listed.id).await {
                Ok(entry) => {
                    all.extend(entry.filter(is_linked).map(|entry| (other.clone(), entry)))
                }
                Err(why) => errors.push(format!("changes in {} ({why})", other.scope)),
            }
        }
        all
    }

    /// Reverts the changes of one entry: with the journal of its run if that may be replayed, and then one by one.
    async fn heal_entry(&self, store: &Store, listed: &DrillEntry) -> Healed {
        let mut healed = Healed::default();
        let mut entry = listed.clone();
        if store.scope == Scope::Machine {
            let Some(own) = store.own_entry(&entry.id) else {
                // Writing the entry would make it this user's own.
                return leave_foreign_entry(store, listed).await;
            };
            entry = DrillEntry { watchdog: listed.watchdog, ..own };
            entry.drop_healed();
        }

        let has_commands = entry.changes.iter().any(|change| matches!(change, Change::Manual(_)));
        let may_replay = self.runs_commands || !has_commands;
        let own_journal = entry.journal().filter(|(_, found)| found.why_untrusted().is_none());
        let has_own_journal = own_journal.is_some();
        if let Some((folder, found)) = own_journal
            && !found.is_restored()
            && may_replay
        {
            self.replay(folder, &mut healed).await;
            if !healed.left.is_empty() {
                // The replay has updated the entry in the store.
                let current = store.entry(&entry.id).await.unwrap_or(Some(entry));
                healed.blocks_drills =
                    current.is_some_and(|entry| entry.changes.iter().any(Change::blocks_drills));
                return healed;
            }
            entry.drop_healed();
        }

        // Processes go first, because they could write to the folder again.
        entry.changes.sort_by_key(|change| !matches!(change, Change::Processes(_)));
        let remaining = self.revert_all(store, &entry, &mut healed).await;
        healed.blocks_drills |= remaining.iter().any(Change::blocks_drills);
        if store.scope != Scope::Machine {
            self.update_copy(&entry.id, &store.pinned(), &remaining).await;
            // The folder may be shared with the container in which the drill ran.
            let is_done = remaining.iter().all(Change::is_link);
            if is_done
                && !has_own_journal
                && let Some(folder) = &entry.folder
            {
                journal::forget(folder);
            }
        }
        if let Err(why) = store.end(DrillEntry { changes: remaining, ..entry }).await {
            healed.left.push(format!("its entry in {} ({why})", store.scope));
        }
        healed
    }

    /// Reverts the changes of an entry in their order. Returns those that must stay in it.
    async fn revert_all(
        &self,
        store: &Store,
        entry: &DrillEntry,
        healed: &mut Healed,
    ) -> Vec<Change> {
        let mut remaining = vec![];
        for change in &entry.changes {
            match change {
                Change::Elsewhere(scope, copy) if store.scope == Scope::Machine => {
                    remaining.extend(self.revert_copy(scope, entry, copy, healed).await);
                }
                Change::Namespaces(_) => remaining.push(change.clone()),
                Change::Sites(all) => healed.sites.extend(all.iter().cloned()),
                _ => remaining.extend(self.revert(&store.scope, entry, change, healed).await),
            }
        }
        remaining
    }

    /// Removes a dead drill's entry and its marks, without reverting anything. Its other namespaces keep theirs.
    pub async fn forget(&self, store: &Store, entry: &DrillEntry) -> Result<(), StoreError> {
        for change in entry.changes.iter().filter_map(|c| c.on_platform(&store.scope, entry.run()))
        {
            let forget = move |providers: &Providers| providers.get(change.kind())?.forget(&change);
            if let Ok(Err(why)) = self.blocking(forget).await {
                tracing::warn!("its mark stays: {why}");
            }
        }
        store.remove(&entry.id).await?;
        entry.journal().iter().for_each(|(folder, _)| journal::forget(folder));
        Ok(())
    }

    /// The stores with the other entries of a drill that this user ran on this machine.
    pub fn other_stores(&self, store: &Store, entry: &DrillEntry) -> Vec<Store> {
        let own = store.own_entry(&entry.id).unwrap_or_default();
        own.elsewhere().filter_map(|scope| Store::open(&self.providers, scope.clone())).collect()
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
        healed.undone = replayed.undone;
        healed.left = replayed.left;
        healed.replayed = Some(folder);
    }

    /// Reverts a change of an entry in this scope. Returns it if the entry has to keep it.
    async fn revert(
        &self,
        scope: &Scope,
        entry: &DrillEntry,
        change: &Change,
        healed: &mut Healed,
    ) -> Option<Change> {
        let undo = match (change, scope) {
            (Change::ClientData(data), _) => {
                healed.kept.push(data.clone());
                return (!self.has_reader).then(|| change.clone());
            }
            (Change::Folder(path), Scope::Machine) => Some(Undo::RemoveFolder(path.clone())),
            (Change::Processes(mark), Scope::Machine) => {
                Some(Undo::ReapProcesses { run: mark.clone() })
            }
            _ => change.on_platform(scope, entry.run()).map(Undo::Platform),
        };
        let run = entry.run().to_string();
        let revert = move |providers: &Providers| match undo {
            Some(undo) => journal::revert_without_journal(providers, &run, &undo),
            None => Err("without the run's folder, only a person may revert it".into()),
        };
        match self.blocking(revert).await.flatten() {
            Ok(Some(what)) => healed.undone.push(what),
            Ok(None) => healed.absent.extend(change.is_fault().then(|| change.to_string())),
            Err(why) => {
                healed.left.push(format!("{change} ({why})"));
                return Some(change.clone());
            }
        }
        None
    }

    /// Reverts this machine's copy of the changes at a target, if the entry there is gone. Pruning may have removed it.
    /// Returns what this machine has to keep.
    async fn revert_copy(
        &self,
        scope: &Scope,
        entry: &DrillEntry,
        copy: &[Change],
        healed: &mut Healed,
    ) -> Option<Change> {
        let whole = Change::Elsewhere(scope.clone(), copy.to_vec());
        let others = match Store::open(&self.providers, scope.clone()) {
            Some(store) => store.entries().await.map_err(|why| why.to_string()),
            None => Err("this firedrill was built without that target".into()),
        };
        // The faults of a drill that runs on the same nodes look like these.
        let is_in_the_way = |(other, state): &(DrillEntry, State)| {
            other.id == entry.id
                || *state == State::Running
                    && !other.members.is_disjoint(&entry.members)
                    && !copy.is_empty()
        };
        match others {
            Ok(others) if others.iter().any(is_in_the_way) => return Some(whole),
            Ok(_) => {}
            Err(why) => {
                healed.left.push(format!("{whole} ({why})"));
                return Some(whole);
            }
        }
        let mut remaining = vec![];
        let known = healed.absent.len();
        for change in copy {
            remaining.extend(self.revert(scope, entry, change, healed).await);
        }
        healed.blocks_drills |= remaining.iter().any(Change::blocks_drills);
        healed.absent.truncate(known); // another machine has healed them
        (!remaining.is_empty()).then(|| Change::Elsewhere(scope.clone(), remaining))
    }

    /// Keeps only these changes in this machine's copy of a scope, if it has one.
    async fn update_copy(&self, id: &str, scope: &Scope, remaining: &[Change]) {
        let Some(store) = Store::open(&self.providers, Scope::Machine) else { return };
        let Some(mut entry) = store.own_entry(id) else { return };
        let has_sites = entry.elsewhere().map(Scope::platform).collect::<BTreeSet<_>>().len() > 1;
        for change in &mut entry.changes {
            if let Change::Elsewhere(other, copy) = change
                && (other == scope || !has_sites && other.namespace() == scope.namespace())
            {
                copy.retain(|change| remaining.contains(change));
            }
        }
        let _ = store.end(entry).await;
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
        let healer = Healer { has_reader: false, ..Healer::new(providers) };
        let mut left = vec![];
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn higher_revision_in_another_store_is_no_sign_of_life() {
        let mut healer = Healer::new(&Providers::default());
        let mut is_uncertain = |scope, revision| {
            let entry = DrillEntry { host: "other".into(), revision, ..DrillEntry::default() };
            healer.is_uncertain(&scope, &entry, State::Running)
        };
        assert!(is_uncertain(Scope::Machine, 3));
        assert!(is_uncertain(Scope::Engine(None), 4));
        assert!(!is_uncertain(Scope::Engine(None), 5));
    }
}
