//! The runner's side of the agents: the connection to an agent, the network faults that it receives for its node, and
//! the measurements that prove them.
//!
//! Invariant: a fault counts as active only after a measurement, not because an agent has confirmed the order. The
//! targets start the agents.

mod client_side;
mod connection;
mod disks;
pub mod judge;
mod kernel;
mod network;
mod node_network;
mod node_process;
mod resources;
mod shaping;
mod traced_calls;
mod traffic;

pub use crate::error::UPGRADE;
pub use connection::{AgentConnection, Input, Lines, NODE_LABEL, Protocol, lines};
pub use disks::{DiskAgent, DiskProtocol};
pub use kernel::is_old as is_old_kernel;
pub use network::{Agent, NetworkProtocol};
pub use node_network::{
    CallCollector, ClusterPaths, NetworkLocation, NetworkNode, NodeAddresses, NodeNetwork,
    ProvenRevisions, Topology, Wiring,
};
pub use node_process::{ProcessAgent, ProcessProtocol, check_oom_kill};
pub use resources::{InjectedFaults, ProcessFaults};
pub use shaping::{cannot_shape, is_networked, is_shaped, missing_feature, uses_netem};
pub use traced_calls::TracingTotals;
pub use traffic::TrafficMeter;

pub use crate::RUN_LABEL;
pub use crate::error::ControlError;

/// The version of this program. The runner refuses an agent of another one.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");
