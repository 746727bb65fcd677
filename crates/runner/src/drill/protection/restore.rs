//! The injection and the heal of a fault that restores a backup, and the fault `disaster`.

use futures::future::join_all;
use tokio::sync::OwnedMutexGuard;

use crate::drill::Drill;
use crate::drill::commands::Purpose;
use crate::drill::groups::Systems;
use crate::drill::reconcile::Reconciler;
use crate::error::Abort;
use firedrill_agent::plaintext::Scan;
use firedrill_record::history::protection::{Observation, Place};
use firedrill_record::history::run::Stage;
use firedrill_record::history::{Change, Evidence, Time};
use firedrill_record::inventory::NodeId;
use firedrill_scenario::fault::{Disaster, Effect, RestorePhase, RestoreStep, Spec};

/// A fault whose restore has not begun.
pub(super) struct Pending {
    spec: Spec,
    nodes: Vec<NodeId>,
    /// Whether its injection is proven. Otherwise no command runs.
    is_proven: bool,
    /// Whether the destroyed data had values of the drill.
    had_writes: bool,
    /// Holds back the backups.
    _backups: Option<OwnedMutexGuard<()>>,
}

impl Drill {
    pub(in crate::drill) async fn begin_restore(
        &self,
        reconciler: &Reconciler,
        systems: &Systems,
        id: u32,
        spec: Spec,
        effect: Effect,
    ) -> Change {
        let (nodes, mut backups) = (effect.victims.clone(), None);
        let mut had_writes = false;
        if matches!(spec, Spec::RestoreCopy(_) | Spec::Disaster(_)) {
            self.search_backups().await;
        }
        let change = match &spec {
            Spec::RestoreCopy(copy) => {
                backups =
                    self.unless_stopped(self.protection.backups.clone().lock_owned()).await.ok();
                let checked = self.check_copy_before(systems, id, copy).await;
                self.with_proof(reconciler.inject(id, effect).await, checked)
            }
            Spec::Disaster(disaster) => {
                self.protection.disasters.send_modify(|count| *count += 1);
                let mut change = reconciler.inject(id, effect).await;
                if change.unproven.is_none() {
                    self.search_log_files(nodes.iter()).await;
                    had_writes = self.destroy(id, disaster, &nodes, &mut change).await;
                }
                change
            }
            _ => reconciler.inject(id, effect).await,
        };
        self.protection.restores.lock().insert(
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
        let Some(storage) = self.target.storage() else {
            change.unproven = Some("this target destroys no data".into());
            return false;
        };
        let (marks, archived_at, mut has_writes) = (self.marks(), self.archived_at().await, false);
        // One at a time, because nodes may share a volume.
        for node in nodes {
            match storage.examine(node, &marks, Some(&disaster.keep)).await {
                Ok(examined) => {
                    has_writes |= !examined.scan.found.is_empty();
                    self.add_scan(Place::Data, examined.scan);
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
        change.measured = self.clock.now();
        self.observe(Observation::Destroyed {
            fault,
            has_writes,
            archived_at,
            keeps: !disaster.keep.is_empty(),
        });
        has_writes
    }

    async fn are_empty(&self, nodes: &[NodeId]) -> bool {
        let Some(storage) = self.target.storage() else { return false };
        for node in nodes {
            let examined = storage.examine(node, &self.marks(), None).await;
            if !examined.is_ok_and(|examined| examined.scan == Scan::default()) {
                return false;
            }
        }
        true
    }

    /// Heals a fault. If it has a restore, the heal includes that.
    pub(in crate::drill) async fn restore_and_heal(
        &self,
        reconciler: &Reconciler,
        systems: &Systems,
        id: u32,
    ) -> Change {
        let (pending, issued) = (self.protection.restores.lock().remove(&id), self.clock.now());
        let change = match &pending {
            Some(Pending { spec: Spec::RestoreCopy(copy), is_proven: true, .. }) => {
                let restored = self.restore_copy(systems, id, copy).await;
                Change { issued, ..self.with_proof(reconciler.heal(id).await, restored) }
            }
            Some(Pending {
                spec: Spec::Disaster(disaster),
                nodes,
                is_proven: true,
                had_writes,
                ..
            }) => Change {
                issued,
                ..self
                    .restore_nodes(reconciler, systems, id, &disaster.restore.0, nodes, *had_writes)
                    .await
            },
            _ => reconciler.heal(id).await,
        };
        if pending.is_some_and(|pending| matches!(pending.spec, Spec::Disaster(_))) {
            self.protection.disasters.send_modify(|count| *count -= 1);
        }
        self.protection.healed.notify_one();
        change
    }

    async fn restore_nodes(
        &self,
        reconciler: &Reconciler,
        systems: &Systems,
        id: u32,
        steps: &[RestoreStep],
        nodes: &[NodeId],
        had_writes: bool,
    ) -> Change {
        let purpose =
            Purpose { stage: Stage::Recovery, target: self.target.as_ref(), nodes, are_down: true };
        let mut is_restored =
            self.run_steps(systems, id, steps, RestorePhase::BeforeStart, purpose).await;
        let is_complete = steps.iter().all(|step| step.when == RestorePhase::BeforeStart);
        if is_restored && is_complete && !had_writes && self.are_empty(nodes).await {
            self.observe(Observation::NothingLoaded { fault: id });
        }
        let from = self.clock.now();
        let mut change = reconciler.heal(id).await;
        if is_restored && !self.stop.soft.is_cancelled() {
            let purpose = Purpose { are_down: false, ..purpose };
            is_restored = self.record_step(id, "start", from, change.unproven.clone())
                && self.run_steps(systems, id, steps, RestorePhase::AfterStart, purpose).await;
        }
        if !is_restored && self.stop.soft.is_cancelled() {
            change.unproven = Some(Abort::Interrupted.to_string());
        }
        Change { effective: self.clock.now(), measured: self.clock.now(), ..change }
    }

    /// Runs the steps of a phase in order. Returns whether all have succeeded.
    pub(super) async fn run_steps(
        &self,
        systems: &Systems,
        id: u32,
        steps: &[RestoreStep],
        phase: RestorePhase,
        purpose: Purpose<'_>,
    ) -> bool {
        for step in steps.iter().filter(|step| step.when == phase) {
            let from = self.clock.now();
            let Some(mut result) = self
                .run_command(&step.command(), purpose, systems, self.stop.soft.cancelled())
                .await
            else {
                return false;
            };
            if let Some(storage) =
                purpose.target.storage().filter(|_| purpose.are_down && result.is_ok())
            {
                let loaded =
                    join_all(purpose.nodes.iter().map(|node| storage.load_data(node))).await;
                result = loaded.into_iter().collect::<Result<(), _>>().map_err(Into::into);
            }
            if !self.record_step(id, &step.name, from, result.err().map(|error| error.to_string()))
            {
                return false;
            }
        }
        true
    }

    /// Records a step that has just ended, and returns whether it succeeded.
    pub(super) fn record_step(
        &self,
        fault: u32,
        name: &str,
        from: Time,
        error: Option<String>,
    ) -> bool {
        let is_ok = error.is_none();
        self.observe(Observation::RestoreStep {
            fault,
            name: name.into(),
            from,
            to: self.clock.now(),
            error,
        });
        is_ok
    }
}
