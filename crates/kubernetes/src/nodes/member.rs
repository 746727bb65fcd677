//! One node: its current pod, and the agents in it.
//!
//! Invariant: `life` is the state that firedrill last applied. If someone else deletes the pod, its network faults
//! apply to the replacement pod.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use crate::error::NodeError;
use crate::nodes::held_pod::HeldPod;
use crate::objects::crashes::Crashes;
use crate::objects::exit_cause::ExitCauses;
use crate::objects::pod::PodState;
use crate::objects::selection::Origin;
use firedrill_agent::control::{self, ProcessAgent};
use firedrill_core::condition::{Controller, Life, Links, Machine, Power};
use firedrill_platform::TargetError;
use firedrill_platform::agents::{NodeAgents, ProcessSlot};
use firedrill_record::history::cluster::ClusterFact;
use firedrill_record::inventory::NodeId;
use firedrill_text::quantity::Cpus;

/// How long the cluster may take to complete an accepted request, in addition to the pod's grace period.
pub(crate) const SETTLE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the cluster may take to report that a process ended.
const EXIT_REPORT_TIMEOUT: Duration = Duration::from_secs(2);

/// Success, or why no agent can send SIGKILL.
pub(crate) type KillResult = Result<(), Arc<NodeError>>;

/// One node of the drill.
#[derive(Debug)]
pub(crate) struct Member {
    pub id: NodeId,
    /// How the scenario selects it.
    pub origin: Origin,
    /// The node's zone before the current faults, and the zone of its current pod.
    pub zones: Mutex<(String, String)>,
    /// Locked during a change of the node.
    pub state: tokio::sync::Mutex<NodeState>,
    /// The node's pod when the last condition was applied.
    pub pod_at_injection: Mutex<PodState>,
    /// The node's current pod, as reported by the cluster.
    pub current: watch::Sender<PodState>,
    /// The name and the Kubernetes node of its current pod, or else of its last one.
    pub last_pod: Mutex<(String, String)>,
    /// Reasons for which its process may end.
    causes: Mutex<ExitCauses>,
    /// The node's requested link faults. Pods that are added to its zone get those that all nodes there have.
    requested_links: Mutex<Links>,
    /// Whether the drill expects the node to end: a fault on its controller or Kubernetes node may end it at any time.
    pub expects_termination: AtomicBool,
    /// Whether its controller rolls a version out or back, and so deletes its pod.
    pub is_replaced: AtomicBool,
    /// The Kubernetes node that a command has taken away for this node's fault.
    pub lost_machine: Mutex<Option<String>>,
    /// Whether its pod keeps crashing.
    pub crashes: Mutex<Crashes>,
    /// The facts that the drill has not recorded yet.
    pub facts: Mutex<Vec<ClusterFact>>,
}

/// What the drill has done to the CPU limit of a node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) enum CpuLimit {
    #[default]
    Original,
    /// Has the name and the uid of the pod.
    Lowered {
        pod: String,
        uid: String,
        cpus: Cpus,
    },
    Restored,
}

/// The known state of a node, and its requested condition.
#[derive(Debug, Default, Clone)]
pub(crate) struct NodeState {
    /// The pod at the last refresh.
    pub current: PodState,
    /// The addresses of clients other than this process.
    pub other_clients: Vec<IpAddr>,
    pub life: Life,
    /// The pod that a fault keeps down, while it exists.
    pub held: Option<HeldPod>,
    /// The pod that a fault has silenced or kept down, as it was then. It stays until the heal, even if it is replaced.
    pub lost_pod: Option<PodState>,
    /// The notes for the report that the drill has not received yet.
    pub notes: Vec<String>,
    /// Whether the last condition has forbidden a replacement.
    pub stays_down: bool,
    /// Whether its crash is to come from memory that is filled up to its limit.
    pub is_out_of_memory: bool,
    /// The process that an OOM kill has ended, if the container has outlived it.
    pub outlived: Option<firedrill_agent::node_process::protocol::OomKill>,
    pub cpu_limit: CpuLimit,
    /// Whether the current pod is on a Kubernetes node that a command has taken away. No agent can work there.
    pub is_unreachable: bool,
    /// Whether a runbook has scaled its controller to zero.
    pub is_fenced: bool,
    /// Its requested faults, and its network agent.
    pub agents: NodeAgents,
    /// The agent among the node's processes.
    pub process: ProcessSlot,
    /// The agents that can kill the pod's other containers, by container id.
    pub sidecar_agents: BTreeMap<String, Arc<ProcessAgent>>,
    /// The capabilities that the agent among its processes needs in this drill.
    pub capabilities: &'static [&'static str],
    /// The pod that was deleted, or whose container was killed or paused.
    pub affected_pod: PodState,
    /// The requested state of its Kubernetes node.
    pub machine: Machine,
    /// The Kubernetes node that this applies to. It stays the same until the fault is healed, even if the pod moves.
    pub faulted_machine: Option<String>,
    /// Kubernetes nodes that the last change stopped affecting, to be checked by the next proof.
    pub released: BTreeSet<String>,
    /// The requested state of the node's controller.
    pub controller: Controller,
    /// Why the cluster refused to evict the pod, and how often it did.
    pub eviction_refusal: Option<(String, u32)>,
    /// Whether the scenario expects a refusal.
    pub expect_refusal: bool,
    /// Whether SIGKILL ended its process before its pod was deleted, or why not. `None`: there was no process.
    pub kill_result: Option<KillResult>,
    /// The names of the containers that `kill_result` is about.
    pub killed_containers: Vec<String>,
    /// Whether an agent can kill its process, or why not. `None`: no fault kills it.
    pub kill_readiness: Option<KillResult>,
    /// When the cluster was asked to end the pod.
    pub termination_requested_at: Option<Instant>,
    pub ready: bool,
}

impl NodeState {
    /// The node's place in the network.
    pub fn location(&self) -> control::NetworkLocation {
        let PodState { pod, machine, addresses, .. } = &self.current;
        let from = addresses.iter().filter_map(|address| local_address(*address));
        control::NetworkLocation {
            name: pod.clone(),
            running: self.has_address() && !self.is_unreachable && !self.is_held_silent(),
            paused: false, // its network keeps responding
            addresses: addresses.clone(),
            networks: Default::default(), // pods reach each other at every address
            clients: from.chain(self.other_clients.iter().copied()).collect(),
            clock: machine.clone(),
        }
    }

    /// The Kubernetes node that the pod runs on, or ran on last.
    pub fn pin_machine(&mut self) -> Option<String> {
        let last =
            [&self.current.machine, &self.affected_pod.machine].into_iter().find(|m| !m.is_empty());
        self.faulted_machine = self.faulted_machine.take().or_else(|| last.cloned());
        self.faulted_machine.clone()
    }

    /// Describes the faults that ended because the agent is gone, if the node's processes still run.
    pub fn lost_process_faults(&self) -> Option<&'static str> {
        self.process.has_exited().then_some(())?;
        match (self.life == Life::Paused, self.process.faults.sent.is_healthy()) {
            (true, _) => Some("its processes went on"),
            (false, false) => Some("nothing was taken from it"),
            (false, true) => None,
        }
    }

    /// Whether the cluster restarted the paused container because its liveness probe failed.
    pub fn is_restarted(&self) -> bool {
        let (before, after) = (&self.affected_pod, &self.current);
        let ended = before.container.id != after.container.id || !after.container.running;
        before.uid == after.uid && ended && after.container.may_be_liveness_kill()
    }

    /// Whether a fault on its Kubernetes node or controller may leave the node without a working pod.
    pub fn may_be_absent(&self) -> bool {
        self.machine.evicts()
            || self.machine.power != Power::On
            || self.controller.replicas.is_some()
            || self.controller.rollout
    }

    /// Whether a fault keeps the current pod silent.
    pub fn is_held_silent(&self) -> bool {
        let held = self.held.as_ref();
        held.is_some_and(|held| held.uid == self.current.uid && held.silent_agent.is_some())
    }

    /// Whether the node has a network.
    pub fn has_address(&self) -> bool {
        !self.current.addresses.is_empty()
    }
}

/// The local address of traffic to `to`. Sends nothing.
fn local_address(to: IpAddr) -> Option<IpAddr> {
    let any: IpAddr = match to {
        IpAddr::V4(_) => [0, 0, 0, 0].into(),
        IpAddr::V6(_) => [0u16; 8].into(),
    };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect((to, 9)).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

impl Member {
    pub fn new(id: NodeId, zone: String, current: PodState) -> Member {
        let initial =
            NodeState { current: current.clone(), ready: current.ready, ..NodeState::default() };
        let state = tokio::sync::Mutex::new(initial);
        Member {
            id,
            origin: Origin { namespace: current.namespace.clone(), ..Origin::default() },
            last_pod: Mutex::new((current.pod.clone(), current.machine.clone())),
            zones: Mutex::new((zone.clone(), zone)),
            state,
            pod_at_injection: Mutex::default(),
            current: watch::Sender::new(current),
            causes: Mutex::default(),
            requested_links: Mutex::default(),
            expects_termination: AtomicBool::new(false),
            is_replaced: AtomicBool::new(false),
            lost_machine: Mutex::default(),
            crashes: Mutex::default(),
            facts: Mutex::default(),
        }
    }

    /// Whether a fault may give it another pod at any time.
    pub fn may_move(&self) -> bool {
        [&self.expects_termination, &self.is_replaced]
            .iter()
            .any(|flag| flag.load(Ordering::Acquire))
    }

    /// Lets faults of the clients' links apply to all clients of a drill.
    pub fn with_clients(mut self, options: &crate::Options) -> Member {
        self.state.get_mut().other_clients.clone_from(&options.other_clients);
        self
    }

    pub fn record_fact(&self, fact: ClusterFact) {
        self.facts.lock().push(fact);
    }

    pub fn causes(&self) -> MutexGuard<'_, ExitCauses> {
        self.causes.lock()
    }

    pub fn request_links(&self, links: &Links) {
        *self.requested_links.lock() = links.clone();
    }

    pub fn requested_links(&self) -> Links {
        self.requested_links.lock().clone()
    }

    /// Adds the node's name to an error.
    pub fn failed(&self, error: impl Display) -> TargetError {
        TargetError::Node { node: self.id.clone(), why: error.to_string() }
    }

    /// Joins all failures of this node into one error.
    pub fn join_errors(
        &self,
        results: impl IntoIterator<Item = Result<(), TargetError>>,
    ) -> Result<(), TargetError> {
        let messages = results.into_iter().filter_map(Result::err).map(|e| match e {
            TargetError::Node { node, why } if node == self.id => why,
            other => other.to_string(),
        });
        let messages: Vec<String> = messages.collect();
        if messages.is_empty() { Ok(()) } else { Err(self.failed(messages.join("; "))) }
    }

    /// Updates the known state from the watch. Returns true if the node has a new pod or a new process.
    pub fn refresh(&self, state: &mut NodeState) -> bool {
        let mut current = self.current.borrow().clone();
        let has_crashed = state.life == Life::Crashed && state.outlived.is_none();
        if has_crashed && !state.affected_pod.has_ended(&current) {
            current.container.running = false; // the cluster has not reported the crash yet
        }
        let is_new_pod = current.uid != state.current.uid;
        if is_new_pod {
            state.agents.lapses.extend(state.agents.network.lease_lapses());
            state.agents.network.remove_agent();
        }
        let is_new_process = is_new_pod || current.container.id != state.current.container.id;
        if is_new_process {
            state.process.forget(); // the agent exited with the processes that it joined
        }
        state
            .sidecar_agents
            .retain(|id, _| current.sidecars.iter().any(|sidecar| sidecar.id == *id));
        state.ready &= !is_new_process && current.container.running;
        state.is_unreachable = self.lost_machine.lock().as_ref() == Some(&current.machine);
        if state.is_unreachable {
            state.agents.network.remove_agent();
            state.process.forget();
            state.sidecar_agents.clear();
        }
        state.current = current;
        is_new_process
    }

    /// Call this when the agent among the node's processes is gone. Waits for the cluster to report whether it
    /// restarted the container, because that report arrives a little later.
    pub async fn wait_for_restart_report(&self, state: &mut NodeState) {
        if !state.current.container.has_liveness_probe {
            return;
        }
        let id = state.current.container.id.clone();
        let mut current = self.current.subscribe();
        let ended =
            current.wait_for(|current| current.container.id != id || !current.container.running);
        let _ = timeout(EXIT_REPORT_TIMEOUT, ended).await; // on a timeout, only the agent ended
        self.refresh(state);
    }

    /// Waits until the pod with this uid is gone or replaced.
    pub async fn wait_until_gone(
        &self,
        state: &mut NodeState,
        time_limit: Duration,
        uid: &str,
    ) -> Result<(), TargetError> {
        let mut current = self.current.subscribe();
        let is_gone = timeout(time_limit, current.wait_for(|current| current.uid != uid))
            .await
            .is_ok_and(|is_gone| is_gone.is_ok());
        self.refresh(state);
        if is_gone {
            Ok(())
        } else {
            let pod = state.current.pod.clone();
            Err(self.failed(NodeError::TerminationTimeout { pod, timeout: time_limit }))
        }
    }

    /// The address at which clients reach one of its ports.
    pub fn endpoint(current: &PodState, port: u16) -> Option<String> {
        let address = current.addresses.first()?;
        Some(SocketAddr::new(*address, port).to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Otherwise, an agent would try to join the dead process.
    #[tokio::test]
    async fn crashed_process_does_not_run_although_the_cluster_still_reports_it() {
        let running_pod = |id: &str| {
            let mut running_pod = PodState { uid: "u".into(), ..PodState::default() };
            running_pod.container.id = id.into();
            running_pod.container.running = true;
            running_pod
        };
        let member = Member::new("a".into(), "z".into(), running_pod("first"));
        let mut state = member.state.lock().await;
        state.life = Life::Crashed;
        state.affected_pod = running_pod("first");
        member.refresh(&mut state);
        assert!(!state.current.container.running);
        member.current.send_replace(running_pod("second"));
        member.refresh(&mut state);
        assert!(state.current.container.running);
    }
}
