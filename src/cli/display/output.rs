//! Writes reports to standard output, to the files that the user named, and for GitHub Actions.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};

use crate::cli::args::Verbosity;
use crate::cli::args::run::RunArgs;
use crate::cli::exit::Exit;
use crate::cli::{CliError, terminal};
use firedrill_report::text::Detail;
use firedrill_report::{self as report, RunReport};
use firedrill_runner::folder::replace_file;
use firedrill_runner::{InvalidScenario, metrics};

/// How many symbolic links Linux follows in one path.
const LINKS_MAX: u32 = 40;

/// One report would replace another.
#[derive(Debug, thiserror::Error)]
#[error("{0} and {1} are the same file; give each report its own")]
struct SameFile(String, String);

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

    /// The files that `run` was asked for.
    pub fn of_run(args: &RunArgs) -> Outputs {
        Outputs {
            junit: args.junit.clone(),
            json: args.json.clone(),
            metrics: args.metrics.clone(),
        }
    }

    /// Creates the folder of runs if a file is in it. Otherwise writing that file would create a plain folder.
    pub fn create_out(&self, out: &Path) -> Result<(), CliError> {
        let absolute =
            |path: &Path| resolve(&std::path::absolute(path).unwrap_or_default(), &mut 0);
        let mut files = [&self.junit, &self.json, &self.metrics].into_iter().flatten();
        if files.any(|file| absolute(file).parent().is_some_and(|it| it.starts_with(absolute(out))))
        {
            firedrill_runner::folder::create_out(out)?;
        }
        Ok(())
    }

    /// Fails if two options name the same file, other than `/dev/null`.
    pub fn check_distinct(&self) -> Result<(), CliError> {
        let all = [("--junit", &self.junit), ("--json", &self.json), ("--metrics", &self.metrics)];
        let inode = |path: &Path| fs::metadata(path).ok().map(|file| (file.dev(), file.ino()));
        let mut earlier: Vec<(String, PathBuf)> = vec![];
        for (option, path) in all {
            let Some(path) = path else { continue };
            let name = format!("{option} {}", path.display());
            let file = resolve(&std::path::absolute(path).unwrap_or_default(), &mut 0);
            let is_same = |other: &Path| {
                other == file || inode(other).is_some() && inode(other) == inode(&file)
            };
            if let Some((other, _)) = earlier.iter().find(|(_, other)| is_same(other)) {
                return Err(CliError::invalid(SameFile(other.clone(), name)));
            } else if file != Path::new("/dev/null") {
                earlier.push((name, file));
            }
        }
        Ok(())
    }

    /// Replaces each file atomically, so that a reader never sees a partial file. If one fails, the other is still
    /// written.
    pub fn write(&self, runs: &[RunReport], exit: Exit) -> Result<(), CliError> {
        let runs = &*scrubbed(runs);
        type Text<'a> = &'a dyn Fn() -> Result<String, report::ReportError>;
        let write = |path: &Option<PathBuf>, text: Text| {
            path.as_ref().map_or(Ok(()), |path| Ok::<_, CliError>(replace_file(path, &text()?)?))
        };
        let junit = write(&self.junit, &|| report::junit::render(runs));
        let exit = junit.as_ref().err().map(CliError::exit).into_iter().fold(exit, Exit::max);
        let json = write(&self.json, &|| report::json::render(runs, exit.code()));
        let metrics = metrics::update(self.metrics.as_deref(), runs).map_err(CliError::from);
        junit.and(json).and(metrics)
    }
}

/// Like [`fs::canonicalize`] for an absolute path, but the file, its folders and the targets of links need not exist.
fn resolve(path: &Path, links: &mut u32) -> PathBuf {
    let mut resolved = PathBuf::new();
    for part in path.components() {
        match part {
            Component::ParentDir => _ = resolved.pop(),
            part => resolved.push(part),
        }
        if *links < LINKS_MAX
            && let Ok(target) = fs::read_link(&resolved)
        {
            *links += 1;
            resolved = resolve(&resolved.with_file_name(target), links);
        }
    }
    resolved
}

/// Prints the errors of a scenario.
pub fn print_errors(invalid: &InvalidScenario) {
    invalid.errors.iter().for_each(|error| terminal::say(error.trim_end()));
}

/// Prints the errors of a scenario, and returns a report without a verdict.
pub fn invalid(invalid: &InvalidScenario) -> RunReport {
    print_errors(invalid);
    let name = Path::new(&invalid.file).file_stem().unwrap_or_default().to_string_lossy();
    RunReport::aborted(&name, &invalid.file, &invalid.to_string())
}

/// The reports with all known secrets redacted.
pub fn scrubbed(runs: &[RunReport]) -> Vec<RunReport> {
    runs.iter().cloned().map(RunReport::scrubbed).collect()
}

/// A run's result as text.
pub fn text(run: &RunReport, verbosity: Verbosity) -> String {
    render(run, verbosity, Detail::Summary)
}

/// The same after a drill whose events were printed.
pub fn text_after_events(run: &RunReport, verbosity: Verbosity) -> String {
    render(run, verbosity, Detail::AfterEvents)
}

fn render(run: &RunReport, verbosity: Verbosity, usual: Detail) -> String {
    let detail = match verbosity {
        Verbosity { quiet: true, .. } => Detail::Problems,
        Verbosity { verbose: 0, .. } => usual,
        _ => Detail::Figures,
    };
    report::text::render(&scrubbed(std::slice::from_ref(run)), detail, terminal::stdout_colour())
}

/// Prints the summary of several runs, except with `-q`, which prints one result per run anyway. On GitHub Actions,
/// also writes annotations and a Markdown summary.
pub fn summary(runs: &[RunReport], verbosity: Verbosity) -> Result<(), CliError> {
    let runs = &*scrubbed(runs);
    if terminal::on_github() {
        terminal::data(&report::annotations::render(runs))?;
    }
    if runs.len() > 1 && !verbosity.quiet {
        terminal::data(&report::suite::text(runs, terminal::stdout_colour()))?;
    }
    github_summary(runs)
}

/// On GitHub Actions, appends the Markdown summary to that of the job.
pub fn github_summary(runs: &[RunReport]) -> Result<(), CliError> {
    let Some(path) = std::env::var_os("GITHUB_STEP_SUMMARY") else { return Ok(()) };
    if !terminal::on_github() {
        return Ok(());
    }
    let path = PathBuf::from(path);
    // Earlier commands of the step share the limit.
    let used = fs::metadata(&path).map_or(0, |file| file.len() as usize);
    let room = report::markdown::GITHUB_LIMIT.saturating_sub(used);
    let page = report::markdown::render_within(runs, room);
    let open = fs::File::options().append(true).create(true).open(&path);
    open.and_then(|mut file| std::io::Write::write_all(&mut file, page.as_bytes()))
        .map_err(|source| CliError::write(&path, source))
}
