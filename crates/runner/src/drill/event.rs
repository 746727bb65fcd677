//! Events that a drill emits while it runs. Each event contains all data needed to display it.

use std::time::Duration;

use firedrill_check::history::{NodeEvent, SampleValue, Steady, Time};
use firedrill_check::inventory::Inventory;
use firedrill_check::quantity::Ratio;

/// An event with its timestamp.
#[derive(Debug, Clone, PartialEq)]
pub struct Stamped {
    /// Time of the event, on the drill's clock.
    pub at: Time,
    /// The event.
    pub event: Event,
}

/// A drill emits these events in the order in which they are declared, except that those between `LoadBegan` and
/// `LoadEnded` may come in any order.
#[derive(Debug, Clone, PartialEq)]
pub enum Event {
    /// The drill begins. Contains its identity and its plan.
    Began(Box<Began>),
    /// A command of the scenario's `setup` or `teardown` starts.
    Command {
        /// `setup` or `teardown`.
        stage: &'static str,
        /// The command line.
        command: String,
    },
    /// The nodes are ready. Contains the endpoints for clients.
    NodesReady(Inventory),
    /// The load begins. The plan's times count from here.
    LoadBegan,
    /// The system is not in its steady state when the first fault is due. The faults wait for it.
    NotSteadyYet {
        /// The measurements.
        steady: Steady,
        /// The probe that does not meet its limits, if any, and its value.
        missed: Option<String>,
        /// Maximum time to wait.
        wait: Duration,
    },
    /// The plan is complete, but the system has not recovered yet. The load continues.
    NotRecoveredYet {
        /// Maximum time that the `recovery` checks still allow.
        left: Duration,
    },
    /// A fault is due, but the system is not ready for it. This fault and all later ones wait.
    Postponed {
        /// The fault's index in the plan.
        id: u32,
        /// The guard or the steady state that it waits for.
        why: String,
    },
    /// The plan is complete, but checks of probes or alerts need further samples. The load continues.
    Observing {
        /// Maximum time that the checks need.
        left: Duration,
    },
    /// The result of measuring the steady state before the first fault.
    Steady(Steady),
    /// A fault is being injected.
    Injecting {
        /// The fault's index in the plan.
        id: u32,
        /// Description, with the nodes selected at injection time.
        what: String,
    },
    /// A fault was injected, and its effect measured.
    Injected {
        /// The fault's index in the plan.
        id: u32,
        /// Description of the fault.
        what: String,
        /// Time from the request until the fault was active on all nodes.
        took: Duration,
        /// When it was active on all nodes.
        effective: Time,
        /// The planned time, to compute the delay.
        planned: Time,
        /// Why the effect is not proven. `None`: it is.
        unproven: Option<String>,
    },
    /// A fault was healed, and its absence measured.
    Healed {
        /// The fault's index in the plan.
        id: u32,
        /// Description of the fault.
        what: String,
        /// Time from the request until all nodes were healed.
        took: Duration,
        /// When all nodes were healed.
        effective: Time,
        /// Why the heal is not proven. `None`: it is.
        unproven: Option<String>,
    },
    /// An event of a node's process.
    Node(NodeEvent),
    /// Statistics of the clients' operations, several times per second during the load.
    Progress(Progress),
    /// The latest sample of each probe, instead of `Progress` if there is no workload.
    Observed {
        /// Time since the load began.
        elapsed: Duration,
        /// The names of the probes, with their samples.
        latest: Vec<(String, SampleValue)>,
    },
    /// The drill ends before its plan is complete. Contains the reason.
    Aborting(String),
    /// No further operations start. Those in flight may complete.
    LoadEnded,
    /// Some members have not recovered yet. The drill waits for them.
    MembersAwaited {
        /// Maximum time to wait.
        limit: Duration,
    },
    /// All faults are healed, and the final reads begin.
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
    /// The nodes are being shut down.
    Stopping,
    /// The drill has ended.
    Ended {
        /// What could not be restored, each with the command that restores it.
        left_behind: Vec<String>,
    },
}

/// The identity of a drill and its plan.
#[derive(Debug, Clone, PartialEq)]
pub struct Began {
    /// The run's name, which is also the name of its folder.
    pub run: String,
    /// The scenario's name.
    pub scenario: String,
    /// The seed of the plan.
    pub seed: u64,
    /// `local`, `docker` or `kubernetes`.
    pub target: String,
    /// The nodes, without endpoints.
    pub inventory: Inventory,
    /// Whether the drill has no workload, because the users are the load.
    pub real_traffic: bool,
    /// Duration of the load.
    pub load: Duration,
    /// The planned faults in chronological order.
    pub faults: Vec<Planned>,
}

/// A planned fault.
#[derive(Debug, Clone, PartialEq)]
pub struct Planned {
    /// Its index in the plan.
    pub id: u32,
    /// The fault's name in the catalogue.
    pub fault: String,
    /// Description. Says `the leader` if the leader is not known yet.
    pub what: String,
    /// Start, as time since the load began.
    pub at: Duration,
    /// Duration.
    pub length: Duration,
}

/// Statistics of the clients' operations.
#[derive(Debug, Clone, PartialEq)]
pub struct Progress {
    /// Time since the load began.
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
}
