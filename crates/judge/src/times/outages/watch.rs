//! Follows the outages of a running load, so that the runner knows whether the load may end.
//!
//! These figures are estimates from the latest operations. They never decide a verdict.

use std::ops::Range;
use std::time::Duration;

use super::kinds::Kinds;
use super::list::{OutageList, Outages};
use super::outage::Symptom;
use super::partial::PartialOutage;
use super::rule::{NOTICEABLE, Rule, UNSTABLE};
use crate::operations::NEVER;
use crate::spec::{self, Since};
use crate::times::intervals::{Intervals, length};
use crate::times::load::Load;
use firedrill_record::history::{FaultSpan, Record, Time};

/// The outages with errors that a running load has had so far, by the rule of one check.
#[derive(Debug)]
pub struct OutageWatch {
    check: spec::Recovery,
    outages: Intervals,
    /// The end of the latest errors, also of stray ones.
    last_errors: Time,
    /// By how much the check may find an outage shorter than the watch does.
    margin: Duration,
}

impl OutageWatch {
    /// The part of a tail that [`OutageWatch::observe`] reads. Call that at least this often.
    pub const REACH: Duration = Duration::from_secs(8);

    /// Creates a watch that has seen no outage.
    pub fn new(check: spec::Recovery) -> OutageWatch {
        let outages = Intervals::default();
        OutageWatch { check, outages, last_errors: Time::ZERO, margin: NOTICEABLE }
    }

    /// Reads the latest operations. `steady` is the share of successes in the steady state.
    pub fn observe(&mut self, tail: &Record, steady: f64) {
        let Some((list, now)) = outages_of_tail(tail, &self.check, steady) else { return };
        let failing = list.all.iter().filter(|outage| !outage.is_wait());
        self.last_errors = failing.map(|outage| outage.end.at).fold(self.last_errors, Time::max);
        let interval = Duration::from_secs_f64(1.0 / tail.header.workload.rate.per_second());
        self.margin = NOTICEABLE + 2 * interval;

        // Operations that seemed to hang may have succeeded since, so the recent outages replace the known ones.
        let settled = now - OutageWatch::REACH;
        let recent = list.all.iter().filter(|outage| outage.symptom == Symptom::Errors);
        let recent = recent.map(|outage| outage.start.at.max(settled)..outage.end.at);
        self.outages = self.outages.within(Time::ZERO, settled).iter().chain(recent).collect();
    }

    /// Until when the load has to continue, to show whether an outage after the last heal comes again. `None`: there
    /// was none, or the check has failed.
    pub fn deadline(&self, faults: &[&FaultSpan]) -> Option<Time> {
        let window = self.check.window.0;
        let limit = self.check.within.0;
        let last_heal = faults
            .iter()
            .filter(|fault| self.check.judges(fault))
            .filter_map(|fault| Some(fault.healed.as_ref()?.issued))
            .max()?;
        let last_injection =
            faults.iter().filter_map(|fault| Some(fault.injected.as_ref()?.effective)).max()?;
        let mut latest_first = self.outages.iter().rev();
        let last = latest_first.next()?;
        let previous = latest_first.next();

        // A heal also breaks the operations that are in flight.
        let began_before_heal = last.start + NOTICEABLE < last_heal;
        // The outage of a short fault is that of its injection.
        let is_of_injection = last.start < last_injection + window;
        if began_before_heal || is_of_injection || self.has_failed(faults) {
            return None;
        }

        // Wait for longer than the last outage, and than the pause before it.
        let pause = last.start.since(previous.map_or(last_heal, |outage| outage.end));
        let wait = length(&last).max(pause).mul_f64(1.5).min(limit);
        let deadline = last.end + wait;
        // Errors at the very end would leave the check without a verdict.
        let after_errors = self.last_errors + 2 * window;
        Some(after_errors.clamp(deadline, deadline + limit))
    }

    /// Whether the outages of some injection or heal clearly exceed the limit.
    pub fn has_failed(&self, faults: &[&FaultSpan]) -> bool {
        let mut changes = vec![];
        for fault in faults {
            changes.extend(fault.injected.iter().map(|one| (one.issued, Since::Injection, fault)));
            changes.extend(fault.healed.iter().map(|one| (one.issued, Since::Heal, fault)));
        }
        changes.sort_by_key(|(at, ..)| *at);
        let ends = changes.iter().skip(1).map(|(at, ..)| *at).chain([Time(u64::MAX)]);
        changes.iter().zip(ends).any(|(&(from, change, fault), until)| {
            let own: Vec<_> = match (self.check.from, change) {
                (Since::Heal, Since::Injection) => vec![],
                (Since::Heal, Since::Heal) => self.outages.within(from, until).iter().collect(),
                (Since::Injection, _) => {
                    self.outages.iter().filter(|one| (from..until).contains(&one.start)).collect()
                }
            };
            self.check.judges(fault) && self.least_total(own) > self.check.within.0
        })
    }

    fn least_total(&self, mut outages: Vec<Range<Time>>) -> Duration {
        let quiet = Rule::from_spec(&self.check).quiet();
        outages.dedup_by(|next, previous| {
            let is_close = next.start < previous.end + quiet;
            if is_close {
                previous.end = next.end;
            }
            is_close
        });
        if outages.len() >= UNSTABLE {
            return outages[outages.len() - 1].end.since(outages[0].start + self.margin);
        }
        outages.iter().map(|outage| length(outage).saturating_sub(self.margin)).sum()
    }
}

/// Returns the outages among the latest operations of a load, and the present time.
fn outages_of_tail(
    tail: &Record,
    check: &spec::Recovery,
    steady: f64,
) -> Option<(OutageList, Time)> {
    let load = Load::of_tail(tail, steady)?;
    Some((OutageList::find(&load, &Kinds::of(&load), rule_of_tail(check)), load.ended_at))
}

/// The rule of a check for a tail, which does not have the planned rate.
pub(super) fn rule_of_tail(check: &spec::Recovery) -> Rule {
    Rule { rate: 0.0, ..Rule::from_spec(check) }
}

/// Whether a running load seems to be served again since a change at `origin`, but has too few successes to show it:
/// after a partial outage, or for one kind of operation. `steady` is the share of successes in its steady state.
pub fn lacks_successes(tail: &Record, check: &spec::Recovery, steady: f64, origin: Time) -> bool {
    let Some(load) = Load::of_tail(tail, steady) else { return false };
    let kinds = Kinds::of(&load);
    let outages = Outages::new(&load, &kinds, OutageList::find(&load, &kinds, rule_of_tail(check)));
    let may_continue =
        |from: Time| PartialOutage::find(&load, &outages.rule, from, load.ended_at).is_some();
    let last =
        outages.all.iter().rfind(|one| one.symptom == Symptom::Errors && one.end.at > origin);
    let Some(last) = last else { return may_continue(origin) };
    may_continue(origin)
        || may_continue(last.start.at.max(origin))
        || outages.first_answers(last.end.at).any(|answer| answer.at == NEVER)
}

/// Returns the start of an outage that a running load has not shown to be over. `tail` has its latest operations, and
/// `steady` is the share of successes in its steady state.
pub fn ongoing_outage(tail: &Record, check: &spec::Recovery, steady: f64) -> Option<Time> {
    let (outages, now) = outages_of_tail(tail, check, steady)?;
    // An operation of a good window may still fail, so one window is not enough.
    let recent = now - 2 * outages.rule.window;
    let mut failing = outages.all.iter().filter(|outage| !outage.is_wait());
    // After a hang, the first success was sent long before the service was back. So its answer counts.
    failing.rfind(|outage| outage.end.latest > recent).map(|outage| outage.start.at)
}

#[cfg(test)]
mod tests {
    use super::*;
    use firedrill_record::history::Call;
    use firedrill_testkit::records::{add, done, kill, ms, record, unknown, whole};
    use firedrill_text::quantity::Span;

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

    /// A fault lasts from 5 s to 10 s. Returns until when the load continues after these outages, in seconds.
    fn deadline(within: u64, outages: &[[f64; 2]]) -> Option<f64> {
        let mut watch = OutageWatch::new(spec::Recovery::within(Span::secs(within)));
        watch.outages = outages.iter().map(|[from, to]| ms(from * 1e3)..ms(to * 1e3)).collect();
        watch.deadline(&[&kill(0, ms(5e3), ms(10e3))]).map(|at| at.as_secs_f64())
    }

    #[test]
    fn load_waits_for_the_next_outage_after_the_last_heal() {
        assert_eq!(deadline(10, &[[5.0, 7.0]]), None);
        assert_eq!(deadline(10, &[[9.0, 12.0]]), None, "it began before the heal");
        assert_eq!(deadline(10, &[[12.0, 18.0]]), Some(27.0), "by its length");
        assert_eq!(deadline(10, &[[5.0, 8.0], [12.0, 13.0]]), Some(19.0), "by the pause");
        assert_eq!(deadline(7, &[[12.0, 18.0]]), Some(25.0), "at most the limit");
    }

    #[test]
    fn load_does_not_wait_once_the_check_has_failed() {
        assert_eq!(deadline(10, &[[12.0, 18.0], [22.0, 28.0]]), None);
        assert_eq!(deadline(3, &[[5.0, 9.5], [14.0, 15.0]]), None);
        let blips = [12.0, 17.0, 22.0, 27.0, 32.0].map(|at| [at, at + 0.5]);
        assert_eq!([deadline(10, &blips[..4]), deadline(10, &blips)], [Some(34.25), None]);
    }
}
