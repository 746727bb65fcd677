//! The times in which the runner, not the system, kept the workers busy. The load engine measures them.
//!
//! Latency alone cannot tell a slow runner from a slow system. So `doubts` repeats a failed check of service on the
//! best record that a faster runner could have made, and keeps the failure only if that record fails, too.
//!
//! A runner that stood still has not seen the system in that time. So a pass must also hold on the worst record.

use std::time::Duration;

use super::latency::is_unanswered;
use super::load::{LATE_START, Load, Point};
use firedrill_record::history::{
    Call, Delay, DelaySource, Operation, Outcome, Record, Reply, Stage, Time,
};

/// The load engine drops a start that is later than this, unless a worker was already waiting for it.
const MISSED_START: Duration = Duration::from_millis(250);

/// Returns the worst record that a punctual runner could have made: the operations that it started far too late do not
/// succeed. `None`: there is no such operation.
pub fn worst_case(record: &Record) -> Option<Record> {
    let is_missed =
        |o: &Operation| o.stage == Stage::Load && o.invoked.since(o.intended) > MISSED_START;
    record.operations.iter().any(is_missed).then(|| {
        let mut worst = record.clone();
        worst.dropped.extend(worst.operations.extract_if(.., |o| is_missed(o)).map(|o| o.intended));
        worst
    })
}

/// Returns an operation that replaces a dropped one in a best case.
pub fn instant_success(due: Time) -> Operation {
    Operation::new(0, Call::Read { key: 0 }, due, Some(due), Outcome::Ok(Reply::Done))
}

/// The intervals in order, each with the delay that the runner may have added to an operation.
pub struct Saturation(Vec<Delay>);

impl Saturation {
    /// Reads the intervals of a record.
    pub fn from_record(record: &Record) -> Saturation {
        Saturation(record.delays(DelaySource::Runner).collect())
    }

    /// Returns the runner's delay, if it was saturated at this time.
    pub fn at(&self, time: Time) -> Option<Duration> {
        let delay = self.0.get(self.0.partition_point(|delay| delay.to <= time))?;
        (delay.from <= time).then_some(delay.length)
    }

    /// Returns the best record that a faster runner could have made: the operations that it dropped, or whose time
    /// ran out while it stood still, succeed at once, and the others do not wait for it. A check that also fails on
    /// that record fails because of the system. `None`: the runner was never saturated, and dropped nothing after a
    /// stall.
    pub fn best_case(&self, record: &Record) -> Option<Record> {
        let load = Load::from_record(record)?;
        let is_due_to_runner =
            |due: &Time| self.at(*due).is_some() || load.has_met_stall(&Point::Dropped(*due));
        if self.0.is_empty() && !record.dropped.iter().any(is_due_to_runner) {
            return None;
        }
        let mut best = record.clone();
        for operation in best.operations.iter_mut().filter(|o| o.stage == Stage::Load) {
            let deadline = operation.invoked + record.header.workload.timeout.0;
            if is_unanswered(&load, &Point::Started(operation))
                && self.at(deadline).is_some_and(|delay| delay > LATE_START)
            {
                operation.outcome = Outcome::Ok(Reply::Done);
                operation.returned = Some(operation.invoked);
            }
            let Some(delay) = self.at(operation.intended) else { continue };
            let delay = delay + operation.invoked.since(operation.intended);
            operation.invoked = operation.intended;
            operation.returned = operation.returned.map(|at| (at - delay).max(operation.intended));
        }
        let (runner_drops, others): (Vec<Time>, _) =
            record.dropped.iter().copied().partition(is_due_to_runner);
        best.dropped = others;
        best.operations.extend(runner_drops.into_iter().map(instant_success));
        Some(best)
    }
}
