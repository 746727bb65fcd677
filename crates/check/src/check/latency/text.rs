//! The sentences about latency.

use super::Percentile;
use crate::check::describe::millis;
use crate::check::spec::When;
use crate::check::timeline;

pub const NO_OPERATION: &str = "the clients invoked no operation";

pub const NO_LIMIT: &str = "no bound was given; give p50, p90, p99, p999 or max";

pub const NO_HISTOGRAM: &str = "no histogram could be made";

/// Says that there is no figure.
pub fn no_success(when: When) -> String {
    format!("no operation succeeded{}", timeline::within(when))
}

/// Compares percentiles with their limits.
pub fn summary(all: &[Percentile], when: When) -> String {
    let one = |b: &Percentile| format!("{} {}, allowed {}", b.name, millis(b.ms), b.limit);
    let all: Vec<String> = all.iter().map(one).collect();
    format!("latency {}{}", all.join("; "), timeline::within(when))
}

/// Says which operations the percentiles are about.
pub fn counted(successful: u64, others: usize) -> String {
    format!(
        "of {successful} successful operations, from their intended start, without {others} others"
    )
}
