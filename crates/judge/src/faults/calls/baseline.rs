//! How many calls the operations cause in the steady state.
//!
//! Usually some kinds of operations each cause a fixed number of calls. The steady state shows that, and the expected
//! number for any other time is then exact. Otherwise it is an average, with the error of a random count
//! and that of its bursts. Calls may follow their operations with a delay.

use std::borrow::Cow;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::ops::Range;
use std::time::Duration;

use super::Facts;
use super::measures::Expected;
use crate::times::load::Point;
use firedrill_record::history::calls::{DependencyCall, value_of};
use firedrill_record::history::{Operation, Record, Time};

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

/// The kinds of operations in the steady state. A combination of kinds is a mask with one bit for each.
struct Kinds<'a> {
    run: &'a Record,
    /// The first [`KINDS_MAX`] names, sorted.
    names: Vec<Cow<'a, str>>,
}

impl<'a> Kinds<'a> {
    fn of(run: &'a Record, steady: &[&Operation]) -> Kinds<'a> {
        let names: BTreeSet<_> = steady.iter().map(|one| run.operation_name(&one.call)).collect();
        Kinds { run, names: names.into_iter().take(KINDS_MAX).collect() }
    }

    /// The bit for the kind of an operation, or 0 if that is not among the names.
    fn bit(&self, operation: &Operation) -> u32 {
        let name = self.run.operation_name(&operation.call);
        self.names.iter().position(|known| *known == name).map_or(0, |position| 1 << position)
    }

    /// The masks of all combinations of at least one kind.
    fn masks(&self) -> Range<u32> {
        1..1 << self.names.len()
    }
}

/// A combination of kinds of operations that each cause the same whole number of calls.
#[derive(Clone, Copy)]
struct Fit {
    mask: u32,
    /// The calls for each operation.
    factor: f64,
    /// By how many calls the counts differ at most, beyond those that may still be on their way.
    error: f64,
}

impl Fit {
    /// Tests whether the kinds in `mask` explain the calls until `end`. `operations`: the time at which each can cause
    /// its first call, and the bit of its kind.
    fn of(
        mask: u32,
        operations: &[(Time, u32)],
        calls: &[&DependencyCall],
        end: Time,
    ) -> Option<Fit> {
        let starts: Vec<Time> =
            operations.iter().filter(|(_, bit)| bit & mask != 0).map(|(at, _)| *at).collect();
        if starts.len() < OPERATIONS_MIN {
            return None;
        }
        let factor = (calls.len() as f64 / starts.len() as f64).round();
        let owed = |at: Time| factor * starts.partition_point(|start| *start <= at) as f64;
        let mut error: f64 = 0.0;
        for (earlier_calls, at) in calls.iter().map(|call| call.at).chain([end]).enumerate() {
            let surplus = earlier_calls as f64 - owed(at);
            let shortfall = owed(at - LAG) - factor - earlier_calls as f64;
            error = error.max(surplus.max(shortfall));
        }
        if factor < 1.0 || error > factor.min(ERROR_MAX) {
            return None;
        }
        Some(Fit { mask, factor, error })
    }
}

/// The longest time without a call between `from` and `to`.
fn longest_pause(calls: &[&DependencyCall], from: Time, to: Time) -> Duration {
    let mut times = vec![from];
    times.extend(calls.iter().map(|call| call.at));
    times.push(to);
    times.windows(2).map(|pair| pair[1].since(pair[0])).max().unwrap_or_default()
}

impl Baseline {
    /// `None`: the steady state has no call or no operation.
    pub fn of(facts: &Facts) -> Option<Baseline> {
        let all: Vec<_> = facts.load.points.iter().filter_map(Point::operation).collect();
        // The times of the operations are shifted by the delay, so that they line up with their calls.
        let delay = delay(facts, &all);
        let from = facts.load.started_at + delay;
        let to = facts.load.first_fault;
        let steady = &all[..all.partition_point(|operation| operation.invoked + delay < to)];
        let calls = facts.between(from, to);
        if steady.is_empty() || calls.is_empty() {
            return None;
        }

        let kinds = Kinds::of(facts.run, steady);
        let starts: Vec<_> =
            steady.iter().map(|one| (one.invoked + delay, kinds.bit(one))).collect();
        let best_fit = kinds
            .masks()
            .filter_map(|mask| Fit::of(mask, &starts, calls, to))
            .min_by(|a, b| a.error.total_cmp(&b.error));
        let (factor, sample) = match best_fit {
            Some(fit) => (fit.factor, None),
            None => (calls.len() as f64 / steady.len() as f64, Some(calls.len() as f64)),
        };

        // Without a fit, calls may come in bursts, and the last operations may still wait for the next one.
        let pause =
            if best_fit.is_some() { Duration::ZERO } else { longest_pause(calls, from, to) };
        let waiting = starts.iter().filter(|(at, _)| *at + pause >= to).count() as f64;
        let waiting_share = waiting / steady.len() as f64;
        if waiting_share >= 1.0 {
            return None;
        }

        let causes = all
            .iter()
            .filter(|operation| best_fit.is_none_or(|fit| kinds.bit(operation) & fit.mask != 0))
            .map(|operation| {
                (operation.invoked + delay, operation.returned.unwrap_or(facts.ended) + delay)
            })
            .collect();
        let first_calls = first_calls(facts);
        Some(Baseline { causes, factor, sample, waiting_share, waiting, first_calls })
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
