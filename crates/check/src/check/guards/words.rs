//! The sentences about guards.

use std::time::Duration;

use crate::check::describe;

/// Names each probe of a guard that had no result for some time.
pub fn coverage(guards: &[(&str, Duration)]) -> String {
    let blind = guards.iter().filter(|(_, unguarded)| !unguarded.is_zero());
    let blind = blind.map(|(probe, unguarded)| {
        let unguarded = describe::millis(unguarded.as_secs_f64() * 1e3);
        format!("probe {probe} had no result for {unguarded}")
    });
    match blind.collect::<Vec<_>>().as_slice() {
        [] => "each guard always had a result of its probe".into(),
        blind => format!("{}; a guard protects nothing without one", blind.join(", ")),
    }
}
