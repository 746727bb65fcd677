//! Turns the files and folders of a command line into the scenarios that the command takes.

use std::path::PathBuf;

use crate::cli::{CliError, terminal};
use firedrill_report::plain;
use firedrill_runner::{Overrides, find_scenarios, skipped_subfolders};
use firedrill_suite::Selection;

/// Returns the selected scenarios. Names those that are left out although the user may expect them to run.
pub fn select(
    paths: &[PathBuf],
    recursive: bool,
    selection: Selection,
    overrides: &Overrides,
) -> Result<Vec<PathBuf>, CliError> {
    // These are no log messages, because `--quiet` would hide them.
    if !recursive {
        for folder in skipped_subfolders(paths) {
            let folder = folder.display();
            terminal::say(&format!(
                "warning: the scenarios in the subfolder {folder} do not run; add --recursive"
            ));
        }
    }
    let files = find_scenarios(paths, recursive).map_err(CliError::invalid)?;
    let selected = selection.apply(files, overrides).map_err(CliError::invalid)?;
    let environment = overrides.environment.as_deref().unwrap_or_default();
    for file in selected.without_environment {
        let file = file.display();
        terminal::say(&plain(&format!("left out: {file} has no environment `{environment}`")));
    }
    Ok(selected.files)
}
