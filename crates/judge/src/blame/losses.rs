//! The times of losses. A write vanishes between its acknowledgement or its last sighting, and the first read that
//! shows it to be gone. Writes that were made together are taken to vanish together, as far as their times allow.

use std::time::Duration;

use super::{Blame, Kind, Period, injected, listed, overlap};
use crate::data::protection::{self, LostWrite};
use crate::operations::{client_operations, latest_effect, reply};
use crate::{Code, Finding, legend};
use firedrill_record::history::run::Run;
use firedrill_record::history::{Call, Operation, Record, Reply, Time};

/// A fault also takes the writes of this time before it, which were not copied or synced yet.
const LAG: Duration = Duration::from_secs(1);
/// This many writes that have survived separate two series of lost ones.
const SURVIVORS: usize = 10;
/// A fault can take the writes of one series at this many times: at its injection, its failover and its heal.
const LOSSES_MAX: usize = 3;

pub(super) fn add<'a>(blame: &mut Blame<'a>, run: &'a Run, finding: &Finding) {
    let record = &run.record;
    let is_about_one_fault = matches!(finding.code, Code::DataLossTooHigh | Code::LostInFailback);
    let own = if is_about_one_fault { finding.fault } else { None };
    let (mut lost, mut surviving) = protection::lost_writes(run, own);
    if lost.is_empty() && run.subscriptions.is_none() {
        lost = listed(record, finding).into_iter().filter_map(|o| follow(record, o)).collect();
    }
    lost.sort_by_key(|write| write.acknowledged_at);
    surviving.sort_unstable();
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
        for (fault, [from, to]) in injected(record) {
            let count = |period| {
                series.iter().filter(|write| overlap([write.acknowledged_at; 2], period)).count()
            };
            if count([from - LAG, to + LAG]) == series.len()
                && 2 * count([from, to]) > series.len()
                && blame.written_during.iter().all(|other| other.id != fault.id)
            {
                blame.written_during.push(fault);
            }
        }
    }
    if lost.is_empty() {
        blame.periods.extend(listed(record, finding).into_iter().find_map(|o| drop_of(record, o)));
    }
    blame.periods.sort_unstable();
    blame.periods.clone().into_iter().for_each(|period| blame.add(record, period));
    blame.written =
        lost.first().zip(lost.last()).map(|(a, b)| [a.acknowledged_at, b.acknowledged_at]);
    blame.kind = if has_vanished { Kind::Loss } else { Kind::Absence };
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

/// Follows a lost write to a register or a queue.
fn follow(record: &Record, write: &Operation) -> Option<LostWrite> {
    let written = |o: &Operation| match o.call {
        Call::Write { value, .. } | Call::Cas { to: value, .. } => Some(value),
        Call::Enqueue { element, .. } => Some(element),
        _ => None,
    };
    let value = written(write)?;
    let acknowledged_at = latest_effect(write);
    let reads: Vec<_> = answers(record, write)
        .filter_map(|(o, reply)| match reply {
            Reply::Value(found) if latest_effect(o) > acknowledged_at => Some((o, *found)),
            _ => None,
        })
        .collect();
    let sighting = reads.iter().rfind(|(_, found)| *found == Some(value));
    let seen_at = sighting.map_or(acknowledged_at, |(read, _)| read.invoked.max(acknowledged_at));
    let newer = answers(record, write).filter(|(o, _)| o.invoked > write.invoked);
    let newer: Vec<_> = newer.filter_map(|(o, _)| written(o)).collect();
    // A register has lost a write if it has an older value. A queue may hand an element out again much later.
    let is_queue = matches!(write.call, Call::Enqueue { .. });
    let shows_loss = |(read, found): &&(&Operation, Option<i64>)| {
        let is_newer = found.is_some_and(|found| newer.contains(&found));
        let is_after_fault =
            || injected(record).any(|(_, own)| overlap(own, [seen_at, read.invoked]));
        read.invoked > seen_at && if is_queue { is_newer && is_after_fault() } else { !is_newer }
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
