//! A target's view of the traffic between nodes, and of their calls to dependencies.
//!
//! Agents count the traffic in the kernel (`firedrill_agent::network::meter`). The local target counts it at its
//! proxies, and lists the sockets that bypass them (`firedrill_agent::proxy::survey`).

use futures::future::{BoxFuture, FutureExt};

use crate::TargetError;
use firedrill_agent::calls::Report;
use firedrill_record::history::traffic::Reading;
use firedrill_record::inventory::NodeId;

/// The connections of the nodes.
pub trait Network: Send + Sync {
    /// The traffic of the nodes since the previous call. `None`: it cannot be measured now.
    fn traffic(&self) -> BoxFuture<'_, Option<Reading>>;
    /// The facts about the nodes' calls to dependencies since the previous call. `is_last`: also those of the calls
    /// that have not ended.
    fn calls(&self, is_last: bool) -> BoxFuture<'_, Vec<Report>>;
    /// Drops a node's traffic with all other hosts until its next condition is applied, or ends that. Returns whether
    /// the node is silent now. A target needs this only if its [`apply`](crate::Target::apply) is too slow to silence
    /// several nodes at one instant.
    fn set_silent<'a>(
        &'a self,
        _node: &'a NodeId,
        _is_silent: bool,
    ) -> BoxFuture<'a, Result<bool, TargetError>> {
        async { Ok(false) }.boxed()
    }
    /// Whether the host of a running node would reset the connections of other nodes after its silent end.
    fn reveals_silent_end(&self, _node: &NodeId) -> bool {
        false
    }
    /// The address of a node's port for both this machine and the other nodes, if it differs from the clients'. Only
    /// there do faults between nodes apply.
    fn peer_address(&self, _node: &NodeId, _port: &str) -> Option<String> {
        None
    }
    /// The number that a node's port has in the traffic, if the node has no location in the address book.
    fn port_number(&self, _node: &NodeId, _port: &str) -> Option<u16> {
        None
    }
    /// The network agent of a node, if both run.
    #[cfg(feature = "agents")]
    fn agent<'a>(
        &'a self,
        _node: &'a NodeId,
    ) -> BoxFuture<'a, Option<std::sync::Arc<firedrill_agent::control::Agent>>> {
        async { None }.boxed()
    }

    /// Names what the platform runs at a port of this machine, if that is not a plain process.
    fn owner_of_port(&self, _port: u16) -> BoxFuture<'_, Option<String>> {
        async { None }.boxed()
    }
}
