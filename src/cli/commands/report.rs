//! `firedrill report`: makes the page of a run.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::cli::args::runs::ReportArgs;
use crate::cli::exit::Exit;
use crate::cli::{CliError, UsageError, terminal};
use firedrill_record::history::run::find_history;
use firedrill_runner::folder::replace_file;
use firedrill_runner::judge::CheckOptions;
use firedrill_runner::reports::{self, HTML_FILE, JSON_FILE};
use firedrill_runner::runs;

/// Finds a run by its folder or its name.
pub fn find_run(run: &Path, out: &Path) -> Option<PathBuf> {
    let is_run = |folder: &PathBuf| runs::is_run(folder) || find_history(folder).is_some();
    [run.to_path_buf(), out.join(run)].into_iter().find(is_run)
}

/// Writes the page. The exit code does not depend on the run's verdict.
pub fn report(args: ReportArgs) -> Result<Exit, CliError> {
    let missing = || UsageError::NoRun { run: args.run.clone(), out: args.runs.out.clone() };
    let folder = find_run(&args.run, &args.runs.out).ok_or_else(missing)?;
    let options = CheckOptions { allow_commands: args.allow_commands, ..CheckOptions::default() };
    let mut contents = reports::read(&folder, &options);
    let path = args.output.clone().unwrap_or_else(|| folder.join(HTML_FILE));
    match &args.output {
        Some(path) if path.ends_with(JSON_FILE) && path.exists() => {
            return Err(UsageError::FileExists(path.clone()).into());
        }
        Some(path) => replace_file(path, &contents.page(&folder)?)?,
        None => contents.save(&folder).map_err(CliError::PageNotSaved)?,
    }
    contents.warnings.iter().for_each(|warning| terminal::say(&format!("warning: {warning}")));
    terminal::data(&format!("{}\n", path.display()))?;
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
