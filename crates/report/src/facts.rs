//! Creates a [`RunReport`] from a record and the results of its checks. All report formats share it.

use std::collections::{BTreeMap, BTreeSet};

use firedrill_check::check::{Case, CaseKind, Finding, Judgement};
use firedrill_check::history::{
    Change, FaultSpan, NodeEventKind, Operation, Outcome, Record, Stage, Standing, Time,
};
use firedrill_check::inventory::NodeId;

use super::noticed;
use super::run::{
    Applied, CaseReport, EventReport, FaultReport, LatencyMs, NodeReport, Operations, RunReport,
    WorkloadReport,
};

impl RunReport {
    /// The report of a recorded and checked run. `folder` contains the record.
    pub fn judged(record: &Record, judgement: &Judgement, folder: Option<String>) -> RunReport {
        of(record, judgement, folder)
    }

    /// The report of a history from another tool, with one case named `case`.
    pub fn of_history(
        name: &str,
        file: &str,
        case: &str,
        finding: Finding,
        seconds: f64,
    ) -> RunReport {
        let status = finding.verdict.into();
        let figures = finding.figures.clone().into_iter();
        let own = self::case(&Case {
            name: case.into(),
            kind: CaseKind::Check,
            line: None,
            finding,
            seconds,
        });
        let mut report = RunReport::unrecorded(name, file, status, "");
        report.figures =
            figures.map(|(figure, value)| (format!("{case}.{figure}"), value)).collect();
        report.seconds = seconds;
        report.cases = vec![own];
        report
    }
}

/// The report of a checked record.
fn of(record: &Record, judgement: &Judgement, folder: Option<String>) -> RunReport {
    let header = &record.header;
    let nodes = header.inventory.nodes().iter();
    let load_began = record.load.map(|load| load.began);
    let workload = Some(&header.workload).filter(|workload| workload.has_clients());
    RunReport {
        scenario: header.scenario.clone(),
        file: header.file.clone(),
        config: header.config.clone(),
        verdict: judgement.verdict.into(),
        run: Some(header.run.clone()),
        folder,
        attachment: None,
        set: vec![],
        seed: Some(header.seed),
        target: Some(header.target.clone()),
        version: header.version.clone(),
        plan_digest: Some(header.plan_digest.clone()),
        began: Some(header.began.clone()),
        seconds: last_instant(record).as_secs_f64(),
        labels: header.labels.clone(),
        nodes: nodes.map(|n| NodeReport { name: n.id.to_string(), zone: n.zone.clone() }).collect(),
        workload: workload.map(|workload| WorkloadReport {
            client: workload.client.clone(),
            model: workload.model.clone(),
            workers: workload.workers,
            rate_per_s: workload.rate.per_second(),
            keys: workload.keys,
            timeout_ms: workload.timeout.0.as_secs_f64() * 1e3,
        }),
        notes: vec![],
        operations: workload.and(load_began).map(|began| operations(record, began)),
        load_began_s: load_began.map(Time::as_secs_f64),
        faults: record
            .faults
            .iter()
            .map(|f| fault(record, f, load_began.unwrap_or_default()))
            .collect(),
        events: events(record),
        cases: judgement.cases.iter().map(case).collect(),
        figures: figures(judgement),
        aborted: match &record.end {
            Some(end) => end.aborted.clone(),
            None => Some("the runner ended before the drill did".into()),
        },
        undelivered: vec![],
        left_behind: record.end.as_ref().map(|end| end.left_behind.clone()).unwrap_or_default(),
    }
}

/// Time of the last event in the record. If the runner died, the record has no end event.
fn last_instant(record: &Record) -> Time {
    let operations = record.operations.iter().map(|o| o.returned.unwrap_or(o.invoked));
    let nodes = record.nodes.iter().map(|n| n.at);
    let faults = record.faults.iter().flat_map(|f| [&f.injected, &f.healed]).flatten();
    let end = record.end.iter().map(|e| e.at);
    operations.chain(nodes).chain(faults.map(|c| c.measured)).chain(end).max().unwrap_or_default()
}

/// Counts the operations from the warm-up to the end of the plan, as the checks do.
fn operations(record: &Record, began: Time) -> Operations {
    let all = || record.operations.iter().filter(|o| o.stage == Stage::Load);
    let end = record.end_of_plan().unwrap_or(Time(u64::MAX));
    let load = || all().filter(|o| o.invoked >= began && o.intended <= end);
    let dropped = record.dropped.iter().filter(|due| (began..=end).contains(due)).count();
    // If the warm-up never ended, its errors show why.
    let is_steady = record.steady.is_none_or(|steady| steady.held);
    let warm_up = all().map(|o| o.invoked).chain(record.dropped.iter().copied());
    let count = |is: fn(&Outcome) -> bool| load().filter(|o| is(&o.outcome)).count() as u64;
    Operations {
        invoked: load().count() as u64,
        ok: count(|o| matches!(o, Outcome::Ok(_))),
        failed: count(|o| matches!(o, Outcome::Fail(_))),
        unknown: count(|o| matches!(o, Outcome::Unknown(_))),
        dropped: dropped as u64,
        warm_up: warm_up.filter(|at| *at < began).count() as u64,
        latency_ms: latency(load()),
        reasons: reasons(record, all().filter(|o| o.invoked >= began || !is_steady)),
    }
}

/// How many different reasons of failed operations a report contains.
const REASONS: usize = 3;
/// The same limit if the reasons name HTTP requests.
const REASONS_OF_REQUESTS: usize = 12;

/// The most frequent reasons of operations that did not succeed, with their counts. Includes the most frequent one of
/// each HTTP request, so that a report shows all requests that failed.
fn reasons<'a>(
    record: &Record,
    operations: impl Iterator<Item = &'a Operation>,
) -> Vec<(String, u64)> {
    let mut counts: BTreeMap<&str, u64> = BTreeMap::new();
    for operation in operations {
        if let Outcome::Fail(why) | Outcome::Unknown(why) = &operation.outcome {
            *counts.entry(general(record, why)).or_default() += 1;
        }
    }
    let mut counts: Vec<(String, u64)> = counts.into_iter().map(|(r, n)| (r.into(), n)).collect();
    counts.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    let (mut shown, mut requests) = (0, BTreeSet::new());
    counts.retain(|(why, _)| {
        shown += 1;
        let is_first = request(why).is_some_and(|request| requests.insert(request.to_string()));
        shown <= REASONS || is_first
    });
    counts.truncate(REASONS_OF_REQUESTS);
    counts
}

/// The HTTP request that a reason names: `GET /cart` in `GET /cart: status 502`.
fn request(why: &str) -> Option<&str> {
    let (request, _) = why.split_once(": ")?;
    let (method, path) = request.split_once(' ')?;
    let is_request = method.chars().all(|c| c.is_ascii_uppercase()) && path.starts_with('/');
    is_request.then_some(request)
}

/// A reason without the node and the details, so that equal reasons are counted together: `n1: status 502; ...`
/// becomes `status 502`.
fn general<'a>(record: &Record, why: &'a str) -> &'a str {
    let own = match why.split_once(": ") {
        Some((node, own)) if record.header.inventory.get(node).is_some() => own,
        _ => why,
    };
    own.split("; ").next().unwrap_or(own)
}

fn latency<'a>(operations: impl Iterator<Item = &'a Operation>) -> Option<LatencyMs> {
    let successful = operations.filter(|o| o.outcome.is_ok());
    let mut nanos: Vec<u64> =
        successful.filter_map(|o| Some(o.returned?.0.saturating_sub(o.intended.0))).collect();
    nanos.sort_unstable();
    let at = |share: f64| {
        let rank = (share * nanos.len() as f64).ceil() as usize;
        nanos.get(rank.max(1) - 1).map(|n| *n as f64 / 1e6)
    };
    Some(LatencyMs { p50: at(0.5)?, p99: at(0.99)?, max: at(1.0)? })
}

fn fault(record: &Record, span: &FaultSpan, load_began: Time) -> FaultReport {
    FaultReport {
        id: span.id,
        fault: span.fault.clone(),
        what: span.what.clone(),
        line: span.line,
        nodes: span.nodes.iter().map(ToString::to_string).collect(),
        planned_at_s: (load_began + span.planned_at).as_secs_f64(),
        planned_for_s: span.planned_for.as_secs_f64(),
        injected: span.injected.as_ref().map(applied),
        healed: span.healed.as_ref().map(applied),
        noticed: noticed::of_fault(record, span),
    }
}

fn applied(change: &Change) -> Applied {
    Applied {
        issued_s: change.issued.as_secs_f64(),
        effective_s: change.effective.as_secs_f64(),
        proof: change.evidence.iter().map(|e| format!("{}: {}", e.node, e.measured)).collect(),
        unproven: change.unproven.clone(),
    }
}

fn events(record: &Record) -> Vec<EventReport> {
    let mut stood: BTreeMap<&NodeId, &Standing> = BTreeMap::new();
    let mut told = vec![];
    for event in &record.nodes {
        let node = &event.node;
        let what = match &event.kind {
            kind if firedrill_check::history::Membership::of_event(kind).is_some() => continue,
            NodeEventKind::Died(how) => format!("{node} died unexpectedly: {how}"),
            NodeEventKind::Leads => format!("{node} leads"),
            NodeEventKind::Started
            | NodeEventKind::Ready
            | NodeEventKind::Ended(_)
            | NodeEventKind::Noticed(_) => continue,
            NodeEventKind::Stands { standing, .. } => {
                // Members are assumed to be caught up at first. Only report changes.
                let before = stood.insert(node, standing).unwrap_or(&Standing::Full);
                match standing {
                    standing if standing.says_as(before) => continue,
                    Standing::Full => format!("{node} caught up"),
                    standing => format!("{node} is {}", standing.words()),
                }
            }
        };
        told.push(EventReport { at_s: event.at.as_secs_f64(), what });
    }
    told
}

fn case(case: &Case) -> CaseReport {
    CaseReport {
        name: case.name.clone(),
        kind: case.kind,
        line: case.line,
        status: case.finding.verdict.into(),
        code: case.finding.code,
        object: case.finding.object.clone(),
        operations: case.finding.operations.clone(),
        fault: case.finding.fault.map(|id| id + 1),
        summary: case.finding.summary.clone(),
        evidence: case.finding.evidence.clone(),
        figures: finite(&case.finding.figures).map(|(name, v)| (name.clone(), v)).collect(),
        explanations: case.finding.explanations.clone(),
        seconds: case.seconds,
    }
}

fn figures(judgement: &Judgement) -> BTreeMap<String, f64> {
    let all = judgement.cases.iter().flat_map(|case| {
        let name = slug(&case.name);
        finite(&case.finding.figures).map(move |(figure, v)| (format!("{name}.{figure}"), v))
    });
    all.collect()
}

/// A name that needs no quoting: `fault 1 kill: injected` becomes `fault-1-kill-injected`.
fn slug(name: &str) -> String {
    let words = name.split(|c: char| !c.is_alphanumeric() && c != '_').filter(|w| !w.is_empty());
    words.collect::<Vec<_>>().join("-")
}

/// Skips NaN and infinite values, which JSON cannot represent.
fn finite(figures: &BTreeMap<String, f64>) -> impl Iterator<Item = (&String, f64)> {
    figures.iter().map(|(name, value)| (name, *value)).filter(|(_, value)| value.is_finite())
}
