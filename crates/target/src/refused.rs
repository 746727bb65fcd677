//! Reasons why a cluster cannot run a drill, found while planning.

use super::TargetError;
use firedrill_scenario::{Diagnostic, Scenario};

/// Why the drill cannot run, and the remedy.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{why}{}", help.as_ref().map(|help| format!("\n{help}")).unwrap_or_default())]
pub struct Refused {
    /// The failed request and its answer: a lower-case fragment, possibly with several lines.
    pub why: String,
    /// The remedy, possibly a manifest to apply.
    pub help: Option<String>,
}

impl Refused {
    /// Creates a refusal without a remedy.
    pub fn because(why: impl Into<String>) -> Refused {
        Refused { why: why.into(), help: None }
    }

    /// Creates a refusal with a remedy.
    pub fn for_want(why: impl Into<String>, help: impl Into<String>) -> Refused {
        Refused { why: why.into(), help: Some(help.into()) }
    }

    /// Reports it at the scenario's target.
    pub fn diagnose(self, scenario: &Scenario) -> Vec<Diagnostic> {
        vec![scenario.sources.diagnose(scenario.target.place, self.why, self.help)]
    }

    /// The same refusal, as an error of a drill that has begun.
    pub fn into_error(self) -> TargetError {
        self.into()
    }
}

impl From<TargetError> for Refused {
    fn from(error: TargetError) -> Refused {
        Refused::because(error.to_string())
    }
}
