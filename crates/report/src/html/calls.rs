//! A chart for each dependency: the calls to it, by what their callers got.

use std::collections::{BTreeMap, BTreeSet};

use super::axis::Axis;
use super::rates::{complete, load_time, rate, stacked};
use super::row::Row;
use firedrill_record::history::Record;
use firedrill_record::history::calls::{Acceptance, Answer, DependencyCall, Protocol};

const ERROR_COLOURS: [&str; 3] = ["red", "brown", "ink"];

pub(super) fn rows(axis: &Axis, record: &Record, limit: usize) -> Vec<Row> {
    let faulted = record.calls.rules.values().map(|(_, name)| name);
    let names: BTreeSet<_> = record.calls.watches.keys().chain(faulted).collect();
    let load = load_time(record);
    let chart = |name: &String| {
        let mut kinds = BTreeMap::<_, Vec<usize>>::new();
        for (_, call) in record
            .calls
            .to(name)
            .into_iter()
            .filter(|(_, call)| (axis.from..axis.end()).contains(&call.at.as_secs_f64()))
        {
            kinds.entry(kind(call)).or_default().push(axis.interval(call.at));
        }
        let mut errors = ERROR_COLOURS.into_iter().cycle();
        let series = kinds.into_iter().map(|((_, name, colour), events)| {
            Some(complete(
                axis,
                load,
                rate(axis, &name, colour.or_else(|| errors.next())?, events)?,
            ))
        });
        let which =
            if record.calls.watches.contains_key(name) { "Calls" } else { "Affected calls" };
        Row::Chart(stacked(&format!("{which} to {name}"), series.collect(), vec![]))
    };
    names.into_iter().take(limit).map(chart).collect()
}

/// The position of its series, the name, and the colour unless it is an error.
fn kind(call: &DependencyCall) -> (u8, String, Option<&'static str>) {
    let (position, name, colour) = match call.answer {
        _ if call.protocol != Protocol::Http => (2, "not readable", "grey"),
        answer if answer.is_success() && call.rules.is_empty() => (0, "successful", "blue"),
        answer if answer.is_success() => (1, "successful, delayed", "teal"),
        Answer::Status(status) => return (5, format!("status {status}"), None),
        Answer::Grpc(code) => return (5, format!("gRPC status {code}"), None),
        _ if call.acceptance == Acceptance::Yes => (3, "accepted, no answer", "purple"),
        _ => (4, "no answer", "orange"),
    };
    (position, name.into(), Some(colour))
}
