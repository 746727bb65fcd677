//! The protocol between runner and agent: one JSON object per line, over the container's attach stream.
//!
//! The agent first sends a [`Hello`]. It then answers each request ([`Order`]) with one [`Done`] that has the same
//! ID, in any order. The agent exits when its input ends, or when no line arrives within the lease. Its exit reverts
//! all faults.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::calls::{Batch, Rules};
use crate::conversation;
use firedrill_core::condition::{Delivery, Dns, Gateway, Link};
use firedrill_record::history::traffic::{Quiet, Volume};

/// A line to the agent.
pub type Request = conversation::Request<Order>;
/// A line from the agent.
pub type Answer = conversation::Answer<Done>;

/// The agent's first line.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    /// firedrill's version. The runner rejects an agent of another version.
    pub version: String,
    /// UDP port for probe datagrams, on every address of the namespace.
    pub probe_port: u16,
    /// TCP port where the agent accepts connections and closes them immediately.
    pub connect_port: u16,
    /// Addresses of the namespace, without loopback.
    pub addresses: BTreeSet<IpAddr>,
    /// Gateways of the namespace's routes. `None`: they are unknown.
    pub gateways: Option<BTreeSet<IpAddr>>,
    /// How the agent can shape traffic, given the kernel and the container.
    pub shaping: Shaping,
    /// What its packet filter can do.
    pub features: Features,
}

/// The parts of the packet filter that not every kernel has, or allows in every container.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Features {
    /// Rules for the frames that a device receives. Google's COS lacks them.
    pub ingress: bool,
    /// Rules that forward the frames that a device sends. WSL2, Azure Linux and kernels before 5.16 lack them.
    pub egress: bool,
    /// Rules that rewrite packets. Current kernels refuse them in a user namespace.
    pub rewriting: bool,
    /// Rules that answer a packet with a reset or an error.
    pub rejecting: bool,
    /// Rules that match packets at random.
    pub random: bool,
}

impl Default for Features {
    /// All of them.
    fn default() -> Features {
        Features { ingress: true, egress: true, rewriting: true, rejecting: true, random: true }
    }
}

/// How traffic is delayed, rate-limited and corrupted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Shaping {
    /// With the kernel's netem.
    Netem,
    /// With the agent's own shaper behind a TAP device. Contains the reason why netem is not available.
    Tap(String),
    /// Not possible. Contains the reason.
    Nothing(String),
    /// Not possible, and neither is any other network fault, because the kernel lacks the packet filter. Contains the
    /// reason.
    Unfiltered(String),
}

/// A command to the agent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Order {
    /// Replaces the active link faults with this list. Idempotent; an empty list heals all links.
    Hold(Vec<LinkFault>),
    /// Drops the traffic with all addresses except these. Idempotent; `None` heals. Independent of [`Order::Hold`].
    Confine(Option<BTreeSet<IpAddr>>),
    /// Drops the traffic with all other hosts, or ends that. Idempotent, and independent of the orders above. A silent
    /// agent ignores SIGTERM, so that the end of its pod leaves time for [`Order::Unplug`].
    Silence(bool),
    /// Takes all interfaces down. Nothing reverts this, so it is only for a pod that has been deleted.
    Unplug,
    /// Replaces the probes that succeed while the node is silent. Takes effect with the next [`Order::Silence`].
    KeepReady(KubeletProbes),
    /// Destroys the TCP sockets that dead processes have left, which would close their connections after the silence.
    DropConnections,
    /// Renews the lease, as every other order does.
    Beat,
    /// Sends datagrams to the probe port of another agent or of the runner, which echoes them.
    Probe(Probe),
    /// Requests the datagrams of this probe that arrived here.
    Heard {
        /// ID of the probe.
        probe: u64,
    },
    /// Opens a TCP connection to check whether the address accepts it, refuses it or does not answer.
    Connect {
        /// Destination address.
        to: SocketAddr,
        /// Timeout.
        wait: Duration,
    },
    /// Like [`Order::Connect`], but keeps the connection open for another `wait`, so that the peer can list it.
    Call {
        /// Destination address.
        to: SocketAddr,
        /// Timeout.
        wait: Duration,
    },
    /// Requests the peers of the TCP connections to a local port.
    Callers {
        /// The port.
        port: u16,
    },
    /// Resolves a host the way any program of the node does, including its hosts file.
    Addresses {
        /// Name of the host.
        host: String,
    },
    /// Replaces the active DNS faults. Idempotent; the default value heals DNS. Independent of [`Order::Hold`].
    Resolve(Dns),
    /// Looks up a name at the node's resolvers (resolv.conf(5)), to verify that a DNS fault is in effect.
    LookUp {
        /// A name that ends with a dot is fully qualified, as in patterns. Other names are also looked up in the
        /// search domains.
        name: String,
        /// Timeout for all answers together.
        wait: Duration,
    },
    /// Requests the active links, as read from the kernel, with the packets that each rule matched so far.
    Count,
    /// Starts to count the packets that the node sends to these destinations, in place of those of the previous order.
    /// The answer has the counts for the previous order.
    Watch(Vec<Watched>),
    /// Searches the packets from these addresses for the marks. The answer has the result since the previous order.
    Search(crate::plaintext::Marks, BTreeSet<IpAddr>),
    /// Requests the traffic of the node's processes since the previous such order. The first one starts to count.
    Traffic,
    /// Replaces the rules for the node's calls to dependencies. Idempotent; the default value heals them.
    Intercept(Rules),
    /// Requests the facts about these calls since the previous such order.
    TakeCalls {
        /// Whether to include the calls that have not ended.
        is_last: bool,
    },
    /// Records the calls that this node gets from callers without a proxy, and requests the facts since the previous
    /// such order.
    Receive {
        /// What to record, with the node's own addresses.
        rules: Rules,
        /// The addresses of these callers.
        callers: BTreeSet<IpAddr>,
        /// Whether to include the calls that have not ended.
        is_last: bool,
    },
}

/// The probes with which a kubelet tests a pod over the network.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KubeletProbes {
    /// The addresses from which the kubelet may connect.
    pub sources: BTreeSet<IpAddr>,
    /// The ports of probes that only connect, or use plain HTTP. The agent answers them.
    pub answered_ports: BTreeSet<u16>,
    /// The ports of other probes. They still reach the node's processes.
    pub open_ports: BTreeSet<u16>,
}

/// The traffic of a node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeTraffic {
    /// The traffic with each peer.
    pub flows: Vec<NodeFlow>,
    /// How many of its queries a DNS fault has affected.
    pub failed_queries: u64,
    /// Whether all packets were counted.
    pub is_complete: bool,
    /// The node's connections that receive no data, by the address of their server.
    pub quiet: Vec<(SocketAddr, Quiet)>,
}

/// The traffic of a node with one peer and one port.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeFlow {
    /// The address of the peer.
    pub peer: IpAddr,
    /// The port of the server.
    pub port: u16,
    /// Whether the node is the server.
    pub is_server: bool,
    /// The traffic, with the headers of its packets.
    pub volume: Volume,
}

/// Outgoing packets to count.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Watched {
    /// Packets to these addresses, with one count for each port.
    Ports {
        /// The destination addresses.
        addresses: BTreeSet<IpAddr>,
        /// The destination ports.
        ports: Vec<(Transport, u16)>,
    },
    /// Multicast packets, except for those that manage groups and neighbours. One count.
    Multicast,
}

/// A transport protocol with ports.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Transport {
    /// TCP.
    Tcp,
    /// UDP.
    Udp,
}

/// The hardware address of an Ethernet interface.
pub type Mac = [u8; 6];

/// A fault on the traffic with some addresses, in one direction.
///
/// Cuts and refusals may be applied in both directions and at both ends; TCP is always refused in both directions.
/// Loss adds up if applied twice, so apply it at one end only. Apply shaping ([`LinkFault::is_shaped`]) to outgoing
/// traffic. Incoming traffic supports only a bandwidth limit, unless the fault has a [`Scope`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LinkFault {
    /// Addresses of the peer.
    pub peers: BTreeSet<IpAddr>,
    /// Direction of the traffic.
    pub way: Direction,
    /// Restricts the fault to TCP and UDP traffic on these ports, whichever end listens there. Empty means all
    /// traffic. If several faults shape a packet, the first one in the list applies.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub ports: BTreeSet<u16>,
    /// The fault.
    pub link: Link,
    /// The other traffic of the link, if the peer is on the node's Ethernet segment.
    #[serde(default, skip_serializing_if = "Segment::is_empty")]
    pub segment: Segment,
    /// Which packets the fault applies to, if not all those of the peer.
    #[serde(default, skip_serializing_if = "Scope::is_peer")]
    pub scope: Scope,
}

/// The packets of a fault, where a Service or NAT can hide the peer.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Scope {
    /// All packets of the peer's addresses.
    #[default]
    Peer,
    /// The packets of all other addresses, except on the loopback device.
    Others,
    /// The sender and the receiver share the fault: the receiver applies it to the packets with these destination
    /// ports, and the sender to the rest.
    Shared(BTreeSet<u16>),
    /// The packets of the connections that the node opens to this gateway. `peers` has its first address.
    Gateway(Gateway),
}

/// The first port that Linux gives to callers.
pub(super) const EPHEMERAL: u16 = 32_768;

impl Scope {
    fn is_peer(&self) -> bool {
        *self == Scope::Peer
    }
}

/// The traffic of a link that the peer's addresses do not identify.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Segment {
    /// Hardware addresses of the peer. They identify the traffic of its link-local and floating addresses, and the
    /// multicast that it sends. A cut of incoming traffic also drops its announcements of floating addresses.
    pub hardware: BTreeSet<Mac>,
    /// Whether the fault also applies to the node's outgoing multicast and broadcast. At most one link may set this.
    pub multicast: bool,
    /// The node's own addresses, for a peer without an agent. If there are any, a cut of outgoing traffic keeps the
    /// node from announcing other addresses to the peer.
    pub assigned: BTreeSet<IpAddr>,
}

impl Segment {
    fn is_empty(&self) -> bool {
        *self == Segment::default()
    }
}

impl LinkFault {
    /// Returns true if the fault goes through a shaper, where there is one.
    pub fn is_shaped(&self) -> bool {
        self.link.prefers_shaper()
    }

    /// Returns true if it spares the node's own servers, because its gateway has no port that would tell them apart.
    /// Their callers apply the fault, so a delay or a loss would add up.
    pub(super) fn spares_servers(&self) -> bool {
        matches!(self.scope, Scope::Gateway(Gateway { port: None, .. }))
            && self.link.delivery == Delivery::Pass
    }

    /// Returns true if both select the same packets by their addresses and ports.
    pub(super) fn has_same_peers(&self, other: &LinkFault) -> bool {
        (&self.peers, self.way, self.gateway()) == (&other.peers, other.way, other.gateway())
            && self.ports == other.ports
    }

    /// Returns true if its `ports` include the traffic between these two ports.
    pub(super) fn covers_ports(&self, ends: [u16; 2]) -> bool {
        self.ports.is_empty() || ends.iter().any(|port| self.ports.contains(port))
    }

    /// Its gateway, if it has one.
    pub(super) fn gateway(&self) -> Option<Gateway> {
        if let Scope::Gateway(gateway) = self.scope { Some(gateway) } else { None }
    }

    /// Returns true if the fault applies to traffic between this address and this port of the node.
    pub fn covers(&self, remote: SocketAddr, local_port: u16) -> bool {
        if !self.covers_ports([remote.port(), local_port]) {
            return false;
        }
        if let Some(gateway) = self.gateway() {
            return gateway.contains(remote) && (!self.spares_servers() || local_port >= EPHEMERAL);
        }
        let address = remote.ip();
        let is_listed = self.peers.iter().any(|peer| peer.to_canonical() == address);
        if self.scope == Scope::Others { !is_listed && !address.is_loopback() } else { is_listed }
    }
}

/// Direction of traffic, seen from the node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Direction {
    /// Incoming.
    In,
    /// Outgoing.
    Out,
}

impl Direction {
    /// Returns the opposite direction.
    pub fn other(self) -> Direction {
        match self {
            Direction::In => Direction::Out,
            Direction::Out => Direction::In,
        }
    }
}

/// A series of datagrams that tests a link.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Probe {
    /// ID, unique within the drill.
    pub probe: u64,
    /// Destination address.
    pub to: SocketAddr,
    /// Number of datagrams.
    pub count: u32,
    /// Padding of each datagram in bytes.
    pub padding: u16,
    /// Padding of each echo in bytes.
    pub answer: u16,
    /// Interval between datagrams.
    pub every: Duration,
    /// Timeout for the last echo.
    pub wait: Duration,
}

/// The result of an order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Done {
    /// The faults are active.
    Held,
    /// The lease is renewed.
    Beaten,
    /// Round-trip times of the echoes that arrived in time, in nanoseconds.
    Probed {
        /// Number of datagrams sent.
        sent: u32,
        /// Round-trip time of each echo, including duplicates.
        round_trips: Vec<u64>,
        /// Time from the first echo to the last.
        over: u64,
    },
    /// One-way times of a probe's datagrams that arrived, in nanoseconds. Valid only if sender and receiver share a
    /// kernel, and therefore its clock.
    Heard {
        /// One-way time of each datagram.
        one_way: Vec<u64>,
        /// Time from the first arrival to the last.
        over: u64,
    },
    /// The result of a TCP connect.
    Connected {
        /// The outcome.
        how: Connect,
        /// Duration in nanoseconds.
        took: u64,
    },
    /// The peers of the connections.
    Callers(BTreeSet<SocketAddr>),
    /// The addresses of a host.
    Addresses(BTreeSet<IpAddr>),
    /// The result of a DNS lookup.
    LookedUp {
        /// The outcome.
        how: LookUp,
        /// Duration in nanoseconds.
        took: u64,
        /// Whether the agent applied a fault to a query of the lookup.
        is_faulted: bool,
    },
    /// Packet counts, in the order of the active links.
    Counted(Vec<Counted>),
    /// Packet counts, in the order of the previous [`Order::Watch`].
    Watched(Vec<u64>),
    /// The result of a search, with the senders' addresses as places.
    Searched(crate::plaintext::Scan),
    /// The traffic of the node.
    Traffic(NodeTraffic),
    /// Facts about its calls.
    Calls(Batch),
}

/// Outcome of a TCP connect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Connect {
    /// The peer accepted the connection.
    Accepted,
    /// The connection was refused by a reset or an ICMP error.
    Refused,
    /// No answer before the timeout.
    Silent,
}

/// Outcome of a DNS lookup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LookUp {
    /// The addresses found, IPv4 and IPv6; may be empty.
    Found(BTreeSet<IpAddr>),
    /// A DNS error code: 2 is SERVFAIL, 3 is NXDOMAIN (RFC 1035, section 4.1.1).
    Refused(u8),
    /// No resolver answered before the timeout.
    Silent,
    /// No resolver could be reached. Contains the reason.
    Unreachable(String),
}

/// Packet count of one link.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counted {
    /// Addresses of the peer.
    pub peers: BTreeSet<IpAddr>,
    /// Direction of the traffic.
    pub way: Direction,
    /// The ports of the fault, if it does not affect all.
    pub ports: BTreeSet<u16>,
    /// Number of packets that the rules matched.
    pub packets: u64,
}
