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

pub(super) fn judge(facts: &Facts) -> Measurement {
    let told = facts.calls.iter().copied().filter(|call| call.retry_after.is_some());
    let told: Vec<_> = told.filter(|call| call.at >= facts.load.started_at).collect();
    let uses_values = !facts.can_have_several_calls();
    let retries = retries(facts, uses_values);
    let early: Vec<_> = retries.iter().filter(|(told, next)| next.at < end_of_wait(told)).collect();
    if let Some(first) = early.first() {
        let fault = describe::overlapping(facts.load.record, first.0.at, first.0.ended);
        let summary = text::too_early(early.len(), told.len(), first);
        return Measurement::new(Code::RetriedTooEarly, summary)
            .during(fault)
            .with_figure("early_retries", early.len() as f64);
    }
    let Some(first) = told.iter().find(|call| end_of_wait(call) <= facts.ended) else {
        return Measurement::new(
            Code::NoCalls,
            text::nobody_told(&facts.check.to, !told.is_empty()),
        );
    };
    let mut doubt = facts.doubt(first.at, facts.ended);
    if retries.is_empty() && told.iter().any(|call| !uses_values || call.values.is_empty()) {
        let (from, to) = (first.ended, end_of_wait(first));
        let baseline = Baseline::of(facts);
        let calls = facts.between(from, to).len();
        let expected = baseline.as_ref().map(|baseline| baseline.expected(from, to));
        if let Some(expected) = expected.filter(|expected| calls as f64 > expected.high + 1.0) {
            return Measurement::new(
                Code::RetriedTooEarly,
                text::too_many_in_wait(first, calls, expected.middle),
            );
        }
        let has_paused =
            told.iter().all(|call| facts.between(call.ended, end_of_wait(call)).is_empty());
        // Operations just before the start count as expected, although their calls may have come before it.
        let is_as_expected = |baseline: &Baseline, to| {
            let earlier = baseline.expected(from, from).middle;
            let missing = baseline.expected(from, to).middle - facts.between(from, to).len() as f64;
            baseline.is_exact()
                && (0.0..=earlier + 1.0).contains(&missing)
                && told.len() as f64 > earlier + 1.0
        };
        let has_no_retry = baseline
            .is_some_and(|all| is_as_expected(&all, to) && is_as_expected(&all, facts.ended));
        doubt = doubt
            .or((!has_paused && !has_no_retry).then(|| (Code::TooUncertain, text::ALIKE.into())));
    }
    conclude(0, Code::RetriedTooEarly, text::waited(told.len(), retries.len()), doubt)
}
