//! Passes that people have made easier: by a heal that ended an outage, or by waiting, which dilutes one.

use std::time::Duration;

use super::{replace, text};
use crate::check::spec::{self, Since, Spec, When};
use crate::check::{Code, Finding, Verdict, key_figures};
use crate::history::Time;
use crate::history::action::ActionKind;
use crate::history::run::Run;

/// Makes such a pass inconclusive.
pub(in crate::check) fn review(run: &Run, spec: &Spec, mut finding: Finding) -> Finding {
    let doubt = match spec {
        _ if finding.verdict != Verdict::Pass || run.actions.is_empty() => None,
        Spec::Recovery(rule) if rule.from == Since::Injection => healed_outage(run, rule),
        Spec::Availability(rule) if rule.when == When::All => diluted(run, rule, &finding),
        _ => None,
    };
    if let Some((code, why)) = doubt {
        let summary = format!("{}; {why}", finding.summary);
        replace(&mut finding, code, summary);
    }
    finding
}

/// Finds a fault that might have exceeded the limit if a person had not healed it during its outage.
fn healed_outage(run: &Run, rule: &spec::Recovery) -> Option<(Code, String)> {
    key_figures::recovery_times(&run.record, rule).iter().find_map(|time| {
        let fault = run.record.faults.iter().find(|fault| fault.number() == time.fault)?;
        let heal = run.actions.iter().find(|a| a.kind == ActionKind::Heal { fault: fault.id })?;
        let after_heal = time.from_s + time.figure.value / 1e3 - heal.at.as_secs_f64();
        let is_in_doubt =
            fault.planned_for.as_secs_f64() + after_heal > rule.within.0.as_secs_f64();
        (after_heal > 0.0 && is_in_doubt)
            .then(|| (Code::FaultCutShort, text::healed_outage(fault, heal)))
    })
}

/// Whether the limit would be missed without the successful operations of holds and waits.
fn diluted(run: &Run, rule: &spec::Availability, finding: &Finding) -> Option<(Code, String)> {
    let load = run.record.load?;
    let end = load.ended?;
    let added = held(run, end).max(waited(run, load.began));
    let share = added.as_secs_f64() / end.since(load.began).as_secs_f64();
    let failed = 1.0 - finding.figures.get("availability_percent")? / 100.0;
    let is_diluted = failed > (1.0 - rule.at_least.fraction()) * (1.0 - share).max(0.0);
    (is_diluted && !added.is_zero()).then(|| (Code::TooUncertain, text::diluted(added)))
}

fn held(run: &Run, end: Time) -> Duration {
    let holds = run.actions.iter().filter(|action| action.kind == ActionKind::Hold);
    let lengths = holds.map(|hold| {
        let mut later = run.actions.iter().filter(|action| action.at >= hold.at);
        let next = later.find(|a| matches!(a.kind, ActionKind::Continue | ActionKind::Finish));
        next.map_or(end, |action| action.at).since(hold.at)
    });
    lengths.sum()
}

/// By how much steps that wait have delayed the plan.
fn waited(run: &Run, began: Time) -> Duration {
    let delays = run.actions.iter().filter_map(|action| {
        let (ActionKind::WaitEnded { fault, .. } | ActionKind::InjectNow { fault }) = action.kind
        else {
            return None;
        };
        let fault = run.record.faults.iter().find(|other| other.id == fault)?;
        fault.injected.as_ref()?.issued.since(began).checked_sub(fault.planned_at)
    });
    delays.max().unwrap_or_default()
}
