//! Tells whether a partial outage has ended. If only some operations fail, a few successes do not show that.

use super::rule::{Rule, STRAGGLERS_MAX};
use crate::times::load::Load;
use firedrill_record::history::Time;

/// The failure rate is estimated from at least this many distances between failures. A single one is mostly chance.
const DISTANCES_MIN: usize = 3;
/// The number of failures in a row from which an outage counts as full. If every second operation fails by chance, only
/// 3 % of the series are that long.
const FULL_OUTAGE: usize = 5;
/// An outage has ended if it would have spared the later operations with at most this probability. Comparisons in
/// `statistics` allow the same.
const CHANCE_MAX: f64 = 0.005;

/// Failures after which too few operations succeeded to show that they have ended.
#[derive(Debug, Clone, Copy)]
pub struct PartialOutage {
    /// The share of operations that failed.
    pub share: f64,
    pub last_failure: Time,
}

impl PartialOutage {
    /// Examines the operations that were sent and answered in this interval.
    pub fn find(load: &Load, rule: &Rule, from: Time, to: Time) -> Option<PartialOutage> {
        let points = Vec::from_iter(load.between(from, to).iter().filter(|point| {
            let is_certain = point.is_ok() || !load.has_met_stall(point);
            is_certain && !point.is_dropped() && point.returned() <= to
        }));
        let failed = Vec::from_iter((0..points.len()).filter(|at| !points[*at].is_ok()));
        let (last, earlier) = failed.split_last()?;
        let successes = points.len() - 1 - last;

        // The partial outage may have followed a full one.
        let mut bursts = failed.chunk_by(|one, next| one + 1 == *next).peekable();
        let full = bursts.next_if(|burst| burst.len() >= FULL_OUTAGE).map_or(0, <[_]>::len);
        let is_overdue = failed.windows(2).all(|pair| pair[1] - pair[0] <= successes);
        let stragglers = if full > 0 && is_overdue { STRAGGLERS_MAX } else { 1 };
        if bursts.count() <= stragglers
            || full == 0 && rule.tolerates(failed.len(), points.len(), load.steady_ratio)
        {
            return None;
        }

        // The lowest rate of any series that ends with the last failure.
        let series = earlier.iter().rev().zip(1..).skip(DISTANCES_MIN.min(earlier.len()) - 1);
        let rates = series.map(|(first, count)| f64::from(count) / (last - first) as f64);
        let share = rates.reduce(f64::min)?;
        let may_continue = share > 2.0 * rule.error_share(load.steady_ratio)
            && (1.0 - share).powf(successes as f64) > CHANCE_MAX;
        may_continue.then(|| PartialOutage { share, last_failure: points[*last].at() })
    }
}
