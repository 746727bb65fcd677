//! Runs the commands of the checks `invariant`: before the load, and again after the final reads.

use futures::future::join_all;

use super::commands::CommandRunner;
use super::execution::{PAUSE, SIGNAL_BASE, exit_of, is_not_executed};
use crate::error::{Abort, GroupError};
use firedrill_core::event::EventKind;
use firedrill_core::{transcript, wait};
use firedrill_host::command::quote;
use firedrill_record::history::invariant::{InvariantOutcome, InvariantResult};
use firedrill_record::history::run::Stage;
use firedrill_scenario::Invariant;

/// The exit codes of a program that a signal has ended. Linux has 64 signals.
const SIGNALS: std::ops::RangeInclusive<i64> = SIGNAL_BASE + 1..=SIGNAL_BASE + 64;

/// Fails unless all invariants hold.
pub(super) async fn require(commands: &CommandRunner<'_>, all: &[Invariant]) -> Result<(), Abort> {
    test_all(commands, all, "before")
        .await?
        .iter()
        .try_for_each(|result| error_of(result, "before"))
}

/// Records the result of each invariant. In a tryout, which has no fault, all must hold.
pub(super) async fn record(
    commands: &CommandRunner<'_>,
    all: &[Invariant],
    is_tryout: bool,
) -> Result<(), Abort> {
    if !all.is_empty() {
        commands.context.emit(EventKind::Stage(Stage::Invariants));
    }
    for result in test_all(commands, all, "after").await? {
        if is_tryout {
            error_of(&result, "after")?;
        }
        commands.context.emit(EventKind::Invariant(result));
    }
    Ok(())
}

fn error_of(
    InvariantResult { name, outcome, .. }: &InvariantResult,
    when: &'static str,
) -> Result<(), Abort> {
    match outcome {
        InvariantOutcome::Holds => Ok(()),
        _ => Err(Abort::Invariant { name: name.clone(), when, why: describe(outcome) }),
    }
}

fn describe(outcome: &InvariantOutcome) -> String {
    match outcome {
        InvariantOutcome::Violated { code, output } if output.is_empty() => {
            format!("exit code {code}")
        }
        InvariantOutcome::Violated { code, output } => format!("exit code {code}: {output}"),
        InvariantOutcome::NotRun(why) => why.clone(),
        _ => "it holds".into(),
    }
}

async fn test_all(
    commands: &CommandRunner<'_>,
    all: &[Invariant],
    when: &str,
) -> Result<Vec<InvariantResult>, Abort> {
    let test = async |invariant: &Invariant| {
        let subject = format!("the invariant {}", invariant.name);
        let result = wait::announce(subject, test(commands, invariant)).await;
        transcript::print([
            format!("invariant {}, {when} the load", invariant.name),
            format!("  > {}", quote(&invariant.command.run)),
            format!("  < {}", describe(&result.outcome)),
        ]);
        result
    };
    commands.context.unless_stopped(join_all(all.iter().map(test))).await
}

/// Repeats the command until it succeeds, the time is over, or its program is missing.
async fn test(
    commands: &CommandRunner<'_>,
    Invariant { name, command, within }: &Invariant,
) -> InvariantResult {
    let context = commands.context;
    let nodes = if command.uses_data() { commands.nodes() } else { vec![] };
    let from = context.now();
    let mut attempts = 0;
    loop {
        attempts += 1;
        let error =
            commands.query(command, commands.purpose(Stage::Initialize, &nodes)).await.err();
        let is_missing = error.as_ref().is_some_and(is_not_executed);
        let outcome = error.map_or(InvariantOutcome::Holds, outcome_of);
        if outcome == InvariantOutcome::Holds || is_missing || context.now() >= from + within.0 {
            return InvariantResult::new(name.clone(), [from, context.now()], attempts, outcome);
        }
        wait::report(describe(&outcome));
        context.clock.sleep_until((context.now() + PAUSE).min(from + within.0)).await;
    }
}

fn outcome_of(error: GroupError) -> InvariantOutcome {
    match exit_of(&error).filter(|(code, _)| !is_not_executed(&error) && !SIGNALS.contains(code)) {
        Some((code, output)) => {
            InvariantOutcome::Violated { code, output: transcript::mask(output) }
        }
        None => InvariantOutcome::NotRun(transcript::mask(&error.to_string())),
    }
}
