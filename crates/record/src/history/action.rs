//! What people did during a drill, and what the drill decided about steps that wait.

use serde::{Deserialize, Serialize};

use super::Time;

/// The name of an action that came through the API without one.
pub const BY_API: &str = "API";
/// The names that replace a missing one.
const PLACEHOLDERS: [&str; 3] = [BY_API, "browser", "firedrill"];

/// An action that took effect.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Action {
    /// When it took effect.
    pub at: Time,
    /// The name that the person gave. `None`: the drill itself decided.
    pub by: Option<String>,
    /// The action.
    #[serde(flatten)]
    pub kind: ActionKind,
}

impl Action {
    /// Creates an action.
    pub fn new(at: Time, by: Option<String>, kind: ActionKind) -> Action {
        Action { at, by, kind }
    }

    /// The name of the person, if one was given.
    pub fn person(&self) -> Option<&str> {
        self.by.as_deref().filter(|name| !PLACEHOLDERS.contains(name))
    }
}

/// The kinds of actions. `fault` is a fault's position in the plan, from 0.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "action", rename_all = "kebab-case")]
#[non_exhaustive]
#[expect(missing_docs, reason = "each variant says what its fields are")]
pub enum ActionKind {
    /// The plan is held: no planned fault starts or is healed.
    Hold,
    /// The plan continues.
    Continue,
    /// A planned fault is left out.
    Skip { fault: u32 },
    /// A planned fault starts before its time, or is confirmed.
    InjectNow { fault: u32 },
    /// A fault that is not in the plan was requested under this name.
    Inject { fault: u32, name: String },
    /// An active fault is healed before its time.
    Heal { fault: u32 },
    /// The remaining faults are left out or healed, and the drill ends in the regular way.
    Finish,
    /// All faults are healed, and the drill ends early.
    Stop,
    /// A remark.
    Note { text: String },
    /// The hypothesis of a fault is confirmed or refuted. The last mark counts.
    Hypothesis { fault: u32, confirmed: bool },
    /// The team noticed the latest fault.
    Noticed,
    /// The team mitigated the latest fault.
    Fixed,
    /// A fault is healed during a hold, because it has reached its longest duration.
    HoldExpired { fault: u32 },
    /// The wait of a step has ended: its condition `is_met`, or its time is over. `why` has the last observation.
    WaitEnded { fault: u32, is_met: bool, why: String },
    /// A requested fault had ended at its time limit while its caller still relied on it.
    Expired { fault: u32 },
    /// The step `ask` of a fault's runbook is answered.
    Confirm { fault: u32 },
    /// People have started all nodes of a fault with `repair: team`, which ends it.
    Repaired { fault: u32 },
}
