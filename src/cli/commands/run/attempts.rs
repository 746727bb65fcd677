//! Repeats a drill that has no verdict: with `run --retries` after a busy machine or noise, and always after an abort
//! on a used copy of its system, where the earlier drills may be the cause.

use super::launch::Launch;
use super::replan::{has_moving_nodes, plan_again};
use crate::cli::args::{RunArgs, Verbosity};
use crate::cli::display::output;
use crate::cli::error::CliError;
use crate::cli::terminal;
use firedrill_report::{CaseReport, RunReport, Status, plain};
use firedrill_runner::{Commands, Subscriber};

/// Returns the report of the last attempt, whose notes name the earlier ones. Each attempt gets new `subscribers`.
pub async fn run(
    launch: Launch<'_>,
    subscribers: impl Fn() -> Vec<Subscriber>,
    RunArgs { retries, variation, .. }: &RunArgs,
    commands: &mut Commands,
    verbosity: Verbosity,
) -> Result<RunReport, CliError> {
    let mut drill = launch.drill.clone();
    let mut notes = vec![];
    let mut replaces = vec![];
    let mut retried = 0;
    loop {
        let attempt = Launch {
            drill: &drill,
            notes: notes.clone(),
            replaces: replaces.clone(),
            ..launch.clone()
        };
        let (report, ()) = attempt.run(commands, subscribers(), async |_, _| ()).await?;
        if launch.controller.is_stopped() {
            return Ok(report);
        }
        let (trouble, how) = if let Some(trouble) = doubt_on_used_copy(&report) {
            (trouble, "on a new copy of the system".to_string())
        } else if let Some(trouble) = report.reason_to_repeat()
            && retried < *retries
        {
            retried += 1;
            (trouble, format!("attempt {} of {}", retried + 1, retries + 1))
        } else {
            return Ok(report);
        };
        let has_begun = report.faults.iter().any(|fault| fault.injected.is_some());
        if has_begun && drill.scenario.has_runbook() && !drill.scenario.target.is_created() {
            terminal::say("not repeating the drill: its runbook has changed a running system");
            return Ok(report);
        }
        if has_begun && !drill.is_trial && has_moving_nodes(&drill) {
            match plan_again(&drill, variation, None) {
                Ok(current) => drill = current,
                Err(reason) => {
                    terminal::say(&format!("not repeating the drill: {}", plain(&reason)));
                    return Ok(report);
                }
            }
        }
        terminal::data(&output::text_after_events(&report, verbosity))?;
        let number = notes.len() + 1;
        let run = report.run.as_deref().unwrap_or_default();
        replaces.extend(report.run.clone());
        notes.push(format!(
            "attempt {number} was inconclusive, and has the run {run}: {}: {}",
            trouble.name, trouble.summary
        ));
        terminal::say(&format!("repeating the drill: {how}"));
        // The attempt has removed its copy.
        if let Some(copy) = &mut drill.copy {
            copy.earlier.clear();
        }
    }
}

/// The case that has no verdict, if the drill has ended early, and earlier drills on the same copy may be to blame.
fn doubt_on_used_copy(report: &RunReport) -> Option<&CaseReport> {
    let may_be_due_to_copy = report.verdict == Status::Inconclusive
        && report.aborted.is_some()
        && !report.earlier_on_copy.is_empty()
        && report.left_behind.is_empty()
        && report.reason_to_repeat().is_none();
    if !may_be_due_to_copy {
        return None;
    }
    report.cases.iter().find(|case| case.status == Status::Inconclusive)
}
