//! What a planned fault waits for.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::After;
use firedrill_judge::spec;
use firedrill_text::quantity::Span;

/// A fault's wait. It starts when the faults that were planned to end before it are healed.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Gate {
    /// What ends the wait.
    pub condition: GateCondition,
    /// After this time, the drill ends instead.
    pub timeout: Duration,
}

/// See [`After`].
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum GateCondition {
    /// The steady state holds again.
    Previous,
    /// A person confirms the fault.
    Confirm,
    /// A probe meets these limits.
    Probe(Box<spec::Probe>),
}

impl Gate {
    pub(super) fn new(after: &After, timeout: Span) -> Gate {
        let condition = match after {
            After::Previous => GateCondition::Previous,
            After::Confirm => GateCondition::Confirm,
            After::Probe(limits) => GateCondition::Probe(Box::new(spec::Probe {
                name: limits.probe.value.clone(),
                at_most: limits.at_most,
                at_least: limits.at_least,
                ..spec::Probe::default()
            })),
        };
        Gate { condition, timeout: timeout.0 }
    }
}

impl fmt::Display for GateCondition {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        match self {
            GateCondition::Previous => f.write_str("the steady state"),
            GateCondition::Confirm => f.write_str("a confirmation"),
            GateCondition::Probe(limits) => write!(f, "probe {}", limits.name),
        }
    }
}

impl fmt::Display for Gate {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        write!(f, "waits up to {} for {}", Span(self.timeout), self.condition)
    }
}
