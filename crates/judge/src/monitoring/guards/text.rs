//! The sentences about guards.

use std::time::Duration;

use crate::describe;

/// Names each probe of a guard that had no result for some time.
pub fn coverage(guards: &[(&str, Duration)]) -> String {
    let gaps = guards.iter().filter(|(_, unguarded)| !unguarded.is_zero());
    let gaps = gaps.map(|(probe, unguarded)| {
        let unguarded = describe::millis(unguarded.as_secs_f64() * 1e3);
        format!("probe {probe} had no result for {unguarded}")
    });
    match gaps.collect::<Vec<_>>().as_slice() {
        [] => "each guard always had a result of its probe".into(),
        gaps => format!("{}; a guard protects nothing without one", gaps.join(", ")),
    }
}
