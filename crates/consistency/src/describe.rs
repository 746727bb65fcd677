//! Describes operations for reports: process, time, call, outcome, and the fault that was active.

use std::time::Duration;

use super::explanation::{self, Explanation, timeline};
use super::names::{NamedRecord, Names};
use super::objects::Object;
use firedrill_record::history::{
    Call, FaultSpan, LoadClock, Operation, Outcome, Record, Reply, Stage, Step, Time,
};

/// The maximum number of operations listed. The others are only counted.
const MAX_LISTED: usize = 24;

/// Describes operations in order of invocation, one per line. A fault is described in full where it first occurs.
pub fn operations<'a>(
    record: impl Into<NamedRecord<'a>>,
    operations: impl IntoIterator<Item = &'a Operation>,
) -> Vec<String> {
    sorted_lines(record.into(), operations.into_iter().collect())
}

fn sorted_lines(
    NamedRecord { record, names }: NamedRecord<'_>,
    mut all: Vec<&Operation>,
) -> Vec<String> {
    all.sort_by_key(|o| (o.invoked, o.id));
    all.dedup_by_key(|o| o.id);
    let hidden = all.len().saturating_sub(MAX_LISTED);
    let use_fine_unit = is_within_millisecond(&all[..all.len() - hidden]);
    let mut last_fault = None;
    let mut lines = vec![];
    for o in all.iter().take(MAX_LISTED) {
        let fault = during(record, o);
        let is_fault_known = fault.is_some() && fault.map(|f| f.id) == last_fault;
        lines.push(line(record.clock(), o, fault, is_fault_known, use_fine_unit, names));
        last_fault = fault.map(|f| f.id).or(last_fault);
    }
    if hidden > 0 {
        lines.push(format!("... and {hidden} more"));
    }
    lines
}

/// Describes one operation: `12.345 s .. 12.350 s  process 3 via n2  write k5 = 42: ok  (during fault 1: kill n1)`.
pub fn operation<'a>(record: impl Into<NamedRecord<'a>>, o: &Operation) -> String {
    let NamedRecord { record, names } = record.into();
    line(record.clock(), o, during(record, o), false, is_within_millisecond(&[o]), names)
}

/// Whether all times lie within a millisecond, as for in-memory systems or logical timestamps. They then need a finer
/// unit.
fn is_within_millisecond(operations: &[&Operation]) -> bool {
    let ends = operations.iter().flat_map(|o| [Some(o.invoked), o.returned]).flatten();
    let (first, last) = (ends.clone().min(), ends.max());
    first.zip(last).is_some_and(|(first, last)| last.since(first) < Duration::from_millis(1))
}

fn line(
    clock: LoadClock,
    o: &Operation,
    fault: Option<&FaultSpan>,
    is_fault_known: bool,
    use_fine_unit: bool,
    names: &Names,
) -> String {
    let at =
        |time: Time| if use_fine_unit { explanation::instant(time.0) } else { clock.exactly(time) };
    let returned = o.returned.map_or("never".into(), at);
    let mut text = format!("{} .. {returned}  process {}", at(o.invoked), o.process);
    match (o.stage, &o.node) {
        (Stage::Replica, Some(node)) => text += &format!(" (replica of {node})"),
        (_, Some(node)) => text += &format!(" via {node}"),
        _ => {}
    }
    text += if o.stage == Stage::Final { " (final read)" } else { "" };
    text += &format!("  {}: {}", call(&o.call, names), outcome(&o.outcome, names));
    match fault {
        Some(fault) if is_fault_known => text += &format!("  (fault {})", fault.number()),
        Some(fault) => text += &format!("  (during {})", self::fault(fault)),
        None => {}
    }
    text
}

/// Describes a fault with its number: `fault 1: kill n1, n2`.
pub fn fault(fault: &FaultSpan) -> String {
    format!("fault {}: {}", fault.number(), fault.what)
}

/// Returns the first fault that was active during the operation.
pub fn during<'a>(record: &'a Record, o: &Operation) -> Option<&'a FaultSpan> {
    overlapping(record, o.invoked, o.returned.unwrap_or(Time(u64::MAX)))
}

/// Returns the first fault that was active between two times, both included.
pub fn overlapping(record: &Record, from: Time, to: Time) -> Option<&FaultSpan> {
    record.faults.iter().find(|f| {
        let start = f.injected.as_ref().map(|c| c.issued);
        let end = f.healed.as_ref().map_or(Time(u64::MAX), |c| c.effective);
        start.is_some_and(|start| start <= to && end >= from)
    })
}

/// Describes a time relative to the faults: `during fault 1: kill n1`, or `120 ms before fault 1: ...`.
pub fn place(record: &Record, at: Time) -> String {
    if let Some(f) = overlapping(record, at, at) {
        return format!("during {}", fault(f));
    }
    let is_later = |f: &&FaultSpan| f.injected.as_ref().is_some_and(|c| c.issued > at);
    let next =
        record.faults.iter().filter(is_later).min_by_key(|f| f.injected.as_ref().map(|c| c.issued));
    match next.and_then(|f| f.injected.as_ref().map(|c| (f, c.issued.since(at)))) {
        Some((f, before)) => format!("{} before {}", millis(before.as_secs_f64() * 1e3), fault(f)),
        None if record.faults.iter().all(|f| f.injected.is_none()) => {
            "with no fault injected".into()
        }
        None => "after the last fault".into(),
    }
}

/// Explains operations that have no valid order. `calls[i]` is the call of `operations[i]`. Returns `None` if there
/// are too many to draw.
pub fn explain<'a, O: Object>(
    record: impl Into<NamedRecord<'a>>,
    object: &O,
    calls: &[O::Call],
    operations: &[&Operation],
) -> Option<Explanation> {
    let NamedRecord { record, names } = record.into();
    let to_timeline = |o: &&Operation| timeline::Operation {
        process: o.process.into(),
        label: label(o, names),
        invoked: o.invoked.0,
        returned: if o.outcome.is_ok() { o.returned.map(|t| t.0) } else { None },
        line: None,
    };
    let all = operations.iter().map(to_timeline).collect();
    explanation::drawn(object, calls, all, faults(record))
}

/// Returns the faults that took effect, for drawing.
pub fn faults(record: &Record) -> Vec<timeline::Fault> {
    let effective = |f: &FaultSpan| {
        let from = f.injected.as_ref()?.effective.0;
        let to = f.healed.as_ref().map(|healed| healed.effective.0);
        Some(timeline::Fault { name: fault(f), from, to })
    };
    record.faults.iter().filter_map(effective).collect()
}

/// Returns a short label for an operation: `read: 5`, `write 5`.
fn label(o: &Operation, names: &Names) -> String {
    let name = |value: &i64| names.value(*value);
    let found = |what: &str| match &o.outcome {
        Outcome::Ok(Reply::Value(Some(value))) => format!("{what}: {}", name(value)),
        Outcome::Ok(Reply::Value(None)) => format!("{what}: nothing"),
        _ => format!("{what}: ?"),
    };
    match &o.call {
        Call::Read { .. } => found("read"),
        Call::Dequeue { .. } => found("dequeue"),
        Call::Write { value, .. } => format!("write {}", name(value)),
        Call::Enqueue { element, .. } => format!("enqueue {}", name(element)),
        Call::Cas { from, to, .. } => {
            let call = match names.lock_call(*from, *to) {
                Some(call) => call.to_string(),
                None => format!("set {} if {}", name(to), name(from)),
            };
            let was_other = matches!(o.outcome, Outcome::Ok(Reply::Swapped(false)));
            if was_other { call + ": it was not" } else { call }
        }
        call => self::call(call, names),
    }
}

/// Formats milliseconds, or seconds if there is at least one.
pub fn millis(ms: f64) -> String {
    match ms {
        ms if ms > 0.0 && ms < 0.1 => explanation::span((ms * 1e6).round() as u64),
        ms if ms >= 1000.0 => format!("{:.2} s", ms / 1e3),
        ms if ms >= 10.0 => format!("{ms:.0} ms"),
        ms => format!("{ms:.1} ms"),
    }
}

/// Formats a time with the range that its resolution allows: `1.762 s (0 ms to 3.759 s)`.
pub fn range(time: std::time::Duration, resolution: std::time::Duration) -> String {
    let format = |time: std::time::Duration| {
        if time.is_zero() { "0 ms".into() } else { millis(time.as_secs_f64() * 1e3) }
    };
    let least = format(time.saturating_sub(resolution));
    let most = format(time + resolution);
    if least == most { format(time) } else { format!("{} ({least} to {most})", format(time)) }
}

/// Formats a count with its noun: `1 write`, `3 writes`.
pub fn count(n: usize, noun: &str) -> String {
    match n {
        1 => format!("1 {noun}"),
        n => format!("{n} {noun}s"),
    }
}

/// The maximum number of violations in a summary.
const MAX_JOINED: usize = 3;

/// Joins the first few sentences with semicolons, and counts the others.
pub fn joined(sentences: impl ExactSizeIterator<Item = String>) -> String {
    let hidden = sentences.len().saturating_sub(MAX_JOINED);
    let more = (hidden > 0).then(|| format!("and {hidden} more"));
    sentences.take(MAX_JOINED).chain(more).collect::<Vec<_>>().join("; ")
}

/// Describes a call: `write k5 = 42`.
pub fn call(call: &Call, names: &Names) -> String {
    let name = |value: &i64| names.value(*value);
    match call {
        Call::Read { key } => format!("read k{key}"),
        Call::Write { key, value } => format!("write k{key} = {}", name(value)),
        Call::Cas { key, from, to } => match names.lock_call(*from, *to) {
            Some(call) => call.into(),
            None => format!("compare-and-set k{key} from {} to {}", name(from), name(to)),
        },
        Call::Add { key, delta } => format!("add {delta} to k{key}"),
        Call::Total { key } => format!("total of k{key}"),
        Call::Insert { key, element } => format!("insert {} into k{key}", name(element)),
        Call::Elements { key } => format!("elements of k{key}"),
        Call::Enqueue { key, element } => format!("enqueue {} into k{key}", name(element)),
        Call::Dequeue { key } => format!("dequeue from k{key}"),
        Call::Append { key, message } => {
            format!("append message {}.{} to k{key}", message.sender, message.sequence)
        }
        Call::ReadLog { key, from } => format!("read log k{key} from {from}"),
        Call::Transfer { from, to, amount } => format!("transfer {amount} from a{from} to a{to}"),
        Call::Balances => "balances".into(),
        Call::Txn { steps } => {
            let steps: Vec<_> = steps
                .iter()
                .map(|s| match s {
                    Step::Append { key, value } => format!("append k{key} {value}"),
                    Step::Read { key } => format!("read k{key}"),
                })
                .collect();
            format!("transaction [{}]", steps.join(", "))
        }
    }
}

fn outcome(outcome: &Outcome, names: &Names) -> String {
    match outcome {
        Outcome::Ok(reply) => self::reply(reply, names),
        Outcome::Fail(reason) => format!("failed ({reason})"),
        Outcome::Unknown(reason) => format!("outcome unknown ({reason})"),
    }
}

/// Says that the write of a value that was read had been reported as failed. Returns `None` if it had not.
pub fn reported_as_failed(write: &Operation, names: &Names) -> Option<String> {
    let Outcome::Fail(reason) = &write.outcome else { return None };
    let call = call(&write.call, names);
    let process = write.process;
    Some(format!("although `{call}` of process {process} was reported as failed ({reason})"))
}

/// Describes a write that was reported as failed.
pub fn failed_write<'a>(record: impl Into<NamedRecord<'a>>, write: &Operation) -> String {
    format!("reported as failed: {}", operation(record, write))
}

/// Describes a reply. Long lists show only their end.
pub fn reply(reply: &Reply, names: &Names) -> String {
    let name = |value: &i64| names.value(*value);
    match reply {
        Reply::Done => "ok".into(),
        Reply::Value(None) => "nothing".into(),
        Reply::Value(Some(v)) => name(v),
        Reply::Values(vs) => tail(vs, name),
        Reply::Swapped(true) if names.are_locks => "ok".into(),
        Reply::Swapped(true) => "swapped".into(),
        Reply::Swapped(false) => "not swapped".into(),
        Reply::Offset(at) => format!("at offset {at}"),
        Reply::Messages(ms) => tail(ms, |m| format!("{}.{}", m.sender, m.sequence)),
        Reply::Balances(b) => {
            let all: Vec<_> = b.iter().map(|(k, v)| format!("a{k}={v}")).collect();
            tail(&all, String::clone)
        }
        Reply::Txn(reads) => {
            let reads: Vec<_> =
                reads.iter().map(|r| r.as_ref().map_or("ok".into(), |vs| tail(vs, name))).collect();
            reads.join(", ")
        }
    }
}

fn tail<T>(items: &[T], format_item: impl Fn(&T) -> String) -> String {
    let skipped = items.len().saturating_sub(12);
    let last_items: Vec<_> = items[skipped..].iter().map(format_item).collect();
    match skipped {
        0 => format!("[{}]", last_items.join(" ")),
        n => format!("[{n} more ... {}]", last_items.join(" ")),
    }
}

/// Follows a time within its limit, if service returned only after the heal of this fault.
pub fn ended_by_heal(healed: &FaultSpan, within: firedrill_text::quantity::Span) -> String {
    format!(
        "; but nothing shows service before firedrill healed fault {}, so the system may never \
         recover by itself: let that fault last longer than {within}, or use `from: heal`",
        healed.number()
    )
}

/// Follows a figure within its limit, if no operation met this fault.
pub fn without_witness(fault: &FaultSpan) -> String {
    format!("; but {}", no_witness(fault))
}

/// Says that no operation met a fault.
pub fn no_witness(fault: &FaultSpan) -> String {
    format!("no operation met fault {}: raise `rate`, or let the fault last longer", fault.number())
}

#[cfg(test)]
mod tests {
    use super::*;
    use firedrill_testkit::records::{add, done, kill, ms, record};

    #[test]
    fn times_within_a_millisecond_use_a_finer_unit() {
        let mut record = record("register");
        add(&mut record, 1, Call::Read { key: 1 }, Time(3), Time(5), done());
        add(&mut record, 1, Call::Read { key: 1 }, Time(7), ms(1500.0), done());
        assert!(operation(&record, &record.operations[0]).starts_with("3 ns .. 5 ns  process 1"));
        let both = operations(&record, &record.operations);
        assert!(both[0].starts_with("0.000 s .. 0.000 s") && both[1].contains(".. 1.500 s"));
        assert_eq!([0.0, 0.000_02, 0.5, 70.0].map(millis), ["0.0 ms", "20 ns", "0.5 ms", "70 ms"]);
    }

    #[test]
    fn fault_is_described_once_and_then_numbered() {
        let mut record = record("register");
        record.faults = vec![kill(0, ms(10.0), ms(20.0)), kill(1, ms(30.0), ms(40.0))];
        for at in [5.0, 11.0, 13.0, 31.0] {
            let call = Call::Write { key: 1, value: at as i64 };
            add(&mut record, 1, call, ms(at), ms(at + 1.0), done());
        }
        let lines = operations(&record, &record.operations);
        let ends =
            [": ok", "  (during fault 1: kill n1)", "  (fault 1)", "  (during fault 2: kill n1)"];
        for (line, end) in lines.iter().zip(ends) {
            assert!(line.ends_with(end), "{line}");
        }
        assert_eq!(lines.len(), ends.len());
    }
}
