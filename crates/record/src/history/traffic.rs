//! Which nodes, clients and other hosts talked to each other. firedrill records only addresses and counts, no payload.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::Time;
use crate::inventory::NodeId;

/// One end of a connection.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Party {
    /// firedrill's clients.
    Clients,
    /// A node.
    Node(NodeId),
    /// Any other host, by its address or its name.
    Outside(String),
}

impl Party {
    /// The name of callers on the runner's machine that are not known to be nodes.
    pub const OTHER_PROCESSES: &str = "other processes";

    /// Whether it is such a caller.
    pub fn is_other_process(&self) -> bool {
        matches!(self, Party::Outside(name) if name == Party::OTHER_PROCESSES)
    }

    /// The node, if it is one.
    pub fn node(&self) -> Option<&NodeId> {
        match self {
            Party::Node(node) => Some(node),
            _ => None,
        }
    }
}

impl fmt::Display for Party {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        match self {
            Party::Clients => f.pad("the clients"),
            Party::Node(node) => f.pad(node.as_str()),
            Party::Outside(host) => f.pad(host),
        }
    }
}

/// The connections from a caller to one port of a server.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Route {
    /// The end that connects.
    pub caller: Party,
    /// The end that listens.
    pub server: Party,
    /// The server's port, or [`Route::UNIX_SOCKET`].
    pub port: u16,
    /// Whether they avoid the place where firedrill applies the faults of their link.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub bypasses: bool,
}

impl Route {
    /// The port of connections to a Unix socket. They have no counts of bytes and messages.
    pub const UNIX_SOCKET: u16 = 0;

    /// Creates a route that faults affect.
    pub fn new(caller: Party, server: Party, port: u16) -> Route {
        Route { caller, server, port, bypasses: false }
    }

    /// Returns the same route outside of the reach of faults.
    #[must_use]
    pub fn bypassing(self) -> Route {
        Route { bypasses: true, ..self }
    }

    /// The other end, if this node is one of them.
    pub fn peer_of(&self, node: &NodeId) -> Option<&Party> {
        let ends = [(&self.caller, &self.server), (&self.server, &self.caller)];
        ends.into_iter().find(|(end, _)| end.node() == Some(node)).map(|(_, peer)| peer)
    }
}

/// An amount of traffic. It includes what a fault has dropped after the sender's end was passed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Volume {
    /// The attempts to open a connection.
    pub connections: u64,
    /// The pieces of data in both directions: about one for each short request, and one for its answer.
    pub messages: u64,
    /// The bytes from the caller.
    pub sent: u64,
    /// The bytes from the server.
    pub received: u64,
}

impl Volume {
    /// Creates a volume; see the fields.
    pub fn new(connections: u64, messages: u64, sent: u64, received: u64) -> Volume {
        Volume { connections, messages, sent, received }
    }

    /// The bytes in both directions.
    pub fn bytes(&self) -> u64 {
        self.sent.saturating_add(self.received)
    }

    /// Combines each count with that of another volume.
    #[must_use]
    pub fn zip(self, other: Volume, combine: fn(u64, u64) -> u64) -> Volume {
        Volume {
            connections: combine(self.connections, other.connections),
            messages: combine(self.messages, other.messages),
            sent: combine(self.sent, other.sent),
            received: combine(self.received, other.received),
        }
    }
}

impl std::ops::AddAssign for Volume {
    fn add_assign(&mut self, other: Volume) {
        *self = self.zip(other, u64::saturating_add);
    }
}

impl std::iter::Sum for Volume {
    fn sum<I: Iterator<Item = Volume>>(all: I) -> Volume {
        all.fold(Volume::default(), |sum, volume| sum.zip(volume, u64::saturating_add))
    }
}

/// The open connections of a route on which the caller has received no data for [`Quiet::AFTER`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Quiet {
    /// Their number.
    pub connections: usize,
    /// The longest time without data, in milliseconds.
    pub longest_ms: u64,
}

impl Quiet {
    /// Two samples, so that connections in use stay out of the record.
    pub const AFTER: Duration = Duration::from_secs(2);

    /// Adds a connection that has received no data for this long.
    pub fn add(&mut self, time: Duration) {
        self.connections += 1;
        self.longest_ms = self.longest_ms.max(time.as_millis() as u64);
    }
}

/// What a target has counted since its previous reading.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Reading {
    /// The routes that had traffic.
    pub flows: Vec<(Route, Volume)>,
    /// The nodes that may have had further traffic.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub unmeasured: BTreeSet<NodeId>,
    /// The nodes that had no running container or pod.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub stopped: BTreeSet<NodeId>,
    /// How many queries of each node a DNS fault has affected.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub failed_queries: BTreeMap<NodeId, u64>,
    /// The quiet connections of nodes at the time of this reading. A route may have several entries.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub quiet: Vec<(Route, Quiet)>,
}

/// The traffic of about one second.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TrafficSample {
    /// Its start.
    pub from: Time,
    /// Its end.
    pub to: Time,
    /// The traffic.
    #[serde(flatten)]
    pub reading: Reading,
}

impl TrafficSample {
    /// Creates a sample.
    pub fn new(from: Time, to: Time, reading: Reading) -> TrafficSample {
        TrafficSample { from, to, reading }
    }
}

/// A link on which a fault acts, in one or both directions.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FaultedLink {
    /// One end.
    pub node: NodeId,
    /// The other end. `None`: all hosts that are neither nodes nor clients.
    pub peer: Option<Party>,
    /// The ports on which it acts. Empty: all.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub ports: BTreeSet<u16>,
}

impl FaultedLink {
    /// Creates a link.
    pub fn new(node: NodeId, peer: Option<Party>, ports: BTreeSet<u16>) -> FaultedLink {
        FaultedLink { node, peer, ports }
    }

    /// Whether the traffic of a route belongs to it.
    pub fn names(&self, route: &Route) -> bool {
        let is_peer = |peer: &Party| match &self.peer {
            Some(named) => named == peer,
            None => matches!(peer, Party::Outside(_)),
        };
        route.peer_of(&self.node).is_some_and(is_peer)
            && (self.ports.is_empty() || self.ports.contains(&route.port))
    }
}

/// The traffic on which a fault acts.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct FaultScope {
    /// The fault's position in the plan, from 0.
    pub fault: u32,
    /// Its links.
    pub links: BTreeSet<FaultedLink>,
    /// The nodes whose DNS queries it affects.
    pub dns: BTreeSet<NodeId>,
    /// Whether a search has chosen it, without knowing whether its links are in use.
    pub is_from_search: bool,
}

/// The groups that the load must reach.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct RequiredGroups {
    /// Their names.
    pub names: Vec<String>,
    /// The file and the line of the load's requests.
    pub place: String,
}

/// A fact about the traffic.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum TrafficObservation {
    /// The traffic just before a load that does not use the nodes' addresses.
    Idle(TrafficSample),
    /// The traffic just before any other load.
    Background(TrafficSample),
    /// The traffic during the load.
    Sample(TrafficSample),
    /// The scope of a network fault that was injected.
    Fault(FaultScope),
    /// The groups that the load must reach.
    Required(RequiredGroups),
    /// See [`Traffic::killed_by_default`].
    KilledByDefault(u32),
    /// See [`Traffic::reset_by_host`].
    ResetByHost(u32),
    /// See [`Traffic::reset_for_clients`].
    ResetForClients(u32),
    /// See [`Traffic::by_old_agents`].
    OldAgent(u32),
    /// See [`Traffic::has_no_cookies`].
    NoCookies,
}

/// The traffic of a run. Runs of earlier releases have none.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Traffic {
    /// The traffic just before the load.
    pub idle: Option<TrafficSample>,
    /// Whether the clients may use other addresses than those of the nodes.
    pub is_indirect: bool,
    /// The samples of the load, in order.
    pub samples: Vec<TrafficSample>,
    /// The scopes of the network faults.
    pub faults: Vec<FaultScope>,
    /// The groups that the load must reach.
    pub required: RequiredGroups,
    /// The positions in the plan of the losses of zones that closed their connections because they name no `how`.
    /// Only runs up to 0.1.5 have them.
    pub killed_by_default: BTreeSet<u32>,
    /// Those of the silent faults after which a Docker host may have reset the connections from other sites.
    pub reset_by_host: BTreeSet<u32>,
    /// Those of the silent faults after which a Docker host has reset the connections of the drill's clients.
    pub reset_for_clients: BTreeSet<u32>,
    /// Those of the faults whose packets an agent of 0.1.2 or earlier has dropped or refused. Only runs up
    /// to 0.1.5 have them.
    pub by_old_agents: BTreeSet<u32>,
    /// Whether the clients sent HTTP requests, and had got no cookie at the first fault.
    pub has_no_cookies: bool,
}

impl Traffic {
    /// Adds a fact.
    pub fn add(&mut self, observation: TrafficObservation) {
        match observation {
            TrafficObservation::Idle(sample) => {
                (self.idle, self.is_indirect) = (Some(sample), true)
            }
            TrafficObservation::Background(sample) => self.idle = Some(sample),
            TrafficObservation::Sample(sample) => self.samples.push(sample),
            TrafficObservation::Fault(scope) => self.faults.push(scope),
            TrafficObservation::Required(groups) => self.required = groups,
            TrafficObservation::KilledByDefault(fault) => _ = self.killed_by_default.insert(fault),
            TrafficObservation::ResetByHost(fault) => _ = self.reset_by_host.insert(fault),
            TrafficObservation::ResetForClients(fault) => _ = self.reset_for_clients.insert(fault),
            TrafficObservation::OldAgent(fault) => _ = self.by_old_agents.insert(fault),
            TrafficObservation::NoCookies => self.has_no_cookies = true,
        }
    }

    /// All samples.
    pub fn all(&self) -> Period<'_> {
        Period(&self.samples)
    }

    /// The samples that may have traffic of this time.
    pub fn around(&self, from: Time, to: Time) -> Period<'_> {
        self.select(|sample| sample.to <= from, |sample| sample.from < to)
    }

    /// The samples that have only traffic of this time.
    pub fn within(&self, from: Time, to: Time) -> Period<'_> {
        self.select(|sample| sample.from < from, |sample| sample.to <= to)
    }

    fn select(
        &self,
        is_earlier: impl Fn(&TrafficSample) -> bool,
        is_not_later: impl Fn(&TrafficSample) -> bool,
    ) -> Period<'_> {
        let rest = &self.samples[self.samples.partition_point(is_earlier)..];
        Period(&rest[..rest.partition_point(is_not_later)])
    }
}

/// Consecutive samples.
#[derive(Debug, Clone, Copy)]
pub struct Period<'a>(pub &'a [TrafficSample]);

impl<'a> Period<'a> {
    /// The time that the samples cover.
    pub fn length(self) -> Duration {
        self.0.iter().map(|sample| sample.to.since(sample.from)).sum()
    }

    /// The traffic of each route.
    pub fn flows(self) -> BTreeMap<&'a Route, Volume> {
        let mut flows = BTreeMap::<_, Volume>::new();
        for (route, volume) in self.0.iter().flat_map(|sample| &sample.reading.flows) {
            *flows.entry(route).or_default() += *volume;
        }
        flows
    }

    /// Whether most of the samples have all traffic of a node. A restart leaves a short gap.
    pub fn measures(self, node: &NodeId) -> bool {
        let gaps = self.0.iter().filter(|sample| sample.reading.unmeasured.contains(node));
        2 * gaps.count() < self.0.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn samples_at_the_edges_are_around_a_time_but_not_within_it() {
        let sample = |at: u64| TrafficSample::new(Time(at), Time(at + 10), Reading::default());
        let traffic = Traffic { samples: [0, 10, 20, 30].map(sample).into(), ..Traffic::default() };
        let starts =
            |period: Period| period.0.iter().map(|sample| sample.from.0).collect::<Vec<_>>();
        assert_eq!(starts(traffic.around(Time(10), Time(31))), [10, 20, 30]);
        assert_eq!(starts(traffic.within(Time(5), Time(31))), [10, 20]);
        assert!(traffic.within(Time(12), Time(18)).0.is_empty());
    }
}
