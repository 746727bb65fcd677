//! The sentences about the injection and the heal of a fault.

use super::{Change, FaultSpan, duration_ms};
use crate::CaseKind;

/// Returns the past tense of the change.
pub fn verb(kind: CaseKind) -> &'static str {
    if kind == CaseKind::Heal { "healed" } else { "injected" }
}

/// Describes the change, or says that there was none.
pub fn summary(fault: &FaultSpan, kind: CaseKind, change: Option<&Change>) -> String {
    let verb = verb(kind);
    let what = match change {
        None if kind == CaseKind::Heal && fault.injected.is_none() => {
            "never injected, so never healed".into()
        }
        None => format!("it was never {verb}"),
        Some(Change { unproven: Some(reason), .. }) => format!("not proven: {reason}"),
        Some(change) if change.evidence.is_empty() => "nothing was measured".into(),
        Some(change) => match fault.late_completion(change) {
            Some(end) if kind != CaseKind::Heal => {
                format!("{verb} in {:.1} s", end.since(change.issued).as_secs_f64())
            }
            _ => format!("{verb} in {:.1} ms", duration_ms(change)),
        },
    };
    format!("{}: {what}", fault.what)
}
