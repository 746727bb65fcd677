//! The runs that a window, a blackout, a lock or the stop switch has refused. They have no folder, so one file in the
//! folder of the runs lists them for the history.

use std::fs;
use std::io::Write;
use std::path::Path;

use crate::{folder, source_folder};
use firedrill_core::secret::scrub;
use firedrill_report::RunReport;
use firedrill_report::runs::RunSummary;

const FILE: &str = ".refused-runs.jsonl";
/// When the file has twice this many lines, the older half is removed.
const KEPT: usize = 500;
/// The names of the scenarios that commands make up for a system that their flags select.
const UNPLANNED_NAMES: [&str; 3] = ["inject", "serve", "nodes"];

/// Adds a refused run. An error is only logged, because the refusal itself is the result.
pub fn add(out: &Path, report: &RunReport) {
    let began = jiff::Timestamp::now().to_string();
    let source_folder = source_folder::of(Path::new(&report.file), out);
    let summary = RunSummary { began, source_folder, refused: true, ..report.into() };
    let line = scrub(&serde_json::to_string(&summary).unwrap_or_default()).into_owned() + "\n";
    let text = fs::read_to_string(out.join(FILE)).unwrap_or_default();
    let lines: Vec<&str> = text.split_inclusive('\n').collect();
    if lines.len() >= 2 * KEPT {
        let _ = folder::replace(out, FILE, &lines[lines.len() - KEPT..].concat());
    }
    let file = fs::File::options().create(true).append(true).open(out.join(FILE));
    if let Err(error) = file.and_then(|mut file| file.write_all(line.as_bytes())) {
        tracing::debug!("cannot add the refused run to the history: {error}");
    }
}

/// The refused runs in `out`, the oldest first. Leaves out faults by hand, whose refusal skips no drill.
pub fn list(out: &Path) -> Vec<RunSummary> {
    let text = fs::read_to_string(out.join(FILE)).unwrap_or_default();
    let runs = text.lines().filter_map(|line| serde_json::from_str::<RunSummary>(line).ok());
    runs.filter(|run| !run.unplanned && !UNPLANNED_NAMES.contains(&run.scenario.as_str())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_keeps_the_latest_runs() {
        let out = tempfile::tempdir().unwrap();
        for number in 0..=2 * KEPT {
            add(out.path(), &RunReport::aborted("s", "s.yaml", &format!("not run: {number}")));
        }
        add(out.path(), &RunReport::aborted("inject", "", "not run: by hand"));
        let runs = list(out.path());
        assert_eq!(runs.len(), KEPT + 1);
        assert_eq!(runs[KEPT].reason.as_deref(), Some("not run: 1000"));
    }
}
