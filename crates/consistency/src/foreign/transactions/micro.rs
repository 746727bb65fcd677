//! Reads micro-operations: `[:append k v]`, `[:w k v]` and `[:r k v]`, in EDN or JSON.

use super::{Kind, LENGTH_BITS, LineError, Name, Step, Transactions, pack};
use crate::foreign::cursor::{Cursor, Token};
use crate::foreign::error::Malformed;

/// Reads micro-operations after the opening bracket and appends them to the steps. `known`: the values of reads are
/// their results.
pub fn operations(
    cursor: &mut Cursor<'_>,
    history: &mut Transactions,
    known: bool,
) -> Result<(), LineError> {
    loop {
        match cursor.token()? {
            Token::Open => operation(cursor, history, known)?,
            Token::Close(b'}') => return cursor.error(Malformed::BraceAfterMicroOperations),
            Token::Close(_) => return Ok(()),
            Token::End => return cursor.error(Malformed::EndInMicroOperations),
            _ => return cursor.error(Malformed::ExpectedMicroOperation),
        }
        if history.steps.len() >= u32::MAX as usize {
            return cursor.error(Malformed::TooManyMicroOperations);
        }
    }
}

fn operation(
    cursor: &mut Cursor<'_>,
    history: &mut Transactions,
    known: bool,
) -> Result<(), LineError> {
    let f = match cursor.token()? {
        Token::Keyword(f) | Token::Text(f) => f,
        _ => return cursor.error(Malformed::ExpectedMicroOperationName),
    };
    let kind = match f {
        "append" => Kind::Append,
        "w" | "write" => Kind::Write,
        "r" | "read" => Kind::Asked,
        other => {
            return cursor.error(Malformed::UnknownMicroOperation(other.into()));
        }
    };
    let key = match cursor.token()? {
        Token::Int(n) => history.keys.number(n),
        Token::Nil => history.keys.other(Name::Text("nil".into())),
        Token::Keyword(word) => history.keys.other(Name::Text(format!(":{word}").into())),
        Token::Text(word) => history.keys.other(Name::Text(format!("\"{word}\"").into())),
        Token::Other(word) => history.keys.other(Name::Text(word.into())),
        _ => return cursor.error(Malformed::InvalidKey),
    };
    let mut step = Step { value: 0, key, kind };
    let mut closed = false;
    match (kind, cursor.token()?) {
        (_, Token::End) => return cursor.error(Malformed::EndInMicroOperation),
        (Kind::Asked, Token::Close(_)) => {
            closed = true;
            step.kind = if known { Kind::Nil } else { Kind::Asked };
        }
        (Kind::Asked, Token::Nil) => step.kind = if known { Kind::Nil } else { Kind::Asked },
        (Kind::Asked, Token::Open) => {
            step.value = list(cursor, history, known)?;
            step.kind = if known { Kind::List } else { Kind::Asked };
        }
        (_, token) => match value(history, token) {
            Some(value) => {
                step.value = value;
                if kind == Kind::Asked && known {
                    step.kind = Kind::Value;
                }
            }
            None => return cursor.error(Malformed::ValueNotAtom { function: f.into() }),
        },
    }
    if !closed {
        match cursor.token()? {
            Token::Close(_) => {}
            Token::End => return cursor.error(Malformed::EndInMicroOperation),
            _ => return cursor.error(Malformed::MicroOperationTooLong),
        }
    }
    history.steps.push(step);
    Ok(())
}

fn value(history: &mut Transactions, token: Token<'_>) -> Option<i64> {
    Some(match token {
        Token::Int(n) => n,
        Token::Keyword(word) => history.intern_value(&format!(":{word}")),
        Token::Text(word) => history.intern_value(&format!("\"{word}\"")),
        Token::Other(word) => history.intern_value(word),
        _ => return None,
    })
}

/// Reads the elements of a list. `keep`: stores them and returns their position.
fn list(cursor: &mut Cursor<'_>, history: &mut Transactions, keep: bool) -> Result<i64, LineError> {
    let from = history.lists.len();
    loop {
        match cursor.token()? {
            Token::Int(n) => history.lists.push(n),
            Token::Close(_) => break,
            Token::End => return cursor.error(Malformed::EndInList),
            token => match value(history, token) {
                Some(value) => history.lists.push(value),
                None => return cursor.error(Malformed::ElementNotAtom),
            },
        }
    }
    let len = history.lists.len() - from;
    if !keep {
        history.lists.truncate(from);
        return Ok(0);
    }
    if len >= 1 << LENGTH_BITS || from >= 1 << (63 - LENGTH_BITS) {
        return cursor.error(Malformed::ListTooLong { len });
    }
    Ok(pack(from, len))
}
