//! The paths of a run, and paths in messages.

use std::path::{Path, PathBuf};

/// The scenario's file in the run's folder.
pub(super) const SCENARIO_FILE: &str = "scenario.yaml";
/// The notes for the report, if there are any.
pub(super) const NOTES_FILE: &str = "notes.json";
/// The configuration file in the current folder, and its copy in the run's folder.
pub(super) const CONFIG_FILE: &str = "firedrill.yaml";
/// The overrides from the command line.
pub(super) const OVERRIDES_FILE: &str = "overrides.json";

/// Paths and names of a run.
#[derive(Debug, Clone)]
pub struct Places {
    /// The run's name.
    pub run: String,
    /// The run's folder, which is kept.
    pub folder: PathBuf,
    /// The folder of the nodes' data, which is deleted after the run.
    pub data: PathBuf,
    /// The firedrill binary.
    pub binary: PathBuf,
}

/// A path for messages: relative if it is below the working directory.
pub(super) fn shown(path: &Path) -> String {
    let here = std::env::current_dir().ok();
    let below = here.as_deref().and_then(|here| path.strip_prefix(here).ok());
    below.unwrap_or(path).display().to_string()
}
