//! The outages of each kind of operation (`Call::kind`). Among all operations, a rare kind may fail unnoticed, and a
//! cache may answer reads while no write is served. New users are like a further kind, but only their errors count.

use std::collections::BTreeMap;
use std::time::Duration;

use super::errors::{self, Allowance};
use super::gaps::{self, Gap};
use super::outage::{NEW_USERS, Outage, Source, Symptom};
use super::rule::{NOTICEABLE, Rule, STRAGGLERS_MAX};
use crate::operations::NEVER;
use crate::times::intervals::Intervals;
use crate::times::load::{Load, Point, operations_of_load};
use firedrill_record::history::Time;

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
    /// The operations of new users, if there are any. Each is also of one of the other kinds.
    pub(super) new_users: Option<Kind<'a>>,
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

/// The first sign of service for a kind, after the service seemed to be back.
#[derive(Debug, Clone, Copy)]
pub struct LateAnswer {
    pub kind: u32,
    /// [`NEVER`]: it has not succeeded again.
    pub at: Time,
    /// Whether the operation had to wait for it.
    pub has_waited: bool,
    /// Whether the kind is frequent, and its next operation succeeded at once. Otherwise it may still have been down.
    pub agrees: bool,
}

impl<'a> Kinds<'a> {
    pub fn of(load: &Load<'a>) -> Kinds<'a> {
        Kinds { all: Kind::all(load), new_users: Kind::of_new_users(load) }
    }

    /// Those of the calls, and the new users.
    pub fn iter(&self) -> impl Iterator<Item = &Kind<'a>> {
        self.all.iter().chain(&self.new_users)
    }
}

impl<'a> Kind<'a> {
    fn all(load: &Load<'a>) -> Vec<Kind<'a>> {
        // The operations before the steady state count here, so that the rarest kind is known.
        let mut counts: BTreeMap<u32, usize> = BTreeMap::new();
        for operation in operations_of_load(load.record) {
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

    fn of_new_users(load: &Load<'a>) -> Option<Kind<'a>> {
        let mut part = load.select(|point| load.is_new_user(point));
        let count = u32::try_from(part.points.len()).ok()?;
        let interval = load.ended_at.since(load.started_at).checked_div(count)?;
        part.rate *= part.points.len() as f64 / load.points.len() as f64;
        part.steady_ratio = low_steady_ratio(&part);
        Some(Kind { number: NEW_USERS, load: part, interval })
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

    fn allowance(&self, rule: &Rule) -> Allowance {
        let operations = (self.load.rate * rule.window.as_secs_f64()).max(WINDOW_OPERATIONS);
        let allowed = self.allowed_failures(operations, rule);
        Allowance { share: allowed / operations, count: allowed.max(1.0) }
    }

    /// Returns the times in which these new users failed, while the others of the `whole` load were served.
    pub fn outages_of_new_users(&self, whole: &Load, rule: &Rule) -> Vec<Outage> {
        let are_others_served = |at: Time| {
            let near = whole.between(at - rule.window, at + rule.window).iter();
            let others = near.filter(|point| !whole.is_new_user(point));
            let failures = others.clone().filter(|point| !point.is_ok()).count();
            rule.tolerates(failures, others.count(), whole.steady_ratio)
        };
        let load = self.load.select(|point| point.is_ok() || are_others_served(point.at()));
        let mut allowance = self.allowance(rule);
        allowance.count = allowance.count.max(STRAGGLERS_MAX as f64);
        errors::find(&load, rule, allowance, Source::NewUsers)
    }

    /// Returns its outages. `common` are the gaps of the whole load, whose operations say nothing about a kind.
    pub fn outages(&self, rule: &Rule, common: &[Gap]) -> Vec<Outage> {
        let common: Intervals = common.iter().map(|gap| gap.from..gap.to).collect();
        let load = self.load.select(|point| !common.contains(point.at()));
        let source = Source::Kind(self.number);

        let mut allowance = self.allowance(rule);
        // Among few operations, a single failure may be all that shows a long outage.
        if self.is_rare() && rule.error_share(load.steady_ratio) <= RELIABLE_SHARE {
            allowance.count = 0.0;
        }
        let mut outages = errors::find(&load, rule, allowance, source);

        for gap in gaps::find(&load, rule.window, NOTICEABLE) {
            if load.between(gap.from, gap.to).len() > STRAGGLERS_MAX {
                let outage = gap.to_outage(&load, rule, source);
                outages.extend(outage.filter(|outage| outage.symptom == Symptom::Wait));
            }
        }
        outages
    }

    /// Returns its first answer since the service seemed to be `back`.
    pub fn first_answer(&self, back: Time) -> LateAnswer {
        let later = self.load.between(back, NEVER);
        let Some(success) = later.iter().find(|point| point.is_ok()) else {
            return LateAnswer { kind: self.number, at: NEVER, has_waited: false, agrees: false };
        };
        let has_waited = success.duration() > NOTICEABLE;
        let mut at = success.returned();
        if self.is_rare() {
            at = at.max(back + self.interval);
        }
        let agrees = !self.is_rare() && !has_waited && later[0].is_ok();
        LateAnswer { kind: self.number, at, has_waited, agrees }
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
