//! The timeline and the checks of a drill that is still running, from its record.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use crate::{assemble, reports};
use firedrill_judge::{
    self as check, Budget, CaseKind, Code, Finding, Judgement, RunCheck, Spec, Verdict,
};
use firedrill_record::history::action::ActionKind;
use firedrill_record::history::run::find_history;
use firedrill_record::history::{End, Header, Operation, Outcome, Record, Time};
use firedrill_report::RunReport;
use firedrill_report::html::{self, Page, Threshold};
use firedrill_scenario::Scenario;

/// A check as far as the record goes.
#[derive(Debug, Clone)]
pub struct LiveCheck {
    /// Its name.
    pub name: String,
    /// Its verdict so far, and its figures. `None`: it is only judged at the end.
    pub result: Option<(Verdict, String)>,
}

/// What the record shows so far.
#[derive(Debug, Clone, Default)]
pub struct Snapshot {
    /// The map and the timeline, as HTML.
    pub timeline: String,
    /// The timeline with only the clients' view, if the scenario is `blind`.
    pub blind_timeline: String,
    /// The checks.
    pub checks: Vec<LiveCheck>,
    /// The start and the end of each outage.
    pub outages: Vec<(Time, Time)>,
    /// The length so far of an outage that is not over, which may hit only some users. Zero: there is none.
    pub ongoing_outage: Duration,
    /// See [`heal_warnings`].
    pub heal_warnings: BTreeMap<u32, String>,
}

/// The record may be this far behind the drill, which looks like the start of an outage.
const RECORD_LAG: Duration = Duration::from_secs(2);

/// Whether a check takes little time, and says something before the final reads.
fn is_quick(check: &RunCheck) -> bool {
    check.spec.judges_service() || matches!(check.spec, Spec::Probe(_) | Spec::Alert(_))
}

/// Reads the record in a run's folder, as if it ended `now`.
fn read(folder: &Path, now: Time) -> Option<Record> {
    let (mut run, _) = Record::read_intact(&find_history(folder)?).ok()?;
    run.load.iter_mut().for_each(|load| load.ended = load.ended.or(Some(now)));
    run.end.get_or_insert(End { at: now, aborted: None, left_behind: vec![] });
    // Faults of the future say nothing yet.
    run.faults.retain(|fault| fault.injected.is_some());
    Some(run)
}

/// For each active fault whose heal would now take the verdict from the drill, why. Blocks.
pub fn heal_warnings(folder: &Path, scenario: &Scenario, now: Time) -> BTreeMap<u32, String> {
    read(folder, now)
        .map(|run| warnings(&run, &assemble::checks(scenario), now))
        .unwrap_or_default()
}

fn warnings(record: &Record, checks: &[RunCheck], now: Time) -> BTreeMap<u32, String> {
    let active = record.faults.iter().filter(|fault| fault.healed.is_none());
    let warning = |fault| {
        Some(format!(
            "The drill then cannot pass: {}.",
            check::early_end::loss_by_heal(record, fault, checks, now)?
        ))
    };
    active.filter_map(|fault| Some((fault.id, warning(fault)?))).collect()
}

/// Reads the record in a run's folder, and judges it as if it ended `now`. Blocks.
pub fn snapshot(folder: &Path, scenario: &Scenario, now: Time) -> Option<Snapshot> {
    let run = read(folder, now)?;
    let all = RunCheck::written(&assemble::checks(scenario)).to_vec();
    let heal_warnings = warnings(&run, &all, now);
    let quick: Vec<RunCheck> = all.iter().filter(|check| is_quick(check)).cloned().collect();
    let (judgement, report) = check::analyze(&run, |analysis| {
        let budget = Budget::default();
        let judgement = check::judge_analyzed(analysis, &quick, budget, &[]);
        let report = RunReport::from_run(&run, &judgement, None)
            .with_key_figures(&run, analysis, &quick, &judgement);
        (judgement, report)
    });
    let checks = live_checks(scenario, &all, &judgement);

    let report = RunReport { cases: vec![], ..report };
    let timeline = render_timeline(&report, &run, &reports::thresholds(scenario));
    let blind_timeline =
        if scenario.blind { render_blind_timeline(&report, run) } else { String::new() };

    let outages = report
        .outages
        .iter()
        .flatten()
        .filter(|outage| !outage.open)
        .map(|outage| outage.period())
        .collect();
    let ongoing_outage = ongoing_outage(&report);
    Some(Snapshot { timeline, blind_timeline, checks, outages, ongoing_outage, heal_warnings })
}

/// All checks of a scenario. The `judgement` has a case for each quick one, in the same order.
fn live_checks(scenario: &Scenario, all: &[RunCheck], judgement: &Judgement) -> Vec<LiveCheck> {
    let mut cases = judgement.cases.iter().filter(|case| case.kind == CaseKind::Check);
    let mut checks = vec![];
    for (written, check) in scenario.checks.iter().zip(all) {
        let case = if is_quick(check) { cases.next() } else { None };
        let result = case.map(|case| result_so_far(&case.finding));
        checks.push(LiveCheck { name: written.scope().qualify(written.name()), result });
    }
    checks
}

fn result_so_far(finding: &Finding) -> (Verdict, String) {
    match finding.code {
        Code::NoFault | Code::NotApplicable => (Verdict::Inconclusive, "no fault yet".into()),
        _ => (finding.verdict, finding.summary.clone()),
    }
}

fn render_timeline(report: &RunReport, record: &Record, thresholds: &[Threshold]) -> String {
    let page = Page { report, run: Some(record), thresholds, diagnosis: None, warnings: &[] };
    html::live_timeline(page).unwrap_or_default()
}

/// The timeline for people who must not know the faults.
fn render_blind_timeline(report: &RunReport, record: Record) -> String {
    let record = blind_record(record);
    let blind_report = RunReport {
        outages: report.outages.clone(),
        ..RunReport::from_run(&record, &Judgement::of(vec![]), None)
    };
    render_timeline(&blind_report, &record, &[])
}

/// Takes from a record only what the users of the system notice, and the team's own notes. It lists the allowed
/// fields, so that a new part of the record stays hidden.
fn blind_record(record: Record) -> Record {
    let header = Header { workload: record.header.workload, ..Header::default() };
    Record {
        operations: record.operations.into_iter().map(without_cause).collect(),
        dropped: record.dropped,
        load: record.load,
        end_of_plan: record.end_of_plan,
        end: record.end.map(|end| End { at: end.at, aborted: None, left_behind: vec![] }),
        subscriptions: record.subscriptions,
        actions: record.actions.into_iter().filter(|action| is_public(&action.kind)).collect(),
        ..Record::empty(header)
    }
}

/// An operation without its node and the text of its error.
fn without_cause(operation: Operation) -> Operation {
    let outcome = match operation.outcome {
        Outcome::Ok(reply) => Outcome::Ok(reply),
        Outcome::Fail(_) | Outcome::Unknown(_) => Outcome::Fail("failed".into()),
    };
    Operation { node: None, outcome, ..operation }
}

/// See [`Snapshot::ongoing_outage`].
fn ongoing_outage(report: &RunReport) -> Duration {
    report
        .outages
        .iter()
        .flatten()
        .filter(|outage| outage.open)
        .map(|outage| outage.period())
        .map(|(from, to)| to.since(from))
        .filter(|length| *length > RECORD_LAG)
        .max()
        .unwrap_or_default()
}

/// Whether people who must not know the faults may see this action.
pub fn is_public(action: &ActionKind) -> bool {
    matches!(
        action,
        ActionKind::Note { .. } | ActionKind::Noticed | ActionKind::Fixed | ActionKind::Stop
    )
}
