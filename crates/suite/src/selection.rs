//! Selects scenarios by their folder, their environment, their labels, a shard and their latest results, in this order.
//! Contacts no target.
//!
//! Invariant: a scenario whose labels or environments cannot be read is not left out because of them, so that its
//! error is reported.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use jiff::tz::Offset;

use crate::files::FileError;
use crate::{LabelFilter, Shard, results};
use firedrill_report::coverage::SYSTEM_LABEL;
use firedrill_report::identity::DrillId;
use firedrill_report::{RunReport, Status};
use firedrill_runner::{
    Overrides, find_scenarios, read_outline, read_scenario, reports, skipped_subfolders,
    source_folder,
};
use firedrill_scenario::{Outline, name_hint};

/// The subfolder in which the stored suites of 0.1.5 have their drills that need an agent.
const AGENT_FOLDER: &str = "with-agent";

/// Which scenarios to take.
#[derive(Debug, Clone, Copy, Default)]
pub struct Selection<'a> {
    /// Whether to take the scenarios in subfolders. `None`: it is an error if there are any.
    pub recursive: Option<bool>,
    /// All must hold.
    pub labels: &'a [LabelFilter],
    /// The part of the scenarios that have the environment and the labels.
    pub shard: Shard,
    /// Only the scenarios whose latest result in this folder is neither a pass nor a known failure.
    pub last_failed_in: Option<&'a Path>,
}

/// The result of a selection.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Selected {
    /// The scenarios to run. Only a shard or the latest results can leave none.
    pub files: Vec<PathBuf>,
    /// The drills of each shard. They have neither their folders nor their systems.
    pub shards: Vec<Vec<DrillId>>,
    /// The scenarios that have the labels, but cannot run.
    pub left_out: Vec<(PathBuf, LeftOut)>,
}

/// Why a scenario does not run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeftOut {
    /// It lacks the chosen environment.
    NoEnvironment,
    /// It is in the subfolder for drills with an agent, and has no image for it.
    NoAgentImage,
}

/// Why a selection is a mistake.
#[derive(Debug, thiserror::Error)]
pub enum SelectionError {
    /// This subfolder has scenarios, and the user has not said whether they run.
    #[error(
        "the subfolder {} has scenarios; add --recursive to take them, or --no-recursive to leave \
         them out",
        .0.display()
    )]
    Subfolder(PathBuf),
    /// All selected scenarios are like this one.
    #[error("{} needs `agent_image`, and no other scenario is selected", .0.display())]
    NoAgentImage(PathBuf),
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
    /// A folder cannot be read, or has no scenario.
    #[error(transparent)]
    Folder(#[from] firedrill_runner::Error),
    /// The earlier results cannot be read.
    #[error(transparent)]
    Results(#[from] FileError),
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
    /// Selects among these files and the scenarios in these folders, and keeps their order.
    pub fn apply(
        &self,
        paths: &[PathBuf],
        overrides: &Overrides,
    ) -> Result<Selected, SelectionError> {
        let files = self.find(paths)?;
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

        let mut selected = Selected::default();
        for other in others.into_iter().filter(|other| self.matches(other)) {
            selected.left_out.push((other.file, LeftOut::NoEnvironment));
        }
        let without_agent: Vec<Candidate> =
            candidates.extract_if(.., |candidate| candidate.waits_for_agent(paths)).collect();
        if candidates.is_empty() {
            return Err(SelectionError::NoAgentImage(without_agent[0].file.clone()));
        }
        for candidate in without_agent {
            selected.left_out.push((candidate.file, LeftOut::NoAgentImage));
        }

        let earlier = self.last_failed_in.map(EarlierResults::read).transpose()?;
        selected.shards = vec![vec![]; self.shard.count as usize];
        for (position, candidate) in candidates.into_iter().enumerate() {
            selected.shards[position % self.shard.count as usize].push(candidate.id(overrides));
            if self.shard.contains(position)
                && !earlier.as_ref().is_some_and(|all| all.has_passed(&candidate, overrides))
            {
                selected.files.push(candidate.file);
            }
        }
        Ok(selected)
    }

    /// Expands the folders. The drills with an agent are a part of their generated suite.
    fn find(&self, paths: &[PathBuf]) -> Result<Vec<PathBuf>, SelectionError> {
        if let Some(recursive) = self.recursive {
            return Ok(find_scenarios(paths, recursive)?);
        }
        let subfolders = skipped_subfolders(paths);
        if let Some(other) = subfolders.iter().find(|folder| !is_agent_folder(folder, paths)) {
            return Err(SelectionError::Subfolder(other.clone()));
        }
        Ok(find_scenarios(&[paths, &subfolders].concat(), false)?)
    }

    /// Reports name a result after its scenario, so the results of two such files would look the same.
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

    /// Whether it is in the agent's subfolder of a suite, and cannot run yet. One that the user has named reports its
    /// error.
    fn waits_for_agent(&self, paths: &[PathBuf]) -> bool {
        let Some(folder) = self.file.parent() else { return false };
        let is_named = || paths.iter().any(|path| path == folder || *path == self.file);
        self.outline.is_complete
            && self.outline.lacks_agent_image
            && folder.ends_with(AGENT_FOLDER)
            && !is_named()
    }

    /// Its identity, without its folder and its system.
    fn id(&self, overrides: &Overrides) -> DrillId {
        let stem = || self.file.file_stem().unwrap_or_default().to_string_lossy().into_owned();
        DrillId {
            scenario: self.outline.name.clone().unwrap_or_else(stem),
            file: self.file.display().to_string(),
            target: overrides.target.map(|kind| kind.to_string()).or(self.outline.target.clone()),
            environment: overrides.environment.clone(),
            ..DrillId::default()
        }
    }
}

/// Whether this is the subfolder for drills with an agent of one of the named folders.
fn is_agent_folder(folder: &Path, paths: &[PathBuf]) -> bool {
    paths.iter().any(|path| path.join(AGENT_FOLDER) == folder)
}

/// The latest results in a folder of runs.
struct EarlierResults<'a> {
    out: &'a Path,
    by_scenario: BTreeMap<String, Vec<RunReport>>,
}

impl EarlierResults<'_> {
    /// Ignores a damaged file of a suite, which must not prevent its next run.
    fn read(out: &Path) -> Result<EarlierResults<'_>, FileError> {
        let mut by_scenario = BTreeMap::<_, Vec<_>>::new();
        if out.exists() {
            for run in results::latest(&[out.into()], &[])?.runs {
                by_scenario.entry(run.scenario.clone()).or_default().push(run);
            }
        }
        Ok(EarlierResults { out, by_scenario })
    }

    /// Whether the drill has a result, and each repetition is a pass or a failure that is still known.
    fn has_passed(&self, candidate: &Candidate, overrides: &Overrides) -> bool {
        // A pipe can be read only once.
        if !candidate.file.is_file() {
            return false;
        }
        let Ok(scenario) = read_scenario(&candidate.file, overrides) else { return false };
        let drill = DrillId {
            source_folder: source_folder::of(&candidate.file, self.out),
            location: Some(reports::location(&scenario.target)),
            system: scenario.labels.get(SYSTEM_LABEL).cloned(),
            ..candidate.id(overrides)
        };
        let namesakes = self.by_scenario.get(&drill.scenario).into_iter().flatten();
        let own: Vec<&RunReport> = namesakes.filter(|run| drill.matches(&(*run).into())).collect();
        let today = Offset::UTC.to_datetime(Timestamp::now()).date();
        let mark = scenario.known_failure.as_ref();
        let is_marked = mark.is_some_and(|mark| mark.until.is_none_or(|until| today <= until));
        let is_accepted =
            |run: &RunReport| run.verdict == Status::Pass || run.is_known_failure() && is_marked;
        !own.is_empty() && own.into_iter().all(is_accepted)
    }
}

/// The texts sorted, each once.
fn set(texts: impl Iterator<Item = String>) -> Vec<String> {
    texts.collect::<BTreeSet<String>>().into_iter().collect()
}
