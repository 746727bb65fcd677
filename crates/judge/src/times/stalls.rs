//! The one model of firedrill's own lateness.
//!
//! | an operation is late by | consequence |
//! |---|---|
//! | at most [`LATE_START`] | none: timers are that late on a shared machine |
//! | more | a *stall*: the operations of that time show no outage and no latency |
//! | more than [`MISSED_START`] | the drill was also *blind*: the stall has no witnesses |
//!
//! What a stall can hide depends on its time and its size. One that is short, lies between successes, and does not hide
//! the moments after an injection or a heal is *quiet*. Like the time between two operations, it is only a gap in the
//! sample, as long as such gaps are a small part of the load.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use crate::times::intervals::{Intervals, length};
use firedrill_record::history::{Delay, DelaySource, FaultSpan, Operation, Record, Stage, Time};

/// An operation that starts this long after its scheduled time had a free worker, so the runner's machine was busy.
pub const LATE_START: Duration = Duration::from_millis(100);

/// An operation or a sample that starts later than this has missed its time. The load engine drops such a start, unless
/// a worker was already waiting for it. It is a quarter of [`SHORT_STALL`], so that the figures of a window still hold.
pub const MISSED_START: Duration = Duration::from_millis(250);

/// The longest gap in a sample. It is the default window of `recovery`, which sees no shorter disturbance either.
pub const SHORT_STALL: Duration = Duration::from_secs(1);

/// A system that is 90 % busy needs ten times a stall to work off the burst of its overdue operations.
pub const CATCH_UP: u32 = 10;

/// Overdue operations start at once, in any order. The earliest due time is searched among this many.
pub const MAX_BURST: usize = 16;

/// The times in which the load engine has measured that the runner kept the workers busy, in order.
pub struct Saturation(pub Vec<Delay>);

impl Saturation {
    /// Reads the intervals of a record.
    pub fn from_record(record: &Record) -> Saturation {
        Saturation(record.delays(DelaySource::Runner).collect())
    }

    /// Returns the delay that the runner may have added to an operation, if it was saturated at this time.
    pub fn at(&self, time: Time) -> Option<Duration> {
        let delay = self.0.get(self.0.partition_point(|delay| delay.to <= time))?;
        (delay.from <= time).then_some(delay.length)
    }

    /// Whether the runner stood still at this time.
    pub fn is_stalled(&self, time: Time) -> bool {
        self.at(time).is_some_and(|delay| delay > MISSED_START)
    }

    /// The times in which it stood still.
    pub fn stalls(&self) -> Intervals {
        self.0
            .iter()
            .filter(|delay| delay.length > MISSED_START)
            .map(|delay| delay.from..delay.to)
            .collect()
    }

    /// Whether an operation may have reached the system far too late. Those of generators start in time, but may wait
    /// in a proxy of the runner.
    pub fn has_missed(&self, operation: &Operation) -> bool {
        let is_late = |at: Time| at.since(operation.intended) > MISSED_START;
        let has_waited =
            || operation.returned.is_none_or(is_late) && self.is_stalled(operation.intended);
        operation.stage == Stage::Load && (is_late(operation.invoked) || has_waited())
    }
}

/// Returns the stalls between these operations, which are sorted by their starts. A stall shows as late starts. If all
/// workers were busy, only the engine's own measurement shows it.
pub fn between<'a>(
    record: &Record,
    mut started: impl Iterator<Item = &'a Operation> + Clone,
) -> Intervals {
    let measured = Saturation::from_record(record).stalls();
    let mut stalls = vec![];
    let mut last = started.next().map_or(Time::ZERO, |first| first.invoked);
    loop {
        let burst = started.clone().take(MAX_BURST);
        let Some(next) = started.next().map(|one| one.invoked) else {
            return stalls.into_iter().collect();
        };
        if next.since(last) > LATE_START {
            let from = burst.map(|one| one.intended).fold(next, Time::min).max(last);
            stalls.extend(Some(from..next).filter(|late| length(late) > LATE_START));
            stalls.extend(
                measured.within(last, next).iter().filter(|part| length(part) > MISSED_START),
            );
        }
        last = next;
    }
}

/// The scheduled start of an operation of the load.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Start {
    due: Time,
    is_missed: bool,
}

/// Returns the times of the load in which operations were due, but none reached the system in time.
pub fn blind(record: &Record) -> Intervals {
    let runner = Saturation::from_record(record);
    let started = record
        .operations
        .iter()
        .filter(|o| o.stage == Stage::Load)
        .map(|o| Start { due: o.intended, is_missed: runner.has_missed(o) });
    let dropped =
        record.dropped.iter().map(|&due| Start { due, is_missed: runner.is_stalled(due) });
    let starts = started.chain(dropped);
    // Most loads miss nothing, and need no sorting.
    if !starts.clone().any(|start| start.is_missed) {
        return Intervals::default();
    }
    let mut starts: Vec<_> = starts.collect();
    starts.sort_unstable();

    let load_start = record.load.map_or(Time::ZERO, |load| load.began);
    let stalls = runner.stalls();
    starts
        .chunk_by(|a, b| a.is_missed == b.is_missed)
        .filter(|series| series[0].is_missed)
        .map(|series| series[0].due..end_of_blindness(series[series.len() - 1].due, &stalls))
        .filter(|time| time.end > load_start)
        .collect()
}

/// When a blind time ends whose last operation was due at `last_due`: [`MISSED_START`] later, unless the runner has
/// measured an earlier end of its stall.
fn end_of_blindness(last_due: Time, stalls: &Intervals) -> Time {
    stalls
        .iter()
        .filter(|stall| stall.contains(&last_due))
        .map(|stall| stall.end)
        .fold(last_due + MISSED_START, Time::min)
}

/// How much of a time stalls may cover: a tenth, or [`SHORT_STALL`] of a time that is three times as long.
fn allowed(length: Duration) -> Duration {
    (length / 10).max(SHORT_STALL * u32::from(length >= 3 * SHORT_STALL))
}

/// Returns each fault that the stalls cover for too long. The random faults of one entry count as a whole.
pub fn hidden_faults<'a>(
    record: &'a Record,
    stalls: &Intervals,
) -> Vec<(&'a FaultSpan, Range<Time>)> {
    if stalls.is_empty() {
        return vec![];
    }
    let load_end = record.load.and_then(|load| load.ended).unwrap_or(Time(u64::MAX));
    let mut entries = BTreeMap::<_, Vec<(&FaultSpan, Range<Time>)>>::new();
    for fault in &record.faults {
        let Some(injected) = &fault.injected else { continue };
        let end = fault.healed.as_ref().map_or(load_end, |heal| heal.effective);
        // A fault without a line in the scenario is an entry of its own.
        let line_or_id = fault.planned_line().ok_or(fault.id);
        entries.entry((line_or_id, &fault.fault)).or_default().push((fault, injected.issued..end));
    }

    let covered = |time: &Range<Time>| stalls.within(time.start, time.end).total();
    let mut hidden = vec![];
    for faults in entries.into_values() {
        let total_covered: Duration = faults.iter().map(|(_, time)| covered(time)).sum();
        let total_allowed: Duration = faults.iter().map(|(_, time)| allowed(length(time))).sum();
        if total_covered <= total_allowed {
            continue;
        }
        hidden.extend(faults.into_iter().filter(|(_, time)| covered(time) > allowed(length(time))));
    }
    hidden
}

/// Returns the quiet ones of these stalls, each with the margin in which operations may still feel it. `is_calm`:
/// whether the operations around such an interval have succeeded.
pub fn quiet(
    record: &Record,
    stalls: &Intervals,
    blind: &Intervals,
    is_calm: impl Fn(&Range<Time>) -> bool,
) -> Intervals {
    // Short stalls are mere gaps in the sample only while they are a small part of the load.
    let short: Vec<_> = stalls.iter().filter(|stall| length(stall) <= SHORT_STALL).collect();
    let total: Duration = short.iter().map(length).sum();
    let load_length = record.load.and_then(|load| Some(load.ended?.since(load.began)));
    if total > allowed(load_length.unwrap_or(Duration::MAX)) {
        return Intervals::default();
    }

    let hidden: Intervals =
        hidden_faults(record, blind).into_iter().map(|(_, time)| time).collect();
    short
        .into_iter()
        .filter(|stall| !hides_change(record, stall))
        .map(|stall| stall.start - LATE_START..stall.end + LATE_START)
        .filter(|time| hidden.touching(time.start, time.end).is_empty() && is_calm(time))
        .collect()
}

/// Whether a stall covers the moments after an injection or a heal.
fn hides_change(record: &Record, stall: &Range<Time>) -> bool {
    // The runner makes an overdue heal at the end of its stall, and then it sees all that follows.
    record.faults.iter().flat_map(|fault| [&fault.injected, &fault.healed]).flatten().any(
        |change| {
            stall.end > change.issued + MISSED_START
                && stall.start < change.effective + MISSED_START
        },
    )
}
