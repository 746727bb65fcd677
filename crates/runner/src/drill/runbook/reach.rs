//! Decides whether a request can reach the nodes of a fault. If not, they cannot acknowledge a write.

use std::collections::BTreeSet;

use futures::future::join_all;
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::drill::groups::System;
use firedrill_core::condition::{Condition, Delivery, Life, Peer, Power};
use firedrill_record::inventory::NodeId;
use firedrill_scenario::fault::Effect;
use firedrill_workload::client::answer_times::ANSWER_LIMIT;

/// Whether no path leads from the clients through one of the `entries` to a node of the fault.
pub(super) fn is_out_of_reach(effect: &Effect, all: &[NodeId], entries: &[NodeId]) -> bool {
    let is_dead = |c: &Condition| {
        !matches!(c.life, Life::Running | Life::Evicted) || c.machine.power != Power::On
    };
    let cuts = |node: &NodeId, peer: &Peer| {
        effect.conditions.get(node).is_some_and(|condition| {
            let links = [&condition.links.from, &condition.links.to];
            is_dead(condition)
                || links
                    .iter()
                    .filter_map(|all| all.get(peer))
                    .any(|link| link.delivery != Delivery::Pass)
        })
    };
    let mut open: Vec<_> = entries.iter().filter(|node| !cuts(node, &Peer::Clients)).collect();
    let mut reached: BTreeSet<_> = open.iter().copied().collect();
    while let Some(node) = open.pop() {
        for other in all {
            if !reached.contains(other)
                && !cuts(node, &Peer::Node(other.clone()))
                && !cuts(other, &Peer::Node(node.clone()))
            {
                reached.insert(other);
                open.push(other);
            }
        }
    }
    !effect.victims.is_empty() && !effect.victims.iter().any(|node| reached.contains(node))
}

/// Whether the clients write to these nodes themselves, and none of them accepts a connection.
pub(super) async fn are_closed(workload: &System, nodes: &[NodeId]) -> bool {
    if nodes.is_empty() || workload.watched_leader().is_none() {
        return false;
    }
    !join_all(nodes.iter().map(|node| is_closed(workload, node))).await.contains(&false)
}

/// Whether a node has an address for clients, and accepts no connection there.
pub(super) async fn is_closed(system: &System, node: &NodeId) -> bool {
    let Some(address) = system.book.endpoint(node, "client") else { return false };
    !matches!(timeout(ANSWER_LIMIT, TcpStream::connect(address)).await, Ok(Ok(_)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::drill::fixture::effect;
    use firedrill_core::condition::Links;

    #[test]
    fn node_is_reached_directly_or_through_others() {
        let all = ["api", "db1", "db2"].map(NodeId::from);
        let cut_from = |peers: &[NodeId], entries| {
            let links = Links::cut(peers.iter().cloned().map(Peer::Node));
            let conditions = [(all[1].clone(), Condition { links, ..Condition::default() })].into();
            is_out_of_reach(&Effect { conditions, ..effect(&["db1"], |_| {}) }, &all, entries)
        };
        assert!(cut_from(&all, &all[..1]));
        assert!(!cut_from(&all, &all), "the clients connect to it");
        assert!(!cut_from(&all[2..], &all[..1]), "it is only cut off from its peer");
        assert!(is_out_of_reach(&effect(&["db1"], |c| c.life = Life::Killed), &all, &all));
    }
}
