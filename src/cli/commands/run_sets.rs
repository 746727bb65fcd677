//! Reads the sets of runs on which `compare` and `baseline` work.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::{history, report};
use crate::cli::{CliError, UsageError};
use firedrill_judge::key_figures::KeyFigures;
use firedrill_judge::regression::BaselineRun;
use firedrill_record::history::encoding;
use firedrill_report::runs::{RunSummary, replaced};
use firedrill_report::{RunReport, Status, json, plain, plural};
use firedrill_runner::{baseline, runs};

/// The runs of one drill under the same conditions, each once.
pub(super) struct Set {
    pub scenario: String,
    pub target: String,
    pub environment: Option<String>,
    /// Tells the drill from the others of its sources.
    pub name: String,
    /// Only those whose figures can be compared.
    pub runs: Vec<Run>,
    /// Remarks on the runs that failed or were left out.
    pub notes: Vec<String>,
    /// Whether any run was left out.
    pub is_partial: bool,
}

/// A run of a set.
pub(super) struct Run {
    pub name: String,
    pub figures: KeyFigures,
    pub verdict: Status,
}

/// One set for each scenario, target and environment. At least one of them has runs.
pub(super) fn read(
    sources: &[PathBuf],
    out: &Path,
    scenario: Option<&str>,
) -> Result<Vec<Set>, CliError> {
    let mut all = vec![];
    for source in sources {
        all.extend(read_source(source, out)?);
    }
    let mut all = history::of_scenario(all, scenario)?;
    // Faults by hand are no runs of a drill, but may be compared among themselves.
    if all.iter().any(|run| !run.unplanned) {
        all.retain(|run| !run.unplanned);
    }
    let groups = by_scenario(&all);
    let mut sets = vec![];
    for runs in &groups {
        let mut set = Set::new(runs)?;
        let namesakes =
            || groups.iter().map(|all| all[0]).filter(|run| run.scenario == set.scenario);
        if namesakes().any(|other| other.target != set.target) {
            set.name += &format!(" on {}", set.target);
        }
        if let Some(environment) = set.environment.as_ref().filter(|_| namesakes().count() > 1) {
            set.name += &format!(" in {environment}");
        }
        set.name = plain(&set.name).to_string();
        sets.push(set);
    }
    if sets.iter().all(|set| set.runs.is_empty()) {
        let names: Vec<_> = sources.iter().take(3).map(|path| path.display().to_string()).collect();
        return Err(UsageError::NoComparableRun(names.join(", ")).into());
    }
    Ok(sets)
}

/// Splits runs by scenario, target and environment. The runs of different folders and locations stay together, because
/// users compare those on purpose, and a baseline does not know them.
fn by_scenario(runs: &[RunSummary]) -> Vec<Vec<&RunSummary>> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for run in runs {
        groups.entry((&run.scenario, &run.target, &run.environment)).or_default().push(run);
    }
    groups.into_values().collect()
}

impl Set {
    /// `all` is not empty.
    fn new(all: &[&RunSummary]) -> Result<Set, CliError> {
        let RunSummary { scenario, target, environment, .. } = all[0].clone();
        let mut all = without_copies(all);
        // An attempt that was repeated shows the noise, but its missing verdict says nothing.
        let replaced = replaced(&all);
        all.retain(|run| run.comparable().is_some() || !replaced.contains(&run.run));
        let mut runs: Vec<Run> = vec![];
        for run in &all {
            let Some(figures) = run.comparable() else { continue };
            let verdict = if replaced.contains(&run.run) { Status::Skipped } else { run.verdict };
            runs.push(Run { name: run.run.clone(), figures: figures.clone(), verdict });
        }
        let varies = KeyFigures::forget_varying_faults(
            runs.iter_mut().map(|run| &mut run.figures).collect(),
        );
        for pair in runs.windows(2) {
            if let Some(difference) = pair[0].figures.differences(&pair[1].figures).first() {
                let runs = [pair[0].name.clone(), pair[1].name.clone()];
                let difference = Box::new(difference.map(String::from));
                return Err(UsageError::MixedRuns { runs, difference }.into());
            }
        }

        let mut notes = vec![];
        let left_out = all.len() - runs.len();
        if left_out > 0 {
            let count = plural(left_out, "run");
            notes.push(format!("{count} left out, because the drill was inconclusive"));
        }
        let failed = all.iter().filter(|run| run.verdict == Status::Fail).count();
        if failed > 0 {
            notes.push(format!("{} failed a check", plural(failed, "run")));
        }
        if varies {
            let count = plural(runs.len(), "run");
            notes.push(format!("{count} differ in their faults, which adds noise"));
        }
        Ok(Set {
            name: scenario.clone(),
            scenario,
            target,
            environment,
            notes,
            is_partial: left_out > 0,
            runs,
        })
    }
}

/// Returns each run once, even if another folder has a copy of it. A copy has the name or the start time of an earlier
/// run.
fn without_copies<'a>(all: &[&'a RunSummary]) -> Vec<&'a RunSummary> {
    let mut seen = BTreeSet::new();
    let mut is_new = |text: &String| text.is_empty() || seen.insert(text.clone());
    all.iter().copied().filter(|run| is_new(&run.run) && is_new(&run.began)).collect()
}

/// Reads a run, a folder of runs, a JSON report or a baseline.
fn read_source(source: &Path, out: &Path) -> Result<Vec<RunSummary>, CliError> {
    if let Some(folder) = report::find_run(source, out) {
        return Ok(vec![runs::summary(&folder)]);
    } else if source.is_dir() {
        return history::list(source);
    } else if !source.exists() {
        return Err(UsageError::NoRun { run: source.into(), out: out.into() }.into());
    }
    let text =
        encoding::read(source).map_err(|e| CliError::invalid(CliError::of(source.display(), e)))?;
    if let Ok(document) = serde_json::from_str::<json::Document>(&text) {
        return Ok(document.runs.iter().map(RunSummary::from).collect());
    }
    let summary = |BaselineRun { run, environment, figures, .. }| {
        let [scenario, target] = ["scenario", "target"]
            .map(|name| figures.conditions.get(name).cloned().unwrap_or_default());
        let empty = RunSummary::from(&RunReport::skipped(&scenario, "", ""));
        RunSummary { run, target, environment, key_figures: Some(figures), ..empty }
    };
    let baseline = baseline::read(source).map_err(|_| UsageError::NotRuns(source.into()))?;
    Ok(baseline.runs.into_iter().map(summary).collect())
}
