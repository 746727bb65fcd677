//! The state of a drill's plan, for the people who steer it. `fault` is a position in the plan, from 0.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use firedrill_record::inventory::NodeId;

/// A shorter time without a successful operation is not shown as an outage.
pub const OUTAGE_MIN: Duration = Duration::from_millis(500);

/// What is about to happen, and how close the guards are.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Status {
    /// Whether the plan is held.
    pub is_held: bool,
    /// Whether the drill continues until a person finishes it.
    pub is_open_ended: bool,
    /// The next planned fault.
    pub next: Option<Next>,
    /// The active faults, each with the time until its heal. During a hold, that is the longest time.
    pub heals: Vec<(u32, Duration)>,
    /// For how long no operation has succeeded. `None`: the drill has no clients.
    pub outage: Option<Duration>,
    /// The guards.
    pub guards: Vec<GuardStatus>,
    /// The nodes that are paused, whatever has caused that. `None`: the platform does not report it.
    #[serde(default)]
    pub paused: Option<BTreeSet<NodeId>>,
}

/// A fault that has not started.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Next {
    /// The fault.
    pub fault: u32,
    /// The time until it is due.
    pub due_in: Duration,
    /// Why it waits although it is due.
    pub waits: Option<String>,
}

/// A guard against its limit.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct GuardStatus {
    /// What it watches, with the current value.
    pub value: String,
    /// When it aborts the drill.
    pub limit: String,
    /// Whether the value is beyond the limit now, or unknown.
    pub is_beyond: bool,
}
