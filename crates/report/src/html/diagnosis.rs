//! The parts of a page that show what the system has answered and logged.

use serde_json::{Value, json};

use super::axis::Axis;
use super::lane::Bar;
use crate::CaseReport;
use crate::diagnosis::{self, Diagnosis, time_of_day};
use crate::layout::{count, instant, millis};
use crate::logs::{Excerpt, NewPattern, Severity};
use firedrill_consistency::describe;
use firedrill_consistency::names::Names;
use firedrill_record::history::{Operation, Record, Time};
use firedrill_text::shorten;

/// How many new patterns of a node are listed, and how many of all nodes are marked on the timeline.
const PATTERNS_MAX: usize = 30;
const MARKS_MAX: usize = 100;

fn time(record: &Record, at: Time) -> Value {
    let clock = record.clock();
    let seconds = (clock.seconds(at.as_secs_f64()) * 1e3).round() / 1e3;
    let text = instant(clock, at.as_secs_f64());
    json!({"seconds": seconds, "text": text, "utc": time_of_day(record, at)})
}

fn entry(record: &Record, Excerpt { at, node, text, severity }: &Excerpt) -> Value {
    json!({"at": time(record, *at), "node": node, "text": text, "kind": severity})
}

/// The story of each of the first violations of a case.
pub(super) fn stories(case: &CaseReport, record: &Record, diagnosis: &Diagnosis) -> Vec<Value> {
    let story = |operation: &Operation| {
        let mentions = diagnosis.mentions(operation).into_iter();
        json!({
            "title": if record.requests.is_empty() {
                describe::call(&operation.call, &Names::default())
            } else {
                record.operation_name(&operation.call).into()
            },
            "at": time(record, operation.invoked),
            "facts": diagnosis.story(record, operation),
            "trace": diagnosis.trace_link(operation),
            "has_value": diagnosis.exchanges.get(&operation.id).map(|e| !e.value.is_empty()),
            "entries": mentions.map(|excerpt| entry(record, excerpt)).collect::<Vec<_>>(),
        })
    };
    diagnosis::violations(case, record).into_iter().map(story).collect()
}

/// The first operation of each kind of error, and the slowest ones if they have traces.
pub(super) fn errors(record: &Record, diagnosis: &Diagnosis) -> Vec<Value> {
    let errors = diagnosis::errors(record, Time::ZERO).into_iter();
    let errors = errors.map(|kind| (count(kind.count), kind.reason.to_string(), kind.first));
    let slowest = diagnosis::slowest(record).into_iter();
    let slowest = slowest.filter(|operation| diagnosis.trace_link(operation).is_some()).map(|o| {
        let took = millis(diagnosis::latency(o).as_secs_f64() * 1e3);
        (String::new(), format!("among the slowest successes: {took}"), o)
    });
    let row = |(count, kind, operation): (String, String, &Operation)| {
        json!({
            "count": count,
            "kind": kind,
            "at": time(record, operation.invoked),
            "node": operation.node,
            "exchange": diagnosis.exchanges.get(&operation.id),
            "trace": diagnosis.trace_link(operation),
        })
    };
    errors.chain(slowest).map(row).collect()
}

/// The new patterns by node, and the sample with the changes of faults. `limit`: the maximum length of lists.
pub(super) fn logs(record: &Record, diagnosis: &Diagnosis, limit: usize) -> Option<Value> {
    let logs = &diagnosis.logs;
    if logs.sample.is_empty() {
        return None;
    }

    let mut entries = fault_changes(record, limit);
    // A page that is too large keeps every n-th entry.
    let step = super::LIST_LIMITS[0] / limit;
    for excerpt in logs.sample.iter().step_by(step) {
        entries.push((excerpt.at, entry(record, excerpt)));
    }
    entries.sort_by_key(|(at, _)| *at);

    let omitted = logs.omitted.iter().map(|(node, n)| format!("{} of {node}", count(*n as u64)));
    Some(json!({
        "nodes": patterns_by_node(record, &logs.patterns, limit),
        "has_faults": record.faults.iter().any(|fault| fault.injected.is_some()),
        "entries": entries.into_iter().map(|(_, entry)| entry).collect::<Vec<_>>(),
        "omitted": shorten::list(omitted, 10),
        "step": step,
        "has_coarse_times": logs.has_coarse_times,
    }))
}

/// At most `limit` nodes, in the order of their first patterns, each with the patterns that the page has room for.
fn patterns_by_node(record: &Record, patterns: &[NewPattern], limit: usize) -> Vec<Value> {
    let mut nodes: Vec<(&String, Vec<&NewPattern>)> = vec![];
    for new in patterns {
        match nodes.iter_mut().find(|(node, _)| **node == new.first.node) {
            Some((_, of_node)) => of_node.push(new),
            None => nodes.push((&new.first.node, vec![new])),
        }
    }

    let shown_max = PATTERNS_MAX.min(limit / 4 + 1);
    let mut sections = vec![];
    for (node, all) in nodes.into_iter().take(limit) {
        let shown: Vec<_> = all.iter().take(shown_max).map(|new| pattern(record, new)).collect();
        sections.push(json!({"name": node, "hidden": all.len() - shown.len(), "patterns": shown}));
    }
    sections
}

fn pattern(record: &Record, new: &NewPattern) -> Value {
    json!({
        "first": entry(record, &new.first),
        "title": new.title,
        "count": count(new.count),
        "has_value": new.has_value,
        "is_from_start": new.is_from_start,
    })
}

/// An entry for each injection and each heal, with its time, up to `limit` entries.
fn fault_changes(record: &Record, limit: usize) -> Vec<(Time, Value)> {
    let mut entries = vec![];
    for fault in &record.faults {
        for (change, name) in [(&fault.injected, "injection"), (&fault.healed, "heal")] {
            if entries.len() == limit {
                return entries;
            }
            let Some(change) = change else { continue };
            let at = change.issued;
            let text = format!("the {name} of {} begins", describe::fault(fault));
            entries.push((at, json!({"at": time(record, at), "text": text, "kind": "change"})));
        }
    }
    entries
}

/// A mark at the first time of each new pattern. The most telling ones are drawn last, on top.
pub(super) fn marks(axis: &Axis, diagnosis: &Diagnosis) -> Vec<Bar> {
    let patterns = diagnosis.logs.patterns.iter().take(MARKS_MAX).rev();
    let bar = |NewPattern { first, title, .. }: &NewPattern| {
        let kind = match first.severity {
            Some(Severity::Error) => "logged red",
            Some(Severity::Warning) => "logged orange",
            _ => "logged grey",
        };
        let at = first.at.as_secs_f64();
        let text = shorten::text(title, 160);
        Bar {
            text: String::new(),
            ..Bar::new(axis, (at, at), kind, &format!("{}: {text}", first.node))
        }
    };
    patterns.filter(|new| new.first.at.as_secs_f64() <= axis.end()).map(bar).collect()
}
