//! Passes that people have made easier: by a heal that ended an outage, or by waiting, which dilutes one.

use super::{dilution, overlap, replace, text};
use crate::check::spec::{self, Since, Spec};
use crate::check::{Code, Finding, Verdict, key_figures};
use crate::history::action::ActionKind;
use crate::history::run::Run;

/// Makes such a pass inconclusive, and names the held faults in a failure. `judge` repeats the check on another run.
pub(in crate::check) fn review(
    run: &Run,
    spec: &Spec,
    mut finding: Finding,
    judge: impl Fn(&Run) -> Finding,
) -> Finding {
    if finding.verdict == Verdict::Fail {
        let planned = run.record.faults.iter().filter(|fault| fault.line > 0);
        let finding = finding.with_evidence(overlap::unplanned(run).map(text::joined));
        return finding.with_evidence(planned.filter_map(|fault| {
            let (from, to) = (fault.injected.as_ref()?.effective, fault.healed.as_ref()?.issued);
            let time = dilution::held(run, from, to);
            (!time.is_zero()).then(|| text::held(fault, time))
        }));
    }
    let doubt = match spec {
        _ if finding.verdict != Verdict::Pass || run.actions.is_empty() => None,
        Spec::Recovery(rule) if rule.from == Since::Injection => healed_outage(run, rule),
        _ => dilution::needed_time(run, spec, &finding, judge)
            .map(|time| (Code::TooUncertain, text::diluted(time))),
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
