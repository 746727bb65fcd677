//! Selects the current results among those of many suites.

use jiff::Timestamp;

use crate::RunReport;
use crate::identity::{self, DrillId};

/// The latest result of each drill, in the order of [`identity::group`]. Each entry of `suites` has the runs of one
/// command. Of two entries with the same run, the later one counts.
///
/// All repetitions in that command are kept, so that the last one does not hide the failure of another.
pub fn latest(suites: &[Vec<RunReport>]) -> Vec<RunReport> {
    let mut all = vec![];
    for (suite, runs) in suites.iter().enumerate() {
        for (position, run) in runs.iter().enumerate().filter(|(_, run)| !run.is_unplanned()) {
            all.push(Entry { suite, position, run });
        }
    }
    all.sort_by_cached_key(|entry| started_at(entry.run));
    let mut runs = vec![];
    for drill in identity::group(all.into_iter().map(|entry| (DrillId::from(entry.run), entry))) {
        let mut entries = drill.results;
        let latest_suite = entries.last().map(|entry| entry.suite);
        entries.retain(|entry| Some(entry.suite) == latest_suite);
        entries.sort_by_key(|entry| entry.position);
        runs.extend(entries.iter().map(|entry| entry.run.clone()));
    }
    runs
}

/// A result, and where it is in the list of suites.
struct Entry<'a> {
    suite: usize,
    position: usize,
    run: &'a RunReport,
}

fn started_at(run: &RunReport) -> Option<Timestamp> {
    run.began.as_ref()?.parse().ok()
}
