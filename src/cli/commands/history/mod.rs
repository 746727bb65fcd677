//! `firedrill history`: lists runs, and exports them.

#[cfg(feature = "kubernetes")]
pub mod cluster;

use std::path::Path;

use jiff::Timestamp;

use crate::cli::args::runs::HistoryArgs;
use crate::cli::exit::Exit;
use crate::cli::{CliError, UsageError, terminal};
use firedrill_report::runs::history::{self, Options};
use firedrill_report::runs::{RunSummary, coverage};
use firedrill_runner::folder::{relative, replace_file};
use firedrill_runner::{Overrides, read_outline};
use firedrill_runner::{refused, runs};
use firedrill_suite::results;

pub fn history(args: HistoryArgs) -> Result<Exit, CliError> {
    let is_export = |name: &&String| name.ends_with(".json") || name.ends_with(".csv");
    if (args.json || args.csv)
        && let Some(file) = args.scenario.as_ref().filter(is_export)
    {
        return Err(UsageError::ExportToFile(file.clone()).into());
    }
    let mut all = if args.cluster {
        list_in_cluster(&args)?
    } else {
        let mut all = [list(&args.runs.out)?, refused::list(&args.runs.out)].concat();
        all.append(&mut results::not_run(&args.runs.out, &all));
        all
    };
    all.sort_by_cached_key(RunSummary::started_at);
    let mut runs = of_scenario(all, args.scenario.as_deref())?;
    if (args.coverage || args.html.is_some()) && !args.cluster {
        runs::add_coverage(&mut runs);
    }
    let options = Options { now: Timestamp::now(), stale: args.stale, last: args.last };
    if let Some(file) = &args.html {
        let link = |page: &Path| Some(relative(page, file)?.display().to_string());
        replace_file(file, &history::page(&runs, &options, &link)?)?;
    }
    match &args.html {
        _ if args.json => terminal::data(&history::json(&runs, &options)?)?,
        _ if args.csv => terminal::data(&history::csv(&runs))?,
        Some(file) => terminal::data(&format!("{}\n", file.display()))?,
        None if runs.is_empty() => terminal::say("there are no runs"),
        None if args.coverage => match coverage::text(&runs, &options) {
            none if none.is_empty() => terminal::say("no run of a scenario has a record"),
            text => terminal::data(&text)?,
        },
        None => terminal::data(&history::text(&runs, &options))?,
    }
    Ok(Exit::Pass)
}

#[cfg(feature = "kubernetes")]
fn list_in_cluster(args: &HistoryArgs) -> Result<Vec<RunSummary>, CliError> {
    cluster::list(&args.place)
}

#[cfg(not(feature = "kubernetes"))]
fn list_in_cluster(_: &HistoryArgs) -> Result<Vec<RunSummary>, CliError> {
    Err(crate::cli::not_built(firedrill_scenario::TargetKind::Kubernetes))
}

/// The runs in the folder of `--out`.
pub fn list(out: &Path) -> Result<Vec<RunSummary>, CliError> {
    if out.is_dir() && !runs::is_run(out) {
        runs::list(out).map_err(CliError::invalid)
    } else {
        Err(UsageError::NoRunsFolder(out.into()).into())
    }
}

/// Selects the runs of a scenario, given by name or file. Fails if it has none.
pub fn of_scenario(
    mut runs: Vec<RunSummary>,
    scenario: Option<&str>,
) -> Result<Vec<RunSummary>, CliError> {
    let Some(scenario) = scenario else { return Ok(runs) };
    let file = Path::new(scenario);
    let in_file =
        if file.is_file() { read_outline(file, &Overrides::default()).name } else { None };
    let name = in_file.unwrap_or(scenario.into());
    if runs.iter().all(|run| run.scenario != name) {
        let known = runs.into_iter().map(|run| run.scenario).collect();
        return Err(UsageError::NoRunsOf { scenario: name, known }.into());
    }
    runs.retain(|run| run.scenario == name);
    Ok(runs)
}
