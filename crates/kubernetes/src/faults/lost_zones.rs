//! Keeps a zone lost while its Kubernetes nodes change. An autoscaler answers a pending pod with a new one, and does
//! not know of the loss.
//!
//! If a pod starts in the zone all the same, the fault has ended early. Rejected: deleting each one, which the
//! controller would create again at once.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::StreamExt;
use kube::runtime::watcher::{self, Event};
use tokio::time::sleep;

use crate::changes::machines::MachineFaults;
use crate::discovery::discover::{TOPOLOGY_LABEL, zone_labels};
use crate::discovery::zones::{ZoneLabels, map_machines};
use crate::nodes::context::Context;
use crate::nodes::member::Member;
use crate::objects::Node;
use crate::objects::pod::PodState;
use firedrill_core::condition::Life;

/// How to keep a pod out of a lost zone if no taint can.
pub(crate) const SWITCH_OFF_HELP: &str = "use `how: cut`, or `how: nodes` with `node_commands`";
/// Pause before the Kubernetes nodes are listed again, after an error of their watch.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The zones that the nodes have lost.
pub(crate) struct LostZones<'a> {
    pub context: &'a Context,
    pub machine_faults: &'a MachineFaults,
}

impl LostZones<'_> {
    /// Follows the Kubernetes nodes that join or leave the cluster. Never returns.
    pub async fn follow_machines(&self) {
        let place = |member: &Member| (member.current.borrow().machine.clone(), member.zone());
        let placements: Vec<_> = self.context.members.values().map(place).collect();
        let keys = [self.context.options.pods.zone_label.as_str(), TOPOLOGY_LABEL];
        let label = |machine: Node| zone_labels(&[machine], &keys);

        // Without the permission to watch, each round is one list.
        loop {
            let api = self.context.cluster.machines();
            let mut events = watcher::watcher(api, watcher::Config::default()).boxed();
            let mut labels = ZoneLabels::new();
            while let Some(Ok(event)) = events.next().await {
                match event {
                    Event::Init => {
                        labels.clear();
                        continue;
                    }
                    Event::InitApply(machine) => {
                        labels.extend(label(machine));
                        continue;
                    }
                    Event::InitDone => {}
                    Event::Apply(machine) => labels.extend(label(machine)),
                    Event::Delete(machine) => {
                        labels.remove(&machine.metadata.name.unwrap_or_default());
                    }
                }
                self.update_zones(&labels, &placements);
                self.close_new_machines().await;
            }
            sleep(RETRY_DELAY).await;
        }
    }

    /// Adds the new Kubernetes nodes, and forgets those that are gone. `placements` has the Kubernetes node and the
    /// zone of each node at the start.
    fn update_zones(&self, labels: &ZoneLabels, placements: &[(String, String)]) {
        let placements = placements.iter().map(|(machine, zone)| (machine.as_str(), zone.as_str()));
        let current = map_machines(labels, placements);
        let mut known = self.context.machine_zones.lock();
        known.retain(|machine, _| labels.contains_key(machine));
        for (machine, zone) in current {
            known.entry(machine).or_insert(zone);
        }
    }

    /// Taints the Kubernetes nodes that have joined a lost zone.
    pub async fn close_new_machines(&self) {
        let zones = self.context.machine_zones();
        let api = self.context.cluster.machines();
        let run = &self.context.options.run;
        for node in self.context.members.keys() {
            if let Err(e) = self.machine_faults.close_new_machines(&api, run, node, &zones).await {
                self.add_lapse(format!("a new Kubernetes node of the lost zone stays open: {e}"));
            }
        }
    }

    /// Reports each pod that has started in a lost zone. `reported` has the uids of the earlier ones.
    pub fn report_pods(&self, reported: &mut BTreeSet<String>) {
        let Context { members, added_pods, .. } = self.context;
        let requests = members.keys().flat_map(|node| self.machine_faults.requests_of(node));
        let joined: BTreeSet<String> =
            requests.filter(|(_, request)| request.has_joined).map(|(name, _)| name).collect();

        let added_pods = added_pods.all();
        for member in members.values().chain(added_pods.iter().map(|pod| &**pod)) {
            let pod = member.current.borrow().clone();
            let cause = if !pod.container.running {
                continue;
            } else if joined.contains(&pod.machine) {
                "which that Kubernetes node has joined during the fault; repeat the drill, or use \
                 `how: cut`"
                    .to_string()
            } else if self.is_replacement_in_lost_zone(member, &pod) {
                format!(
                    "because it tolerates each taint or names its Kubernetes node; \
                     {SWITCH_OFF_HELP}"
                )
            } else {
                continue;
            };
            let PodState { pod, uid, machine, .. } = pod;
            if reported.insert(uid) {
                self.add_lapse(format!(
                    "the fault ended early: pod {pod} has started on {machine}, in the lost zone, \
                     {cause}"
                ));
            }
        }
    }

    /// Whether a pod has replaced that of a node, in the zone that the node has lost.
    fn is_replacement_in_lost_zone(&self, member: &Member, pod: &PodState) -> bool {
        let Ok(state) = member.state.try_lock() else { return false };
        let requests = self.machine_faults.requests_of(&member.id);
        let is_closed =
            requests.iter().any(|(name, one)| *name == pod.machine && one.lost_zone.is_some());
        is_closed && state.life == Life::Killed && pod.uid != state.affected_pod.uid
    }

    fn add_lapse(&self, lapse: String) {
        tracing::warn!("{lapse}");
        self.machine_faults.lapses.add(lapse);
    }
}
