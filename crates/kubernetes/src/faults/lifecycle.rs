//! The life of a node's process: pauses and continues it, and waits until it is ready. `termination.rs` ends it.

use std::time::Duration;

use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::clients::forward;
use crate::error::NodeError;
use crate::nodes::context::Context;
use crate::nodes::member::{Member, NodeState, SETTLE_TIMEOUT};
use crate::objects::crashes::Stability;
use crate::objects::pod::PodState;
use firedrill_agent::node_process::protocol::Order;
use firedrill_core::condition::Life;
use firedrill_core::wait;
use firedrill_host::mysql;
use firedrill_platform::Exit;
use firedrill_platform::managed::ready_within;
use firedrill_platform::{Notice, TargetError};
use firedrill_record::history::NodeEventKind;

/// Pause between attempts to connect to a port.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Timeout of one attempt.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);

impl Member {
    pub fn notice(&self, context: &Context, kind: NodeEventKind) {
        self.notice_at(context, Instant::now(), kind, None);
    }

    pub fn notice_at(
        &self,
        context: &Context,
        at: Instant,
        kind: NodeEventKind,
        exit: Option<Exit>,
    ) {
        // The receiver may be gone at the end of the drill.
        let _ = context.notices.send(Notice { at, node: self.id.clone(), kind, exit });
    }

    /// Changes the state of the node's process. Idempotent.
    pub async fn set_life(
        &self,
        context: &Context,
        state: &mut NodeState,
        life: Life,
    ) -> Result<(), TargetError> {
        let before = state.life;
        if before == life {
            return Ok(());
        }
        if state.outlived.take().is_some() {
            self.causes().cancel_termination();
        } else if before == Life::Crashed {
            // Otherwise, the dead process could count as the running one.
            self.await_crash(&state.affected_pod).await;
            self.refresh(state);
        }
        match life {
            Life::Running => self.resume(state).await?,
            Life::Paused => self.pause(context, state).await?,
            Life::Crashed => self.crash(context, state).await?,
            Life::Evicted => self.evict(context, state).await?,
            Life::Stopped => self.delete(context, state, None).await?,
            Life::Killed => self.kill(context, state).await?,
        }
        state.life = life;
        if life != Life::Evicted {
            state.eviction_refusal = None;
        }
        Ok(())
    }

    pub async fn pause(&self, context: &Context, state: &mut NodeState) -> Result<(), TargetError> {
        let process_agent = self.process_agent(context, state).await.map_err(|e| self.failed(e))?;
        self.causes().record_pause(&state.current.container.id);
        state.affected_pod = state.current.clone();
        process_agent.request(Order::Halt(true)).await.map(drop).map_err(|error| self.failed(error))
    }

    /// Continues a paused process.
    async fn resume(&self, state: &mut NodeState) -> Result<(), TargetError> {
        if state.life == Life::Paused && state.current.container.has_liveness_probe {
            // The kubelet may have sent SIGTERM during the pause. The process handles it only now.
            self.causes().record_resume(Instant::now() + state.current.grace + SETTLE_TIMEOUT);
            state.ready = false; // even if the cluster still reports it as ready
        }
        let Some(process_agent) = state.process.alive() else {
            return Ok(()); // without the agent, the processes already run
        };
        process_agent
            .request(Order::Halt(false))
            .await
            .map(drop)
            .map_err(|error| self.failed(error))
    }

    /// See [`firedrill_platform::Orchestrator::await_crash_loop`]. Returns the pod if it still crashes at the deadline.
    pub async fn await_crash_loop(&self, deadline: Instant) -> Option<PodState> {
        let mut current = self.current.subscribe();
        loop {
            let pod = current.borrow_and_update().clone();
            let stability = self.crashes.lock().stability(&pod);
            let (until, result) = match stability {
                Stability::Unsuspicious => return None,
                Stability::Crashed => (deadline, Some(pod)),
                Stability::StableAt(at) => (at, None),
            };
            if !matches!(timeout_at(until, current.changed()).await, Ok(Ok(()))) {
                return result;
            }
        }
    }

    /// Whether a runbook has removed the node's pod for good. A controller would replace it within a moment.
    pub async fn is_scaled_away(&self, context: &Context) -> bool {
        const REPLACEMENT_TIME: std::time::Duration = std::time::Duration::from_secs(5);
        if !context.options.pods.may_scale_to_zero {
            return false;
        }
        let mut current = self.current.subscribe();
        let has_ended = current.wait_for(|pod| pod.uid.is_empty() || !pod.terminating);
        drop(timeout_at(Instant::now() + context.options.ready_timeout, has_ended).await);
        let has_pod = current.wait_for(|pod| !pod.uid.is_empty());
        timeout_at(Instant::now() + REPLACEMENT_TIME, has_pod).await.is_err()
    }

    /// Waits until the node is ready: the cluster reports it as ready, and its ready port accepts connections.
    /// `since` is the start of the timeout.
    pub async fn await_ready(
        &self,
        context: &Context,
        state: &mut NodeState,
        links_healthy: bool,
        since: Instant,
    ) -> Result<(), TargetError> {
        let ready = self.poll_ready(context, state, links_healthy, since);
        wait::announce(format!("node {}", self.id), ready).await
    }

    async fn poll_ready(
        &self,
        context: &Context,
        state: &mut NodeState,
        links_healthy: bool,
        since: Instant,
    ) -> Result<(), TargetError> {
        if state.ready {
            return Ok(());
        }
        let time_limit = ready_within(context.options.ready_timeout, links_healthy);
        let deadline = since + time_limit;
        let mut current = self.current.subscribe();
        let is_ready = |current: &PodState| {
            if current.uid.is_empty() {
                wait::report("it has no pod");
            } else if current.container.running {
                wait::report(format_args!("pod {} is not ready", current.pod));
            } else {
                wait::report(format_args!("its container {}", current.container.reason));
            }
            current.ready && !current.terminating
        };
        let is_reported_ready = timeout_at(deadline, current.wait_for(is_ready)).await;
        let is_reported_ready = is_reported_ready.is_ok_and(|result| result.is_ok());
        self.refresh(state);
        while is_reported_ready && Instant::now() < deadline {
            if self.accepts(context, &state.current).await {
                state.ready = true;
                self.notice(context, NodeEventKind::Ready);
                return Ok(());
            }
            wait::report("its ready port does not accept connections");
            sleep(POLL_INTERVAL).await;
            self.refresh(state);
        }
        if !links_healthy {
            return Ok(()); // the proof measures whether it is ready
        }
        let pod = state.current.pod.clone();
        let container = &state.current.container;
        Err(self.failed(match context.options.ports.ready.get(&self.id).copied() {
            _ if state.current.uid.is_empty() => NodeError::NoReplacement { timeout: time_limit },
            Some(port) if is_reported_ready => {
                NodeError::PortClosed { pod, port, timeout: time_limit }
            }
            _ if !container.running => NodeError::ContainerNotStarted {
                pod,
                reason: container.reason.clone(),
                timeout: time_limit,
            },
            _ => NodeError::NotReady { pod, timeout: time_limit },
        }))
    }

    /// Whether the node's ready port accepts connections. Without a ready port, returns the cluster's readiness.
    pub async fn accepts(&self, context: &Context, current: &PodState) -> bool {
        let port = context.options.ports.ready.get(&self.id).copied();
        if let (true, Some(port)) = (context.options.forwarded, port) {
            return forward::accepts(&context.cluster_of(self).pods(), &current.pod, port).await;
        }
        let Some(port) = port else { return current.ready };
        let Some(address) = Member::endpoint(current, port) else { return current.ready };
        mysql::is_accepted(timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await, port).await
    }
}
