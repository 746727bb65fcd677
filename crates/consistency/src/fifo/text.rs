//! The codes and sentences for queues that are not linearizable.

use super::{Code, Key, Limit, Names, Operation, QueueViolation, describe};

pub const NOT_USED: &str = "no queue was used";

pub const NO_READ: &str = "no dequeue succeeded";

/// Describes the violation of a queue. `failed_write`: the enqueue of the element, which was reported as failed;
/// `defect`: why the proof failed.
pub fn broken(
    key: Key,
    reason: Option<&QueueViolation>,
    failed_write: Option<&Operation>,
    defect: Option<&str>,
    names: &Names,
) -> String {
    let defect = defect.map_or(String::new(), |defect| format!("; but {defect}"));
    let failed = failed_write.and_then(|write| describe::reported_as_failed(write, names));
    let reason = match (reason, failed) {
        (Some(QueueViolation::Invented(value)), Some(failed)) => {
            format!("{} is dequeued, {failed}", names.value(*value))
        }
        _ => describe_violation(reason, names),
    };
    format!("queue k{key}: {reason}{defect}")
}

/// Says how many operations prove the violation.
pub fn unexplained(operations: usize, all: usize) -> String {
    let operations = describe::count(operations, "operation");
    format!("{operations} that no order explains, out of {all}:")
}

/// Says which limit the search reached.
pub fn undecided(key: Key, reached: &Limit) -> String {
    format!(
        "queue k{key}: gave up {}: an element was enqueued more than once",
        reached.describe("steps")
    )
}

/// Returns the code of a violation. `None`: only a search found it.
pub fn code(violation: Option<&QueueViolation>) -> Code {
    match violation {
        None => Code::NotLinearizable,
        Some(QueueViolation::Twice(_)) => Code::Duplicate,
        Some(QueueViolation::Invented(_)) => Code::Phantom,
        Some(QueueViolation::Early(_)) => Code::FutureRead,
        Some(QueueViolation::Overtaken(..) | QueueViolation::Skipped(..)) => Code::OutOfOrder,
        Some(QueueViolation::FoundEmpty(_)) => Code::FoundEmpty,
    }
}

/// Describes a violation.
fn describe_violation(violation: Option<&QueueViolation>, names: &Names) -> String {
    let Some(violation) = violation else {
        return "no order explains the dequeued elements".into();
    };
    let name = |value: &i64| names.value(*value);
    match violation {
        QueueViolation::Twice(value) => format!("{} is dequeued twice", name(value)),
        QueueViolation::Invented(value) => {
            format!("{} is dequeued, which no client enqueued", name(value))
        }
        QueueViolation::Early(value) => {
            format!("{} is dequeued before it was enqueued", name(value))
        }
        QueueViolation::Overtaken(convert, other) => {
            format!(
                "{} is dequeued before {}, which was enqueued before it",
                name(other),
                name(convert)
            )
        }
        QueueViolation::Skipped(convert, other) => {
            format!(
                "{} is dequeued, but {} is not, which was enqueued before it",
                name(other),
                name(convert)
            )
        }
        QueueViolation::FoundEmpty(held) => {
            let names: Vec<String> = held.iter().map(name).collect();
            let names = match names.as_slice() {
                [first, .., last] if names.len() > 4 => {
                    format!("{first}, then {} others, then {last}", names.len() - 2)
                }
                _ => names.join(", then "),
            };
            format!("it is found empty while {names} was in it")
        }
    }
}
