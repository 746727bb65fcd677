//! The time that the nodes have lost, because other programs used the processors of their machine.

use std::ops::Range;
use std::time::Duration;

use crate::times::intervals::{Intervals, length};
use crate::times::load::{Load, Point, is_unanswered};
use crate::times::saturation::instant_success;
use crate::times::window::Window;
use firedrill_record::history::{
    Delay, DelaySource, FaultKind, Outcome, Record, Reply, Stage, Time,
};

/// If the nodes lose this share of a time, queues can grow until operations time out.
const SEVERE_SHARE: f64 = 0.25;

/// The intervals in which the nodes lost time, in order.
pub struct Starvation(Vec<Delay>);

impl Starvation {
    /// Reads the intervals of a record. Leaves out those in which the drill itself took processor time from a node.
    pub fn from_record(record: &Record) -> Starvation {
        use FaultKind::{CpuLimit, CpuStress, MemoryStress};
        let stress: Intervals = Window::all(record)
            .filter(|window| matches!(window.fault.kind(), CpuStress | CpuLimit | MemoryStress))
            .map(|window| window.time())
            .collect();
        let all = record.delays(DelaySource::OtherPrograms);
        Starvation(all.filter(|delay| stress.touching(delay.from, delay.to).is_empty()).collect())
    }

    /// Whether the nodes have lost no time.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn touching(&self, time: &Range<Time>) -> &[Delay] {
        let later = &self.0[self.0.partition_point(|delay| delay.to <= time.start)..];
        &later[..later.partition_point(|delay| delay.from <= time.end)]
    }

    /// The most that the nodes can have lost in this time.
    pub fn lost_in(&self, time: &Range<Time>) -> Duration {
        let all = self.touching(time).iter().map(|delay| delay.length);
        all.sum::<Duration>().min(length(time))
    }

    /// Whether the nodes lost enough of this time to miss a timeout.
    pub fn is_severe(&self, time: &Range<Time>) -> bool {
        let lost = self.lost_in(time);
        !lost.is_zero() && lost >= length(time).mul_f64(SEVERE_SHARE)
    }

    /// The most that the nodes lost in these times, while they ran for the time `limit`.
    pub fn lost_within(&self, times: &Intervals, limit: Duration) -> Duration {
        let mut delays: Vec<Delay> =
            times.iter().flat_map(|time| self.touching(&time)).copied().collect();
        delays.dedup();
        let lost_since = |first: usize| {
            let mut lost = Duration::ZERO;
            for delay in &delays[first..] {
                if delay.from > delays[first].from + limit + lost {
                    break;
                }
                lost += delay.length;
            }
            lost
        };
        (0..delays.len()).map(lost_since).max().unwrap_or_default()
    }

    /// Returns the best record that the nodes could have made on a quiet machine: no operation waits for the lost
    /// time, and none times out or is dropped in a severe one. An error that the system has returned stays.
    pub fn best_case(&self, record: &Record) -> Option<Record> {
        let load = Load::from_record(record)?;
        let timeout = record.header.workload.timeout.0;
        let mut best = record.clone();
        for operation in best.operations.iter_mut().filter(|o| o.stage == Stage::Load) {
            let time = operation.invoked..operation.returned.unwrap_or(operation.invoked + timeout);
            if is_unanswered(&load, &Point::Started(operation)) && self.is_severe(&time) {
                operation.outcome = Outcome::Ok(Reply::Done);
                operation.returned = Some(operation.invoked);
            } else if operation.outcome.is_ok() {
                operation.returned = Some(time.end - self.lost_in(&time));
            }
        }
        let dropped = best.dropped.extract_if(.., |due| self.is_severe(&(*due - timeout..*due)));
        best.operations.extend(dropped.map(instant_success));
        Some(best)
    }
}
