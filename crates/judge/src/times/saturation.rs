//! The best and the worst record that a punctual runner could have made.
//!
//! Latency alone cannot tell a slow runner from a slow system. So `doubts` repeats a failed check of service on the
//! best record, and keeps the failure only if that record fails, too. A runner that stood still has not seen the system
//! in that time, so a pass must also hold on the worst record.

use std::ops::Range;
use std::time::Duration;

use crate::times::intervals::{Intervals, length};
use crate::times::load::{Load, Point, is_unanswered};
use crate::times::stalls::{CATCH_UP, LATE_START, MISSED_START, SHORT_STALL, Saturation};
use firedrill_record::history::{Call, FaultSpan, Operation, Outcome, Record, Reply, Stage, Time};

/// The longest time for which an injection waits after a stall. The heals of the active faults wait, too. Without a
/// limit, a machine that stalls all the time would keep them active for ever.
pub const INJECTION_WAIT_MAX: Duration = Duration::from_secs(5);

/// Returns an operation that replaces a dropped one in a best case.
pub fn instant_success(due: Time) -> Operation {
    Operation::new(0, Call::Read { key: 0 }, due, Some(due), Outcome::Ok(Reply::Done))
}

/// The time from the planned heal of a fault to the actual one, as far as these stalls can have delayed it.
pub fn late_heal(fault: &FaultSpan, stalls: &Intervals) -> Option<Range<Time>> {
    let injected = fault.injected.as_ref()?.effective;
    let healed = fault.healed.as_ref()?.issued;
    stalls.touching(injected, healed).first()?;
    let longest = stalls.within(injected, healed).total() + INJECTION_WAIT_MAX;
    let planned = (injected + fault.planned_for).max(healed - longest);
    Some(planned..healed).filter(|late| length(late) > LATE_START)
}

/// The time of a stall, and that after it in which the system may still have been busy with its burst. That ends when
/// the system works as before for a moment, or until the next injection. A burst is not the cause of an outage that
/// had already begun.
fn with_burst(load: &Load, stall: Range<Time>) -> Range<Time> {
    let latency = |point: &Point| point.returned().since(point.at());
    let before = load.between(stall.start - SHORT_STALL, stall.start - LATE_START);
    let failed = before.iter().filter(|point| !point.is_ok() && !load.has_met_stall(point));
    if 2 * failed.count() > before.len() {
        return stall.start..stall.end + LATE_START;
    }
    let usual = before.iter().filter(|point| !load.has_met_stall(point)).map(latency).max();
    let limit = stall.end + length(&stall) * CATCH_UP;
    let mut end = stall.end;
    for point in load.between(stall.end, limit) {
        if point.at() > (end + SHORT_STALL).min(load.next_fault(end + LATE_START))
            && usual.is_some()
        {
            break;
        } else if !point.is_ok() || Some(latency(point) / 2) > usual {
            end = point.at() + Duration::from_nanos(1);
        }
    }
    stall.start..end
}

/// Whether no operation was answered from before a stall until after it, so that the stall has changed nothing.
fn is_within_hang(load: &Load, stall: &Range<Time>) -> bool {
    let from = stall.start - MISSED_START;
    let was_waiting = !load.between(from, stall.start).is_empty();
    was_waiting && load.next_answer(from).is_some_and(|at| at > stall.end + MISSED_START)
}

/// Returns a record in which each answer that the runner read at the end of a stall came at its start. `None`:
/// the set of stalls is empty.
pub fn without_late_answers(record: &Record, stalls: &Intervals) -> Option<Record> {
    stalls.iter().next()?;
    let mut best = record.clone();
    for operation in best.operations.iter_mut().filter(|o| o.stage == Stage::Load) {
        if let Some(returned) = operation.returned.filter(|_| operation.outcome.is_ok())
            && let Some(stall) = stalls.touching(returned - LATE_START, returned).first()
            && operation.invoked < stall.start
        {
            operation.returned = Some(stall.start);
        }
    }
    Some(best)
}

/// Returns the best record without these stalls: each operation that a burst or a late heal may have harmed succeeds at
/// once. `None`: the set of stalls is empty.
pub fn without_stalls(record: &Record, stalls: &Intervals) -> Option<Record> {
    stalls.iter().next()?;
    let load = Load::from_record(record)?;
    let heals = record.faults.iter().filter_map(|fault| late_heal(fault, stalls));
    let heals = heals.map(|late| late.start..late.end + length(&late) * CATCH_UP);
    let excused: Intervals = stalls
        .iter()
        .filter(|stall| !is_within_hang(&load, stall))
        .map(|stall| with_burst(&load, stall))
        .chain(heals)
        .collect();
    let mut best = record.clone();
    let operations = best.operations.iter_mut().filter(|o| o.stage == Stage::Load);
    for operation in operations.filter(|o| excused.contains(o.intended)) {
        operation.invoked = operation.intended;
        operation.returned = Some(operation.intended);
        operation.outcome = Outcome::Ok(Reply::Done);
    }
    let dropped = best.dropped.extract_if(.., |due| excused.contains(*due));
    best.operations.extend(dropped.map(instant_success));
    Some(best)
}

/// Returns the worst record: the operations that were far too late do not succeed, unless their stall was quiet, and
/// the time after a heal counts from when it was due. `None`: the set of stalls is empty.
pub fn worst_case(load: &Load, stalls: &Intervals) -> Option<Record> {
    let Load { record, quiet, .. } = load;
    let runner = Saturation::from_record(record);
    // An answer that was read late would hide an outage that began in the stall.
    let mut worst = without_late_answers(record, stalls)?;
    let missed =
        worst.operations.extract_if(.., |o| runner.has_missed(o) && !quiet.contains(o.intended));
    worst.dropped.extend(missed.map(|o| o.intended));
    for fault in &mut worst.faults {
        if let Some((late, heal)) = late_heal(fault, stalls).zip(fault.healed.as_mut()) {
            heal.issued = late.start;
        }
    }
    Some(worst)
}

/// Returns the best record: the operations that the runner dropped, and the timeouts that began or ended while it stood
/// still, succeed at once, and the others do not wait for it. `None`: the runner was never saturated, and dropped
/// nothing after a stall.
pub fn best_case(load: &Load) -> Option<Record> {
    let record = load.record;
    let runner = Saturation::from_record(record);
    let stalls = runner.stalls();
    let timeout = record.header.workload.timeout.0;
    // The operations that have waited in a stall keep their workers after it.
    let is_due_to_runner = |due: &Time| {
        runner.at(*due).is_some()
            || !stalls.touching(*due - timeout, *due).is_empty()
            || load.has_met_stall(&Point::Dropped(*due))
    };
    if runner.0.is_empty() && !record.dropped.iter().any(is_due_to_runner) {
        return None;
    }

    let stood_still = |at: Time| runner.at(at).is_some_and(|delay| delay > LATE_START);
    let mut best = record.clone();
    for operation in best.operations.iter_mut().filter(|o| o.stage == Stage::Load) {
        if is_unanswered(load, &Point::Started(operation))
            && (stood_still(operation.invoked) || stood_still(operation.invoked + timeout))
        {
            operation.outcome = Outcome::Ok(Reply::Done);
            operation.returned = Some(operation.invoked);
        }
        if let Some(delay) = runner.at(operation.intended) {
            remove_delay(operation, delay);
        }
    }
    let dropped = best.dropped.extract_if(.., |due| is_due_to_runner(due));
    best.operations.extend(dropped.map(instant_success));
    Some(best)
}

/// Moves an operation to its intended start, and shortens it by the delay that the runner may have added.
fn remove_delay(operation: &mut Operation, delay: Duration) {
    let shift = delay + operation.invoked.since(operation.intended);
    operation.invoked = operation.intended;
    operation.returned = operation.returned.map(|at| (at - shift).max(operation.intended));
}
