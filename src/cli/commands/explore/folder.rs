//! The folder of a search: its state, its page, its regression drills, and the runs of its trials.

use std::fs::{self, File, TryLockError};
use std::path::{Path, PathBuf};

use super::error::ExploreError;
use crate::cli::CliError;
use firedrill_core::secret::files;
use firedrill_explore::{Exploration, Shard, TRIALS, report};
use firedrill_runner::folder::replace_file;
use firedrill_runner::journal;
use firedrill_scenario::ascii_name;

const STATE_FILE: &str = "exploration.json";

/// A folder that no other process searches in.
pub struct Folder {
    pub path: PathBuf,
    /// The regression drills that the last state has.
    drills: Vec<PathBuf>,
    _lock: File,
}

impl Folder {
    /// Creates one in `out`.
    pub fn create(out: &Path, scenario: &str) -> Result<Folder, CliError> {
        let stamp = jiff::Timestamp::now().strftime("%Y%m%d-%H%M%S");
        let path = out.join(format!(
            "{}-{stamp}-{:04x}",
            report::suite_name(&ascii_name(scenario)),
            rand::random::<u16>()
        ));
        firedrill_runner::folder::create_out(out).map_err(CliError::invalid)?;
        let created = files::create_folder(&path);
        created.map_err(|error| CliError::invalid(CliError::write(&path, error)))?;
        Folder::lock(path, vec![])
    }

    /// Opens the latest one in `out` with this scenario and shard, and with the seed, if there is one.
    pub fn latest(
        out: &Path,
        scenario: &str,
        shard: Shard,
        seed: Option<u64>,
    ) -> Result<(Folder, Exploration), CliError> {
        let prefix =
            out.join(report::suite_name(&ascii_name(scenario)) + "-").display().to_string();
        for path in list(out)
            .into_iter()
            .rev()
            .filter(|path| path.display().to_string().starts_with(&prefix))
        {
            let search = read(&path)?;
            if search.scenario == scenario
                && search.shards == [shard]
                && !search.is_merged
                && seed.is_none_or(|seed| seed == search.seed)
            {
                let drills = drills(&path, &search);
                let folder = Folder::lock(path, drills)?;
                let trials = fs::read_dir(folder.path.join(TRIALS)).into_iter().flatten().flatten();
                let is_open =
                    |run: &PathBuf| journal::find(run).is_ok_and(|found| !found.open.is_empty());
                return match trials.map(|entry| entry.path()).find(is_open) {
                    Some(run) => Err(ExploreError::NotRestored(run).into()),
                    None => Ok((folder, search)),
                };
            }
        }
        Err(ExploreError::NothingToResume(out.into()).into())
    }

    fn lock(path: PathBuf, drills: Vec<PathBuf>) -> Result<Folder, CliError> {
        let lock = File::open(&path).map_err(|error| CliError::write(&path, error))?;
        match lock.try_lock() {
            Err(TryLockError::WouldBlock) => Err(ExploreError::StillRunning(path).into()),
            // Some network file systems have no locks.
            _ => Ok(Folder { path, drills, _lock: lock }),
        }
    }

    /// Replaces all files.
    pub fn save(&mut self, search: &Exploration) -> Result<(), CliError> {
        replace_file(
            &self.path.join(STATE_FILE),
            &serde_json::to_string(search).map_err(CliError::failed)?,
        )?;
        let old = std::mem::replace(&mut self.drills, drills(&self.path, search));
        old.iter().chain(&self.drills).for_each(|file| drop(fs::remove_file(file)));
        for (file, finding) in self.drills.iter().zip(&search.findings) {
            replace_file(file, &(report::drill_header(finding) + &finding.drill))?;
        }
        Ok(replace_file(&self.path.join("report.html"), &report::page(search)?)?)
    }
}

fn drills(folder: &Path, search: &Exploration) -> Vec<PathBuf> {
    (0..search.findings.len()).map(|index| folder.join(report::drill_file(search, index))).collect()
}

/// This folder if it is that of a search, or else those in it, sorted by name.
pub fn list(folder: &Path) -> Vec<PathBuf> {
    let inner = fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    let mut found: Vec<PathBuf> =
        inner.chain([folder.into()]).filter(|path| path.join(STATE_FILE).is_file()).collect();
    found.sort();
    found
}

/// Reads the state in a folder.
pub fn read(folder: &Path) -> Result<Exploration, ExploreError> {
    let file = folder.join(STATE_FILE);
    fs::read_to_string(&file)
        .ok()
        .and_then(|text| Exploration::parse(&text))
        .ok_or(ExploreError::Unreadable(file))
}
