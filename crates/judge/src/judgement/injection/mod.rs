//! Whether the injection and the heal of each fault were proven. A fault that was not injected says nothing about the
//! system, so its case is inconclusive, never a pass.

mod text;

use crate::claims::claim::Doubt;
use crate::drill::actions;
use crate::judgement::early_end;
use crate::{Case, CaseKind, Code, Finding, RunCheck};
use firedrill_record::history::{Change, FaultSpan, Record};

/// Returns the cases of a fault: its injection, and any heal. Without checks, a fault may end at any time.
pub fn cases(
    record: &Record,
    fault: &FaultSpan,
    checks: &[RunCheck],
    has_checks: bool,
) -> Vec<Case> {
    let separated = actions::separated(record, fault);
    let mut injection =
        case(record, fault, CaseKind::Injection, fault.injected.as_ref(), separated);
    let response = actions::response(record, fault);
    for (name, time) in [
        ("time_to_detect_ms", response.time_to_detect),
        ("time_to_mitigate_ms", response.time_to_mitigate),
    ] {
        if let Some(time) = time {
            injection.finding.figures.insert(name.into(), time.as_secs_f64() * 1e3);
        }
    }

    let ended_early = if has_checks { early_end::ended_early(record, fault, checks) } else { None };
    let mut cases = vec![injection];
    if fault.kind().has_heal() {
        cases.push(case(record, fault, CaseKind::Heal, fault.healed.as_ref(), ended_early));
    }
    cases
}

/// The case of an injection or a heal. `interference` says how an action has changed it, and counts only if the fault
/// was not skipped and the change is proven.
fn case(
    record: &Record,
    fault: &FaultSpan,
    kind: CaseKind,
    change: Option<&Change>,
    interference: Option<Doubt>,
) -> Case {
    let summary = text::summary(fault, kind, change);
    let (code, summary) = if let Some(skipped) = actions::skipped(record, fault) {
        skipped
    } else if let Some(code) = missing_proof(fault, change) {
        (code, summary)
    } else {
        interference.unwrap_or((Code::Ok, summary))
    };
    let mut finding = Finding::new(code, summary).during(Some(fault));
    if let Some(change) = change {
        let evidence = change.evidence.iter().map(|e| format!("{}: {}", e.node, e.measured));
        finding = finding
            .with_evidence(evidence)
            .with_figure(format!("{}_in_ms", text::verb(kind)), duration_ms(change));
    }
    let name = format!("fault {} {}: {}", fault.number(), fault.fault, text::verb(kind));
    let seconds = change.map_or(0.0, |c| c.measured.since(c.issued).as_secs_f64());
    Case { name, kind, line: fault.planned_line(), finding, seconds }
}

fn missing_proof(fault: &FaultSpan, change: Option<&Change>) -> Option<Code> {
    match change {
        None if fault.injected.is_none() => Some(Code::FaultNotInjected),
        None => Some(Code::FaultNotHealed),
        Some(Change { unproven: Some(_), .. }) => Some(Code::FaultNotProven),
        Some(change) => change.evidence.is_empty().then_some(Code::FaultNotMeasured),
    }
}

fn duration_ms(change: &Change) -> f64 {
    change.effective.since(change.issued).as_secs_f64() * 1e3
}
