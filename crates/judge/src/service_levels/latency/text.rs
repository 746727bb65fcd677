//! The sentences about latency.

use super::{Latencies, Percentile};
use crate::describe::{count, millis};
use crate::service_levels::phases;
use crate::spec::When;
use firedrill_text::quantity::Span;

pub const NO_OPERATION: &str = "the clients invoked no operation";

pub const NO_LIMIT: &str = "no bound was given; give p50, p90, p99, p999 or max";

pub const NO_HISTOGRAM: &str = "no histogram could be made";

pub const STALLED: &str = "; longer times are those of a stall of the runner: repeat the drill \
                           on a machine with less other load";

pub const ALL_FAILED: &str = "; but nine in ten operations failed, and have no latency";

/// Says that there is no figure.
pub fn no_success(when: When) -> String {
    format!("no operation succeeded{}", phases::within(when))
}

/// Compares percentiles with their limits.
pub fn summary(all: &[Percentile], when: When) -> String {
    let one = |b: &Percentile| {
        let bound = if b.is_lower_bound { "at least " } else { "" };
        let failures = match b.slow_failures {
            0 => String::new(),
            number => format!(" with {}", count(number, "slow failure")),
        };
        format!("{} {bound}{}{failures}, allowed {}", b.name, millis(b.ms), b.limit)
    };
    let all: Vec<String> = all.iter().map(one).collect();
    format!("latency {}{}", all.join("; "), phases::within(when))
}

/// Follows a lower bound that is within its limit.
pub fn unanswered(operations: u64, timeout: Span) -> String {
    format!(
        "; {} timed out after {timeout} or found no worker, and may have taken longer: raise the \
         workload's `timeout` above the limit, or its `workers`",
        count(operations as usize, "operation")
    )
}

/// Says which operations the percentiles are about.
pub fn counted(all: &Latencies) -> String {
    let unanswered = match all.unanswered {
        0 => String::new(),
        number => format!(" and {number} that timed out or found no worker"),
    };
    let others = match all.left_out {
        0 => String::new(),
        others => format!(", without {others} others"),
    };
    let successful = all.best.len() - all.unanswered;
    format!("of {successful} successful operations{unanswered}, from their intended start{others}")
}
