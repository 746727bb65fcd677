//! Reads histories of Jepsen's workload `jepsen.tests.kafka`, in EDN or in JSON with the same structure: one vector
//! of operations, or a sequence of them. `:invoke` begins an operation; `:ok`, `:fail` or `:info` of the same
//! process ends it.
//!
//! `:send`, `:poll` and `:txn` contain vectors of `[:send log message]`, with the answer `[:send log [offset
//! message]]`, and of `[:poll]`, with the answer `[:poll {log [[offset message] ..]}]`; offsets may be nil.
//! `:assign` and `:subscribe` list the logs that the process polls next, with `:seek-to-beginning?` from the
//! beginning. `:rebalance-log` lists the logs that were reassigned during the operation. The order of the events is
//! the order in time, and the position of an event is its time.

use std::collections::HashMap;

use foldhash::fast::RandomState;

use super::super::error::ReadError;
use super::super::history::{
    Act, ActKind, Messages, Name, Operation, OperationKind, Outcome, Turn,
};
use crate::foreign::LineError;
use crate::foreign::edn::{Edn, Reader};

/// An operation that has not ended.
struct Open<'a> {
    line: usize,
    invoked: u64,
    event: Edn<'a>,
}

/// Reads a history. Skips processes that are not clients (`:nemesis`).
pub fn read(text: &str) -> Result<Messages, LineError> {
    let mut reader = Reader::new(text)?;
    let mut history = Messages::default();
    let mut open: HashMap<u32, Open, RandomState> = HashMap::default();
    for at in 0.. {
        let line = reader.line();
        let Some(event) = reader.value()? else { break };

        self::event(&mut history, &mut open, event, (line, at))
            .map_err(|error| error.at_line(line))?;
    }
    for (process, invocation) in open {
        let end = operation(process, invocation.line, &invocation, None, Outcome::Info);
        add(&mut history, &invocation.event, None, end)
            .map_err(|error| error.at_line(invocation.line))?;
    }
    history.sort();
    Ok(history)
}

/// Begins or ends an operation.
fn event<'a>(
    history: &mut Messages,
    open: &mut HashMap<u32, Open<'a>, RandomState>,
    event: Edn<'a>,
    (line, at): (usize, u64),
) -> Result<(), ReadError> {
    let Some(process) = process(&event)? else { return Ok(()) };
    let outcome = match event.get("type").and_then(Edn::word) {
        Some("invoke") => {
            let before = open.insert(process, Open { line, invoked: at, event });
            return match before.map(|before| before.line) {
                None => Ok(()),
                Some(line) => Err(ReadError::InvocationOverlaps { process, line }),
            };
        }
        Some("ok") => Outcome::Ok,
        Some("fail") => Outcome::Fail,
        Some("info") => Outcome::Info,
        _ => return Err(ReadError::InvalidEventType),
    };
    let Some(invocation) = open.remove(&process) else {
        return Err(ReadError::CompletionWithoutInvocation { process });
    };
    let end = operation(process, line, &invocation, Some(at), outcome);
    add(history, &invocation.event, Some(&event), end)
}

fn operation(
    process: u32,
    line: usize,
    invocation: &Open,
    completion: Option<u64>,
    outcome: Outcome,
) -> Operation {
    let line = line as u32;
    let invoked = invocation.invoked;
    let returned = if outcome == Outcome::Info { None } else { completion };
    let does = OperationKind::Messages;
    Operation { process, line, invoked, returned, outcome, does, from: 0, to: 0 }
}

/// Returns `None` if the process is not a client.
fn process(event: &Edn) -> Result<Option<u32>, ReadError> {
    match event.get("process") {
        Some(Edn::Int(n)) => match u32::try_from(*n) {
            Ok(process) => Ok(Some(process)),
            Err(_) => Err(ReadError::InvalidProcess),
        },
        Some(_) => Ok(None),
        None => Err(ReadError::MissingProcess),
    }
}

/// Adds an operation from its two events.
fn add(
    history: &mut Messages,
    invocation: &Edn,
    completion: Option<&Edn>,
    mut operation: Operation,
) -> Result<(), ReadError> {
    let answer =
        completion.and_then(|event| event.get("value")).filter(|value| **value != Edn::Nil);
    let value = answer.or_else(|| invocation.get("value"));
    let all = || value.and_then(Edn::seq).unwrap_or_default();
    let f = invocation.get("f").and_then(Edn::word).unwrap_or_default();
    match f {
        "send" | "poll" | "txn" => {
            let log = completion.and_then(|event| event.get("rebalance-log")).and_then(Edn::seq);
            for keys in log.into_iter().flatten().filter_map(|event| event.get("keys")) {
                turns(history, keys.seq().unwrap_or_default())?;
            }
            all().iter().try_for_each(|step| self::step(history, step))?;
        }
        "assign" | "subscribe" => {
            turns(history, all())?;
            let restart = invocation.get("seek-to-beginning?") == Some(&Edn::Bool(true));
            operation.does = OperationKind::Turns(match (restart, f) {
                (true, _) => Turn::Restart,
                (_, "assign") => Turn::Assign,
                _ => Turn::Subscribe,
            });
        }
        "crash" => operation.does = OperationKind::Turns(Turn::Restart),
        "debug-topic-partitions" => {}
        other => return Err(ReadError::UnknownFunction { f: other.into() }),
    }
    history.end(operation);
    Ok(())
}

fn turns(history: &mut Messages, keys: &[Edn]) -> Result<(), ReadError> {
    for key in keys {
        let key = self::key(history, key)?;
        history.push(Act { key, what: ActKind::Turn, value: 0, offset: None });
    }
    Ok(())
}

/// Reads `[:send log message]`, `[:send log [offset message]]`, `[:poll]` or `[:poll {log [[offset message] ..]}]`.
fn step(history: &mut Messages, step: &Edn) -> Result<(), ReadError> {
    let parts = step.seq().unwrap_or_default();
    let f = parts.first().and_then(Edn::word);
    match (f, parts) {
        (Some("send"), [_, key, sent]) => {
            let key = self::key(history, key)?;
            let (offset, value) = match sent.seq() {
                Some(_) => pair(history, sent)?,
                None => (None, value(history, sent)?),
            };
            history.push(Act { key, what: ActKind::Send, value, offset });
        }
        (Some("poll"), [_, Edn::Map(logs)]) => {
            for (key, pairs) in logs {
                let key = self::key(history, key)?;
                for read in pairs.seq().ok_or(ReadError::InvalidPollAnswer)? {
                    let (offset, value) = pair(history, read)?;
                    history.push(Act { key, what: ActKind::Read, value, offset });
                }
            }
        }
        (Some("poll"), _) => {}
        _ => return Err(ReadError::InvalidStep),
    }
    Ok(())
}

fn pair(history: &mut Messages, pair: &Edn) -> Result<(Option<u64>, i64), ReadError> {
    let Some([offset, value]) = pair.seq() else {
        return Err(ReadError::InvalidPair);
    };
    let offset = match offset {
        Edn::Nil => None,
        Edn::Int(n) => Some(u64::try_from(*n).map_err(|_| ReadError::NegativeOffset)?),
        _ => return Err(ReadError::InvalidOffset),
    };
    Ok((offset, self::value(history, value)?))
}

/// In JSON, the keys of maps are strings, even if they are numbers.
fn key(history: &mut Messages, key: &Edn) -> Result<u32, ReadError> {
    let name = match key {
        Edn::Text(text) => text.parse().map_or(Name::Text(text), Name::Number),
        other => name(other)?,
    };
    Ok(history.intern_key(name))
}

fn value(history: &mut Messages, value: &Edn) -> Result<i64, ReadError> {
    Ok(history.intern_value(name(value)?))
}

fn name<'a>(value: &Edn<'a>) -> Result<Name<'a>, ReadError> {
    Ok(match value {
        Edn::Int(number) => Name::Number(*number),
        Edn::Other(text) | Edn::Keyword(text) | Edn::Text(text) => Name::Text(text),
        Edn::Nil => Name::Text("nil"),
        Edn::Bool(true) => Name::Text("true"),
        Edn::Bool(false) => Name::Text("false"),
        Edn::Seq(_) | Edn::Map(_) => return Err(ReadError::InvalidName),
    })
}
