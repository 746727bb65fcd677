//! The sentences about linearizable objects.

use super::Linearized;
use crate::describe;

/// Says that the objects are linearizable, or why there is no proof.
pub fn summary(all: &Linearized) -> String {
    let operations = describe::count(all.operations, "operation");
    let which = format!("{operations} on {} {}", all.objects, kind(all.kind, all.objects));
    match &all.unproven {
        Some((object, reason)) => {
            let object = object.as_ref().map(|object| format!(" for {} {object}", all.kind));
            let object = object.unwrap_or_default();
            format!("{which} seem linearizable, but without a proof{object}: {reason}")
        }
        None if all.is_proven => {
            format!("{which} are linearizable: an order that explains them was found and replayed")
        }
        None => format!("{which} are linearizable"),
    }
}

/// Returns the kind in the plural, unless there is one object: `queues`, `sets of registers`.
fn kind(kind: &str, objects: usize) -> String {
    match kind.split_once(" of ") {
        _ if objects == 1 => kind.to_string(),
        Some((first, rest)) => format!("{first}s of {rest}"),
        None => format!("{kind}s"),
    }
}
