//! The events of a drill: the only thing that it emits. The record, the terminal, notifications and Kubernetes Events
//! are all derived from them.
//!
//! Texts in events may contain secrets. Pass them through [`crate::secret::scrub`] before they leave the process.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::condition::Condition;
use crate::status::Status;
use firedrill_record::history::action::Action;
use firedrill_record::history::calls::CallObservation;
use firedrill_record::history::cluster::ClusterObservation;
use firedrill_record::history::crash_loop::CrashLoop;
use firedrill_record::history::deliveries;
use firedrill_record::history::deploys::DeployStep;
use firedrill_record::history::disks::DiskObservation;
use firedrill_record::history::failing_node::FailingNode;
use firedrill_record::history::file::Invocation;
use firedrill_record::history::geography::GeographyFact;
use firedrill_record::history::image::Image;
use firedrill_record::history::invariant::InvariantResult;
use firedrill_record::history::logins::Logins;
use firedrill_record::history::mildness::MildFault;
use firedrill_record::history::protection::Observation;
use firedrill_record::history::run::{GroupOperation, GroupRecord, ShortWait, Stage, Step};
use firedrill_record::history::runbook::RunbookFact;
use firedrill_record::history::scaling::SizeSample;
use firedrill_record::history::spared::Spared;
use firedrill_record::history::traffic::TrafficObservation;
use firedrill_record::history::{
    End, Fact, FaultSpan, Header, LoadSpan, NodeEvent, Outcome, Sample, SampleValue, Steady, Time,
};
use firedrill_record::inventory::{Inventory, NodeId};
use firedrill_text::quantity::Ratio;

/// Something that happened during a drill.
///
/// [`EventKind::Started`] is the first event and [`EventKind::Ended`] the last. All subscribers see the events in the
/// same order. That is not always the order of their times, because clients and targets report from many threads.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Event {
    /// When it happened, on the drill's clock.
    pub at: Time,
    /// What happened.
    pub kind: EventKind,
}

/// The kinds of events, with their facts.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum EventKind {
    /// The drill starts, before its setup.
    Started(Box<Start>),
    /// A stage starts.
    Stage(Stage),
    /// A command of `setup`, `initialize` or `teardown` starts or ends.
    Step(Step),
    /// The nodes are ready. Contains the endpoints for clients.
    NodesReady(Inventory),
    /// The load starts. The plan's times count from here.
    LoadStarted(LoadSpan),
    /// The load counts from a later time, because the first fault waits for the steady state.
    LoadMoved(LoadSpan),
    /// No further operations start. Those in flight may complete.
    LoadEnded(LoadSpan),
    /// An operation starts.
    Invoked {
        /// Its number, from 0.
        id: u64,
        /// The client and its call.
        invocation: Invocation,
    },
    /// An operation returns.
    Returned {
        /// Its number.
        id: u64,
        /// Its outcome.
        outcome: Outcome,
    },
    /// An operation was due, but no worker was free.
    Dropped,
    /// Observations of the subscribers.
    Observed(deliveries::Entry),
    /// The number of subscribers with a subscription has changed. At most twice a second.
    Subscribed {
        /// That number.
        count: usize,
        /// The number of all subscribers.
        all: usize,
    },
    /// A sample of a probe, or a fact about the probe.
    Sample(Sample),
    /// A fact about the load, a fault or a probe.
    Fact(Fact),
    /// The system is not in its steady state when the first fault is due. The faults wait for it.
    NotSteadyYet {
        /// The measurements.
        steady: Steady,
        /// The probe that does not meet its limits, if any, and its value.
        missed: Option<String>,
        /// Maximum time to wait.
        wait: Duration,
    },
    /// The result of measuring the steady state before the first fault.
    Steady(Steady),
    /// A fault that is not in the plan was admitted. It continues like a planned one.
    Admitted(Box<FaultSpan>),
    /// A fault is due, but the system is not ready for it. This fault and all later ones wait.
    Postponed {
        /// The fault's ID.
        id: u32,
        /// The guard or the steady state that it waits for.
        why: String,
    },
    /// A fault is being injected.
    Injecting {
        /// The fault's ID.
        id: u32,
        /// Description, with the nodes selected at injection time.
        what: String,
    },
    /// A fault was injected, and its effect measured.
    Injected {
        /// The fault, with the measurements.
        fault: Box<FaultSpan>,
        /// What it requests for each node. `None`: its nodes could not be selected, so nothing was changed.
        conditions: Option<BTreeMap<NodeId, Condition>>,
    },
    /// A person or the drill has taken an action.
    Action(Action),
    /// The faults at these positions in the plan belong to one `every`.
    Series(Vec<u32>),
    /// A fault has a hypothesis.
    Hypothesis {
        /// The fault's position in the plan.
        id: u32,
        /// What people expect.
        text: String,
    },
    /// A fault is written like this in a scenario.
    FaultText {
        /// The fault's position in the plan.
        id: u32,
        /// The value of `inject`.
        text: String,
    },
    /// The state of the plan, several times per second, if the drill is steered.
    Status(Box<Status>),
    /// The heal of a fault starts.
    Healing {
        /// The fault's position in the plan.
        id: u32,
    },
    /// A fault was healed, and its absence measured.
    Healed(Box<FaultSpan>),
    /// The heal of a fault was measured again, after its failback.
    HealMeasured(Box<FaultSpan>),
    /// The state of a node has changed.
    Node(NodeEvent),
    /// The state of a member at the start or the end of the observation. It is evidence, but no change.
    MemberState(NodeEvent),
    /// The state of a member, as the client of its group reports it.
    GroupMember {
        /// The group.
        group: String,
        /// The state.
        event: NodeEvent,
        /// Whether it has changed, as for [`EventKind::Node`].
        is_change: bool,
    },
    /// The client of a group has written its last marker, or read a replica.
    GroupOperation {
        /// The group.
        group: String,
        /// The operation.
        operation: GroupOperation,
    },
    /// Statistics of the clients' operations, several times per second during the load.
    Progress(Progress),
    /// The latest sample of each probe, instead of `Progress` if there is no workload.
    ProbeProgress {
        /// Time since the load started.
        elapsed: Duration,
        /// The names of the probes, with their samples.
        latest: Vec<(String, SampleValue)>,
    },
    /// The plan is complete, but the system has not recovered yet. The load continues.
    NotRecoveredYet {
        /// Maximum time that the `recovery` checks still allow.
        remaining: Duration,
    },
    /// The plan is complete, but checks of probes, alerts or scaling need further samples. The load continues.
    Observing {
        /// Maximum time that the checks need.
        remaining: Duration,
    },
    /// The plan is complete, but a part of the system is not back. The drill waits for it.
    NotBackYet {
        /// The node that has died, or the link that is missing.
        what: String,
        /// The longest time that the drill still waits.
        remaining: Duration,
    },
    /// A node keeps dying after the last heal.
    CrashLoop(CrashLoop),
    /// A node no longer serves at the end of the load.
    FailingNode(FailingNode),
    /// A fault is milder at a node than the real event.
    MildFault(MildFault),
    /// The image with which a node runs at the start.
    Image(NodeId, Image),
    /// The logins and logouts of the whole load.
    Logins(Logins),
    /// The drill ends before its plan is complete. Contains the reason.
    Aborting(String),
    /// The load has ended. The drill waits for the subscribers to receive the last messages.
    Draining {
        /// Minimum time to wait.
        within: Duration,
        /// Maximum time to wait.
        limit: Duration,
    },
    /// Some members have not recovered yet. The drill waits for them.
    WaitingForMembers {
        /// Maximum time to wait.
        limit: Duration,
    },
    /// All faults are healed, and the final reads start.
    FinalReads {
        /// The number of reads.
        reads: usize,
    },
    /// The clients' data was removed from a system that outlives the drill, or was not.
    CleanedUp {
        /// Where the data is.
        data: String,
        /// Why it stays. `None`: it was removed.
        kept: Option<String>,
    },
    /// A backup, a step of a restore, or another observation about the protection of data.
    Protection(Observation),
    /// A remark that limits what the figures mean, and was not known at the start.
    Note(String),
    /// The clients do not use the address of their Kubernetes Service. Contains the reason.
    ServiceImitated(String),
    /// The loss of a zone leaves something running there.
    Spared(Spared),
    /// A fact about a pod of a fault.
    Cluster(ClusterObservation),
    /// The command of an invariant has its result.
    Invariant(InvariantResult),
    /// A program of `tests` is planned, has started, or has ended.
    Test(Box<firedrill_record::history::test_programs::TestProgram>),
    /// A program of `tests` has written these lines.
    TestOutput {
        /// Its name.
        name: String,
        /// The lines, without secrets and control characters.
        lines: Vec<String>,
    },
    /// The environment variables with the nodes' addresses, for the command of `serve`.
    Addresses(Vec<(String, String)>),
    /// The final reads wait only briefly for missing writes.
    ShortWait(ShortWait),
    /// The longest stall of the runner that the user accepts in a pass.
    ToleratedStall(Duration),
    /// The size of a group.
    Size {
        /// The sample.
        sample: SizeSample,
        /// Whether the number of its ready nodes, or the autoscaler's decision, has changed.
        is_change: bool,
    },
    /// A fact about the traffic of the nodes.
    Traffic(TrafficObservation),
    /// A fact about a power loss, a stalled disk or a damaged file.
    Disk(DiskObservation),
    /// A step of a deploy or of its rollback has ended.
    Deploy(DeployStep),
    /// A fact about a failover.
    Runbook(RunbookFact),
    /// A fact about regions, entries or links.
    Geography(GeographyFact),
    /// An observation about the calls of nodes to their dependencies.
    Calls(CallObservation),
    /// The drill has ended.
    Ended(End),
}

impl EventKind {
    /// Whether this is an operation, a delivery or a sample. A drill can have many thousands of them per second.
    pub fn is_measurement(&self) -> bool {
        use EventKind::{Dropped, Invoked, Observed, Returned, Sample};
        use Observation::{ErasureRead, Read, Removal};
        matches!(self, Invoked { .. } | Returned { .. } | Dropped | Observed(_) | Sample(_))
            || matches!(
                self,
                EventKind::Protection(Removal { .. } | Read { .. } | ErasureRead { .. })
                    | EventKind::Traffic(_)
                    | EventKind::Calls(_)
                    | EventKind::Geography(GeographyFact::Dropped(..))
            )
    }
}

/// The identity of a drill and its plan.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Start {
    /// The run, its nodes and its workload.
    pub header: Header,
    /// Planned duration of the load.
    pub load: Duration,
    /// Whether the programs of `tests` decide when the load ends. Further planned faults are then admitted when due.
    #[serde(default)]
    pub ends_with_tests: bool,
    /// The planned faults in chronological order.
    pub faults: Vec<FaultSpan>,
    /// Remarks that limit what the figures mean.
    pub notes: Vec<String>,
    /// The groups of nodes.
    #[serde(default)]
    pub groups: Vec<GroupRecord>,
    /// The names of the requests of the model `requests`.
    #[serde(default)]
    pub requests: Vec<String>,
}

/// Statistics of the clients' operations.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Progress {
    /// Time since the load started.
    pub elapsed: Duration,
    /// Total number of successful operations.
    pub ok: u64,
    /// Total number of operations that certainly failed.
    pub failed: u64,
    /// Total number of operations with an unknown outcome.
    pub unknown: u64,
    /// Total number of operations that were dropped because no worker was free.
    pub dropped: u64,
    /// Number of operations currently in flight.
    pub in_flight: u64,
    /// Operations that returned during the last second.
    pub rate: f64,
    /// Successful operations during the last second, divided by all that ended or were dropped. `None`: there were
    /// none.
    pub success: Option<Ratio>,
    /// Median latency of successful operations during the last second.
    pub p50: Option<Duration>,
    /// 99th percentile of the latency during the last second.
    pub p99: Option<Duration>,
    /// The same figures for each region, with its name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub regions: Vec<(String, Progress)>,
}
