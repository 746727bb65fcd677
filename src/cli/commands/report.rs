//! `firedrill report`: makes the page or the write-up of a run, or the summary of many.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::cli::args::runs::ReportArgs;
use crate::cli::display::output;
use crate::cli::exit::Exit;
use crate::cli::{CliError, UsageError, terminal};
use firedrill_record::history::run::find_history;
use firedrill_report::{plain, suite};
use firedrill_runner::folder::replace_file;
use firedrill_runner::judge::CheckOptions;
use firedrill_runner::reports::{self, HTML_FILE, JSON_FILE};
use firedrill_runner::runs;
use firedrill_suite::files::{self, SuiteFile};

/// The default name of the summary's page.
const SUITE_PAGE: &str = "suite.html";

/// Finds a run by its folder or its name.
pub fn find_run(run: &Path, out: &Path) -> Option<PathBuf> {
    let is_run = |folder: &PathBuf| runs::is_run(folder) || find_history(folder).is_some();
    [run.to_path_buf(), out.join(run)].into_iter().find(is_run)
}

/// Writes the page. The exit code does not depend on the verdicts.
pub fn report(args: ReportArgs) -> Result<Exit, CliError> {
    if let Some(path) = args.output.as_ref().or(args.markdown.as_ref())
        && path.ends_with(JSON_FILE)
        && path.exists()
    {
        return Err(UsageError::FileExists(path.clone()).into());
    }
    let mut named = vec![];
    let mut outs = vec![];
    for source in &args.sources {
        match find_run(source, &args.runs.out) {
            Some(folder) => named.push(folder),
            None if source.is_dir() => outs.append(&mut folders_of_runs(source)),
            None => {
                return Err(UsageError::NoRun { run: source.clone(), out: args.runs.out }.into());
            }
        }
    }
    if let Some(file) = &args.markdown {
        return match &named[..] {
            [folder] if args.sources.len() == 1 => write_up(folder, file, &args),
            _ => Err(UsageError::Expected("one run with --markdown").into()),
        };
    }
    let path = match &named[..] {
        [folder] if args.sources.len() == 1 => run_page(folder, &args)?,
        _ => suite_page(&outs, &named, &args)?,
    };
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

/// Prints the summary of the latest results, writes its page, and returns its path. `outs`: folders of runs. `named`:
/// the folders of further runs.
fn suite_page(outs: &[PathBuf], named: &[PathBuf], args: &ReportArgs) -> Result<PathBuf, CliError> {
    let results = files::latest_results(outs, named).map_err(CliError::invalid)?;
    let first = args.sources.first().cloned().unwrap_or_default();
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

/// The folder itself if it has results. Otherwise its subfolders that do, as after downloading each shard's artifact.
fn folders_of_runs(folder: &Path) -> Vec<PathBuf> {
    if has_results(folder) {
        return vec![folder.into()];
    }
    let mut found = entries(folder);
    // The trials of a search are no results of their scenario.
    found.retain(|path| has_results(path) && !path.join("exploration.json").exists());
    found
}

fn has_results(folder: &Path) -> bool {
    !SuiteFile::list(folder).is_empty() || entries(folder).iter().any(|path| runs::is_run(path))
}

/// The entries of a folder, sorted by name. Empty if it is none.
fn entries(folder: &Path) -> Vec<PathBuf> {
    let all = fs::read_dir(folder).into_iter().flatten().flatten();
    let mut paths: Vec<PathBuf> = all.map(|entry| entry.path()).collect();
    paths.sort();
    paths
}
