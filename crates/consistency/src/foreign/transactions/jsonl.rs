//! Reads transactions as JSON lines: `{"p","t0","t1","s","txn"}`, where `process` is accepted for `p`. `s` is `ok`,
//! `fail` or `info`. The results of reads count only if it is `ok`.

use super::micro;
use super::{Kind, LineError, Outcome, Transaction, Transactions};
use crate::foreign::cursor::{Cursor, Token};
use crate::foreign::error::Malformed;
use crate::foreign::error::Unused;

/// Reads a history.
pub fn read(text: &[u8]) -> Result<Transactions, LineError> {
    let mut history = Transactions::new(true);
    let mut cursor = Cursor::new(text);
    loop {
        match cursor.token()? {
            Token::Map => {}
            Token::End => return Ok(history),
            _ => {
                return cursor.error(Malformed::ExpectedTransaction);
            }
        }
        let from = history.steps.len();
        let line = cursor.line();
        let mut p = None;
        let mut t0 = None;
        let mut t1 = None;
        let mut outcome = None;
        let mut seen = false;
        let mut long_p = None;
        loop {
            let field = match cursor.token()? {
                Token::Text(field) => field,
                Token::Close(b'}') => break,
                Token::End => return cursor.error(Malformed::EndInTransaction),
                _ => return cursor.error(Malformed::ExpectedFieldName),
            };
            cursor.colon();
            match (field, cursor.token()?) {
                ("p", Token::Int(n)) => p = Some(u32::try_from(n).ok()),
                ("process", Token::Int(n)) => long_p = u32::try_from(n).ok(),
                ("t0", Token::Int(n)) => t0 = u64::try_from(n).ok(),
                ("t1", Token::Int(n)) => t1 = u64::try_from(n).ok(),
                ("s", Token::Text(s)) => {
                    outcome = Some(match s {
                        "ok" => Outcome::Ok,
                        "fail" => Outcome::Fail,
                        "info" => Outcome::Info,
                        other => {
                            return cursor.error(Malformed::UnknownStatus(other.into()));
                        }
                    });
                }
                ("txn", Token::Open) if !seen => {
                    seen = true;
                    micro::operations(&mut cursor, &mut history, true)?;
                }
                ("p" | "t0" | "s" | "txn", _) => {
                    return cursor.error(Malformed::InvalidField(field.into()));
                }
                (field, token) => {
                    if history.unused.is_none() {
                        history.unused = Some(Unused { line: cursor.line(), field: field.into() });
                    }
                    cursor.skip_value(token)?;
                }
            }
        }
        let (Some(process), Some(invoked), Some(outcome)) = (p.unwrap_or(long_p), t0, outcome)
        else {
            return cursor.error(Malformed::IncompleteTransaction);
        };
        if !seen {
            return cursor.error(Malformed::TransactionWithoutSteps);
        }
        let returned = match (outcome, t1) {
            (Outcome::Info, _) => None,
            (_, Some(end)) if end < invoked => {
                return cursor.error(Malformed::ReturnBeforeCall {
                    invoked: invoked.into(),
                    returned: end.into(),
                });
            }
            (_, Some(end)) => Some(end),
            (_, None) => return cursor.error(Malformed::TransactionWithoutEnd),
        };
        if outcome != Outcome::Ok {
            let steps = history.steps.get_mut(from..).unwrap_or_default();
            steps.iter_mut().filter(|s| reads(s.kind)).for_each(|s| s.kind = Kind::Asked);
        }
        let line = u32::try_from(line).unwrap_or(u32::MAX);
        let txn = Transaction::new(process, invoked, returned, outcome);
        history.add(Transaction { line, ..txn });
    }
}

fn reads(kind: Kind) -> bool {
    matches!(kind, Kind::Nil | Kind::Value | Kind::List)
}
