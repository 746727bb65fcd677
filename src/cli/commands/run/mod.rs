//! `firedrill run`: selects, reads and plans all scenarios, asks the user, runs the drills, and reports all.

mod attempts;
pub mod child;
pub mod confirm;
#[cfg(feature = "kubernetes")]
mod cron_job;
mod generators;
#[cfg(feature = "kubernetes")]
pub mod in_cluster;
pub mod launch;
mod not_started;
mod replan;
mod report_page;
mod results;
pub mod signals;
mod suite;

use std::path::{Path, PathBuf};

use self::report_page::ReportPage;
use self::results::Results;
use self::signals::Signals;
use self::suite::Suite;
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
use firedrill_report::RunReport;
use firedrill_runner::consent::Programs;
use firedrill_runner::folder::create_out;
use firedrill_runner::{
    InvalidScenario, Overrides, Prepared, missing_program, not_run, not_tried, notify,
};
use firedrill_suite::{Copies, NOT_REACHED, Selected};

/// Runs all scenarios. The reports list each drill from the start: as not run while it waits, and with a dead runner
/// until its run ends. If they cannot be written, no further drill starts, but the results so far still count.
pub fn run(args: RunArgs, verbosity: Verbosity, logs: &Logs) -> Result<Exit, CliError> {
    if let Some(address) = &args.load.generate_for {
        return generators::serve(&args, address);
    }
    #[cfg(feature = "kubernetes")]
    let refusal = cron_job::refusal();
    #[cfg(not(feature = "kubernetes"))]
    let refusal = None;

    let usage_error = |error| not_started::report_error(CliError::invalid(error), &args);
    let mut results = Results::create(&args).map_err(usage_error)?;
    let selected = select(&args).map_err(usage_error)?;
    if selected.files.is_empty() {
        return nothing_to_run(&args, &selected, verbosity);
    }
    let (mut drills, invalid) = prepare_all(&selected.files, &args);
    check_attendance(&drills, &args, verbosity).map_err(usage_error)?;
    // An invalid scenario does not prevent the others from running.
    results.set_invalid(notify::not_started(rejected(&invalid), &args.variation.overrides())?);
    if drills.is_empty() {
        results.start(&args, &selected, &[])?;
        results.finish(&[], verbosity)?;
        return Ok(Exit::Invalid);
    }

    let is_open_ended = args.ui.is_some() && drills.iter().all(has_no_end);
    match start(&drills, &selected, &mut results, is_open_ended, &args, verbosity) {
        Ok(true) => {}
        Ok(false) => return Ok(Exit::Invalid),
        Err(error) => {
            let reports = drills.iter().map(|drill| not_run(drill, &error.to_string()));
            not_started::report(reports.collect(), &args);
            return Err(error);
        }
    }

    let runtime = Runtime::multi_thread()?;
    let (controller, commands) = firedrill_runner::channel();
    let forwarder =
        runtime.block_on(async { signals::forward_to(controller.clone(), is_open_ended) })?;
    let mut signals = runtime.block_on(async { Signals::listen() })?;
    let report_page = ReportPage::default();
    let (generators, error) =
        match runtime.block_on(generators::accept(&args, &mut drills, &commands)) {
            Ok(generators) => (generators, None),
            Err(error) => (None, Some(error)),
        };
    let suite = Suite {
        args: &args,
        drills: &drills,
        results: &mut results,
        copies: Copies::new(crate::cli::runner(), controller.clone(), &drills, &args.out),
        controller,
        commands,
        generators,
        is_open_ended,
        report_page: &report_page,
        refusal,
        error,
        verbosity,
        logs,
    };
    let (reports, error) = runtime.block_on(suite.run());
    let finished = results.finish(&reports, verbosity);
    forwarder.abort();
    runtime.block_on(report_page.serve_until(&mut signals));
    Ok(worst(results.exit(&reports), error.or(finished.err())))
}

fn select(args: &RunArgs) -> Result<Selected, CliError> {
    let overrides = args.variation.overrides();
    let selected = super::selection::select(&args.scenarios, args.selection(), &overrides)?;
    if !args.seeds.is_empty() && args.seeds.len() != selected.files.len() {
        let drills = selected.files.len();
        return Err(UsageError::SeedCount { seeds: args.seeds.len(), drills }.into());
    }
    Ok(selected)
}

/// Ends a run whose shard is empty, or that has no failed drill to repeat.
fn nothing_to_run(
    args: &RunArgs,
    selected: &Selected,
    verbosity: Verbosity,
) -> Result<Exit, CliError> {
    let reason = match args.shard {
        Some(shard) if selected.shards[shard.index as usize - 1].is_empty() => {
            format!("shard {shard} has no drill")
        }
        _ => format!("no drill failed in its latest run in {}", args.out.display()),
    };
    terminal::say(&format!("nothing to run: {reason}"));
    let mut results = Results::new(args);
    results.start(args, selected, &[])?;
    results.finish(&[], verbosity)?;
    Ok(Exit::Pass)
}

/// Fails if `--ui` has several drills, or if a drill needs a person who cannot reach it.
fn check_attendance(
    drills: &[Prepared],
    args: &RunArgs,
    verbosity: Verbosity,
) -> Result<(), CliError> {
    if args.ui.is_some() && drills.len() > 1 {
        return Err(UsageError::Expected("one scenario with --ui").into());
    }
    if args.ui.is_none() && terminal::show(verbosity) != Show::Live {
        drills.iter().try_for_each(confirm::needs_nobody)?;
    }
    Ok(())
}

/// Prints the errors of the invalid scenarios, and returns their reports. An error in a base is printed once.
fn rejected(invalid: &[InvalidScenario]) -> Vec<RunReport> {
    let mut reports = vec![];
    for (position, scenario) in invalid.iter().enumerate() {
        if invalid[..position].iter().all(|earlier| earlier.errors != scenario.errors) {
            output::print_errors(scenario);
        }
        let name = Path::new(&scenario.file).file_stem().unwrap_or_default().to_string_lossy();
        reports.push(RunReport::aborted(&name, &scenario.file, &scenario.to_string()));
    }
    reports
}

/// Whether nothing but a person ends the drill.
fn has_no_end(drill: &Prepared) -> bool {
    drill.plan.faults.is_empty()
        && drill.scenario.duration.is_none()
        && !drill.scenario.ends_with_tests()
}

/// Shows the warnings, asks the user, and lists the drills in the folder of the runs. False: the user has declined.
fn start(
    drills: &[Prepared],
    selected: &Selected,
    results: &mut Results,
    is_open_ended: bool,
    args: &RunArgs,
    verbosity: Verbosity,
) -> Result<bool, CliError> {
    let possible: Vec<&Prepared> =
        drills.iter().filter(|drill| missing_program(drill).is_none()).collect();
    super::warnings::warn(&possible);
    let write_declined = || {
        let reports: Vec<RunReport> = drills.iter().map(confirm::declined).collect();
        results.write(&reports, Exit::Invalid)
    };
    let until = if is_open_ended { Some("somebody finishes it") } else { None };
    if !confirm::to_drill(&possible, until, args.yes, verbosity, write_declined)? {
        return Ok(false);
    }
    create_out(&args.out).map_err(CliError::invalid)?;
    let waiting: Vec<RunReport> =
        drills.iter().map(|drill| not_tried(drill, NOT_REACHED)).collect();
    if args.scenarios.iter().any(|path| path.is_dir()) {
        results.set_services(drills);
    }
    results.start(args, selected, &waiting)?;
    results.write(&waiting, results.exit(&waiting))?;
    Ok(true)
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
fn prepare_all(files: &[PathBuf], args: &RunArgs) -> (Vec<Prepared>, Vec<InvalidScenario>) {
    let runner = crate::cli::runner();
    let mut drills = vec![];
    let mut invalid = vec![];
    let programs = confirm::programs(args.yes);
    for (position, path) in files.iter().enumerate() {
        let seed = args.seeds.get(position).copied().or(args.variation.seed);
        let overrides = Overrides { seed, ..args.variation.overrides() };
        let first = prepare(path, &overrides, &programs, &args.permit, args.yes);
        let seed = first.as_ref().map(|drill| drill.plan.seed).ok();
        let seeds = (1..u64::from(args.repeat)).filter_map(|n| Some(seed?.wrapping_add(n)));
        let repetitions =
            seeds.map(|seed| runner.prepare_repetition(path, &overrides, &programs, seed));
        for drill in std::iter::once(first).chain(repetitions) {
            match drill {
                Ok(drill) => drills.push(drill),
                Err(e) => invalid.push(e), // another seed's plan may exceed the blast radius
            }
        }
    }
    (drills, invalid)
}
