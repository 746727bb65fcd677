//! The sentences about the recovery of service.

use std::time::Duration;

use super::{AfterHeal, FaultResult, RecoveryOutcome, Uncertainty, millis};
use crate::spec::{self, Since};
use crate::{Code, describe};
use firedrill_record::quantity::Span;

/// Shorter times are often only the wait for the next operation.
const NOTICEABLE: Duration = Duration::from_millis(250);

pub const NO_OPERATION: &str = "the clients invoked no operation: no figure";

/// Says that the plan has no fault, or not this one.
pub fn no_fault(name: Option<&str>) -> String {
    match name {
        Some(name) => format!("no fault `{name}` in the plan"),
        None => "no fault in the plan: nothing to recover from".into(),
    }
}

/// Names a kind of operation.
pub fn kind(model: &str, kind: u32) -> String {
    match (model, kind) {
        ("requests", _) => format!("request {} of the mix", kind + 1),
        ("queue", 0) => "dequeues".into(),
        ("queue", _) => "enqueues".into(),
        (_, 0) => "reads".into(),
        _ => "writes".into(),
    }
}

/// Summarizes all faults. `deciding`: the one that decides; `worst`: the one with the longest recovery time;
/// `after_heal`: the longest disturbance by a heal, which is named if it is the larger figure.
pub fn summary(
    deciding: Option<&FaultResult>,
    worst: Option<&FaultResult>,
    after_heal: Option<Duration>,
    &spec::Recovery { within, ref fault, .. }: &spec::Recovery,
) -> String {
    let name = worst.map_or("", figure_name);
    // The outage of the whole drill may have begun earlier.
    let start = worst.filter(|_| fault.is_some()).map(|result| match result.since {
        Since::Injection => format!(" from the start of fault {}", result.fault.number()),
        Since::Heal => format!(" from the heal of fault {}", result.fault.number()),
    });
    let start = start.unwrap_or_default();
    let share = worst.map(served).unwrap_or_default();
    match (deciding, worst.map(|result| &result.outcome)) {
        (Some(result), _) => {
            // The limit follows the figure that misses it.
            let is_fine =
                matches!(result.after_heal, Some(AfterHeal::Back(time)) if time <= within.0);
            let after = if is_fine { String::new() } else { after_the_heal(result) };
            format!("{}{after}, allowed {within}{}", line(result), doubt(result, within))
        }
        (None, Some(RecoveryOutcome::AtMost { elapsed, .. })) => {
            format!("{name} at most {}{start}, allowed {within}", ms(*elapsed))
        }
        (None, Some(RecoveryOutcome::Back { elapsed, resolution, .. })) => {
            let after = after_heal.filter(|after| *after > *elapsed + *resolution + NOTICEABLE);
            let after = after.map(|after| format!(", after a heal {}", ms(after)));
            let (time, after) = (describe::range(*elapsed, *resolution), after.unwrap_or_default());
            format!("{name} {time}{start}{share}{after}, allowed {within}")
        }
        (None, _) => format!("recovery within {within}"),
    }
}

/// The name of the figure, as on the page of a run.
fn figure_name(result: &FaultResult) -> &'static str {
    match (result.since, result.served) {
        (Since::Injection, None) => "outage",
        (Since::Injection, Some(_)) => "degraded",
        (Since::Heal, _) => "recovery",
    }
}

fn served(result: &FaultResult) -> String {
    let text = |share| format!(" with {share}% of all operations served");
    result.served.map(text).unwrap_or_default()
}

/// Says why a time within the limit is no pass, and what to change.
fn doubt(result: &FaultResult, within: Span) -> String {
    match (result.evaluation.code(), result.helped_by, result.partial) {
        (Code::EndedByHeal | Code::TooUncertain, helped_by, Some(outage)) => format!(
            "; but {:.0}% of the operations still failed until {}, and too few succeeded in time \
             to show that this has ended: raise `rate`, or {}",
            100.0 * outage.share,
            outage.last_failure,
            if helped_by.is_some() { "let the fault last longer" } else { "`recover`" }
        ),
        (Code::EndedByHeal, Some(healed), _) => describe::ended_by_heal(healed, within),
        (Code::TooShort, ..) if matches!(result.after_heal, Some(AfterHeal::CutOff { .. })) => {
            "; that is too short for a verdict".into()
        }
        (Code::NoWitness, ..) => describe::without_witness(result.fault),
        _ => String::new(),
    }
}

/// Describes a fault with its recovery and its outage.
pub fn evidence(result: &FaultResult) -> String {
    let mut line = line(result) + &after_the_heal(result);
    if let Some((sum, longest, _)) = result.outage.filter(|(sum, ..)| !sum.is_zero()) {
        line += &format!("; no client was served for {}", ms(sum));
        if longest < sum {
            line += &format!(" in total, at most {} at a time", ms(longest));
        }
    }
    line
}

fn line(result: &FaultResult) -> String {
    let name = figure_name(result);
    let of_kind = result.lagging.as_ref().map(|kind| format!(" for {kind}")).unwrap_or_default();
    let outcome = match &result.outcome {
        RecoveryOutcome::NoStart(reason) => reason.to_string(),
        RecoveryOutcome::Idle => "no operation was in flight: no figure".into(),
        RecoveryOutcome::TooShort(left) => {
            format!("only {} until the next fault or the load's end: no figure", ms(*left))
        }
        RecoveryOutcome::Back { elapsed, resolution, uncertainty } => {
            let uncertain = ", too uncertain for a verdict";
            let uncertainty = match uncertainty {
                _ if result.evaluation == Code::EndedByHeal => String::new(),
                Some(Uncertainty::Rate) => {
                    format!("{uncertain}; a higher `rate` gives a finer resolution")
                }
                Some(Uncertainty::Injection(width)) => {
                    format!("{uncertain}, because the injection took {}", ms(*width))
                }
                Some(Uncertainty::Rare(kind)) => format!("{uncertain}; {}", too_rare(kind)),
                Some(Uncertainty::Waiting(kind)) => {
                    format!("{uncertain}, because {kind} waited that long for an answer")
                }
                Some(Uncertainty::NoSuccess(kind)) => {
                    format!("{uncertain}, because there was no later success for {kind}")
                }
                None => String::new(),
            };
            let (time, share) = (describe::range(*elapsed, *resolution), served(result));
            format!("{name} {time}{of_kind}{share}{uncertainty}")
        }
        RecoveryOutcome::AtMost { elapsed, .. } => format!("{name} at most {}", ms(*elapsed)),
        RecoveryOutcome::NotBack { waited, before_fault, last_bad } => {
            let end = if *before_fault { "the next fault began" } else { "the load ended" };
            let last = match result.lagging {
                Some(_) => "the last failure was at",
                None => "the last window below the requirement starts at",
            };
            format!("not back{of_kind} after {}, when {end}; {last} {last_bad}", ms(*waited))
        }
    };
    format!("{}: {outcome}", describe::fault(result.fault))
}

fn after_the_heal(result: &FaultResult) -> String {
    let when = if result.has_failback { "in the failback" } else { "after the heal" };
    match &result.after_heal {
        None => String::new(),
        Some(AfterHeal::Back(elapsed)) => format!("; {when} {}", ms(*elapsed)),
        Some(AfterHeal::Uncertain(kind)) => {
            format!("; {when} too uncertain for a verdict; {}", too_rare(kind))
        }
        Some(AfterHeal::CutOff { waited, has_ended }) => format!(
            "; {when} another outage {} the last {} before the next fault or the load's end",
            if *has_ended { "within" } else { "for" },
            ms(*waited)
        ),
        Some(AfterHeal::NotBack(waited)) => {
            format!("; {when} not back within {}", ms(*waited))
        }
    }
}

fn too_rare(kind: &str) -> String {
    format!("there are too few samples for {kind}: raise `rate`, or the `weight` of a request")
}

fn ms(span: Duration) -> String {
    describe::millis(millis(span))
}
