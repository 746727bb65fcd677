//! The texts that a run writes: `RUNvKEY-NUMBER`, such as `fd3f9a1c2b7dv0-17`.
//!
//! Invariant: a text with this run's mark is never ignored, unless it is a trial value of the same key. If it is
//! damaged or belongs to another key, the record gets a value that no client wrote, so that checks report it.

use std::collections::HashSet;

use parking_lot::RwLock;
use serde_json::Value;

use super::base64_text;
use crate::client::subscriber::Texts;
use firedrill_record::history::{Key, Message};

/// A value of this run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub(super) enum Item {
    /// The value of a register, or an element. Generators begin with 1.
    Number(i64),
    Message(Message),
    /// A value that tests the mapping, outside the record.
    Trial(u32),
}

/// What a text in an answer is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Found {
    /// A value of this run and of the key that was read.
    Own(Item),
    /// A value of this run that was written to this other key.
    Misplaced(Key, Item),
    /// It has the mark of this run, but no client wrote it.
    Damaged,
}

impl Found {
    /// The number for the record: negative if it is misplaced, and 0 if it is damaged.
    pub(super) fn number(self) -> i64 {
        match self {
            Found::Own(Item::Number(number)) => number,
            Found::Misplaced(_, Item::Number(number)) => number.saturating_abs().saturating_neg(),
            _ => 0,
        }
    }

    /// The message for the record. If it is misplaced or damaged, it has a sender that does not exist.
    pub(super) fn message(self) -> Message {
        match self {
            Found::Own(Item::Message(message)) => message,
            _ => Message { sender: u32::MAX, sequence: 0 },
        }
    }

    pub(super) fn is_trial(self) -> bool {
        matches!(self, Found::Own(Item::Trial(_)))
    }
}

/// Writes and recognises the values of one run.
#[derive(Debug)]
pub(super) struct Values {
    mark: String,
    /// What follows a number. The labels that `erasure` searches for end with a letter.
    end: &'static str,
    /// The texts around the trial values that came back, as in `<p>drill {value}</p>`.
    pub(super) frames: RwLock<HashSet<String>>,
}

impl Values {
    pub(super) fn new(run: &str, has_labels: bool) -> Values {
        Values {
            mark: format!("{run}v"),
            end: if has_labels { "z" } else { "" },
            frames: RwLock::default(),
        }
    }

    pub(super) fn text(&self, key: Key, item: Item) -> String {
        let mark = &self.mark;
        match item {
            Item::Number(number) => format!("{mark}{key}-{number}{}", self.end),
            Item::Message(Message { sender, sequence }) => {
                format!("{mark}{key}-m{sender}-{sequence}")
            }
            Item::Trial(number) => format!("{mark}{key}-t{number}"),
        }
    }

    /// Classifies a text that was read from `key`. `None`: it is not from this run. With `learns`, the text around a
    /// trial value becomes an expected one.
    pub(super) fn find(&self, text: &str, key: Key, learns: bool) -> Option<Found> {
        let decoded = (!text.contains(&self.mark)).then(|| base64_text::decode(text, &self.mark));
        let text = decoded.as_ref().map_or(Some(text), Option::as_deref)?;
        let (_, rest) = text.split_once(&self.mark)?;
        let Some((written_to, item)) = parse(rest) else { return Some(Found::Damaged) };
        let frame = frame(text, &self.text(written_to, item));
        if learns && matches!(item, Item::Trial(_)) {
            self.frames.write().insert(frame.clone());
        }
        if !self.frames.read().contains(&frame) {
            return Some(Found::Damaged);
        }
        Some(if written_to == key { Found::Own(item) } else { Found::Misplaced(written_to, item) })
    }
}

/// Whether a value in an answer is data that no drill has written. An empty one does not count.
pub(super) fn is_foreign(value: &Value) -> bool {
    let text = match value {
        Value::Null => return false,
        Value::String(text) if text.trim().is_empty() => return false,
        Value::String(text) => text.clone(),
        other => other.to_string(),
    };
    // The name of each run starts with these letters.
    let decoded = base64_text::decode(&text, "fd").unwrap_or_default();
    !Texts::has_run_name(&text) && !Texts::has_run_name(&decoded)
}

/// Whether a document has such data anywhere. Zeros and flags do not count, and neither do numbers in quotes, in which
/// services such as etcd add their revision to each answer.
pub(super) fn has_foreign_part(value: &Value) -> bool {
    match value {
        Value::Array(items) => items.iter().any(has_foreign_part),
        Value::Object(fields) => fields.values().any(has_foreign_part),
        Value::String(text) => text.parse::<u64>().is_err() && is_foreign(value),
        Value::Number(number) => number.as_f64() != Some(0.0),
        Value::Bool(_) | Value::Null => false,
    }
}

fn parse(text: &str) -> Option<(Key, Item)> {
    fn number<T: std::str::FromStr>(text: &str) -> Option<(T, &str)> {
        let end = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
        Some((text[..end].parse().ok()?, &text[end..]))
    }
    let (key, rest) = number(text)?;
    let rest = rest.strip_prefix('-')?;
    let item = if let Some(rest) = rest.strip_prefix('t') {
        Item::Trial(number(rest)?.0)
    } else if let Some(rest) = rest.strip_prefix('m') {
        let (sender, rest) = number(rest)?;
        Item::Message(Message { sender, sequence: number(rest.strip_prefix('-')?)?.0 })
    } else {
        Item::Number(number(rest)?.0)
    };
    Some((key, item))
}

/// The text around a value. Its numbers are all alike, because `{id}` differs between requests.
fn frame(text: &str, value: &str) -> String {
    let mut frame = String::new();
    for c in text.replace(value, "\0").chars() {
        match c {
            '0'..='9' if frame.ends_with('0') => {}
            '0'..='9' => frame.push('0'),
            other => frame.push(other),
        }
    }
    frame
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_values_of_others_are_ignored() {
        let values = Values::new("fd1", false);
        let trial = values.find("no. 99: fd1v2-t0", 2, true);
        assert_eq!(trial, Some(Found::Own(Item::Trial(0))));
        let number = |text| values.find(text, 2, false).map(Found::number);
        assert_eq!(number("no. 100: fd1v2-17"), Some(17));
        assert_eq!(number("no. 100: fd1v3-17"), Some(-17));
        assert_eq!([number("hello"), number("no. 1: fd7v2-17")], [None, None]);
        for damaged in ["fd1v2-17", "no. 1: fd1v2-17x", "no. 1: fd1v2-017", "no. 1: fd1v2-"] {
            assert_eq!(number(damaged), Some(0), "{damaged}");
        }
        let message = Message { sender: 4, sequence: 5 };
        let text = format!("no. 1: {}", values.text(2, Item::Message(message)));
        assert_eq!(values.find(&text, 2, false).unwrap().message(), message);
        assert_ne!(values.find(&text, 1, false).unwrap().message(), message);
    }
}
