//! Reads stacks and priority queues with one line for each call and each return, as used by LiMo and others: `[2]
//! call push(7)`, `[2] return`, `[3] call pop`, `[3] return 7`. If there was nothing to take, the return is
//! `return`, `return e` or `return empty`. The call of a take may already contain its result. The order of the lines
//! is the order in time. `# @object` names the object; otherwise, the names of the calls determine it. A call
//! without a return has an unknown outcome.

use std::collections::HashMap;
use std::io::BufRead;

use super::{Found, History, LineError, Names, Priority, ReadError, Recorded, lines};
use crate::objects::Op;
use crate::objects::models::ContainerCall::{self, Peek, Put, Take};
use crate::objects::recorded::Source;

/// Whether a line starts with a call, without its opening bracket.
pub(super) fn starts_call(rest: &str) -> bool {
    rest.split_once(']').is_some_and(|(process_text, rest)| {
        process_text.trim().parse::<u64>().is_ok() && rest.trim_start().starts_with("call")
    })
}

/// Reads a history in this format.
pub(super) fn read(text: impl BufRead) -> Result<Recorded, LineError> {
    let mut ops = vec![];
    let mut sources = vec![];
    let mut open: HashMap<u64, usize> = HashMap::new();
    let mut names = Names::default();
    let mut object = None::<History>;
    lines(text, |line, content| {
        if let Some(comment) = content.strip_prefix('#') {
            if let Some(name) = comment.trim().strip_prefix("@object") {
                object = Some(object_named(name.trim())?);
            }
            return Ok(());
        }
        let parts = content.strip_prefix('[').and_then(|rest| rest.split_once(']'));
        let parts = parts.and_then(|(process_text, rest)| {
            Some((process_text.trim().parse().ok()?, rest.trim()))
        });

        let (process, rest): (u64, &str) = parts.ok_or(ReadError::NotCallOrReturn)?;
        if let Some(call) = rest.strip_prefix("call ") {
            if open.insert(process, ops.len()).is_some() {
                return Err(ReadError::CallOverlaps { process });
            }
            let (name, argument) = split(call);
            let argument = argument.map(|text| names.word(text));
            let (call, implied_object) = parse_call(name, argument)?;
            object = object.take().or(implied_object);
            ops.push(Op { call, invoked: line as u64, returned: None });
            sources.push(Source { process, line });
        } else if let Some(found) = rest.strip_prefix("return") {
            let started = open.remove(&process).and_then(|started| ops.get_mut(started));
            let op: &mut Op<ContainerCall> =
                started.ok_or(ReadError::ReturnWithoutCall { process })?;
            op.returned = Some(line as u64);
            let found = match found.trim() {
                "" if matches!(op.call, Take(Found::Value(_)) | Peek(Found::Value(_))) => None,
                "" | "e" | "empty" => Some(Found::Nothing),
                value => Some(Found::Value(names.word(value))),
            };
            match (&mut op.call, found) {
                (Take(result) | Peek(result), Some(found)) => {
                    if matches!((&result, found), (Found::Value(a), Found::Value(b)) if *a != b) {
                        return Err(ReadError::ReturnContradictsCall);
                    }
                    *result = found;
                }
                (Put(_), _) | (_, None) => {}
            }
        } else {
            return Err(ReadError::NotCallOrReturn);
        }
        Ok(())
    })?;
    let history = match object {
        Some(History::Priority(queue, _)) => History::Priority(queue, ops),
        _ => History::Stack(ops),
    };
    Ok(Recorded { names: names.names.into(), ..Recorded::new(history, sources) })
}

fn object_named(object: &str) -> Result<History, ReadError> {
    match object {
        "atomic-stack" => Ok(History::Stack(vec![])),
        "atomic-priority-queue" | "atomic-priorityqueue" => {
            Ok(History::Priority(Priority::default(), vec![]))
        }
        other => Err(ReadError::UnknownObject { name: other.into() }),
    }
}

/// The name, and the argument in parentheses or after a space.
fn split(call: &str) -> (&str, Option<&str>) {
    let (name, rest) = match (call.split_once('('), call.split_once(char::is_whitespace)) {
        (Some((name, rest)), _) => (name, rest.trim_end().strip_suffix(')').unwrap_or(rest)),
        (None, Some((name, rest))) => (name, rest),
        (None, None) => (call, ""),
    };
    (name.trim(), Some(rest.trim()).filter(|argument| !argument.is_empty()))
}

/// The call, and the object if the name belongs to only one.
pub(super) fn parse_call(
    name: &str,
    argument: Option<i64>,
) -> Result<(ContainerCall, Option<History>), ReadError> {
    let found = argument.map_or(Found::Unknown, Found::Value);
    let stack = || Some(History::Stack(vec![]));
    let queue = || Some(History::Priority(Priority::default(), vec![]));
    let put = || argument.map(Put).ok_or_else(|| ReadError::PutWithoutValue { name: name.into() });
    Ok(match name {
        "push" => (put()?, stack()),
        "insert" => (put()?, queue()),
        "add" | "put" => (put()?, None),
        "pop" => (Take(found), stack()),
        "poll" => (Take(found), queue()),
        "remove" | "take" => (Take(found), None),
        "peek" => (Peek(found), None),
        "top" => (Peek(found), stack()),
        _ => return Err(ReadError::UnknownCall { name: name.into() }),
    })
}
