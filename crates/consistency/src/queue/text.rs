//! The codes and sentences for violations of queues.

use super::{Code, Delivery, Key, Names, Violation, describe};

pub const NOT_USED: &str = "nothing was ever enqueued";

pub const NOT_TAKEN: &str = "no element was ever taken";

/// Says that the queue may still hold elements.
pub fn undrained(key: Key) -> String {
    format!("queue k{key} was not drained: missing elements may still be in it")
}

/// Says that missing elements may or may not be lost.
pub fn perhaps_taken(count: usize) -> String {
    let count = describe::count(count, "acknowledged element");
    format!("{count} never came out: either lost, or taken by dequeues of unknown outcome")
}

/// Says that the delivery guarantee holds.
pub fn guarantee_holds(delivery: Delivery, taken: usize, untaken: usize) -> String {
    let taken = describe::count(taken, "element");
    match delivery {
        Delivery::ExactlyOnce => {
            format!("{taken} came out once and in order, and nothing is missing")
        }
        Delivery::AtLeastOnce => format!("{taken} came out at least once, and nothing is missing"),
        Delivery::AtMostOnce => {
            format!("{taken} came out at most once and in order, {untaken} acknowledged did not")
        }
    }
}

impl Violation<'_> {
    /// Returns the code of a finding about this violation.
    pub fn code(&self) -> Code {
        match self {
            Violation::Lost { .. } => Code::LostWrite,
            Violation::Duplicated(_) => Code::Duplicate,
            Violation::Phantom(_, enqueue) => match enqueue.and_then(failed) {
                Some(_) => Code::AbortedRead,
                None => Code::Phantom,
            },
            Violation::OutOfOrder => Code::OutOfOrder,
        }
    }

    /// Describes the violation in this queue.
    pub fn describe(&self, key: Key) -> String {
        match self {
            Violation::Lost { untaken, excused } => {
                let n = describe::count(untaken - excused, "element");
                match excused {
                    0 => format!("{n} of k{key} acknowledged and lost"),
                    excused => format!(
                        "at least {n} of k{key} acknowledged and lost: {untaken} were not taken, \
                         {excused} of them perhaps by dequeues of unknown outcome"
                    ),
                }
            }
            Violation::Duplicated(element) => {
                format!("element {element} of k{key} was taken more than once")
            }
            Violation::Phantom(element, enqueue) => {
                let reason =
                    enqueue.and_then(failed).unwrap_or_else(|| "and never enqueued".into());
                format!("element {element} of k{key} was taken, {reason}")
            }
            Violation::OutOfOrder => format!("k{key} was taken out of order"),
        }
    }
}

fn failed(enqueue: &super::Operation) -> Option<String> {
    describe::reported_as_failed(enqueue, Names::none())
}
