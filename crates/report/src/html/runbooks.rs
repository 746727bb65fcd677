//! The steps of runbooks: a bar for each on the timeline, and a table for each fault.

use jiff::Timestamp;
use serde_json::{Value, json};

use super::Page;
use super::axis::Axis;
use super::lane::{Bar, Lane};
use crate::layout::{date, millis};
use firedrill_judge::runbooks::describe_state;
use firedrill_record::history::runbook::{Phase, StepRecord, StepState};
use firedrill_record::history::{Record, Time};

/// A lane for each step that has started.
pub(super) fn lanes(axis: &Axis, record: &Record) -> impl Iterator<Item = Lane> {
    let lane = |step: &StepRecord| {
        let from = step.from?.as_secs_f64();
        let to = step.to.map_or(axis.end(), Time::as_secs_f64);
        let (class, remark) = match step.state {
            StepState::Failed(_) => ("problem", ", failed"),
            StepState::Done => ("teal", ""),
            _ => ("grey", ", not finished"),
        };
        let label = match step.phase {
            _ if step.number > 1 => "",
            Phase::Failover => "Failover",
            Phase::Failback => "Failback",
            _ => "Switchover",
        };
        let text = format!("{}: {}{remark}", step.name, millis((to - from).max(0.0) * 1e3));
        Lane::captioned(label, vec![Bar::new(axis, (from, to), class, &text)]).pop()
    };
    record.runbooks.steps.iter().filter_map(lane)
}

/// An entry for each fault with steps.
pub(super) fn tables(page: Page, record: &Record) -> Vec<Value> {
    let began = record.header.began.parse::<Timestamp>().ok();
    let utc =
        |at: Option<Time>| Some(date(&began?.checked_add(at?.since(Time::ZERO)).ok()?.to_string()));
    let row = |step: &StepRecord| {
        let status = match step.state {
            StepState::Done => "pass",
            StepState::Failed(_) => "fail",
            _ => "skipped",
        };
        let from = utc(step.from);
        let result = describe_state(step);
        let result = page.quoting(&result);
        json!({"step": step, "from": from, "status": status, "result": result})
    };
    let all = record.faults.iter().filter_map(|fault| {
        let steps = record.runbooks.steps.iter().filter(|step| step.fault == fault.id);
        let has_fence =
            steps.clone().any(|step| step.phase == Phase::Failover && !step.fenced.is_empty());
        let has_open_way = steps.clone().any(|step| step.could_reach_lost_zone);
        let rows = Some(steps.map(row).collect::<Vec<_>>()).filter(|rows| !rows.is_empty())?;
        let [injected, healed] = [&fault.injected, &fault.healed]
            .map(|change| utc(change.as_ref().map(|c| c.effective)));
        let number = fault.number();
        let what = &fault.what;
        Some(json!({
            "number": number, "what": what, "from": injected, "to": healed, "rows": rows,
            "has_fence": has_fence, "has_open_way": has_open_way,
        }))
    });
    all.collect()
}
