//! Creates a [`RunReport`] from a record and the results of its checks. All report formats share it.

use std::collections::{BTreeMap, BTreeSet};

use crate::time_spent::TimeSpent;
use firedrill_judge::{Analysis, Spec, analyze, crashes, normal};
use firedrill_judge::{Case, CaseKind, Finding, Judgement};
use firedrill_record::history::{
    Change, FaultSpan, MemberStatus, NodeEvent, NodeEventKind, Operation, Outcome, Record, Stage,
    Time,
};
use firedrill_record::inventory::NodeId;

use super::detection_times;
use super::run::{
    Applied, CaseReport, DeadNodeReport, EventReport, FaultReport, LatencyMs, NodeReport,
    OperationKind, Operations, RunReport, WorkloadReport,
};
use crate::{BlameReport, Status};
use firedrill_judge::blame::Blame;
use firedrill_judge::not_tested::{self, NotTestedCode};
use firedrill_judge::{Code, RunCheck};

impl RunReport {
    /// The report of a recorded and checked run. `folder` contains the record.
    pub fn from_record(
        record: &Record,
        judgement: &Judgement,
        folder: Option<String>,
    ) -> RunReport {
        let header = &record.header;
        let nodes = header.inventory.nodes().iter();
        let load_start = record.load.map(|load| load.began);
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
            nodes: nodes
                .map(|n| NodeReport { name: n.id.to_string(), zone: n.zone.clone() })
                .collect(),
            workload: workload.map(|workload| WorkloadReport {
                client: workload.client.clone(),
                model: workload.model.clone(),
                workers: workload.workers,
                rate_per_s: workload.rate.per_second(),
                peak_rate_per_s: record
                    .planned_rate()
                    .and_then(|curve| curve.corners().map(|(_, rate)| rate).reduce(f64::max))
                    .filter(|peak| *peak > workload.rate.per_second()),
                keys: workload.keys,
                timeout_ms: workload.timeout.0.as_secs_f64() * 1e3,
            }),
            notes: vec![],
            operations: workload.and(load_start).map(|load_start| operations(record, load_start)),
            load_began_s: load_start.map(Time::as_secs_f64),
            has_load_clock: record.load.is_some(),
            faults: record
                .faults
                .iter()
                .map(|f| fault(record, f, load_start.unwrap_or_default()))
                .collect(),
            events: events(&record.nodes),
            cases: judgement.cases.iter().map(case).collect(),
            figures: figures(judgement),
            aborted: match &record.end {
                Some(end) => end.aborted.clone(),
                None => Some("the runner ended before the drill did".into()),
            },
            left_behind: record.end.as_ref().map(|end| end.left_behind.clone()).unwrap_or_default(),
            ..RunReport::aborted("", "", "")
        }
    }

    /// Like [`RunReport::from_record`], with the events of groups and the figures of each kind of operation.
    pub fn from_run(record: &Record, judgement: &Judgement, folder: Option<String>) -> RunReport {
        let mut report = RunReport::from_record(record, judgement, folder);
        report.time_spent = TimeSpent::of(record);
        if let Some((operations, load)) = report.operations.as_mut().zip(record.load) {
            operations.kinds = kinds(record, load.began);
        }
        for group in &record.groups {
            report.events.extend(events(&group.events));
        }
        report.events.extend(crate::actions::events(record));
        for program in record.tests.iter().filter(|program| program.to > program.from) {
            let state = firedrill_judge::test_programs::describe(program);
            report.events.push(EventReport::new(
                program.to.as_secs_f64(),
                format!("{}: {state}", program.label()),
            ));
        }
        report.events.extend(record.runbooks.steps.iter().filter_map(|step| {
            let what =
                crate::causes::first_clause(&firedrill_judge::runbooks::describe_step(step)).0;
            Some(EventReport::new(step.to?.as_secs_f64(), what))
        }));
        let dead_nodes = crashes::dead_nodes(record).into_iter();
        report.dead_nodes = dead_nodes
            .map(|dead| DeadNodeReport { name: dead.node.to_string(), is_looping: dead.is_looping })
            .collect();
        report.events.sort_by(|a, b| a.at_s.total_cmp(&b.at_s));
        report
    }

    /// Judges a run, and returns its whole report, with times from the start of the load. `judge` applies `checks`.
    /// `accepted`: what the run need not test.
    pub fn judged(
        record: &Record,
        checks: &[RunCheck],
        accepted: &[NotTestedCode],
        folder: Option<String>,
        judge: impl FnOnce(&Analysis) -> Judgement,
    ) -> RunReport {
        analyze(record, |analysis| {
            RunReport::of_judgement(record, analysis, checks, accepted, folder, &judge(analysis))
        })
    }

    fn of_judgement(
        record: &Record,
        analysis: &Analysis,
        checks: &[RunCheck],
        accepted: &[NotTestedCode],
        folder: Option<String>,
        judgement: &Judgement,
    ) -> RunReport {
        let mut report = RunReport::from_run(record, judgement, folder)
            .with_key_figures(record, analysis, checks, judgement)
            .with_not_tested(not_tested::list(record, analysis, checks, judgement), accepted);
        report.repairs = firedrill_judge::actions::describe_repairs(record);
        report.faults_as_scenario = crate::actions::faults_as_scenario(record);
        if report.verdict == Status::Pass {
            let has_check = checks.iter().any(|check| matches!(check.spec, Spec::BackToNormal(_)));
            report.not_back = normal::not_returned(record, has_check);
        }
        let mut checks = checks.iter();
        for (case, judged) in report.cases.iter_mut().zip(&judgement.cases) {
            let check = (case.kind == CaseKind::Check).then(|| checks.next()).flatten();
            case.is_default = check.is_some_and(|check| check.is_default);
            if case.status == Status::Fail {
                let found = Blame::of(record, analysis, check, &judged.finding);
                let blame = case.blame.insert(BlameReport::new(record, &found));
                let is_named = case.fault.is_some_and(|own| blame.faults.contains(&own));
                if !blame.times_s.is_empty() && (!is_named || case.code == Code::LostWrite) {
                    case.fault = blame.faults.first().copied();
                }
            }
        }
        report
    }

    /// The report of a history from another tool, with one case named `case`.
    pub fn from_history(
        name: &str,
        file: &str,
        case: &str,
        finding: Finding,
        seconds: f64,
    ) -> RunReport {
        let status = finding.verdict.into();
        let figures = finding.figures.clone().into_iter();
        let case_report = self::case(&Case {
            name: case.into(),
            kind: CaseKind::Check,
            line: None,
            finding,
            seconds,
        });
        let mut report = RunReport::without_record(name, file, status, "");
        report.figures =
            figures.map(|(figure, value)| (format!("{case}.{figure}"), value)).collect();
        report.seconds = seconds;
        report.cases = vec![case_report];
        report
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
fn operations(record: &Record, load_start: Time) -> Operations {
    let all = || record.operations.iter().filter(|o| o.stage == Stage::Load);
    let end = record.end_of_plan.unwrap_or(Time(u64::MAX));
    let load = || all().filter(|o| o.invoked >= load_start && o.intended <= end);
    let dropped = record.dropped.iter().filter(|due| (load_start..=end).contains(due)).count();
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
        warm_up: warm_up.filter(|at| *at < load_start).count() as u64,
        latency_ms: latency(load()),
        kinds: vec![],
        reasons: reasons(record, all().filter(|o| o.invoked >= load_start || !is_steady)),
    }
}

/// The counts of outcomes for each kind of operation, sorted by the kind's name. Empty if there is only one kind.
fn kinds(record: &Record, load_start: Time) -> Vec<OperationKind> {
    let end = record.end_of_plan.unwrap_or(Time(u64::MAX));
    let is_load =
        |o: &&Operation| o.stage == Stage::Load && o.invoked >= load_start && o.intended <= end;
    let mut kinds: BTreeMap<_, Vec<&Operation>> = BTreeMap::new();
    for operation in record.operations.iter().filter(is_load) {
        kinds.entry(record.operation_name(&operation.call)).or_default().push(operation);
    }
    if kinds.len() < 2 {
        return vec![];
    }
    let kinds = kinds.into_iter().map(|(name, all)| {
        let count = |is: fn(&Outcome) -> bool| all.iter().filter(|o| is(&o.outcome)).count() as u64;
        OperationKind {
            name: name.into(),
            invoked: all.len() as u64,
            ok: count(|o| matches!(o, Outcome::Ok(_))),
            failed: count(|o| matches!(o, Outcome::Fail(_))),
            unknown: count(|o| matches!(o, Outcome::Unknown(_))),
            latency_ms: latency(all.iter().copied()),
        }
    });
    kinds.collect()
}

/// How many different reasons of failed operations a report contains.
const REASONS_MAX: usize = 3;
/// The same limit if the reasons name HTTP requests.
const REQUEST_REASONS_MAX: usize = 12;

/// The most frequent reasons of operations that did not succeed, with their counts. Includes the most frequent one of
/// each HTTP request, so that a report shows all requests that failed.
fn reasons<'a>(
    record: &Record,
    operations: impl Iterator<Item = &'a Operation>,
) -> Vec<(String, u64)> {
    let mut counts: BTreeMap<&str, u64> = BTreeMap::new();
    for operation in operations {
        if let Outcome::Fail(error) | Outcome::Unknown(error) = &operation.outcome {
            *counts.entry(generalize_reason(record, error)).or_default() += 1;
        }
    }
    let mut counts: Vec<(String, u64)> = counts.into_iter().map(|(r, n)| (r.into(), n)).collect();
    counts.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    let mut rank = 0;
    let mut requests = BTreeSet::new();
    counts.retain(|(error, _)| {
        rank += 1;
        let is_first = request(error).is_some_and(|request| requests.insert(request.to_string()));
        rank <= REASONS_MAX || is_first
    });
    counts.truncate(REQUEST_REASONS_MAX);
    counts
}

/// The HTTP request that a reason names: `GET /cart` in `GET /cart: status 502`.
fn request(error: &str) -> Option<&str> {
    let (request, _) = error.split_once(": ")?;
    let (method, path) = request.split_once(' ')?;
    let is_request = method.chars().all(|c| c.is_ascii_uppercase()) && path.starts_with('/');
    is_request.then_some(request)
}

/// A reason without the node and the details, so that equal reasons are counted together: `n1: status 502; ...`
/// becomes `status 502`.
pub(super) fn generalize_reason<'a>(record: &Record, error: &'a str) -> &'a str {
    let reason = match error.split_once(": ") {
        Some((node, reason)) if record.header.inventory.get(node).is_some() => reason,
        _ => error,
    };
    reason.split("; ").next().unwrap_or(reason)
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

fn fault(record: &Record, span: &FaultSpan, load_start: Time) -> FaultReport {
    FaultReport {
        id: span.id,
        fault: span.fault.clone(),
        what: span.what.clone(),
        line: span.line,
        nodes: span.nodes.iter().map(ToString::to_string).collect(),
        planned_at_s: (load_start + span.planned_at).as_secs_f64(),
        planned_for_s: span.planned_for.as_secs_f64(),
        injected: span.injected.as_ref().map(|change| Applied {
            completed_s: span.late_completion(change).map(Time::as_secs_f64),
            ..applied(change)
        }),
        healed: span.healed.as_ref().map(applied),
        noticed: detection_times::describe(record, span),
    }
}

fn applied(change: &Change) -> Applied {
    Applied {
        issued_s: change.issued.as_secs_f64(),
        effective_s: change.effective.as_secs_f64(),
        completed_s: None,
        proof: change.evidence.iter().map(|e| format!("{}: {}", e.node, e.measured)).collect(),
        unproven: change.unproven.clone(),
    }
}

fn events(all: &[NodeEvent]) -> Vec<EventReport> {
    let mut last_status: BTreeMap<&NodeId, &MemberStatus> = BTreeMap::new();
    let mut events = vec![];
    for event in all {
        let node = &event.node;
        let what = match &event.kind {
            kind if firedrill_record::history::Membership::of_event(kind).is_some() => continue,
            NodeEventKind::Died(how) => format!("{node} died unexpectedly: {how}"),
            NodeEventKind::Leads => format!("{node} leads"),
            NodeEventKind::Started
            | NodeEventKind::Ready
            | NodeEventKind::Ended(_)
            | NodeEventKind::Noticed(_) => continue,
            NodeEventKind::Stands { standing: status, .. } => {
                // Members are assumed to be caught up at first. Only report changes.
                let before = last_status.insert(node, status).unwrap_or(&MemberStatus::Full);
                match status {
                    status if status.eq_ignoring_digits(before) => continue,
                    MemberStatus::Full => format!("{node} caught up"),
                    status => format!("{node} is {}", status.describe()),
                }
            }
        };
        events.push(EventReport::new(event.at.as_secs_f64(), what));
    }
    events
}

fn case(case: &Case) -> CaseReport {
    CaseReport {
        name: case.name.clone(),
        kind: case.kind,
        line: case.line,
        is_default: false,
        status: case.finding.verdict.into(),
        code: case.finding.code,
        object: case.finding.object.clone(),
        operations: case.finding.operations.clone(),
        fault: case.finding.fault.map(|id| id + 1),
        blame: None,
        example: vec![],
        summary: case.finding.summary.clone(),
        evidence: case.finding.evidence.clone(),
        facts: vec![],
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
    let parts = name.split(|c: char| !c.is_alphanumeric() && c != '_').filter(|w| !w.is_empty());
    parts.collect::<Vec<_>>().join("-")
}

/// Skips NaN and infinite values, which JSON cannot represent.
fn finite(figures: &BTreeMap<String, f64>) -> impl Iterator<Item = (&String, f64)> {
    figures.iter().map(|(name, value)| (name, *value)).filter(|(_, value)| value.is_finite())
}
