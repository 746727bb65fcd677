//! The record of a drill: facts with their times. It contains everything that is needed to judge the drill again
//! later.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::FaultKind;
use super::fault_kind::describes_slow_calls;
use super::orchestrator::Noticed;
use super::{Operation, Sample, Time};
use crate::abilities::TargetLayout;
use crate::inventory::{Inventory, NodeId};
use crate::parallel;
use crate::quantity::{Rate, Ratio, Span};

/// All facts of a drill.
#[derive(Debug, Clone, PartialEq)]
pub struct Record {
    /// The scenario, the system and the workload.
    pub header: Header,
    /// The operations in order of invocation.
    pub operations: Vec<Operation>,
    /// The scheduled starts of operations that were dropped because no worker was free. They count against
    /// availability.
    pub dropped: Vec<Time>,
    /// The faults, in the order of the plan.
    pub faults: Vec<FaultSpan>,
    /// The events of the nodes, in order of time.
    pub nodes: Vec<NodeEvent>,
    /// The samples of the probes, in order of time for each probe.
    pub samples: Vec<Sample>,
    /// The duration of the load. `None`: there was no load.
    pub load: Option<LoadSpan>,
    /// The steady state before the first fault. `None`: it was not measured.
    pub steady: Option<Steady>,
    /// The end of the drill. `None`: the runner died before.
    pub end: Option<End>,
}

impl Record {
    /// Creates a record from operations on objects of this model (`register`, `queue`, ...), without a drill. Numbers
    /// them in order of invocation.
    pub fn of_operations(model: &str, mut operations: Vec<Operation>) -> Record {
        let numbered = parallel::parts(operations.len(), |part| {
            let mut last =
                part.start.checked_sub(1).map_or(Time::ZERO, |at| operations[at].invoked);
            let mut all = operations[part.clone()].iter().zip(part.start as u64..);
            all.all(|(o, id)| o.id == id && std::mem::replace(&mut last, o.invoked) <= o.invoked)
        });
        if numbered.contains(&false) {
            operations.sort_by_key(|o| o.invoked);
            operations.iter_mut().zip(0..).for_each(|(operation, id)| operation.id = id);
        }
        let workload = WorkloadFacts {
            client: String::new(),
            model: model.to_string(),
            workers: 0,
            rate: Rate::ONE,
            keys: 0,
            timeout: Span::default(),
        };
        let header = Header {
            run: String::new(),
            scenario: String::new(),
            file: String::new(),
            config: None,
            labels: BTreeMap::new(),
            seed: 0,
            plan_digest: String::new(),
            target: String::new(),
            version: String::new(),
            began: String::new(),
            inventory: Inventory::default(),
            workload,
        };
        Record { operations, ..Record::empty(header) }
    }

    /// Creates the record of a drill that has just started.
    pub fn empty(header: Header) -> Record {
        Record {
            header,
            operations: vec![],
            dropped: vec![],
            faults: vec![],
            nodes: vec![],
            samples: vec![],
            load: None,
            steady: None,
            end: None,
        }
    }
}

/// The description of a drill.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Header {
    /// The unique name of the run, which is also the name of its folder.
    pub run: String,
    /// The name of the scenario.
    pub scenario: String,
    /// The path of the scenario file, as given by the user.
    pub file: String,
    /// The path of the configuration file. `None`: there was none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub config: Option<String>,
    /// The labels that the user gave.
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
    /// The seed of the plan.
    pub seed: u64,
    /// A digest of the plan. Equal plans have equal digests.
    pub plan_digest: String,
    /// `local`, `docker` or `kubernetes`.
    pub target: String,
    /// The version of firedrill.
    pub version: String,
    /// The start of the drill (time zero) by the wall clock, as RFC 3339 in UTC.
    pub began: String,
    /// The nodes.
    pub inventory: Inventory,
    /// The workload.
    pub workload: WorkloadFacts,
}

impl Header {
    /// The kind of its target, and of each site.
    #[doc(hidden)]
    pub fn layout(&self) -> TargetLayout {
        TargetLayout::parse(&self.target)
    }
}

/// The configuration of the clients.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct WorkloadFacts {
    /// The name of the client (`store`, `etcd`, `exec`).
    pub client: String,
    /// The name of the model (`register`, `counter`, ...).
    pub model: String,
    /// The maximum number of operations in flight.
    pub workers: u32,
    /// The offered rate.
    pub rate: Rate,
    /// The number of objects.
    pub keys: u32,
    /// How long a client waits for a reply.
    pub timeout: Span,
}

/// The name of the client and of the model in the record of a drill without a workload.
const NONE: &str = "none";

impl WorkloadFacts {
    /// Describes a drill on real traffic, without clients of its own. Earlier versions can read it, too.
    pub fn none() -> WorkloadFacts {
        WorkloadFacts {
            client: NONE.into(),
            model: NONE.into(),
            workers: 0,
            rate: Rate::ONE,
            keys: 0,
            timeout: Span::default(),
        }
    }

    /// Whether the drill had clients.
    pub fn has_clients(&self) -> bool {
        self.client != NONE
    }
}

/// A fault of the plan, and how its injection and heal went.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct FaultSpan {
    /// The position in the plan, from 0. Unique in a drill.
    pub id: u32,
    /// The name of the fault in the catalogue (`datacenter-loss`).
    pub fault: String,
    /// A description with the affected nodes (`kill n1, n2`), as resolved when the fault was injected.
    pub what: String,
    /// The line of the scenario that requests it, from 1.
    pub line: u32,
    /// The affected nodes.
    pub nodes: Vec<NodeId>,
    /// The planned start, relative to the start of the load.
    pub planned_at: Duration,
    /// The planned duration.
    pub planned_for: Duration,
    /// The result of the injection. `None`: the fault was never injected.
    pub injected: Option<Change>,
    /// The result of the heal. `None`: the fault was never healed.
    pub healed: Option<Change>,
}

impl FaultSpan {
    /// Returns its kind.
    pub fn kind(&self) -> FaultKind {
        FaultKind::of(&self.fault)
    }

    /// For a fault `dependency`, whether it makes calls slow, and does not let them fail. Only `what` records that.
    #[doc(hidden)]
    pub fn slows_calls(&self) -> bool {
        self.kind() == FaultKind::Dependency && describes_slow_calls(&self.what)
    }

    /// Returns the position in the plan, from 1, for display.
    pub fn number(&self) -> u64 {
        u64::from(self.id) + 1
    }

    /// Returns its line in the scenario. `None`: a person or a program has asked for it during the drill.
    pub fn planned_line(&self) -> Option<u32> {
        (self.line > 0).then_some(self.line)
    }

    /// Whether it is a fault of the scenario's plan.
    pub fn is_planned(&self) -> bool {
        self.planned_line().is_some()
    }

    /// Returns when a change of this fault was complete, if it takes effect with its first node, as a deploy does.
    pub fn late_completion(&self, change: &Change) -> Option<Time> {
        matches!(self.kind(), FaultKind::Deploy | FaultKind::Switchover).then_some(change.measured)
    }
}

/// A measured injection or heal.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Change {
    /// When the change started. Nothing had changed before this time.
    pub issued: Time,
    /// When the change was complete on all nodes. If it is proven, the duration of the fault starts here.
    pub effective: Time,
    /// When the measurements were complete.
    pub measured: Time,
    /// The measurements at each node.
    pub evidence: Vec<Evidence>,
    /// Why the change is not proven. `None`: it is.
    pub unproven: Option<String>,
}

/// A measurement at a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Evidence {
    /// The node.
    pub node: NodeId,
    /// The result with figures (`connect refused after 0.2 ms`).
    pub measured: String,
}

/// An event of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeEvent {
    /// When the event was observed.
    pub at: Time,
    /// The node.
    pub node: NodeId,
    /// The event.
    pub kind: NodeEventKind,
}

/// The kinds of node events.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum NodeEventKind {
    /// The process was started.
    Started,
    /// The process accepts connections.
    Ready,
    /// firedrill ended the process.
    Ended(String),
    /// The process ended without firedrill's action; contains how (`exit code 1`, `signal 6`).
    Died(String),
    /// The node was observed to be the leader.
    Leads,
    /// The orchestrator reported this event about the node.
    Noticed(Noticed),
    /// The state of the node as a member of the system. Recorded when it changes, and after the last poll.
    Stands {
        /// The state.
        standing: MemberStatus,
        /// The start of the previous poll; the change happened after it. For the first poll, its own start.
        after: Time,
    },
}

impl NodeEventKind {
    /// Whether the process ended by itself with exit code 0. All targets record that with the same words.
    pub fn is_regular_exit(&self) -> bool {
        matches!(self, NodeEventKind::Died(cause) if cause.starts_with("exit code 0"))
    }
}

/// The state of a member, as the system reports it to a client. Reasons are lower-case fragments for reports, based
/// on the member's answer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MemberStatus {
    /// The member is healthy and caught up, so the system has full redundancy from it.
    Full,
    /// The member answers, but is unhealthy or not caught up, for this reason.
    Behind(String),
    /// The member does not answer, or its peers do not know it, for this reason.
    Absent(String),
    /// The state cannot be determined, for this reason.
    Unknown(String),
}

impl MemberStatus {
    /// Formats the state as `full`, `behind: why`, `absent: why` or `unknown: why`.
    pub fn describe(&self) -> String {
        match self {
            MemberStatus::Full => "full".into(),
            MemberStatus::Behind(why) => format!("behind: {why}"),
            MemberStatus::Absent(why) => format!("absent: {why}"),
            MemberStatus::Unknown(why) => format!("unknown: {why}"),
        }
    }
    /// Whether both states are equal, ignoring digits in their reasons.
    pub fn eq_ignoring_digits(&self, other: &MemberStatus) -> bool {
        use MemberStatus::{Absent, Behind, Full, Unknown};
        let without_digits = |reason: &str| reason.replace(|c: char| c.is_ascii_digit(), "");
        match (self, other) {
            (Full, Full) => true,
            (Behind(a), Behind(b)) | (Absent(a), Absent(b)) | (Unknown(a), Unknown(b)) => {
                without_digits(a) == without_digits(b)
            }
            _ => false,
        }
    }


}

/// The duration of the load. All operations of [`super::Stage::Load`] start within it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoadSpan {
    /// Time zero of the plan. Earlier operations belong to the preparation of the system.
    pub began: Time,
    /// When the last operation was allowed to start. `None`: the record ended before.
    pub ended: Option<Time>,
}

/// The steady state before the first fault.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct Steady {
    /// The start of the measured window.
    pub from: Time,
    /// The end of the window.
    pub to: Time,
    /// The share of scheduled operations that succeeded in the window. Dropped operations are included.
    pub success: Ratio,
    /// The number of operations that returned per second.
    pub rate: f64,
    /// Whether the steady state met the requirements.
    pub held: bool,
}

/// The end of a drill.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct End {
    /// When the drill ended.
    pub at: Time,
    /// Why the drill ended early. `None`: the plan was completed.
    pub aborted: Option<String>,
    /// Changes that could not be reverted, each with the command that reverts it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left_behind: Vec<String>,
}
