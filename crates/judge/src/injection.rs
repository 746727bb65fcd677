//! Whether the injection and the heal of each fault were proven. A fault that was not injected says nothing about the
//! system, so its case is inconclusive, never a pass.

mod text;

use super::{Case, CaseKind, Code, Finding};
use firedrill_record::history::{Change, FaultSpan};

/// Returns the two cases of a fault: its injection and its heal.
pub fn cases(fault: &FaultSpan) -> [Case; 2] {
    let name = format!("fault {} {}", fault.number(), fault.fault);
    let injected = case(fault, format!("{name}: injected"), CaseKind::Injection, &fault.injected);
    let healed = case(fault, format!("{name}: healed"), CaseKind::Heal, &fault.healed);
    [injected, healed]
}

fn case(fault: &FaultSpan, name: String, kind: CaseKind, change: &Option<Change>) -> Case {
    let code = match change {
        None if fault.injected.is_none() => Code::FaultNotInjected,
        None => Code::FaultNotHealed,
        Some(Change { unproven: Some(_), .. }) => Code::FaultNotProven,
        Some(change) if change.evidence.is_empty() => Code::FaultNotMeasured,
        Some(_) => Code::Ok,
    };
    let mut finding = Finding::new(code, text::summary(fault, kind, change.as_ref()));
    if let Some(change) = change {
        finding = finding
            .with_evidence(change.evidence.iter().map(|e| format!("{}: {}", e.node, e.measured)))
            .with_figure(format!("{}_in_ms", text::verb(kind)), duration_ms(change));
    }
    let finding = finding.during(Some(fault));
    let seconds = change.as_ref().map_or(0.0, |c| c.measured.since(c.issued).as_secs_f64());
    Case { name, kind, line: fault.planned_line(), finding, seconds }
}

fn duration_ms(change: &Change) -> f64 {
    change.effective.since(change.issued).as_secs_f64() * 1e3
}
