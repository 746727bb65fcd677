//! Reads histories with one operation per line, after a line that names the object. There are two variants: `push 1
//! 3 7` (fastlin: call, value, times of call and return) and `0 3 7 PUSH 1` (fptlin: client, times of call and
//! return, call, values). -1 is the result if nothing was found. In priority queues, the largest value comes first.
//! All operations are complete. An operation that returns at the time of another one's call precedes it, so returns
//! are stored one unit earlier.

use std::io::BufRead;

use super::{Found, History, LineError, Priority, ReadError, Recorded, at_line, lines};
use crate::objects::Op;
use crate::objects::models::{ContainerCall, RmwCall, SemaphoreCall, SetCall};
use crate::objects::recorded::Source;

/// The object that a line names.
pub(super) fn object(line: &str) -> Option<History> {
    Some(match line.strip_prefix('#')?.trim().to_ascii_lowercase().as_str() {
        "stack" => History::Stack(vec![]),
        "queue" => History::Queue(vec![]),
        "priorityqueue" => History::Priority(Priority::default(), vec![]),
        "set" => History::Set(vec![]),
        "semaphore" => History::Semaphore(Default::default(), vec![]),
        "rmw" => History::Rmw(Default::default(), vec![]),
        _ => return None,
    })
}

/// Reads a history in this format.
pub(super) fn read(text: impl BufRead) -> Result<Recorded, LineError> {
    let mut history = None::<History>;
    let mut sources = vec![];
    lines(text, |line, content| {
        if content.starts_with('#') {
            match (object(content), &history) {
                (Some(_), Some(_)) => return Err(ReadError::ObjectNamedTwice),
                (named, None) => history = named,
                (None, Some(_)) => {}
            }
            return Ok(());
        }
        let Some(history) = &mut history else {
            return Err(ReadError::OperationBeforeObject);
        };
        let fields: Vec<&str> = content.split_whitespace().collect();
        let (process, invoked, returned, name, values) = match fields.as_slice() {
            [client, rest @ ..] if client.parse::<u64>().is_ok() => match rest {
                // An older variant has the interval at the end.
                [name, values @ .., from, to] if name.parse::<u64>().is_err() => {
                    (number(client)?, number(from)?, number(to)?, *name, values)
                }
                [from, to, name, values @ ..] => {
                    (number(client)?, number(from)?, number(to)?, *name, values)
                }
                _ => return Err(ReadError::IncompleteClientInterval),
            },
            [name, values @ .., from, to] => {
                (sources.len() as u64, number(from)?, number(to)?, *name, values)
            }
            _ => return Err(ReadError::IncompleteInterval),
        };
        if returned < invoked {
            return Err(ReadError::ReturnBeforeCall { invoked, returned });
        }
        let values = values.iter().copied().map(integer).collect::<Result<Vec<_>, _>>()?;
        let name = name.to_ascii_lowercase();
        let name = name.as_str();
        let returned = Some(returned.saturating_sub(1).max(invoked));
        match history {
            History::Stack(ops) => {
                let call = container(name, &values, "push", "pop")?;
                ops.push(Op { call, invoked, returned });
            }
            History::Queue(ops) => {
                let name = match name {
                    "enqueue" => "enq",
                    "dequeue" => "deq",
                    name => name,
                };
                let call = container(name, &values, "enq", "deq")?;
                ops.push(Op { call, invoked, returned });
            }
            History::Priority(_, ops) => {
                let call = container(name, &values, "insert", "poll")?;
                ops.push(Op { call, invoked, returned });
            }
            History::Set(ops) => ops.push(Op { call: set(name, &values)?, invoked, returned }),
            History::Semaphore(_, ops) => {
                ops.push(Op { call: semaphore(name, &values)?, invoked, returned });
            }
            History::Rmw(_, ops) => ops.push(Op { call: rmw(name, &values)?, invoked, returned }),
            _ => return Err(ReadError::ObjectWithoutIntervals),
        }
        sources.push(Source { process, line });
        Ok(())
    })?;
    match history {
        Some(history) => Ok(Recorded { later: 1, ..Recorded::new(history, sources) }),
        None => Err(at_line(1, ReadError::NoObject)),
    }
}

fn number(field: &str) -> Result<u64, ReadError> {
    field.parse().map_err(|_| ReadError::NotUnsigned { field: field.into() })
}

fn integer(field: &str) -> Result<i64, ReadError> {
    field.parse().map_err(|_| ReadError::NotInteger { field: field.into() })
}

fn unknown<T>(name: &str, known: &'static str) -> Result<T, ReadError> {
    Err(ReadError::UnknownIntervalCall { name: name.into(), known })
}

fn container(
    name: &str,
    values: &[i64],
    put: &'static str,
    take: &'static str,
) -> Result<ContainerCall, ReadError> {
    let found = |value| if value == -1 { Found::Nothing } else { Found::Value(value) };
    match values {
        [-1] if name == put => Err(ReadError::PutOfReservedValue),
        [value] if name == put => Ok(ContainerCall::Put(*value)),
        [value] if name == take => Ok(ContainerCall::Take(found(*value))),
        [value] if name == "peek" => Ok(ContainerCall::Peek(found(*value))),
        _ => Err(ReadError::UnknownContainerCall { name: name.into(), put, take }),
    }
}

fn set(name: &str, values: &[i64]) -> Result<SetCall, ReadError> {
    match (name, values) {
        ("insert", [element, new @ (0 | 1)]) => Ok(SetCall::Add(*element, Some(*new == 1))),
        ("remove", [element, new @ (0 | 1)]) => Ok(SetCall::Remove(*element, Some(*new == 1))),
        ("contains", [element, is_in @ (0 | 1)]) => Ok(SetCall::Contains(*element, *is_in == 1)),
        // The notation of fastlin.
        ("insert" | "add", [element]) => Ok(SetCall::Add(*element, Some(true))),
        ("remove", [element]) => Ok(SetCall::Remove(*element, Some(true))),
        ("contains_true", [element]) => Ok(SetCall::Contains(*element, true)),
        ("contains_false", [element]) => Ok(SetCall::Contains(*element, false)),
        _ => unknown(name, "insert, remove, contains, each with an element and 0 or 1"),
    }
}

fn semaphore(name: &str, values: &[i64]) -> Result<SemaphoreCall, ReadError> {
    match (name, values) {
        ("incr", [1]) => Ok(SemaphoreCall::Up),
        ("decr", [1]) => Ok(SemaphoreCall::Down(Some(true))),
        // Either call fails if and only if no permit is available.
        ("incr" | "decr", [0]) => Ok(SemaphoreCall::Down(Some(false))),
        _ => unknown(name, "incr and decr, each with 0 or 1"),
    }
}

fn rmw(name: &str, values: &[i64]) -> Result<RmwCall, ReadError> {
    match (name, values) {
        ("read_modify_write" | "rmw", [found, after]) => {
            Ok(RmwCall::ReadModifyWrite(*found, *after))
        }
        ("read", [found]) => Ok(RmwCall::Read(*found)),
        ("write", [value]) => Ok(RmwCall::Write(*value)),
        _ => unknown(name, "read_modify_write FOUND AFTER, read FOUND, write VALUE"),
    }
}
