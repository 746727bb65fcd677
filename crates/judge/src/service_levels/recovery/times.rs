//! The recovery times as data, for charts and for comparisons between runs.

use serde::{Deserialize, Serialize};

use super::{AfterHeal, FaultResult, Recovery, RecoveryOutcome, Uncertainty, millis};
use crate::claims::figures::Figure;
use crate::spec::Since;
use crate::times::heals::Heals;
use firedrill_record::history::{Record, Time};

/// How long service took to come back after an injection or a heal.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RecoveryTime {
    /// The number of the fault, from 1.
    pub fault: u64,
    /// Whether the time counts from the injection or from the heal.
    pub since: Since,
    /// When it starts, in seconds since the start of the drill.
    pub from_s: f64,
    /// Its length, in milliseconds.
    #[serde(rename = "ms")]
    pub figure: Figure,
    /// The percentage of the operations that succeeded in this time, if the service was only *degraded*. `None`: it
    /// was an outage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub served_percent: Option<u8>,
}

impl Recovery {
    /// The time of each fault, and that after its heal if the heal disturbed the service. `None`: it is unknown.
    pub(crate) fn times(&self, record: &Record, heals: &Heals) -> Vec<Option<RecoveryTime>> {
        let results = self.results(record, heals).unwrap_or_default();
        let times = |result| std::iter::once(self.time(result)).chain(after_heal(result).map(Some));
        results.iter().flat_map(times).collect()
    }

    fn time(&self, result: &FaultResult) -> Option<RecoveryTime> {
        let figure = match &result.outcome {
            RecoveryOutcome::Back { uncertainty: Some(Uncertainty::NoSuccess(_)), .. } => {
                return None;
            }
            RecoveryOutcome::NotBack { waited, .. } => unfinished(millis(*waited)),
            _ => {
                result.recovery().map(|(time, margin)| Figure::new(millis(time), millis(margin)))?
            }
        };
        let figure = Figure { ended_by_heal: result.helped_by.is_some(), ..figure };
        let time = recovery_time(result, self.0.from, result.origin, figure);
        Some(RecoveryTime { served_percent: result.served, ..time })
    }
}

fn after_heal(result: &FaultResult) -> Option<RecoveryTime> {
    let resolution = result.recovery().map_or(0.0, |(_, resolution)| millis(resolution));
    let figure = match result.after_heal.as_ref()? {
        AfterHeal::Back(time) if !time.is_zero() => Figure::new(millis(*time), resolution),
        AfterHeal::NotBack(waited) | AfterHeal::CutOff { waited, has_ended: false } => {
            unfinished(millis(*waited))
        }
        _ => return None,
    };
    Some(recovery_time(result, Since::Heal, result.disturbed_at?, figure))
}

fn unfinished(ms: f64) -> Figure {
    Figure { at_least: true, ..Figure::new(ms, 0.0) }
}

fn recovery_time(result: &FaultResult, since: Since, from: Time, figure: Figure) -> RecoveryTime {
    let (fault, from_s) = (result.fault.number(), from.as_secs_f64());
    RecoveryTime { fault, since, from_s, figure, served_percent: None }
}
