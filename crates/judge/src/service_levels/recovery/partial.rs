//! Partial outages, in which only some operations fail. A few successes after the last failure do not show that such an
//! outage has ended, and at a low rate no single window has enough failures to show it at all.

use crate::times::load::{Load, Point};
use crate::times::service::Rule;
use firedrill_record::history::Time;

/// The failure rate is estimated from at least this many gaps between failures, if there are as many. A single gap is
/// mostly chance.
const GAPS_MIN: usize = 3;
/// The number of failures in a row from which an outage counts as full. If every second operation fails by chance, only
/// 3 % of the series are that long.
const FULL_OUTAGE: usize = 5;
/// The maximum number of separate bursts of failures that is usual after a full outage. A pool finds its dead
/// connections one by one.
const STRAGGLERS_MAX: usize = 2;
/// Series of failures belong to the same outage if their rates differ by at most this factor.
const SIMILAR_RATE: f64 = 1.2;
/// An outage has ended if it would have spared the later operations with at most this probability. Comparisons in
/// `statistics` allow the same.
const CHANCE_MAX: f64 = 0.005;

/// The last series of failures that was too dense for the rule.
#[derive(Debug, Clone, Copy)]
pub struct PartialOutage {
    /// The share of operations that failed.
    pub share: f64,
    pub last_failure: Time,
    /// Whether enough successes followed.
    pub has_ended: bool,
}

/// The times of a recovery: its start, the first sign of service, and the end of the observation.
pub type Times = [Time; 3];

impl PartialOutage {
    /// Examines the operations that were sent in these times, and were answered or hang at their end. `None`: chance,
    /// or the end of a full outage, explains the latest failures.
    pub fn find(load: &Load, rule: &Rule, [from, back, to]: Times) -> Option<PartialOutage> {
        let hanging = hanging_before(load, rule, [from, back, to]);
        let is_served = |p: &Point| p.is_ok() && p.returned() <= to;
        let is_settled = |p: &&Point| {
            let has_result = p.returned() <= to || hanging.is_some();
            !p.is_dropped() && has_result && (is_served(p) || !load.has_met_stall(p))
        };
        let sent = load.between(from, hanging.unwrap_or(to));
        let points: Vec<&Point> = sent.iter().filter(is_settled).collect();
        let failed: Vec<usize> = (0..points.len()).filter(|at| !is_served(points[*at])).collect();
        let (last, tolerated) = (*failed.last()?, 1.0 - rule.success * load.steady_ratio);
        let first = points.partition_point(|point| point.at() < back);
        let later = &failed[failed.partition_point(|at| *at < first)..];
        let length = points.len() - first;
        let is_frequent = bursts(later).count() > 1
            && later.len() > rule.allowed(length, load.steady_ratio) as usize;
        let share = share_of_series(&failed, points.len(), tolerated)
            .or(is_frequent.then(|| later.len() as f64 / length as f64))?;
        let successes = (points.len() - 1 - last) as f64;
        let has_ended = (1.0 - share).powf(successes) <= CHANCE_MAX;
        Some(PartialOutage { share, last_failure: points[last].at(), has_ended })
    }

    /// Whether it may have lasted beyond this time.
    pub fn may_outlast(&self, deadline: Time) -> bool {
        self.share < 1.0 && (!self.has_ended || self.last_failure > deadline)
    }
}

/// If operations have failed after a wait, and others still hang at `to`, returns the time before which those were
/// sent. A heal releases them, so their success shows no service. Of later ones, only the lucky ones have an answer.
///
/// An operation hangs if it has waited for half a window, and twice as long as any that has succeeded since `back`.
fn hanging_before(load: &Load, rule: &Rule, [from, back, to]: Times) -> Option<Time> {
    let is_settled = |point: &&Point| point.returned() <= to;
    let mut settled = load.between(from, to).iter().filter(is_settled);
    let wait = |point: &Point| point.returned().since(point.at());
    settled.find(|point| !point.is_ok() && wait(point) >= rule.window / 2)?;
    let served = load.between(back, to).iter().filter(is_settled).filter(|point| point.is_ok());
    let slowest = served.map(wait).max()?;
    let limit = to - (slowest * 2).max(rule.window / 2);
    let hangs = |point: &Point| point.returned() > to && !load.has_met_stall(point);
    load.between(back, limit).iter().any(hangs).then_some(limit)
}

fn bursts(failed: &[usize]) -> impl Iterator<Item = &[usize]> {
    failed.chunk_by(|a, b| a + 1 == *b)
}

/// Returns the rate of the latest failures, if it is clearly above the tolerated one. `failed` has their positions
/// among `count` operations.
fn share_of_series(failed: &[usize], count: usize, tolerated: f64) -> Option<f64> {
    let mut bursts = bursts(failed).peekable();
    let was_full = bursts.next_if(|burst| burst.len() >= FULL_OUTAGE).is_some();
    let (last, earlier) = failed.split_last()?;
    // Failures are stragglers only if the next one is overdue.
    let longest_gap = failed.windows(2).map(|pair| pair[1] - pair[0]).max()?;
    let are_over = was_full && count - last > longest_gap;
    if bursts.count() <= if are_over { STRAGGLERS_MAX } else { 1 } {
        return None;
    }
    // The lowest rate of any series, because a full outage may have preceded the partial one.
    let series = earlier.iter().rev().zip(1..).skip(GAPS_MIN.min(earlier.len()).checked_sub(1)?);
    let series = series.map(|(first, count)| (f64::from(count), (last - first) as f64));
    let share = series.clone().map(|(count, length)| count / length).reduce(f64::min)?;
    // The series with the lowest rate may be too short to show anything, but a longer one of about that rate does.
    let mut similar = series.filter(|(count, length)| count / length <= SIMILAR_RATE * share);
    let is_clear = |(count, length): (f64, f64)| {
        let expected = length * tolerated;
        count > expected + 2.0 * expected.sqrt()
    };
    similar.any(is_clear).then_some(share)
}
