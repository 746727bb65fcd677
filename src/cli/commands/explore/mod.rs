//! `firedrill explore`: prepares a search, asks the user, and reports. `firedrill-explore` chooses the trials.

mod error;
mod folder;
mod merge;
mod regression_drill;
mod trials;

use std::path::Path;

use self::error::ExploreError;
use self::folder::Folder;
use self::trials::Trials;
use super::run::{confirm, signals};
use crate::cli::args::Verbosity;
use crate::cli::args::explore::ExploreArgs;
use crate::cli::display::output::{self, Outputs};
use crate::cli::exit::Exit;
use crate::cli::{CliError, UsageError, terminal};
use firedrill_core::condition::Condition;
use firedrill_core::runtime::Runtime;
use firedrill_explore::{Exclusion, Exploration, Search, Space, Support, report};
use firedrill_record::inventory::NodeId;
use firedrill_report::{RunReport, plain, wrap};
use firedrill_runner::{InvalidScenario, Overrides, Prepared, missing_program, notify};
use firedrill_scenario::plan::Plan;
use firedrill_text::quantity::Span;

/// Runs, resumes or merges a search. If it does not start, the report files say why.
pub fn explore(args: &ExploreArgs, verbosity: Verbosity) -> Result<Exit, CliError> {
    let outputs = Outputs::new(args.junit.clone(), args.json.clone());
    outputs.check_distinct()?;
    outputs.create_out(&args.out)?;
    let file = args.scenario.as_ref().map(|file| file.display().to_string()).unwrap_or_default();
    let not_run =
        |reason: &str, exit| outputs.write(&[RunReport::aborted("explore", &file, reason)], exit);
    not_run("the search did not start", Exit::Inconclusive).map_err(CliError::invalid)?;
    let result = match args.scenario.as_ref().map(|file| prepare(args, file)) {
        None => {
            merge::merge(args).and_then(|(folder, merged)| print_result(&merged, &folder)).map(Some)
        }
        Some(Ok(base)) => search(args, &base, &outputs, verbosity),
        Some(Err(invalid)) => {
            output::print_errors(&invalid);
            return not_run(&invalid.to_string(), Exit::Invalid).map(|()| Exit::Invalid);
        }
    };
    let Some(report) =
        result.inspect_err(|error| drop(not_run(&error.to_string(), error.exit())))?
    else {
        return Ok(if args.dry_run { Exit::Pass } else { Exit::Invalid });
    };
    let reports = [report];
    outputs.write(&reports, Exit::of(&reports))?;
    output::summary(&reports, verbosity)?;
    Ok(Exit::of(&reports))
}

/// The user's overrides, and those that remove the scenario's faults.
fn base_overrides(args: &ExploreArgs) -> Overrides {
    let mut overrides = args.variation.overrides();
    overrides.set.extend(firedrill_explore::without_faults());
    overrides
}

fn prepare(args: &ExploreArgs, file: &Path) -> Result<Prepared, InvalidScenario> {
    let overrides = base_overrides(args);
    let programs = confirm::programs(args.yes);
    if !args.dry_run {
        confirm::restore_nodes(file, &overrides, &programs, &args.permit, args.yes)?;
    }
    let base = crate::cli::runner().prepare(file, &overrides, &programs)?;
    base.platform
        .check_reachable(&base)
        .map_err(|errors| InvalidScenario::from_diagnostics(file, &errors))?;
    Ok(base)
}

/// Runs or resumes a search. `None`: nothing was injected, because of `--dry-run` or the user's answer.
fn search(
    args: &ExploreArgs,
    base: &Prepared,
    outputs: &Outputs,
    verbosity: Verbosity,
) -> Result<Option<RunReport>, CliError> {
    let cannot = |node: &NodeId, condition: &Condition| base.platform.cannot(node, condition);
    let support =
        Support { is_fresh: !base.keeps_data, cannot: &cannot, accept: &|plan| accept(base, plan) };
    let space =
        &Space::new(&base.scenario, &base.plan.inventory, support).map_err(UsageError::Scenario)?;
    let shard = args.shard.unwrap_or_default();
    let seed = args.variation.seed.or(base.scenario.seed);
    // The shards of a search need the same seed.
    let default_seed = if args.shard.is_some() { 0 } else { base.plan.seed };
    let mut state =
        Exploration::new(space, seed.unwrap_or(default_seed), shard, &args.variation.set);
    let mut resumed_folder = None;
    if args.resume {
        let (found, saved) = Folder::latest(&args.out, &state.scenario, shard, seed)?;
        state.seed = saved.seed;
        state
            .matches(&saved)
            .map_err(|error| ExploreError::NotResumable(found.path.clone(), error))?;
        resumed_folder = Some(found);
        state = saved;
    } else if args.dry_run {
        terminal::data(&(report::preview(space, &state, true) + "\n"))?;
        return Ok(None);
    }

    let mut search = Search::new(space, state.seed, shard);
    search.stops_at_failure = args.fail_fast;
    let first_load = search
        .next(&state.trials, &[])
        .and_then(|first| space.plan(&first.schedule).ok())
        .map(|plan| Span(plan.load))
        .unwrap_or_default();
    check_options(args, base, first_load)?;
    if let Some(missing) = missing_program(base) {
        return Err(CliError::failed(missing));
    }
    if !ask(args, base, &report::preview(space, &state, base.keeps_data), verbosity)? {
        terminal::say("nothing was changed");
        return Ok(None);
    }

    let folder = match resumed_folder {
        Some(folder) => folder,
        None => Folder::create(&args.out, &state.scenario)?,
    };
    let runtime = Runtime::multi_thread()?;
    let (controller, commands) = firedrill_runner::channel();
    runtime.block_on(async { signals::forward_to(controller.clone(), false) })?;
    let mut trials = Trials {
        args,
        base,
        space,
        search,
        state,
        folder,
        outputs,
        show: terminal::show(verbosity),
    };
    // The result is printed even if it could not be saved.
    let saved = trials.run(&runtime, &controller);
    let report = print_result(&trials.state, &trials.folder)?;
    saved?;

    let mut named = base.clone();
    named.scenario.name.clone_from(&report.scenario);
    let report = runtime.block_on(notify::not_run(&named, report, &commands));
    for why in &report.undelivered {
        terminal::say(&plain(&format!("not notified: {why}")));
    }
    Ok(Some(report))
}

/// Fails if the platform forbids a fault, or if it would destroy data and the scenario does not list it.
fn accept(base: &Prepared, plan: &Plan) -> Result<(), Exclusion> {
    let conditions = plan.upcoming();
    let discarded = conditions
        .iter()
        .find_map(|(node, condition)| base.platform.discarded_storage(node, condition));
    if base.scenario.explore.faults.is_none()
        && let Some(storage) = discarded
    {
        return Err(Exclusion::DiscardsData(storage));
    }
    base.platform
        .accept_unplanned(base, &conditions)
        .map_err(|refused| Exclusion::Unsupported(refused.why))
}

/// `load`: the duration of the first trial's load.
fn check_options(args: &ExploreArgs, base: &Prepared, load: Span) -> Result<(), ExploreError> {
    let has_hooks = !base.scenario.setup.is_empty() || !base.scenario.teardown.is_empty();
    let is_parallel = args.jobs > 1;
    if is_parallel && !base.may_run_side_by_side() {
        return Err(ExploreError::SharedSystem);
    }
    if is_parallel && has_hooks {
        return Err(ExploreError::SharedSetup);
    }
    if load >= args.budget {
        return Err(ExploreError::BudgetTooShort(load));
    }
    Ok(())
}

/// Shows what the search will do. No file lists its faults, so a running system always needs the user's consent.
fn ask(
    args: &ExploreArgs,
    base: &Prepared,
    preview: &str,
    verbosity: Verbosity,
) -> Result<bool, ExploreError> {
    let asks = base.scenario.target.kind() != firedrill_scenario::TargetKind::Local
        && !args.yes
        && (terminal::is_attended() || base.keeps_data && terminal::can_ask());
    let guards =
        base.scenario.guards.iter().map(confirm::describe_guard).reduce(|a, b| format!("{a}; {b}"));
    let system = if base.keeps_data {
        "the running system, until its first failure"
    } else {
        "a new system for each trial"
    };
    let mut lines = wrap("  target  ", &format!("{}: {system}", base.platform.describe()));
    lines.extend(wrap("  budget  ", &args.budget.to_string()));
    lines.extend(wrap(
        "  guards  ",
        &guards.map_or("none".into(), |all| format!("abort when {all}")),
    ));
    lines.extend(base.notes.iter().flat_map(|note| wrap("  note    ", note)));
    let description = format!("{preview}\n{}", plain(&lines.join("\n")));
    if asks {
        return Ok(terminal::confirm(&description, "Start this search?"));
    }
    if !verbosity.quiet {
        terminal::say(&description);
    }
    if base.keeps_data && !args.yes {
        return Err(ExploreError::NotConfirmed);
    }
    Ok(true)
}

fn print_result(search: &Exploration, folder: &Folder) -> Result<RunReport, CliError> {
    let folder = folder.path.display().to_string();
    terminal::data(&report::result(search, &folder))?;
    Ok(report::cases(search, &folder))
}
