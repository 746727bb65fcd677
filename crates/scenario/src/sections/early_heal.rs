//! `heal_when`: which faults may end before their time, and which scenarios need all of it.

use schemars::JsonSchema;
use serde::Deserialize;

use crate::Scenario;
use crate::fault::{self, Procedure};
use firedrill_judge::Spec;
use firedrill_record::history::FaultKind;

/// The condition that ends a fault before its `for` is over.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum HealWhen {
    /// The fault has caused an outage, and the service has stayed back since.
    Recovered,
}

/// Whether the fault only lasts until its heal. The others take steps of their own, or need their time for the nodes
/// to return by themselves.
pub(super) fn can_heal_early(fault: &fault::Spec) -> bool {
    use FaultKind::{Crash, Evict, RollingRestart, RolloutRestart};
    Procedure::of(Some(fault)) == Procedure::Conditions
        && !fault.is_event()
        && !matches!(FaultKind::of(fault.name()), Crash | Evict | RollingRestart | RolloutRestart)
}

/// Whether a check limits a share of the drill's time, or something that may happen late in a fault.
fn needs_whole_fault(check: &Spec) -> bool {
    matches!(
        check,
        Spec::Availability(_)
            | Spec::Latency(_)
            | Spec::Probe(_)
            | Spec::Alert(_)
            | Spec::Calls(_)
            | Spec::Scaling(_)
            | Spec::Regression(_)
            | Spec::Exec(_)
            | Spec::DataLoss(_)
    )
}

impl Scenario {
    /// The part of the scenario that needs each fault for its whole time. `None`: `heal_when` has its effect.
    pub(crate) fn obstacle_to_early_heals(&self) -> Option<String> {
        if let Some(check) = self.all_checks().find(|check| needs_whole_fault(check)) {
            return Some(format!("the check `{}`", check.name()));
        }
        let obstacle = if !self.tests.is_empty() {
            "`tests`"
        } else if self.has_runbook() {
            "a runbook"
        } else if self.workload.is_none() {
            "a drill without a `workload`"
        } else {
            return None;
        };
        Some(obstacle.into())
    }

    /// Whether its load lasts as long as planned, even if its faults end early.
    pub fn has_fixed_length(&self) -> bool {
        let has_stages = self.workload.iter().any(|workload| !workload.rate.length().is_zero());
        self.duration.is_some() || has_stages
    }
}
