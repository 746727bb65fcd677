//! The sentences about an alert.

use super::StepResult;
use super::step::{EarlyEnd, Outcome, Step};
use crate::spec::Alert;
use crate::{Code, describe};
use firedrill_record::history::{LoadClock, Record, Sample, SampleValue, Time};
use firedrill_text::quantity::Span;

pub const NO_FAULT: &str = "no fault in the plan: no alert is expected";

/// Says that other alerts may have fired. `sample`: one without a result.
pub fn others_unknown(clock: LoadClock, sample: Option<&Sample>) -> String {
    match sample {
        Some(Sample { at, value: SampleValue::Unknown(reason), .. }) => {
            format!(
                "the state of the other alerts is unknown at {at}: {reason}",
                at = clock.at(*at)
            )
        }
        _ => "the state of the other alerts is unknown".into(),
    }
}

/// Summarizes all faults. `deciding`: the step that decides. `cause`: why the alert is missing, if known.
pub fn summary(
    spec: &Alert,
    results: &[StepResult],
    deciding: Option<&StepResult>,
    cause: Option<&str>,
) -> String {
    if let Some(deciding) = deciding {
        return describe_step(spec, deciding)
            + &cause.map(|cause| format!("; {cause}")).unwrap_or_default();
    }
    let mut parts = vec![];
    for step in [Step::Fires, Step::Delivered, Step::Resolves] {
        let of_step = results.iter().filter(|result| result.step == step);
        let slowest = of_step.max_by_key(|result| match result.outcome {
            Outcome::After(elapsed, _) => elapsed,
            _ => std::time::Duration::ZERO,
        });
        parts.extend(slowest.map(outcome));
    }
    if parts.is_empty() {
        format!("no alert but {} fired", spec.selector())
    } else {
        format!("{} {}", spec.selector(), parts.join("; "))
    }
}

/// Describes one step after a fault.
pub fn describe_step(spec: &Alert, result: &StepResult) -> String {
    format!("{}: {} {}", describe::fault(result.fault), spec.selector(), outcome(result))
}

/// Follows the summary. `is_required`: the check has `until: heal`.
pub fn early_end(EarlyEnd { fault, lead, doubt, .. }: &EarlyEnd) -> String {
    let lead = describe::millis(lead.as_secs_f64() * 1e3);
    let fault = describe::fault(fault);
    match doubt {
        Some(reason) => {
            format!("; but its state was unknown {lead} before the heal of {fault}: {reason}")
        }
        None => format!("; but it gave the all-clear {lead} before the heal of {fault}"),
    }
}

/// Describes another alert that fired.
pub fn other(spec: &Alert, name: &str, record: &Record, at: Time) -> String {
    let place = describe::place(record, at);
    format!(
        "{name} fired at {at}, {place}; allowed only {}",
        spec.selector(),
        at = record.clock().at(at)
    )
}

fn outcome(result: &StepResult) -> String {
    let (verb, origin) = match result.step {
        Step::Fires => ("fired", "injection"),
        Step::Delivered => ("arrived", "injection"),
        Step::Resolves => ("was resolved", "heal"),
    };
    let limit = Span(result.limit);
    let ms = |span: std::time::Duration| describe::millis(span.as_secs_f64() * 1e3);
    match &result.outcome {
        Outcome::NoProvenChange => format!("has no proven {origin} from which to measure"),
        Outcome::AlreadyFiring => "was already firing before the fault".into(),
        Outcome::ActiveBefore(lead) => {
            format!("had become active {} before the fault, which did not cause it", ms(*lead))
        }
        Outcome::NeverFired => "did not fire, so nothing shows that it is resolved".into(),
        Outcome::Unknown(reason) => format!("has an unknown state: {reason}"),
        Outcome::After(elapsed, _) if result.step == Step::Resolves && elapsed.is_zero() => {
            "was not firing at the heal".into()
        }
        Outcome::After(elapsed, resolution) => {
            let time = describe::range(*elapsed, *resolution);
            format!("{verb} {time} after the {origin}, allowed {limit}")
        }
        Outcome::TimedOut(waited) => {
            let negation = match result.step {
                Step::Fires => "did not fire",
                Step::Delivered => "did not arrive",
                Step::Resolves => "was not resolved",
            };
            let end = match result.step {
                _ if result.evaluation != Code::TooShort => "",
                Step::Resolves => ", when the next fault began or the drill ended",
                _ => ", when the fault ended",
            };
            format!("{negation} within {} of the {origin}{end}, allowed {limit}", ms(*waited))
        }
    }
}
