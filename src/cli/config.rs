//! Finds the configuration file: the one of `--config`, or `firedrill.yaml` in the current folder.

use std::fs;
use std::path::Path;

use super::places::CONFIG_FILE;
use firedrill_check::history::encoding;
use firedrill_scenario::ConfigFile;

/// Reads the configuration for a scenario. `named`: the file of `--config`, which must exist.
pub(super) fn find(named: Option<&Path>, scenario: &Path) -> Result<Option<ConfigFile>, String> {
    match named {
        Some(path) => read(path).map(Some).map_err(|why| {
            format!("{why}; --config expects a file with `probes` and `notify` for many scenarios")
        }),
        None => beside(Path::new(""), scenario),
    }
}

/// Reads the configuration in a folder, if there is one.
pub(super) fn beside(folder: &Path, scenario: &Path) -> Result<Option<ConfigFile>, String> {
    let path = folder.join(CONFIG_FILE);
    let own = fs::canonicalize(&path).ok();
    if !path.is_file() || own == fs::canonicalize(scenario).ok() {
        return Ok(None);
    }
    // A scenario may have this name, too.
    Ok(Some(read(&path)?).filter(|config| !config.is_scenario()))
}

/// Whether this file is a configuration, to tell it from the scenarios in the same folder.
pub(super) fn is_config(path: &Path) -> bool {
    let is_named_so = path.file_name().is_some_and(|name| name == CONFIG_FILE);
    is_named_so && read(path).is_ok_and(|config| !config.is_scenario())
}

fn read(path: &Path) -> Result<ConfigFile, String> {
    let name = path.display().to_string();
    let text = encoding::read(path).map_err(|e| format!("{name}: {e}"))?;
    Ok(ConfigFile { name, text })
}
