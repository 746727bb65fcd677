//! The load as the checks see it: every operation that the arrival rate scheduled, its time, and whether it
//! succeeded. Operations from before the start of the load ([`LoadSpan`]) are excluded.
//!
//! An operation counts at the time of its invocation. If no worker was free to start it, it counts at its intended
//! start and as unsuccessful. Only [`Stage::Load`] is included. An operation succeeds if its outcome is
//! [`Outcome::Ok`], however late within the client's timeout: the `latency` check judges slow operations. Those
//! that a [quiet stall](stalls) has left without an answer do not count.
//!
//! Figures compare with the steady state. So the drill delays the first fault until the steady state holds, and the
//! load counts only from then. The load ends with the plan: if the drill continues to observe its probes, that time
//! would dilute an outage.
//!
//! [`Outcome::Ok`]: firedrill_record::history::Outcome::Ok
//! [`LoadSpan`]: firedrill_record::history::LoadSpan

use std::cell::OnceCell;
use std::collections::HashSet;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use crate::operations::NEVER;
use crate::times::intervals::Intervals;
use crate::times::stalls::{self, MISSED_START, SHORT_STALL};
use firedrill_record::history::{FaultSpan, Operation, RateCurve, Record, Stage, Time};

/// An operation that fails after this share of the timeout has timed out. Clients stop a little before the engine does.
const TIMEOUT_SHARE: f64 = 0.9;

/// Whether an operation timed out or found no worker.
pub fn is_unanswered(load: &Load, point: &Point) -> bool {
    let timeout = load.record.header.workload.timeout.0;
    let has_waited = point.duration() >= timeout.mul_f64(TIMEOUT_SHARE);
    point.is_dropped() || !point.is_ok() && !timeout.is_zero() && has_waited
}

/// The operations that the arrival rate has scheduled. The reads that wait for late writes begin later than that.
pub fn operations_of_load(record: &Record) -> impl Iterator<Item = &Operation> {
    let end = record.load.and_then(|load| load.ended).map_or(NEVER, |end| end + MISSED_START);
    record.operations.iter().filter(move |o| o.stage == Stage::Load && o.intended <= end)
}

/// A scheduled operation. Borrows from the record to avoid a copy of the load.
#[derive(Debug, Clone, Copy)]
pub enum Point<'a> {
    /// The operation was started.
    Started(&'a Operation),
    /// No worker was free to start it at this time.
    Dropped(Time),
}

impl<'a> Point<'a> {
    /// Returns the operation, if it was started.
    pub fn operation(&self) -> Option<&'a Operation> {
        match self {
            Point::Started(operation) => Some(operation),
            Point::Dropped(_) => None,
        }
    }
    /// Returns the time at which it counts.
    pub fn at(&self) -> Time {
        match self {
            Point::Started(o) => o.invoked,
            Point::Dropped(due) => *due,
        }
    }
    /// Returns its scheduled time, which is never after `at`.
    pub fn due(&self) -> Time {
        match self {
            Point::Started(o) => o.intended,
            Point::Dropped(due) => *due,
        }
    }
    /// Returns when its outcome was known. For a dropped operation this is its scheduled time.
    pub fn returned(&self) -> Time {
        match self {
            Point::Started(o) => o.returned.unwrap_or(NEVER),
            Point::Dropped(due) => *due,
        }
    }
    /// Returns how long it was in flight.
    pub fn duration(&self) -> Duration {
        self.returned().since(self.at())
    }
    /// Whether it succeeded.
    pub fn is_ok(&self) -> bool {
        matches!(self, Point::Started(o) if o.outcome.is_ok() && o.returned.is_some())
    }
    /// Whether no worker was free to start it.
    pub fn is_dropped(&self) -> bool {
        matches!(self, Point::Dropped(_))
    }
}

/// The load of a record.
#[derive(Debug)]
pub struct Load<'a> {
    /// The record.
    pub record: &'a Record,
    /// The start of the load.
    pub started_at: Time,
    /// The end of the load: no operation starts after it.
    pub ended_at: Time,
    /// Sorted by `at`.
    pub points: Vec<Point<'a>>,
    /// The indexes of the successful points, sorted by `returned`. Many checks do not need this expensive sort.
    answers: OnceCell<Vec<u32>>,
    /// The times in which operations were due, but the runner invoked none.
    pub stalls: Intervals,
    /// The IDs of the operations of new users.
    new_users: Rc<HashSet<u64>>,
    /// See [`stalls::blind`].
    pub blind: Intervals,
    /// The times of the quiet stalls.
    pub quiet: Intervals,
    /// When the first fault's injection started; the end of the load if there was none.
    pub first_fault: Time,
    /// The share of operations that succeeded in the steady state; 1 if there was none.
    pub steady_ratio: f64,
    /// Operations per second offered to the clients: the scenario's rate, or the actual rate of the steady state if
    /// that is lower.
    pub rate: f64,
    /// The planned rate over time, if it changes.
    pub curve: Option<RateCurve>,
}

impl<'a> Load<'a> {
    /// Returns the load of a record, or `None` if there is none.
    pub fn from_record(record: &'a Record) -> Option<Load<'a>> {
        Load::until(record, record.end_of_plan)
    }

    /// Returns the load up to this time, or all of it.
    pub fn until(record: &'a Record, until: Option<Time>) -> Option<Load<'a>> {
        let load_start = record.load.map_or(Time::ZERO, |load| load.began);
        let operations = operations_of_load(record).filter(|o| o.invoked >= load_start);
        let dropped = record.dropped.iter().filter(|due| **due >= load_start);
        let dropped = dropped.map(|due| Point::Dropped(*due));
        let mut points: Vec<_> = operations.map(Point::Started).chain(dropped).collect();
        points.retain(|p| until.is_none_or(|until| p.due() <= until));
        points.sort_by_key(|p| (p.at(), p.returned()));
        let (first, last) = (points.first()?.at(), points.last()?.at());
        let started_at = record.load.map_or(first, |l| l.began);
        let ended_at = until.or(record.load.and_then(|l| l.ended)).unwrap_or(last);
        let issued = record.faults.iter().filter_map(issued).filter(|&at| at >= started_at).min();
        let first_fault = issued.unwrap_or(ended_at);
        let mut load = Load {
            record,
            started_at,
            ended_at,
            stalls: stalls::between(record, points.iter().filter_map(Point::operation)),
            new_users: Rc::new(record.new_users.iter().map(|(id, _)| *id).collect()),
            blind: stalls::blind(record),
            quiet: Intervals::default(),
            points,
            answers: OnceCell::new(),
            first_fault,
            steady_ratio: 1.0,
            rate: record.header.workload.rate.per_second(),
            curve: record.planned_rate(),
        };
        load.leave_out_quiet_stalls();
        load.rate =
            load.curve.as_ref().map_or(load.rate, |curve| curve.mean(started_at, first_fault));
        load.measure_steady();
        Some(load)
    }

    /// Returns the latest part of a running load. Its steady state lies earlier, and had this share of successes.
    pub fn of_tail(record: &'a Record, steady_ratio: f64) -> Option<Load<'a>> {
        let load = Load::until(record, None)?;
        Some(Load { first_fault: load.started_at, steady_ratio, ..load })
    }

    /// Returns the load of some of its operations. The rate and the steady state remain those of all.
    pub fn select(&self, is_kept: impl Fn(&Point) -> bool) -> Load<'a> {
        let points: Vec<_> = self.points.iter().copied().filter(is_kept).collect();
        Load {
            answers: OnceCell::new(),
            points,
            stalls: self.stalls.clone(),
            new_users: self.new_users.clone(),
            blind: self.blind.clone(),
            quiet: self.quiet.clone(),
            curve: self.curve.clone(),
            ..*self
        }
    }

    fn leave_out_quiet_stalls(&mut self) {
        let is_calm = |time: &Range<Time>| {
            let is_inside =
                |point: &Point| time.contains(&point.due()) && time.contains(&point.returned());
            let around = self.between(time.start - SHORT_STALL, time.end + SHORT_STALL);
            around.iter().any(Point::is_ok)
                && !self.hang_begins_in(time)
                && around
                    .iter()
                    .all(|point| point.is_ok() || is_inside(point) && is_unanswered(self, point))
        };
        let all = self.stalls.iter().chain(self.blind.iter()).collect();
        self.quiet = stalls::quiet(self.record, &all, &self.blind, is_calm);
        self.points.retain(|point| point.is_ok() || !self.quiet.contains(point.due()));
    }

    /// Measures the steady state. Excludes operations that were in flight at the first fault.
    fn measure_steady(&mut self) {
        let span = self.first_fault.since(self.started_at).as_secs_f64();
        let steady = self.between(self.started_at, self.first_fault);
        let settled = steady.iter().filter(|p| p.returned() <= self.first_fault);
        let (n, ok) =
            settled.fold((0usize, 0usize), |(n, ok), p| (n + 1, ok + usize::from(p.is_ok())));
        let actual_rate = steady.len() as f64 / span;
        if n >= 10 {
            self.steady_ratio = ok as f64 / n as f64;
            self.rate = self.rate.min(actual_rate);
        } else if let Some(measured) = self.record.steady {
            self.steady_ratio = measured.success.fraction();
        }
    }

    /// The operations per second that were offered in an interval, on average.
    pub fn rate_between(&self, from: Time, to: Time) -> f64 {
        let Some(curve) = &self.curve else { return self.rate };
        // The record may have only some kinds of operations.
        self.rate * curve.mean(from, to) / curve.mean(self.started_at, self.first_fault)
    }

    /// Whether an operation opened a connection of its own, with a full handshake.
    pub fn is_new_user(&self, point: &Point) -> bool {
        point.operation().is_some_and(|operation| self.new_users.contains(&operation.id))
    }

    /// Returns the successful points, sorted by `returned`.
    pub fn answers(&self) -> impl ExactSizeIterator<Item = &Point<'a>> {
        self.sorted_answers().iter().map(|&i| &self.points[i as usize])
    }

    fn sorted_answers(&self) -> &[u32] {
        self.answers.get_or_init(|| {
            // A history of more than 2^32 operations does not fit into memory anyway.
            let successes = self.points.iter().zip(0..u32::MAX).filter(|(point, _)| point.is_ok());
            let mut answers: Vec<_> = successes.map(|(point, at)| (point.returned(), at)).collect();
            answers.sort_unstable();
            answers.iter().map(|(_, at)| *at).collect()
        })
    }

    /// Returns the first answer at this time or later.
    pub fn next_answer(&self, from: Time) -> Option<Time> {
        let returned = |index: &u32| self.points[*index as usize].returned();
        let answers = self.sorted_answers();
        answers.get(answers.partition_point(|index| returned(index) < from)).map(returned)
    }

    /// Returns the points in `[from, to)`.
    pub fn between(&self, from: Time, to: Time) -> &[Point<'a>] {
        let low = self.points.partition_point(|p| p.at() < from);
        let high = self.points.partition_point(|p| p.at() < to);
        &self.points[low..high.max(low)]
    }

    /// Whether the runner stalled at some time of this interval.
    pub fn has_stall(&self, from: Time, to: Time) -> bool {
        self.last_stall_end(from, to).is_some()
    }

    /// Returns the end of the last stall of the runner that overlaps this interval.
    pub fn last_stall_end(&self, from: Time, to: Time) -> Option<Time> {
        self.stalls.touching(from, to).last().map(|stall| stall.end)
    }

    /// Whether a stall of the runner may have delayed this operation, so that it is no sign of an outage.
    pub fn has_met_stall(&self, point: &Point) -> bool {
        let timeout = self.record.header.workload.timeout.0;
        // The operations that were due in a stall take all workers after it.
        let from = if point.is_dropped() { point.at() - timeout } else { point.at() };
        let returned = Some(point.returned()).filter(|at| *at < NEVER);
        self.has_stall(from, returned.unwrap_or(point.at() + timeout))
    }

    /// For how long the runner stalled while an operation was in flight.
    pub fn stalled_time(&self, point: &Point) -> Duration {
        self.stalls.within(point.at(), point.returned()).total()
    }

    /// Whether a hang began in this time: it ends with operations that wait for long, although no earlier one does.
    fn hang_begins_in(&self, time: &Range<Time>) -> bool {
        let hangs = |point: &Point| point.returned() > time.end + SHORT_STALL;
        let before = self.between(time.start - SHORT_STALL, time.start);
        let within = self.between(time.start, time.end);
        !before.iter().any(hangs) && 2 * within.iter().filter(|p| hangs(p)).count() > within.len()
    }

    /// Whether an operation waited for `length` without an answer, and without a stall of the runner. A later stall
    /// does not explain that wait.
    pub fn has_waited(&self, point: &Point, length: Duration) -> bool {
        let end = point.at() + length;
        !point.is_dropped() && point.returned() > end && !self.has_stall(point.at(), end)
    }

    /// Whether all operations of an interval succeeded.
    pub fn has_no_errors(&self, from: Time, to: Time) -> bool {
        self.between(from, to).iter().all(Point::is_ok)
    }

    /// Returns when the next injection after this time starts, or the end of the load.
    pub fn next_fault(&self, after: Time) -> Time {
        let all = self.record.faults.iter().filter_map(issued);
        all.filter(|&at| at > after).min().unwrap_or(self.ended_at).min(self.ended_at)
    }
}

/// Returns when the injection started, if it did.
pub fn issued(fault: &FaultSpan) -> Option<Time> {
    fault.injected.as_ref().map(|c| c.issued)
}
