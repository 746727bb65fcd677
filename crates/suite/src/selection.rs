//! Selects scenarios by their environment, their labels, a shard and their latest results, in this order. Contacts no
//! target.
//!
//! Invariant: a scenario whose labels or environments cannot be read is not left out because of them, so that its
//! error is reported.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use crate::files::SuiteFile;
use crate::{LabelFilter, Shard};
use firedrill_report::Status;
use firedrill_report::runs::RunSummary;
use firedrill_runner::{Overrides, read_outline, refused, runs};
use firedrill_scenario::{Outline, name_hint};

/// Which scenarios to take.
#[derive(Debug, Clone, Copy, Default)]
pub struct Selection<'a> {
    /// All must hold.
    pub labels: &'a [LabelFilter],
    /// The part of the scenarios that have the environment and the labels.
    pub shard: Shard,
    /// Only the scenarios whose latest run in this folder failed or had no verdict.
    pub last_failed_in: Option<&'a Path>,
}

/// The result of a selection.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Selected {
    /// The scenarios to run. Only a shard or the latest results can leave none.
    pub files: Vec<PathBuf>,
    /// The scenarios that have the labels, but not the environment.
    pub without_environment: Vec<PathBuf>,
}

/// Why a selection is a mistake.
#[derive(Debug, thiserror::Error)]
pub enum SelectionError {
    /// `known`: the environments that some scenario has.
    #[error("no scenario has the environment `{name}`; {}", environment_hint(name, known))]
    #[allow(missing_docs)]
    UnknownEnvironment { name: String, known: Vec<String> },
    /// `known`: the labels of the scenarios that have the environment, as `key=value`.
    #[error("no scenario matches {filters}; {}", label_hint(known))]
    #[allow(missing_docs)]
    NoMatch { filters: String, known: Vec<String> },
    /// Two files have the same name, so their results would be mixed up.
    #[error(
        "{} and {} both have the name `{name}`; give one of them another `name`",
        .files[0].display(), .files[1].display()
    )]
    #[allow(missing_docs)]
    SameName { name: String, files: [PathBuf; 2] },
    /// The folder of the runs cannot be read.
    #[error(transparent)]
    Runs(#[from] firedrill_runner::Error),
}

fn environment_hint(name: &str, known: &[String]) -> String {
    let hint = name_hint(name, known).filter(|_| !known.is_empty());
    hint.unwrap_or_else(|| "add it under `environments`".into())
}

fn label_hint(known: &[String]) -> String {
    if known.is_empty() {
        return "add `labels` to the scenarios".into();
    }
    format!("the labels are {}", known.join(", "))
}

impl Selection<'_> {
    /// Selects among these files, and keeps their order.
    pub fn apply(
        &self,
        files: Vec<PathBuf>,
        overrides: &Overrides,
    ) -> Result<Selected, SelectionError> {
        let mut candidates: Vec<Candidate> =
            files.into_iter().map(|file| Candidate::read(file, overrides)).collect();
        self.check_names(&candidates)?;
        let others: Vec<Candidate> =
            candidates.extract_if(.., |candidate| !candidate.has_environment).collect();
        if let Some(name) = &overrides.environment
            && candidates.is_empty()
        {
            let known = others.into_iter().flat_map(|other| other.outline.environments);
            return Err(SelectionError::UnknownEnvironment {
                name: name.clone(),
                known: set(known),
            });
        }
        if !candidates.iter().any(|candidate| self.matches(candidate)) {
            return Err(self.no_match(&candidates));
        }
        candidates.retain(|candidate| self.matches(candidate));
        let earlier_runs = self.last_failed_in.map(earlier_runs).transpose()?;
        let mut selected = Selected::default();
        for (position, candidate) in candidates.into_iter().enumerate() {
            let is_due =
                earlier_runs.as_ref().is_none_or(|runs| candidate.has_failed(runs, overrides));
            if self.shard.contains(position) && is_due {
                selected.files.push(candidate.file);
            }
        }
        selected.without_environment = others
            .into_iter()
            .filter(|other| self.matches(other))
            .map(|other| other.file)
            .collect();
        Ok(selected)
    }

    /// Results are known by the names of their scenarios, so the pass of one file could hide the failure of another.
    /// Written names may be equal as long as nothing looks for earlier or other results.
    fn check_names(&self, candidates: &[Candidate]) -> Result<(), SelectionError> {
        let needs_results = self.shard.count > 1 || self.last_failed_in.is_some();
        let mut by_name: BTreeMap<&String, &Candidate> = BTreeMap::new();
        for candidate in candidates.iter().filter(|candidate| candidate.outline.is_complete) {
            let Some(name) = &candidate.outline.name else { continue };
            let first = *by_name.entry(name).or_insert(candidate);
            let is_other_file =
                first.file.canonicalize().ok() != candidate.file.canonicalize().ok();
            let are_written = first.outline.has_written_name && candidate.outline.has_written_name;
            if is_other_file && (needs_results || !are_written) {
                let files = [first.file.clone(), candidate.file.clone()];
                return Err(SelectionError::SameName { name: name.clone(), files });
            }
        }
        Ok(())
    }

    fn matches(&self, Candidate { outline, .. }: &Candidate) -> bool {
        !outline.is_complete || self.labels.iter().all(|filter| filter.matches(&outline.labels))
    }

    fn no_match(&self, candidates: &[Candidate]) -> SelectionError {
        let filters: Vec<String> =
            self.labels.iter().map(|filter| format!("--label {filter}")).collect();
        let known = candidates
            .iter()
            .flat_map(|candidate| &candidate.outline.labels)
            .map(|(key, value)| format!("{key}={value}"));
        SelectionError::NoMatch { filters: filters.join(" "), known: set(known) }
    }
}

/// A scenario that may be selected.
struct Candidate {
    file: PathBuf,
    outline: Outline,
    /// False if it certainly lacks the chosen environment.
    has_environment: bool,
}

impl Candidate {
    fn read(file: PathBuf, overrides: &Overrides) -> Candidate {
        let plain = read_outline(&file, &Overrides { environment: None, ..overrides.clone() });
        let Some(name) = &overrides.environment else {
            return Candidate { file, outline: plain, has_environment: true };
        };
        if plain.is_complete && !plain.environments.contains(name) {
            return Candidate { file, outline: plain, has_environment: false };
        }
        // The environment may change the labels.
        let outline = read_outline(&file, overrides);
        Candidate { file, outline, has_environment: true }
    }

    /// Whether its latest run in the same environment failed or had no verdict. `runs`: the oldest first.
    fn has_failed(&self, runs: &[RunSummary], overrides: &Overrides) -> bool {
        let target = overrides.target.map(|kind| kind.to_string()).or(self.outline.target.clone());
        let latest = runs.iter().rfind(|run| {
            Some(&run.scenario) == self.outline.name.as_ref()
                && run.environment == overrides.environment
                && target
                    .as_ref()
                    .is_none_or(|target| run.target.is_empty() || run.target == *target)
        });
        latest.is_some_and(|run| run.verdict >= Status::Inconclusive && !run.is_known_failure)
    }
}

/// The planned runs in a folder, including those that did not start, the oldest first.
fn earlier_runs(out: &Path) -> Result<Vec<RunSummary>, SelectionError> {
    if !out.exists() {
        return Ok(vec![]);
    }
    let mut all = runs::list(out)?;
    all.extend(refused::list(out));
    // A damaged result of a suite must not prevent its next run.
    let in_suites = SuiteFile::list(out).into_iter().flat_map(|file| file.read()).flatten();
    all.extend(
        in_suites.filter(|report| report.run.is_none()).map(|report| RunSummary::from(&report)),
    );
    all.retain(|run| !run.unplanned);
    all.sort_by_key(RunSummary::started_at);
    Ok(all)
}

/// The texts sorted, each once.
fn set(texts: impl Iterator<Item = String>) -> Vec<String> {
    texts.collect::<BTreeSet<String>>().into_iter().collect()
}
