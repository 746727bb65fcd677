//! Writes reports to standard output, to the files that the user named, and for GitHub Actions.

use std::borrow::Cow;
use std::fs;
use std::path::{Path, PathBuf};

use super::args::Verbosity;
use super::exit::Exit;
use super::{CliError, terminal};
use firedrill_core::secret;
use firedrill_report::text::Detail;
use firedrill_report::{self as report, RunReport};

/// The requested report files.
#[derive(Debug, Clone)]
pub struct Outputs {
    junit: Option<PathBuf>,
    json: Option<PathBuf>,
    metrics: Option<PathBuf>,
}

impl Outputs {
    /// Creates the set of report files. [`Outputs::write`] creates their folders.
    pub fn new(junit: Option<PathBuf>, json: Option<PathBuf>) -> Outputs {
        Outputs { junit, json, metrics: None }
    }

    /// Adds a file with the metrics of the latest drills.
    pub fn with_metrics(self, metrics: Option<PathBuf>) -> Outputs {
        Outputs { metrics, ..self }
    }

    /// Replaces each file atomically, so that a reader never sees a partial file. If one fails, the other is still
    /// written.
    pub fn write(&self, runs: &[RunReport], exit: Exit) -> Result<(), CliError> {
        let runs = &*scrubbed(runs);
        type Text<'a> = &'a dyn Fn() -> Result<String, report::ReportError>;
        let write = |path: &Option<PathBuf>, text: Text| {
            path.as_ref().map_or(Ok(()), |path| replace(path, &text()?))
        };
        let junit = write(&self.junit, &|| report::junit::render(runs));
        let exit = junit.as_ref().err().map(CliError::exit).into_iter().fold(exit, Exit::max);
        let json = write(&self.json, &|| report::json::render(runs, exit.code()));
        let metrics = write(&self.metrics, &|| {
            let before = self.metrics.as_ref().map(fs::read_to_string);
            let before = before.and_then(Result::ok).unwrap_or_default(); // or no file yet
            Ok(report::metrics::render(runs, &before))
        });
        junit.and(json).and(metrics)
    }
}

/// Adds results to the file of `--metrics`, if there is one.
pub fn update_metrics(file: Option<PathBuf>, runs: &[RunReport]) -> Result<(), CliError> {
    Outputs::new(None, None).with_metrics(file).write(runs, Exit::Pass)
}

/// The reports with all known secrets redacted.
fn scrubbed(runs: &[RunReport]) -> Cow<'_, [RunReport]> {
    match secret::has_known_secrets() {
        true => runs.iter().cloned().map(RunReport::scrubbed).collect(),
        false => Cow::Borrowed(runs),
    }
}

fn replace(path: &Path, text: &str) -> Result<(), CliError> {
    let mut partial = path.as_os_str().to_owned();
    partial.push(".partial");
    let partial = PathBuf::from(partial);
    let folder = path.parent().filter(|p| !p.as_os_str().is_empty());
    let written = folder
        .map_or(Ok(()), fs::create_dir_all)
        .and_then(|()| fs::write(&partial, text))
        .and_then(|()| fs::rename(&partial, path));
    written.map_err(|source| CliError::write(path, source))
}

/// A run's result as text.
pub fn text(run: &RunReport, verbosity: Verbosity) -> String {
    let detail = match verbosity {
        Verbosity { quiet: true, .. } => Detail::Problems,
        Verbosity { verbose: 0, .. } => Detail::Summary,
        _ => Detail::Figures,
    };
    report::text::render(&scrubbed(std::slice::from_ref(run)), detail, terminal::stdout_colour())
}

/// Prints the totals of several runs, except with `-q`, which prints one result per run anyway. On GitHub Actions,
/// also writes annotations and a Markdown summary.
pub fn summary(runs: &[RunReport], verbosity: Verbosity) -> Result<(), CliError> {
    let runs = &*scrubbed(runs);
    if runs.len() > 1 && !verbosity.quiet {
        terminal::data(&report::text::tally(runs, terminal::stdout_colour()))?;
    }
    if !terminal::on_github() {
        return Ok(());
    }
    terminal::data(&report::annotations::render(runs))?;
    if let Some(path) = std::env::var_os("GITHUB_STEP_SUMMARY") {
        let path = PathBuf::from(path);
        let page = report::markdown::render(runs);
        let open = fs::File::options().append(true).create(true).open(&path);
        open.and_then(|mut file| std::io::Write::write_all(&mut file, page.as_bytes()))
            .map_err(|source| CliError::write(&path, source))?;
    }
    Ok(())
}
