//! The life of a node's process: pauses and continues it, and waits until it is ready. `ending.rs` ends it.

use std::time::Duration;

use kube::Api;
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::guests::Guests;
use super::member::{Member, NodeState, SETTLED};
use super::objects::{Event, Pod};
use super::pod::State;
use super::{Options, forward};
use firedrill_agent::node_process::protocol::Order;
use firedrill_check::history::NodeEventKind;
use firedrill_core::condition::Life;
use firedrill_target::managed::{NewAgent, ready_within};
use firedrill_target::{Notice, TargetError};

/// Pause between attempts to connect to a port.
pub(super) const LOOK: Duration = Duration::from_millis(50);
/// Timeout of one attempt.
pub(super) const TRY: Duration = Duration::from_millis(500);

/// The parts of the target that a member uses.
#[derive(Debug)]
pub(super) struct Context {
    pub pods: Api<Pod>,
    pub evictions: Api<Pod>,
    pub events: Api<Event>,
    pub options: Options,
    pub notices: mpsc::UnboundedSender<Notice>,
    /// Receives each new agent, to start another one when it is gone.
    pub agents: mpsc::UnboundedSender<NewAgent>,
    /// Pods that were added next to the nodes during the drill.
    pub guests: Guests,
}

/// The error for a pod that the cluster reports as ready, although its ready port is closed.
pub(super) fn closed_port(pod: &str, port: u16, waited: Duration) -> String {
    format!(
        "pod {pod}: port {port} accepts no connection after {waited:?}, although the cluster \
         reports the pod as ready; check the target's `ports` and `ready`"
    )
}

impl Member {
    pub fn notice(&self, with: &Context, kind: NodeEventKind) {
        self.notice_at(with, Instant::now(), kind);
    }

    pub fn notice_at(&self, with: &Context, at: Instant, kind: NodeEventKind) {
        // The receiver may be gone at the end of the drill.
        let _ = with.notices.send(Notice { at, node: self.id.clone(), kind });
    }

    /// Changes the state of the node's process. Idempotent.
    pub async fn live(
        &self,
        with: &Context,
        known: &mut NodeState,
        life: Life,
    ) -> Result<(), TargetError> {
        let before = known.life;
        if before == life {
            return Ok(());
        }
        if before == Life::Crashed {
            // Otherwise, the dead process could count as the running one.
            self.await_crash(&known.gone).await;
            self.look(known);
        }
        match life {
            Life::Running => self.go_on(known).await?,
            Life::Paused => self.halt(with, known).await?,
            Life::Crashed => self.crash(with, known).await?,
            Life::Evicted => self.evict(with, known).await?,
            Life::Stopped => self.delete(with, known, None).await?,
            Life::Killed => self.kill(with, known).await?,
        }
        known.life = life;
        if life != Life::Evicted {
            known.refused = None;
        }
        Ok(())
    }

    pub async fn halt(&self, with: &Context, known: &mut NodeState) -> Result<(), TargetError> {
        let insider = self.insider(with, known).await?;
        self.causes().halts(&known.now.container.id);
        known.gone = known.now.clone();
        insider
            .request(Order::Halt(true))
            .await
            .map(drop)
            .map_err(|why| self.failed(why.to_string()))
    }

    /// Continues a paused process.
    async fn go_on(&self, known: &mut NodeState) -> Result<(), TargetError> {
        if known.life == Life::Paused && known.now.container.probed {
            // The kubelet may have sent SIGTERM during the pause. The process handles it only now.
            self.causes().lets_go_on(Instant::now() + known.now.grace + SETTLED);
            known.ready = false; // even if the cluster still reports it as ready
        }
        let there = known.insider.as_ref().filter(|insider| !insider.gone.is_cancelled());
        let Some(insider) = there else {
            return Ok(()); // without the agent, the processes already run
        };
        insider
            .request(Order::Halt(false))
            .await
            .map(drop)
            .map_err(|why| self.failed(why.to_string()))
    }

    /// Waits until the node is ready: the cluster reports it as ready, and its ready port accepts connections.
    /// `since` is the start of the timeout.
    pub async fn await_ready(
        &self,
        with: &Context,
        known: &mut NodeState,
        linked: bool,
        since: Instant,
    ) -> Result<(), TargetError> {
        if known.ready {
            return Ok(());
        }
        let patience = ready_within(with.options.ready_timeout, linked);
        let deadline = since + patience;
        let mut now = self.now.subscribe();
        let says_so = timeout_at(deadline, now.wait_for(|now| now.ready && !now.leaving)).await;
        let says_so = says_so.is_ok_and(|came| came.is_ok());
        self.look(known);
        while says_so && Instant::now() < deadline {
            if self.accepts(with, &known.now).await {
                known.ready = true;
                self.notice(with, NodeEventKind::Ready);
                return Ok(());
            }
            sleep(LOOK).await;
            self.look(known);
        }
        if !linked {
            return Ok(()); // the proof measures whether it is ready
        }
        let State { pod, container, .. } = &known.now;
        let why = match with.options.ready_port {
            _ if known.now.uid.is_empty() => "it has no pod: nothing took its place".to_string(),
            Some(port) if says_so => return Err(self.failed(closed_port(pod, port, patience))),
            _ if !container.running => format!("pod {pod}: its container {}", container.why),
            _ => format!("pod {pod} is not ready: see `kubectl describe pod {pod}`"),
        };
        Err(self.failed(format!("{why} after {patience:?}")))
    }

    /// Whether the node's ready port accepts connections. Without a ready port, returns the cluster's readiness.
    pub async fn accepts(&self, with: &Context, now: &State) -> bool {
        let port = with.options.ready_port;
        if let (true, Some(port)) = (with.options.forwarded, port) {
            return forward::accepts(&with.pods, &now.pod, port).await;
        }
        let Some(at) = port.and_then(|port| Member::endpoint(now, port)) else { return now.ready };
        matches!(timeout(TRY, TcpStream::connect(at)).await, Ok(Ok(_)))
    }
}
