//! A node's resource agents, which run in the PID namespace of its container. One handles CPU, memory and disk
//! throughput, the other handles file systems and clocks. Each has only the privileges that it needs.
//!
//! Invariant: an agent that the plan needs runs for the whole drill. Any other agent runs from the first request for
//! a fault until a measurement proves that all its faults are gone.

use std::sync::Arc;

use bollard::models::{HostConfig, HostConfigCgroupnsModeEnum};

use super::attached::Place;
use firedrill_agent::control::{InjectedFaults, ProcessAgent as Agent, ProcessFaults};
use firedrill_agent::node_process::{CGROUPS, Limits};

/// The path of the control groups on the engine's host.
const HOST_CGROUPS: &str = "/sys/fs/cgroup";

/// The resource agents of one node.
#[derive(Debug, Default, Clone)]
pub(super) struct Within {
    pub load: Part,
    pub inner: Part,
    /// The node's original limits, once they have been read.
    pub own: Option<Limits>,
}

/// One resource agent, and its faults.
#[derive(Debug, Default, Clone)]
pub(super) struct Part {
    pub agent: Option<Arc<Agent>>,
    /// Whether the plan has faults for this agent. If so, the agent starts before the first fault.
    pub planned: bool,
    pub faults: InjectedFaults,
}

/// What a resource agent has access to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Access {
    /// The node's control groups.
    Groups,
    /// The node's files, and the memory of its processes.
    Memory,
}

impl Part {
    pub fn alive(&self) -> Option<&Arc<Agent>> {
        self.agent.as_ref().filter(|agent| !agent.gone.is_cancelled())
    }

    /// Whether the agent ended while a fault was active.
    pub fn is_lost(&self) -> bool {
        self.agent.is_some() && self.alive().is_none() && !self.faults.sent.is_healthy()
    }

    /// Whether these faults are not injected yet, or not any more.
    pub fn is_due(&self, asked: &ProcessFaults) -> bool {
        self.faults.is_due(asked) || self.is_lost()
    }

    /// Records a successful proof of the copy `measured`. Ends the agent if it has no faults and the plan does not
    /// need it.
    pub fn settle(&mut self, measured: &Part) {
        self.faults.settle(&measured.faults);
        if !self.planned && self.faults.is_idle() {
            self.agent = None;
        }
    }
}

impl Within {
    pub fn part(&mut self, access: Access) -> &mut Part {
        match access {
            Access::Groups => &mut self.load,
            Access::Memory => &mut self.inner,
        }
    }

    /// Forgets the agents, which have ended with the node's process. After a restart, the container has the same
    /// original limits, and the new agents must prove that the earlier faults are gone.
    pub fn forget(&mut self) {
        for part in [&mut self.load, &mut self.inner] {
            part.agent = None;
            part.faults.forget();
        }
    }

    /// Whether an agent ended while a fault was active.
    pub fn is_lost(&self) -> bool {
        self.load.is_lost() || self.inner.is_lost()
    }
}

impl Access {
    /// The configuration of an agent's container: the node's PID namespace, no network, and this access.
    pub fn to(self, container: &str) -> HostConfig {
        let joined = HostConfig {
            pid_mode: Some(format!("container:{container}")),
            network_mode: Some("none".into()),
            ..Place::bare()
        };
        match self {
            // The files of control groups belong to the host's root, so no capability is needed.
            Access::Groups => HostConfig {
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
