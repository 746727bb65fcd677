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
        is_severe(self.lost_in(time), time)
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

    /// For each interval, the longest queue of work that the lost time can have left at its end. The queue grows in
    /// severe intervals, up to `timeout`, and shrinks by the time in which the nodes run otherwise.
    fn backlogs(&self, timeout: Duration) -> Vec<Duration> {
        let mut backlogs = vec![];
        let (mut backlog, mut previous_end) = (Duration::ZERO, Time::ZERO);
        for delay in &self.0 {
            let time = delay.from..delay.to;
            backlog = backlog.saturating_sub(delay.from.since(previous_end));
            backlog = if is_severe(delay.length, &time) {
                (backlog + delay.length).min(timeout)
            } else {
                backlog.saturating_sub(length(&time).saturating_sub(delay.length))
            };
            backlogs.push(backlog);
            previous_end = delay.to;
        }
        backlogs
    }

    /// The most that an operation of this time can have waited for the lost time, and for the queue that it left.
    fn wait_in(&self, time: &Range<Time>, backlogs: &[Duration]) -> Duration {
        let latest = self.0.partition_point(|delay| delay.from <= time.start).checked_sub(1);
        let backlog = latest.map_or(Duration::ZERO, |index| {
            backlogs[index].saturating_sub(time.start.since(self.0[index].to))
        });
        (backlog + self.lost_in(time)).min(length(time))
    }

    /// Returns the best record that the nodes could have made on a quiet machine: no operation waits for the lost
    /// time, and none times out or is dropped if that wait is severe. An error that the system has returned stays.
    pub fn best_case(&self, record: &Record) -> Option<Record> {
        let load = Load::from_record(record)?;
        let timeout = record.header.workload.timeout.0;
        let backlogs = self.backlogs(timeout);
        let mut best = record.clone();
        for operation in best.operations.iter_mut().filter(|o| o.stage == Stage::Load) {
            let time = operation.invoked..operation.returned.unwrap_or(operation.invoked + timeout);
            let wait = self.wait_in(&time, &backlogs);
            if is_unanswered(&load, &Point::Started(operation)) && is_severe(wait, &time) {
                operation.outcome = Outcome::Ok(Reply::Done);
                operation.returned = Some(operation.invoked);
            } else if operation.outcome.is_ok() {
                operation.returned = Some(time.end - wait);
            }
        }
        let dropped = best.dropped.extract_if(.., |due| self.is_severe(&(*due - timeout..*due)));
        best.operations.extend(dropped.map(instant_success));
        Some(best)
    }
}

fn is_severe(lost: Duration, time: &Range<Time>) -> bool {
    !lost.is_zero() && lost >= length(time).mul_f64(SEVERE_SHARE)
}
