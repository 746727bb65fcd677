//! The engine may give the address of a node that is down to any other container. Clients must not follow it there:
//! they would change that container's data, and its answers would hide the outage.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use crate::discovery::discover;
use crate::nodes::member::Member;
use crate::nodes::running::RunningTarget;
use firedrill_core::runtime;
use firedrill_record::inventory::NodeId;

/// How long a connection that a client was already opening may still reach the other container.
const PENDING_CONNECTIONS: Duration = Duration::from_secs(10);
/// How long it takes to recognise the new container of a node.
const REDISCOVERY: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// An address of a node that another container has now.
struct Taken {
    node: NodeId,
    address: String,
    container: String,
}

/// Stops clients from connecting to nodes that are down, if this container has their address. A node gets an address
/// again when it starts.
async fn withdraw(target: &RunningTarget, container: &str) -> Vec<Taken> {
    let is_down = |member: &&Member| {
        member.exit_reported.load(Ordering::Acquire) && member.container() != container
    };
    if !target.members.values().any(|member| is_down(&member)) {
        return vec![];
    }
    let Ok(Some(other)) = discover::inspect(&target.context.api, container).await else {
        return vec![];
    };
    let is_taken = |address: &String| {
        address.parse().is_ok_and(|address: SocketAddr| other.addresses.contains(&address.ip()))
            || other.published.values().any(|published| published == address)
    };
    let mut endpoints = target.book.read().1;
    let mut taken = vec![];
    for Member { id, .. } in target.members.values().filter(is_down) {
        for address in endpoints.remove(id).unwrap_or_default().into_values().filter(is_taken) {
            target.book.withdraw(id);
            taken.push(Taken { node: id.clone(), address, container: other.name.clone() });
        }
    }
    taken
}

/// Handles a container that is not known as a node, and has started or joined a network. If it accepts connections at
/// the address of a node that is down, the node's fault is not proven.
pub(crate) async fn watch(target: &Arc<RunningTarget>, id: &str) {
    for Taken { node, address, container } in withdraw(target, id).await {
        let target = target.clone();
        let id = id.to_string();
        runtime::spawn(async move {
            let accepts = async {
                while TcpStream::connect(&address).await.is_err() {
                    sleep(POLL_INTERVAL).await;
                }
            };
            let accepts = target
                .context
                .agents
                .shutdown
                .run_until_cancelled(timeout(PENDING_CONNECTIONS, accepts));
            let (Some(Ok(())), Some(member)) = (accepts.await, target.members.get(&node)) else {
                return;
            };
            // The container may be the node's new one, or the node may have its address back.
            sleep(REDISCOVERY).await;
            if member.container() != id
                && target.book.endpoints(&node).values().all(|current| *current != address)
            {
                let lapse = format!(
                    "container {container}, which is not a node, took its address {address} and \
                     may have answered clients; give the nodes a network of their own"
                );
                member.state.lock().await.agents.note(lapse);
            }
        });
    }
}
