//! `firedrill run`: reads and plans all scenarios, then runs the drills one after another, and reports all.

mod confirm;
#[cfg(feature = "kubernetes")]
pub mod in_cluster;
mod not_started;
mod signals;

use std::fs;

use crate::cli::args::{RunArgs, Verbosity};
use crate::cli::display::logs::Logs;
use crate::cli::display::{live, output, terminal};
use crate::cli::error::{CliError, worst};
use crate::cli::exit::Exit;
use firedrill_core::runtime::Runtime;
use firedrill_report::RunReport;
use firedrill_runner::{
    Commands, Error, InvalidScenario, Prepared, RunOptions, Runner, missing_program, not_run,
    notify, scenario_files,
};

const LOG_FILE: &str = "firedrill.log";

/// Runs all scenarios. Rewrites the reports before and after each run; until a run ends, its report says that the
/// runner died. If the reports cannot be written, no further drill starts, but the results so far still count.
pub fn run(args: RunArgs, verbosity: Verbosity, logs: &Logs) -> Result<Exit, CliError> {
    let runner = crate::cli::runner();
    let outputs = output::Outputs::new(args.junit.clone(), args.json.clone());
    let outputs = outputs.with_metrics(args.metrics.clone());
    // Detect unwritable paths before the long run.
    let usage_error = |e: CliError| not_started::report_error(CliError::invalid(e), &args);
    outputs.write(&[], Exit::Inconclusive).map_err(usage_error)?;
    let (drills, invalid) = prepare_all(&runner, &args).map_err(usage_error)?;
    // An invalid scenario does not prevent the others from running.
    let reports = invalid.iter().map(output::invalid).collect();
    let mut done = notify::not_started(reports, &args.variation.overrides())?;
    let invalid = (!invalid.is_empty()).then_some(Exit::Invalid);
    let exit = |done: &[RunReport]| Exit::merge(invalid.into_iter().chain([Exit::of(done)]));
    if drills.is_empty() {
        outputs.write(&done, Exit::Invalid)?;
        return Ok(Exit::Invalid);
    }
    let possible: Vec<&Prepared> = drills.iter().filter(|d| missing_program(d).is_none()).collect();
    let write_declined = || {
        let reports = done.iter().cloned().chain(drills.iter().map(confirm::declined));
        outputs.write(&reports.collect::<Vec<RunReport>>(), Exit::Invalid)
    };
    let report_all = |e: CliError| {
        not_started::report(drills.iter().map(|d| not_run(d, &e.to_string())).collect(), &args);
        e
    };
    outputs.write(&done, exit(&done)).map_err(report_all)?;
    if !confirm::to_drill(&possible, args.yes, verbosity, write_declined).map_err(report_all)? {
        return Ok(Exit::Invalid);
    }
    fs::create_dir_all(&args.out)
        .map_err(|e| report_all(CliError::invalid(CliError::write(&args.out, e))))?;
    let runtime = Runtime::multi_thread()?;
    let (controller, mut commands) = firedrill_runner::channel();
    runtime.block_on(async { signals::forward_to(controller.clone()) })?;
    let mut output_error: Option<CliError> = None;
    for drill in &drills {
        let is_stopped = controller.is_stopped();
        if !is_stopped && output_error.is_none() && missing_program(drill).is_none() {
            let mut so_far = done.clone();
            so_far.push(not_run(drill, "the runner died during the drill"));
            output_error = outputs.write(&so_far, Exit::Inconclusive).err();
        }
        let notified = |report| runtime.block_on(notify::not_run(drill, report, &commands));
        let report = if is_stopped {
            not_run(drill, "interrupted before the drill started")
        } else if let Some(error) = &output_error {
            notified(not_run(drill, &format!("not started: {error}")))
        } else if let Some(missing) = missing_program(drill) {
            let report = RunReport::skipped(&drill.scenario.name, &drill.file, &missing);
            notified(report.with_target(&drill.plan.target))
        } else {
            runtime.block_on(run_one(&runner, drill, &args, verbosity, logs, &mut commands))
        };
        let printed = terminal::data(&output::text(&report, verbosity)).map_err(CliError::from);
        done.push(report);
        let written = outputs.write(&done, exit(&done));
        output_error = output_error.or(printed.and(written).err());
    }
    let summary = output::summary(&done, verbosity);
    Ok(worst(exit(&done), output_error.or(summary.err())))
}

/// Plans every scenario once per repetition. Also returns the rejected ones.
fn prepare_all(
    runner: &Runner,
    args: &RunArgs,
) -> Result<(Vec<Prepared>, Vec<InvalidScenario>), CliError> {
    let (mut drills, mut invalid) = (vec![], vec![]);
    let (overrides, programs) = (args.variation.overrides(), confirm::programs(args.yes));
    for path in scenario_files(&args.scenarios)? {
        let first = runner.prepare(&path, &overrides, &programs).and_then(|drill| {
            let reachable = drill.platform.check_reachable(&drill);
            reachable.map_err(|errors| InvalidScenario::from_diagnostics(&path, &errors))?;
            Ok(drill)
        });
        let seed = first.as_ref().map(|drill| drill.plan.seed).ok();
        let seeds = (1..u64::from(args.repeat)).filter_map(|n| Some(seed?.wrapping_add(n)));
        let repetitions =
            seeds.map(|seed| runner.prepare_repetition(&path, &overrides, &programs, seed));
        for drill in std::iter::once(first).chain(repetitions) {
            match drill {
                Ok(drill) => drills.push(drill),
                Err(e) => invalid.push(e), // another seed's plan may exceed the blast radius
            }
        }
    }
    Ok((drills, invalid))
}

/// Runs one drill, shows its events, and logs to its folder.
async fn run_one(
    runner: &Runner,
    drill: &Prepared,
    args: &RunArgs,
    verbosity: Verbosity,
    logs: &Logs,
    commands: &mut Commands,
) -> RunReport {
    let (subscriber, events) = firedrill_runner::subscribe(|kind| !kind.is_measurement());
    let display = match live::spawn(events, terminal::show(verbosity), logs) {
        Ok(display) => display,
        Err(e) => {
            let reason = format!("cannot start the thread for the live view: {e}");
            return notify::not_run(drill, not_run(drill, &reason), commands).await;
        }
    };
    let mut log = None;
    let mut options = RunOptions::new(&args.out).with_subscriber(subscriber);
    options.metrics = args.metrics.clone();
    options.on_folder = Some(Box::new(|folder| {
        let path = folder.join(LOG_FILE);
        log = Some(logs.to_file(&path).map_err(|source| Error::Write { path, source })?);
        Ok(())
    }));
    let report = runner.run(drill, options, commands).await;
    let _ = display.join(); // a panic in the view was already printed
    report
}
