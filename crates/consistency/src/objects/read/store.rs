//! Reads key-value stores with get, put and append on texts, as used by Porcupine's tests, one event per line:
//! `{:process 0, :type :invoke, :f :append, :key "k", :value "v"}`. Keys and texts may also be numbers.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::pairs::{self, End};
use super::{History, LineError, ReadError, Recorded, at_line};
use crate::foreign::edn::Edn;
use crate::objects::Op;
use crate::objects::models::TextCall;
use crate::objects::recorded::Source;

/// The operations on a text, and the source of each.
type TextOps = (Vec<Op<TextCall>>, Vec<Source>);

/// Reads a history in this format, and separates the keys.
pub(super) fn read(text: &str) -> Result<Vec<Recorded>, LineError> {
    let mut texts: BTreeMap<Arc<str>, TextOps> = BTreeMap::new();
    for pair in pairs::read(text)? {
        let locate = |error: ReadError| at_line(pair.line, error);
        let key = pair.call.get("key").and_then(as_text);
        let key = key.ok_or_else(|| locate(ReadError::MissingKey))?;
        let value = pair.call.get("value").and_then(as_text);
        let value = || value.ok_or_else(|| locate(ReadError::MissingValue { f: pair.f.into() }));
        let call = match pair.f {
            "put" | "write" => TextCall::Put(value()?),
            "append" => TextCall::Append(value()?),
            "get" | "read" if pair.end == End::Ok => {
                let answer = pair.done.as_ref().and_then(|done| done.get("value"));
                let answer = answer.filter(|answer| **answer != Edn::Nil);
                TextCall::Get(
                    answer
                        .map_or(Some("".into()), as_text)
                        .ok_or_else(|| locate(ReadError::InvalidTextAnswer))?,
                )
            }
            // The result of this read is unknown.
            "get" | "read" => continue,
            other => {
                let known = "get, put, append";
                return Err(locate(ReadError::UnknownFunction { f: other.into(), known }));
            }
        };
        if pair.end != End::Fail {
            let invoked = pair.invoked;
            let returned = pair.returned;
            let (ops, sources) = texts.entry(key).or_default();
            ops.push(Op { call, invoked, returned });
            sources.push(Source { process: pair.process, line: pair.line });
        }
    }
    let one = |(key, (ops, sources)): (Arc<str>, _)| {
        let key = Some(format!("{key:?}"));
        Recorded { key, ..Recorded::new(History::Store(ops), sources) }
    };
    Ok(texts.into_iter().map(one).collect())
}

fn as_text(value: &Edn) -> Option<Arc<str>> {
    match value {
        Edn::Int(number) => Some(number.to_string().into()),
        // A text has one form, however a line escapes it. EDN's escapes are those of JSON.
        Edn::Text(text) if text.contains('\\') => {
            let decoded = serde_json::from_str::<String>(&format!("\"{text}\""));
            Some(decoded.map_or_else(|_| (*text).into(), Arc::from))
        }
        other => other.word().map(Into::into),
    }
}
