//! The members of a group that have to return to a link themselves. One working member keeps the link of its group
//! alive, and so would hide a deaf worker, or a server that a balancer avoids.
//!
//! Invariant: a member is judged only if it cannot be idle for a good reason. A gateway whose users have moved away is
//! idle, and so is a server whose callers keep their connections to another one.

use std::collections::BTreeMap;

use super::links::{GroupLink, NormalTraffic};
use firedrill_record::history::traffic::TrafficSample;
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
}

impl NormalTraffic {
    /// The callers of a link that were workers in these samples, if there were several.
    pub(super) fn find_workers(&self, link: &GroupLink, samples: &[&TrafficSample]) -> Vec<Member> {
        let is_busy = |node: &&NodeId| {
            samples.iter().all(|sample| self.busy_callers(link, sample).contains(node))
        };
        let busy: Vec<&NodeId> = self.members(&link.caller).filter(is_busy).collect();
        if busy.len() < 2 || samples.iter().any(|sample| self.is_called(&link.caller, sample)) {
            return vec![];
        }
        busy.iter().map(|&node| Member::Worker { node: node.clone(), busy: busy.len() }).collect()
    }

    /// The servers of a link over which one caller spread its connections in these samples.
    pub(super) fn find_servers(&self, link: &GroupLink, samples: &[&TrafficSample]) -> Vec<Member> {
        for balancer in self.members(&link.caller) {
            let is_chosen = |node: &&NodeId| {
                samples.iter().all(|sample| {
                    let counts = self.new_connections(link, sample, |caller| caller == balancer);
                    counts.get(node) >= Some(&CONNECTIONS_IN_USE) && !is_avoided(node, &counts)
                })
            };
            let chosen: Vec<&NodeId> = self.members(&link.server).filter(is_chosen).collect();
            if chosen.len() > 1 {
                return chosen.iter().map(|&node| Member::Server { node: node.clone() }).collect();
            }
        }
        vec![]
    }

    /// Whether a member takes part in its link in a sample, or is not needed there.
    pub(super) fn takes_part(
        &self,
        member: &Member,
        link: &GroupLink,
        sample: &TrafficSample,
    ) -> bool {
        match member {
            // A standby may have taken its place.
            Member::Worker { node, busy } => {
                let callers = self.busy_callers(link, sample);
                callers.contains(&node) || callers.len() >= *busy
            }
            Member::Server { node } => {
                !is_avoided(node, &self.new_connections(link, sample, |_| true))
            }
        }
    }

    /// The members of a link's calling group that have data on it in a sample.
    fn busy_callers<'a>(&'a self, link: &'a GroupLink, sample: &TrafficSample) -> Vec<&'a NodeId> {
        let has_data = |node: &&NodeId| {
            sample.reading.flows.iter().any(|(route, volume)| {
                volume.messages > 0 && route.peer_of(node).is_some() && self.stands_for(link, route)
            })
        };
        self.members(&link.caller).filter(has_data).collect()
    }

    /// Whether the clients or the nodes of another group call a group in a sample.
    fn is_called(&self, group: &str, sample: &TrafficSample) -> bool {
        let is_member = |node: Option<&NodeId>| self.members(group).any(|one| Some(one) == node);
        let mut routes = sample.reading.flows.iter().map(|(route, _)| route);
        routes.any(|route| is_member(route.server.node()) && !is_member(route.caller.node()))
    }

    /// How many connections the selected callers of a link have opened to each of its servers. Only routes with data
    /// count.
    fn new_connections<'a>(
        &self,
        link: &GroupLink,
        sample: &'a TrafficSample,
        is_selected: impl Fn(&NodeId) -> bool,
    ) -> BTreeMap<&'a NodeId, u64> {
        let mut counts = BTreeMap::new();
        for (route, volume) in &sample.reading.flows {
            if volume.messages > 0
                && self.ends(route) == Some((&link.caller, &link.server))
                && route.caller.node().is_some_and(&is_selected)
                && let Some(server) = route.server.node()
            {
                *counts.entry(server).or_default() += volume.connections;
            }
        }
        counts
    }
}

/// Whether another server gets far more new connections. One connection is as good as none: it may be a health check.
fn is_avoided(node: &NodeId, counts: &BTreeMap<&NodeId, u64>) -> bool {
    let own = counts.get(node).copied().unwrap_or_default().max(1);
    counts.values().any(|&count| count >= AVOIDED_RATIO * own)
}
