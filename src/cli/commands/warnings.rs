//! Prints the warnings that `plan` and `run` give before a drill.

use std::collections::BTreeSet;

use firedrill_runner::Prepared;
use firedrill_scenario::forecast;

/// Warns of the checks that cannot fail or cannot pass, once for all repetitions of a scenario.
pub fn warn(drills: &[&Prepared]) {
    let mut reported = BTreeSet::new();
    for drill in drills {
        for warning in forecast::warnings(&drill.scenario, &drill.plan) {
            if reported.insert((&drill.file, warning.check, warning.cause)) {
                tracing::warn!("{}", warning.message);
            }
        }
    }
}
