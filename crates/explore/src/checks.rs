//! What a scenario's checks of service expect during a fault.

use std::time::Duration;

use firedrill_judge::Spec;
use firedrill_judge::spec::{Since, When};
use firedrill_scenario::Scenario;

/// The time that a check allows for a recovery, and from when it counts.
pub(crate) fn limit(check: &Spec) -> Option<(Duration, Since)> {
    match check {
        Spec::Recovery(check) => Some((check.within.0, check.from)),
        Spec::Reconnect(check) => Some((check.within.0, check.from)),
        Spec::Probe(check) => Some((check.within?.0, check.from.unwrap_or(Since::Injection))),
        _ => None,
    }
}

/// The longest time that a check allows for a recovery during a fault.
pub(crate) fn failover_limit(scenario: &Scenario) -> Duration {
    let limits = scenario.checks.iter().filter_map(|check| limit(check));
    limits
        .filter(|(_, from)| *from == Since::Injection)
        .map(|(limit, _)| limit)
        .max()
        .unwrap_or_default()
}

/// The field and the value with which a check of service ignores the time until the heal.
pub(crate) fn after_outage(check: &Spec) -> Option<(&'static str, &'static str)> {
    if let Some((_, from)) = limit(check) {
        return (from == Since::Injection).then_some(("from", "heal"));
    }
    let phase = match check {
        Spec::Availability(check) => check.when,
        Spec::Latency(check) => check.when,
        Spec::Probe(check) => check.when.unwrap_or(When::All),
        _ => return None,
    };
    matches!(phase, When::All | When::Faulted).then_some(("when", "recovered"))
}

/// The part of a check that no trial can judge, because it needs the scenario's own faults.
pub(crate) fn own_faults(check: &Spec) -> Option<&'static str> {
    match check {
        Spec::Regression(_) => Some("it"),
        Spec::Recovery(check) => {
            check.fault.as_ref()?.to_string().parse::<u64>().is_ok().then_some("`fault`")
        }
        _ => None,
    }
}
