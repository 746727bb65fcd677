//! What the limits of checks mean for the workload.

use crate::Scenario;
use crate::workload::SHORT_TIMEOUT;
use firedrill_judge::Spec;
use firedrill_judge::spec::Since;
use firedrill_text::quantity::Span;

/// A healthy entry may need this long for an answer.
const WAIT_MIN: Span = Span::millis(300);

impl Scenario {
    /// Shortens the default `timeout` of users with regions to a third of the limit of `recovery`. They leave a silent
    /// entry only after that time, which must not fail the limit.
    pub(crate) fn limit_wait_at_entries(&mut self) {
        let limits = self.checks.iter().filter_map(|check| match &check.value {
            Spec::Recovery(rule) if rule.from == Since::Injection => Some(rule.within.0),
            _ => None,
        });
        let Some(limit) = limits.min() else { return };
        if let Some(workload) = self.workload.as_mut().filter(|load| !load.regions.is_empty()) {
            let wait = Span::millis((limit / 3).as_millis() as u64);
            workload.wait_at_entries = Some(wait.clamp(WAIT_MIN, SHORT_TIMEOUT));
        }
    }
}
