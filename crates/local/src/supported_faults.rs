//! Which conditions local nodes can have.

use firedrill_core::condition::{Condition, Delivery, Drive, Link, Peer};
use firedrill_target as target;

/// Returns why this target cannot apply a condition, and which target can.
pub fn cannot(condition: &Condition) -> Option<String> {
    let Condition { links, load, disk, clock, dns, .. } = condition;
    let docker = |why: &str| Some(format!("{why}, such as docker"));
    if condition.needs_orchestrator() {
        return Some(
            "its nodes are local processes, without Kubernetes nodes or controllers; target \
             kubernetes has both"
                .into(),
        );
    }
    if !clock.is_none() || !dns.is_healthy() {
        return docker(
            "its nodes share this machine's clock and resolvers; use a target with containers",
        );
    }
    if !load.is_healthy() {
        return docker(
            "its nodes have no resource limits of their own; use a target with containers",
        );
    }
    if !disk.is_healthy() {
        return docker("its nodes share this machine's file systems; use a target with containers");
    }
    if let Some(reason) = target::disks::conflict(condition).or_else(|| missing(&condition.drive)) {
        return Some(reason);
    }
    let mut peers = links.from.keys().chain(links.to.keys());
    let outside = peers.any(|peer| matches!(peer, Peer::Outside(_)));
    if outside || !links.ports_from.is_empty() || !links.ports_to.is_empty() {
        return docker(
            "its proxies can only cut entire links; for ports and outside hosts, use a target \
             with network namespaces",
        );
    }
    let mut all = links.from.values().chain(links.to.values());
    let sees_packets = |link: &Link| link.has_random_faults() || link.delivery == Delivery::Reject;
    match all.any(sees_packets) {
        true => {
            docker("its proxies forward streams, not packets; use a target with network namespaces")
        }
        false => None,
    }
}

/// What this machine or this build lacks for the faults of a drive.
fn missing(drive: &Drive) -> Option<String> {
    #[cfg(feature = "agents")]
    return drive.needs_mount().then(|| firedrill_agent::disks::missing().of(drive)).flatten();
    #[cfg(not(feature = "agents"))]
    (!drive.is_healthy()).then(|| crate::error::Error::NoDiskAgent.to_string())
}
