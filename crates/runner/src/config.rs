//! Finds the configuration file: the one of `--config`, or `firedrill.yaml` in the current folder.
//!
//! Invariant: a file that exists but cannot be read is an error, because it may have rules that forbid the drill.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use crate::error::{Cause, ConfigError, UnknownRules, UnreadRules};
use crate::folder::CONFIG_FILE;
use firedrill_record::history::encoding;
use firedrill_scenario::{ConfigFile, extended_file};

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

/// Fails if a configuration in or above the current folder or that of the scenario may have rules that nothing would
/// read.
pub(crate) fn check_unread(scenario: &Path) -> Result<(), ConfigError> {
    // Parsing reports a syntax error in this one.
    let own = in_folder(Path::new(""), scenario)?;
    if own.is_some_and(|config| config.has_rules() || config.syntax_error().is_some()) {
        return Ok(());
    }
    let starts = [scenario, Path::new(".")].map(fs::canonicalize);
    let folders = starts.iter().flatten().flat_map(|path| path.ancestors());
    let files = folders.flat_map(|folder| [CONFIG_FILE, "firedrill.yml"].map(|n| folder.join(n)));
    // A folder above that the user may not enter does not show whether it has a file.
    for path in files.filter(|path| path.symlink_metadata().is_ok()) {
        let Some(config) = read_if_present(&path, scenario)? else { continue };
        if let Some((place, message)) = config.syntax_error() {
            let name = format!("{}:{}:{}", config.name, place.line, place.column);
            return Err(unknown_rules(name, message));
        } else if config.has_rules() {
            let name = config.name;
            let source = UnreadRules.into();
            return Err(ConfigError { name, source, is_named: false });
        }
    }
    Ok(())
}

/// Reads the configuration in a folder, if there is one.
pub(crate) fn in_folder(folder: &Path, scenario: &Path) -> Result<Option<ConfigFile>, ConfigError> {
    read_if_present(&folder.join(CONFIG_FILE), scenario)
}

/// `None`: nothing has this name, or a scenario has it.
fn read_if_present(path: &Path, scenario: &Path) -> Result<Option<ConfigFile>, ConfigError> {
    let cause: Cause = match (fs::canonicalize(path), fs::read_link(path)) {
        (Ok(file), _) if fs::canonicalize(scenario).is_ok_and(|own| own == file) => {
            return Ok(None);
        }
        // Reading a pipe would block.
        (Ok(file), _) if !file.is_file() => "not a regular file".into(),
        (Err(error), Ok(target)) => format!("link to {}: {error}", target.display()).into(),
        // Without access to the folders above, the relative path may still work.
        _ => match read(path) {
            Ok(config) => return Ok(Some(config).filter(|config| !config.is_scenario())),
            Err(_) if is_missing(path) => return Ok(None),
            Err(error) => error.source,
        },
    };
    Err(unknown_rules(path.display().to_string(), cause))
}

fn is_missing(path: &Path) -> bool {
    let kind = path.symlink_metadata().map_err(|error| error.kind());
    matches!(kind, Err(ErrorKind::NotFound | ErrorKind::NotADirectory))
}

fn unknown_rules(name: String, cause: impl Into<Cause>) -> ConfigError {
    ConfigError { name, source: UnknownRules(cause.into()).into(), is_named: false }
}

/// Whether this file is a configuration, to tell it from the scenarios in the same folder.
pub(crate) fn is_config(path: &Path) -> bool {
    let has_name = path.file_name().is_some_and(|name| name == CONFIG_FILE);
    has_name && read(path).is_ok_and(|config| !config.is_scenario())
}

/// Whether a file is meant to be a scenario. An invalid or unreadable one counts, so that its error is reported.
pub(crate) fn resembles_scenario(path: &Path) -> bool {
    let keys = ["target:", "workload:", "faults:", "checks:"];
    let has_key = |line: &str| keys.iter().any(|key| line.starts_with(key));
    let Ok(file) = read(path) else { return true };
    file.is_scenario() || file.text.lines().any(has_key) || extended_file(&file.text).is_some()
}

fn read(path: &Path) -> Result<ConfigFile, ConfigError> {
    let name = path.display().to_string();
    match encoding::read(path) {
        Ok(text) => Ok(ConfigFile { name, text }),
        Err(e) => Err(ConfigError { name, source: e.into(), is_named: false }),
    }
}
