//! The times of losses. A write vanishes between its acknowledgement or its last sighting, and the first read that
//! shows it to be gone. Writes that were made together are taken to vanish together, as far as their times allow.

use std::time::Duration;

use super::{Blame, Kind, Period, injected, listed, overlap};
use crate::data::protection::{self, LostWrite};
use crate::operations::{client_operations, latest_effect, reply};
use crate::{Code, Finding, legend};
use firedrill_record::history::{Call, Operation, Record, Reply, Time};

/// A fault also takes the writes of this time before it, which were not copied or synced yet.
const LAG: Duration = Duration::from_secs(1);
/// This many writes that have survived separate two series of lost ones.
const SURVIVORS: usize = 10;
/// A fault can take the writes of one series at this many times: at its injection, its failover and its heal.
const LOSSES_MAX: usize = 3;

/// Adds the periods in which the writes of a finding were lost, and the faults during which they were written.
pub(super) fn add<'a>(blame: &mut Blame<'a>, record: &'a Record, finding: &Finding) {
    let is_about_one_fault = matches!(finding.code, Code::DataLossTooHigh | Code::LostInFailback);
    let own = if is_about_one_fault { finding.fault } else { None };
    let (mut lost, mut surviving) = protection::lost_writes(record, own);
    if lost.is_empty() && record.subscriptions.is_none() {
        lost = listed(record, finding).into_iter().filter_map(|o| follow(record, o)).collect();
    }
    lost.sort_by_key(|write| write.acknowledged_at);
    surviving.sort_unstable();
    // The number of surviving writes that were acknowledged before a lost one.
    let rank = |write: &LostWrite| surviving.partition_point(|at| *at < write.acknowledged_at);
    let mut has_vanished = lost.is_empty();
    for series in lost.chunk_by(|one, next| rank(next) - rank(one) < SURVIVORS) {
        let times = common_times(series.iter().map(|write| write.vanished).collect());
        // If each read misses further writes, and none has seen one, they were not lost at all these times.
        let was_read = series.iter().any(|write| write.vanished[0] > write.acknowledged_at);
        if times.len() > LOSSES_MAX && !was_read {
            blame.periods.push([series[0].acknowledged_at, times[times.len() - 1][1]]);
        } else {
            blame.periods.extend(times);
            has_vanished = true;
        }
        for (fault, period) in injected(record) {
            if is_written_during(series, period)
                && blame.written_during.iter().all(|other| other.id != fault.id)
            {
                blame.written_during.push(fault);
            }
        }
    }
    // A counter does not show which additions are lost, only when its total dropped.
    if lost.is_empty() {
        blame.periods.extend(listed(record, finding).into_iter().find_map(|o| drop_of(record, o)));
    }
    blame.periods.sort_unstable();
    for period in blame.periods.clone() {
        blame.add(record, period);
    }
    blame.written = match (lost.first(), lost.last()) {
        (Some(first), Some(last)) => Some([first.acknowledged_at, last.acknowledged_at]),
        _ => None,
    };
    blame.kind = if has_vanished { Kind::Loss } else { Kind::Absence };
}

/// Whether most writes of a series were acknowledged in a period, and the others at most [`LAG`] before or after it.
fn is_written_during(series: &[LostWrite], [from, to]: Period) -> bool {
    let count_in = |period: Period| {
        series.iter().filter(|write| overlap([write.acknowledged_at; 2], period)).count()
    };
    count_in([from - LAG, to + LAG]) == series.len() && 2 * count_in([from, to]) > series.len()
}

/// The fewest periods such that each of these contains one.
fn common_times(mut all: Vec<Period>) -> Vec<Period> {
    all.sort_unstable_by_key(|[_, to]| *to);
    all.dedup_by(|next, common| {
        let is_shared = next[0] <= common[1];
        common[0] = if is_shared { common[0].max(next[0]) } else { common[0] };
        is_shared
    });
    all
}

/// The successful operations on the object of this one.
fn answers<'a>(
    record: &'a Record,
    operation: &'a Operation,
) -> impl Iterator<Item = (&'a Operation, &'a Reply)> {
    let own =
        client_operations(record).filter(|o| legend::key(&o.call) == legend::key(&operation.call));
    own.filter_map(|o| Some((o, reply(o)?)))
}

/// The value that an operation writes to a register or a queue.
fn written_value(operation: &Operation) -> Option<i64> {
    match operation.call {
        Call::Write { value, .. } | Call::Cas { to: value, .. } => Some(value),
        Call::Enqueue { element, .. } => Some(element),
        _ => None,
    }
}

/// Follows a lost write to a register or a queue. It has vanished between its last sighting and the first read that
/// shows the loss, or else the last read. `None`: it is another operation, or no read ends after it.
fn follow(record: &Record, write: &Operation) -> Option<LostWrite> {
    let value = written_value(write)?;
    let acknowledged_at = latest_effect(write);
    let reads: Vec<_> = answers(record, write)
        .filter_map(|(o, reply)| match reply {
            Reply::Value(found) if latest_effect(o) > acknowledged_at => Some((o, *found)),
            _ => None,
        })
        .collect();
    let sighting = reads.iter().rfind(|(_, found)| *found == Some(value));
    let seen_at = sighting.map_or(acknowledged_at, |(read, _)| read.invoked.max(acknowledged_at));
    let newer_values: Vec<i64> = answers(record, write)
        .filter(|(o, _)| o.invoked > write.invoked)
        .filter_map(|(o, _)| written_value(o))
        .collect();
    let is_queue = matches!(write.call, Call::Enqueue { .. });
    let shows_loss = |(read, found): &&(&Operation, Option<i64>)| {
        if read.invoked <= seen_at {
            return false;
        }
        let is_newer = found.is_some_and(|found| newer_values.contains(&found));
        if is_queue {
            // A queue may hand an element out again much later, so a newer element counts only after a fault.
            is_newer && injected(record).any(|(_, period)| overlap(period, [seen_at, read.invoked]))
        } else {
            // A register has lost a write if it has an older value.
            !is_newer
        }
    };
    let (read, _) = reads.iter().find(shows_loss).or(reads.last())?;
    Some(LostWrite { acknowledged_at, vanished: [seen_at, latest_effect(read)] })
}

/// The time from the last total of a counter that had all additions to the next one.
fn drop_of(record: &Record, final_read: &Operation) -> Option<Period> {
    let mut additions: Vec<_> = answers(record, final_read)
        .filter_map(|(o, _)| match o.call {
            Call::Add { delta, .. } => Some((latest_effect(o), i128::from(delta))),
            _ => None,
        })
        .collect();
    additions.sort_unstable();
    let mut good_at: Time = additions.first()?.0;
    let mut additions = additions.into_iter().peekable();
    let mut sum = 0;
    let mut period = None;
    for (read, reply) in answers(record, final_read) {
        let Reply::Value(total) = reply else { continue };
        while let Some((_, delta)) = additions.next_if(|(at, _)| *at < read.invoked) {
            sum += delta;
        }
        if i128::from(total.unwrap_or(0)) >= sum {
            (good_at, period) = (read.invoked, None);
        } else {
            period = period.or(Some([good_at, latest_effect(read)]));
        }
    }
    period
}
