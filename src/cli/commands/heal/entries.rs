//! Heals dead drills by their entries on this machine, at engines and in namespaces. This needs no run folder.

use std::collections::BTreeSet;
use std::path::PathBuf;

use super::printable;
use crate::cli::commands::scopes::Scopes;
use crate::cli::exit::Exit;
use crate::cli::{CliError, terminal};
use firedrill_core::runtime::Runtime;
use firedrill_platform::state_store::{Scope, StoreError};
use firedrill_runner::shared::{DrillEntry, Fence, Healer, State, Store};

/// An entry, with its store.
pub struct Found {
    pub store: Store,
    pub entry: DrillEntry,
    pub is_running: bool,
}

impl Found {
    fn is_at_target_of(&self, run: &str) -> bool {
        self.store.scope != Scope::Machine && self.entry.run() == run
    }
}

/// The entries in the scopes of a command.
pub struct Entries {
    scopes: Scopes,
    /// The only run to look at, and whether the user says that it has ended.
    only: Option<(String, bool)>,
    healer: Healer,
    runtime: Runtime,
    /// The entries at targets, and then those on this machine.
    pub found: Vec<Found>,
    /// The stores that could not be read.
    pub errors: Vec<(Scope, StoreError)>,
}

impl Entries {
    /// Reads the entries. Waits until it is certain which drills are dead.
    pub fn read(scopes: Scopes, only: Option<(String, bool)>) -> Result<Entries, CliError> {
        let healer = Healer::new(&crate::providers());
        let runtime = Runtime::current_thread()?;
        let mut entries = Entries { scopes, only, healer, runtime, found: vec![], errors: vec![] };
        entries.refresh();
        Ok(entries)
    }

    /// Reads them again. An entry on this machine and its counterpart at a target go together.
    pub fn refresh(&mut self) {
        self.found = vec![];
        self.errors = vec![];
        let targets: Vec<Store> = self
            .scopes
            .stores
            .iter()
            .filter(|store| store.scope != Scope::Machine)
            .cloned()
            .collect();
        let target_scopes: Vec<Scope> = targets.iter().map(Store::pinned).collect();
        let local = self.survey_machine(&target_scopes);
        for store in &targets {
            self.read_target(store);
        }
        for dead in local.iter().filter(|found| !found.is_running) {
            self.read_counterparts(dead, &target_scopes);
        }
        self.found.extend(local);
    }

    /// All entries on this machine if the command includes it, and else those of drills at these targets.
    fn survey_machine(&mut self, target_scopes: &[Scope]) -> Vec<Found> {
        let Some(store) = Store::open(&crate::providers(), Scope::Machine) else { return vec![] };
        let includes_machine = self.scopes.stores.iter().any(|store| store.scope == Scope::Machine);
        self.survey(&store, |entry| {
            includes_machine || entry.elsewhere().any(|scope| target_scopes.contains(scope))
        })
    }

    /// Adds the entries at a target. One that has none may not exist, which is an error.
    fn read_target(&mut self, store: &Store) {
        let found = self.survey(store, |_| true);
        let has_error = self.errors.iter().any(|(scope, _)| *scope == store.scope);
        if found.is_empty()
            && !has_error
            && let Err(error) = self.runtime.block_on(store.check_exists())
        {
            self.errors.push((store.scope.clone(), error));
        }
        self.found.extend(found);
    }

    /// Adds the counterparts of an entry on this machine, except at the targets that were already read.
    fn read_counterparts(&mut self, local: &Found, read_scopes: &[Scope]) {
        for store in self.healer.other_stores(&local.store, &local.entry) {
            if !read_scopes.contains(&store.pinned()) {
                let found = self.survey(&store, |entry| entry.id == local.entry.id);
                self.found.extend(found);
            }
        }
    }

    fn survey(&mut self, store: &Store, is_wanted: impl Fn(&DrillEntry) -> bool) -> Vec<Found> {
        let (only, is_over) = self.only.clone().unzip();
        let is_over = is_over.unwrap_or_default();
        let is_wanted = |entry: &DrillEntry| {
            only.as_ref().is_none_or(|run| run == entry.run()) && is_wanted(entry)
        };
        let all = if is_over {
            self.runtime.block_on(store.entries())
        } else {
            self.runtime.block_on(self.healer.survey(store, is_wanted))
        };
        let all = all.map_err(|error| self.errors.push((store.scope.clone(), error)));
        let all = all.into_iter().flatten().filter(|(entry, _)| is_wanted(entry));
        all.map(|(entry, state)| {
            let is_running = state == State::Running && (!is_over || entry.is_in_sight());
            Found { store: store.clone(), entry, is_running }
        })
        .collect()
    }

    /// Whether a target has the entry of this run, and the run continues.
    pub fn is_running_at_target(&self, run: &str) -> bool {
        self.found.iter().any(|found| found.is_running && found.is_at_target_of(run))
    }

    /// Whether a target has the entry of this run, and the run is dead.
    pub fn is_dead_at_target(&self, run: &str) -> bool {
        self.found.iter().any(|found| !found.is_running && found.is_at_target_of(run))
    }

    /// Heals the dead drills except for these runs, and prints the results. Returns the runs that were healed, and
    /// those that were not. `replayed` gets the folders whose journals it replays.
    pub fn heal(
        &self,
        except: &BTreeSet<String>,
        replayed: &mut BTreeSet<PathBuf>,
    ) -> Result<[BTreeSet<String>; 2], CliError> {
        let mut healed = BTreeSet::new();
        let mut failed = BTreeSet::new();
        let mut retried = BTreeSet::new();
        for Found { store, entry, .. } in self.found.iter().filter(|found| !found.is_running) {
            let run = entry.run().to_string();
            let name = printable(entry.run());
            // A replay has already tried all changes of the run.
            if except.contains(&run) || failed.contains(&run) && retried.contains(&run) {
                continue;
            }
            let result = self.runtime.block_on(self.healer.heal(store, entry));
            retried.extend(result.replayed.iter().map(|_| run.clone()));
            replayed.extend(result.replayed);
            for what in &result.undone {
                terminal::data(&format!("{name}: {}\n", printable(what)))?;
            }
            for what in &result.absent {
                terminal::data(&format!(
                    "{name}: found it restored, replaced or gone, and changed nothing: {}\n",
                    printable(what)
                ))?;
            }
            for data in &result.kept {
                let data = printable(data);
                terminal::data(&format!(
                    "{name}: kept the clients' data, which you may remove: {data}\n"
                ))?;
            }
            let is_unread = |option: &&String| {
                self.found.iter().all(|found| found.store.pinned().option() != **option)
            };
            for option in result.sites.iter().filter(is_unread) {
                let option = printable(option);
                terminal::data(&format!(
                    "{name}: it also ran in another site; to heal that one: firedrill \
                     heal{option}\n"
                ))?;
            }
            for what in &result.left {
                terminal::say(&format!("{name}: not restored: {}", printable(what)));
            }
            if !result.left.is_empty() {
                let option = store.option();
                terminal::say(&format!(
                    "{name}: remove the cause and heal again, or restore that by hand, and then: \
                     firedrill heal --forget {name}{option}"
                ));
            }
            if result.left.is_empty() {
                healed.insert(run)
            } else {
                failed.insert(run)
            };
        }
        Ok([&healed - &failed, failed])
    }

    /// Removes the entries of dead drills, and names what they list.
    pub fn forget(&self) -> Result<Exit, CliError> {
        let mut exit = Exit::Pass;
        for Found { store, entry, .. } in self.found.iter().filter(|found| !found.is_running) {
            let name = printable(entry.run());
            match self.runtime.block_on(self.healer.forget(store, entry)) {
                Ok(()) => {
                    for change in entry.changes.iter().filter(|change| !change.is_link()) {
                        let change = printable(&change.to_string());
                        terminal::data(&format!("{name}: forgot {change}\n"))?;
                    }
                }
                Err(error) => {
                    CliError::of(&store.scope, error).print();
                    exit = Exit::NotRestored;
                }
            }
        }
        Ok(exit)
    }

    /// The stores that could be read.
    fn readable_stores(&self) -> Vec<Store> {
        let is_read = |store: &&Store| self.errors.iter().all(|(scope, _)| *scope != store.scope);
        self.stores().iter().filter(is_read).cloned().collect()
    }

    /// Names the fences that still hold, and returns whether there is one.
    pub fn report_fences(&self) -> bool {
        let stores = self.readable_stores();
        let mut all = self.runtime.block_on(Fence::holding(&crate::providers(), &stores));
        all.retain(|fence| self.only.as_ref().is_none_or(|(run, _)| *run == fence.run));
        for fence in &all {
            terminal::say(&format!("still fenced: {}", printable(&fence.to_string())));
        }
        !all.is_empty()
    }

    /// Removes the records of the named run's fences, and returns whether there were any.
    pub fn forget_fences(&self) -> bool {
        let Some((run, _)) = &self.only else { return false };
        self.runtime.block_on(Fence::forget(&self.readable_stores(), run))
    }

    /// Names a drill that still runs, and returns whether there is one.
    pub fn report_running(&self) -> bool {
        let running = self.found.iter().find(|found| found.is_running);
        running
            .inspect(|Found { entry, .. }| {
                let name = printable(entry.run());
                let drill = printable(&entry.to_string());
                terminal::say(&format!(
                    "{name}: the drill is still running ({drill}); stop it with Ctrl-C first"
                ));
            })
            .is_some()
    }

    /// Names the drills that may be dead although their locks have not expired.
    pub fn report_silent(&self) -> Exit {
        let silent = self.found.iter().filter(|found| {
            found.is_running && self.healer.is_silent(&found.store.scope, &found.entry)
        });
        let mut exit = Exit::Pass;
        for Found { store, entry, .. } in silent {
            let name = printable(entry.run());
            let option = store.option();
            let seconds = entry.seconds_left();
            terminal::say(&format!(
                "{name}: not healed: it has not renewed its lock, which lasts for {seconds} s \
                 more. Heal again then, or if it has certainly ended: \
                 firedrill heal {name}{option} --force"
            ));
            exit = Exit::NotRestored;
        }
        exit
    }

    /// Prints why stores could not be read. `is_optional`: whether a store is not needed for a result.
    pub fn report_errors(&self, is_optional: impl Fn(&Scope, &StoreError) -> bool) -> Exit {
        let mut exit = Exit::Pass;
        for (scope, error) in self.errors.iter().filter(|(scope, _)| !self.scopes.is_absent(scope))
        {
            let is_implied = self.scopes.is_default && *scope == Scope::Engine(None);
            let hint = if is_implied { "; to heal only this machine, add --machine" } else { "" };
            terminal::say(&format!("cannot look for dead drills in {scope}: {error}{hint}"));
            if !is_optional(scope, error) {
                exit = Exit::NotRestored;
            }
        }
        exit
    }

    /// The stores that the command names or implies.
    pub fn stores(&self) -> &[Store] {
        &self.scopes.stores
    }
}
