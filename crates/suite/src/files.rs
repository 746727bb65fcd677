//! The files that a suite leaves next to the folders of its runs: `suite-TIME-ID.json` has its result, and
//! `suite-TIME-ID.html` shows it.
//!
//! The names are unique, so that the folders of several shards can be merged, and one folder can hold many suites. A
//! result names its runs, and their folders are looked up next to it, because all of them may have been moved.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Component, Path, PathBuf};

use jiff::Timestamp;

use firedrill_report::{ReportError, RunReport, json, suite};
use firedrill_runner::reports::{self, HTML_FILE};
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
    /// When it was saved.
    pub saved_at: Timestamp,
}

impl SuiteFile {
    /// Saves these results in the folder `out`, which must exist.
    pub fn save(runs: &[RunReport], exit_code: u8, out: &Path) -> Result<SuiteFile, FileError> {
        let saved_at = Timestamp::now();
        let mut runs = runs.to_vec();
        // The time decides which result of a drill is the latest, even if it did not start.
        for run in &mut runs {
            run.began.get_or_insert_with(|| saved_at.to_string());
        }
        let name =
            format!("{PREFIX}{}-{:08x}.json", saved_at.strftime(STAMP), rand::random::<u32>());
        folder::replace(out, &name, &json::render(&runs, exit_code)?)?;
        Ok(SuiteFile { path: out.join(name), saved_at })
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
            if let Some(saved_at) = time_in_name(&entry.file_name().to_string_lossy()) {
                all.push(SuiteFile { path: entry.path(), saved_at });
            }
        }
        all.sort_by(|a, b| a.path.cmp(&b.path));
        all
    }

    /// The path of its page.
    pub fn page(&self) -> PathBuf {
        self.path.with_extension("html")
    }

    /// Its results, as they were at the end of the suite.
    pub fn read(&self) -> Result<Vec<RunReport>, FileError> {
        let unreadable = |reason: String| FileError::Unreadable(self.path.clone(), reason);
        let bytes = fs::read(&self.path).map_err(|e| unreadable(e.to_string()))?;
        let document: json::Document =
            serde_json::from_slice(&bytes).map_err(|e| unreadable(e.to_string()))?;
        Ok(document.runs)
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
    let link = |page: &Path| Some(relative(page, path)?.display().to_string());
    Ok(suite::page(runs, &link)?)
}

/// The latest result of each drill. `outs`: folders of runs. `named`: the folders of further runs.
pub fn latest_results(outs: &[PathBuf], named: &[PathBuf]) -> Result<Vec<RunReport>, FileError> {
    let mut folders = named.to_vec();
    for out in outs {
        let found = runs::list(out)?;
        folders.extend(found.into_iter().map(|run| PathBuf::from(run.folder)));
    }
    // A run that was copied to several folders counts once.
    let mut by_name = BTreeMap::new();
    for folder in folders {
        let report = reports::result(&folder);
        by_name.entry(report.run.clone()).or_insert(report);
    }
    let mut suites = vec![];
    for file in outs.iter().flat_map(|out| SuiteFile::list(out)) {
        let mut runs = file.read()?;
        for run in &mut runs {
            let has_folder = run.run.is_some();
            if has_folder && let Some(from_folder) = by_name.get(&run.run) {
                // This result is more recent than the suite's if the target was healed since.
                run.clone_from(from_folder);
            } else {
                // Without its folder, there is no page to link.
                run.page = None;
            }
        }
        suites.push(runs);
    }
    // Of two lists with the same run, `latest` takes the later one. So suites come last: they have all repetitions.
    let mut all: Vec<Vec<RunReport>> = by_name.into_values().map(|run| vec![run]).collect();
    all.append(&mut suites);
    Ok(suite::latest(&all))
}

/// The path of an existing file as seen from the file `from`, whose folder may not exist yet.
pub fn relative(file: &Path, from: &Path) -> Option<PathBuf> {
    let from = std::path::absolute(from).ok()?;
    let folder = from.parent()?;
    let file = file.canonicalize().ok()?;
    let folder = folder.canonicalize().unwrap_or(folder.into());
    let shared = file.components().zip(folder.components()).take_while(|(a, b)| a == b).count();
    let up = folder.components().skip(shared).map(|_| Component::ParentDir);
    Some(up.chain(file.components().skip(shared)).collect())
}
