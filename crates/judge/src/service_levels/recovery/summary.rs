//! Combines the results of all faults into one finding with its figures.

use std::time::Duration;

use super::{FaultResult, Recovery, millis, text};
use crate::Measurement;
use crate::claims::claim;

impl Recovery {
    pub(super) fn summarize(&self, results: Vec<FaultResult>) -> Measurement {
        let worst = results.iter().max_by_key(|result| result.recovery());
        let (evaluation, deciding) = claim::combine(&results, |result| result.evaluation);
        let after_heal = results.iter().filter_map(FaultResult::after_heal).max();
        let summary = text::summary(deciding, worst, after_heal, &self.0);
        let mut measured =
            Measurement::new(evaluation, summary).during(deciding.map(|result| result.fault));
        if let Some((elapsed, resolution)) = worst.and_then(FaultResult::recovery) {
            measured = measured
                .with_figure("recovery_ms", millis(elapsed))
                .with_figure("recovery_resolution_ms", millis(resolution));
        }
        if let Some(worst) = after_heal {
            measured = measured.with_figure("recovery_after_heal_ms", millis(worst));
        }
        // The longest outage need not belong to the fault with the largest total.
        let outages = || results.iter().filter_map(|result| result.outage);
        let longest = outages().max_by_key(|(_, longest, _)| *longest);
        if let Some(((sum, _, first), (_, longest, second))) = outages().max().zip(longest) {
            let resolution = first.max(second);
            measured = measured
                .with_figure("outage_ms", millis(sum))
                .with_figure("longest_outage_ms", millis(longest))
                .with_figure("outage_resolution_ms", millis(resolution));
        }
        for result in results {
            measured = with_fault_figures(measured, result);
        }
        measured
    }
}

fn with_fault_figures(mut measured: Measurement, result: FaultResult) -> Measurement {
    let fault = result.fault.number();
    let mut figure = |what: &str, value: Duration| {
        // A deploy has a result for each replacement.
        let longest = measured.figures.entry(format!("fault{fault}_{what}_ms")).or_default();
        *longest = longest.max(millis(value));
    };
    if let Some((elapsed, resolution)) = result.recovery() {
        figure("recovery", elapsed);
        figure("recovery_resolution", resolution);
    }
    if let Some(elapsed) = result.after_heal() {
        figure("recovery_after_heal", elapsed);
    }
    if let Some((sum, longest, resolution)) = result.outage {
        figure("outage", sum);
        figure("longest_outage", longest);
        figure("outage_resolution", resolution);
    }
    measured.with_evidence([text::evidence(&result)])
}
