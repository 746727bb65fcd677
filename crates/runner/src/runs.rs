//! The runs in a folder: lists them, and decides which may be deleted.
//!
//! The runs' folders are the only source. The index is a cache: an entry counts only while the file that it comes from
//! has the same size and time, and an index that cannot be read or written is ignored.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::error::Error;
use crate::folder::{self, OVERRIDES_FILE, PLAN_FILE, SCENARIO_FILE};
use crate::journal::{self, Runner};
use crate::judge::{self, CheckOptions};
use crate::reports::{self, HTML_FILE, JSON_FILE};
use firedrill_judge::Code;
use firedrill_record::history::run::find_history;
use firedrill_report::identity::DrillId;
use firedrill_report::runs::{RunSummary, by_drill, levels, trends};
use firedrill_report::{KnownFailureState, Link, RunReport, Status};

const INDEX_FILE: &str = ".history-index.json";
/// Changes when a summary gets a new field.
const INDEX_FORMAT: u32 = 6;
/// How many earlier runs of a scenario are searched for links, or read for their coverage.
const RECENT_RUNS: usize = 20;

/// The summaries by the names of their folders.
#[derive(Default, Serialize, Deserialize)]
struct Index {
    version: String,
    runs: BTreeMap<String, (Stamp, RunSummary)>,
}

/// The size of a file, and the time of its last change.
type Stamp = (u64, i64, i64);

/// Whether firedrill created this folder for a run.
pub fn is_run(folder: &Path) -> bool {
    [OVERRIDES_FILE, PLAN_FILE, SCENARIO_FILE].iter().all(|name| folder.join(name).is_file())
}

/// The runs in `out`, in the order of their start. Runs no program of a scenario.
pub fn list(out: &Path) -> Result<Vec<RunSummary>, Error> {
    let entries =
        fs::read_dir(out).map_err(|source| Error::ReadFolder { path: out.into(), source })?;
    let version = format!("{}, format {INDEX_FORMAT}", env!("CARGO_PKG_VERSION"));
    let mut old = read_index(out, &version).runs;
    let mut index = Index { version, ..Index::default() };
    let mut runs = vec![];
    let mut has_new = false;
    for entry in entries.flatten().filter(|entry| is_run(&entry.path())) {
        let folder = entry.path();
        let name = entry.file_name().to_string_lossy().into_owned();
        let stamp = stamp(&folder);
        let summary = match old.remove(&name) {
            Some((old_stamp, summary)) if Some(old_stamp) == stamp => {
                index.runs.insert(name, (old_stamp, summary.clone()));
                summary
            }
            _ => {
                let (summary, is_lasting) = summarize(&folder);
                if is_lasting && let Some(stamp) = stamp {
                    index.runs.insert(name, (stamp, summary.clone()));
                    has_new = true;
                }
                summary
            }
        };
        runs.push(located(summary, &folder));
    }
    // The entries that remain in `old` are those of deleted runs.
    if (has_new || !old.is_empty())
        && let Ok(text) = serde_json::to_string(&index)
    {
        let _ = folder::replace(out, INDEX_FILE, &text);
    }
    runs.sort_by_cached_key(|run| (run.started_at(), run.run.clone()));
    Ok(runs)
}

/// The index in `out`. It is empty if it cannot be read, or has another version.
fn read_index(out: &Path, version: &str) -> Index {
    let text = fs::read(out.join(INDEX_FILE)).unwrap_or_default();
    match serde_json::from_slice::<Index>(&text) {
        Ok(index) if index.version == version => index,
        _ => Index::default(),
    }
}

/// The stamp of a run's report, or else of its record.
fn stamp(folder: &Path) -> Option<Stamp> {
    let file = match fs::metadata(folder.join(JSON_FILE)) {
        Ok(report) => report,
        Err(_) => fs::metadata(find_history(folder)?).ok()?,
    };
    Some((file.size(), file.ctime(), file.ctime_nsec()))
}

/// Reads the coverage of runs of earlier releases from their records. That is slow, so only the latest runs of each
/// scenario get it.
pub fn add_coverage(runs: &mut [RunSummary]) {
    let mut counts = BTreeMap::new();
    for run in runs.iter_mut().rev().filter(|run| run.key_figures.is_some()) {
        let count = counts.entry((run.scenario.clone(), run.target.clone())).or_insert(0);
        *count += 1;
        if run.coverage.is_none() && *count <= RECENT_RUNS {
            let options = CheckOptions::without_commands();
            run.coverage = reports::read(Path::new(&run.folder), &options).coverage();
        }
    }
}

/// The summary of the run in this folder.
pub fn summary(folder: &Path) -> RunSummary {
    located(summarize(folder).0, folder)
}

/// A run has the name of its folder, which may have been moved or renamed.
fn located(summary: RunSummary, folder: &Path) -> RunSummary {
    let page = Some(folder.join(HTML_FILE)).filter(|page| page.is_file());
    RunSummary {
        run: folder.file_name().map_or(summary.run, |name| name.to_string_lossy().into_owned()),
        folder: folder.display().to_string(),
        page: page.map(|page| page.display().to_string()),
        ..summary
    }
}

/// Also returns whether the summary stays the same until the run's files change.
fn summarize(folder: &Path) -> (RunSummary, bool) {
    let (mut summary, is_lasting) = summarize_result(folder);
    if summary.location.is_none() {
        // The reports of earlier releases do not have it.
        let scenario = judge::scenario(folder, None, folder).ok();
        summary.location = scenario.map(|scenario| reports::location(&scenario.target));
    }
    (summary, is_lasting)
}

fn summarize_result(folder: &Path) -> (RunSummary, bool) {
    #[derive(Deserialize)]
    struct Document<T> {
        runs: [T; 1],
    }
    let stored = fs::read(folder.join(JSON_FILE)).unwrap_or_default();
    if let Ok(Document::<RunReport> { runs: [report] }) = serde_json::from_slice(&stored) {
        return ((&report).into(), true);
    }
    // The report of a later version may have results that this one cannot read.
    if let Ok(Document { runs: [summary] }) = serde_json::from_slice(&stored) {
        return (summary, true);
    }
    if reports::may_be_running(folder) {
        let summary = RunSummary::from(&reports::without_record(folder, ""));
        return (RunSummary { unfinished: true, ..summary }, false);
    }
    let contents = reports::read(folder, &CheckOptions::without_commands());
    let report = &contents.report;
    let is_intact = report.cases.iter().all(|case| case.code != Code::NoRecord);
    (report.into(), is_intact && report.left_behind.is_empty())
}

/// The folders in `out` that are named after this scenario, the oldest first.
fn folders_of(out: &Path, scenario: &str) -> Vec<PathBuf> {
    let scenario = firedrill_scenario::ascii_name(scenario);
    let names = fs::read_dir(out).into_iter().flatten().flatten().map(|entry| entry.file_name());
    let is_own = |name: &String| name.rsplitn(4, '-').nth(3) == Some(&scenario);
    let mut names: Vec<String> =
        names.filter_map(|name| name.into_string().ok()).filter(is_own).collect();
    names.sort();
    names.iter().map(|name| out.join(name)).collect()
}

/// The issues and pages of the latest runs of a scenario in `out`, the latest first.
pub(crate) fn recent_links(out: &Path, scenario: &str) -> Vec<Link> {
    let folders = folders_of(out, scenario);
    let reports = folders.iter().rev().take(RECENT_RUNS).filter_map(|run| reports::stored(run));
    reports.flat_map(|report| report.published).collect()
}

/// The changes for the worse that a new result reveals in the history of `out`. It is not yet saved there.
pub(crate) fn newly_worse(out: &Path, report: &RunReport) -> Vec<String> {
    // These include the folder of the new result.
    let folders = folders_of(out, &report.scenario);
    if folders.len() < levels::RUNS_MIN {
        return vec![];
    }
    trends::newly_worse(&history(&folders, report))
}

/// Adds the number of passes in a row to a new result that has passed in spite of its `known_failure`.
pub(crate) fn count_passes(out: &Path, report: &mut RunReport) {
    if report.known_failure.as_ref().is_none_or(|mark| mark.state != KnownFailureState::Passed) {
        return;
    }
    let runs = history(&folders_of(out, &report.scenario), report);
    let since_failure = runs.iter().rev().take_while(|run| run.verdict != Status::Fail);
    let passes = since_failure.filter(|run| run.verdict == Status::Pass).count();
    if let Some(mark) = &mut report.known_failure {
        mark.passes_in_a_row = Some(passes);
    }
}

/// The planned runs of the same drill in these folders, followed by the new result.
fn history(folders: &[PathBuf], report: &RunReport) -> Vec<RunSummary> {
    let drill = DrillId::from(report);
    // A run without a result would have to be judged first, which can take minutes.
    let finished = folders.iter().filter(|folder| folder.join(JSON_FILE).is_file());
    let mut runs: Vec<RunSummary> = finished.map(|folder| summary(folder)).collect();
    runs.retain(|run| !run.unplanned && drill.matches(&run.into()));
    runs.sort_by_cached_key(RunSummary::started_at);
    runs.push(report.into());
    runs
}

/// Which runs to delete. A run must meet each condition that is set.
#[derive(Debug, Clone, Copy)]
pub struct Retention {
    /// It is not among this many latest runs of its drill.
    pub keep: Option<usize>,
    /// It started before this time.
    pub before: Option<Timestamp>,
}

/// Why a run stays although it is old.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protection {
    /// Its drill may still be running.
    Running,
    /// It has something left to heal, or its journal cannot be read.
    NotRestored,
    /// Its folder is a link, or has another run in it.
    NotOwn,
    /// Its folder was renamed.
    Renamed,
    /// It is the latest run of its drill.
    LatestRun,
    /// It is the latest run of its drill that passed.
    LatestPass,
}

/// The folders of the old runs, each with the reason why it must stay, if there is one. `runs` are in order.
pub fn expired(runs: &[RunSummary], retention: Retention) -> Vec<(PathBuf, Option<Protection>)> {
    let mut all = vec![];
    for drill in by_drill(runs) {
        let runs = drill.results;
        // A run whose start is unknown is sorted last, but may be old.
        let results: Vec<&RunSummary> = runs
            .iter()
            .copied()
            .filter(|run| is_result(run) && run.started_at() != Timestamp::MAX)
            .collect();
        let latest_run = results.last();
        let latest_pass = results.iter().rfind(|run| run.verdict == Status::Pass);

        let first_kept = first_kept(&runs, retention.keep.unwrap_or(0));
        for run in &runs[..first_kept] {
            if retention.before.is_some_and(|time| run.started_at() >= time) {
                continue;
            }
            let as_latest = if latest_run.is_some_and(|latest| latest.run == run.run) {
                Some(Protection::LatestRun)
            } else if latest_pass.is_some_and(|latest| latest.run == run.run) {
                Some(Protection::LatestPass)
            } else {
                None
            };
            all.push((run.folder.clone().into(), protection(run).or(as_latest)));
        }
    }
    all
}

/// The position of the oldest of the `keep` latest results, or the end of `runs` if no result is kept.
fn first_kept(runs: &[&RunSummary], keep: usize) -> usize {
    (0..runs.len()).rev().filter(|at| is_result(runs[*at])).take(keep).min().unwrap_or(runs.len())
}

/// Neither a drill in progress, an unplanned one nor a copy takes the place of a result.
fn is_result(run: &RunSummary) -> bool {
    !run.unfinished && !run.unplanned && has_own_name(run)
}

/// Whether its folder ends with the date, the time and the four digits that firedrill gave it.
fn has_own_name(run: &RunSummary) -> bool {
    let is_number = |(part, digits): (&str, usize)| {
        part.len() == digits && part.bytes().all(|byte| byte.is_ascii_hexdigit())
    };
    let name = firedrill_scenario::ascii_name(&run.scenario);
    let rest = run.run.strip_prefix(&name).and_then(|rest| rest.strip_prefix('-'));
    let parts: Vec<&str> = rest.unwrap_or_default().split('-').collect();
    parts.len() == 3 && parts.into_iter().zip([8, 6, 4]).all(is_number)
}

fn protection(run: &RunSummary) -> Option<Protection> {
    let folder = Path::new(&run.folder);
    let mut inner = fs::read_dir(folder).into_iter().flatten().flatten();
    let journal =
        folder.join(journal::FILE).try_exists().unwrap_or(true).then(|| journal::find(folder));
    match journal {
        _ if folder.is_symlink() || inner.any(|entry| is_run(&entry.path())) => {
            Some(Protection::NotOwn)
        }
        _ if !has_own_name(run) => Some(Protection::Renamed),
        _ if run.unfinished => Some(Protection::Running),
        Some(Ok(found)) if found.runner() == Runner::Alive && !found.closed => {
            Some(Protection::Running)
        }
        Some(Ok(found)) if !found.open.is_empty() => Some(Protection::NotRestored),
        Some(Err(_)) => Some(Protection::NotRestored),
        _ => (!run.left_behind.is_empty()).then_some(Protection::NotRestored),
    }
}
