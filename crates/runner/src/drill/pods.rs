//! The part of a fault that only pods have: the neighbours on their Kubernetes nodes, and what the cluster does with
//! them.

use futures::future::join_all;

use super::context::Context;
use super::reconcile::Reconciler;
use super::traffic::TrafficRecorder;
use firedrill_core::condition::Condition;
use firedrill_core::event::EventKind;
use firedrill_platform::Orchestrator;
use firedrill_platform::provider::Prepared;
use firedrill_record::history::cluster::{ClusterFact, ClusterObservation};
use firedrill_record::history::{Fact, FaultMark, FaultSpan};
use firedrill_record::inventory::NodeId;
use firedrill_scenario::fault::Effect;
use firedrill_scenario::plan::PlannedFault;
use firedrill_scenario::plan::neighbours::{add_neighbours, affects_neighbours};

pub(super) struct Pods<'a> {
    pub context: &'a Context,
    pub reconciler: &'a Reconciler,
    pub traffic: &'a TrafficRecorder<'a>,
    /// `None`: the target has no pods.
    pub cluster: Option<&'a dyn Orchestrator>,
    pub prepared: Option<&'a Prepared>,
}

impl Pods<'_> {
    /// Extends a fault of Kubernetes nodes to the other nodes there, and records what it spares.
    pub async fn add_neighbours(&self, fault: &PlannedFault, effect: &mut Effect) {
        let Some((cluster, prepared)) = self.cluster.zip(self.prepared) else { return };
        let selected = effect.conditions.iter().find(|(_, one)| affects_neighbours(one));
        let Some(node) = selected.map(|(node, _)| node.clone()) else { return };

        let is_drain = effect.conditions.values().any(Condition::is_drain);
        let called = is_drain.then(|| self.traffic.called_addresses());
        let placements = cluster.placements(called.as_ref()).await;
        let drill = (&prepared.scenario, &prepared.plan);
        let active = self.reconciler.victims();
        for spared in add_neighbours(drill, fault, effect, &placements, &active).spared {
            self.record(fault.id, &node, ClusterFact::Spared(spared));
        }
    }

    /// Records the new facts about the pods of a fault.
    pub fn record_facts(&self, fault: &FaultSpan) {
        let Some(cluster) = self.cluster else { return };
        for node in &fault.nodes {
            for fact in cluster.take_facts(node) {
                if fact == ClusterFact::KeptDown {
                    let mark = Fact::Fault(fault.id, FaultMark::KeepsPodsDown, self.context.now());
                    self.context.emit(EventKind::Fact(mark));
                }
                self.record(fault.id, node, fact);
            }
        }
    }

    /// Records the pods that keep crashing after these faults. Call it after the last heal.
    pub async fn review(&self, faults: &[&FaultSpan]) {
        let Some(cluster) = self.cluster else { return };
        let heals = faults.iter().filter_map(|fault| Some(fault.healed.as_ref()?.issued));
        let Some(last_heal) = heals.max() else { return };
        let healed_at = self.context.clock.instant(last_heal);

        let mut nodes: Vec<_> = cluster.pod_names().into_keys().collect();
        // The cases of deploys and runbooks judge these nodes.
        let states = &self.reconciler.states;
        nodes.retain(|node| !states.is_excused(node) && !states.replaced.lock().contains_key(node));
        let reviews = nodes.iter().map(async |node| {
            let state = cluster.await_crash_loop(node, healed_at).await?;
            // A fault of a controller names no nodes.
            let mut latest_first = faults.iter().rev();
            let fault =
                latest_first.find(|fault| fault.nodes.is_empty() || fault.nodes.contains(node))?;
            self.record(fault.id, node, ClusterFact::CrashLoop(state));
            Some(())
        });
        join_all(reviews).await;
    }

    fn record(&self, fault: u32, node: &NodeId, fact: ClusterFact) {
        self.context.emit(EventKind::Cluster(ClusterObservation::new(fault, node.clone(), fact)));
    }
}
