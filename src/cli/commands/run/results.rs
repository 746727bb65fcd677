//! The report files and the exit code of `run`, which also cover the scenarios that were rejected.

use crate::cli::args::run::RunArgs;
use crate::cli::display::output::Outputs;
use crate::cli::error::CliError;
use crate::cli::exit::Exit;
use firedrill_report::{RunReport, Status};

/// Each function takes the reports of the valid scenarios so far.
pub struct Results {
    outputs: Outputs,
    /// The reports of the invalid scenarios.
    invalid: Vec<RunReport>,
    no_skip: bool,
}

impl Results {
    /// Creates the report files without a run, so that a wrong path shows before the long drills.
    pub fn create(args: &RunArgs) -> Result<Results, CliError> {
        let outputs = Outputs::of_run(args);
        outputs.check_distinct()?;
        outputs.create_out(&args.out)?;
        outputs.write(&[], Exit::Inconclusive)?;
        Ok(Results { outputs, invalid: vec![], no_skip: args.no_skip })
    }

    /// Sets the reports of the invalid scenarios.
    pub fn set_invalid(&mut self, reports: Vec<RunReport>) {
        self.invalid = reports;
    }

    /// The reports of all scenarios, the invalid ones first.
    pub fn all(&self, reports: &[RunReport]) -> Vec<RunReport> {
        [&self.invalid, reports].concat()
    }

    /// The exit code.
    pub fn exit(&self, reports: &[RunReport]) -> Exit {
        let mut exit = Exit::of(&self.all(reports));
        if !self.invalid.is_empty() {
            exit = exit.max(Exit::Invalid);
        }
        if self.no_skip && reports.iter().any(|report| report.verdict == Status::Skipped) {
            exit = exit.max(Exit::Inconclusive);
        }
        exit
    }

    /// Rewrites the report files.
    pub fn write(&self, reports: &[RunReport]) -> Result<(), CliError> {
        self.write_with(reports, self.exit(reports))
    }

    /// Rewrites them for the case that the runner dies now.
    pub fn write_unfinished(&self, reports: &[RunReport]) -> Result<(), CliError> {
        self.write_with(reports, Exit::Inconclusive)
    }

    /// Rewrites them with this exit code.
    pub fn write_with(&self, reports: &[RunReport], exit: Exit) -> Result<(), CliError> {
        self.outputs.write(&self.all(reports), exit)
    }
}
