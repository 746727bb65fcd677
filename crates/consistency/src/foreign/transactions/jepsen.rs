//! Reads Jepsen's histories of transactions, in EDN or as JSON of the same structure: a vector of events, or one
//! event after another. `:invoke` starts a transaction; `:ok`, `:fail` or `:info` of the same process ends it. A
//! transaction without an end has an unknown outcome.
//!
//! As in Jepsen itself, the order of events determines real time. A process may start another transaction before the
//! previous one has ended. A completion then belongs to the first open transaction with the same micro-operations. In
//! a history without `:invoke`, each completion is a transaction of its own that takes no time. If no event has a
//! `:process`, all belong to one process.

use std::collections::HashMap;

use super::micro;
use super::{Kind, LineError, Outcome, Step, Transaction, Transactions};
use crate::foreign::clients::Clients;
use crate::foreign::cursor::{Cursor, Token};
use crate::foreign::error::Malformed;
use crate::foreign::error::check_times;
use crate::foreign::order::Order;

/// The maximum number of open transactions of a process. Each completion searches all of them.
const MAX_OPEN: usize = 1000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Type {
    Invoke,
    End(Outcome),
}

/// An event of the history. Its micro-operations are the last entries in `steps`.
struct Event {
    line: usize,
    kind: Type,
    process: Option<u32>,
    index: Option<i64>,
    time: Option<i64>,
    from: usize,
}

/// The fields of an event as they were written, before they are validated.
#[derive(Default)]
struct Fields {
    kind: Option<Type>,
    /// The number of its process, if that is a client.
    process: Option<u32>,
    /// Whether it belongs to a process that is not a client, such as `:nemesis`.
    is_not_client: bool,
    /// Whether its `:f` is `:txn`.
    is_txn: bool,
    index: Option<i64>,
    time: Option<i64>,
    /// Whether its `:value` is a list of micro-operations.
    has_micro_operations: bool,
    /// Whether its `:value` is a map.
    has_map_value: bool,
}

/// Reads a history. Ignores events of processes that are not clients (`:nemesis`), and events other than `:txn` whose
/// value is a map.
pub fn read(text: &[u8]) -> Result<Transactions, LineError> {
    let mut history = Transactions::new(true);
    let mut cursor = Cursor::new(text);
    // The open transactions of each process, with their recorded start times.
    let mut open: HashMap<u32, Vec<(usize, Option<i64>)>> = HashMap::new();
    let mut place = 0_u64;
    let mut order = Order::default();
    let mut invoked = false;
    let mut first_uninvoked = None;
    let mut has_processes = None;
    let mut clients = Clients::default();
    let end = cursor.enter()?;
    loop {
        match (cursor.token()?, end) {
            (Token::End, Some(end)) => {
                return cursor.error(Malformed::MissingBracket(end));
            }
            (Token::End, None) => break,
            (Token::Close(found), Some(end)) => {
                cursor.expect_end(found, end)?;
                break;
            }
            (Token::Map, _) => {}
            _ => return cursor.error(Malformed::ExpectedEvent),
        }
        let steps = history.steps.len();
        let event = event(&mut cursor, &mut history, &mut has_processes, &mut clients)?;
        let Some(process) = event.process else {
            history.steps.truncate(steps);
            continue;
        };
        let at_line = |problem: Malformed| problem.at(event.line);
        order.push(event.index).map_err(at_line)?;
        let (from, to) = (event.from as u32, history.steps.len() as u32);
        let line = u32::try_from(event.line).unwrap_or(u32::MAX);
        let now = place;
        place += 1;
        let Type::End(outcome) = event.kind else {
            if let Some((process, line)) = first_uninvoked {
                return Err(at_line(Malformed::TransactionNotInvoked { process, line }));
            }
            invoked = true;
            let waiting = open.entry(process).or_default();
            if waiting.len() >= MAX_OPEN {
                return Err(at_line(Malformed::TooManyOpenTransactions { process, max: MAX_OPEN }));
            }
            waiting.push((history.txns.len(), event.time));
            let txn = Transaction::new(process, now, None, Outcome::Info);
            history.txns.push(Transaction { line, from, to, ..txn });
            continue;
        };
        let returned = (outcome != Outcome::Info).then_some(now);
        if !invoked {
            first_uninvoked = first_uninvoked.or(Some((process, event.line)));
            let txn = Transaction::new(process, now, returned, outcome);
            history.txns.push(Transaction { line, from, to, ..txn });
            continue;
        }
        let waiting = open.entry(process).or_default();
        let same =
            |entry: &(usize, _)| has_same_steps(&history, history.txns.get(entry.0), from, to);
        let found = match waiting.as_slice() {
            [_] if to == from => Some(0),
            all => all.iter().position(same),
        };
        let Some(i) = found else {
            return Err(at_line(Malformed::TransactionNotInvoked { process, line: event.line }));
        };
        let (at, start_time) = waiting.remove(i);
        check_times(start_time, event.time).map_err(at_line)?;
        let Some(txn) = history.txns.get_mut(at) else { continue };
        txn.returned = returned;
        txn.outcome = outcome;
        if outcome == Outcome::Ok && to > from {
            txn.from = from;
            txn.to = to;
        } else {
            history.steps.truncate(steps);
        }
    }
    Ok(history)
}

/// Whether a completion has the same micro-operations as an invocation, except for the results of reads.
fn has_same_steps(history: &Transactions, txn: Option<&Transaction>, from: u32, to: u32) -> bool {
    let Some(txn) = txn else { return false };
    let completed = history.steps.get(from as usize..to as usize).unwrap_or_default();
    let writes = |kind| matches!(kind, Kind::Append | Kind::Write);
    let alike = |a: &Step, b: &Step| {
        a.key == b.key
            && writes(a.kind) == writes(b.kind)
            && (!writes(a.kind) || (a.kind == b.kind && a.value == b.value))
    };
    let invoked = history.raw(txn);
    invoked.len() == completed.len() && invoked.iter().zip(completed).all(|(a, b)| alike(a, b))
}

/// Reads an event. `has_processes`: whether the first event had a `:process`; `None` before the first event.
fn event(
    cursor: &mut Cursor<'_>,
    history: &mut Transactions,
    has_processes: &mut Option<bool>,
    clients: &mut Clients,
) -> Result<Event, LineError> {
    let line = cursor.line();
    let from = history.steps.len();
    let mut fields = read_fields(cursor, history, clients)?;
    // Some clients also record their individual statements.
    if fields.has_map_value && !fields.is_txn {
        fields.process = None;
        fields.is_not_client = true;
    }
    let Some(kind) = fields.kind else {
        return Err(Malformed::EventWithoutType.at(line));
    };

    // Either each event has a `:process`, or none has one and all belong to one process.
    let has_process = fields.process.is_some() || fields.is_not_client;
    let expects_process = *has_processes.get_or_insert(has_process);
    if expects_process && !has_process {
        return Err(Malformed::EventWithoutProcess.at(line));
    }
    if !expects_process && has_process {
        return Err(Malformed::UnexpectedProcess.at(line));
    }
    let process = if has_process { fields.process } else { Some(0) };

    let may_omit_value = matches!(kind, Type::End(Outcome::Info | Outcome::Fail));
    if process.is_some() && !fields.has_micro_operations && !may_omit_value {
        return Err(Malformed::EventWithoutMicroOperations.at(line));
    }
    // Only the reads of a successful transaction have results.
    if kind != Type::End(Outcome::Ok) {
        for step in history.steps.get_mut(from..).unwrap_or_default() {
            if matches!(step.kind, Kind::Nil | Kind::Value | Kind::List) {
                step.kind = Kind::Asked;
            }
        }
    }
    Ok(Event { line, kind, process, index: fields.index, time: fields.time, from })
}

/// Reads the fields of an event, up to its closing brace. Appends its micro-operations to the steps of the history,
/// with the results of their reads, because the type of the event may follow its value.
fn read_fields(
    cursor: &mut Cursor<'_>,
    history: &mut Transactions,
    clients: &mut Clients,
) -> Result<Fields, LineError> {
    let first_step = history.steps.len();
    let mut fields = Fields::default();
    loop {
        let field = match cursor.token()? {
            Token::Keyword(field) => field,
            Token::Text(field) => {
                cursor.colon();
                field
            }
            Token::Close(b'}') => return Ok(fields),
            Token::End => return cursor.error(Malformed::EndInEvent),
            _ => return cursor.error(Malformed::ExpectedFieldName),
        };
        match (field, cursor.token()?) {
            ("type", Token::Keyword(word) | Token::Text(word)) => {
                fields.kind = Some(match word {
                    "invoke" => Type::Invoke,
                    "ok" => Type::End(Outcome::Ok),
                    "fail" => Type::End(Outcome::Fail),
                    "info" => Type::End(Outcome::Info),
                    other => return cursor.error(Malformed::UnknownEventType(other.into())),
                });
            }
            ("process", Token::Int(n)) => match clients.numbered(n) {
                Ok(n) => fields.process = Some(n),
                Err(problem) => return cursor.error(problem),
            },
            ("process", Token::Keyword(name) | Token::Text(name) | Token::Other(name)) => {
                fields.process = clients.named(name);
                fields.is_not_client = fields.process.is_none();
            }
            ("process", token) => {
                fields.is_not_client = true;
                cursor.skip_value(token)?;
            }
            ("index", Token::Int(n)) => fields.index = Some(n),
            ("time", Token::Int(n)) => fields.time = Some(n),
            ("f", Token::Keyword(word) | Token::Text(word)) => fields.is_txn = word == "txn",
            ("value", Token::Open) if !fields.is_not_client && fields.process.is_some() => {
                fields.has_micro_operations = true;
                micro::operations(cursor, history, true)?;
            }
            // The values of other processes have no fixed format, and the process may still follow. So try to read
            // micro-operations, and skip the value if that fails.
            ("value", Token::Open) => {
                let mut ahead = cursor.clone();
                match micro::operations(&mut ahead, history, true) {
                    Ok(()) => {
                        *cursor = ahead;
                        fields.has_micro_operations = true;
                    }
                    Err(error) => {
                        history.steps.truncate(first_step);
                        if fields.process.is_some() {
                            return Err(error);
                        }
                        cursor.skip_value(Token::Open)?;
                        fields.has_micro_operations = false;
                    }
                }
            }
            ("value", Token::Map) => {
                fields.has_map_value = true;
                cursor.skip_value(Token::Map)?;
            }
            (_, token) => cursor.skip_value(token)?,
        }
    }
}
