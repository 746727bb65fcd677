//! Reads histories of queues with one line for each call and each return, as several tools for concurrent data
//! structures write them: `[2] call enq(7)`, `[2] return`, `[3] call deq`, `[3] return 7`, or `return empty` if the
//! queue was empty.
//!
//! A call with an argument is an enqueue and one without is a dequeue, whatever its name. If `# @object` names
//! another object than a queue, the history is rejected. The order of lines determines real time, with one
//! millisecond per line. Other lines that start with `#` are comments.

use std::collections::HashMap;
use std::io::BufRead;

use super::names::Names;
use super::{Foreign, LineError, pending_operation};
use crate::foreign::error::Malformed;
use firedrill_record::history::{Call, Operation, Outcome, Process, Reply, Time};

/// Reads a history.
pub fn read(text: impl BufRead) -> Result<Foreign, LineError> {
    let mut operations: Vec<Operation> = vec![];
    // For each process, the index of its operation that has not returned yet.
    let mut open: HashMap<Process, usize> = HashMap::new();
    let mut names = Names::default();
    for (at, line) in text.lines().enumerate() {
        let at_line = |problem: Malformed| problem.at(at + 1);
        let line = line.map_err(|e| at_line(Malformed::Io(e)))?;
        let line = line.trim();
        if let Some(object) = line.strip_prefix("# @object").map(str::trim)
            && !object.ends_with("queue")
        {
            return Err(at_line(Malformed::NotAQueue { object: object.into() }));
        }
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let Some((process, event)) = split_process(line) else {
            return Err(at_line(Malformed::ExpectedCallOrReturn));
        };
        let now = Time(at as u64 * 1_000_000);
        if let Some(call) = event.strip_prefix("call ") {
            let call = parse_call(call, &mut names);
            if open.insert(process, operations.len()).is_some() {
                return Err(at_line(Malformed::OverlappingCall { process }));
            }
            let outcome = Outcome::Unknown("it never returned".into());
            operations.push(pending_operation(operations.len(), process, now, call, outcome));
        } else if let Some(result) = event.strip_prefix("return") {
            let pending = open.remove(&process).and_then(|index| operations.get_mut(index));
            let Some(operation) = pending else {
                return Err(at_line(Malformed::ReturnWithoutCall { process }));
            };
            operation.returned = Some(now);
            operation.outcome = Outcome::Ok(parse_reply(&operation.call, result, &mut names));
        } else {
            return Err(at_line(Malformed::ExpectedCallOrReturn));
        }
    }
    Ok(Foreign { operations, values: names.names, ..Foreign::default() })
}

/// Splits a line such as `[2] call deq` into its process and the rest.
fn split_process(line: &str) -> Option<(Process, &str)> {
    let (process, rest) = line.strip_prefix('[')?.split_once(']')?;
    Some((process.trim().parse().ok()?, rest.trim()))
}

/// Parses the text after `call`.
fn parse_call(text: &str, names: &mut Names) -> Call {
    match argument(text) {
        Some(argument) => Call::Enqueue { key: 0, element: names.word(argument) },
        None => Call::Dequeue { key: 0 },
    }
}

/// Parses the text after `return`. Only a dequeue has a result.
fn parse_reply(call: &Call, text: &str, names: &mut Names) -> Reply {
    match (call, text.trim()) {
        (Call::Dequeue { .. }, "" | "e" | "empty") => Reply::Value(None),
        (Call::Dequeue { .. }, element) => Reply::Value(Some(names.word(element))),
        _ => Reply::Done,
    }
}

/// Returns the argument of a call, in brackets or after the name.
fn argument(call: &str) -> Option<&str> {
    let bracketed = call.split_once('(').map(|(_, rest)| rest.trim_end().trim_end_matches(')'));
    let argument = bracketed.or_else(|| call.split_once(' ').map(|(_, rest)| rest)).map(str::trim);
    argument.filter(|argument| !argument.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error_of(text: &str) -> String {
        read(text.as_bytes()).unwrap_err().to_string()
    }

    #[test]
    fn history_of_another_object_is_rejected() {
        let text = "\n# @object atomic-stack\n[1] call push(1)\n[1] return\n";
        assert_eq!(error_of(text), "2: a history of `atomic-stack`, which is not a queue");
    }

    #[test]
    fn calls_are_paired_with_their_returns() {
        let text = "# @object atomic-queue\n[1] call enq(c)\n[2] call deq\n  [1] return\n[2] return c\n[3] call deq()\n[3] \
                    return empty\n[4] call push 7\n";
        let read = read(text.as_bytes()).unwrap().operations;
        let Call::Enqueue { element, .. } = read[0].call else { panic!("{read:?}") };
        assert_eq!(read[1].outcome, Outcome::Ok(Reply::Value(Some(element))));
        assert!(read[1].invoked > read[0].invoked && read[0].returned > Some(read[1].invoked));
        assert_eq!(read[2].outcome, Outcome::Ok(Reply::Value(None)));
        assert_eq!(read[3].call, Call::Enqueue { key: 0, element: 7 });
        assert!(read[3].returned.is_none());
    }

    #[test]
    fn errors_are_reported_with_their_line() {
        assert!(error_of("\nonce").starts_with("2: expected"));
        assert_eq!(
            error_of("[1] call deq\n[1] call deq"),
            "2: 1 calls before its last call has returned"
        );
        assert_eq!(error_of("[1] return"), "1: 1 returns from what it never called");
    }
}
