//! Tests whether a Service hides the addresses of its callers, as kube-proxy does with `masqueradeAll`. Neither end of
//! such a connection knows the other, so no link fault can select it.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use futures::future::join_all;

use crate::clients::node_services::NodeService;
use crate::nodes::context::Context;
use firedrill_agent::control::Topology;
use firedrill_agent::network::protocol::{Connect, Done, Order};
use firedrill_record::inventory::NodeId;

/// The number of test connections, and how many of them must arrive from a foreign address.
const CALLS: usize = 8;
const MIN_MASQUERADED: usize = 2;
/// How long a test connection may take, and how long it stays open.
const CALL_TIME: Duration = Duration::from_secs(1);

/// Calls a Service from a node. Returns the address that its endpoints see, if it is never the node's own.
pub(crate) async fn find_masquerade(context: &Context, service: &NodeService) -> Option<IpAddr> {
    if service.has_other_endpoints {
        return None;
    }
    let to = service.entrance?;
    let id = context.members.keys().min_by_key(|id| service.nodes.contains(*id))?;
    service.nodes.iter().find(|node| *node != id)?;
    let caller = context.network_node(id).await?;
    let agent = caller.agent?;
    let pods = context.agents.addresses.listed();
    let mut foreign = vec![];
    for _ in 0..CALLS {
        let before = callers_of(context, service).await;
        let answer = agent.request(Order::Call { to, wait: CALL_TIME }).await;
        if !matches!(answer, Ok(Done::Connected { how: Connect::Accepted, .. })) {
            return None;
        }
        let new = &callers_of(context, service).await - &before;
        if new.iter().any(|(at, from)| at != id && caller.place.addresses.contains(&from.ip())) {
            return None;
        }
        // kube-proxy always masquerades a call that returns to its own pod. The proxy of a mesh calls from within.
        if new.iter().all(|(at, _)| at != id) {
            let mut sources = new.iter().map(|(_, from)| from.ip());
            foreign.extend(sources.find(|from| !from.is_loopback() && !pods.contains(from)));
        }
    }
    foreign.get(MIN_MASQUERADED - 1).copied()
}

/// The peers of the connections to the endpoints of a Service, by node.
async fn callers_of(context: &Context, service: &NodeService) -> BTreeSet<(NodeId, SocketAddr)> {
    let mut requests = vec![];
    for node in &service.nodes {
        requests.extend(service.target_ports.iter().map(|port| callers(context, node, *port)));
    }
    join_all(requests).await.into_iter().flatten().flatten().collect()
}

async fn callers(context: &Context, node: &NodeId, port: u16) -> Option<Vec<(NodeId, SocketAddr)>> {
    let agent = context.network_node(node).await?.agent?;
    let Ok(Done::Callers(all)) = agent.request(Order::Callers { port }).await else {
        return None;
    };
    Some(all.into_iter().map(|from| (node.clone(), from)).collect())
}
