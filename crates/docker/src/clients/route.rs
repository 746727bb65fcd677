//! Finds out how clients reach the nodes: at the containers' own addresses, or only over published ports, as with
//! Docker Desktop, a rootless or a remote engine.
//!
//! In the second case, an agent in the network namespace of the engine's host measures the clients' links. The
//! published ports lead through the same namespace.
//!
//! A node's agent reports from which address the runner's connections arrive, because faults of clients must affect
//! that address too.
//!
//! Rejected: connections to published ports as a proof, because the engine's proxy accepts them for a node that is cut
//! off.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::net::TcpStream;
use tokio::sync::OnceCell;
use tokio::time::{sleep, timeout};

use crate::api::engine;
use crate::clients::ports::Ports;
use crate::discovery::discover::ContainerState;
use crate::error::{Error, NodeError};
use firedrill_agent::control::Agent;
use firedrill_agent::network::connect::connect;
use firedrill_agent::network::protocol::{Connect, Done, Order};
use firedrill_host::mysql;

/// Timeout of a connection to a container's own address.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// The same timeout if a network of the engine is on this machine, which may be busy.
const LOCAL_CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// How often a node is asked for the source of a connection, and the delay in between. An engine's proxy accepts a
/// connection before it connects to the node.
const POLLS_MAX: usize = 20;
const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// How many connections must have the same source. Other clients may connect at the same time.
const CONNECTIONS: usize = 3;

/// How clients reach the nodes of one engine.
#[derive(Debug)]
pub(crate) struct Route {
    /// The engine's host, as the runner reaches it.
    host: String,
    /// Whether the engine has a socket on this machine.
    is_local: bool,
    path: OnceCell<Path>,
    /// The source addresses of the runner's connections, as the nodes see them.
    sources: Mutex<BTreeSet<IpAddr>>,
    /// The agent that measures the clients' links, or why there is none.
    pub client: Mutex<Option<Result<Arc<Agent>, Error>>>,
    /// Locked while that agent is being started.
    pub starting: tokio::sync::Mutex<()>,
}

/// The path from the runner to the containers' own addresses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Path {
    /// The engine's networks are on this machine, so connections come from their gateways.
    Bridge,
    /// Over a router.
    Routed,
    /// None: only published ports can be reached.
    Published,
}

impl Route {
    /// Returns the route to the engine at the address `engine`, or else at the one that Docker's client uses.
    pub fn new(engine: Option<&str>) -> Route {
        let (host, is_local) = engine::machine(engine);
        Route {
            host,
            is_local,
            path: OnceCell::new(),
            sources: Mutex::default(),
            client: Mutex::default(),
            starting: tokio::sync::Mutex::default(),
        }
    }

    /// Whether the runner reaches the containers' own addresses. True until it has been tested.
    pub fn is_direct(&self) -> bool {
        self.path.get() != Some(&Path::Published)
    }

    /// Changes a container's state to the runner's view: at which addresses its ports can be reached, and from which
    /// addresses clients connect. Idempotent.
    pub fn adapt(&self, observed: &mut ContainerState) {
        let published = std::mem::take(&mut observed.published).into_iter();
        let reachable =
            published.filter_map(|(port, endpoint)| Some((port, self.reachable(endpoint)?)));
        observed.published = reachable.collect();
        observed.host = observed.host_network.then(|| self.host.clone());
        observed.fixed &= self.is_direct();
        observed.gateways.extend(self.sources.lock().iter());
    }

    /// Returns where the runner reaches a port that the engine's host publishes at this address. `None`: only that host
    /// itself reaches it.
    fn reachable(&self, endpoint: String) -> Option<String> {
        let Ok(address) = endpoint.parse::<SocketAddr>() else { return Some(endpoint) };
        match address.ip() {
            ip if ip.is_unspecified() => {
                let v6 = self.host.contains(':') && !self.host.starts_with('[');
                let host = if v6 { format!("[{}]", self.host) } else { self.host.clone() };
                Some(format!("{host}:{}", address.port()))
            }
            ip if ip.is_loopback() && !self.is_local && self.host != ip.to_string() => None,
            _ => Some(endpoint),
        }
    }

    /// Tests, once for all nodes, whether the runner reaches a container's own address. The node's links must not have
    /// faults yet. Then adapts the node's state.
    pub async fn detect_path(&self, agent: &Agent, observed: &mut ContainerState) {
        if let Some(address) = observed.addresses.first() {
            let to = SocketAddr::new(*address, agent.hello.connect_port);
            let is_bridged =
                source_to(to).is_some_and(|source| observed.gateways.contains(&source));
            let test = || async move {
                let wait = if is_bridged { LOCAL_CONNECT_TIMEOUT } else { CONNECT_TIMEOUT };
                match connect(to, wait).await.0 {
                    Connect::Accepted if is_bridged => Path::Bridge,
                    Connect::Accepted => Path::Routed,
                    Connect::Refused | Connect::Silent => Path::Published,
                }
            };
            self.path.get_or_init(test).await;
        }
        self.adapt(observed);
    }

    /// Explains why clients cannot reach a port of a ready node, if the reason is the engine's network.
    pub fn unpublished(&self, observed: &ContainerState, port: u16) -> Option<NodeError> {
        let is_unpublished = !self.is_direct() && !observed.published.contains_key(&port);
        is_unpublished.then_some(NodeError::UnpublishedPort { port })
    }

    /// Finds the address from which the runner's connections to a node come. Does nothing if they come from a gateway
    /// of the engine's networks. `nodes`: the addresses of all nodes, which may connect at the same time.
    pub async fn find_source(
        &self,
        agent: &Agent,
        observed: &mut ContainerState,
        ports: &Ports,
        nodes: &BTreeSet<IpAddr>,
    ) {
        if self.path.get().is_none_or(|path| *path == Path::Bridge) {
            return;
        }
        for port in ports.values() {
            let Some(endpoint) = observed.endpoint(*port) else { continue };
            let mut common: Option<BTreeSet<IpAddr>> = None;
            for _ in 0..CONNECTIONS {
                let Some(found) = sources(agent, &endpoint, *port).await else { break };
                common = Some(match common {
                    Some(before) => before.intersection(&found).copied().collect(),
                    None => found,
                });
            }
            let Some(common) = common.filter(|common| !common.is_empty()) else { continue };
            if common.iter().all(|ip| ip.is_loopback() || observed.addresses.contains(ip)) {
                let bypassed = Some(Err(Error::PortsBypassLinks));
                *self.client.lock() = bypassed;
                break;
            }
            let mut sources = self.sources.lock();
            sources.extend(common.difference(nodes));
            break;
        }
        self.adapt(observed);
    }

    /// Returns the agent that measures the clients' links. `None`: the runner measures them, or nothing can.
    pub fn client(&self) -> Option<Arc<Agent>> {
        let client = self.client.lock();
        client.as_ref().and_then(|client| client.as_ref().ok().cloned())
    }

    /// Returns why nothing can measure the clients' links.
    pub fn unmeasurable(&self) -> Option<String> {
        let client = self.client.lock();
        client.as_ref().and_then(|client| client.as_ref().err().map(Error::to_string))
    }
}

/// Returns this machine's source address for packets to an address. Sends nothing.
fn source_to(to: SocketAddr) -> Option<IpAddr> {
    let any = if to.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" };
    let socket = UdpSocket::bind(any).ok()?;
    socket.connect(to).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

/// Connects to a node, and returns the sources of the connections that have appeared there. `None`: none appeared.
async fn sources(agent: &Agent, endpoint: &str, port: u16) -> Option<BTreeSet<IpAddr>> {
    let callers = || async {
        match agent.request(Order::Callers { port }).await {
            Ok(Done::Callers(callers)) => Some(callers),
            _ => None,
        }
    };
    let before = callers().await?;
    let stream = timeout(CONNECT_TIMEOUT, TcpStream::connect(endpoint)).await.ok()?.ok()?;
    let mut new = BTreeSet::new();
    for _ in 0..POLLS_MAX {
        let Some(after) = callers().await else { break };
        new.extend(after.difference(&before).map(SocketAddr::ip));
        if !new.is_empty() {
            break;
        }
        sleep(POLL_INTERVAL).await;
    }
    mysql::close_check(stream, port).await;
    Some(new).filter(|new| !new.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn published_port_is_reached_at_the_engines_host() {
        let endpoint = |engine: &str, published: &str| {
            Route::new(Some(engine)).reachable(published.into()).unwrap_or_default()
        };
        let local = "unix:///run/docker.sock";
        let remote = "tcp://docker:2375";
        assert_eq!(endpoint(local, "0.0.0.0:7000"), "127.0.0.1:7000");
        assert_eq!(endpoint(local, "127.0.0.2:7000"), "127.0.0.2:7000");
        assert_eq!(endpoint(remote, "0.0.0.0:7000"), "docker:7000");
        assert_eq!(endpoint(remote, "[::]:7000"), "docker:7000");
        assert_eq!(endpoint(remote, "192.0.2.1:7000"), "192.0.2.1:7000");
        assert_eq!(endpoint(remote, "127.0.0.1:7000"), "", "only the engine's host reaches it");
        assert_eq!(endpoint(remote, "docker:7000"), "docker:7000", "it is adapted once");
        assert_eq!(endpoint("tcp://[fd00::1]:2375", "0.0.0.0:7000"), "[fd00::1]:7000");
    }
}
