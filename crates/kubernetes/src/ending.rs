//! Ends a node's pod or process: kill, crash, stop, eviction.
//!
//! Invariant: only the pod or container of the last look is ended, never its replacement.

use std::net::SocketAddr;

use futures::future::join_all;
use kube::api::{DeleteParams, EvictParams, Preconditions};
use tokio::net::TcpStream;
use tokio::time::{Duration, Instant, sleep, timeout};

use super::cluster::{is_absent, is_refused, words};
use super::life::{Context, LOOK, TRY};
use super::member::{Member, NodeState, SETTLED};
use super::pod::State;
use super::up::RunningTarget;
use super::within::OF_PROCESSES;
use firedrill_agent::control::ProcessAgent;
use firedrill_agent::node_process::protocol::Order;
use firedrill_target::TargetError;

/// What happens to a process that no agent can kill.
pub(super) const ASKED_FIRST: &str = "asked to end first (SIGTERM, and SIGKILL up to 2 s later)";
/// How long an agent that does not answer may take to disconnect.
const GONE: Duration = Duration::from_secs(1);
/// Pause between attempts of a refused eviction. `kubectl drain` waits as long.
const AGAIN: Duration = Duration::from_secs(5);

/// The reason of a failure, without the node's name.
fn reason(e: TargetError) -> String {
    match e {
        TargetError::Node { why, .. } => why,
        other => other.to_string(),
    }
}

/// Asks an agent to kill the first of the node's processes.
async fn kill_first(agent: &ProcessAgent) -> Result<(), String> {
    let Err(why) = agent.request(Order::Crash).await else { return Ok(()) };
    // The agent dies with that process, possibly before it answers.
    timeout(GONE, agent.gone.cancelled()).await.map_err(|_| why.to_string())
}

impl RunningTarget {
    /// Retries a refused eviction until the ready timeout, because the disruption budget may be waiting for another
    /// pod.
    pub(super) async fn evict_again(&self, member: &Member) -> Result<(), TargetError> {
        let deadline = Instant::now() + self.with.options.ready_timeout;
        while Instant::now() + AGAIN <= deadline {
            tokio::select! {
                () = self.ending.cancelled() => return Ok(()),
                () = sleep(AGAIN) => {}
            }
            let mut known = member.state.lock().await;
            member.evict(&self.with, &mut known).await?;
            if known.refused.is_none() {
                break;
            }
        }
        Ok(())
    }
}

impl Member {
    /// Asks the cluster to evict the current pod. A refusal is recorded, and is not an error.
    pub async fn evict(&self, with: &Context, known: &mut NodeState) -> Result<(), TargetError> {
        self.look(known);
        if known.now.uid.is_empty() {
            known.refused = None;
            return Ok(()); // it has no pod
        }
        let asked_before = known.refused.take().map_or(0, |(_, times)| times);
        self.causes().means(&known.now.uid);
        known.gone = known.now.clone();
        let this = Preconditions { uid: Some(known.now.uid.clone()), resource_version: None };
        let delete_options = Some(DeleteParams::default().preconditions(this));
        let params = EvictParams { delete_options, ..EvictParams::default() };
        match with.evictions.evict(&known.now.pod, &params).await {
            Ok(_) => {}
            Err(e) if is_refused(&e) => {
                self.causes().spares();
                if asked_before == 0 {
                    tracing::warn!("{}: its eviction is refused: {}", self.id, words(&e));
                }
                known.refused = Some((words(&e), asked_before + 1));
                return Ok(());
            }
            Err(e) if is_absent(&e) => {}
            Err(e) => return Err(self.not_ended(&e)),
        }
        known.asked_to_end = Some(Instant::now());
        let uid = known.now.uid.clone();
        self.until(known, known.now.grace + SETTLED, "end", |now| now.uid != uid).await
    }

    /// Prepares the node for a kill by SIGKILL.
    pub async fn arm(&self, with: &Context, known: &mut NodeState) {
        let takes = known.takes;
        known.takes = if takes.is_empty() { OF_PROCESSES } else { takes };
        let armed = match with.options.agent_image.is_empty() {
            true => Err("the target names no `agent_image`".to_string()),
            false => self.insider(with, known).await.map(drop).map_err(reason),
        };
        if let Err(why) = &armed {
            tracing::warn!("{}: kill: its process will be {ASKED_FIRST}: {why}", self.id);
            known.takes = takes;
        }
        known.armed = Some(armed);
        self.arm_sidecars(with, known).await;
    }

    async fn arm_sidecars(&self, with: &Context, known: &mut NodeState) {
        if known.armed == Some(Ok(()))
            && let Err(e) = self.join_sidecars(with, known).await
        {
            tracing::info!("{e}"); // the next kill tries again, and reports the failure
        }
    }

    /// Prepares the replacement pod as well, because an agent takes a second to start.
    pub async fn arm_again(&self, with: &Context) {
        let mut known = self.state.lock().await;
        if known.armed == Some(Ok(()))
            && let Err(e) = self.insider(with, &mut known).await
        {
            tracing::info!("{e}"); // the next kill tries again, and reports the failure
        }
        self.arm_sidecars(with, &mut known).await;
    }

    /// Kills all containers of the node's pod by SIGKILL, and deletes the pod. The kubelet alone would run their
    /// preStop hooks, send SIGTERM and wait 2 s, even with a grace period of 0.
    pub async fn kill(&self, with: &Context, known: &mut NodeState) -> Result<(), TargetError> {
        self.look(known);
        self.causes().means(&known.now.uid);
        known.killed = self.strike(with, known).await;
        self.delete(with, known, Some(0)).await?;
        self.falls_silent(with, known).await;
        Ok(())
    }

    /// Kills all containers at once. Returns `None` without a running container or if the machine is lost, and an
    /// error if one of them had no agent that could do it.
    async fn strike(&self, with: &Context, known: &mut NodeState) -> Option<Result<(), String>> {
        let lost = with.options.commands.pair(known.machine.power).is_some();
        let runs = known.now.container.running;
        if !runs && known.now.sidecars.is_empty() || known.now.leaving || lost {
            return None;
        }
        if let Some(Err(why)) = &known.armed {
            return Some(Err(why.clone()));
        }
        let mut agents = vec![];
        if runs {
            match self.insider(with, known).await {
                Ok(insider) => agents.push(insider),
                Err(e) => return Some(Err(reason(e))),
            }
        }
        let joined = self.join_sidecars(with, known).await.map_err(reason);
        agents.extend(std::mem::take(&mut known.sidecar_agents).into_values());
        known.insider = None;
        known.within.forget();
        known.killed_containers = known.now.running_containers();
        let killed = join_all(agents.iter().map(|agent| kill_first(agent))).await;
        Some(killed.into_iter().chain([joined]).collect())
    }

    /// Deletes the current pod. Its controller creates another one.
    pub async fn delete(
        &self,
        with: &Context,
        known: &mut NodeState,
        grace: Option<u32>,
    ) -> Result<(), TargetError> {
        self.look(known);
        if known.now.uid.is_empty() {
            return Ok(()); // it has no pod
        }
        self.causes().means(&known.now.uid);
        known.gone = known.now.clone();
        let this = Preconditions { uid: Some(known.now.uid.clone()), resource_version: None };
        let params = DeleteParams { grace_period_seconds: grace, ..DeleteParams::default() };
        let said = with.pods.delete(&known.now.pod, &params.preconditions(this)).await;
        match said {
            Err(e) if !is_absent(&e) => return Err(self.not_ended(&e)),
            _ => {}
        }
        known.asked_to_end = Some(Instant::now());
        let (uid, own) = (known.now.uid.clone(), known.now.grace);
        let patience = SETTLED + grace.map_or(own, |grace| Duration::from_secs(grace.into()));
        self.until(known, patience, "end", |now| now.uid != uid).await
    }

    /// Waits until the ports of the deleted pod accept no connections. The cluster reports a pod as deleted before
    /// its machine has ended the processes. On a timeout, the proof reports the open port.
    async fn falls_silent(&self, with: &Context, known: &NodeState) {
        let ports = with.options.answering_ports().into_iter().filter(|_| !with.options.forwarded);
        let at: Vec<SocketAddr> = ports
            .flat_map(|port| known.gone.addresses.iter().map(move |a| SocketAddr::new(*a, port)))
            .collect();
        let deadline = Instant::now() + SETTLED;
        for at in at {
            // Another pod may have this address by now.
            let is_old = || !self.now.borrow().addresses.contains(&at.ip());
            while Instant::now() < deadline
                && is_old()
                && matches!(timeout(TRY, TcpStream::connect(at)).await, Ok(Ok(_)))
            {
                sleep(LOOK / 5).await;
            }
        }
    }

    /// Kills the node's process. The cluster restarts it.
    pub async fn crash(&self, with: &Context, known: &mut NodeState) -> Result<(), TargetError> {
        let insider = self.insider(with, known).await?;
        self.causes().means(&known.now.container.id);
        known.gone = known.now.clone();
        known.insider = None;
        known.within.forget();
        kill_first(&insider).await.map_err(|why| self.failed(why))?;
        // The cluster reports this up to 2 s later. `await_crash` waits for it.
        known.now.container.running = false;
        Ok(())
    }

    /// Waits until the cluster reports that the process in `gone` has crashed. On a timeout, the proof reports it.
    pub async fn await_crash(&self, gone: &State) {
        let mut now = self.now.subscribe();
        let ended = now.wait_for(|now| gone.has_ended(now));
        let _ = timeout(SETTLED, ended).await;
    }

    /// Turns an error of the API server into one of the node. If the server rejected the request, the pod will not
    /// end.
    fn not_ended(&self, e: &kube::Error) -> TargetError {
        if matches!(e, kube::Error::Api(_)) {
            self.causes().spares();
        }
        self.failed(words(e))
    }
}
