//! Checks whether a node is ready: its ready port must accept connections, and after the start its health check must
//! pass.
//!
//! The node's agent connects to the port inside the node's network namespace. From outside, the engine's proxy
//! accepts connections to a published port before the service does.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

use super::discover::State;
use super::member::{Context, LOOK, Member, NodeState};
use super::up::RunningTarget;
use firedrill_agent::control::Agent;
use firedrill_agent::network::protocol::{Connect, Done, Order};
use firedrill_check::history::NodeEventKind;
use firedrill_check::inventory::Endpoints;
use firedrill_core::runtime;
use firedrill_target::TargetError;
use firedrill_target::managed::ready_within;

/// The timeout of one connection attempt. A full accept queue drops an attempt, and the next one may succeed.
const CONNECT: Duration = Duration::from_millis(500);

impl Member {
    /// The number of the node's ready port. `None`: the node is ready when it runs.
    pub fn ready_port(&self, with: &Context) -> Option<u16> {
        let named = self.ports.get(&with.options.ready_port);
        named.or_else(|| self.served.get()).copied()
    }

    /// Waits until one of the node's ports accepts a connection. After that, the node is ready only if this port does.
    async fn find_served(&self, up: &RunningTarget) {
        while !up.ending.is_cancelled() {
            let known = self.state.lock().await.clone();
            if let Some(agent) = known.node_network.alive() {
                for port in self.ports.values() {
                    if accepted(agent, &known.now, *port).await.is_ok() {
                        let _ = self.served.set(*port); // only this task sets it
                        return;
                    }
                }
            }
            sleep(CONNECT).await;
        }
    }

    /// The addresses at which clients currently reach the node's ports.
    pub fn endpoints(&self, known: &NodeState) -> Endpoints {
        if known.is_done {
            return Endpoints::new();
        }
        let end = |(name, port): (&String, &u16)| Some((name.clone(), known.now.endpoint(*port)?));
        self.ports.iter().filter_map(end).collect()
    }

    /// Waits until the node is ready. `first`: the node has just been started, so its health check must pass too.
    pub async fn await_ready(
        &self,
        with: &Context,
        known: &mut NodeState,
        linked: bool,
        first: bool,
    ) -> Result<(), TargetError> {
        if known.ready && !first {
            return Ok(());
        }
        let patience = ready_within(with.options.ready_timeout, linked);
        let deadline = Instant::now() + patience;
        loop {
            self.look(with, known).await?;
            if !known.now.running && !known.now.restarting {
                known.is_done = first && known.now.is_done && with.options.may_end();
                known.ready = known.is_done;
                return if known.is_done { Ok(()) } else { Err(self.failed(ended(&known.now))) };
            }
            let healthy = known.now.running && (!first || known.now.healthy != Some(false));
            let accepts = match healthy {
                true => self.accepts(with, known).await?,
                false if known.now.restarting => {
                    Err(format!("its container {} exits repeatedly", known.now.name))
                }
                false => Err(format!("its container {} is not healthy", known.now.name)),
            };
            let Err(why) = accepts else {
                known.ready = true;
                self.notice(with, NodeEventKind::Ready);
                return Ok(());
            };
            if Instant::now() >= deadline {
                return match linked {
                    true => Err(self.failed(format!("not ready after {patience:?}: {why}"))),
                    false => Ok(()), // the proof measures whether it is ready
                };
            }
            sleep(LOOK * 2).await;
        }
    }

    /// Tries to connect to the ready port. The inner error: not ready yet. The outer error: the node will never be
    /// ready, because it cannot have an agent, or because clients cannot reach it.
    async fn accepts(
        &self,
        with: &Context,
        known: &mut NodeState,
    ) -> Result<Result<(), String>, TargetError> {
        let Some(port) = self.ready_port(with) else {
            let sick = || format!("its container {} is not healthy", known.now.name);
            return Ok(if known.now.healthy == Some(false) { Err(sick()) } else { Ok(()) });
        };
        let process = known.now.pid;
        let agent = match self.agent(with, known).await {
            Ok(agent) => agent,
            Err(e) if self.has_ended(with, known, process).await => return Ok(Err(e.to_string())),
            Err(e) => return Err(e),
        };
        with.route.test(&agent, &mut known.now).await;
        if let Some(why) = with.route.unpublished(&known.now, port) {
            return Err(self.failed(why));
        }
        Ok(accepted(&agent, &known.now, port).await.map(drop).map_err(|at| {
            let closed = format!("its ready port does not accept connections ({at})");
            let name = &with.options.ready_port;
            match self.ports.contains_key(name) {
                true => format!(
                    "{closed}; if only some services have a port `{name}`, list them: `ports: \
                     {{{name}: {{SERVICE: {port}}}}}`"
                ),
                false => closed,
            }
        }))
    }
}

/// Finds the ready ports of nodes that have ports, but none with the name of the ready port. A scenario may call the
/// clients' port `http`.
pub(super) fn find_served(up: &Arc<RunningTarget>) {
    for (id, member) in &up.members {
        if member.ready_port(&up.with).is_none() && !member.ports.is_empty() {
            let (up, id) = (up.clone(), id.clone());
            runtime::spawn(async move {
                if let Some(member) = up.members.get(&id) {
                    member.find_served(&up).await;
                }
            });
        }
    }
}

/// Explains why a node that has ended does not become ready.
fn ended(now: &State) -> String {
    let (name, code) = (&now.name, now.exit_code);
    let hint = match code {
        0 => "if it is supposed to exit, name the other services in `services`",
        _ => "for the reason, see its log",
    };
    format!("its container {name} exited with code {code}; {hint} (`docker logs {name}`)")
}

/// Connects to a port inside the node's network, then from this machine. Returns the address that accepted, or as an
/// error the address that did not.
pub(super) async fn accepted(agent: &Agent, now: &State, port: u16) -> Result<String, String> {
    let own: Vec<IpAddr> = match now.addresses.is_empty() {
        true => vec![Ipv4Addr::LOCALHOST.into()], // it shares the network of another container
        false => now.addresses.iter().copied().collect(),
    };
    let tried = own.iter().map(|address| async move {
        let to = SocketAddr::new(*address, port);
        let answer = agent.request(Order::Connect { to, wait: CONNECT }).await;
        matches!(answer, Ok(Done::Connected { how: Connect::Accepted, .. }))
    });
    let accepts = join_all(tried).await.contains(&true);
    let own = own.first().map(|address| SocketAddr::new(*address, port).to_string());
    let own = own.unwrap_or_default();
    if !accepts {
        return Err(own);
    }
    let Some(outside) = now.endpoint(port) else { return Ok(own) };
    match timeout(CONNECT, TcpStream::connect(&outside)).await {
        Ok(Ok(_)) => Ok(outside),
        _ => Err(outside),
    }
}
