//! The sentences about an alert.

use super::Measured;
use super::step::{Outcome, Step};
use crate::check::spec::Alert;
use crate::check::{Code, describe};
use crate::history::{Record, Sample, SampleValue, Time};
use crate::quantity::Span;

pub const NO_FAULT: &str = "no fault in the plan: no alert is expected";

/// Says that other alerts may have fired. `sample`: one without a result.
pub fn others_unknown(sample: Option<&Sample>) -> String {
    match sample {
        Some(Sample { at, value: SampleValue::Unknown(why), .. }) => {
            format!("the state of the other alerts is unknown at {at}: {why}")
        }
        _ => "the state of the other alerts is unknown".into(),
    }
}

/// Summarizes all faults. `blamed`: the step that decides. `cause`: why the alert is missing, if known.
pub fn summary(
    spec: &Alert,
    all: &[Measured],
    blamed: Option<&Measured>,
    cause: Option<&str>,
) -> String {
    if let Some(blamed) = blamed {
        return one(spec, blamed) + &cause.map(|cause| format!("; {cause}")).unwrap_or_default();
    }
    let mut parts = vec![];
    for step in [Step::Fires, Step::Delivered, Step::Resolves] {
        let of = all.iter().filter(|one| one.step == step);
        let slowest = of.max_by_key(|one| match one.outcome {
            Outcome::After(took, _) => took,
            _ => std::time::Duration::ZERO,
        });
        parts.extend(slowest.map(outcome));
    }
    match parts.is_empty() {
        true => format!("no alert but {} fired", spec.selector()),
        false => format!("{} {}", spec.selector(), parts.join("; ")),
    }
}

/// Describes one step after a fault.
pub fn one(spec: &Alert, one: &Measured) -> String {
    format!("{}: {} {}", describe::fault(one.fault), spec.selector(), outcome(one))
}

/// Describes another alert that fired.
pub fn other(spec: &Alert, name: &str, record: &Record, at: Time) -> String {
    let place = describe::place(record, at);
    format!("{name} fired at {at}, {place}; allowed only {}", spec.selector())
}

fn outcome(one: &Measured) -> String {
    let (done, origin) = match one.step {
        Step::Fires => ("fired", "injection"),
        Step::Delivered => ("arrived", "injection"),
        Step::Resolves => ("was resolved", "heal"),
    };
    let limit = Span(one.limit);
    let ms = |span: std::time::Duration| describe::millis(span.as_secs_f64() * 1e3);
    match &one.outcome {
        Outcome::NoOrigin => format!("has no proven {origin} from which to measure"),
        Outcome::AlreadyFiring => "was already firing before the fault".into(),
        Outcome::ActiveBefore(lead) => {
            format!("had become active {} before the fault, which did not cause it", ms(*lead))
        }
        Outcome::NeverFired => "did not fire, so nothing shows that it is resolved".into(),
        Outcome::Unknown(why) => format!("has an unknown state: {why}"),
        Outcome::After(took, _) if one.step == Step::Resolves && took.is_zero() => {
            "was not firing at the heal".into()
        }
        Outcome::After(took, resolution) => {
            let resolution = match resolution.is_zero() {
                true => String::new(),
                false => format!(" \u{b1} {}", ms(*resolution)),
            };
            format!("{done} {}{resolution} after the {origin}, allowed {limit}", ms(*took))
        }
        Outcome::Not(waited) => {
            let not = match one.step {
                Step::Fires => "did not fire",
                Step::Delivered => "did not arrive",
                Step::Resolves => "was not resolved",
            };
            let end = match one.step {
                _ if one.code != Code::TooShort => "",
                Step::Resolves => ", when the next fault began or the drill ended",
                _ => ", when the fault ended",
            };
            format!("{not} within {} of the {origin}{end}, allowed {limit}", ms(*waited))
        }
    }
}
