//! Selects the current results among those of many suites.

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::RunReport;

/// The latest result of each scenario, target and environment, sorted by these. Each entry of `suites` has the runs of
/// one command.
///
/// All repetitions in that command are kept, so that the last one does not hide the failure of another.
pub fn latest(suites: &[Vec<RunReport>]) -> Vec<RunReport> {
    let mut newest = BTreeMap::new();
    for (index, suite) in suites.iter().enumerate() {
        for run in suite.iter().filter(|run| !run.is_unplanned()) {
            let candidate = (started_at(run), index);
            let best = newest.entry(run.drill()).or_insert(candidate);
            *best = candidate.max(*best);
        }
    }
    let mut runs = vec![];
    for (drill, (time, index)) in &newest {
        // A scenario that could not be read may have no target. Any later result shows that it was repaired.
        let is_repaired = drill.target.is_none()
            && newest.iter().any(|(other, (at, _))| other.scenario == drill.scenario && at > time);
        if !is_repaired {
            runs.extend(suites[*index].iter().filter(|run| run.drill() == *drill).cloned());
        }
    }
    runs
}

fn started_at(run: &RunReport) -> Option<Timestamp> {
    run.began.as_ref()?.parse().ok()
}
