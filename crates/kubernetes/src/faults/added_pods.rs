//! Applies the link faults of a zone to the pods that a controller adds there, and measures them. No other faults apply
//! to such added pods.
//!
//! The plan does not include these pods. They get the faults that all links of their zone have in common. A change that
//! fails is retried at growing intervals.

use std::sync::Arc;

use crate::agents::retries::Retries;
use crate::faults::network::PodNetwork;
use crate::nodes::context::Context;
use crate::nodes::member::Member;
use crate::objects::Pod;
use crate::objects::pod::{PodState, has_ended};
use firedrill_agent::control::judge::Measurement;
use firedrill_core::condition::{Condition, Links};
use firedrill_core::runtime;
use firedrill_platform::TargetError;
use firedrill_record::inventory::NodeId;

#[derive(Debug, Clone)]
pub(crate) struct AddedPodFaults {
    pub context: Arc<Context>,
    pub network: Arc<PodNetwork>,
}

impl AddedPodFaults {
    /// Records the current state of a pod that is not a node's.
    pub fn record_added_pod(&self, pod: &Pod, current: PodState) {
        if has_ended(pod) {
            return self.remove_added_pod(&current.uid); // no agent could start in it
        }
        if !self.network.needs_network_agents()
            || current.machine.is_empty()
            || current.addresses.is_empty()
        {
            return;
        }
        if self.context.added_pods.update(&current) {
            return; // its agent stays while the pod is being deleted
        }
        if current.terminating || !self.context.options.pods.is_member(pod) {
            return;
        }
        let is_on_same_machine =
            |member: &&Member| member.current.borrow().machine == current.machine;
        let neighbour_zone =
            || self.context.members.values().find(is_on_same_machine).map(Member::zone);
        let Some(zone) = self.context.zone_of(pod, &current.machine).or_else(neighbour_zone) else {
            let label = &self.context.options.pods.zone_label;
            tracing::warn!(
                "pod {} appears, and its zone is unknown: faults of a zone do not affect it \
                 (label it or its Kubernetes node: {label})",
                current.pod
            );
            return;
        };
        tracing::info!("pod {} appears in {zone}, with the faults of that zone", current.pod);
        let uid = current.uid.clone();
        let name = current.namespace.qualify(&current.pod, &self.context.cluster.namespace_id());
        let added_pod = Arc::new(
            Member::new(NodeId::new(name), zone, current).with_clients(&self.context.options),
        );
        self.context.added_pods.add(uid, added_pod.clone());
        self.spawn_zone_faults(added_pod);
    }

    pub fn spawn_zone_faults(&self, added_pod: Arc<Member>) {
        let target = self.clone();
        runtime::spawn(async move {
            let mut retries = Retries::default();
            while let Err(e) = target.apply_zone_faults(&added_pod).await {
                tracing::warn!("{e}");
                added_pod.state.lock().await.agents.note(e.to_string());
                if !retries.wait_for_next(&target.context).await {
                    return;
                }
            }
        });
    }

    /// Removes a pod that is gone.
    pub fn remove_added_pod(&self, uid: &str) {
        let Some(added_pod) = self.context.added_pods.remove(uid) else { return };
        added_pod.current.send_replace(PodState::default());
        let target = self.clone();
        runtime::spawn(async move {
            added_pod.state.lock().await.agents.network.remove_agent();
            target.context.agents.addresses.remove(&added_pod.id);
            // Another pod may get its address.
            if let Err(e) = target.network.update_peers(&added_pod.id).await {
                tracing::warn!("{e}");
            }
        });
    }

    /// Applies the zone's link faults to an added pod, and updates the links of its peers.
    pub async fn apply_zone_faults(&self, added_pod: &Member) -> Result<(), TargetError> {
        let all: Vec<Links> =
            self.context.zone_members(&added_pod.zone()).map(Member::requested_links).collect();
        let condition = Condition { links: Links::in_common(&all), ..Condition::default() };
        let applied = {
            let mut state = added_pod.state.lock().await;
            if self.context.agents.shutdown.is_cancelled() {
                return Ok(()); // the drill ends, which stopped the agent
            }
            added_pod.refresh(&mut state);
            if state.current.uid.is_empty() {
                return Ok(()); // it was deleted in the meantime, or has become a node
            }
            if state.agents.network.agent_exited() {
                state.agents.network.remove_agent();
            }
            if state.current.terminating && state.agents.network.alive().is_none() {
                return Ok(()); // it has ended, and so has its agent
            }
            state.agents.network.set_requested(&condition);
            self.context.agents.addresses.record(&added_pod.id, &state.current.addresses);
            // Start the agent now, because it takes a second and the zone may be partitioned later.
            match added_pod.network_agent(&self.context, &mut state).await {
                Ok(_) => self.network.apply_network_faults(added_pod, &mut state).await,
                Err(e) => Err(e),
            }
        };
        let peers_updated = self.network.update_peers(&added_pod.id).await;
        if added_pod.current.borrow().uid.is_empty() {
            return peers_updated; // the pod was deleted in the meantime
        }
        applied.and(peers_updated)
    }

    /// Updates all added pods of a zone after a change of a node there.
    pub async fn update_added_pods(&self, zone: &str) -> Result<(), TargetError> {
        let mut result = Ok(());
        for added_pod in self.context.added_pods.in_zone(zone) {
            result = result.and(self.apply_zone_faults(&added_pod).await);
        }
        result
    }

    /// Measures the added pods of a node's zone, and returns their lapses. Only the zone's first node reports them.
    pub async fn prove_added_pods(&self, member: &Member) -> (Vec<Measurement>, Vec<String>) {
        let mut findings = vec![];
        let mut lapses = vec![];
        if self.context.zone_members(&member.zone()).next().map(|first| &first.id)
            != Some(&member.id)
        {
            return (findings, lapses);
        }
        for added_pod in self.context.added_pods.in_zone(&member.zone()) {
            let state = added_pod.state.lock().await.clone();
            let (network, proven) =
                state.agents.network.prove(&*self.context, &added_pod.id, &state.location()).await;
            let proof = added_pod.state.lock().await.agents.conclude(network.clone(), proven);
            findings.extend(network);
            lapses.extend(proof.lapses);
        }
        (findings, lapses)
    }
}
