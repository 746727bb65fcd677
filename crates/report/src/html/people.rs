//! What people did and expected during a drill.

use std::time::Duration;

use serde_json::{Value, json};

use super::axis::Axis;
use super::lane::Bar;
use crate::actions::describe;
use firedrill_judge::actions::{hypothesis_mark, response};
use firedrill_record::history::Record;
use firedrill_record::history::action::ActionKind;

/// A row for each injected fault that has a hypothesis or a mark.
pub(super) fn responses(record: &Record) -> Vec<Value> {
    let seconds = |time: Option<Duration>| time.map(|time| format!("{:.1} s", time.as_secs_f64()));
    let rows = record.faults.iter().filter(|fault| fault.injected.is_some()).filter_map(|fault| {
        let times = response(record, fault);
        let expected = record.hypotheses.get(&fault.id);
        let detect = seconds(times.time_to_detect);
        let mitigate = seconds(times.time_to_mitigate);
        let confirmed = hypothesis_mark(record, fault.id).map(|(_, confirmed)| confirmed);
        expected.or(detect.as_ref()).or(mitigate.as_ref())?;
        Some(json!({
            "fault": format!("{}: {}", fault.number(), fault.what),
            "expected": expected,
            "confirmed": confirmed,
            "detect": detect,
            "mitigate": mitigate,
        }))
    });
    rows.collect()
}

/// Notes, marks, holds and skipped faults. Other actions have the bars of their faults.
pub(super) fn bars(axis: &Axis, record: &Record) -> Vec<Bar> {
    let bars = record.actions.iter().filter_map(|action| {
        let mut later = record.actions.iter().filter(|other| other.at >= action.at);
        let end = match action.kind {
            ActionKind::Hold => {
                let end = later
                    .find(|other| matches!(other.kind, ActionKind::Continue | ActionKind::Finish));
                end.map_or(f64::INFINITY, |end| end.at.as_secs_f64())
            }
            ActionKind::Note { .. }
            | ActionKind::Noticed
            | ActionKind::Fixed
            | ActionKind::Skip { .. } => action.at.as_secs_f64(),
            _ => return None,
        };
        Some(Bar::new(axis, (action.at.as_secs_f64(), end), "teal", &describe(action)))
    });
    bars.collect()
}
