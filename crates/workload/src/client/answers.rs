//! The answers that acknowledged the latest writes, for the evidence of a lost one. They are not part of the record,
//! which would otherwise have an answer of the system for each write.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use parking_lot::Mutex;

use firedrill_core::transcript::mask;
use firedrill_record::history::{Call, Key};
use firedrill_record::shorten;

/// How many answers are kept.
const COUNT: usize = 100_000;
/// How many characters of each are kept.
const LENGTH: usize = 200;

/// A write: its key, and the numbers that are unique to it.
type Id = (Key, i64, u32);

/// The answers. Clones share them.
#[derive(Clone, Default)]
pub struct Answers(Arc<Mutex<Kept>>);

#[derive(Default)]
struct Kept {
    texts: HashMap<Id, String>,
    /// The oldest first.
    order: VecDeque<Id>,
}

fn id(call: &Call) -> Option<Id> {
    match *call {
        Call::Write { key, value: number }
        | Call::Cas { key, to: number, .. }
        | Call::Insert { key, element: number }
        | Call::Enqueue { key, element: number } => Some((key, number, 0)),
        Call::Append { key, message } => Some((key, message.sender.into(), message.sequence)),
        _ => None,
    }
}

impl Answers {
    /// Keeps the answer to a call, if that writes a value of its own.
    pub fn add(&self, call: &Call, answer: &str) {
        let Some(id) = id(call) else { return };
        let (text, mut kept) = (shorten::text(answer, LENGTH), self.0.lock());
        kept.texts.insert(id, text);
        kept.order.push_back(id);
        if kept.order.len() > COUNT {
            kept.order.pop_front().map(|oldest| kept.texts.remove(&oldest));
        }
    }

    /// The start of the answer to a write, as one line without secrets.
    pub fn get(&self, call: &Call) -> Option<String> {
        let text = mask(self.0.lock().texts.get(&id(call)?)?);
        Some(Vec::from_iter(text.split_whitespace()).join(" ").replace(char::is_control, " "))
    }
}

/// Does not print the answers, which may contain secrets.
impl std::fmt::Debug for Answers {
    fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
        f.write_str("Answers")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn latest_answers_are_kept_without_secrets() {
        let (answers, insert) = (Answers::default(), |element| Call::Insert { key: 0, element });
        (0..=COUNT as i64)
            .for_each(|n| answers.add(&insert(n), "{\n \"token\": \"abc\", \"n\": 1}"));
        assert_eq!(answers.get(&insert(0)), None);
        assert_eq!(answers.get(&insert(1)).unwrap(), r#"{ "token": "<redacted>", "n": 1}"#);
    }
}
