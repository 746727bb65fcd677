//! Reads events in EDN or JSON, each a map with `:process`, `:type` and `:f`, and pairs the call and the completion
//! of each operation. The order of the events is the order in time.

use std::collections::HashMap;

use super::{LineError, ReadError, at_line};
use crate::foreign::check_times;
use crate::foreign::clients::Clients;
use crate::foreign::edn::{Edn, Reader};
use crate::foreign::order::Order;

/// How an operation ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum End {
    Ok,
    Fail,
    /// The outcome is unknown, or the operation never ended.
    Info,
}

/// An operation as recorded.
#[derive(Debug)]
pub(super) struct Pair<'a> {
    /// The line of its call.
    pub line: usize,
    pub process: u64,
    pub f: &'a str,
    /// The events of its call and its completion.
    pub call: Edn<'a>,
    pub done: Option<Edn<'a>>,
    pub end: End,
    /// The positions of its call and its completion among all events.
    pub invoked: u64,
    pub returned: Option<u64>,
    /// Like `returned`, but also for operations without success.
    pub ended: Option<u64>,
}

/// Reads all operations, in order of their calls. Skips processes that are not clients (`:nemesis`).
pub(super) fn read(text: &str) -> Result<Vec<Pair<'_>>, LineError> {
    let mut reader = Reader::new(text)?;
    let (mut pairs, mut open): (Vec<Pair>, HashMap<u64, usize>) = Default::default();
    let mut now = 0;
    let mut order = Order::default();
    let mut clients = Clients::default();
    loop {
        let line = reader.line();
        let Some(value) = reader.value()? else { break };
        now += 1;
        let fail = |error: ReadError| Err(at_line(line, error));
        let kind = value.get("type").and_then(Edn::word);
        let Some(kind @ ("invoke" | "ok" | "fail" | "info")) = kind else {
            return fail(ReadError::InvalidEventType);
        };
        order.push(value.get("index").and_then(Edn::int)).map_err(|error| at_line(line, error))?;
        let process = match value.get("process").map(|process| clients.number_of(process)) {
            Some(Ok(Some(process))) => u64::from(process),
            Some(Ok(None)) => continue,
            Some(Err(error)) => return Err(at_line(line, error)),
            None => return fail(ReadError::MissingProcess),
        };
        let f = value.get("f").and_then(Edn::word).unwrap_or_default();
        if kind == "invoke" {
            if let Some(started) = open.insert(process, pairs.len()) {
                let line = pairs.get(started).map_or(0, |pair| pair.line);
                return fail(ReadError::InvocationOverlaps { process, line });
            }
            pairs.push(Pair {
                line,
                process,
                f,
                call: value,
                done: None,
                end: End::Info,
                invoked: now,
                returned: None,
                ended: None,
            });
            continue;
        }
        let started = open.remove(&process).and_then(|started| pairs.get_mut(started));
        let Some(pair) = started else {
            return fail(ReadError::CompletionWithoutInvocation { process });
        };
        if f != pair.f {
            let invoked = pair.f.into();
            let completed = f.into();
            return fail(ReadError::CompletionMismatch { process, invoked, completed });
        }
        let time = |event: &Edn| event.get("time").and_then(Edn::int);
        check_times(time(&pair.call), time(&value)).map_err(|error| at_line(line, error))?;
        pair.end = match kind {
            "ok" => End::Ok,
            "fail" => End::Fail,
            _ => End::Info,
        };
        pair.ended = Some(now);
        if pair.end == End::Ok {
            pair.returned = Some(now);
        }
        pair.done = Some(value);
    }
    Ok(pairs)
}
