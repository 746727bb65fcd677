//! The evidence that a check of data needs to pass a drill. Reads of objects that were never written agree with every
//! model, and so do writes that no read follows.

mod counters;
mod queues;
#[cfg(test)]
mod tests;
mod text;

use std::collections::BTreeMap;

use crate::claims::requirement::{RequiredReads, Subject};
use crate::operations::{client_operations, latest_effect};
use crate::{Code, Measurement};
use firedrill_record::history::{
    Call, FaultSpan, Key, Operation, Outcome, Record, Reply, Stage, Step, Time,
};

/// Replaces the pass of a check of data that has no witnesses. Histories of other tools have no load, and are judged
/// as they are.
pub fn require(subject: Subject, record: &Record, measured: Measurement) -> Measurement {
    let missing = match subject {
        Subject::Data(reads) if measured.evaluation.is_met() && record.load.is_some() => {
            missing(reads, record).or_else(|| hidden_loss(reads, record))
        }
        _ => None,
    };
    match missing {
        Some(missing) => Measurement { figures: measured.figures, ..missing },
        None => measured,
    }
}

/// Says why operations of unknown outcome may hide a loss.
fn hidden_loss(required: RequiredReads, record: &Record) -> Option<Measurement> {
    if matches!(required, RequiredReads::CheckSpecific | RequiredReads::WithLosses) {
        return None;
    }
    match record.header.workload.model.as_str() {
        "counter" => counters::fault_without_witness(record).map(|fault| {
            Measurement::new(Code::TooUncertain, text::unknown_additions(fault)).during(Some(fault))
        }),
        "queue" => queues::element_without_witness(record).map(|enqueue| {
            Measurement::new(Code::TooUncertain, text::UNKNOWN_DEQUEUES)
                .with_operations(record, [enqueue])
        }),
        _ => None,
    }
}

/// Says which writes or reads a record lacks. `None`: it has all that are required.
fn missing(required: RequiredReads, record: &Record) -> Option<Measurement> {
    let Some(first_write) = writes(record).map(latest_effect).min() else {
        return Some(Measurement::new(Code::NoSuccess, text::NO_WRITE));
    };
    if required == RequiredReads::CheckSpecific {
        return None;
    }
    let last_read = reads(record).map(|o| o.invoked).max().unwrap_or_default();
    if last_read < first_write {
        return Some(Measurement::new(Code::NotReadAtEnd, text::NO_READ));
    }
    let is_later = |fault: &&FaultSpan| {
        fault.injected.as_ref().is_some_and(|change| change.issued > last_read)
    };
    if let Some(fault) = record.faults.iter().find(is_later) {
        let measured = Measurement::new(Code::NotReadAtEnd, text::no_read_after(fault));
        return Some(measured.during(Some(fault)));
    }
    if required == RequiredReads::EachObject {
        let key = first_unread_object(record)?;
        return Some(
            Measurement::new(Code::NotReadAtEnd, text::unread(key)).about(format!("k{key}")),
        );
    }
    if has_unanswered_final_read(record) {
        return Some(Measurement::new(Code::NotReadAtEnd, text::NO_FINAL_READ));
    }
    None
}

fn writes(record: &Record) -> impl Iterator<Item = &Operation> {
    client_operations(record).filter(|o| has_written(o))
}

fn reads(record: &Record) -> impl Iterator<Item = &Operation> {
    client_operations(record).filter(|o| has_read(o))
}

/// Returns the first counter, set or log that was not read after its last write.
fn first_unread_object(record: &Record) -> Option<Key> {
    let last_writes =
        latest(writes(record).filter_map(|o| Some((object(&o.call)?, latest_effect(o)))));
    let last_reads = latest(reads(record).filter_map(|o| Some((object(&o.call)?, o.invoked))));
    for (key, written_at) in last_writes {
        if last_reads.get(&key).is_none_or(|read_at| *read_at < written_at) {
            return Some(key);
        }
    }
    None
}

/// Whether a final read has not succeeded in any of its attempts.
fn has_unanswered_final_read(record: &Record) -> bool {
    let finals = || client_operations(record).filter(|o| o.stage == Stage::Final);
    let mut answered = BTreeMap::<_, Vec<&Call>>::new();
    for read in finals().filter(|o| o.outcome.is_ok()) {
        answered.entry(object(&read.call)).or_default().push(&read.call);
    }
    let was_answered =
        |call: &Call| answered.get(&object(call)).is_some_and(|all| all.contains(&call));
    finals().any(|o| !o.outcome.is_ok() && !was_answered(&o.call))
}

/// Returns the latest time of each key.
fn latest(times: impl Iterator<Item = (Key, Time)>) -> BTreeMap<Key, Time> {
    let mut latest = BTreeMap::new();
    for (key, at) in times {
        let known = latest.entry(key).or_insert(at);
        *known = at.max(*known);
    }
    latest
}

/// Returns the counter, set or log of a call.
fn object(call: &Call) -> Option<Key> {
    match call {
        Call::Add { key, .. } | Call::Insert { key, .. } | Call::Append { key, .. } => Some(*key),
        Call::Total { key } | Call::Elements { key } | Call::ReadLog { key, .. } => Some(*key),
        _ => None,
    }
}

/// Whether the system acknowledged that it stored something.
fn has_written(o: &Operation) -> bool {
    match (&o.call, &o.outcome) {
        (Call::Dequeue { .. }, _) | (_, Outcome::Ok(Reply::Swapped(false))) => false,
        (call, outcome) => outcome.is_ok() && !call.is_read(),
    }
}

/// Whether the reply reveals stored data.
fn has_read(o: &Operation) -> bool {
    o.outcome.is_ok()
        && match &o.call {
            Call::Txn { steps } => steps.iter().any(|step| matches!(step, Step::Read { .. })),
            Call::Cas { .. } | Call::Dequeue { .. } => true,
            call => call.is_read(),
        }
}
