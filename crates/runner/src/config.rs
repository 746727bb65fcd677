//! Finds the configuration file: the one of `--config`, or `firedrill.yaml` in the current folder.

use std::fs;
use std::path::Path;

use crate::error::{ConfigError, UnreadRules};
use crate::folder::CONFIG_FILE;
use firedrill_check::history::encoding;
use firedrill_scenario::ConfigFile;

/// Reads the configuration for a scenario. `named`: the file of `--config`, which must exist.
pub(crate) fn find(
    named: Option<&Path>,
    scenario: &Path,
) -> Result<Option<ConfigFile>, ConfigError> {
    match named {
        Some(path) => read(path).map(Some).map_err(|e| ConfigError { is_named: true, ..e }),
        None => in_folder(Path::new(""), scenario),
    }
}

/// Fails if a configuration in or above the current folder or that of the scenario has rules that nothing would read.
pub(crate) fn check_unread(scenario: &Path) -> Result<(), ConfigError> {
    if in_folder(Path::new(""), scenario)?.is_some_and(|config| config.has_rules()) {
        return Ok(());
    }
    let starts = [scenario, Path::new(".")].map(fs::canonicalize);
    let folders = starts.iter().flatten().flat_map(|path| path.ancestors());
    let files = folders.flat_map(|folder| [CONFIG_FILE, "firedrill.yml"].map(|n| folder.join(n)));
    let unread = files.filter_map(|path| read(&path).ok()).find(ConfigFile::has_rules);
    unread.map_or(Ok(()), |ConfigFile { name, .. }| {
        Err(ConfigError { name, source: UnreadRules.into(), is_named: false })
    })
}

/// Reads the configuration in a folder, if there is one.
pub(crate) fn in_folder(folder: &Path, scenario: &Path) -> Result<Option<ConfigFile>, ConfigError> {
    let path = folder.join(CONFIG_FILE);
    let canonical = fs::canonicalize(&path).ok();
    if !path.is_file() || canonical == fs::canonicalize(scenario).ok() {
        return Ok(None);
    }
    // A scenario may have this name, too.
    Ok(Some(read(&path)?).filter(|config| !config.is_scenario()))
}

/// Whether this file is a configuration, to tell it from the scenarios in the same folder.
pub(crate) fn is_config(path: &Path) -> bool {
    let has_name = path.file_name().is_some_and(|name| name == CONFIG_FILE);
    has_name && read(path).is_ok_and(|config| !config.is_scenario())
}

fn read(path: &Path) -> Result<ConfigFile, ConfigError> {
    let name = path.display().to_string();
    match encoding::read(path) {
        Ok(text) => Ok(ConfigFile { name, text }),
        Err(e) => Err(ConfigError { name, source: e.into(), is_named: false }),
    }
}
