//! Turns the files and folders of a command line into the scenarios that the command takes.

use std::path::PathBuf;

use crate::cli::{CliError, terminal};
use firedrill_report::plain;
use firedrill_runner::Overrides;
use firedrill_suite::{LeftOut, Selected, Selection};

/// Selects scenarios. Names those that are left out although the user may expect them to run.
pub fn select(
    paths: &[PathBuf],
    selection: Selection,
    overrides: &Overrides,
) -> Result<Selected, CliError> {
    let selected = selection.apply(paths, overrides).map_err(CliError::invalid)?;
    let environment = overrides.environment.as_deref().unwrap_or_default();
    for (file, reason) in &selected.left_out {
        let reason = match reason {
            LeftOut::NoEnvironment => format!("has no environment `{environment}`"),
            LeftOut::NoAgentImage => "needs `agent_image` in its base".into(),
        };
        // Printed directly, because `--quiet` would hide a log message.
        terminal::say(&plain(&format!("left out: {} {reason}", file.display())));
    }
    Ok(selected)
}
