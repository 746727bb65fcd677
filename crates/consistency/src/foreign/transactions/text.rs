//! Reads two text formats: AWDIT's `w 0 1`, with separator lines between transactions and sessions, and
//! `w(key,value,session,transaction)` of Plume and PolySI. All transactions committed, and there are no times.
//!
//! If no transaction wrote 0 to a key, a read of 0 is a read of the initial version.

use std::collections::HashSet;

use super::{Kind, LineError, Outcome, Step, Transaction, Transactions};
use crate::foreign::error::Malformed;

/// Creates a transaction that overlaps all others, because there are no times.
fn txn(process: u32, line: usize) -> Transaction {
    let line = u32::try_from(line).unwrap_or(u32::MAX);
    let txn = Transaction::new(process, 0, Some(u64::MAX), Outcome::Ok);
    Transaction { line, ..txn }
}

fn lines(text: &[u8]) -> impl Iterator<Item = (usize, &[u8])> {
    let lines = text.split(|byte| *byte == b'\n').enumerate();
    lines.map(|(at, line)| (at + 1, line.trim_ascii())).filter(|(_, line)| !line.is_empty())
}

fn number(word: &[u8]) -> Option<i64> {
    std::str::from_utf8(word.trim_ascii()).ok()?.parse().ok()
}

fn step(history: &mut Transactions, f: &[u8], key: i64, value: i64) -> Option<()> {
    let kind = match f {
        b"w" => Kind::Write,
        b"r" => Kind::Value,
        _ => return None,
    };
    let key = history.keys.number(key);
    history.steps.push(Step { value, key, kind });
    Some(())
}

/// Reads `w 0 1`, `-----` and `=====`.
pub fn sessions(text: &[u8]) -> Result<Transactions, LineError> {
    let mut history = Transactions::new(false);
    let mut session = 0;
    let mut first_line = 1;
    let mut taken = 0;
    for (at, line) in lines(text) {
        if line.iter().all(|byte| *byte == b'-') || line.iter().all(|byte| *byte == b'=') {
            if history.steps.len() > taken {
                history.add(txn(session, first_line));
                taken = history.steps.len();
            }
            session += u32::from(line.starts_with(b"="));
            continue;
        }
        if history.steps.len() == taken {
            first_line = at;
        }
        let mut fields = line.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
        let parts = (fields.next(), fields.next(), fields.next(), fields.next());
        let read = match parts {
            (Some(f), Some(key), Some(value), None) => match (number(key), number(value)) {
                (Some(key), Some(value)) => step(&mut history, f, key, value),
                _ => None,
            },
            _ => None,
        };
        if read.is_none() {
            return Err(Malformed::ExpectedSessionLine.at(at));
        }
    }
    if history.steps.len() > taken {
        history.add(txn(session, first_line));
    }
    history.set_initial_value(0);
    Ok(history)
}

/// Reads `w(key,value,session,transaction)`.
pub fn calls(text: &[u8]) -> Result<Transactions, LineError> {
    let mut history = Transactions::new(false);
    let mut open: Option<(i64, i64, u32, usize)> = None;
    let mut seen = HashSet::new();
    for (at, line) in lines(text) {
        let Some((f, [key, value, session, id])) = call(line) else {
            return Err(Malformed::ExpectedTransactionCall.at(at));
        };
        if open.is_none_or(|(s, t, ..)| (s, t) != (session, id)) {
            if let Some((.., process, first_line)) = open {
                history.add(txn(process, first_line));
            }
            if !seen.insert((session, id)) {
                return Err(Malformed::InterleavedTransaction { id, session }.at(at));
            }
            let Ok(process) = u32::try_from(session) else {
                return Err(Malformed::InvalidSession(session).at(at));
            };
            open = Some((session, id, process, at));
        }
        if step(&mut history, f, key, value).is_none() {
            return Err(Malformed::ExpectedWriteOrRead.at(at));
        }
    }
    if let Some((.., process, first_line)) = open {
        history.add(txn(process, first_line));
    }
    history.set_initial_value(0);
    Ok(history)
}

fn call(line: &[u8]) -> Option<(&[u8], [i64; 4])> {
    let open = line.iter().position(|byte| *byte == b'(')?;
    let (f, rest) = line.split_at_checked(open)?;
    let mut parts = rest.get(1..)?.strip_suffix(b")")?.split(|byte| *byte == b',');
    let mut numbers = [0; 4];
    for n in &mut numbers {
        *n = number(parts.next()?)?;
    }
    parts.next().is_none().then_some((f.trim_ascii(), numbers))
}
