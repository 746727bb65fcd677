//! `firedrill report`: makes the page or the write-up of a run, or the summary of many.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::cli::args::runs::ReportArgs;
use crate::cli::display::output;
use crate::cli::exit::Exit;
use crate::cli::{CliError, UsageError, terminal};
use firedrill_record::history::run::find_history;
use firedrill_report::{RunReport, plain, suite};
use firedrill_runner::folder::replace_file;
use firedrill_runner::judge::CheckOptions;
use firedrill_runner::reports::{self, HTML_FILE, JSON_FILE};
use firedrill_runner::runs;
use firedrill_suite::{files, results};

/// The default name of the summary's page.
const SUITE_PAGE: &str = "suite.html";

/// What the paths of the command line are.
#[derive(Default)]
struct Sources {
    /// The folders of single runs.
    runs: Vec<PathBuf>,
    /// The folders with runs or suites in them.
    outs: Vec<PathBuf>,
    /// The paths that lead to neither.
    empty: Vec<PathBuf>,
}

/// Finds a run by its folder or its name.
pub fn find_run(run: &Path, out: &Path) -> Option<PathBuf> {
    let is_run = |folder: &PathBuf| runs::is_run(folder) || find_history(folder).is_some();
    [run.to_path_buf(), out.join(run)].into_iter().find(is_run)
}

/// Writes the page. The exit code does not depend on the verdicts, but a path without runs is an error.
pub fn report(args: ReportArgs) -> Result<Exit, CliError> {
    if let Some(path) = args.output.as_ref().or(args.markdown.as_ref())
        && path.ends_with(JSON_FILE)
        && path.exists()
    {
        return Err(UsageError::FileExists(path.clone()).into());
    }
    let mut sources = Sources::default();
    for source in &args.sources {
        if let Some(folder) = find_run(source, &args.runs.out) {
            sources.runs.push(folder);
            continue;
        }
        let mut outs = results::folders_with_results(source);
        if outs.is_empty() {
            sources.empty.push(source.clone());
        }
        sources.outs.append(&mut outs);
    }
    let no_run =
        |path: &PathBuf| UsageError::NoRun { run: path.clone(), out: args.runs.out.clone() };
    if sources.empty.len() == args.sources.len()
        && let Some(first) = sources.empty.first()
    {
        return Err(no_run(first).into());
    }
    if let Some(file) = &args.markdown {
        return match &sources.runs[..] {
            [folder] if args.sources.len() == 1 => write_up(folder, file, &args),
            _ => Err(UsageError::Expected("one run with --markdown").into()),
        };
    }
    let path = match &sources.runs[..] {
        [folder] if args.sources.len() == 1 => run_page(folder, &args)?,
        _ => suite_page(&sources, &args)?,
    };
    // This comes after the summary, which is most useful when the folder of a shard has not arrived.
    if let Some(absent) = sources.empty.iter().find(|path| !path.is_dir()) {
        return Err(no_run(absent).into());
    }
    if args.open {
        let browser = std::env::var("BROWSER").ok().filter(|name| !name.is_empty());
        let browser = browser.unwrap_or("xdg-open".into());
        // An absolute path cannot be mistaken for an option.
        let page = std::path::absolute(&path).unwrap_or(path);
        let mut command = Command::new(&browser);
        let started = command.arg(page).stdin(Stdio::null()).stdout(Stdio::null()).spawn();
        started.map_err(|source| CliError::NoBrowser { browser, source })?;
    }
    Ok(Exit::Pass)
}

fn write_up(folder: &Path, file: &Path, args: &ReportArgs) -> Result<Exit, CliError> {
    let options = CheckOptions { allow_commands: args.allow_commands, ..CheckOptions::default() };
    let contents = reports::read(folder, &options);
    contents.warnings.iter().for_each(|warning| terminal::say(&format!("warning: {warning}")));
    if file == "-" {
        terminal::data(&contents.write_up())?;
    } else {
        replace_file(file, &contents.write_up())?;
        terminal::data(&format!("{}\n", file.display()))?;
    }
    Ok(Exit::Pass)
}

/// Writes the page of one run, and returns its path.
fn run_page(folder: &Path, args: &ReportArgs) -> Result<PathBuf, CliError> {
    let options = CheckOptions { allow_commands: args.allow_commands, ..CheckOptions::default() };
    let mut contents = reports::read(folder, &options);
    let path = args.output.clone().unwrap_or_else(|| folder.join(HTML_FILE));
    match &args.output {
        Some(path) => replace_file(path, &contents.page(folder)?)?,
        None => contents.save(folder).map_err(CliError::PageNotSaved)?,
    }
    contents.warnings.iter().for_each(|warning| terminal::say(&format!("warning: {warning}")));
    terminal::data(&format!("{}\n", path.display()))?;
    Ok(path)
}

/// Prints the summary of the latest results, writes its page, and returns its path.
fn suite_page(sources: &Sources, args: &ReportArgs) -> Result<PathBuf, CliError> {
    let latest = results::latest(&sources.outs, &sources.runs).map_err(CliError::invalid)?;
    if let Some(error) = latest.damaged.into_iter().next() {
        return Err(CliError::invalid(error));
    }
    let mut results = latest.runs;
    // The drills of a missing shard say more than the name of its folder.
    if !latest.has_missing_shard {
        for folder in &sources.empty {
            let reason = "not run: this folder has no result";
            let report = RunReport::aborted(&folder.display().to_string(), "", reason);
            results.push(RunReport { not_run: true, ..report });
        }
    }
    let with_results = args.sources.iter().find(|path| !sources.empty.contains(path));
    let first = with_results.cloned().unwrap_or_default();
    if results.is_empty() {
        return Err(UsageError::NoRun { run: first, out: args.runs.out.clone() }.into());
    }
    let path = match (&args.output, find_run(&first, &args.runs.out)) {
        (Some(path), _) => path.clone(),
        (None, Some(run)) => run.with_file_name(SUITE_PAGE),
        (None, None) => first.join(SUITE_PAGE),
    };
    terminal::data(&suite::text(&results, terminal::stdout_colour()))?;
    output::github_summary(&results)?;
    replace_file(&path, &files::render_page(&results, &path).map_err(CliError::failed)?)?;
    terminal::data(&format!("  report  {}\n", plain(&path.display().to_string())))?;
    Ok(path)
}
