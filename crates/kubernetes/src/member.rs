//! One node: its current pod, and the agents in it.
//!
//! Invariant: `life` is the state that firedrill last applied. If someone else deletes the pod, its network faults
//! apply to the replacement pod. If an agent is gone, a new one injects the same faults. The next proof reports the
//! gap as a lapse.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::exit_cause::Causes;
use super::pod::State;
use firedrill_agent::control::{self, InjectedFaults, NodeNetwork, ProcessAgent, ProcessFaults};
use firedrill_check::inventory::NodeId;
use firedrill_core::condition::{Controller, Life, Links, Machine, Power};
use firedrill_target::TargetError;

/// How long the cluster may take to complete an accepted request, in addition to the pod's grace period.
pub(super) const SETTLED: Duration = Duration::from_secs(10);
/// How long the cluster may take to report that a process ended.
const HEARD: Duration = Duration::from_secs(2);

/// One node of the drill.
#[derive(Debug)]
pub(super) struct Member {
    pub id: NodeId,
    /// The node's zone before the current faults, and the zone of its current pod.
    pub zones: Mutex<(String, String)>,
    /// Locked during a change of the node.
    pub state: tokio::sync::Mutex<NodeState>,
    /// The node's pod when the last condition was applied.
    pub struck: Mutex<State>,
    /// The node's current pod, as reported by the cluster.
    pub now: watch::Sender<State>,
    /// Reasons for which its process may end.
    causes: Mutex<Causes>,
    /// The node's requested link faults. Pods that are added to its zone get those that all nodes there have.
    asked: Mutex<Links>,
    /// Whether the drill expects the node to end: a fault on its controller or machine may end it at any time.
    pub loose: AtomicBool,
}

/// The known state of a node, and its requested condition.
#[derive(Debug, Default, Clone)]
pub(super) struct NodeState {
    /// The pod at the last look.
    pub now: State,
    pub life: Life,
    /// The node's network, and its network agent.
    pub node_network: NodeNetwork,
    /// The agent among the node's processes.
    pub insider: Option<Arc<ProcessAgent>>,
    /// The agents that can kill the pod's other containers, by container id.
    pub sidecar_agents: BTreeMap<String, Arc<ProcessAgent>>,
    /// The capabilities that `insider` needs in this drill.
    pub takes: &'static [&'static str],
    /// The requested faults of its resources and clocks, and those that this agent injects.
    pub asked: ProcessFaults,
    pub within: InjectedFaults,
    /// The pod that was deleted, or whose container was killed or paused.
    pub gone: State,
    /// The requested state of its machine.
    pub machine: Machine,
    /// The machine that this applies to. It stays the same until the fault is healed, even if the pod moves.
    pub stood: Option<String>,
    /// Machines that the last change stopped affecting, to be checked by the next proof.
    pub released: BTreeSet<String>,
    /// The requested state of the node's controller.
    pub controller: Controller,
    /// Why the cluster refused to evict the pod, and how often it did.
    pub refused: Option<(String, u32)>,
    /// Whether the scenario expects a refusal.
    pub expect_refusal: bool,
    /// Whether SIGKILL ended its process before its pod was deleted, or why not. `None`: there was no process.
    pub killed: Option<Result<(), String>>,
    /// The names of the containers that `killed` is about.
    pub killed_containers: Vec<String>,
    /// Whether an agent can kill its process, or why not. `None`: no fault kills it.
    pub armed: Option<Result<(), String>>,
    /// When the cluster was asked to end the pod.
    pub asked_to_end: Option<Instant>,
    /// Periods in which a requested fault was not in effect.
    pub lapses: Vec<String>,
    pub ready: bool,
    /// Whether a command of the user is in effect, which may stop the node or close its port.
    pub commanded: bool,
}

impl NodeState {
    /// The node's place in the network.
    pub fn place(&self) -> control::NetworkLocation {
        let State { pod, machine, addresses, .. } = &self.now;
        let from = addresses.iter().filter_map(|address| own_address(*address));
        control::NetworkLocation {
            name: pod.clone(),
            running: self.is_there(),
            paused: false, // its network keeps responding
            addresses: addresses.clone(),
            networks: Default::default(), // pods reach each other at every address
            clients: from.collect(),
            clock: machine.clone(),
        }
    }

    /// The machine that the pod runs on, or ran on last.
    pub fn stands(&mut self) -> Option<String> {
        let last = [&self.now.machine, &self.gone.machine].into_iter().find(|m| !m.is_empty());
        self.stood = self.stood.take().or_else(|| last.cloned());
        self.stood.clone()
    }

    /// Describes the faults that ended because the agent is gone, if the node's processes still run.
    pub fn is_let_go(&self) -> Option<&'static str> {
        self.insider.as_ref().filter(|insider| insider.gone.is_cancelled())?;
        match (self.life == Life::Paused, self.within.sent.is_healthy()) {
            (true, _) => Some("its processes went on"),
            (false, false) => Some("nothing was taken from it"),
            (false, true) => None,
        }
    }

    /// Whether the cluster restarted the paused container because its liveness probe failed.
    pub fn is_restarted(&self) -> bool {
        let (was, is) = (&self.gone, &self.now);
        let ended = was.container.id != is.container.id || !is.container.running;
        was.uid == is.uid && ended && is.container.may_be_probed_to_death()
    }

    /// Whether a fault on its machine or controller may leave the node without a working pod.
    pub fn may_be_away(&self) -> bool {
        self.machine.evicts()
            || self.machine.power != Power::On
            || self.controller.replicas.is_some()
            || self.controller.rollout
    }

    /// Whether the node has a network.
    pub fn is_there(&self) -> bool {
        !self.now.addresses.is_empty()
    }
}

/// The local address of traffic to `to`. Sends nothing.
fn own_address(to: IpAddr) -> Option<IpAddr> {
    let any: IpAddr = match to {
        IpAddr::V4(_) => [0, 0, 0, 0].into(),
        IpAddr::V6(_) => [0u16; 8].into(),
    };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect((to, 9)).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

impl Member {
    pub fn new(id: NodeId, zone: String, now: State) -> Member {
        let known = NodeState { now: now.clone(), ready: now.ready, ..NodeState::default() };
        let state = tokio::sync::Mutex::new(known);
        Member {
            id,
            zones: Mutex::new((zone.clone(), zone)),
            state,
            struck: Mutex::default(),
            now: watch::Sender::new(now),
            causes: Mutex::default(),
            asked: Mutex::default(),
            loose: AtomicBool::new(false),
        }
    }

    pub fn causes(&self) -> MutexGuard<'_, Causes> {
        self.causes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn ask(&self, links: &Links) {
        *self.asked.lock().unwrap_or_else(PoisonError::into_inner) = links.clone();
    }

    pub fn asked(&self) -> Links {
        self.asked.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub fn failed(&self, why: impl Into<String>) -> TargetError {
        TargetError::Node { node: self.id.clone(), why: why.into() }
    }

    /// Joins all failures of this node into one error.
    pub fn together(
        &self,
        tried: impl IntoIterator<Item = Result<(), TargetError>>,
    ) -> Result<(), TargetError> {
        let failed = tried.into_iter().filter_map(Result::err).map(|e| match e {
            TargetError::Node { node, why } if node == self.id => why,
            other => other.to_string(),
        });
        let failed: Vec<String> = failed.collect();
        if failed.is_empty() { Ok(()) } else { Err(self.failed(failed.join("; "))) }
    }

    /// Updates the known state from the watch. Returns true if the node has a new pod or a new process.
    pub fn look(&self, known: &mut NodeState) -> bool {
        let mut now = self.now.borrow().clone();
        if known.life == Life::Crashed && !known.gone.has_ended(&now) {
            now.container.running = false; // the cluster has not reported the crash yet
        }
        let another = now.uid != known.now.uid;
        if another {
            known.lapses.extend(known.node_network.lease_lapses());
            known.node_network.remove_agent();
        }
        let anew = another || now.container.id != known.now.container.id;
        if anew {
            known.insider = None; // the agent exited with the processes that it joined
            known.within.forget();
        }
        known.sidecar_agents.retain(|id, _| now.sidecars.iter().any(|sidecar| sidecar.id == *id));
        known.ready &= !anew && now.container.running;
        known.now = now;
        anew
    }

    /// Call this when the agent among the node's processes is gone. Waits for the cluster to report whether it
    /// restarted the container, because that report arrives a little later.
    pub async fn hear(&self, known: &mut NodeState) {
        if !known.now.container.probed {
            return;
        }
        let id = known.now.container.id.clone();
        let mut now = self.now.subscribe();
        let ended = now.wait_for(|now| now.container.id != id || !now.container.running);
        let _ = timeout(HEARD, ended).await; // on a timeout, only the agent ended
        self.look(known);
    }

    pub async fn until(
        &self,
        known: &mut NodeState,
        patience: Duration,
        what: &str,
        so: impl Fn(&State) -> bool,
    ) -> Result<(), TargetError> {
        let mut now = self.now.subscribe();
        let came = timeout(patience, now.wait_for(so)).await.is_ok_and(|came| came.is_ok());
        self.look(known);
        match came {
            true => Ok(()),
            false => {
                let pod = &known.now.pod;
                Err(self.failed(format!("pod {pod} does not {what} within {patience:?}")))
            }
        }
    }

    /// The address at which clients reach one of its ports.
    pub fn endpoint(now: &State, port: u16) -> Option<String> {
        let address = now.addresses.first()?;
        Some(SocketAddr::new(*address, port).to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Otherwise, an agent would try to join the dead process.
    #[tokio::test]
    async fn crashed_process_does_not_run_although_the_cluster_still_reports_it() {
        let state = |id: &str| {
            let mut state = State { uid: "u".into(), ..State::default() };
            (state.container.id, state.container.running) = (id.into(), true);
            state
        };
        let member = Member::new("a".into(), "z".into(), state("first"));
        let mut known = member.state.lock().await;
        (known.life, known.gone) = (Life::Crashed, state("first"));
        member.look(&mut known);
        assert!(!known.now.container.running);
        member.now.send_replace(state("second"));
        member.look(&mut known);
        assert!(known.now.container.running);
    }
}
