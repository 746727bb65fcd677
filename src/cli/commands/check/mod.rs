//! `firedrill check`: checks a recorded run again, offline, without changing its folder.

mod diagrams;
mod hints;
mod histories;
mod requirements;
pub mod subprocess;

use std::path::{Path, PathBuf};

use crate::cli::args::Verbosity;
use crate::cli::args::check::CheckArgs;
use crate::cli::display::output;
use crate::cli::error::{CliError, worst};
use crate::cli::exit::Exit;
use crate::cli::limits::{self, LimitExceeded};
use crate::cli::terminal;
use firedrill_judge::{Code, Finding};
use firedrill_report::RunReport;
use firedrill_runner::InvalidScenario;
use firedrill_runner::judge::{CheckOptions, recorded_run};

/// Checks all records, prints the results and writes the requested reports. An unreadable record does not stop the
/// others.
pub fn check(mut args: CheckArgs, verbosity: Verbosity) -> Result<Exit, CliError> {
    let outputs = output::Outputs::new(args.junit.clone(), args.json.clone());
    outputs.check_distinct()?;
    for path in &mut args.records {
        if path.as_os_str() == "-" {
            *path = "/dev/stdin".into();
        }
    }

    let mut reports = vec![];
    let mut printed = Ok(());
    let mut is_invalid = false;
    let with_text = move |report: RunReport| (output::text(&report, verbosity), report);
    let options = args.clone();
    let judge = move |path: &PathBuf| check_one(path, &options).map(with_text);
    let collect = |path: &PathBuf, result: Result<_, LimitExceeded>| {
        let result = result.unwrap_or_else(|exceeded| {
            let finding = Finding::new(Code::LimitReached, exceeded.to_string());
            Ok(with_text(histories::report(path, "judged", finding, 0.0)))
        });
        match result {
            Ok((text, report)) => {
                if printed.is_ok() {
                    printed = terminal::data(&text).map_err(CliError::from);
                }
                reports.push(report);
            }
            Err(invalid) => {
                is_invalid = true;
                reports.push(output::invalid(&invalid));
            }
        }
    };
    limits::each(&args.records, args.bounds(), judge, collect);

    let mut exit = Exit::of(&reports);
    if is_invalid {
        exit = Exit::merge([exit, Exit::Invalid]);
    }
    // Each output is written even if an earlier one has failed. The first error is reported.
    let diagrams = match args.explain {
        Some(folder) => diagrams::write_all(&mut reports, &folder),
        None => Ok(()),
    };
    let written = outputs.write(&reports, exit);
    let summary = output::summary(&reports, verbosity);
    Ok(worst(exit, printed.and(diagrams).and(written).and(summary).err()))
}

fn check_one(path: &Path, args: &CheckArgs) -> Result<RunReport, InvalidScenario> {
    let CheckArgs { scenario, allow_commands, .. } = args.clone();
    match args.model {
        Some(model) => histories::check(path, model, args),
        None => {
            let budget = args.budget();
            let refuse_commands = false;
            recorded_run(path, &CheckOptions { scenario, allow_commands, refuse_commands, budget })
        }
    }
}
