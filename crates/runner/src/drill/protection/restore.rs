//! The injection and the heal of a fault that restores a backup, and the fault `disaster`.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use tokio::sync::OwnedMutexGuard;

use super::backups::Backups;
use super::copy::Restored;
use super::reads::Reads;
use super::search::Search;
use super::steps::Steps;
use crate::drill::commands::Purpose;
use crate::drill::context::Context;
use crate::drill::reconcile::Reconciler;
use crate::error::{Abort, CopyError};
use crate::providers::Providers;
use firedrill_agent::plaintext::Scan;
use firedrill_core::event::EventKind;
use firedrill_platform::Storage;
use firedrill_record::history::protection::{Observation, Place};
use firedrill_record::history::run::Stage;
use firedrill_record::history::{Change, Evidence};
use firedrill_record::inventory::NodeId;
use firedrill_scenario::fault::{Disaster, Effect, RestoreCopy, RestorePhase, Spec};

/// A fault whose restore has not begun.
struct Pending {
    spec: Spec,
    nodes: Vec<NodeId>,
    /// Whether its injection is proven. Otherwise no command runs.
    is_proven: bool,
    /// Whether the destroyed data had values of the drill.
    had_writes: bool,
    /// Holds back the backups.
    _backups: Option<OwnedMutexGuard<()>>,
}

/// The faults of a drill that restore a backup.
pub(in crate::drill) struct Restores<'a> {
    context: &'a Context,
    reconciler: &'a Reconciler,
    storage: Option<&'a dyn Storage>,
    backups: &'a Backups<'a>,
    search: &'a Search,
    reads: &'a Reads<'a>,
    /// They find the nodes of a copy.
    providers: &'a Providers,
    /// The restores that the heals of active faults will run.
    pending: Mutex<BTreeMap<u32, Pending>>,
}

impl<'a> Restores<'a> {
    pub fn new(
        reconciler: &'a Reconciler,
        backups: &'a Backups<'a>,
        reads: &'a Reads<'a>,
        providers: &'a Providers,
    ) -> Restores<'a> {
        let context = backups.commands.context;
        let storage = backups.commands.target.storage();
        let search = backups.search;
        let pending = Mutex::default();
        Restores { context, reconciler, storage, backups, search, reads, providers, pending }
    }

    fn record(&self, observation: Observation) {
        self.context.emit(EventKind::Protection(observation));
    }

    fn copy<'b>(&'b self, id: u32, spec: &'b RestoreCopy) -> Result<Restored<'b>, CopyError> {
        Restored::new(self.backups, self.reads, self.providers, id, spec)
    }

    pub async fn inject(&self, id: u32, spec: Spec, effect: Effect) -> Change {
        let nodes = effect.victims.clone();
        let mut backups = None;
        let mut had_writes = false;
        if matches!(spec, Spec::RestoreCopy(_) | Spec::Disaster(_)) {
            self.search.search_backups().await;
        }
        let change = match &spec {
            Spec::RestoreCopy(copy) => {
                backups =
                    self.context.unless_stopped(self.backups.turn.clone().lock_owned()).await.ok();
                let checked = async { self.copy(id, copy)?.check_place().await }.await;
                with_proof(self.reconciler.inject(id, effect).await, checked)
            }
            Spec::Disaster(disaster) => {
                self.backups.disasters.send_modify(|count| *count += 1);
                let mut change = self.reconciler.inject(id, effect).await;
                if change.unproven.is_none() {
                    self.search.search_log_files(&nodes).await;
                    had_writes = self.destroy(id, disaster, &nodes, &mut change).await;
                }
                change
            }
            _ => self.reconciler.inject(id, effect).await,
        };
        self.pending.lock().insert(
            id,
            Pending {
                spec,
                nodes,
                is_proven: change.unproven.is_none(),
                had_writes,
                _backups: backups,
            },
        );
        change
    }

    /// Returns whether the data had values of the drill.
    async fn destroy(
        &self,
        fault: u32,
        disaster: &Disaster,
        nodes: &[NodeId],
        change: &mut Change,
    ) -> bool {
        let Some(storage) = self.storage else {
            change.unproven = Some("this target destroys no data".into());
            return false;
        };
        let marks = self.search.marks();
        let archived_at = self.backups.archived_at().await;
        let mut has_writes = false;
        // One at a time, because nodes may share a volume.
        for node in nodes {
            match storage.examine(node, &marks, Some(&disaster.keep)).await {
                Ok(examined) => {
                    has_writes |= !examined.scan.found.is_empty();
                    self.search.add(Place::Data, examined.scan);
                    change.evidence.extend(
                        examined
                            .proofs
                            .into_iter()
                            .map(|measured| Evidence { node: node.clone(), measured }),
                    );
                }
                Err(error) => {
                    change.unproven = Some(error.to_string());
                    return false;
                }
            }
        }
        change.measured = self.context.now();
        self.record(Observation::Destroyed {
            fault,
            has_writes,
            archived_at,
            keeps: !disaster.keep.is_empty(),
        });
        has_writes
    }

    async fn are_empty(&self, nodes: &[NodeId]) -> bool {
        let Some(storage) = self.storage else { return false };
        for node in nodes {
            let examined = storage.examine(node, &self.search.marks(), None).await;
            if !examined.is_ok_and(|examined| examined.scan == Scan::default()) {
                return false;
            }
        }
        true
    }

    /// Heals a fault. If it has a restore, the heal includes that.
    pub async fn heal(&self, id: u32) -> Change {
        let pending = self.pending.lock().remove(&id);
        let issued = self.context.now();
        let change = match pending.as_ref().filter(|pending| pending.is_proven) {
            Some(Pending { spec: Spec::RestoreCopy(copy), .. }) => {
                let restored = async { self.copy(id, copy)?.run().await }.await;
                Change { issued, ..with_proof(self.reconciler.heal(id).await, restored) }
            }
            Some(Pending { spec: Spec::Disaster(disaster), nodes, had_writes, .. }) => {
                Change { issued, ..self.restore_nodes(id, disaster, nodes, *had_writes).await }
            }
            _ => self.reconciler.heal(id).await,
        };
        if pending.is_some_and(|pending| matches!(pending.spec, Spec::Disaster(_))) {
            self.backups.disasters.send_modify(|count| *count -= 1);
        }
        self.reads.healed.notify_one();
        change
    }

    async fn restore_nodes(
        &self,
        fault: u32,
        disaster: &Disaster,
        nodes: &[NodeId],
        had_writes: bool,
    ) -> Change {
        let steps = Steps { commands: self.backups.commands, fault, all: &disaster.restore.0 };
        let purpose = steps.commands.purpose(Stage::Recovery, nodes);
        let stop = &self.context.stop;
        let mut is_restored =
            steps.run(RestorePhase::BeforeStart, Purpose { are_down: true, ..purpose }).await;
        let is_complete = steps.all.iter().all(|step| step.when == Some(RestorePhase::BeforeStart));
        if is_restored && is_complete && !had_writes && self.are_empty(nodes).await {
            self.record(Observation::NothingLoaded { fault });
        }
        let from = self.context.now();
        let mut change = self.reconciler.heal(fault).await;
        if is_restored && !stop.soft.is_cancelled() {
            is_restored = steps.record("start", from, change.unproven.clone())
                && steps.run(RestorePhase::AfterStart, purpose).await;
        }
        if !is_restored && stop.soft.is_cancelled() {
            change.unproven = Some(Abort::Interrupted.to_string());
        }
        Change { effective: self.context.now(), measured: self.context.now(), ..change }
    }
}

/// Adds the result of examining a copy to a change.
fn with_proof(mut change: Change, proof: Result<&'static str, CopyError>) -> Change {
    match proof {
        Ok(measured) => {
            change.evidence.push(Evidence { node: NodeId::new("copy"), measured: measured.into() });
        }
        Err(error) => change.unproven = Some(error.to_string()),
    }
    change
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use serde_json::json;

    use super::*;
    use crate::drill::fixture::{Fixture, effect};
    use firedrill_core::condition::Life;
    use firedrill_record::history::WorkloadFacts;

    /// Destroys node `a`, and restores it with this command. Returns the injection, and each step with its success.
    async fn disaster(fixture: &Fixture, command: &str) -> (Change, Vec<(String, bool)>) {
        let systems = fixture.systems(&Default::default());
        let reconciler = fixture.reconciler();
        let context = &fixture.context;
        let commands = fixture.commands(&systems);
        let search = Search::new(context.clone(), fixture.target.clone(), None);
        let backups = Backups::new(None, &commands, &search);
        let facts = WorkloadFacts::none();
        let reads = Reads::new(context, None, (&systems.workload, &facts), &fixture.monitor);
        let providers = Providers::default();
        let restores = Restores::new(&reconciler, &backups, &reads, &providers);
        let steps = json!([
            {"name": "load", "run": [command]},
            {"name": "replay", "run": ["true"], "when": "after-start"},
        ]);
        let spec = serde_json::from_value(json!({"disaster": {"nodes": "a", "restore": steps}}));
        let killed = effect(&["a"], |condition| condition.life = Life::Killed);
        let injected = restores.inject(0, spec.unwrap(), killed).await;
        assert_eq!(*backups.disasters.borrow(), 1, "backups wait");
        restores.heal(0).await;
        assert_eq!((*backups.disasters.borrow(), Arc::strong_count(&backups.turn)), (0, 1));
        let steps = fixture.events().into_iter().filter_map(|event| match event {
            EventKind::Protection(Observation::RestoreStep { name, error, .. }) => {
                Some((name, error.is_none()))
            }
            _ => None,
        });
        (injected, steps.collect())
    }

    #[tokio::test]
    async fn restore_runs_around_the_start_of_the_destroyed_node() {
        let fixture = Fixture::new();
        let (injected, steps) = disaster(&fixture, "true").await;
        assert_eq!(injected.unproven, None);
        assert_eq!(steps, ["load", "start", "replay"].map(|name| (name.into(), true)));
        assert_eq!(fixture.target.state().destroyed, ["a".into()]);
    }

    #[tokio::test]
    async fn failed_step_ends_the_restore_and_the_node_still_starts() {
        let fixture = Fixture::new();
        assert_eq!(disaster(&fixture, "false").await.1, [("load".into(), false)]);
        assert_eq!(fixture.target.lives("a"), [Life::Killed, Life::Running]);
    }

    #[tokio::test]
    async fn data_of_a_node_that_still_runs_is_not_touched() {
        let fixture = Fixture::new();
        fixture.target.state().refuses = Some(Life::Killed);
        let (injected, steps) = disaster(&fixture, "true").await;
        assert!(injected.unproven.is_some() && steps.is_empty());
        assert_eq!(fixture.target.state().destroyed, []);
    }
}
