//! Whether a fault `dependency` has met the system's own calls.

use super::text;
use crate::times::window::Window;
use crate::{Case, CaseKind, Code, Finding};
use firedrill_record::history::Record;
use firedrill_record::history::calls::DependencyCall;
use firedrill_record::inventory::NodeId;

/// A fault `dependency` that was injected.
pub(super) struct CallFault<'a> {
    pub window: Window<'a>,
    pub to: &'a str,
    rule: u32,
    /// The calls to its dependency during its time.
    calls: Vec<(&'a NodeId, &'a DependencyCall)>,
}

impl<'a> CallFault<'a> {
    pub fn all(record: &'a Record) -> Vec<CallFault<'a>> {
        let fault = |window: Window<'a>| {
            let (rule, to) = record.calls.rules.get(&window.fault.id)?;
            let mut calls = record.calls.to(to);
            calls.retain(|(_, call)| (window.injected.issued..=window.end()).contains(&call.at));
            Some(CallFault { window, to, rule: *rule, calls })
        };
        Window::all(record).filter_map(fault).collect()
    }

    /// The calls that it has affected.
    pub fn matched(&self) -> impl Iterator<Item = &'a DependencyCall> {
        self.calls.iter().map(|(_, call)| *call).filter(|call| call.rules.contains(&self.rule))
    }
}

/// One case for each of these faults. The random faults of one entry need calls as a whole.
pub(crate) fn cases(record: &Record) -> Vec<Case> {
    let all = CallFault::all(record);
    let case = |one: &CallFault| {
        let fault = one.window.fault;
        let count = one.matched().count();
        let is_like = |other: &&CallFault| {
            other.rule == one.rule
                && fault.is_planned()
                && other.window.fault.planned_line() == fault.planned_line()
        };
        let has_met =
            count > 0 || all.iter().filter(is_like).any(|other| other.matched().next().is_some());
        let skipped = one.calls.iter().find(|(_, call)| call.skipped_rules.contains(&one.rule));
        let doubt =
            skipped.map(|(node, call)| (Code::CallsUnreadable, text::unreadable(node, call)));
        let doubt = doubt.or_else(|| {
            (!has_met)
                .then(|| (Code::NoCalls, text::unmatched(one.to, one.calls.len(), &record.calls)))
        });
        let resets = record.calls.resets(one.to, one.window.injected.issued, one.window.end());
        let (code, summary) = doubt.unwrap_or((Code::Ok, text::matched(one.to, count, resets)));
        Case {
            name: format!("fault {} {}: calls", fault.number(), fault.fault),
            kind: CaseKind::Drill,
            line: fault.planned_line(),
            finding: Finding::new(code, summary)
                .during(Some(fault))
                .with_figure("matched_calls", count as f64)
                .with_figure("reset_connections", resets as f64),
            seconds: 0.0,
        }
    };
    all.iter().map(case).collect()
}
