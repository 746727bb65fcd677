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
    let load = facts.run.operations.iter().filter(|operation| operation.stage == Stage::Load);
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
    let record = &facts.run;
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
        let due = deadline(facts, write.operation.returned.unwrap_or(facts.ended));
        if write.accepted().any(|call| call.at <= due) {
            continue;
        }
        if write.operation.invoked < facts.load.first_fault && excused > 0 {
            excused -= 1;
            continue;
        }
        match doubt_of_loss(facts, write, due) {
            Some(doubt) => first_doubt = first_doubt.or(Some(doubt)),
            None => lost.push(write),
        }
    }
    (lost, first_doubt)
}

/// Why the dependency may have accepted a call for this write in time, although the record shows none.
fn doubt_of_loss(facts: &Facts, write: &Write, due: Time) -> Option<Doubt> {
    let from = write.operation.invoked;
    if let Some(doubt) = facts.doubt(from, due) {
        return Some(doubt);
    }
    if write.calls.iter().any(|call| call.at <= due) {
        return Some((Code::CallsMissed, text::UNANSWERED.into()));
    }
    if facts.ended < due {
        return Some((Code::TooShort, text::ENDED_EARLY.into()));
    }
    partial(facts.between(from, due))
}

fn partial(calls: &[&DependencyCall]) -> Option<Doubt> {
    calls.iter().any(|call| call.is_partial).then(|| (Code::CallsUnreadable, text::PARTIAL.into()))
}

/// Why a write may have had more calls than the record shows.
fn hidden_duplicates(facts: &Facts, writes: &[Write]) -> Option<Doubt> {
    if let Some(doubt) = facts.doubt(facts.load.started_at, facts.ended) {
        return Some(doubt);
    }
    let has_key = facts.check.idempotency_key.is_some();
    if writes.iter().any(|write| write.at_most(has_key) > 1) {
        return Some((Code::CallsMissed, text::UNANSWERED.into()));
    }
    if has_ended_early(facts, writes) {
        return Some((Code::TooShort, text::ENDED_EARLY.into()));
    }
    partial(&facts.calls).or_else(|| repeated_in_call(facts))
}

/// Whether the observation ended so soon after a fault or a write that a repetition may still have followed.
fn has_ended_early(facts: &Facts, writes: &[Write]) -> bool {
    let needed = facts.check.observation(has_lost_answers(facts));
    Window::all(facts.run).any(|window| facts.ended.since(window.end()) < needed)
        || writes.iter().any(|write| facts.ended < write.operation.invoked + facts.check.within())
}

/// Whether the caller missed the answer to the last accepted call for some value, and so has a reason to repeat it.
fn has_lost_answers(facts: &Facts) -> bool {
    let mut last_calls = HashMap::new();
    for call in facts.calls.iter().filter(|call| call.acceptance == Acceptance::Yes) {
        for value in call.values.iter() {
            last_calls.insert(value, *call);
        }
    }
    last_calls.values().any(|call| call.has_lost_answer())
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
    if let Some(fault) = Window::first_without_witness(facts.load) {
        return Some((Code::NoWitness, describe::no_witness(fault)));
    }
    if acknowledged == 0 {
        return Some((Code::NoWitness, text::NO_WRITE.into()));
    }
    let mut faults = CallFault::all(facts.run);
    faults.retain(|fault| fault.to == facts.check.to);
    if !faults.is_empty() && !faults.iter().any(|fault| has_met_write(facts, fault)) {
        return Some((Code::NoWitness, text::SPARED.into()));
    }
    None
}

/// Whether a fault of the dependency has matched the call for a write, or has blocked all such calls.
fn has_met_write(facts: &Facts, fault: &CallFault) -> bool {
    let is_for_write = |call: &DependencyCall| !call.values.is_empty() && facts.check.selects(call);
    let heal = fault.window.fault.healed.as_ref().map_or(facts.ended, |heal| heal.issued);
    let during = facts.between(fault.window.injected.effective, heal);
    // A refused call without a value, such as a login, can block the calls for writes.
    let is_blocked = !during.iter().any(|call| is_for_write(call) && call.answer.is_success());
    fault
        .matched()
        .any(|call| is_for_write(call) || is_blocked && call.acceptance == Acceptance::No)
}

/// Whether the accepted calls for a write include a repetition. `can_have_several`: a write can cause several different
/// calls.
fn is_repeated(write: &Write, can_have_several: bool) -> bool {
    let contents: HashSet<_> = write.accepted().map(|call| call.hash).collect();
    if contents.len() < write.accepted().count() {
        return true;
    }
    // A call with another content is a repetition only if the caller had a reason for one.
    !can_have_several && write.accepted().any(|call| call.has_lost_answer())
}

pub(super) fn judge(facts: &Facts, guarantee: DeliveryGuarantee) -> Measurement {
    if facts.calls.iter().all(|call| call.values.is_empty()) {
        return Measurement::new(
            Code::CallsUnreadable,
            text::no_values(&facts.check.to, facts.calls.len()),
        );
    }
    let forbids_losses = guarantee != DeliveryGuarantee::AtMostOnce;
    let forbids_duplicates = guarantee != DeliveryGuarantee::AtLeastOnce;
    let writes = writes(facts);
    let acknowledged = writes.iter().filter(|write| write.operation.outcome.is_ok()).count();
    let (lost, loss_doubt) = losses(facts, &writes);
    let can_have_several = facts.can_have_several_calls();
    // The writes with several accepted calls. Those of the `ambiguous` ones differ, and may not be repetitions.
    let (repeated, ambiguous): (Vec<&Write>, Vec<&Write>) = writes
        .iter()
        .filter(|write| write.accepted().count() > 1)
        .partition(|write| is_repeated(write, can_have_several));

    let mut violations: Vec<&Write> = vec![];
    if forbids_losses {
        violations.extend(lost.iter().copied());
    }
    if forbids_duplicates {
        violations.extend(repeated.iter().copied());
    }
    let has_forbidden_loss = forbids_losses && !lost.is_empty();
    let code = if has_forbidden_loss { Code::LostCall } else { Code::DuplicateCall };

    let doubt = if can_have_several || forbids_duplicates && !ambiguous.is_empty() {
        Some((Code::CallsUnreadable, text::SEVERAL_CALLS.into()))
    } else if forbids_losses && loss_doubt.is_some() {
        loss_doubt
    } else if forbids_duplicates && let Some(doubt) = hidden_duplicates(facts, &writes) {
        Some(doubt)
    } else {
        missing_witness(facts, acknowledged)
    };

    let record = &facts.run;
    let examples = &violations[..violations.len().min(text::EXAMPLES_MAX)];
    let fault = examples.iter().find_map(|write| {
        let end = write.calls.last().map_or(facts.ended, |call| call.ended);
        describe::overlapping(record, write.operation.invoked, end)
    });
    let summary = text::guarantee(facts, &writes, &lost, &repeated);
    conclude(violations.len(), code, summary, doubt)
        .during(fault)
        .with_evidence(examples.iter().map(|write| text::example(record, write)))
        .with_figure("writes", acknowledged as f64)
        .with_figure("lost_calls", lost.len() as f64)
        .with_figure("duplicate_calls", repeated.len() as f64)
}
