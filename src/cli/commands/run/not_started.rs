//! Reports drills that cannot start to their receivers and in the metrics, so that a broken scheduled job is noticed.

use std::path::PathBuf;

use crate::cli::CliError;
use crate::cli::args::RunArgs;
use firedrill_report::RunReport;
use firedrill_runner::{find_scenarios, metrics, notify};

/// Reports an error that prevents all drills of the command. Returns the error.
pub fn report_error(error: CliError, args: &RunArgs) -> CliError {
    let reason = error.to_string();
    let files = args.scenarios.iter().flat_map(|path| {
        find_scenarios(std::slice::from_ref(path), args.filter.recursive)
            .unwrap_or_else(|_| vec![path.clone()])
    });
    // If the selection itself is the error, each scenario is affected.
    let selected = args.selection().apply(&args.scenarios, &args.variation.overrides());
    let files: Vec<PathBuf> = selected.map_or_else(|_| files.collect(), |selected| selected.files);
    let reports = files.iter().map(|file| {
        let name = file.file_stem().unwrap_or(file.as_os_str()).to_string_lossy();
        RunReport::aborted(&name, &file.display().to_string(), &reason)
    });
    report(reports.collect(), args);
    error
}

/// Sends these reports.
pub fn report(reports: Vec<RunReport>, args: &RunArgs) {
    let written = notify::not_started(reports, &args.variation.overrides())
        .and_then(|reports| metrics::update(args.metrics.as_deref(), &reports));
    if let Err(e) = written {
        tracing::warn!("{e}");
    }
}
