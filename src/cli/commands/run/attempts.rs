//! `run --retries`: repeats a drill that has no verdict only through a slow runner, or through noise.

use super::launch::Launch;
use crate::cli::args::Verbosity;
use crate::cli::display::output;
use crate::cli::error::CliError;
use crate::cli::terminal;
use firedrill_report::RunReport;
use firedrill_runner::{Commands, Subscriber};

/// Returns the report of the last attempt, whose notes name the earlier ones. Each attempt gets new `subscribers`.
pub async fn run(
    launch: Launch<'_>,
    subscribers: impl Fn() -> Vec<Subscriber>,
    retries: u32,
    commands: &mut Commands,
    verbosity: Verbosity,
) -> Result<RunReport, CliError> {
    let mut notes = vec![];
    let mut replaces = vec![];
    loop {
        let attempt = Launch { notes: notes.clone(), replaces: replaces.clone(), ..launch.clone() };
        let controller = attempt.controller;
        let scenario = &attempt.drill.scenario;
        let (report, ()) = attempt.run(commands, subscribers(), async |_, _| ()).await?;
        let may_repeat = notes.len() < retries as usize && !controller.is_stopped();
        if !may_repeat {
            return Ok(report);
        }
        let Some(trouble) = report.reason_to_repeat() else { return Ok(report) };
        let has_begun = report.faults.iter().any(|fault| fault.injected.is_some());
        if has_begun && scenario.has_runbook() && !scenario.target.is_created() {
            terminal::say("not repeating the drill: its runbook has changed a running system");
            return Ok(report);
        }
        terminal::data(&output::text_after_events(&report, verbosity))?;
        let number = notes.len() + 1;
        let run = report.run.as_deref().unwrap_or_default();
        replaces.extend(report.run.clone());
        notes.push(format!(
            "attempt {number} was inconclusive, and has the run {run}: {}: {}",
            trouble.name, trouble.summary
        ));
        terminal::say(&format!("repeating the drill: attempt {} of {}", number + 1, retries + 1));
    }
}
