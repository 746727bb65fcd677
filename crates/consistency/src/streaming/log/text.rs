//! The sentences about a log that is wrong.

use super::{LogViolation, Message};

impl LogViolation {
    /// Describes the violation.
    pub fn describe(self) -> String {
        match self {
            LogViolation::Aborted(message) => {
                format!("{} was read, and its append failed", name(message))
            }
            LogViolation::Invented(message) => {
                format!("{} was read, but never successfully sent", name(message))
            }
            LogViolation::Missing { message, last, end } => {
                let message = message.map_or("a message".to_string(), name);
                format!("{message} is missing: acknowledged at {last}, and the read ends at {end}")
            }
            LogViolation::Differ(at, [one, other]) => {
                format!("offset {at} has {} and {}", name(one), name(other))
            }
            LogViolation::Twice(message, [first, second]) => {
                format!("{} is duplicated, at offsets {first} and {second}", name(message))
            }
            LogViolation::Reordered(message) => {
                let sender = message.sender;
                format!("messages of sender {sender} are reordered at {}", name(message))
            }
            LogViolation::Early { message, acknowledged } => {
                let message = name(message);
                let other = acknowledged.map_or("another".to_string(), name);
                format!("{message} precedes {other}, which was acknowledged before it was sent")
            }
        }
    }
}

fn name(message: Message) -> String {
    format!("message {}.{}", message.sender, message.sequence)
}
