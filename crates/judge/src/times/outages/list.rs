//! The outages of a load.

use std::rc::Rc;
use std::time::Duration;

use super::errors::{self, Allowance};
use super::gaps::{self, Gap};
use super::kinds::{Kind, Kinds, LateAnswer};
use super::outage::{Outage, Source, Symptom, join_overlapping};
use super::rule::{Rule, STRAGGLERS_MAX};
use super::{hangs, partial};
use crate::operations::NEVER;
use crate::spec;
use crate::times::intervals::Intervals;
use crate::times::load::{Load, Point};
use firedrill_record::history::{Record, Time};

/// Fewer successes than this may have been in flight when an outage began or ended.
const SERVED_MIN: usize = 5;

/// The outages of a load by one rule. Clones share them.
#[derive(Debug, Clone)]
pub struct OutageList {
    pub rule: Rule,
    all: Rc<[Outage]>,
    gaps: Rc<[Gap]>,
}

/// A load with its outages.
pub struct Outages<'a> {
    pub load: &'a Load<'a>,
    pub rule: Rule,
    /// In the order of their starts. They do not overlap, except that stray errors may lie in a wait.
    pub all: Rc<[Outage]>,
    /// The times in which no client at all was served.
    pub gaps: Rc<[Gap]>,
    kinds: &'a [Kind<'a>],
}

impl OutageList {
    /// Finds the outages of all operations together, and those of each kind.
    pub fn find(load: &Load, kinds: &Kinds, rule: Rule) -> OutageList {
        let gaps = gaps::find(load, rule.window, Duration::ZERO);
        let mut all = errors::find(load, &rule, Allowance::of_load(load, &rule), Source::Share);
        all.extend(hangs::find(load, &rule));
        all.extend(errors::shortfalls(load, &rule));
        all.extend(gaps.iter().filter_map(|gap| gap.to_outage(load, &rule, Source::AllKinds)));
        all.extend(kinds.all.iter().flat_map(|kind| kind.outages(&rule, &gaps)));

        // Stray errors must not tie two waits together, so each joins the other outages in a turn of its own.
        for symptom in [Symptom::Wait, Symptom::StrayErrors] {
            let waiting = Vec::from_iter(all.extract_if(.., |outage| outage.symptom == symptom));
            join_overlapping(&mut all);
            all.extend(waiting);
        }
        all.sort_by_key(|outage| outage.start.at);

        for outage in &mut all {
            if outage.symptom != Symptom::Wait && outage.end.at + rule.window > load.ended_at {
                outage.end.latest = NEVER;
            }
        }
        OutageList { rule, all: all.into(), gaps: gaps.into() }
    }
}

impl<'a> Outages<'a> {
    pub fn new(load: &'a Load<'a>, kinds: &'a Kinds<'a>, list: OutageList) -> Outages<'a> {
        let OutageList { rule, all, gaps } = list;
        Outages { load, rule, all, gaps, kinds: &kinds.all }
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
            (has_failed || has_hung) && !self.load.has_met_stall(point)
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

    /// The latest [`LateAnswer`] of any kind.
    pub fn late_answer(&self, back: Time, deadline: Time) -> Option<LateAnswer> {
        let answers = self.kinds.iter().filter_map(|kind| kind.late_answer(back, deadline));
        answers.max_by_key(|answer| answer.at)
    }

    /// Whether each kind has an operation that was invoked and served in this interval.
    pub fn was_each_kind_served(&self, from: Time, to: Time) -> bool {
        self.kinds.iter().all(|kind| kind.was_served(from, to))
    }

    /// The percentage of the operations of an interval that succeeded in it. `None`: hardly any client was served.
    pub fn served_percent(&self, from: Time, to: Time) -> Option<u8> {
        let due = self.load.between(from, to);
        let answered = due.iter().filter(|point| point.is_ok() && point.returned() <= to);
        let count = answered.filter(|point| point.duration() <= self.rule.longest_wait).count();
        let unserved: Duration = self.gaps.iter().map(|gap| gap.within(from, to)).sum();
        let percent = (100 * count / due.len().max(1)).min(99);
        let is_partial =
            count >= SERVED_MIN && percent >= 10 && unserved < to.since(from).mul_f64(0.75);
        is_partial.then_some(percent as u8)
    }
}

/// Returns the start of an outage that a running load has not shown to be over. `tail` has its latest operations, and
/// `steady` is the share of successes in its steady state.
pub fn ongoing_outage(tail: &Record, check: &spec::Recovery, steady: f64) -> Option<Time> {
    let load = Load::of_tail(tail, steady)?;
    // The tail does not have the planned rate.
    let rule = Rule { rate: 0.0, ..Rule::from_spec(check) };
    let outages = OutageList::find(&load, &Kinds::of(&load), rule);
    // An operation of a good window may still fail, so one window is not enough.
    let recent = load.ended_at - 2 * outages.rule.window;
    let mut failing = outages.all.iter().filter(|outage| outage.symptom != Symptom::Wait);
    // After a hang, the first success was sent long before the service was back. So its answer counts.
    failing.rfind(|outage| outage.end.latest > recent).map(|outage| outage.start.at)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{add, done, ms, record, unknown, whole};
    use firedrill_record::history::Call;
    use firedrill_record::quantity::Span;

    /// A server hangs from 5 s to 20 s, and then answers the operations that have not timed out, the oldest first.
    fn ongoing_at(now: f64) -> Option<Time> {
        let mut tail = record("requests");
        whole(&mut tail, now);
        for number in 0..3_000 {
            let sent = f64::from(number) * 10.0;
            let (returned, outcome) = match number {
                500..1_500 => (sent + 5e3, unknown()),
                1_500..2_050 => (20e3 + f64::from(number - 1_500), done()),
                _ => (sent + 2.0, done()),
            };
            if returned <= now {
                add(&mut tail, number, Call::Read { key: 0 }, ms(sent), ms(returned), outcome);
            }
        }
        ongoing_outage(&tail, &spec::Recovery::within(Span::secs(90)), 1.0)
    }

    #[test]
    fn hang_is_not_over_with_its_first_late_answers() {
        assert_eq!([ongoing_at(20_020.0), ongoing_at(23e3)], [Some(ms(5e3)), None]);
    }
}
