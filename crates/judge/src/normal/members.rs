//! The members of a group that have to return to a link themselves. One working member keeps the link of its group
//! alive, and so would hide a deaf worker, or a server that a balancer avoids.
//!
//! Invariant: a member is judged only if it cannot be idle for a good reason. A gateway whose users have moved away is
//! idle, and so is a server whose callers keep their connections to another one.

use std::collections::{BTreeMap, BTreeSet};

use firedrill_record::inventory::NodeId;

/// A server that gets this many new connections in each second has more than health checks.
const CONNECTIONS_IN_USE: u64 = 3;
/// A balancer avoids a server if another one gets this many times its connections.
const AVOIDED_RATIO: u64 = 4;

/// One node at an end of a link.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Member {
    /// It fetches its work itself, because no other group calls it.
    Worker {
        node: NodeId,
        /// How many workers of its group were busy in the steady state.
        busy: usize,
    },
    /// A balancer opened new connections to it and to other members in each second.
    Server { node: NodeId },
}

impl Member {
    pub(super) fn node(&self) -> &NodeId {
        let (Member::Worker { node, .. } | Member::Server { node }) = self;
        node
    }

    /// Whether it takes part in its link in a sample, or is not needed there.
    pub(super) fn takes_part(&self, usage: &Usage) -> bool {
        match self {
            // A standby may have taken its place.
            Member::Worker { node, busy } => {
                usage.busy_callers.contains(node) || usage.busy_callers.len() >= *busy
            }
            Member::Server { node } => {
                let mut counts = BTreeMap::new();
                for (server, count) in usage.connections.values().flatten() {
                    *counts.entry(*server).or_default() += count;
                }
                !is_avoided(node, &counts)
            }
        }
    }
}

/// How the members of two groups use their link in one sample.
#[derive(Default)]
pub(super) struct Usage<'a> {
    /// The members of the calling group that have data on it.
    pub busy_callers: BTreeSet<&'a NodeId>,
    /// Whether the clients or the nodes of another group call the calling group.
    pub are_callers_called: bool,
    /// How many connections each caller has opened to each server. Only routes with data count.
    pub connections: BTreeMap<&'a NodeId, BTreeMap<&'a NodeId, u64>>,
}

/// The callers of a link that were workers in these samples, if there were several.
pub(super) fn find_workers(samples: &[Usage]) -> Vec<Member> {
    let Some(first) = samples.first() else { return vec![] };
    let is_busy = |node: &&NodeId| samples.iter().all(|usage| usage.busy_callers.contains(node));
    let busy: Vec<&NodeId> = first.busy_callers.iter().copied().filter(is_busy).collect();
    if busy.len() < 2 || samples.iter().any(|usage| usage.are_callers_called) {
        return vec![];
    }
    busy.iter().map(|&node| Member::Worker { node: node.clone(), busy: busy.len() }).collect()
}

/// The servers of a link over which one caller spread its connections in these samples.
pub(super) fn find_servers(samples: &[Usage]) -> Vec<Member> {
    let Some(first) = samples.first() else { return vec![] };
    for (balancer, servers) in &first.connections {
        let is_chosen = |node: &&NodeId| {
            samples.iter().all(|usage| {
                usage.connections.get(balancer).is_some_and(|counts| {
                    counts.get(node) >= Some(&CONNECTIONS_IN_USE) && !is_avoided(node, counts)
                })
            })
        };
        let chosen: Vec<&NodeId> = servers.keys().copied().filter(is_chosen).collect();
        if chosen.len() > 1 {
            return chosen.iter().map(|&node| Member::Server { node: node.clone() }).collect();
        }
    }
    vec![]
}

/// Whether another server gets far more new connections. One connection is as good as none: it may be a health check.
fn is_avoided(node: &NodeId, counts: &BTreeMap<&NodeId, u64>) -> bool {
    let own = counts.get(node).copied().unwrap_or_default().max(1);
    counts.values().any(|&count| count >= AVOIDED_RATIO * own)
}
