//! `firedrill run`: reads and plans all scenarios, then runs the drills one after another, and reports all.

mod attempts;
pub mod confirm;
#[cfg(feature = "kubernetes")]
mod cron_job;
mod generators;
#[cfg(feature = "kubernetes")]
pub mod in_cluster;
pub mod launch;
mod not_started;
pub mod signals;

use std::fs;
use std::path::{Path, PathBuf};

use self::launch::Launch;
use crate::cli::UsageError;
use crate::cli::args::steering::PermitArgs;
use crate::cli::args::{RunArgs, Verbosity};
use crate::cli::display::logs::Logs;
use crate::cli::display::output;
use crate::cli::error::{CliError, worst};
use crate::cli::exit::Exit;
use crate::cli::terminal;
use crate::cli::terminal::Show;
use firedrill_core::runtime::Runtime;
use firedrill_report::{RunReport, Status};
use firedrill_runner::consent::Programs;
use firedrill_runner::{
    InvalidScenario, Overrides, Prepared, Runner, find_scenarios, missing_program, not_run, notify,
    skipped_subfolders,
};

/// Runs all scenarios. Rewrites the reports before and after each run; until a run ends, its report says that the
/// runner died. If the reports cannot be written, no further drill starts, but the results so far still count.
pub fn run(args: RunArgs, verbosity: Verbosity, logs: &Logs) -> Result<Exit, CliError> {
    if let Some(address) = &args.load.generate_for {
        return generators::serve(&args, address);
    }
    #[cfg(feature = "kubernetes")]
    let not_due = cron_job::refusal();
    #[cfg(not(feature = "kubernetes"))]
    let not_due: Option<String> = None;
    let runner = crate::cli::runner();
    let outputs = outputs(&args);
    // Detect unwritable paths before the long run.
    let usage_error = |e: CliError| not_started::report_error(CliError::invalid(e), &args);
    outputs.check_distinct().map_err(usage_error)?;
    outputs.write(&[], Exit::Inconclusive).map_err(usage_error)?;
    let (mut drills, invalid) = prepare_all(&runner, &args).map_err(usage_error)?;
    let show = terminal::show(verbosity);
    if args.ui.is_some() && drills.len() > 1 {
        return Err(usage_error(UsageError::Expected("one scenario with --ui").into()));
    } else if args.ui.is_none() && show != Show::Live {
        drills.iter().try_for_each(confirm::needs_nobody).map_err(usage_error)?;
    }
    // An invalid scenario does not prevent the others from running.
    let reports = invalid.iter().map(output::invalid).collect();
    let mut done = notify::not_started(reports, &args.variation.overrides())?;
    let invalid = (!invalid.is_empty()).then_some(Exit::Invalid);
    let exit = |done: &[RunReport]| {
        let skips = args.no_skip && done.iter().any(|report| report.verdict == Status::Skipped);
        Exit::merge(
            [invalid, skips.then_some(Exit::Inconclusive), Some(Exit::of(done))]
                .into_iter()
                .flatten(),
        )
    };
    if drills.is_empty() {
        outputs.write(&done, Exit::Invalid)?;
        return Ok(Exit::Invalid);
    }
    let possible: Vec<&Prepared> = drills.iter().filter(|d| missing_program(d).is_none()).collect();
    super::warnings::warn(&possible);
    let write_declined = || {
        let reports = done.iter().cloned().chain(drills.iter().map(confirm::declined));
        outputs.write(&reports.collect::<Vec<RunReport>>(), Exit::Invalid)
    };
    let report_all = |e: CliError| {
        not_started::report(drills.iter().map(|d| not_run(d, &e.to_string())).collect(), &args);
        e
    };
    outputs.write(&done, exit(&done)).map_err(report_all)?;
    let is_open_ended = args.ui.is_some()
        && drills.iter().all(|d| {
            d.plan.faults.is_empty()
                && d.scenario.duration.is_none()
                && !d.scenario.ends_with_tests()
        });
    let until = is_open_ended.then_some("somebody finishes it");
    if !confirm::to_drill(&possible, until, args.yes, verbosity, write_declined)
        .map_err(report_all)?
    {
        return Ok(Exit::Invalid);
    }
    fs::create_dir_all(&args.out)
        .map_err(|e| report_all(CliError::invalid(CliError::write(&args.out, e))))?;
    let runtime = Runtime::multi_thread()?;
    let (controller, mut commands) = firedrill_runner::channel();
    runtime.block_on(async { signals::forward_to(controller.clone(), is_open_ended) })?;
    let accepted = runtime.block_on(generators::accept(&args, &mut drills, &commands));
    let (generators, mut output_error) =
        accepted.map_or_else(|e| (None, Some(e)), |all| (all, None));
    for drill in &drills {
        let is_stopped = controller.is_stopped();
        if !is_stopped && output_error.is_none() && missing_program(drill).is_none() {
            let mut so_far = done.clone();
            so_far.push(not_run(drill, "the runner died during the drill"));
            output_error = outputs.write(&so_far, Exit::Inconclusive).err();
        }
        let notified = |report| runtime.block_on(notify::not_run(drill, report, &commands));
        let report = if let Some(reason) = controller.stop_reason().or(not_due.as_deref()) {
            let report = not_run(drill, &format!("not run: {reason}"));
            firedrill_runner::refused::add(&args.out, &report);
            notified(report)
        } else if is_stopped {
            not_run(drill, "interrupted before the drill started")
        } else if let Some(error) = &output_error {
            notified(not_run(drill, &format!("not started: {error}")))
        } else if let Some(missing) = missing_program(drill) {
            let report = RunReport::skipped(&drill.scenario.name, &drill.file, &missing);
            notified(report.with_target(&drill.plan.target))
        } else {
            let launch = |notes| Launch {
                notes,
                runner: &runner,
                drill,
                controller: &controller,
                out: &args.out,
                permit: &args.permit,
                metrics: args.metrics.clone(),
                ui: args.ui.as_ref(),
                prints_token: true,
                is_open_ended,
                takes_any_fault: false,
                generators: generators.clone(),
                is_strict: args.strict,
                agents_for: Default::default(),
                show,
                logs,
            };
            runtime
                .block_on(attempts::run(launch, args.retries, &mut commands, verbosity))
                .unwrap_or_else(|error| {
                    let report = not_run(drill, &error.to_string());
                    output_error = Some(error);
                    runtime.block_on(notify::not_run(drill, report, &commands))
                })
        };
        let printed =
            terminal::data(&output::text_after_events(&report, verbosity)).map_err(CliError::from);
        done.push(report);
        let written = outputs.write(&done, exit(&done));
        output_error = output_error.or(printed.and(written).err());
    }
    let summary = output::summary(&done, verbosity);
    Ok(worst(exit(&done), output_error.or(summary.err())))
}

fn outputs(args: &RunArgs) -> output::Outputs {
    output::Outputs::new(args.junit.clone(), args.json.clone()).with_metrics(args.metrics.clone())
}

/// Expands folders into their scenarios, and warns of each subfolder whose scenarios are left out.
pub fn scenario_files(
    paths: &[PathBuf],
    recursive: bool,
) -> Result<Vec<PathBuf>, firedrill_runner::Error> {
    for folder in if recursive { vec![] } else { skipped_subfolders(paths) } {
        let folder = folder.display();
        // Not a log message, because `--quiet` would hide it.
        terminal::say(&format!(
            "warning: the scenarios in the subfolder {folder} do not run; add --recursive"
        ));
    }
    find_scenarios(paths, recursive)
}

/// Brings back the nodes that dead drills have removed, and plans a scenario whose clients run on this machine.
pub fn prepare(
    path: &Path,
    overrides: &Overrides,
    programs: &Programs,
    permit: &PermitArgs,
    yes: bool,
) -> Result<Prepared, InvalidScenario> {
    confirm::restore_nodes(path, overrides, programs, permit, yes)?;
    let drill = crate::cli::runner().prepare(path, overrides, programs)?;
    let reachable = drill.platform.check_reachable(&drill);
    reachable.map_err(|errors| InvalidScenario::from_diagnostics(path, &errors))?;
    Ok(drill)
}

/// Plans every scenario once per repetition. Also returns the rejected ones.
fn prepare_all(
    runner: &Runner,
    args: &RunArgs,
) -> Result<(Vec<Prepared>, Vec<InvalidScenario>), CliError> {
    let mut drills = vec![];
    let mut invalid = vec![];
    let overrides = args.variation.overrides();
    let programs = confirm::programs(args.yes);
    for path in scenario_files(&args.scenarios, args.recursive)? {
        let first = prepare(&path, &overrides, &programs, &args.permit, args.yes);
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
