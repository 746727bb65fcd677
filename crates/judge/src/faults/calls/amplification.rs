//! `at_most`: the calls for each operation during and after a fault, relative to the steady state.
//!
//! Each period begins with a fault or with its heal, and ends at any second from the heal on. So neither a long fault
//! nor a long recovery dilutes a storm. After the heal, the calls that are still owed are expected, too.

use std::time::Duration;

use super::baseline::Baseline;
use super::measures::{Expected, Period};
use super::{Facts, text};
use crate::claims::claim::{Claim, combine};
use crate::times::window::{Window, next_injection};
use crate::{Code, Measurement};
use firedrill_record::history::Time;

/// The distance between two periods. Waves of retries follow backoffs, which are seconds long.
const STEP: Duration = Duration::from_secs(1);
/// The most periods for each fault. Later ones are further apart.
const PERIODS_MAX: u32 = 200;
/// A period after a heal counts if it has this many expected calls. With fewer, one call changes the factor by more
/// than a tenth.
const EXPECTED_MIN: f64 = 10.0;

fn periods<'a>(facts: &Facts, baseline: &Baseline, window: Window<'a>) -> Vec<Period<'a>> {
    let fault = window.fault;
    let start = window.injected.issued;
    let heal = fault.healed.as_ref().map_or(facts.ended, |heal| heal.issued).min(facts.ended);
    let end = next_injection(facts.load.record, heal).unwrap_or(facts.ended).max(heal);
    let succeeded = facts
        .between(start, heal)
        .iter()
        .filter(|call| call.ended < heal && call.answer.is_success());
    let backlog = (baseline.expected(start, heal).middle - succeeded.count() as f64).max(0.0);
    let step = STEP.max(end.since(heal) / PERIODS_MAX);
    let ends =
        (0..PERIODS_MAX).map(|index| heal + step * index).take_while(|at| *at < end).chain([end]);
    let period = |from: Time, to: Time, owed: f64| {
        let Expected { low, middle, high } = baseline.expected(from, to);
        let expected = Expected { low: low + owed, middle: middle + owed, high: high + owed };
        Period { fault, is_after: from > start, calls: facts.between(from, to).len(), expected }
    };
    let all = ends.flat_map(|to| [period(start, to, 0.0), period(heal, to, backlog)]);
    all.filter(|period| !period.is_after || period.expected.middle >= EXPECTED_MIN).collect()
}

pub(super) fn judge(facts: &Facts, limit: f64) -> Measurement {
    let Some(baseline) = Baseline::of(facts) else {
        return Measurement::new(Code::NoCalls, text::no_baseline(facts.unit, &facts.check.to));
    };
    let mut all: Vec<_> = Window::all(facts.load.record)
        .flat_map(|window| periods(facts, &baseline, window))
        .collect();
    all.sort_by(|a, b| b.factor(b.expected.middle).total_cmp(&a.factor(a.expected.middle)));
    let (doubt, reason) = facts.doubt_of_load().unzip();
    let judge = |period: &Period| {
        let Expected { low, high, .. } = period.expected;
        Claim::new(period.factor(high), Some(period.factor(low)), limit)
            .unbounded(doubt)
            .judge(Code::TooManyCalls)
    };
    let (evaluation, deciding) = combine(&all, judge);
    let Some(period) = deciding.or(all.first()) else {
        return Measurement::new(Code::FaultNotInjected, text::NONE_INJECTED);
    };
    let summary = match reason {
        Some(reason) if doubt == Some(evaluation.code()) => reason,
        _ => text::amplification(facts.unit, period, limit, evaluation.code()),
    };
    let measured =
        Measurement::new(evaluation, summary).during(deciding.map(|period| period.fault));
    measured.with_figure("factor", period.factor(period.expected.middle))
}
