//! `retry_after`: a caller repeats a call no earlier than its answer told it to.
//!
//! A repetition has the same values, the same idempotency key, or the same content. If none can be recognized, their
//! number can show an early one. A pass then needs a pause of all calls, or no more calls than the operations cause.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use super::baseline::Baseline;
use super::measures::Retry;
use super::{Facts, conclude, text};
use crate::describe;
use crate::{Code, Measurement};
use firedrill_record::history::Time;
use firedrill_record::history::calls::{DependencyCall, Value};

/// By how much a caller's timer may be early. Timers round, and may count from the start of their event loop.
const TOLERANCE: Duration = Duration::from_millis(20);
/// How many contents may recur without a retry, as those of health checks do.
const RECURRING_MAX: usize = 2;

#[derive(PartialEq, Eq, Hash)]
enum Identity<'a> {
    Value(&'a Value),
    Key(u64),
    Content(u64),
}

/// `uses_values`: whether a value identifies a call.
fn retries<'a>(facts: &Facts<'a>, uses_values: bool) -> Vec<Retry<'a>> {
    let mut seen = BTreeSet::new();
    let mut recurring = BTreeSet::new();
    for call in facts.calls.iter().filter(|call| call.answer.is_success()) {
        recurring.extend((!seen.insert(call.hash)).then_some(call.hash));
    }
    let mut waiting = HashMap::<Identity, &DependencyCall>::new();
    let mut all = vec![];
    for call in facts.calls.iter().copied() {
        let is_unique = recurring.len() <= RECURRING_MAX && !recurring.contains(&call.hash);
        let content = is_unique.then_some(Identity::Content(call.hash));
        let values = if uses_values { &call.values[..] } else { &[] };
        let others =
            if values.is_empty() { [call.key.map(Identity::Key), content] } else { [None, None] };
        let mut earlier = None;
        for identity in values.iter().map(Identity::Value).chain(others.into_iter().flatten()) {
            // A call that started before the answer does not follow from it.
            earlier =
                earlier.or(waiting.get(&identity).copied().filter(|told| told.ended <= call.at));
            match call.retry_after {
                Some(_) => waiting.insert(identity, call),
                None => waiting.remove(&identity),
            };
        }
        all.extend(earlier.map(|told| (told, call)));
    }
    all
}

fn end_of_wait(told: &DependencyCall) -> Time {
    told.ended + told.retry_after.unwrap_or_default().saturating_sub(TOLERANCE)
}

/// Judges the retries of the calls whose answers asked the caller to wait.
pub(super) fn judge(facts: &Facts) -> Measurement {
    let deferred: Vec<&DependencyCall> = facts
        .calls
        .iter()
        .copied()
        .filter(|call| call.retry_after.is_some() && call.at >= facts.load.started_at)
        .collect();
    let uses_values = !facts.can_have_several_calls();
    let retries = retries(facts, uses_values);
    let early: Vec<_> = retries.iter().filter(|(call, next)| next.at < end_of_wait(call)).collect();
    if let Some(&retry) = early.first() {
        let (call, _) = retry;
        let fault = describe::overlapping(facts.load.record, call.at, call.ended);
        let summary = text::too_early(facts.run.clock(), early.len(), deferred.len(), retry);
        return Measurement::new(Code::RetriedTooEarly, summary)
            .during(fault)
            .with_figure("early_retries", early.len() as f64);
    }

    // A pass needs a wait that was observed to its end.
    let Some(first) = deferred.iter().find(|call| end_of_wait(call) <= facts.ended) else {
        let summary = text::nobody_told(&facts.check.to, !deferred.is_empty());
        return Measurement::new(Code::NoCalls, summary);
    };
    let mut doubt = facts.doubt(first.at, facts.ended);

    // If retries may have gone unrecognized, only the number of calls can show them.
    let lacks_values = !uses_values || deferred.iter().any(|call| call.values.is_empty());
    if retries.is_empty() && lacks_values {
        let baseline = Baseline::of(facts);
        if let Some(baseline) = &baseline
            && let Some(summary) = too_many_calls(facts, baseline, first)
        {
            return Measurement::new(Code::RetriedTooEarly, summary);
        }
        let has_paused =
            deferred.iter().all(|call| facts.between(call.ended, end_of_wait(call)).is_empty());
        let has_no_retry = baseline
            .is_some_and(|baseline| rules_out_retries(facts, &baseline, first, deferred.len()));
        if doubt.is_none() && !has_paused && !has_no_retry {
            doubt = Some((Code::TooUncertain, text::ALIKE.into()));
        }
    }
    conclude(0, Code::RetriedTooEarly, text::waited(deferred.len(), retries.len()), doubt)
}

/// Says that the wait after `call` had more calls than the operations cause, if it had.
fn too_many_calls(facts: &Facts, baseline: &Baseline, call: &DependencyCall) -> Option<String> {
    let from = call.ended;
    let to = end_of_wait(call);
    let calls = facts.between(from, to).len();
    let expected = baseline.expected(from, to);
    if calls as f64 > expected.high + 1.0 {
        return Some(text::too_many_in_wait(call, calls, expected.middle));
    }
    None
}

/// Whether the operations account for all calls after `first`, both until the end of its wait and until the end of the
/// observation. `deferred` is the number of calls whose answers asked to wait.
fn rules_out_retries(
    facts: &Facts,
    baseline: &Baseline,
    first: &DependencyCall,
    deferred: usize,
) -> bool {
    let from = first.ended;
    // Operations just before the start count as expected, although their calls may have come before it.
    let tolerance = baseline.expected(from, from).middle + 1.0;
    let is_as_expected_until = |to: Time| {
        let missing = baseline.expected(from, to).middle - facts.between(from, to).len() as f64;
        (0.0..=tolerance).contains(&missing)
    };
    // The tolerance could hide the retries of a few calls.
    baseline.is_exact()
        && deferred as f64 > tolerance
        && is_as_expected_until(end_of_wait(first))
        && is_as_expected_until(facts.ended)
}
