//! Finds out which nodes share a Kubernetes node, and which of them a drain may evict.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use crate::agents::blockers::deletion_blocker;
use crate::drill::spared::UsedPods;
use crate::error::NodeError;
use crate::nodes::context::Context;
use crate::nodes::member::Member;
use crate::objects::pod::PodState;
use crate::objects::selection::{Origin, renames_pods};
use firedrill_platform::restore_kubernetes::Kind;
use firedrill_scenario::plan::neighbours::{Placement, Placements};

/// See [`firedrill_platform::Orchestrator::placements`].
pub(crate) async fn read(context: &Context, called: Option<&BTreeSet<SocketAddr>>) -> Placements {
    let Context { cluster, options, .. } = context;
    let machine_zones = &context.machine_zones();
    let used = match called {
        Some(called) => UsedPods::read(cluster, &options.pods, machine_zones, called, false).await,
        None => UsedPods::default(),
    };
    let of_member = |member: &Member| {
        let found = placement(&member.origin, &member.current.borrow(), &used)?;
        Some((member.id.clone(), found))
    };
    context.members.values().filter_map(of_member).collect()
}

/// The placement of a node's pod, if it has one.
pub(crate) fn placement(origin: &Origin, pod: &PodState, used: &UsedPods) -> Option<Placement> {
    if pod.machine.is_empty() || pod.terminating {
        return None;
    }
    let kind = origin.workload.as_ref().map_or("", |(kind, _)| kind);
    let renamed =
        (origin.is_by_name && renames_pods(kind)).then_some(NodeError::ReplacementRenamed);
    Some(Placement {
        machine: pod.machine.clone(),
        is_daemon: kind == Kind::DaemonSet.name(),
        eviction_blocker: deletion_blocker(pod).or(renamed).map(|error| error.to_string()),
        used_pods: used.evicted_from(&pod.machine),
    })
}
