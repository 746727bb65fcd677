//! Tells whether and when a partial outage has ended. If only some operations fail, a few successes do not show that.

use super::errors::SCATTERED_MAX;
use super::outage::{Outage, Symptom};
use super::rule::{Rule, STRAGGLERS_MAX};
use crate::operations::NEVER;
use crate::times::load::{Load, Point};
use firedrill_record::history::Time;

/// The failure rate is estimated from at least this many distances between failures. A single one is mostly chance.
const DISTANCES_MIN: usize = 3;
/// The number of failures in a row from which an outage counts as full. If every second operation fails by chance, only
/// 3 % of the series are that long.
const FULL_OUTAGE: usize = 5;
/// An outage has ended if it would have spared the later operations with at most this probability. Comparisons in
/// `statistics` allow the same.
const CHANCE_MAX: f64 = 0.005;
/// The range of an end has the times that are at least this likely, compared with the best estimate.
const LIKELIHOOD_MIN: f64 = 0.02;
/// The failure rate at the end of an outage is that of at most this many failures.
const RECENT_FAILURES: usize = 20;

/// Failures after which too few operations succeeded to show that they have ended.
#[derive(Debug, Clone, Copy)]
pub struct PartialOutage {
    /// The share of operations that failed.
    pub share: f64,
    pub last_failure: Time,
}

impl PartialOutage {
    /// Examines the operations that were sent and answered in this interval. `None`: their failures are too
    /// few, or have ended.
    pub fn find(load: &Load, rule: &Rule, from: Time, to: Time) -> Option<PartialOutage> {
        let points: Vec<_> = load
            .between(from, to)
            .iter()
            .filter(|point| {
                let is_certain = point.is_ok() || !load.has_met_stall(point);
                is_certain && !point.is_dropped() && point.returned() <= to
            })
            .collect();
        // Failures are given by their positions among these operations.
        let failed: Vec<_> = (0..points.len()).filter(|at| !points[*at].is_ok()).collect();
        let (&last, earlier) = failed.split_last()?;
        let final_successes = points.len() - 1 - last;

        // The partial outage may have followed a full one.
        let bursts: Vec<_> = failed.chunk_by(|one, next| one + 1 == *next).collect();
        let follows_full_outage = bursts.first()?.len() >= FULL_OUTAGE;
        let is_negligible = if follows_full_outage {
            // The next failure is overdue if the final successes cover the longest distance between two failures.
            let is_overdue = failed.windows(2).all(|pair| pair[1] - pair[0] <= final_successes);
            let stragglers_max = if is_overdue { STRAGGLERS_MAX } else { 1 };
            let later_bursts = bursts.len() - 1;
            later_bursts <= stragglers_max
        } else {
            bursts.len() == 1 || rule.tolerates(failed.len(), points.len(), load.steady_ratio)
        };
        if is_negligible {
            return None;
        }

        let share = lowest_share(earlier, last)?;
        // Failures in a row have one cause. So a few short outages, far apart, are no partial outage.
        let ends: Vec<_> = bursts.iter().filter_map(|burst| burst.last().copied()).collect();
        let burst_share = lowest_share(&ends[..ends.len() - 1], last)?;
        let allowed = rule.error_share(load.steady_ratio);
        let is_significant = share > 2.0 * allowed && burst_share > allowed;
        let chance_of_successes = (1.0 - share).powf(final_successes as f64);
        if is_significant && chance_of_successes > CHANCE_MAX {
            Some(PartialOutage { share, last_failure: points[last].at() })
        } else {
            None
        }
    }
}

/// The lowest failure rate of any series that ends with the failure at position `last`. `earlier` has the positions of
/// the other failures, and must not be empty. A series has at least [`DISTANCES_MIN`] of them, or all.
fn lowest_share(earlier: &[usize], last: usize) -> Option<f64> {
    let shortest = DISTANCES_MIN.min(earlier.len());
    (shortest..=earlier.len())
        .map(|count| {
            let first = earlier[earlier.len() - count];
            count as f64 / (last - first) as f64
        })
        .reduce(f64::min)
}

/// Moves the end of a partial outage to where its failure rate has most likely ended, and widens the range of that end.
/// Failures after `bound` have another cause.
pub fn follow(load: &Load, rule: &Rule, outage: &mut Outage, bound: Time) {
    let allowed = rule.error_share(load.steady_ratio).max(CHANCE_MAX);
    let Some(share) = recent_share(load.between(outage.start.at, outage.end.at)) else { return };
    if outage.symptom == Symptom::Wait || outage.is_open() || share < 2.0 * allowed {
        return;
    }
    // How much likelier the operations since the best estimate are if the outage continues.
    let mut likelihood = 1.0;
    for pair in load.between(outage.end.at, NEVER).windows(2) {
        let [point, next] = pair else { break };
        if !point.is_ok() && point.returned() <= bound && !load.has_met_stall(point) {
            likelihood *= share / allowed;
        } else {
            likelihood *= (1.0 - share) / (1.0 - allowed);
        }
        if likelihood > 1.0 {
            likelihood = 1.0;
            outage.end.earliest = outage.last_sign; // the last failure may be a stray one
            outage.last_sign = point.at();
            outage.end.at = next.at();
        }
        if likelihood < CHANCE_MAX {
            break;
        } else if likelihood >= LIKELIHOOD_MIN {
            outage.end.latest = outage.end.latest.max(next.at());
        }
    }
}

/// The share of failures among the last of these operations. `None`: they are too few to show a rate, or they all came
/// in a few rows.
fn recent_share(points: &[Point]) -> Option<f64> {
    let failed = (0..points.len()).rev().filter(|at| !points[*at].is_ok());
    let recent: Vec<_> = failed.take(RECENT_FAILURES).collect();
    let rows = recent.chunk_by(|later, earlier| *later == earlier + 1).count();
    if recent.len() <= SCATTERED_MAX || rows <= DISTANCES_MIN {
        return None;
    }
    Some((recent.len() - 1) as f64 / (recent.first()? - recent.last()?) as f64)
}
