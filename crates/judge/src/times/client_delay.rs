//! The times in which the program of an `exec` client, a generator or a relay pod was slow or did not run.
//!
//! Such a program also causes timeouts, which look like an outage of the system. As with [`crate::times::saturation`],
//! a failed check of service counts only if it also fails on the best record that a faster program could have made.

use std::time::Duration;

use crate::times::load::Point;
use crate::times::saturation::instant_success;
use firedrill_record::history::{Delay, DelaySource, Outcome, Record, Reply, Stage, Time};

/// The intervals in order, each with the delay that the program may have added to an operation.
pub struct ClientDelays {
    intervals: Vec<Delay>,
    /// The duration of the longest interval. The intervals of relays overlap, so only their ends are in order.
    longest: Duration,
    timeout: Duration,
}

impl ClientDelays {
    /// Reads the intervals of a record.
    pub fn from_record(record: &Record) -> ClientDelays {
        let timeout = record.header.workload.timeout.0;
        let intervals: Vec<Delay> = record.delays(DelaySource::Client).collect();
        let longest = intervals.iter().map(|delay| delay.to.since(delay.from)).max();
        ClientDelays { intervals, longest: longest.unwrap_or_default(), timeout }
    }

    /// Returns the longest delay while an operation was in flight.
    pub fn during(&self, point: Point) -> Option<Duration> {
        let first = self.intervals.partition_point(|delay| delay.to < point.due());
        let end = point.returned().min(point.at() + self.timeout);
        let near = self.intervals[first..].iter().take_while(|d| d.to <= end + self.longest);
        near.filter(|delay| delay.from <= end).map(|delay| delay.length).max()
    }

    /// Whether an operation did not succeed, and the program alone can have caused that.
    pub fn is_lost(&self, point: Point) -> bool {
        !point.is_ok() && self.during(point).is_some_and(|delay| delay >= self.timeout)
    }

    /// Returns the best record that a faster program could have made: the operations that it lost succeed, and none
    /// waits for it. `None`: the program was never slow.
    pub fn best_case(&self, record: &Record) -> Option<Record> {
        self.intervals.first()?;
        let mut best = record.clone();
        for operation in best.operations.iter_mut().filter(|o| o.stage == Stage::Load) {
            let Some(delay) = self.during(Point::Started(operation)) else { continue };
            if self.is_lost(Point::Started(operation)) {
                operation.outcome = Outcome::Ok(Reply::Done);
                operation.returned = Some(operation.invoked);
            }
            operation.returned = operation.returned.map(|at| (at - delay).max(operation.invoked));
        }
        let (lost, others): (Vec<Time>, _) =
            record.dropped.iter().copied().partition(|due| self.is_lost(Point::Dropped(*due)));
        best.dropped = others;
        best.operations.extend(lost.into_iter().map(instant_success));
        Some(best)
    }
}
