//! Reads operations on logs as JSON lines, one operation per line.

use std::io::BufRead;

use serde::Deserialize;
use serde_json::Map;

use super::super::error::ReadError;
use super::super::history::{Act, ActKind, Messages, Name, Operation, OperationKind, Outcome};
use crate::foreign::{LineError, Unused};

/// The names of the fields.
const FIELDS: [&str; 15] = [
    "c", "process", "k", "key", "f", "v", "value", "off", "offset", "from", "vs", "values", "t0",
    "t1", "s",
];

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Line {
    #[serde(alias = "process")]
    c: u32,
    #[serde(default, alias = "key")]
    k: Option<Value>,
    f: String,
    #[serde(default, alias = "value")]
    v: Option<Value>,
    #[serde(default, alias = "offset")]
    off: Option<u64>,
    #[serde(default)]
    from: Option<u64>,
    #[serde(default, alias = "values")]
    vs: Option<Vec<Read>>,
    t0: u64,
    #[serde(default)]
    t1: Option<u64>,
    s: String,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Value {
    Number(i64),
    Text(String),
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Read {
    At((u64, Value)),
    Alone(Value),
}

impl Value {
    fn name(&self) -> Name<'_> {
        match self {
            Value::Number(number) => Name::Number(*number),
            Value::Text(text) => Name::Text(text),
        }
    }
}

/// Reads a history. Needs memory for one line in addition to the result.
pub fn read(mut text: impl BufRead) -> Result<Messages, LineError> {
    let mut history = Messages::default();
    let mut line = vec![];
    let mut number = 0;
    loop {
        line.clear();
        number += 1;
        let locate = |error: ReadError| error.at_line(number);
        if text.read_until(b'\n', &mut line).map_err(|e| locate(e.into()))? == 0 {
            break;
        }
        if line.iter().all(u8::is_ascii_whitespace) {
            continue;
        }
        let (one, unused) = parsed(&line).map_err(|e| locate(e.into()))?;
        if history.unused.is_none() {
            history.unused = unused.map(|field| Unused { line: number, field });
        }
        add(&mut history, &one, number).map_err(locate)?;
    }
    history.sort();
    Ok(history)
}

/// Parses a line. Also returns the first unknown field, which is ignored.
fn parsed(text: &[u8]) -> serde_json::Result<(Line, Option<String>)> {
    serde_json::from_slice(text).map(|line| (line, None)).or_else(|error| {
        let mut fields: Map<String, serde_json::Value> = serde_json::from_slice(text)?;
        let unknown = fields.keys().find(|name| !FIELDS.contains(&name.as_str())).cloned();
        if unknown.is_none() {
            return Err(error);
        }
        fields.retain(|name, _| FIELDS.contains(&name.as_str()));
        Ok((serde_json::from_value(fields.into())?, unknown))
    })
}

fn add(history: &mut Messages, line: &Line, number: usize) -> Result<(), ReadError> {
    let outcome = match line.s.as_str() {
        "ok" => Outcome::Ok,
        "fail" => Outcome::Fail,
        "info" => Outcome::Info,
        other => return Err(ReadError::UnknownStatus { status: other.into() }),
    };
    let returned = if outcome == Outcome::Info { None } else { line.t1 };
    if returned.is_some_and(|end| end < line.t0) {
        return Err(ReadError::ReturnBeforeCall);
    }
    let key = history.intern_key(line.k.as_ref().map_or(Name::Number(0), Value::name));
    match line.f.as_str() {
        "append" => {
            let value = line.v.as_ref().ok_or(ReadError::AppendWithoutValue)?;
            let value = history.intern_value(value.name());
            history.push(Act { key, what: ActKind::Send, value, offset: line.off });
        }
        "read" => {
            let from = line.from.ok_or(ReadError::ReadWithoutOffset)?;
            history.push(Act { key, what: ActKind::Turn, value: 0, offset: Some(from) });
            reads(history, key, line, Some(from))?;
        }
        "poll" => reads(history, key, line, None)?,
        other => return Err(ReadError::UnknownLineFunction { f: other.into() }),
    }
    let process = line.c;
    let invoked = line.t0;
    let line = number as u32;
    let does = OperationKind::Messages;
    history.end(Operation { process, line, invoked, returned, outcome, does, from: 0, to: 0 });
    Ok(())
}

/// Adds the messages of a read. If `from` is set, they have consecutive offsets from there, otherwise each has its
/// own.
fn reads(
    history: &mut Messages,
    key: u32,
    line: &Line,
    from: Option<u64>,
) -> Result<(), ReadError> {
    for (at, read) in line.vs.iter().flatten().enumerate() {
        let (offset, value) = match (read, from) {
            (Read::Alone(value), Some(from)) => (from.saturating_add(at as u64), value),
            (Read::At((offset, value)), None) => (*offset, value),
            (_, Some(_)) => return Err(ReadError::ReadWithPairs),
            (_, None) => return Err(ReadError::PollWithoutOffsets),
        };
        let value = history.intern_value(value.name());
        history.push(Act { key, what: ActKind::Read, value, offset: Some(offset) });
    }
    Ok(())
}
