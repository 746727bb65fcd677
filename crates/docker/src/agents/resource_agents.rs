//! A node's resource agents, which run in the PID namespace of its container. One handles CPU, memory and disk
//! throughput, the other handles file systems, syncs and clocks. They are separate from the network agent, so that each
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

use bollard::models::{HostConfig, HostConfigCgroupnsModeEnum};

use crate::Options;
use crate::agents::agent_container::AgentSpec;
use firedrill_agent::control::ProcessFaults;
use firedrill_agent::node_process::{CGROUPS, Limits};
use firedrill_core::condition::Condition;
use firedrill_platform::agents::ProcessSlot;

/// The path of the control groups on the engine's host.
const HOST_CGROUPS: &str = "/sys/fs/cgroup";

/// The faults of a condition that the resource agents hold. The disk agent stalls the drives that it has prepared.
pub(crate) fn process_faults(options: &Options, condition: &Condition) -> ProcessFaults {
    let mut faults = ProcessFaults::from(condition);
    if !options.drives.is_empty() {
        faults.stalls = condition.folder_stalls.clone();
    }
    faults
}

/// The resource agents of one node.
#[derive(Debug, Default, Clone)]
pub(crate) struct ResourceAgents {
    pub load: ProcessSlot,
    pub disk_and_clock: ProcessSlot,
    /// The agents for which the plan has faults. They start before the first fault.
    pub planned: Vec<Access>,
    /// The node's original limits, once they have been read.
    pub original_limits: Option<Limits>,
}

/// What a resource agent has access to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Access {
    /// The node's control groups.
    Cgroups,
    /// The node's files, and the memory of its processes.
    Memory,
}

impl ResourceAgents {
    pub fn slot(&mut self, access: Access) -> &mut ProcessSlot {
        match access {
            Access::Cgroups => &mut self.load,
            Access::Memory => &mut self.disk_and_clock,
        }
    }

    /// Forgets the agents, which have ended with the node's process. After a restart, the container has the same
    /// original limits, and the new agents must prove that the earlier faults are gone.
    pub fn forget(&mut self) {
        self.load.forget();
        self.disk_and_clock.forget();
    }

    /// Whether the agent with this access does not hold these faults yet, or not any more.
    pub fn is_due(&mut self, access: Access, requested: &ProcessFaults) -> bool {
        let slot = self.slot(access);
        slot.faults.is_due(requested) || slot.is_lost()
    }

    /// Records a successful proof of the copy `measured`. Ends each agent that has no faults, unless the plan needs it.
    pub fn settle(&mut self, measured: &ResourceAgents) {
        for (access, measured) in
            [(Access::Cgroups, &measured.load), (Access::Memory, &measured.disk_and_clock)]
        {
            let is_planned = self.planned.contains(&access);
            let slot = self.slot(access);
            slot.faults.settle(&measured.faults);
            if !is_planned && slot.faults.is_idle() {
                slot.agent = None;
            }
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
