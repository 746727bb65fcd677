//! Passes that people have made easier by waiting, which dilutes an outage.

use super::{dilution, overlap, replace, text};
use crate::{Code, Finding, Spec, Verdict};
use firedrill_record::history::run::Run;

/// Makes such a pass inconclusive, and names the held faults in a failure. `judge` repeats the check on another run.
pub(crate) fn review(
    run: &Run,
    spec: &Spec,
    mut finding: Finding,
    judge: impl Fn(&Run) -> Finding,
) -> Finding {
    if finding.verdict == Verdict::Fail {
        let planned = run.record.faults.iter().filter(|fault| fault.is_planned());
        let finding = finding.with_evidence(overlap::unplanned(run).map(text::joined));
        return finding.with_evidence(planned.filter_map(|fault| {
            let (from, to) = (fault.injected.as_ref()?.effective, fault.healed.as_ref()?.issued);
            let time = dilution::held(run, from, to);
            (!time.is_zero()).then(|| text::held(fault, time))
        }));
    }
    if finding.verdict == Verdict::Pass
        && !run.actions.is_empty()
        && let Some(time) = dilution::needed_time(run, spec, &finding, judge)
    {
        let summary = format!("{}; {}", finding.summary, text::diluted(time));
        replace(&mut finding, Code::TooUncertain, summary);
    }
    finding
}
