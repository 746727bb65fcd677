//! Leads from a violation to its cause: tells the *story* of the operations that show it, with the texts that their
//! clients sent and got, and with the nodes' log lines.
//!
//! Invariant: what a system has answered or logged reaches a report only through a [`Diagnosis`], and
//! [`RunReport::for_receivers`] removes it again for notifications.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::from_record::generalize_reason;
use crate::layout::{count, millis};
use crate::logs::{self, Excerpt, Logs, Search, TellingPattern};
use crate::{CaseReport, RunReport, Status};
use firedrill_consistency::describe;
use firedrill_consistency::names::Names;
use firedrill_core::exchange::Exchange;
use firedrill_judge::Code;
use firedrill_judge::blame::is_loss;
use firedrill_record::history::run::Stage as StepStage;
use firedrill_record::history::{
    NodeEvent, NodeEventKind, Operation, Outcome, Record, Stage, Time,
};
use firedrill_text::shorten;

/// How many operations of a failed check have a story.
const STORIES_MAX: usize = 3;
/// How many kinds of errors and how many slow operations a page lists.
const ERRORS_MAX: usize = 12;
const SLOWEST_MAX: usize = 3;
/// How many log lines the terminal and JUnit get.
const LOG_LINES_MAX: usize = 3;
/// How many lines of a command's output count as facts of a failure.
const OUTPUT_LINES_MAX: usize = 2;
/// The escapes that error pages use. `&amp;` is last, so that no text is decoded twice.
const ENTITIES: [(&str, &str); 7] = [
    ("&nbsp;", " "),
    ("&#39;", "'"),
    ("&#x27;", "'"),
    ("&quot;", "\""),
    ("&lt;", "<"),
    ("&gt;", ">"),
    ("&amp;", "&"),
];

/// What the system has answered and logged.
#[derive(Debug, Clone, Default)]
pub struct Diagnosis {
    /// The texts of operations, by their IDs.
    pub exchanges: BTreeMap<u64, Exchange>,
    /// The page of a trace, with `{trace}` for its ID.
    pub trace_url: Option<String>,
    /// The nodes' logs.
    pub logs: Logs,
}

/// The operations of the load. If the steady state never held, they include the warm-up, which shows why.
fn load(record: &Record) -> impl Iterator<Item = &Operation> {
    let was_steady = record.steady.is_none_or(|steady| steady.held);
    let began = match record.load {
        Some(load) if was_steady => load.began,
        _ => Time::ZERO,
    };
    record.operations.iter().filter(move |o| o.stage == Stage::Load && o.invoked >= began)
}

/// The operations whose errors differ only in details, such as the name of a node.
pub(crate) struct ErrorKind<'a> {
    pub reason: &'a str,
    pub first: &'a Operation,
    pub count: u64,
}

/// The kinds of errors since this time. The most frequent kind is first.
pub(crate) fn errors(record: &Record, from: Time) -> Vec<ErrorKind<'_>> {
    // Operations share the texts of their errors, so each text is generalized only once.
    let mut kinds = BTreeMap::new();
    let mut known = BTreeMap::new();
    for operation in load(record).filter(|o| o.returned.is_some_and(|at| at >= from)) {
        if let Outcome::Fail(error) | Outcome::Unknown(error) = &operation.outcome {
            let reason =
                *known.entry(error.as_ptr()).or_insert_with(|| generalize_reason(record, error));
            let new = ErrorKind { reason, first: operation, count: 0 };
            kinds.entry(reason).or_insert(new).count += 1;
        }
    }
    let mut kinds: Vec<_> = kinds.into_values().collect();
    kinds.sort_by_key(|kind| Reverse(kind.count));
    kinds.truncate(ERRORS_MAX);
    kinds
}

pub(crate) fn latency(operation: &Operation) -> Duration {
    operation.returned.map_or(Duration::ZERO, |at| at.since(operation.intended))
}

/// The slowest operations that succeeded.
pub(crate) fn slowest(record: &Record) -> Vec<&Operation> {
    let mut slowest: Vec<&Operation> = vec![];
    for operation in load(record).filter(|o| o.outcome.is_ok()) {
        let rank = slowest.partition_point(|other| latency(other) >= latency(operation));
        slowest.insert(rank, operation);
        slowest.truncate(SLOWEST_MAX);
    }
    slowest
}

/// The operations that show why a case failed, the most telling first.
pub(crate) fn violations<'a>(case: &CaseReport, record: &'a Record) -> Vec<&'a Operation> {
    if case.status != Status::Fail {
        return vec![];
    }
    let operations = &record.operations;
    let find = |id| operations.get(operations.binary_search_by_key(id, |o| o.id).ok()?);
    let mut all: Vec<_> = case.operations.iter().filter_map(find).collect();
    match case.code {
        Code::LatencyTooHigh => all = slowest(record),
        Code::AvailabilityTooLow | Code::RecoveryTooSlow | Code::NotRecovered => {
            let fault = record.faults.iter().find(|fault| Some(fault.id + 1) == case.fault);
            let from = fault.and_then(|fault| Some(fault.injected.as_ref()?.issued));
            all = errors(record, from.unwrap_or_default())
                .into_iter()
                .map(|kind| kind.first)
                .collect();
        }
        _ if is_loss(case.code) => all.retain(|o| !o.call.is_read()),
        Code::Duplicate if all.iter().any(|o| !o.call.is_read()) => {
            all.retain(|o| !o.call.is_read())
        }
        // The evidence starts with the writes that the last operation contradicts.
        _ => all.sort_by_key(|o| (o.stage != Stage::Load, Reverse(o.invoked))),
    }
    all.truncate(STORIES_MAX);
    all
}

/// The IDs of the operations whose texts the reports show.
pub fn shown_operations(report: &RunReport, record: &Record) -> BTreeSet<u64> {
    let of_cases = report.cases.iter().flat_map(|case| violations(case, record));
    let errors = errors(record, Time::ZERO).into_iter().map(|kind| kind.first);
    of_cases.chain(errors).chain(slowest(record)).map(|operation| operation.id).collect()
}

/// The time of day in UTC, as logs have it: `07:26:01.120`.
pub(crate) fn time_of_day(record: &Record, at: Time) -> Option<String> {
    let began: jiff::Timestamp = record.header.began.parse().ok()?;
    Some(began.checked_add(Duration::from_nanos(at.0)).ok()?.strftime("%T%.3f").to_string())
}

/// A time of the drill, also in UTC.
pub(crate) fn instant(record: &Record, at: Time) -> String {
    let utc = time_of_day(record, at).map(|time| format!(" ({time} UTC)"));
    format!("{at}{}", utc.unwrap_or_default(), at = record.clock().exactly(at))
}

/// The faults that were active during an operation, or else the nearest change of one.
fn faults(record: &Record, operation: &Operation) -> String {
    let from = operation.invoked;
    let to = operation.returned.unwrap_or(operation.invoked);
    let active = record.faults.iter().filter(|fault| {
        fault.injected.as_ref().is_some_and(|change| change.issued <= to)
            && fault.healed.as_ref().is_none_or(|change| change.effective >= from)
    });
    let active: Vec<_> = active.map(describe::fault).collect();
    if active.is_empty() {
        return format!("none; it was {}", describe::place(record, from));
    }
    describe::joined(active.into_iter())
}

/// The nodes that were last seen as the leaders, for the workload and for each group.
fn leaders(record: &Record, at: Time) -> String {
    let last = |events: &[NodeEvent]| {
        let leads = events.iter().rfind(|e| e.kind == NodeEventKind::Leads && e.at <= at)?;
        Some(leads.node.to_string())
    };
    let all = record.groups.iter().map(|group| &group.events).chain([&record.nodes]);
    all.filter_map(|events| last(events))
        .collect::<BTreeSet<_>>()
        .into_iter()
        .collect::<Vec<_>>()
        .join(", ")
}

/// The words of an answer that is a page, or else the answer. A title and a heading often repeat the status.
fn without_tags(answer: &str) -> String {
    if !answer.contains("<html") {
        return answer.into();
    }
    let mut parts = answer.split('<');
    let mut text = String::from(parts.next().unwrap_or_default());
    for (_, part) in parts.filter_map(|part| part.split_once('>')) {
        if !text.trim_end().ends_with(part.trim()) {
            text = format!("{text} {part}");
        }
    }
    for (entity, plain) in ENTITIES {
        text = text.replace(entity, plain);
    }
    let mut words: Vec<_> = text.split_whitespace().collect();
    words.dedup();
    words.join(" ")
}

impl Diagnosis {
    /// What to look for in the logs: the texts of the operations that show the failures, and the times of these.
    pub fn search(&self, report: &RunReport, record: &Record) -> Search {
        let operations = report.cases.iter().flat_map(|case| violations(case, record));
        let exchanges = operations.filter_map(|operation| self.exchanges.get(&operation.id));
        let blames = report.cases.iter().filter_map(|case| case.blame.as_ref());
        let failed = report.cases.iter().filter(|case| case.status == Status::Fail);
        Search::new(record, exchanges.flat_map(logs::wanted).collect())
            .focused_on(blames)
            .naming(record, failed.filter_map(|case| case.object.as_deref()))
    }

    pub(crate) fn trace_link(&self, operation: &Operation) -> Option<String> {
        let trace = &self.exchanges.get(&operation.id)?.trace;
        let is_id = trace.len() == 32 && trace.bytes().all(|byte| byte.is_ascii_hexdigit());
        if !is_id {
            return None;
        }
        Some(self.trace_url.as_ref()?.replace("{trace}", trace))
    }

    /// The facts of an operation, each with its label. Those that are unknown are left out.
    pub(crate) fn story(
        &self,
        record: &Record,
        operation: &Operation,
    ) -> Vec<(&'static str, String)> {
        let Exchange { value, request, answer, .. } =
            self.exchanges.get(&operation.id).cloned().unwrap_or_default();
        let took = millis(latency(operation).as_secs_f64() * 1e3);
        let result = match &operation.outcome {
            Outcome::Ok(_) if !operation.call.is_read() => format!("acknowledged after {took}"),
            Outcome::Ok(reply) => {
                let reply = shorten::text(&describe::reply(reply, &Names::default()), 200);
                format!("after {took}: {reply}")
            }
            Outcome::Fail(why) => format!("failed after {took}: {why}"),
            Outcome::Unknown(why) => format!("unknown after {took}: {why}"),
        };
        let all = [
            ("Sent at", instant(record, operation.invoked)),
            ("Value", value),
            ("Request", request),
            ("To", operation.node.as_ref().map(ToString::to_string).unwrap_or_default()),
            ("Answer", answer),
            ("Result", result),
            ("Faults", faults(record, operation)),
            ("Leader", leaders(record, operation.invoked)),
        ];
        all.into_iter().filter(|(_, text)| !text.is_empty()).collect()
    }

    /// The log entries with the value, the trace or an ID of an operation, in order.
    pub(crate) fn mentions(&self, operation: &Operation) -> Vec<&Excerpt> {
        let texts = self.exchanges.get(&operation.id).into_iter().flat_map(logs::wanted);
        let mut all: Vec<_> =
            texts.filter_map(|one| self.logs.mentions.get(&one.text)).flatten().collect();
        all.sort_by_key(|excerpt| (excerpt.at, &excerpt.node));
        all.dedup();
        all
    }

    /// The most telling operation of a case in a few lines, if its client has noted any text.
    pub(crate) fn facts(&self, case: &CaseReport, record: &Record) -> Vec<String> {
        let Some(operation) = violations(case, record).into_iter().next() else { return vec![] };
        let Some(exchange) = self.exchanges.get(&operation.id) else { return vec![] };
        let sent = if exchange.request.is_empty() { &exchange.value } else { &exchange.request };
        let to = operation.node.as_ref().map(|node| format!(" to {node}")).unwrap_or_default();
        let at = instant(record, operation.invoked);
        let name = if is_loss(case.code) {
            "a lost write"
        } else if case.code == Code::Duplicate && !operation.call.is_read() {
            "a repeated write"
        } else if case.code == Code::LatencyTooHigh {
            "the slowest operation"
        } else if operation.outcome.is_ok() {
            "this operation"
        } else {
            "the first of the most frequent errors"
        };
        let mut lines = vec![format!("{name} was sent{to} at {at}: {sent}")];
        if !exchange.answer.is_empty() {
            lines.push(format!("its answer: {}", exchange.answer));
        }
        if let Some(url) = self.trace_link(operation) {
            lines.push(format!("its trace: {url}"));
        }
        lines
    }

    /// Its request and its answer alone. An error is worth showing even without a text of the client.
    fn example(&self, case: &CaseReport, record: &Record) -> Vec<String> {
        let Some(operation) = violations(case, record).into_iter().next() else { return vec![] };
        let Exchange { value, request, answer, .. } =
            self.exchanges.get(&operation.id).cloned().unwrap_or_default();
        let error = match &operation.outcome {
            Outcome::Fail(why) | Outcome::Unknown(why) => why.to_string(),
            Outcome::Ok(_) if case.code == Code::LatencyTooHigh => {
                format!("took {}", millis(latency(operation).as_secs_f64() * 1e3))
            }
            Outcome::Ok(_) => String::new(),
        };

        let mut sent = if request.is_empty() { value } else { request };
        // The error of an HTTP request names it.
        let error_needs_call = !error.is_empty() && !error.contains(" /");
        if sent.is_empty() && (is_loss(case.code) || error_needs_call) {
            sent = describe::call(&operation.call, &Names::default());
        }
        if !sent.is_empty()
            && let Some(node) = &operation.node
        {
            sent = format!("{node}: {sent}");
        }

        let is_slow = operation.outcome.is_ok() && !error.is_empty();
        let result = if answer.is_empty() || is_slow { error } else { without_tags(&answer) };
        let mut lines = vec![sent, result];
        lines.extend(self.trace_link(operation));
        lines.retain(|line| !line.is_empty());
        lines
    }

    /// The most telling lines of the logs, after the errors that successful backups and restores have printed.
    pub(crate) fn log_lines(&self, record: &Record) -> Vec<String> {
        let mut printed = BTreeSet::new();
        for step in &record.steps {
            let name = if step.stage == StepStage::Backup { "a backup" } else { "a restore" };
            if let Some(line) = step.output.lines().find(|line| logs::is_alarming(line)) {
                printed.insert(format!("{name} succeeded, but printed: {line}"));
            }
        }
        let mut lines: Vec<_> = printed.into_iter().take(OUTPUT_LINES_MAX).collect();

        let is_among_last_words = |one: &TellingPattern| {
            let last_words = self.logs.last_words.get(&one.pattern.first.node);
            last_words.is_some_and(|lines| lines.iter().any(|line| line == one.pattern.shown().1))
        };
        let telling = self.logs.most_telling().filter(|one| !is_among_last_words(one));
        let mut logged: Vec<_> = telling.take(LOG_LINES_MAX).collect();
        logged.sort_by_key(|TellingPattern { pattern, .. }| {
            (!pattern.has_value, !pattern.is_of_named_node, pattern.shown().0)
        });
        for TellingPattern { pattern, nodes, times } in logged {
            let times = if times > 1 && !pattern.has_value {
                format!(" ({} times)", count(times))
            } else {
                String::new()
            };
            let (at, title) = pattern.shown();
            let at = record.clock().text(at.as_secs_f64(), 1);
            lines.push(format!("{}, {at}{times}: {title}", shorten::list(nodes, 3)));
        }
        lines.truncate(LOG_LINES_MAX);
        lines
    }

    /// The last lines of the dead nodes. A pass also gets the new errors that nodes still repeat at its end.
    pub(crate) fn last_log_lines(&self, report: &RunReport, record: &Record) -> Vec<String> {
        let lines_per_node = LOG_LINES_MAX.div_ceil(self.logs.last_words.len().max(1));
        let mut lines = vec![];
        for (node, last_words) in &self.logs.last_words {
            let first = last_words.len().saturating_sub(lines_per_node);
            lines.extend(last_words[first..].iter().map(|line| format!("{node}: {line}")));
        }
        if report.verdict == Status::Pass
            && let Some(end) = record.load.and_then(|load| load.ended)
        {
            for pattern in self.logs.repeated_errors(end) {
                let node = &pattern.first.node;
                lines.push(format!("{node} still repeats a new error: {}", pattern.shown().1));
            }
        }
        lines.truncate(LOG_LINES_MAX);
        lines
    }
}

impl RunReport {
    /// Adds the facts of the failed cases, and with `shows_logs` the most telling log lines.
    pub fn add_diagnosis(&mut self, record: &Record, diagnosis: &Diagnosis, shows_logs: bool) {
        for case in &mut self.cases {
            case.facts = diagnosis.facts(case, record);
            case.example = diagnosis.example(case, record);
        }
        let is_shown = shows_logs && self.verdict == Status::Fail;
        self.log_lines = if is_shown { diagnosis.log_lines(record) } else { vec![] };
        self.last_log_lines =
            if shows_logs { diagnosis.last_log_lines(self, record) } else { vec![] };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_page_says_its_status_once() {
        let answer = "status 502 <html><head><title>502 Bad Gateway</title></head>\n\
                      <body><h1>502 Bad Gateway</h1><hr><p>&nbsp;can&#39;t write</p></bo";
        assert_eq!(without_tags(answer), "status 502 Bad Gateway can't write");
    }
}
