//! The outages of a load.

use std::rc::Rc;
use std::time::Duration;

use super::errors::{self, Allowance};
use super::gaps::{self, Gap};
use super::kinds::{Kinds, LateAnswer};
use super::outage::{Outage, SUBSCRIBERS, Source, Symptom, join_overlapping};
use super::rule::{NOTICEABLE, Rule, STRAGGLERS_MAX};
use super::{hangs, partial};
use crate::operations::NEVER;
use crate::times::intervals::Intervals;
use crate::times::load::{Load, Point};
use firedrill_record::history::Time;

/// Fewer successes than this may have been in flight when an outage began or ended.
const SERVED_MIN: usize = 5;

/// The outages of a load by one rule. Clones share them.
#[derive(Debug, Clone)]
pub struct OutageList {
    pub rule: Rule,
    pub(super) all: Rc<[Outage]>,
    gaps: Rc<[Gap]>,
    slow_latency: Duration,
}

/// A load with its outages.
pub struct Outages<'a> {
    pub load: &'a Load<'a>,
    pub rule: Rule,
    /// In the order of their starts. They do not overlap, except that stray errors may lie in a wait.
    pub all: Rc<[Outage]>,
    /// The times in which no client at all was served.
    pub gaps: Rc<[Gap]>,
    kinds: &'a Kinds<'a>,
    /// See [`hangs::slow_latency`].
    slow_latency: Duration,
}

impl OutageList {
    /// Finds the outages of all operations together, and those of each kind.
    pub fn find(load: &Load, kinds: &Kinds, rule: Rule) -> OutageList {
        let gaps = gaps::find(load, rule.window, Duration::ZERO);
        let mut all = errors::find(load, &rule, Allowance::of_load(load, &rule), Source::Share);
        let slow_latency = hangs::slow_latency(load, &rule);
        all.extend(hangs::find(load, &rule, slow_latency));
        all.extend(errors::shortfalls(load, &rule));
        all.extend(gaps.iter().filter_map(|gap| gap.to_outage(load, &rule, Source::AllKinds)));
        all.extend(kinds.all.iter().flat_map(|kind| kind.outages(&rule, &gaps)));
        all.extend(kinds.new_users.iter().flat_map(|kind| kind.outages_of_new_users(load, &rule)));

        // Stray errors must not tie two waits together, so each joins the other outages in a turn of its own.
        for symptom in [Symptom::Wait, Symptom::StrayErrors] {
            let waiting: Vec<_> = all.extract_if(.., |outage| outage.symptom == symptom).collect();
            join_overlapping(&mut all);
            all.extend(waiting);
        }
        all.sort_by_key(|outage| outage.start.at);

        for outage in &mut all {
            if !outage.is_wait() && outage.end.at + rule.window > load.ended_at {
                outage.end.latest = NEVER;
            }
            if ends_with_subscribers(load, outage) {
                outage.source = Source::Kind(SUBSCRIBERS);
            }
        }
        OutageList { rule, all: all.into(), gaps: gaps.into(), slow_latency }
    }
}

/// Whether the last operation of an outage that was not served is a message that its subscribers lacked.
fn ends_with_subscribers(load: &Load, outage: &Outage) -> bool {
    let mut sent = load.between(outage.start.at, outage.end.at).iter();
    let last = sent.rfind(|point| !point.is_ok() || point.duration() > NOTICEABLE);
    last.and_then(Point::operation).is_some_and(|operation| operation.process == SUBSCRIBERS)
}

impl<'a> Outages<'a> {
    pub fn new(load: &'a Load<'a>, kinds: &'a Kinds<'a>, list: OutageList) -> Outages<'a> {
        let OutageList { rule, all, gaps, slow_latency } = list;
        Outages { load, rule, all, gaps, kinds, slow_latency }
    }

    /// The outages without the pauses of a busy machine, which are a matter for `latency`.
    pub fn noticeable(&self) -> impl Iterator<Item = &Outage> {
        self.all.iter().filter(|outage| !outage.is_wait_below(self.rule.window / 2))
    }

    /// Until when an outage had certainly lasted before a change at `bound`, which may have caused later failures.
    pub fn down_until(&self, outage: &Outage, bound: Time) -> Time {
        if outage.last_sign < bound && outage.end.at <= bound || bound >= self.load.ended_at {
            return outage.end.earliest;
        }
        let is_sign = |point: &&Point| {
            let has_failed = !point.is_ok() && point.returned() <= bound;
            let has_hung = point.at() + self.rule.window / 2 < point.returned().min(bound);
            has_failed && !self.load.has_met_stall(point)
                || has_hung && self.load.has_waited(point, self.rule.window / 2)
        };
        let last = self.load.between(outage.start.at, bound).iter().rfind(is_sign);
        last.map_or(Time::ZERO, Point::at).min(outage.end.earliest)
    }

    /// See [`partial::follow`]. Only the operations of a lagging kind show when that kind was back.
    pub fn follow_errors(&self, outage: &mut Outage, bound: Time) {
        let kind = self.kinds.iter().find(|kind| Some(kind.number) == outage.lagging_kind());
        partial::follow(kind.map_or(self.load, |kind| &kind.load), &self.rule, outage, bound);
    }

    /// Whether the errors of an interval stay within `success`, for all operations and for each kind. Leaves out the
    /// operations in the times of `excluded`.
    pub fn tolerates_errors(&self, from: Time, to: Time, excluded: &Intervals) -> bool {
        let count = |load: &Load| {
            let sent = load.between(from, to).iter();
            let counted = sent.filter(|p| p.returned() <= to && !excluded.contains(p.at()));
            (counted.clone().filter(|point| !point.is_ok()).count(), counted.count())
        };
        let (failures, operations) = count(self.load);
        self.rule.tolerates(failures, operations, self.load.steady_ratio)
            && self.kinds.iter().all(|kind| {
                let (failures, operations) = count(&kind.load);
                failures <= STRAGGLERS_MAX
                    || failures as f64 <= kind.allowed_failures(operations as f64, &self.rule)
            })
    }

    /// The first answer to each kind of operation since the service seemed to be `back`.
    pub fn first_answers(&self, back: Time) -> impl Iterator<Item = LateAnswer> {
        self.kinds.all.iter().map(move |kind| kind.first_answer(back))
    }

    /// The longest wait for a slow service among the operations of an interval.
    pub fn longest_slowness(&self, from: Time, to: Time) -> Option<Outage> {
        let points = self.load.between(from, to);
        hangs::longest_slowness(self.load, &self.rule, points, self.slow_latency)
    }

    /// Whether each kind has an operation that was invoked and served in this interval.
    pub fn was_each_kind_served(&self, from: Time, to: Time) -> bool {
        self.kinds.all.iter().all(|kind| kind.was_served(from, to))
    }

    /// The percentage of the operations of an interval that succeeded in it. `None`: hardly any client was served.
    pub fn served_percent(&self, from: Time, to: Time) -> Option<u8> {
        let due = self.load.between(from, to);
        let answered = due.iter().filter(|point| point.is_ok() && point.returned() <= to);
        let count = answered.filter(|point| point.duration() <= self.slow_latency).count();
        let unserved: Duration = self.gaps.iter().map(|gap| gap.within(from, to)).sum();
        let percent = (100 * count / due.len().max(1)).min(99);
        let is_partial =
            count >= SERVED_MIN && percent >= 10 && unserved < to.since(from).mul_f64(0.75);
        is_partial.then_some(percent as u8)
    }
}
