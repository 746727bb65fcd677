//! How a drill has spent its time.

use serde::{Deserialize, Serialize};

use firedrill_record::history::run::Stage;
use firedrill_record::history::{Record, Time};

/// The parts of a run's duration, in seconds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub struct TimeSpent {
    /// For `setup`, the start of the nodes, agents and clients, and the wait for the steady state.
    pub start_s: f64,
    /// For the load, until the end of the plan.
    pub load_s: f64,
    /// For the evidence after it: further load, messages, members, and the final reads.
    pub waits_s: f64,
    /// For the removal of the data, the agents and the nodes, and for `teardown`.
    pub teardown_s: f64,
}

impl TimeSpent {
    /// `None`: the record has no end, or no stages.
    pub(crate) fn of(record: &Record) -> Option<TimeSpent> {
        let end = record.end.as_ref()?.at;
        let is_last = |stage| matches!(stage, Stage::Cleanup | Stage::Restore | Stage::Teardown);
        let (teardown, _) = *record.stages.iter().find(|(_, stage)| is_last(*stage))?;
        let load_began = record.load.map_or(teardown, |load| load.began.min(teardown));
        let load_ended = record.end_of_plan.or(record.load.and_then(|load| load.ended));
        let load_ended = load_ended.unwrap_or(teardown).clamp(load_began, teardown);
        Some(TimeSpent {
            start_s: load_began.since(Time::ZERO).as_secs_f64(),
            load_s: load_ended.since(load_began).as_secs_f64(),
            waits_s: teardown.since(load_ended).as_secs_f64(),
            teardown_s: end.since(teardown).as_secs_f64(),
        })
    }

    /// Each part with its name.
    pub(crate) fn parts(&self) -> [(&'static str, f64); 4] {
        [
            ("start", self.start_s),
            ("load", self.load_s),
            ("waits", self.waits_s),
            ("teardown", self.teardown_s),
        ]
    }
}

impl std::ops::Add for TimeSpent {
    type Output = TimeSpent;

    fn add(self, other: TimeSpent) -> TimeSpent {
        TimeSpent {
            start_s: self.start_s + other.start_s,
            load_s: self.load_s + other.load_s,
            waits_s: self.waits_s + other.waits_s,
            teardown_s: self.teardown_s + other.teardown_s,
        }
    }
}
