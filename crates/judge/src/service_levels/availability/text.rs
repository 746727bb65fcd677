//! The sentences about availability.

use super::Counts;
use crate::service_levels::phases;
use crate::spec::{Availability, When};

pub const NO_OPERATION: &str = "the clients invoked no operation";

/// Says that there is no figure.
pub fn none_invoked(when: When) -> String {
    format!("no operation was invoked{}", phases::within(when))
}

/// Compares the availability with the required minimum.
pub fn summary(required: &Availability, total: usize, ok: usize) -> String {
    let phase = phases::within(required.when);
    let at_least = required.at_least;
    format!("availability {}%{phase} ({ok} of {total}), required {at_least}", percent(ok, total))
}

/// Lists the availability of each phase.
pub fn evidence(counts: &Counts, dropped: usize) -> Vec<String> {
    let phases = counts.iter().filter(|(when, total, _)| *when != When::All && *total > 0);
    let phases = phases.map(|(when, total, ok)| {
        format!("{}: {}% ({ok} of {total})", phases::phase_name(*when), percent(*ok, *total))
    });
    let dropped =
        (dropped > 0).then(|| format!("{dropped} could not be started: no worker was free"));
    phases.chain(dropped).collect()
}

/// Rounds down, so that 98.996 % is never reported as 99 %.
fn percent(ok: usize, total: usize) -> f64 {
    (ok as f64 / total as f64 * 1e5 + 1e-6).floor() / 1e3
}
