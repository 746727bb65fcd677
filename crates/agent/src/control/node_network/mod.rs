//! The network state of one node: its agent, the requested faults, the faults that the agent holds, and which of them
//! are proven.
//!
//! Invariant: an agent receives only changes. A new agent holds no faults.

mod calls;
mod cluster_paths;
mod collector;
mod dns;
mod partial_cuts;
mod port_faults;
mod prove;
mod receivers;
mod wiring;

pub use cluster_paths::ClusterPaths;
pub use collector::CallCollector;
pub use prove::{NetworkNode, Topology};
pub use wiring::{NodeAddresses, Wiring};

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use super::network::Agent;
use crate::calls::Rules;
use crate::network::protocol::KubeletProbes;
use crate::network::protocol::LinkFault;
use dns::DnsState;
use firedrill_core::condition::{Calls, Condition, Dns, Links, Replaced, Revision};
use firedrill_text::quantity::Span;
use partial_cuts::Host;

/// Network location of a node.
#[derive(Debug, Clone, Default)]
pub struct NetworkLocation {
    /// Host name of the node, which its resolver knows.
    pub name: String,
    /// Whether it has a network.
    pub running: bool,
    /// Whether its processes are paused. Its network agent still runs.
    pub paused: bool,
    /// Its addresses. Measurements use the first one.
    pub addresses: BTreeSet<IpAddr>,
    /// Its addresses by network, if nodes may be in different ones. If empty, each node can reach all addresses.
    pub networks: BTreeMap<String, BTreeSet<IpAddr>>,
    /// Source addresses of its clients.
    pub clients: BTreeSet<IpAddr>,
    /// Identifies the monotonic clock of its agent, which all nodes on a machine share.
    pub clock: String,
}

impl NetworkLocation {
    /// Returns the address at which another node reaches this one; `None` if they share no network.
    pub fn address_for(&self, other: &NetworkLocation) -> Option<IpAddr> {
        if self.networks.is_empty() || other.networks.is_empty() {
            return self.addresses.first().copied();
        }
        let shared = self.networks.iter().filter(|(name, _)| other.networks.contains_key(*name));
        shared.flat_map(|(_, addresses)| addresses).min().copied()
    }
}

/// The network state of one node.
#[derive(Debug, Clone, Default)]
pub struct NodeNetwork {
    /// The node's agent.
    pub agent: Option<Arc<Agent>>,
    /// The requested link faults.
    pub links: Links,
    /// The requested DNS faults.
    pub dns: Dns,
    /// The requested rules for its calls.
    pub calls: Calls,
    /// Those that the agent holds.
    intercepted: Rules,
    /// The link faults that the agent holds.
    held: Vec<LinkFault>,
    /// The only addresses that the agent lets the node reach. `None`: all.
    allowed: Option<BTreeSet<IpAddr>>,
    /// Whether the agent drops all traffic, because the node is about to be killed.
    is_silent: bool,
    /// The probes that the agent lets succeed during a silence.
    probes: KubeletProbes,
    /// Whether the agent must receive the same link faults again.
    stale: bool,
    names: DnsState,
    /// Earlier link faults that are not yet proven to be gone.
    replaced_links: Replaced<Links>,
    /// The same for cuts of ports and outside hosts, which cannot be measured while the node is paused.
    replaced_cuts: Replaced<Links>,
    /// The outside hosts with a requested or replaced cut.
    outside: BTreeMap<String, Host>,
}

/// The replaced faults that a proof has covered; `None` for each part that it could not measure.
#[derive(Debug, Default)]
pub struct ProvenRevisions {
    links: Revision,
    cuts: Option<Revision>,
    names: Option<Revision>,
}

impl NodeNetwork {
    /// Stores the requested network faults. Does not send them to the agent.
    pub fn set_requested(&mut self, condition: &Condition) {
        self.replaced_links.record(&self.links, &condition.links);
        self.replaced_cuts.record(&self.links, &condition.links);
        self.names.replaced.record(&self.dns, &condition.dns);
        self.links = condition.links.clone();
        self.dns = condition.dns.clone();
        self.calls = condition.calls.clone();
    }

    /// Describes the node at this location, for measurements.
    pub fn node(&self, place: NetworkLocation) -> NetworkNode {
        let hosts = self.outside.iter();
        let outside =
            hosts.flat_map(|(name, host)| host.addresses.iter().map(|a| (*a, name.clone())));
        NetworkNode { place, agent: self.agent.clone(), outside: outside.collect() }
    }

    /// Returns true if no network fault is requested.
    pub fn is_healthy(&self) -> bool {
        self.links.is_healthy() && self.dns.is_healthy() && self.calls.faults.is_empty()
    }

    /// Returns the agent if it is alive.
    pub fn alive(&self) -> Option<&Arc<Agent>> {
        self.agent.as_ref().filter(|agent| !agent.gone.is_cancelled())
    }

    /// Returns true if the node's agent is gone.
    pub fn agent_exited(&self) -> bool {
        self.agent.as_ref().is_some_and(|agent| agent.gone.is_cancelled())
    }

    /// Sets a new agent, which holds no faults.
    pub fn set_agent(&mut self, agent: Arc<Agent>) {
        self.agent = Some(agent);
        self.forget();
    }

    /// Takes over the agent of another node, with the faults that it holds.
    pub fn take_over(&mut self, other: NodeNetwork) {
        self.agent = other.agent;
        self.held = other.held;
        self.stale = other.stale;
        self.allowed = other.allowed;
        self.intercepted = other.intercepted;
        self.names.applied = other.names.applied;
    }

    /// Removes the agent.
    pub fn remove_agent(&mut self) {
        self.agent = None;
        self.forget();
    }

    fn forget(&mut self) {
        self.held = vec![];
        self.stale = false;
        self.is_silent = false;
        self.probes = KubeletProbes::default();
        (self.allowed, self.intercepted) = Default::default();
        self.names.applied = Dns::default();
    }

    /// Marks the link faults for resending, because the node's network interfaces have changed.
    pub fn mark_stale(&mut self) {
        self.stale = true;
    }

    /// Describes the faults that the agent holds, if any.
    pub fn describe_faults(&self) -> Vec<String> {
        let links = self.held.len();
        let links = (links > 0).then(|| format!("{links} of its links"));
        let names = (!self.names.applied.is_healthy()).then(|| "its DNS lookups".to_string());
        let others = self.allowed.as_ref().map(|_| "its links to other hosts".to_string());
        let calls = (!self.intercepted.calls.faults.is_empty()).then(|| "its calls".to_string());
        links.into_iter().chain(others).chain(names).chain(calls).collect()
    }

    /// Describes the faults that ended early because the agent lost its connection for longer than its lease.
    pub fn lease_lapses(&self) -> Vec<String> {
        let Some(silence) = self.agent.as_ref().and_then(|agent| agent.silence()) else {
            return vec![];
        };
        let duration = Span::millis(silence.as_millis() as u64);
        let describe = |fault| {
            format!("{fault} recovered before the heal: no contact with its agent for {duration}")
        };
        self.describe_faults().into_iter().map(describe).collect()
    }

    /// Call this after a successful proof. The healed faults that it has covered are not measured again.
    pub fn settle(&mut self, proven: ProvenRevisions) {
        let ProvenRevisions { links, cuts, names } = proven;
        self.replaced_links.settle(links);
        if let Some(cuts) = cuts {
            self.replaced_cuts.settle(cuts);
        }
        if let Some(names) = names {
            self.names.replaced.settle(names);
        }
    }
}
