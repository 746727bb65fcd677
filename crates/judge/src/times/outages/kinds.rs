//! The outages of each kind of operation (`Call::kind`). Among all operations, a rare kind may fail unnoticed, and a
//! cache may answer reads while no write is served.

use std::collections::BTreeMap;
use std::time::Duration;

use super::errors::{self, Allowance};
use super::gaps::{self, Gap};
use super::outage::{Outage, Source, Symptom};
use super::rule::{NOTICEABLE, Rule, STRAGGLERS_MAX};
use crate::operations::NEVER;
use crate::times::intervals::Intervals;
use crate::times::load::{Load, Point};
use firedrill_record::history::{Stage, Time};

/// A kind is rare if its operations are further apart than this on average. The default window then has fewer than two
/// of them.
const RARE_INTERVAL: Duration = Duration::from_millis(500);

/// The minimum number of operations in the window of a kind. With fewer, a single failure would miss the default share
/// of successes.
const WINDOW_OPERATIONS: f64 = 10.0;

/// A kind with fewer operations in the steady state may fail as often as the whole load did. They cannot show a share
/// of 1 %.
const STEADY_OPERATIONS: usize = 100;

/// If at most this share of a kind may fail, a single failure is unexpected.
const RELIABLE_SHARE: f64 = 0.02;

/// The parts of a load whose outages count by themselves.
#[derive(Debug, Default)]
pub struct Kinds<'a> {
    /// Empty if the load has only one kind.
    pub(super) all: Vec<Kind<'a>>,
}

/// One kind of operation in a load.
#[derive(Debug)]
pub struct Kind<'a> {
    pub number: u32,
    /// Its operations.
    pub load: Load<'a>,
    /// The average time between two of them.
    interval: Duration,
}

/// The first sign of service for a kind, if it came so late that the kind may still have been down.
#[derive(Debug, Clone, Copy)]
pub struct LateAnswer {
    pub kind: u32,
    /// [`NEVER`]: it has not succeeded again.
    pub at: Time,
    /// Whether the operation had to wait for it.
    pub has_waited: bool,
}

impl<'a> Kinds<'a> {
    pub fn of(load: &Load<'a>) -> Kinds<'a> {
        Kinds { all: Kind::all(load) }
    }
}

impl<'a> Kind<'a> {
    fn all(load: &Load<'a>) -> Vec<Kind<'a>> {
        // The operations before the steady state count here, so that the rarest kind is known.
        let mut counts: BTreeMap<u32, usize> = BTreeMap::new();
        for operation in load.record.operations.iter().filter(|o| o.stage == Stage::Load) {
            *counts.entry(operation.call.kind()).or_default() += 1;
        }
        if counts.len() < 2 {
            return vec![];
        }
        let total = counts.values().sum::<usize>() as f64;
        let seconds = total / load.rate_between(load.started_at, load.ended_at).max(1e-3);
        let kinds = counts.into_iter().map(|(number, count)| {
            let mut part = load.select(|point| {
                point.operation().is_some_and(|operation| operation.call.kind() == number)
            });
            part.rate *= count as f64 / total;
            part.steady_ratio = low_steady_ratio(&part);
            let interval = Duration::from_secs_f64(seconds / (count - 1).max(1) as f64);
            Kind { number, load: part, interval }
        });
        kinds.collect()
    }

    fn is_rare(&self) -> bool {
        self.interval > RARE_INTERVAL
    }

    /// How many of these operations may fail. Each kind is another chance for a false alarm, so it gets four standard
    /// deviations.
    pub fn allowed_failures(&self, operations: f64, rule: &Rule) -> f64 {
        let share = rule.error_share(self.load.steady_ratio);
        let expected = operations * share;
        expected + 4.0 * (expected * (1.0 - share)).sqrt()
    }

    /// Returns its outages. `common` are the gaps of the whole load, whose operations say nothing about a kind.
    pub fn outages(&self, rule: &Rule, common: &[Gap]) -> Vec<Outage> {
        let common = Intervals::from_iter(common.iter().map(|gap| gap.from..gap.to));
        let load = self.load.select(|point| !common.contains(point.at()));
        let source = Source::Kind(self.number);

        let operations = (load.rate * rule.window.as_secs_f64()).max(WINDOW_OPERATIONS);
        let allowed = self.allowed_failures(operations, rule);
        // Among few operations, a single failure may be all that shows a long outage.
        let counts_each = self.is_rare() && rule.error_share(load.steady_ratio) <= RELIABLE_SHARE;
        let count = if counts_each { 0.0 } else { allowed.max(1.0) };
        let allowance = Allowance { share: allowed / operations, count };
        let mut outages = errors::find(&load, rule, allowance, source);

        for gap in gaps::find(&load, rule.window, NOTICEABLE) {
            if load.between(gap.from, gap.to).len() > STRAGGLERS_MAX {
                let outage = gap.to_outage(&load, rule, source);
                outages.extend(outage.filter(|outage| outage.symptom == Symptom::Wait));
            }
        }
        outages
    }

    /// Returns its first answer since the service seemed to be `back`. `None`: it agrees, and does so before the
    /// `deadline`.
    pub fn late_answer(&self, back: Time, deadline: Time) -> Option<LateAnswer> {
        let later = self.load.between(back, NEVER);
        let Some(success) = later.iter().find(|point| point.is_ok()) else {
            return Some(LateAnswer { kind: self.number, at: NEVER, has_waited: false });
        };
        let has_waited = success.duration() > NOTICEABLE;
        let mut at = success.returned();
        if self.is_rare() {
            at = at.max(back + self.interval);
        }
        let is_late = self.is_rare() || has_waited || !later[0].is_ok() || at > deadline;
        is_late.then_some(LateAnswer { kind: self.number, at, has_waited })
    }

    /// Whether an operation was invoked and served in this interval.
    pub fn was_served(&self, from: Time, to: Time) -> bool {
        self.load.between(from, to).iter().any(|point| point.is_ok() && point.returned() < to)
    }
}

/// The success ratio of a kind in the steady state, less two standard errors. `part` still has that of the whole load.
fn low_steady_ratio(part: &Load) -> f64 {
    let sent = part.between(part.started_at, part.first_fault).iter();
    let settled = sent.filter(|point| point.returned() <= part.first_fault);
    let count = settled.clone().count();
    if count == 0 {
        return part.steady_ratio;
    }
    let ratio = settled.copied().filter(Point::is_ok).count() as f64 / count as f64;
    let low = (ratio - 2.0 * (ratio * (1.0 - ratio) / count as f64).sqrt()).max(0.0);
    if count < STEADY_OPERATIONS { low.min(part.steady_ratio) } else { low }
}
