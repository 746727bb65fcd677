//! Says which dependencies the service cannot do without.

use std::collections::BTreeMap;

use crate::{Exploration, Trial};
use firedrill_judge::Code;

/// The share of operations that must still succeed.
const SERVED_MIN: f64 = 0.9;
const OUTAGES: [Code; 4] =
    [Code::AvailabilityTooLow, Code::LatencyTooHigh, Code::NotRecovered, Code::RecoveryTooSlow];

/// The notes of a search, and a sentence for each dependency that it has tried.
pub(super) fn notes(search: &Exploration) -> Vec<String> {
    let mut all = BTreeMap::<&str, Vec<(&str, &Trial)>>::new();
    for trial in search.searched().into_iter().filter(|trial| trial.doubt().is_none()) {
        let [step] = trial.proposal.schedule.steps[..] else { continue };
        let cell = &search.matrix.cells[step.cell];
        if let Some(name) = cell.inject["dependency"]["to"].as_str() {
            all.entry(name).or_default().push((&cell.description, trial));
        }
    }
    let sentence = |(name, trials): (&str, Vec<(&str, &Trial)>)| {
        let harm = trials.iter().find_map(|(fault, trial)| {
            let share = trial.served.filter(|share| *share < SERVED_MIN);
            let share = share
                .map(|share| format!("{:.0}% of one kind of operation succeeded", share * 100.0));
            let outage = trial.failures().iter().find(|failure| OUTAGES.contains(&failure.code));
            Some(format!(
                "{} ({fault})",
                share.or(outage.map(|failure| format!("`{}` failed", failure.check)))?
            ))
        });
        let faults = trials.iter().map(|(fault, _)| *fault).collect::<Vec<_>>().join("; ");
        match harm {
            Some(harm) => Some(format!("the service cannot do without {name}: {harm}")),
            None => {
                trials[0].1.served.map(|_| format!("the service went on without {name} ({faults})"))
            }
        }
    };
    search.notes.iter().cloned().chain(all.into_iter().filter_map(sentence)).collect()
}
