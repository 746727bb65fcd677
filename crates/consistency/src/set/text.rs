//! The sentences about sets.

use super::{Violation, ViolationKind, count_of};
use crate::describe;
use crate::names::NamedRecord;
use firedrill_record::history::{Call, Key};

pub const NO_READ: &str = "no set was ever read";

/// Says that the set may lack elements.
pub fn unread(key: Key) -> String {
    format!("set k{key} was never read after its insertions")
}

/// Says that nothing is wrong.
pub fn agree(insertions: usize, reads: usize) -> String {
    let reads = describe::count(reads, "read");
    format!("{} and {reads} agree", describe::count(insertions, "insertion"))
}

impl ViolationKind {
    /// Describes elements.
    fn describe(self) -> &'static str {
        match self {
            ViolationKind::Lost => "acknowledged and lost",
            ViolationKind::Vanished => "not acknowledged, but read, and lost",
            ViolationKind::Aborted => "read although the insertion was reported as failed",
            ViolationKind::Misplaced => "read from another set than its own",
            ViolationKind::Phantom => "read and never inserted",
            ViolationKind::Duplicated => "twice in one read",
            ViolationKind::Stale => "missed by a later read, and there again (stale)",
        }
    }
}

/// Counts the violations of each kind, and describes the earliest one of the worst kind: the element, the time and the
/// fault.
pub fn summary(NamedRecord { record, names }: NamedRecord, violations: &[Violation]) -> String {
    let counts = ViolationKind::ALL.into_iter().map(|kind| (count_of(violations, kind), kind));
    let parts: Vec<String> = counts
        .filter(|(n, _)| *n > 0)
        .map(|(n, kind)| format!("{} {}", describe::count(n, "element"), kind.describe()))
        .collect();
    let parts = parts.join("; ");
    let Some((first, o)) = violations
        .first()
        .and_then(|violations| Some((violations, *violations.operations.first()?)))
    else {
        return parts;
    };
    let verb = if matches!(o.call, Call::Insert { .. }) { "inserted" } else { "read" };
    let element = names.value(first.element);
    // The time of an insertion does not say when its element was lost or repeated.
    let place = match first.kind {
        ViolationKind::Lost | ViolationKind::Vanished | ViolationKind::Duplicated => String::new(),
        _ => format!(", {}", describe::place(record, o.invoked)),
    };
    format!(
        "{parts}; the first: element {element} of k{}, {verb} at {}{place}",
        first.key,
        record.clock().at(o.invoked)
    )
}

/// Describes a violation.
pub fn element(named: NamedRecord, violation: &Violation) -> String {
    format!(
        "element {} of k{}: {}",
        named.names.value(violation.element),
        violation.key,
        violation.kind.describe()
    )
}
