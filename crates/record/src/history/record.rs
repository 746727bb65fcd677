//! The record of a drill: facts with their times. It contains everything that is needed to judge the drill again
//! later.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::FaultKind;
use super::action::Action;
use super::calls::Calls;
use super::cluster::ClusterObservation;
use super::crash_loop::CrashLoop;
use super::deliveries::Subscriptions;
use super::deploys::DeployStep;
use super::disks::{DiskFact, DiskObservation};
use super::failing_node::FailingNode;
use super::geography::Geography;
use super::invariant::InvariantResult;
use super::logins::Logins;
use super::mildness::MildFault;
use super::orchestrator::Noticed;
use super::protection::{AccessCall, Observation};
use super::run::{GroupRecord, NodeChange, ShortWait, Stage, Step};
use super::runbook::Runbooks;
use super::scaling::SizeSample;
use super::spared::Spared;
use super::test_programs::TestProgram;
use super::traffic::Traffic;
use super::{Call, Delay, FaultMark, Operation, ProbeDetail, Sample, Time};
use crate::abilities::TargetLayout;
use crate::inventory::{Inventory, NodeId};
use crate::parallel;
use crate::quantity::{Rate, Ratio, Span};

/// All facts of a drill. Later versions add fields, so build one with `..Record::empty(header)`. A fact that a stored
/// run lacks has its default.
#[derive(Debug, Clone, Default, PartialEq)]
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
    /// When the load would have ended, if the drill continued to observe. Figures of the load exclude the time after it.
    pub end_of_plan: Option<Time>,
    /// When the drill decided that the check `recovery` also judges the load after the end of the plan.
    pub outage_watch: Option<Time>,
    /// The corners of the scenario's curve of rates, in operations per second. Empty: the rate is constant.
    pub rate_corners: Vec<(Time, f64)>,
    /// The factors by which surges and their ends have multiplied the rate.
    pub rate_factors: Vec<(Time, f64)>,
    /// The times in which firedrill itself was slow, in order for each source.
    pub delays: Vec<Delay>,
    /// The IDs and the starts of the operations that opened a connection of their own, with a full handshake.
    pub new_users: Vec<(u64, Time)>,
    /// What is known about faults in addition to their spans.
    pub fault_marks: Vec<(u32, FaultMark, Time)>,
    /// What is known about probes in addition to their samples.
    pub probe_details: Vec<ProbeDetail>,
    /// The stages that the drill reached, each with its start, in order.
    pub stages: Vec<(Time, Stage)>,
    /// The commands of `setup`, `initialize` and `teardown`, in order.
    pub steps: Vec<Step>,
    /// Remarks that limit what the figures mean.
    pub notes: Vec<String>,
    /// The groups of nodes.
    pub groups: Vec<GroupRecord>,
    /// The names of the requests of the model `requests` and of a set that is [read by id](Record::reads_by_id), in the
    /// order of their [kinds](Call::kind).
    pub requests: Vec<String>,
    /// The observations of the subscribers, for the model `messages`. Copies of a record share them.
    pub subscriptions: Option<Arc<Subscriptions>>,
    /// What the injections changed on each node.
    pub changes: Vec<NodeChange>,
    /// What people did during the drill, in order.
    pub actions: Vec<Action>,
    /// What people expect of the faults, by their positions in the plan.
    pub hypotheses: BTreeMap<u32, String>,
    /// Backups, restores, erasures and searches for clear text, in the order of their ends.
    pub protection: Vec<Observation>,
    /// The sizes of the groups, in order, if the rate changes or a check needs them.
    pub sizes: Vec<SizeSample>,
    /// The traffic of the nodes.
    pub traffic: Traffic,
    /// Why the clients did not use the address of their Kubernetes Service, for the whole run or a part of it.
    pub service_imitated: Option<String>,
    /// What the losses of zones left running there.
    pub spared: Vec<Spared>,
    /// Power losses, stalled disks and damaged files, in order.
    pub disks: Vec<DiskObservation>,
    /// The steps of deploys and of their rollbacks, in the order of their ends.
    pub deploys: Vec<DeployStep>,
    /// The calls of nodes to their dependencies.
    pub calls: Calls,
    /// The longest stall of the runner that the user accepts in a pass.
    pub tolerated_stall: Duration,
    /// The steps of failovers, switchovers and failbacks.
    pub runbooks: Runbooks,
    /// The regions, the entries and the links.
    pub geography: Geography,
    /// The results of the checks `invariant` after the load.
    pub invariants: Vec<InvariantResult>,
    /// Why the final reads have waited only briefly for missing writes.
    pub short_wait: Option<ShortWait>,
    /// The programs of `tests`.
    pub tests: Vec<TestProgram>,
    /// Lost and drained Kubernetes nodes, and pods that did not start again.
    pub cluster: Vec<ClusterObservation>,
    /// For each `every`, the positions of its faults in the plan, in order.
    pub series: Vec<Vec<u32>>,
    /// The nodes that kept dying after the last heal.
    pub crash_loops: Vec<CrashLoop>,
    /// The nodes that no longer served at the end of the load.
    pub failing_nodes: Vec<FailingNode>,
    /// The faults that the target made milder than the real event.
    pub mild_faults: Vec<MildFault>,
    /// `None`: the users do not log in.
    pub logins: Option<Logins>,
    /// The value of `inject` of each fault by its position, if people could ask for faults.
    pub fault_texts: BTreeMap<u32, String>,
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
        let mut record = Record { operations, ..Record::default() };
        record.header.workload.model = model.to_string();
        record
    }

    /// Creates the record of a drill that has just started.
    pub fn empty(header: Header) -> Record {
        Record { header, ..Record::default() }
    }

    /// A copy with other operations, and none that were dropped. It has only the facts of the history's file.
    pub fn with_operations(&self, operations: Vec<Operation>) -> Record {
        let mut part = Record {
            operations,
            faults: self.faults.clone(),
            nodes: self.nodes.clone(),
            samples: self.samples.clone(),
            load: self.load,
            steady: self.steady,
            end: self.end.clone(),
            ..Record::empty(self.header.clone())
        };
        part.extend(self.facts());
        part
    }

    /// The nodes that did right not to run on a damaged file.
    pub fn refusing_nodes(&self) -> Vec<&NodeId> {
        let is_damaged = |down: &&DiskObservation| {
            let mut same =
                self.disks.iter().filter(|o| (o.fault, &o.node) == (down.fault, &down.node));
            same.any(|other| matches!(other.fact, DiskFact::Damaged { .. }))
        };
        let down = self.disks.iter().filter(|one| matches!(one.fact, DiskFact::Down { .. }));
        down.filter(is_damaged).map(|one| &one.node).collect()
    }

    /// Whether each write of a set was read by its id. It then is the only element of a set whose key is that element.
    /// A read with another element has found another value under the id.
    pub fn reads_by_id(&self) -> bool {
        self.header.workload.model == "set" && !self.requests.is_empty()
    }

    /// The name of a call, as in the history, or for the model `requests`, the name of its request.
    pub fn operation_name(&self, call: &Call) -> Cow<'_, str> {
        if self.header.workload.model == "requests" || self.reads_by_id() {
            let index = call.kind() as usize;
            let unnamed = || format!("request {}", index + 1).into();
            return self.requests.get(index).map_or_else(unnamed, Cow::from);
        }
        if self.header.workload.model == "access"
            && let Some(call) = AccessCall::of(call)
        {
            return call.name().into();
        }
        Cow::from(match call {
            Call::Read { .. } => "read",
            Call::Write { .. } => "write",
            Call::Cas { .. } => "cas",
            Call::Add { .. } => "add",
            Call::Total { .. } => "total",
            Call::Insert { .. } => "insert",
            Call::Elements { .. } => "elements",
            Call::Enqueue { .. } => "enqueue",
            Call::Dequeue { .. } => "dequeue",
            Call::Append { .. } if self.header.workload.model == "messages" => "publish",
            Call::Append { .. } => "append",
            Call::ReadLog { .. } => "read-log",
            Call::Transfer { .. } => "transfer",
            Call::Balances => "balances",
            Call::Txn { .. } => "txn",
        })
    }
}

/// The description of a drill.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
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

impl Default for WorkloadFacts {
    fn default() -> WorkloadFacts {
        WorkloadFacts {
            client: String::new(),
            model: String::new(),
            workers: 0,
            rate: Rate::ONE,
            keys: 0,
            timeout: Span::default(),
        }
    }
}

impl WorkloadFacts {
    /// Describes a drill on real traffic, without clients of its own.
    pub fn none() -> WorkloadFacts {
        WorkloadFacts { client: NONE.into(), model: NONE.into(), ..WorkloadFacts::default() }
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
