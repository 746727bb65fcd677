//! Availability: the share of the load's operations that succeeded, over the whole run and for each phase. An
//! operation that was dropped because no worker was free counts as invoked and not successful.
//!
//! The counts are exact, but an operation in flight at a phase boundary may belong to either phase
//! ([`Timeline::phase_of`]). The figure `availability_resolution_percent` is the largest error that this can cause.

mod text;

use std::time::Duration;

use crate::claims::claim::Claim;
use crate::service_levels::phases;
use crate::spec::{self, When};
use crate::times::analysis::Analysis;
use crate::times::intervals::Intervals;
use crate::times::load::{Load, Point};
use crate::times::timeline::Timeline;
use crate::{Code, Measurement};

/// Compares the availability in a phase with the required minimum.
#[derive(Debug)]
pub struct Availability(pub spec::Availability);

const PHASES: [When; 4] = [When::All, When::Steady, When::Faulted, When::Recovered];

impl Availability {
    /// Measures a record. `phases`: those of the whole record, if this one is a part of it.
    pub fn measure(&self, analysis: &Analysis, phases: &Timeline) -> Measurement {
        let Some(load) = &analysis.load else {
            return Measurement::new(Code::NoOperations, text::NO_OPERATION);
        };
        phases::judge(phases, self.0.when, |phases| self.judge(load, phases))
    }

    fn judge(&self, load: &Load, phases: &Timeline) -> Measurement {
        let counts = count(load, phases);
        let (total, ok) = phase_counts(&counts, self.0.when);
        if total == 0 {
            return Measurement::new(Code::NoOperations, text::none_invoked(self.0.when));
        }
        let ratio = ok as f64 / total as f64;
        let unmet = phases::unmet_fault(load, self.0.when);
        // A claim has an upper limit, so both shares are negative.
        let evaluation = Claim::exact(-ratio, -self.0.at_least.fraction())
            .without_witnesses(unmet.map(|_| Code::NoWitness))
            .without_witnesses(phases.doubt(self.0.when))
            .judge(Code::AvailabilityTooLow);
        let measured = Measurement::new(
            evaluation,
            text::summary(&self.0, total, ok) + phases::explain(evaluation.code()),
        )
        .without_witness(unmet);
        let measured = measured.with_evidence(text::evidence(&counts, dropped(load)));
        figures(measured, load, &counts)
            .with_figure("availability_percent", ratio * 100.0)
            .with_figure(
                "availability_resolution_percent",
                count_at_boundaries(load) as f64 / total as f64 * 1e2,
            )
    }
}

type Counts = [(When, usize, usize); 4];

fn count(load: &Load, timeline: &Timeline) -> Counts {
    let mut counts = PHASES.map(|when| (when, 0, 0));
    for point in &load.points {
        let phase = timeline.phase_of(point);
        for (_, total, ok) in counts.iter_mut().filter(|c| c.0 == phase || c.0 == When::All) {
            *total += 1;
            *ok += usize::from(point.is_ok());
        }
    }
    counts
}

fn phase_counts(counts: &Counts, when: When) -> (usize, usize) {
    counts.iter().find(|c| c.0 == when).map_or((0, 0), |c| (c.1, c.2))
}

fn figures(mut measured: Measurement, load: &Load, counts: &Counts) -> Measurement {
    for &(when, total, ok) in counts.iter().filter(|c| c.0 != When::All && c.1 > 0) {
        let name = format!("availability_{}_percent", phases::phase_name(when));
        measured = measured.with_figure(name, ok as f64 / total as f64 * 100.0);
    }
    let (total, ok) = phase_counts(counts, When::All);
    measured
        .with_figure("operations", total as f64)
        .with_figure("successful", ok as f64)
        .with_figure("dropped", dropped(load) as f64)
}

fn dropped(load: &Load) -> usize {
    load.points.iter().filter(|point| point.is_dropped()).count()
}

/// Counts the operations in flight at the start or end of a fault, plus one on each side of each such boundary.
fn count_at_boundaries(load: &Load) -> usize {
    let changes = load.record.faults.iter().flat_map(|f| [f.injected.as_ref(), f.healed.as_ref()]);
    let changes: Vec<_> =
        changes.flatten().map(|c| c.issued..c.effective + Duration::from_nanos(1)).collect();
    let edges: Intervals = changes.iter().cloned().collect();
    let crosses = |p: &&Point| !p.is_dropped() && !edges.touching(p.at(), p.returned()).is_empty();
    (load.points.iter().filter(crosses).count() + 2 * changes.len()).min(load.points.len())
}
