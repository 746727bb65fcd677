//! A pod that a fault keeps down without deleting it, and the times at which a cluster would act on it. Pure.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use firedrill_agent::control::{Agent, ProcessAgent};

#[derive(Debug, Clone)]
pub(crate) struct HeldPod {
    pub name: String,
    pub uid: String,
    pub phase: Phase,
    /// When the fault began.
    pub since: Instant,
    /// When the cluster would notice the loss of its machine.
    pub noticed_at: Instant,
    /// When the kubelet has to begin the pod's `preStop` sleep, to be done by then. `None`: it has none, or has begun.
    pub sleep_at: Option<Instant>,
    /// How long the pod would then stay. `None`: until the heal.
    pub toleration: Option<Duration>,
    /// Whether the pod has been ready at all times since the fault began.
    pub is_ready: bool,
    /// The agent that keeps it silent. It must outlast a deletion of the pod.
    pub silent_agent: Option<Arc<Agent>>,
    /// The agents that have halted its processes.
    pub halting_agents: Vec<Arc<ProcessAgent>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    /// It is silent, but its processes exist, so that it stays ready.
    Unnoticed,
    /// Its processes are dead, and it is not ready.
    Down,
    /// Like `Down`, after its toleration. Its owner replaces it when the machine is back.
    Evicted,
}

impl HeldPod {
    /// When the next step is due, if there is one.
    pub fn next_step_at(&self) -> Option<Instant> {
        self.sleep_at.or(self.next_phase_at())
    }

    /// When the next phase begins, if there is one.
    pub fn next_phase_at(&self) -> Option<Instant> {
        match self.phase {
            Phase::Unnoticed => Some(self.noticed_at),
            Phase::Down => Some(self.noticed_at + self.toleration?),
            Phase::Evicted => None,
        }
    }
}
