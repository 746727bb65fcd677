//! The condition that a node should be in now. Each fault contributes to conditions. The drill passes each node its
//! complete new condition. Applying a condition is idempotent, and healing means applying `Condition::default()`.
//!
//! Invariant: [`Condition::join`] is commutative, associative and idempotent, has the default as its neutral element,
//! and is never weaker than either side in any field. Property tests check this.
//!
//! Pure. The targets apply the conditions; the faults request them.
//!
//! # Why conditions, and not faults with an undo
//!
//! A fault never accesses a node. It only adds to the node's condition, and the reconciler hands the whole result to
//! the target. So overlapping faults combine, a retry is safe, and the heal of one fault cannot revert another.
//!
//! Changes can overlap in time. Each node has one change at a time, always with its newest condition. If another change
//! interferes with a proof, firedrill measures again. A proof also measures every fault that was replaced since the
//! last successful one ([`Replaced`]), so a heal is measured even if proofs end out of order.
//!
//! If a target refuses an injection, the fault is removed from the node's condition, so that no later change applies
//! it.

mod calls;
mod clock;
pub mod decryption;
mod dns;
mod drive;
mod gateway;
mod links;
mod machine;
pub mod measurement;
mod meet;
mod replaced;
mod resources;
mod version;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

pub use calls::{CallAction, CallFault, Calls, Dependency, Response, Server, Watch};
pub use clock::ClockSkew;
pub use dns::{Dns, InvalidPattern, NamePattern, Resolution};
pub use drive::{Drive, Stall};
pub use gateway::Gateway;
pub use links::{Delivery, GatewayLinks, Link, Links, Peer, Port, join_by_port};
pub use machine::{Closed, Controller, Machine, Power, Taint, TaintEffect};
pub use replaced::Replaced;
pub use replaced::Revision;
pub use resources::{Disk, Limit, Resources};
pub use version::{Release, Version};

/// All faults of a node at one point in time. The default is healthy.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Condition {
    /// Whether its process runs.
    #[serde(default, skip_serializing_if = "Life::is_running")]
    pub life: Life,
    /// Whether it falls silent before it is killed, so that no peer sees its connections close.
    #[serde(default, skip_serializing_if = "is_false")]
    pub is_silent: bool,
    /// Whether it stays down after it is killed, even if a controller would replace it.
    #[serde(default, skip_serializing_if = "is_false")]
    pub stays_down: bool,
    /// Whether its crash comes from memory that is filled up to its limit.
    #[serde(default, skip_serializing_if = "is_false")]
    pub is_out_of_memory: bool,
    /// Whether its eviction is expected to be refused: [`Life::Evicted`] is then in effect while it is.
    #[serde(default, skip_serializing_if = "is_false")]
    pub expect_refusal: bool,
    /// Whether it returns in a new container, at another address.
    #[serde(default, skip_serializing_if = "is_false")]
    pub recreate: bool,
    /// Whether a runbook keeps it down. The target then never starts it, not even at the end of the drill.
    #[serde(default, skip_serializing_if = "is_false")]
    pub is_fenced: bool,
    /// The version that it runs.
    #[serde(default, skip_serializing_if = "Version::is_original")]
    pub version: Version,
    /// Network faults.
    #[serde(default, skip_serializing_if = "Links::is_healthy")]
    pub links: Links,
    /// Faults of processors, memory and disk throughput.
    #[serde(default, skip_serializing_if = "Resources::is_healthy")]
    pub load: Resources,
    /// File system faults.
    #[serde(default, skip_serializing_if = "Disk::is_healthy")]
    pub disk: Disk,
    /// Faults of the drive that has its data.
    #[serde(default, skip_serializing_if = "Drive::is_healthy")]
    pub drive: Drive,
    /// What happens to its syncs below these folders, in addition to the stall of its drive.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub folder_stalls: BTreeMap<String, Stall>,
    /// Offset of its wall clock.
    #[serde(default, skip_serializing_if = "ClockSkew::is_none")]
    pub clock: ClockSkew,
    /// DNS faults.
    #[serde(default, skip_serializing_if = "Dns::is_healthy")]
    pub dns: Dns,
    /// Faults of its calls to dependencies, and which calls are recorded.
    #[serde(default, skip_serializing_if = "Calls::is_empty")]
    pub calls: Calls,
    /// Faults of the Kubernetes node it runs on.
    #[serde(default, skip_serializing_if = "Machine::is_healthy")]
    pub machine: Machine,
    /// Faults of the controller that manages it.
    #[serde(default, skip_serializing_if = "Controller::is_healthy")]
    pub controller: Controller,
    /// User-defined faults of this node.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub commands: BTreeSet<UserCommand>,
}

/// State of a node's process, from the weakest fault to the strongest.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(rename_all = "kebab-case")]
pub enum Life {
    /// The process runs.
    #[default]
    Running,
    /// The process was killed once (SIGKILL). It may be restarted.
    Crashed,
    /// The process exists but is stopped (SIGSTOP).
    Paused,
    /// The pod was evicted through the eviction API, which may refuse because of a disruption budget. It may be
    /// restarted.
    Evicted,
    /// The process was asked to exit (SIGTERM, then SIGKILL), and stays down.
    Stopped,
    /// The process was killed (SIGKILL), and stays down.
    Killed,
}

fn is_false(value: &bool) -> bool {
    !value
}

impl Life {
    fn is_running(&self) -> bool {
        *self == Life::Running
    }
    /// Returns true if a process exists in this state, or may exist.
    pub fn has_process(self) -> bool {
        self <= Life::Paused
    }
}

/// A user-defined fault: commands to inject, prove and heal it. Each is a list of arguments, not a shell line.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UserCommand {
    /// Injects the fault. Written to the journal before it runs.
    pub inject: Vec<String>,
    /// Exits with 0 while the fault is in effect, and with another code otherwise. Empty for an event.
    pub prove: Vec<String>,
    /// Heals the fault. Must also work if `inject` never ran, or ran only partly. Empty for an event.
    pub heal: Vec<String>,
    /// The time limit of `inject` and of `heal`, if the user has set one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout: Option<std::time::Duration>,
    /// The node in whose container the commands run. `None`: they run on the runner's machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inside: Option<firedrill_record::inventory::NodeId>,
}

impl UserCommand {
    /// Whether the success of `inject` is the whole fault, so that there is nothing to prove or to heal.
    pub fn is_event(&self) -> bool {
        self.heal.is_empty()
    }
}

impl Condition {
    /// Combines the faults of both sides.
    #[must_use]
    pub fn join(mut self, mut other: Condition) -> Condition {
        self.commands.append(&mut other.commands);
        for (folder, stall) in other.folder_stalls {
            let known = self.folder_stalls.entry(folder).or_default();
            *known = known.join(stall);
        }
        Condition {
            life: self.life.max(other.life),
            is_silent: self.is_silent || other.is_silent,
            stays_down: self.stays_down || other.stays_down,
            is_out_of_memory: self.is_out_of_memory || other.is_out_of_memory,
            expect_refusal: self.expect_refusal || other.expect_refusal,
            recreate: self.recreate || other.recreate,
            is_fenced: self.is_fenced || other.is_fenced,
            version: self.version.join(other.version),
            links: self.links.join(other.links),
            load: self.load.join(other.load),
            disk: self.disk.join(other.disk),
            drive: self.drive.join(other.drive),
            folder_stalls: self.folder_stalls,
            clock: self.clock.join(other.clock),
            dns: self.dns.join(other.dns),
            calls: self.calls.join(other.calls),
            machine: self.machine.join(other.machine),
            controller: self.controller.join(other.controller),
            commands: self.commands,
        }
    }
    /// Returns true if the condition requires an orchestrator that places nodes on Kubernetes nodes. For a node that
    /// stays down, the state of its Kubernetes node does not matter.
    pub fn needs_orchestrator(&self) -> bool {
        let placed = !self.machine.is_healthy() && self.life < Life::Stopped;
        placed || self.life == Life::Evicted || !self.controller.is_healthy()
    }
    /// Returns true if a killed pod is not replaced at once.
    pub fn keeps_pod_down(&self) -> bool {
        self.life == Life::Killed && (self.is_silent || self.stays_down)
    }
    /// Returns true if the node's Kubernetes node is drained.
    pub fn is_drain(&self) -> bool {
        self.life == Life::Evicted && self.machine.closed != Closed::Open
    }
    /// Returns true if some of the node's syncs wait or fail.
    pub fn is_stalled(&self) -> bool {
        !self.drive.stall.is_healthy() || !self.folder_stalls.is_empty()
    }
    /// Returns what happens to the node's syncs below each folder. The stall of its drive has the folder `/`.
    pub fn stalls(&self) -> BTreeMap<String, Stall> {
        let mut all = self.folder_stalls.clone();
        if !self.drive.stall.is_healthy() {
            let of_root = all.entry("/".into()).or_default();
            *of_root = of_root.join(self.drive.stall);
        }
        all
    }
    /// Returns true if the node's end must not reach the network.
    pub fn ends_silently(&self) -> bool {
        self.is_silent || self.drive.is_off
    }
    /// Returns true if no fault is set.
    pub fn is_healthy(&self) -> bool {
        // Calls that are only recorded are no fault.
        let calls = Calls { faults: [].into(), ..self.calls.clone() };
        *self == Condition { calls, ..Condition::default() }
    }
}

#[cfg(test)]
mod tests;
