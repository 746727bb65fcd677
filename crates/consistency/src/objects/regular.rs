//! Converts histories of sets and counters for checks that require less than linearizability. Each read must contain
//! everything that was done before it, and nothing that started after it (like Lamport's regular registers; Jepsen's
//! checks `counter` and `set-full`, the latter with `:linearizable? true`, which also requires that elements remain
//! once they were read).

use super::Op;
use super::error::RegularError;
use super::models::{CounterCall, SetCall};
use super::recorded::{Failed, History, Recorded};
use crate::foreign::Foreign;
use firedrill_record::history::{Call, Key, Operation, Outcome, Process, Reply, Time};

/// The operations of all objects.
///
/// # Errors
///
/// Fails if these checks do not support an operation.
pub fn operations(recorded: &[Recorded]) -> Result<Foreign, String> {
    convert_all(recorded).map_err(|error| error.to_string())
}

fn convert_all(recorded: &[Recorded]) -> Result<Foreign, RegularError> {
    let mut all = Foreign::default();
    for (one, key) in recorded.iter().zip(0..) {
        all.keys.push(one.key.clone().unwrap_or_else(|| "nil".into()));
        all.values = one.names.to_vec();
        match &one.history {
            History::Set(ops) => {
                all.operations.extend(calls(one, ops, key, set)?);
                all.operations.extend(one.failed.iter().map(|failed| insertion(key, failed)));
            }
            History::Counter(_, ops) => all.operations.extend(calls(one, ops, key, counter)?),
            other => return Err(RegularError::UnsupportedObject { kind: other.kind() }),
        }
    }
    Ok(all)
}

/// A call and its reply, if the checks support it.
type Converted = Option<(Call, Reply)>;

/// Converts a position to a time, one millisecond each.
fn position_to_time(place: u64) -> Time {
    Time(place.saturating_mul(1_000_000))
}

fn calls<C>(
    one: &Recorded,
    ops: &[Op<C>],
    key: Key,
    convert: impl Fn(Key, &C) -> Converted,
) -> Result<Vec<Operation>, RegularError> {
    let converted = ops.iter().zip(&one.sources).map(|(op, source)| {
        let Some((call, reply)) = convert(key, &op.call) else {
            return Err(RegularError::UnsupportedOperation { line: source.line });
        };
        let outcome = match op.returned {
            Some(_) => Outcome::Ok(reply),
            None => Outcome::Unknown("its outcome is unknown".into()),
        };
        let process = Process::try_from(source.process).unwrap_or(Process::MAX);
        Ok(Operation::new(
            process,
            call,
            position_to_time(op.invoked),
            op.returned.map(position_to_time),
            outcome,
        ))
    });
    converted.collect()
}

/// An insertion that was reported as failed.
fn insertion(key: Key, failed: &Failed) -> Operation {
    let process = Process::try_from(failed.source.process).unwrap_or(Process::MAX);
    let [invoked, returned] = failed.span.map(|place| place.map(position_to_time));
    let call = Call::Insert { key, element: failed.value.1 };
    let outcome = Outcome::Fail("it failed".into());
    Operation::new(process, call, invoked.unwrap_or_default(), returned, outcome)
}

fn set(key: Key, call: &SetCall) -> Converted {
    match call {
        SetCall::Add(element, None) => Some((Call::Insert { key, element: *element }, Reply::Done)),
        SetCall::All(all) => Some((Call::Elements { key }, Reply::Values(all.clone()))),
        _ => None,
    }
}

fn counter(key: Key, call: &CounterCall) -> Converted {
    match call {
        CounterCall::Add(delta) => Some((Call::Add { key, delta: *delta }, Reply::Done)),
        CounterCall::Read(sum) => Some((Call::Total { key }, Reply::Value(Some(*sum)))),
        CounterCall::AddAndGet(..) => None,
    }
}
