//! The files that a suite leaves next to the folders of its runs: `suite-TIME-ID.json` has an entry for each of its
//! drills from before the first one starts, and `suite-TIME-ID.html` shows the results.
//!
//! The names are unique, so that the folders of several shards can be merged, and one folder can hold many suites. A
//! result names its runs, and their folders are looked up next to it, because all of them may have been moved.

use std::fs;
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use serde::de::DeserializeOwned;

use firedrill_report::json::Document;
use firedrill_report::{ReportError, RunReport, suite};
use firedrill_runner::reports::HTML_FILE;
use firedrill_runner::{folder, runs};

const PREFIX: &str = "suite-";
/// The time in a name.
const STAMP: &str = "%Y%m%d-%H%M%S";

/// Why the results of suites cannot be saved or read.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    /// A file or a folder of runs.
    #[error(transparent)]
    Runner(#[from] firedrill_runner::Error),
    /// A result or a page cannot be rendered.
    #[error(transparent)]
    Report(#[from] ReportError),
    /// The result in this file cannot be read, for this reason.
    #[error("{}: {}", .0.display(), .1)]
    Unreadable(PathBuf, String),
}

/// The result of a suite in a folder of runs.
#[derive(Debug)]
pub struct SuiteFile {
    /// The path of its JSON file.
    pub path: PathBuf,
    /// When the suite started. Its name has only whole seconds.
    pub started_at: Timestamp,
}

impl SuiteFile {
    /// Chooses the name for a suite that starts now in the folder `out`.
    pub fn new(out: &Path) -> SuiteFile {
        let started_at = Timestamp::now();
        let name =
            format!("{PREFIX}{}-{:08x}.json", started_at.strftime(STAMP), rand::random::<u32>());
        SuiteFile { path: out.join(name), started_at }
    }

    /// Replaces its results. Its folder must exist.
    pub fn save(&self, mut document: Document) -> Result<(), FileError> {
        // The time decides which result of a drill is the latest, even if it did not start.
        for run in &mut document.runs {
            run.began.get_or_insert_with(|| self.started_at.to_string());
        }
        let name = self.path.file_name().unwrap_or_default().to_string_lossy();
        Ok(folder::replace(self.out(), &name, &document.render()?)?)
    }

    /// Writes the page of these results next to their file.
    pub fn save_page(&self, runs: &[RunReport]) -> Result<(), FileError> {
        let path = self.page();
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let located: Vec<RunReport> = runs.iter().map(|run| located(run, self.out())).collect();
        Ok(folder::replace(self.out(), &name, &render_page(&located, &path)?)?)
    }

    /// The suites in `out`, sorted by name.
    pub fn list(out: &Path) -> Vec<SuiteFile> {
        let mut all = vec![];
        for entry in fs::read_dir(out).into_iter().flatten().flatten() {
            if let Some(started_at) = time_in_name(&entry.file_name().to_string_lossy()) {
                all.push(SuiteFile { path: entry.path(), started_at });
            }
        }
        all.sort_by(|a, b| a.path.cmp(&b.path));
        all
    }

    /// The path of its page.
    pub fn page(&self) -> PathBuf {
        self.path.with_extension("html")
    }

    /// Its contents, as they were last saved.
    pub fn read(&self) -> Result<Document, FileError> {
        self.parse()
    }

    /// Reads the fields that `T` has.
    pub(crate) fn parse<T: DeserializeOwned>(&self) -> Result<T, FileError> {
        let unreadable = |reason: String| FileError::Unreadable(self.path.clone(), reason);
        let bytes = fs::read(&self.path).map_err(|e| unreadable(e.to_string()))?;
        serde_json::from_slice(&bytes).map_err(|e| unreadable(e.to_string()))
    }

    fn out(&self) -> &Path {
        self.path.parent().unwrap_or(Path::new("."))
    }
}

/// The time in the name of a suite's result. `None`: firedrill did not give this name.
fn time_in_name(name: &str) -> Option<Timestamp> {
    let (time, id) = name.strip_prefix(PREFIX)?.strip_suffix(".json")?.rsplit_once('-')?;
    if id.len() != 8 || !id.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return None;
    }
    let time = jiff::civil::DateTime::strptime(STAMP, time).ok()?;
    jiff::tz::Offset::UTC.to_timestamp(time).ok()
}

/// The folder that a run has in `out`, if it is there.
pub fn run_folder(run: &RunReport, out: &Path) -> Option<PathBuf> {
    let name = Path::new(run.run.as_ref()?).file_name()?;
    Some(out.join(name)).filter(|folder| runs::is_run(folder))
}

/// The report with the page that the run has in `out` today.
fn located(run: &RunReport, out: &Path) -> RunReport {
    let page = run_folder(run, out).map(|folder| folder.join(HTML_FILE).display().to_string());
    RunReport { page, ..run.clone() }
}

/// Renders the page that will be saved as `path`. It links only the pages that exist.
pub fn render_page(runs: &[RunReport], path: &Path) -> Result<String, FileError> {
    let link = |page: &Path| Some(folder::relative(page, path)?.display().to_string());
    Ok(suite::page(runs, &link)?)
}
