//! How many calls the operations cause in the steady state.
//!
//! Usually some kinds of operations each cause a fixed number of calls. The steady state shows that, and the expected
//! number for any other time is then exact. Otherwise it is an average, with the error of a random count
//! and that of its bursts. Calls may follow their operations with a delay.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::time::Duration;

use super::Facts;
use super::measures::Expected;
use crate::times::load::Point;
use firedrill_record::history::calls::value_of;
use firedrill_record::history::{Operation, Time};

/// How long after the start of its operation a call may come, without counting as an irregularity. A service needs a
/// moment to make its call.
const LAG: Duration = Duration::from_millis(100);
/// All combinations of up to this many kinds of operations are tried. Their number doubles with each kind.
const KINDS_MAX: usize = 8;
/// The fewest operations from which a fixed number follows, and by how many calls they may miss it. Otherwise a rare
/// kind of operation with a high factor would fit by chance.
const OPERATIONS_MIN: usize = 10;
const ERROR_MAX: f64 = 2.0;

pub(super) struct Baseline {
    /// The operations that cause calls: their starts, and the times of their outcomes. Sorted.
    causes: Vec<(Time, Time)>,
    /// The calls for each of them.
    factor: f64,
    /// The number of calls from which the factor is estimated. `None`: it is exact.
    sample: Option<f64>,
    /// The share of the steady state's operations whose calls may still have been waiting at its end, as in an outbox.
    waiting_share: f64,
    /// The number of these operations.
    waiting: f64,
    /// The first call for each write, if each call has one write and each write one call in the steady state. Sorted.
    first_calls: Vec<Time>,
}

fn first_calls(facts: &Facts) -> Vec<Time> {
    let mut seen = HashSet::new();
    let mut all = vec![];
    for call in facts.between(facts.load.started_at, facts.ended) {
        match &call.values[..] {
            [value] if seen.insert(value) => all.push(call.at),
            // The calls for the trial before the load have no value.
            [] if all.is_empty() => {}
            [_] if call.at >= facts.load.first_fault => {}
            _ => return vec![],
        }
    }
    all
}

/// The least time from an operation to its call. Without values, only the start of the load shows it.
fn delay(facts: &Facts, all: &[&Operation]) -> Duration {
    let starts = all.iter().filter_map(|one| Some((value_of(&one.call)?, one.invoked)));
    let starts: HashMap<_, _> = starts.into_iter().collect();
    let calls = facts.between(facts.load.started_at, facts.ended);
    let delays = calls.iter().flat_map(|call| {
        call.values.iter().filter_map(|value| Some(call.at.since(*starts.get(value)?)))
    });
    let first = || Some(calls.first()?.at.since(all.first()?.invoked));
    delays
        .min()
        .or_else(first)
        .filter(|delay| *delay > 5 * LAG)
        .map_or(Duration::ZERO, |delay| delay - LAG / 4)
}

impl Baseline {
    /// `None`: the steady state has no call or no operation.
    pub fn of(facts: &Facts) -> Option<Baseline> {
        let (from, to) = (facts.load.started_at, facts.load.first_fault);
        let all: Vec<_> = facts.load.points.iter().filter_map(Point::operation).collect();
        let delay = delay(facts, &all);
        let steady = &all[..all.partition_point(|operation| operation.invoked + delay < to)];
        let calls = facts.between(from + delay, to);
        let kind = |operation: &Operation| facts.run.operation_name(&operation.call);
        let kinds: Vec<_> = steady
            .iter()
            .map(|operation| kind(operation))
            .collect::<BTreeSet<_>>()
            .into_iter()
            .collect();
        let bit = |operation: &Operation| {
            kinds
                .iter()
                .position(|known| *known == kind(operation))
                .filter(|at| *at < KINDS_MAX)
                .map_or(0, |at| 1 << at)
        };
        let bits: Vec<_> =
            steady.iter().map(|operation| (operation.invoked + delay, bit(operation))).collect();
        // By how many calls the counts of a combination differ, beyond those that may still be on their way.
        let fit = |mask: u32| {
            let starts: Vec<_> =
                bits.iter().filter(|(_, bit)| bit & mask != 0).map(|(at, _)| *at).collect();
            let factor = (calls.len() as f64 / starts.len() as f64).round();
            let owed = |at: Time| factor * starts.partition_point(|start| *start <= at) as f64;
            let times = calls.iter().map(|call| call.at).chain([to]);
            let error = |(before, at): (usize, Time)| {
                (before as f64 - owed(at)).max(owed(at - LAG) - factor - before as f64)
            };
            let error = times.enumerate().map(error).fold(0.0, f64::max);
            (factor >= 1.0 && error <= factor.min(ERROR_MAX) && starts.len() >= OPERATIONS_MIN)
                .then_some((error, mask, factor))
        };
        let fits = (1..1 << kinds.len().min(KINDS_MAX)).filter_map(fit);
        let (mask, factor, sample) = match fits.min_by(|a, b| a.0.total_cmp(&b.0)) {
            Some((_, mask, factor)) => (Some(mask), factor, None),
            None => (None, calls.len() as f64 / steady.len() as f64, Some(calls.len() as f64)),
        };
        let causes =
            all.iter().filter(|operation| mask.is_none_or(|mask| bit(operation) & mask != 0));
        let causes = causes
            .map(|operation| {
                (operation.invoked + delay, operation.returned.unwrap_or(facts.ended) + delay)
            })
            .collect();
        let times: Vec<_> = [from + delay]
            .into_iter()
            .chain(calls.iter().map(|call| call.at))
            .chain([to])
            .collect();
        let pause = if sample.is_some() {
            times.windows(2).map(|pair| pair[1].since(pair[0])).max()
        } else {
            None
        };
        let waiting =
            bits.iter().filter(|(at, _)| *at + pause.unwrap_or_default() >= to).count() as f64;
        let waiting_share = waiting / steady.len() as f64;
        let first_calls = first_calls(facts);
        let baseline = Baseline { causes, factor, sample, waiting_share, waiting, first_calls };
        (!calls.is_empty() && waiting_share < 1.0).then_some(baseline)
    }

    /// Whether the number of calls follows from the operations.
    pub fn is_exact(&self) -> bool {
        self.sample.is_none()
    }

    /// The calls that the operations of this time would have caused in the steady state. Those that are in progress at
    /// its start count, too.
    pub fn expected(&self, from: Time, to: Time) -> Expected {
        let [earlier, all] =
            [from - LAG, to].map(|time| self.causes.partition_point(|(start, _)| *start < time));
        let in_progress = self.causes[..earlier].iter().filter(|(_, end)| *end > from).count();
        let middle = self.factor * (all.saturating_sub(earlier) + in_progress) as f64;
        let error = self
            .sample
            .map_or(1.0, |sample| 1.0 + 2.0 * (1.0 / sample + 1.0 / middle.max(1.0)).sqrt());
        let high = (middle * error + self.factor * self.waiting) / (1.0 - self.waiting_share);
        let [before, until] =
            [from, to].map(|time| self.first_calls.partition_point(|at| *at < time));
        let least = until.saturating_sub(before) as f64;
        Expected {
            low: (middle / error).max(least),
            middle: middle.max(least),
            high: high.max(least),
        }
    }
}
