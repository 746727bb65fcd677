//! The kinds of notifications, which scenarios select and receivers get.

use serde::{Deserialize, Serialize};

/// The kinds of notifications.
#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    schemars::JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// The drill starts: before its `setup`, its nodes and its load.
    Started,
    /// A fault was injected.
    Injected,
    /// A fault was healed.
    Healed,
    /// The drill ends before its plan is complete.
    Aborted,
    /// The drill failed, was inconclusive, or could not start. Selects `finished` only for such drills.
    Failed,
    /// The drill has a verdict.
    Finished,
}

impl Kind {
    /// The name in scenarios and in notifications.
    pub fn name(self) -> &'static str {
        match self {
            Kind::Started => "started",
            Kind::Injected => "injected",
            Kind::Healed => "healed",
            Kind::Aborted => "aborted",
            Kind::Failed => "failed",
            Kind::Finished => "finished",
        }
    }
}
