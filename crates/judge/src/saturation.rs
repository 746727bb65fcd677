//! The times in which the runner, not the system, kept the workers busy. The load engine measures them.
//!
//! Latency alone cannot tell a slow runner from a slow system. So `doubts` repeats a failed check of service on the
//! best record that a faster runner could have made, and keeps the failure only if that record fails, too.
//!
//! A runner that stood still has not seen the system in that time. So a pass must also hold on the worst record.

use std::time::Duration;

use super::load::{LATE_START, Load, Point, is_unanswered};
use firedrill_record::history::{
    Call, Delay, DelaySource, Operation, Outcome, Record, Reply, Stage, Time,
};

/// An operation or a sample that starts later than this has missed its time. The load engine drops such a start, unless
/// a worker was already waiting for it.
pub const MISSED_START: Duration = Duration::from_millis(250);

/// The overdue operations of a stall come in a burst. A system that is 90 % busy needs ten times the stall to catch up.
const CATCH_UP: u32 = 10;

/// Returns the record in which all operations succeed at once that were due in these stalls, or while the system may
/// still have been busy with their bursts.
pub fn without_bursts(record: &Record, stalls: &[(Time, Time)]) -> Record {
    let is_excused = |due: &Time| {
        stalls.iter().any(|(from, to)| (*from..*to + to.since(*from) * CATCH_UP).contains(due))
    };
    let mut best = record.clone();
    let load = best.operations.iter_mut().filter(|o| o.stage == Stage::Load);
    for operation in load.filter(|o| is_excused(&o.intended)) {
        (operation.invoked, operation.returned) = (operation.intended, Some(operation.intended));
        operation.outcome = Outcome::Ok(Reply::Done);
    }
    best.operations.extend(best.dropped.extract_if(.., |due| is_excused(due)).map(instant_success));
    best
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

    /// Whether the runner stood still at this time.
    pub fn is_stalled(&self, time: Time) -> bool {
        self.at(time).is_some_and(|delay| delay > MISSED_START)
    }

    /// Whether an operation may have reached the system far too late. Those of generators start in time, but may wait
    /// in a proxy of the runner.
    fn has_missed(&self, operation: &Operation) -> bool {
        let is_late = |at: Time| at.since(operation.intended) > MISSED_START;
        let has_waited =
            || operation.returned.is_none_or(is_late) && self.is_stalled(operation.intended);
        operation.stage == Stage::Load && (is_late(operation.invoked) || has_waited())
    }

    /// Returns the worst record that a punctual runner could have made: the operations that were far too late do not
    /// succeed. `None`: there is no such operation.
    pub fn worst_case(&self, record: &Record) -> Option<Record> {
        record.operations.iter().any(|o| self.has_missed(o)).then(|| {
            let mut worst = record.clone();
            let missed = worst.operations.extract_if(.., |o| self.has_missed(o));
            worst.dropped.extend(missed.map(|o| o.intended));
            worst
        })
    }

    /// Returns the periods in which operations were due, but none reached the system in time.
    pub fn blind_periods(&self, record: &Record) -> Vec<(Time, Time)> {
        let started = record.operations.iter().filter(|o| o.stage == Stage::Load);
        let started = started.map(|o| (o.intended, self.has_missed(o)));
        let all = started.chain(record.dropped.iter().map(|due| (*due, self.is_stalled(*due))));
        if !all.clone().any(|(_, is_missed)| is_missed) {
            return vec![];
        }
        let mut all = Vec::from_iter(all);
        all.sort_unstable();
        let runs = all.chunk_by(|a, b| a.1 == b.1).filter(|run| run[0].1);
        runs.map(|run| (run[0].0, run[run.len() - 1].0 + MISSED_START)).collect()
    }

    /// Returns the best record that a faster runner could have made: the operations that it dropped, and the timeouts
    /// that began or ended while it stood still, succeed at once, and the others do not wait for it. A check that also
    /// fails on that record fails because of the system. `None`: the runner was never saturated, and dropped nothing
    /// after a stall.
    pub fn best_case(&self, record: &Record) -> Option<Record> {
        let load = Load::from_record(record)?;
        let timeout = record.header.workload.timeout.0;
        // The operations that have waited in a stall keep their workers after it.
        let follows_stall = |due: Time| {
            let ended = self.0[..self.0.partition_point(|delay| delay.to <= due)].iter().rev();
            ended
                .take_while(|delay| due <= delay.to + timeout)
                .any(|delay| delay.length > MISSED_START)
        };
        let is_due_to_runner = |due: &Time| {
            self.at(*due).is_some()
                || follows_stall(*due)
                || load.has_met_stall(&Point::Dropped(*due))
        };
        if self.0.is_empty() && !record.dropped.iter().any(is_due_to_runner) {
            return None;
        }
        let mut best = record.clone();
        for operation in best.operations.iter_mut().filter(|o| o.stage == Stage::Load) {
            let deadline = operation.invoked + timeout;
            if is_unanswered(&load, &Point::Started(operation))
                && [operation.invoked, deadline]
                    .into_iter()
                    .any(|at| self.at(at) > Some(LATE_START))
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
