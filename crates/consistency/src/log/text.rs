//! The codes and sentences for violations of logs.

use super::{Code, Key, Message, Names, Violation, describe};

pub const NO_READ: &str = "no log was ever read";

/// Says that the log may lack messages.
pub fn unread(key: Key) -> String {
    format!("log k{key} was not read after its last message")
}

/// Says that nothing is wrong.
pub fn complete(messages: usize, reads: usize) -> String {
    let messages = describe::count(messages, "message");
    format!("{messages} in order and complete in {}", describe::count(reads, "read"))
}

impl Violation<'_> {
    /// Returns the code of a finding about this violation.
    pub fn code(&self) -> Code {
        match self {
            Violation::Lost(_) => Code::LostWrite,
            Violation::Missed(_) => Code::StaleRead,
            Violation::Disagreement(_) | Violation::Moved(_) => Code::InconsistentOffsets,
            Violation::Duplicated { .. } | Violation::Repeated(_) => Code::Duplicate,
            Violation::Vanished(_) => Code::VanishedWrite,
            Violation::Phantom { sent, .. } => match sent.and_then(failed) {
                Some(_) => Code::AbortedRead,
                None => Code::Phantom,
            },
            Violation::Reordered { .. } | Violation::Overtaken => Code::OutOfOrder,
        }
    }

    /// Describes the violation in this log.
    pub fn describe(&self, key: Key) -> String {
        let messages = |n: &usize| format!("{} of log k{key}", describe::count(*n, "message"));
        let reason = match self {
            Violation::Lost(n) => return format!("{} acknowledged and lost", messages(n)),
            Violation::Missed(n) => return format!("{} missed by a later read", messages(n)),
            Violation::Disagreement(offset) => format!("readers disagree on offset {offset}"),
            Violation::Duplicated { message, offsets: [first, other], all } => {
                let Message { sender, sequence } = message;
                let more = match all {
                    1 => String::new(),
                    n => format!(" (the first of {n})"),
                };
                let offsets = format!("at offsets {first} and {other}{more}");
                format!("message {sender}.{sequence} is duplicated, {offsets}")
            }
            Violation::Repeated(Message { sender, sequence }) => {
                format!("message {sender}.{sequence} is twice in one read")
            }
            Violation::Moved(Message { sender, sequence }) => {
                format!("readers disagree on the place of message {sender}.{sequence}")
            }
            Violation::Vanished(Message { sender, sequence }) => {
                format!("message {sender}.{sequence} was not acknowledged, but read, and lost")
            }
            Violation::Phantom { message: Message { sender: u32::MAX, .. }, .. } => {
                "a read returned a message of another log, or a damaged one".into()
            }
            Violation::Phantom { message: Message { sender, sequence }, sent } => {
                let reason = sent.and_then(failed).unwrap_or_else(|| "and never sent".into());
                format!("message {sender}.{sequence} was read, {reason}")
            }
            Violation::Reordered { sender, sequences: [first, then] } => {
                format!("messages of sender {sender} are reordered: {first} before {then}")
            }
            Violation::Overtaken => {
                "a message precedes one that was acknowledged before it was sent".into()
            }
        };
        format!("log k{key}: {reason}")
    }
}

fn failed(sent: &super::Operation) -> Option<String> {
    describe::reported_as_failed(sent, Names::none())
}
