//! `at_most` with a rate: the most calls in any [`WINDOW`] of the drill. It needs no calls in the steady state.

use std::time::Duration;

use super::{Facts, text};
use crate::claims::claim::Claim;
use crate::times::window::Window;
use crate::{Code, Measurement};
use firedrill_text::quantity::Rate;

/// A pool opens all its connections at once, which is not a storm. A caller without a backoff goes on for longer.
const WINDOW: Duration = Duration::from_secs(5);

pub(super) fn judge(facts: &Facts, limit: Rate) -> Measurement {
    let all = facts.between(facts.load.started_at, facts.ended);
    let windows = all.iter().map(|first| (facts.between(first.at, first.at + WINDOW).len(), first));
    let busiest = windows.rev().max_by_key(|(count, _)| *count);
    let (count, from) = busiest.map_or((0, facts.load.started_at), |(n, first)| (n, first.at));
    let rate = count as f64 / WINDOW.as_secs_f64();

    let (doubt, reason) = facts.doubt_of_load().unzip();
    let claim = Claim::new(rate, Some(rate), limit.per_second()).unbounded(doubt);
    let evaluation = claim.judge(Code::TooManyCalls);
    let summary = match reason {
        Some(reason) if Some(evaluation.code()) == doubt => reason,
        _ => text::rate(facts.run.clock(), facts.unit, count, from, WINDOW, limit),
    };
    let earlier = Window::all(facts.load.record).filter(|one| one.injected.issued < from + WINDOW);
    let fault = earlier.last().map(|window| window.fault);
    let fault = if evaluation.code() == Code::TooManyCalls { fault } else { None };
    Measurement::new(evaluation, summary).during(fault).with_figure("per_second", rate)
}
