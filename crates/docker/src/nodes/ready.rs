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

use crate::clients::ports::PortNumber;
use crate::discovery::discover::ContainerState;
use crate::error::{NodeError, NotReady};
use crate::nodes::member::{Context, Member, NodeState, POLL_INTERVAL};
use crate::nodes::running::RunningTarget;
use firedrill_agent::control::Agent;
use firedrill_agent::network::protocol::{Connect, Done, Order};
use firedrill_core::{runtime, wait};
use firedrill_host::mysql;
use firedrill_platform::TargetError;
use firedrill_platform::managed::ready_within;
use firedrill_record::history::NodeEventKind;

/// The timeout of one connection attempt. A full accept queue drops an attempt, and the next one may succeed.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);

impl Member {
    /// The number of the node's ready port. `None`: the node is ready when it runs.
    pub fn ready_port(&self, context: &Context) -> Option<u16> {
        let named = self.ports.get(&context.options.ready_port);
        let of_group = || self.ports.iter().find(|(name, _)| name.ends_with("/client"));
        named.or_else(|| Some(of_group()?.1)).or_else(|| self.fallback_port.get()).copied()
    }

    /// Waits until one of the node's ports accepts a connection. After that, the node is ready only if this port does.
    async fn find_fallback_port(&self, target: &RunningTarget) {
        while !target.context.agents.shutdown.is_cancelled() {
            let state = self.state.lock().await.clone();
            let agent = state.agents.network.alive().map(Arc::as_ref);
            if agent.is_some() || state.observed.host_network {
                for port in self.ports.values() {
                    if let PortState::Open(_) = accepted(agent, &state.observed, *port).await {
                        let _ = self.fallback_port.set(*port); // only this task sets it
                        return;
                    }
                }
            }
            sleep(CONNECT_TIMEOUT).await;
        }
    }

    /// Waits until the node is ready. `is_first_start`: the node has just been started, so its health check must pass
    /// too.
    pub async fn await_ready(
        &self,
        context: &Context,
        state: &mut NodeState,
        can_start: bool,
        is_first_start: bool,
    ) -> Result<(), TargetError> {
        let ready = self.poll_ready(context, state, can_start, is_first_start);
        wait::announce(format!("node {}", self.id), ready).await
    }

    /// Fails if clients cannot reach a port that the drill needs.
    async fn check_published(
        &self,
        context: &Context,
        agent: &Agent,
        state: &mut NodeState,
    ) -> Result<(), TargetError> {
        context.route.detect_path(agent, &mut state.observed).await;
        let needed = context.options.needed_ports.iter().filter(|(node, _)| *node == self.id);
        let needed = needed.filter_map(|(_, name)| {
            // A number for all nodes also goes to workers, which clients need not reach.
            let is_for_all = matches!(context.options.ports.get(name), Some(PortNumber::Same(_)))
                && context.options.nodes.len() > 1;
            self.ports
                .get(name)
                .copied()
                .filter(|port| !is_for_all || state.observed.declared.contains(port))
        });
        let mut ports = self.ready_port(context).into_iter().chain(needed);
        let error = ports.find_map(|port| context.route.unpublished(&state.observed, port));
        error.map_or(Ok(()), |error| Err(self.error(error)))
    }

    async fn poll_ready(
        &self,
        context: &Context,
        state: &mut NodeState,
        can_start: bool,
        is_first_start: bool,
    ) -> Result<(), TargetError> {
        if state.ready && !is_first_start {
            return Ok(());
        }
        let ready_timeout = ready_within(context.options.ready_timeout, can_start);
        let deadline = Instant::now() + ready_timeout;
        loop {
            self.refresh(context, state).await?;
            if !state.observed.running && !state.observed.restarting {
                state.has_completed = is_first_start
                    && state.observed.has_completed
                    && context.options.allows_completion();
                state.ready = state.has_completed;
                if state.has_completed {
                    return Ok(());
                }
                let container = state.observed.name.clone();
                let code = state.observed.exit_code;
                return Err(self.error(NodeError::Exited { container, code }));
            }
            if is_first_start && state.observed.paused {
                let container = state.observed.name.clone();
                return Err(self.error(NodeError::Paused { container }));
            }
            // A health check can take minutes. The callers report an agent that does not start.
            if is_first_start
                && state.observed.running
                && !self.ports.is_empty()
                && let Ok(agent) = self.agent(context, state).await
            {
                self.check_published(context, &agent, state).await?;
            }
            let needs_health = is_first_start || state.replacement.is_on_trial;
            let healthy =
                state.observed.running && (!needs_health || state.observed.healthy != Some(false));
            let readiness = if healthy {
                self.check_ready_port(context, state).await?
            } else if state.observed.restarting {
                Err(NotReady::CrashLoop { container: state.observed.name.clone() })
            } else {
                Err(unhealthy(&state.observed))
            };
            let Err(error) = readiness else {
                state.ready = true;
                state.replacement.is_on_trial = false;
                self.notice(context, NodeEventKind::Ready);
                return Ok(());
            };
            if Instant::now() >= deadline {
                if !can_start {
                    return Ok(()); // the proof measures whether the node is ready
                }
                let not_ready = NodeError::NotReady { timeout: ready_timeout, source: error };
                return Err(self.error(not_ready));
            }
            wait::report(error);
            sleep(POLL_INTERVAL * 2).await;
        }
    }

    /// A new container of a node without a ready port has to listen where the old one had callers.
    async fn check_served_ports(
        &self,
        context: &Context,
        state: &mut NodeState,
    ) -> Result<(), NotReady> {
        let ports = self.served_ports.lock().clone();
        let mut result = Ok(());
        for port in ports {
            let agent =
                self.agent(context, state).await.map_err(|e| NotReady::NoAgent(e.into()))?;
            match accepted_inside(&agent, &state.observed, port).await {
                PortState::Open(_) => return Ok(()),
                PortState::Closed(address) => result = Err(NotReady::PortClosed { address }),
            }
        }
        result
    }

    /// Tries to connect to the ready port. The inner error: not ready yet. The outer error: the node will never be
    /// ready, because it cannot have an agent, or because clients cannot reach it.
    async fn check_ready_port(
        &self,
        context: &Context,
        state: &mut NodeState,
    ) -> Result<Result<(), NotReady>, TargetError> {
        let Some(port) = self.ready_port(context) else {
            return Ok(match state.observed.healthy {
                Some(false) => Err(unhealthy(&state.observed)),
                _ if state.replacement.is_on_trial => self.check_served_ports(context, state).await,
                _ => Ok(()),
            });
        };
        if state.observed.host_network {
            return Ok(match accepted(None, &state.observed, port).await {
                PortState::Open(_) => Ok(()),
                PortState::Closed(address) => Err(NotReady::PortClosed { address }),
            });
        }
        let pid = state.observed.pid;
        let agent = match self.agent(context, state).await {
            Ok(agent) => agent,
            Err(e) if self.has_ended(context, state, pid).await => {
                return Ok(Err(NotReady::NoAgent(e.into())));
            }
            Err(e) => return Err(e),
        };
        self.check_published(context, &agent, state).await?;
        let PortState::Closed(address) = accepted(Some(&agent), &state.observed, port).await else {
            return Ok(Ok(()));
        };
        let name = &context.options.ready_port;
        // If the scenario gives all services the same port, this service may not have it.
        let is_for_all = matches!(context.options.ports.get(name), Some(PortNumber::Same(_)));
        if is_for_all && self.ports.contains_key(name) {
            return Ok(Err(NotReady::NamedPortClosed { address, name: name.clone(), port }));
        }
        Ok(Err(NotReady::PortClosed { address }))
    }
}

fn unhealthy(observed: &ContainerState) -> NotReady {
    NotReady::Unhealthy { container: observed.name.clone(), output: observed.health_output.clone() }
}

/// Finds the ready ports of nodes that have ports, but none with the name of the ready port. A scenario may call the
/// clients' port `http`.
pub(crate) fn find_fallback_port(target: &Arc<RunningTarget>) {
    for (id, member) in &target.members {
        if member.ready_port(&target.context).is_none() && !member.ports.is_empty() {
            let target = target.clone();
            let id = id.clone();
            runtime::spawn(async move {
                if let Some(member) = target.members.get(&id) {
                    member.find_fallback_port(&target).await;
                }
            });
        }
    }
}

/// The result of a connection to a port, with the address that was tried last.
pub(crate) enum PortState {
    Open(String),
    Closed(String),
}

/// Connects to a port inside the node's network.
async fn accepted_inside(agent: &Agent, observed: &ContainerState, port: u16) -> PortState {
    let internal: Vec<IpAddr> = if observed.addresses.is_empty() {
        // The node shares the network of another container.
        vec![Ipv4Addr::LOCALHOST.into()]
    } else {
        observed.addresses.iter().copied().collect()
    };
    let attempts = internal.iter().map(|address| async move {
        let to = SocketAddr::new(*address, port);
        let answer = agent.request(Order::Connect { to, wait: CONNECT_TIMEOUT }).await;
        matches!(answer, Ok(Done::Connected { how: Connect::Accepted, .. }))
    });
    let is_open = join_all(attempts).await.contains(&true);
    let internal = internal.first().map(|address| SocketAddr::new(*address, port).to_string());
    let internal = internal.unwrap_or_default();
    if is_open { PortState::Open(internal) } else { PortState::Closed(internal) }
}

/// Connects to a port inside the node's network, then from this machine.
/// A node in the host's network has no agent, and no proxy in front of it.
pub(crate) async fn accepted(
    agent: Option<&Agent>,
    observed: &ContainerState,
    port: u16,
) -> PortState {
    let inside = match agent {
        Some(agent) => accepted_inside(agent, observed, port).await,
        None => PortState::Open(String::new()),
    };
    let (PortState::Open(_), Some(outside)) = (&inside, observed.endpoint(port)) else {
        return inside;
    };
    let attempt = timeout(CONNECT_TIMEOUT, TcpStream::connect(&outside)).await;
    if mysql::is_accepted(attempt, port).await {
        PortState::Open(outside)
    } else {
        PortState::Closed(outside)
    }
}
