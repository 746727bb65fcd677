//! The two reports in a run's folder: `report.json` has the result, and `report.html` shows it with the record.
//!
//! The result is that of the drill itself. Only a run without one, such as a run of an earlier release, is judged here.

use std::fs;
use std::path::Path;

use jiff::Timestamp;
use serde_json::Value;

use crate::diagnosis;
use crate::error::Error;
use crate::folder::{self, OriginFile, PLAN_FILE, replace};
pub use crate::folder::{JSON_FILE, stored};
use crate::journal::{self, Runner};
use crate::judge::{self, CheckOptions};
use firedrill_judge::{Code, Spec};
use firedrill_platform::provider::display_path;
use firedrill_record::history::Record;
use firedrill_record::history::run::find_history;
use firedrill_report::coverage::Coverage;
use firedrill_report::diagnosis::Diagnosis;
use firedrill_report::html::{self, Page, Threshold};
use firedrill_report::{CaseReport, RunReport, Status, changes, json};
use firedrill_scenario::{Scenario, Target};
use firedrill_text::quantity::Level;

/// The page of the run.
pub const HTML_FILE: &str = "report.html";
pub(crate) const TRUNCATED: &str = "The record is truncated: it ends before the drill did.";

/// A run as its folder describes it.
#[derive(Debug)]
pub struct Contents {
    /// The result.
    pub report: RunReport,
    pub(crate) run: Option<Record>,
    pub(crate) scenario: Option<Scenario>,
    /// What is missing from the files.
    pub warnings: Vec<String>,
    /// Whether the result may replace the one in the folder: the files are intact, and all checks ran.
    pub is_final: bool,
}

/// The result of the run in this folder, with the paths that it has today. Runs no program of the scenario.
pub fn result(folder: &Path) -> RunReport {
    let report =
        stored(folder).unwrap_or_else(|| read(folder, &CheckOptions::without_commands()).report);
    let page = Some(folder.join(HTML_FILE)).filter(|page| page.is_file());
    RunReport {
        folder: Some(display_path(folder)),
        page: page.map(|page| page.display().to_string()),
        ..report
    }
}

/// Whether the runner may still be working on this run, which has no result.
pub(crate) fn may_be_running(folder: &Path) -> bool {
    journal::find(folder).is_ok_and(|found| match found.runner() {
        Runner::Alive => true,
        Runner::Unknown => !found.closed,
        Runner::Dead => false,
    })
}

/// The report of a run whose record is missing, with what its plan says.
pub(crate) fn without_record(folder: &Path, reason: &str) -> RunReport {
    let path = folder.join(PLAN_FILE);
    let name = folder.file_name().unwrap_or_default().to_string_lossy();
    let plan: Value =
        serde_json::from_slice(&fs::read(&path).unwrap_or_default()).unwrap_or_default();
    let began = folder::started_at(&name)
        .or_else(|| fs::metadata(path).ok()?.modified().ok()?.try_into().ok());
    let origin = OriginFile::read(folder);
    RunReport {
        run: Some(name.to_string()),
        began: began.map(|time| time.to_string()),
        environment: origin.environment,
        source_folder: origin.source_folder,
        seed: plan["seed"].as_u64(),
        target: plan["target"].as_str().map(String::from),
        ..RunReport::aborted(plan["scenario"].as_str().unwrap_or(&name), "", reason)
    }
}

/// Reads what a run's folder has, however little that is.
pub fn read(folder: &Path, options: &CheckOptions) -> Contents {
    let stored = stored(folder);
    let mut warnings = vec![];
    let (run, read_error) = match find_history(folder).map(|history| Record::read_intact(&history))
    {
        Some(Ok((run, damage))) => (Some(run), damage),
        Some(Err(error)) => (None, Some(error)),
        None => (None, None),
    };
    let scenario = judge::scenario(folder, None, folder);
    let is_running = stored.is_none() && may_be_running(folder);
    let has_end = run.as_ref().is_some_and(|run| run.end.is_some());
    // A stored result with key figures shows that the record once had its end.
    let had_end =
        stored.as_ref().is_some_and(|old| old.key_figures.is_some() && old.aborted.is_none());
    let damage = match (read_error, &run) {
        (Some(error), _) => Some(error.to_string()),
        (None, _) if had_end && !has_end => Some("its end is missing".into()),
        (None, Some(run)) => judge::missing_end(run, folder),
        (None, None) => None,
    };
    let has_checks = stored.is_some() || scenario.is_ok();
    let mut report = stored.unwrap_or_else(|| match &run {
        Some(run) => judge::judge(run, folder, scenario.as_ref().ok(), options),
        None => without_record(folder, "the run has no readable record"),
    });
    if let Some(damage) = &damage {
        let summary = format!("the record is truncated or damaged: {damage}");
        warnings.push(damage_warning(&report, had_end));
        report = report.with_case(
            CaseReport::new("record", Status::Inconclusive, summary).with_code(Code::NoRecord),
        );
    } else if is_running {
        let text = "The drill has not ended, or has ended elsewhere without a result. Its record \
                    is incomplete.";
        warnings.push(text.into());
    } else if run.is_some() && !has_end {
        warnings.push(TRUNCATED.into());
    }
    if !has_checks {
        let text = "The scenario cannot be read, so its checks are missing. `firedrill check` \
                    names the cause.";
        warnings.push(text.into());
    }
    if report.left_behind.is_empty() && !is_running {
        report.left_behind = unreverted(folder);
    }
    report.folder = Some(display_path(folder));
    if let Ok(scenario) = &scenario {
        report.location.get_or_insert_with(|| location(&scenario.target));
    }
    let all_ran = report.cases.iter().all(|case| case.code != Code::CheckRefused);
    let is_final = damage.is_none() && has_checks && !is_running && (all_ran || !has_end);
    Contents { report, run, scenario: scenario.ok(), warnings, is_final }
}

/// The location that tells systems apart: a Compose project, or a context and a namespace.
pub fn location(target: &Target) -> String {
    match target {
        Target::Docker(_) | Target::Kubernetes(_) => crate::notify::location(target),
        Target::Local(_) | Target::External(_) | Target::Sites(_) => String::new(),
    }
}

/// The warning about a damaged record. `had_end`: the `report` was made from the complete record.
fn damage_warning(report: &RunReport, had_end: bool) -> String {
    let warning = "The record is truncated or damaged; the timeline has only its intact part.";
    if had_end {
        format!("{warning} The verdict after the drill was: {}.", report.verdict.name())
    } else {
        warning.into()
    }
}

/// The changes that the journal has not reverted, each as a command.
fn unreverted(folder: &Path) -> Vec<String> {
    let open = journal::find(folder).map(|found| found.open).unwrap_or_default();
    open.iter().map(|(_, how)| how.by_hand()).collect()
}

impl Contents {
    /// Renders the write-up of the run, in Markdown.
    pub fn write_up(&self) -> String {
        firedrill_report::write_up::render(&self.report, self.run.as_ref())
    }

    /// Renders the page of the run in this folder.
    pub fn page(&mut self, folder: &Path) -> Result<String, Error> {
        self.run.iter_mut().for_each(|run| add_planned_changes(run, folder));
        let Contents { report, run, scenario, .. } = self;
        let found = run.as_ref().map(|run| diagnosis::add(report, folder, run, scenario.as_mut()));
        self.render(&self.report, found.as_ref())
    }

    /// Renders the page for notifications, without what the system has answered and logged.
    pub(crate) fn public_page(&self) -> Result<String, Error> {
        self.render(&self.report.clone().for_receivers(), None)
    }

    fn render(&self, report: &RunReport, diagnosis: Option<&Diagnosis>) -> Result<String, Error> {
        Ok(html::page(Page {
            report,
            run: self.run.as_ref(),
            thresholds: &self.scenario.as_ref().map(thresholds).unwrap_or_default(),
            diagnosis,
            warnings: &self.warnings,
        })?)
    }

    /// What the run covers.
    pub(crate) fn coverage(&self) -> Option<Coverage> {
        let scenario = self.scenario.as_ref()?;
        let dependencies: Vec<_> = scenario.dependencies.keys().map(String::as_str).collect();
        let location = crate::notify::location(&scenario.target);
        let failed = self.report.cases.iter().filter(|case| case.status == Status::Fail);
        let failures: Vec<_> = failed
            .flat_map(|case| match &case.blame {
                Some(blame) => blame.faults.iter().copied().map(Some).collect(),
                None => vec![case.fault],
            })
            .collect();
        Some(Coverage::of(
            self.report.verdict,
            &failures,
            self.run.as_ref()?,
            &location,
            &dependencies,
        ))
    }

    /// Writes the page to the run's folder, and the result if it is final.
    pub fn save(&mut self, folder: &Path) -> Result<(), Error> {
        let page = self.page(folder).and_then(|page| replace(folder, HTML_FILE, &page));
        self.report.coverage = self.report.coverage.take().or_else(|| self.coverage());
        self.report.page = page.is_ok().then(|| display_path(&folder.join(HTML_FILE)));
        let written = if self.is_final { save_result(folder, &self.report) } else { Ok(()) };
        written.and(page)
    }
}

pub(crate) fn save_result(folder: &Path, report: &RunReport) -> Result<(), Error> {
    let exit_code = match report.effective_verdict() {
        _ if !report.left_behind.is_empty() => 4,
        Status::Pass => 0,
        Status::Fail => 1,
        Status::Inconclusive | Status::Skipped => 3,
    };
    replace(folder, JSON_FILE, &json::render(&[report.clone().scrubbed()], exit_code)?)
}

/// Writes the reports of a run whose runner died after the drill. Runs no program of the scenario.
pub(crate) fn complete(folder: &Path) -> Result<Contents, Error> {
    let mut contents = read(folder, &CheckOptions::without_commands());
    contents.save(folder).map(|()| contents)
}

/// Writes the reports of a run after `healer` has applied its journal. Runs no program of the scenario.
pub fn after_heal(folder: &Path, healer: &str) -> Result<Contents, Error> {
    let mut contents = read(folder, &CheckOptions::without_commands());
    let report = &mut contents.report;
    let left = unreverted(folder);
    if left.is_empty() {
        report.notes.push(format!("{healer} restored the target at {:.0}", Timestamp::now()));
    }
    if left.len() != report.left_behind.len() {
        report.left_behind = left;
    }
    // The healer knows that the drill is over, even if its runner still exists or was elsewhere.
    contents.is_final |= !folder.join(JSON_FILE).exists();
    contents.save(folder).map(|()| contents)
}

/// Earlier releases have the changes of a fault only in the plan.
fn add_planned_changes(record: &mut Record, folder: &Path) {
    if !record.changes.is_empty() {
        return;
    }
    let mut plan: Value = crate::optional_file::read_or_warn(&folder.join(PLAN_FILE));
    for fault in record.faults.iter().filter(|fault| fault.injected.is_some()) {
        let planned = plan.pointer_mut(&format!("/faults/{}/effect/known/conditions", fault.id));
        let conditions = planned.and_then(|all| serde_json::from_value(all.take()).ok());
        record.changes.extend(changes::of_fault(fault, &conditions.unwrap_or_default()));
    }
}

pub(crate) fn thresholds(scenario: &Scenario) -> Vec<Threshold> {
    let mut all = vec![];
    let mut add = |probe: Option<&str>, words: &str, level: Option<Level>| {
        let Some(level) = level else { return };
        let label = format!("{words} {}", level.show(level.value()));
        let threshold = Threshold { probe: probe.map(String::from), level, label };
        if !all.contains(&threshold) {
            all.push(threshold);
        }
    };
    for check in &scenario.checks {
        match &check.value {
            Spec::Probe(probe) => {
                add(Some(&probe.name), "at most", probe.at_most);
                add(Some(&probe.name), "at least", probe.at_least);
            }
            Spec::Latency(limits) => {
                let named = [("p50", limits.p50), ("p90", limits.p90), ("p99", limits.p99)];
                for (name, limit) in
                    named.into_iter().chain([("p999", limits.p999), ("max", limits.max)])
                {
                    let level = limit.map(|limit| Level::Seconds(limit.0.as_secs_f64()));
                    add(None, &format!("limit of {name}"), level);
                }
            }
            _ => {}
        }
    }
    for guard in scenario.guards.iter().map(|guard| &guard.abort_when) {
        let Some(probe) = &guard.probe else { continue };
        add(Some(probe), "guard aborts above", guard.above);
        add(Some(probe), "guard aborts below", guard.below);
    }
    all
}
