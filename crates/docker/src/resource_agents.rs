//! A node's resource agents, which run in the PID namespace of its container. One handles CPU, memory and disk
//! throughput, the other handles file systems and clocks. They are separate from the network agent, so that each
//! agent has only the privileges that it needs.
//!
//! Invariant: an agent that the plan needs runs for the whole drill. Any other agent runs from the first request for
//! a fault until a measurement proves that all its faults are gone.
//!
//! Planned agents start before the load (`Target::prepare`), because a container can take a second to start, which
//! would delay the fault.
//!
//! Agents write limits to the control groups directly. Rejected: `docker update`, which ignores disk throughput, cannot
//! distinguish no quota from an absent one, and changes the container's configuration.

use std::sync::Arc;

use bollard::models::{HostConfig, HostConfigCgroupnsModeEnum};

use super::agent_container::AgentSpec;
use firedrill_agent::control::{InjectedFaults, ProcessAgent as Agent, ProcessFaults};
use firedrill_agent::node_process::{CGROUPS, Limits};

/// The path of the control groups on the engine's host.
const HOST_CGROUPS: &str = "/sys/fs/cgroup";

/// The resource agents of one node.
#[derive(Debug, Default, Clone)]
pub(super) struct ResourceAgents {
    pub load: AgentSlot,
    pub disk_and_clock: AgentSlot,
    /// The node's original limits, once they have been read.
    pub original_limits: Option<Limits>,
}

/// One resource agent, and its faults.
#[derive(Debug, Default, Clone)]
pub(super) struct AgentSlot {
    pub agent: Option<Arc<Agent>>,
    /// Whether the plan has faults for this agent. If so, the agent starts before the first fault.
    pub planned: bool,
    pub faults: InjectedFaults,
}

/// What a resource agent has access to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Access {
    /// The node's control groups.
    Cgroups,
    /// The node's files, and the memory of its processes.
    Memory,
}

impl AgentSlot {
    pub fn alive(&self) -> Option<&Arc<Agent>> {
        self.agent.as_ref().filter(|agent| !agent.gone.is_cancelled())
    }

    /// Whether the agent ended while a fault was active.
    pub fn is_lost(&self) -> bool {
        self.agent.is_some() && self.alive().is_none() && !self.faults.sent.is_healthy()
    }

    /// Whether these faults are not injected yet, or not any more.
    pub fn is_due(&self, requested: &ProcessFaults) -> bool {
        self.faults.is_due(requested) || self.is_lost()
    }

    /// Records a successful proof of the copy `measured`. Ends the agent if it has no faults and the plan does not
    /// need it.
    pub fn settle(&mut self, measured: &AgentSlot) {
        self.faults.settle(&measured.faults);
        if !self.planned && self.faults.is_idle() {
            self.agent = None;
        }
    }
}

impl ResourceAgents {
    pub fn slot(&mut self, access: Access) -> &mut AgentSlot {
        match access {
            Access::Cgroups => &mut self.load,
            Access::Memory => &mut self.disk_and_clock,
        }
    }

    /// Forgets the agents, which have ended with the node's process. After a restart, the container has the same
    /// original limits, and the new agents must prove that the earlier faults are gone.
    pub fn forget(&mut self) {
        for slot in [&mut self.load, &mut self.disk_and_clock] {
            slot.agent = None;
            slot.faults.forget();
        }
    }

    /// Whether an agent ended while a fault was active.
    pub fn is_lost(&self) -> bool {
        self.load.is_lost() || self.disk_and_clock.is_lost()
    }
}

impl Access {
    /// The configuration of an agent's container: the node's PID namespace, no network, and this access.
    pub fn host_config(self, container: &str) -> HostConfig {
        let joined = HostConfig {
            pid_mode: Some(format!("container:{container}")),
            network_mode: Some("none".into()),
            ..AgentSpec::bare()
        };
        match self {
            // The files of control groups belong to the host's root, so no capability is needed.
            Access::Cgroups => HostConfig {
                cgroupns_mode: Some(HostConfigCgroupnsModeEnum::HOST),
                userns_mode: Some("host".into()),
                binds: Some(vec![format!("{HOST_CGROUPS}:{CGROUPS}:rw")]),
                ..joined
            },
            // Regardless of the owner of the files and processes.
            Access::Memory => {
                let needed = ["SYS_PTRACE", "DAC_OVERRIDE"].map(String::from);
                HostConfig { cap_add: Some(needed.into()), ..joined }
            }
        }
    }
}
