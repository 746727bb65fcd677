//! `guarantee`: how often the dependency has accepted a call with the value of each write.

use std::collections::{HashMap, HashSet};

use super::faults::CallFault;
use super::measures::Write;
use super::{Facts, conclude, text};
use crate::claims::claim::Doubt;
use crate::delivery::DeliveryGuarantee;
use crate::describe;
use crate::times::window::{Window, last_active};
use crate::{Code, Measurement};
use firedrill_record::history::calls::{Acceptance, DependencyCall, Value, value_of};
use firedrill_record::history::{Operation, Stage, Time};

/// A dependency ignores a call whose key it has accepted before, whatever its values are.
fn writes<'a>(facts: &Facts<'a>) -> Vec<Write<'a>> {
    let mut keys = HashSet::new();
    let mut calls = HashMap::<&Value, Vec<_>>::new();
    for call in facts.calls.iter().filter(|call| call.acceptance != Acceptance::No) {
        let key = if facts.check.idempotency_key.is_some() { call.key } else { None };
        if key.is_none_or(|key| !keys.contains(&key)) {
            call.values.iter().for_each(|value| calls.entry(value).or_default().push(*call));
        }
        if call.acceptance == Acceptance::Yes {
            keys.extend(key);
        }
    }
    let load =
        facts.run.record.operations.iter().filter(|operation| operation.stage == Stage::Load);
    let write = |operation: &'a Operation| {
        Some(Write {
            operation,
            calls: calls.remove(&value_of(&operation.call)?).unwrap_or_default(),
        })
    };
    load.filter_map(write).collect()
}

/// When the call for an acknowledged write is due. A fault during the wait starts it again at its heal.
fn deadline(facts: &Facts, acknowledged: Time) -> Time {
    let record = &facts.run.record;
    let within = facts.check.within();
    let start = last_active(record, acknowledged)
        .map_or(acknowledged, |window| window.end().min(facts.ended));
    let extend = |due: Time, window: Window| {
        if (acknowledged..due).contains(&window.injected.issued) {
            due.max(window.end().min(facts.ended) + within)
        } else {
            due
        }
    };
    Window::all(record).fold(start + within, extend)
}

/// The acknowledged writes that certainly lack their call, and why another one may.
fn losses<'a, 'w>(facts: &Facts, writes: &'w [Write<'a>]) -> (Vec<&'w Write<'a>>, Option<Doubt>) {
    let mut lost = vec![];
    let mut first_doubt = None;
    // Each connection that firedrill has reset to see its calls can cost one.
    let mut excused = facts.run.calls.resets(&facts.check.to, Time::ZERO, facts.load.started_at);
    for write in writes.iter().filter(|write| write.operation.outcome.is_ok()) {
        let from = write.operation.invoked;
        let due = deadline(facts, write.operation.returned.unwrap_or(facts.ended));
        if write.accepted().any(|call| call.at <= due) {
            continue;
        } else if from < facts.load.first_fault && excused > 0 {
            excused -= 1;
            continue;
        }
        let missed = |reason: &str| (Code::CallsMissed, reason.into());
        let doubt = facts
            .doubt(from, due)
            .or_else(|| {
                write.calls.iter().any(|call| call.at <= due).then(|| missed(text::UNANSWERED))
            })
            .or_else(|| (facts.ended < due).then(|| (Code::TooShort, text::ENDED_EARLY.into())))
            .or_else(|| partial(facts.between(from, due)));
        lost.extend(doubt.is_none().then_some(write));
        first_doubt = first_doubt.or(doubt);
    }
    (lost, first_doubt)
}

fn partial(calls: &[&DependencyCall]) -> Option<Doubt> {
    calls.iter().any(|call| call.is_partial).then(|| (Code::CallsUnreadable, text::PARTIAL.into()))
}

/// Why a write may have had more calls than the record shows.
fn hidden_duplicates(facts: &Facts, writes: &[Write]) -> Option<Doubt> {
    let unanswered =
        writes.iter().any(|write| write.at_most(facts.check.idempotency_key.is_some()) > 1);
    let accepted = facts.calls.iter().filter(|call| call.acceptance == Acceptance::Yes);
    let last = accepted.flat_map(|call| call.values.iter().map(move |value| (value, call)));
    let has_lost_answers =
        last.into_iter().collect::<HashMap<_, _>>().values().any(|call| call.has_lost_answer());
    let is_short = Window::all(&facts.run.record)
        .any(|window| facts.ended.since(window.end()) < facts.check.observation(has_lost_answers));
    let is_recent = |write: &Write| facts.ended < write.operation.invoked + facts.check.within();
    let is_short = is_short || writes.iter().any(is_recent);
    facts
        .doubt(facts.load.started_at, facts.ended)
        .or_else(|| unanswered.then(|| (Code::CallsMissed, text::UNANSWERED.into())))
        .or_else(|| is_short.then(|| (Code::TooShort, text::ENDED_EARLY.into())))
        .or_else(|| partial(&facts.calls))
        .or_else(|| repeated_in_call(facts))
}

/// A call may have a value several times, as in a title and a text. The steady state shows how often.
fn repeated_in_call(facts: &Facts) -> Option<Doubt> {
    let most_copies = |from, to| {
        let calls = facts.between(from, to).iter();
        let calls =
            calls.filter(|call| call.acceptance == Acceptance::Yes && !call.values.is_empty());
        calls.map(|call| (call.marks as usize).div_ceil(call.values.len())).max()
    };
    let steady = most_copies(Time::ZERO, facts.load.first_fault)?;
    (most_copies(facts.load.first_fault, facts.ended)? > steady)
        .then(|| (Code::CallsUnreadable, text::REPEATED_IN_CALL.into()))
}

/// Why the faults would not have shown a violation.
fn missing_witness(facts: &Facts, acknowledged: usize) -> Option<Doubt> {
    let mut own = CallFault::all(facts.run);
    own.retain(|fault| fault.to == facts.check.to);
    // A refused call without a value, such as a login, can block the calls for writes.
    let has_met_write = |fault: &CallFault| {
        let of_write = |call: &DependencyCall| !call.values.is_empty() && facts.check.selects(call);
        let heal = fault.window.fault.healed.as_ref().map_or(facts.ended, |heal| heal.issued);
        let during = facts.between(fault.window.injected.effective, heal);
        let is_blocked = !during.iter().any(|call| of_write(call) && call.answer.is_success());
        fault
            .matched()
            .any(|call| of_write(call) || is_blocked && call.acceptance == Acceptance::No)
    };
    let is_spared = !own.is_empty() && !own.iter().any(has_met_write);
    let unmet = Window::first_without_witness(facts.load).map(describe::no_witness);
    let reason = unmet
        .or((acknowledged == 0).then(|| text::NO_WRITE.into()))
        .or(is_spared.then(|| text::SPARED.into()));
    reason.map(|reason| (Code::NoWitness, reason))
}

pub(super) fn judge(facts: &Facts, guarantee: DeliveryGuarantee) -> Measurement {
    if facts.calls.iter().all(|call| call.values.is_empty()) {
        return Measurement::new(
            Code::CallsUnreadable,
            text::no_values(&facts.check.to, facts.calls.len()),
        );
    }
    let writes = writes(facts);
    let record = &facts.run.record;
    let acknowledged = writes.iter().filter(|write| write.operation.outcome.is_ok()).count();
    let (mut lost, mut doubt) = losses(facts, &writes);
    let mut repeated: Vec<_> = writes.iter().filter(|write| write.accepted().count() > 1).collect();
    // A call with another content is a repetition only if the caller had a reason for one.
    let has_several = facts.can_have_several_calls();
    let candidates = repeated.len();
    repeated.retain(|write| {
        let contents: HashSet<_> = write.accepted().map(|call| call.hash).collect();
        contents.len() < write.accepted().count()
            || !has_several && write.accepted().any(|call| call.has_lost_answer())
    });
    let is_open =
        has_several || repeated.len() < candidates && guarantee != DeliveryGuarantee::AtLeastOnce;
    let figures =
        [("writes", acknowledged), ("lost_calls", lost.len()), ("duplicate_calls", repeated.len())];
    let summary = text::guarantee(facts, &writes, &lost, &repeated);
    match guarantee {
        DeliveryGuarantee::AtLeastOnce => repeated.clear(),
        DeliveryGuarantee::AtMostOnce => {
            (lost, doubt) = (vec![], hidden_duplicates(facts, &writes))
        }
        DeliveryGuarantee::ExactlyOnce => {
            doubt = doubt.or_else(|| hidden_duplicates(facts, &writes))
        }
    }
    let doubt = is_open.then(|| (Code::CallsUnreadable, text::SEVERAL_CALLS.into())).or(doubt);
    let code = if lost.is_empty() { Code::DuplicateCall } else { Code::LostCall };
    let violations = [lost, repeated].concat();
    let doubt = doubt.or_else(|| missing_witness(facts, acknowledged));
    let shown = || violations.iter().take(text::EXAMPLES_MAX);
    let fault = shown().find_map(|write| {
        describe::overlapping(
            record,
            write.operation.invoked,
            write.calls.last().map_or(facts.ended, |call| call.ended),
        )
    });
    let measured = conclude(violations.len(), code, summary, doubt)
        .during(fault)
        .with_evidence(shown().map(|write| text::example(record, write)));
    figures
        .into_iter()
        .fold(measured, |measured, (name, count)| measured.with_figure(name, count as f64))
}
