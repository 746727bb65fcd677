//! Finds when clients began to notice something, for changes that act at an unknown time: a command, or a failback.

use std::ops::Range;
use std::time::Duration;

use crate::times::load::Load;
use crate::times::service::{self, Outage, Rule};
use firedrill_record::history::{Record, Time};

/// After this time without a failure or an outage, the next one is a disturbance of its own.
pub const QUIET: Duration = Duration::from_secs(3);
/// A shorter gap between two answers may come from a busy machine.
const OUTAGE_MIN: Duration = Duration::from_millis(250);

/// The disturbances between two times, each from its first sign to its last.
pub fn between(load: &Load, outages: &[Outage], from: Time, to: Time) -> Vec<Range<Time>> {
    let failed = load.between(from, to).iter().filter(|point| !point.is_ok());
    // The fault at the end may have met the last operations.
    let failed = failed.filter(|point| point.returned() <= to || to >= load.ended_at);
    let gaps = outages.iter().filter(|outage| outage.within(from, to) >= OUTAGE_MIN);
    let mut all = Vec::from_iter(failed.map(|point| point.at()..point.at()));
    all.extend(gaps.map(|outage| outage.from.max(from)..outage.to));
    all.sort_by_key(|time| time.start);
    all.dedup_by(|next, last| {
        let is_same = next.start < last.end + QUIET;
        last.end = if is_same { last.end.max(next.end) } else { last.end };
        is_same
    });
    all
}

/// When each fault `command` with a slow `inject` took effect: at the first disturbance meanwhile, or else at the end.
pub fn command_starts(record: &Record) -> Vec<(u32, Time)> {
    let commands = record.faults.iter().filter(|fault| fault.fault == "command");
    let changes = commands.filter_map(|fault| Some((fault.id, fault.injected.as_ref()?)));
    let slow = Vec::from_iter(
        changes.filter(|(_, change)| change.effective.since(change.issued) > OUTAGE_MIN),
    );
    let Some(load) = slow.first().and_then(|_| Load::from_record(record)) else { return vec![] };
    let outages = service::outages(&load, Rule::default().window);
    let starts = slow.into_iter().map(|(id, change)| {
        let all = between(&load, &outages, change.issued, load.ended_at);
        let first = all.into_iter().find(|time| !time.is_empty());
        (id, first.map_or(change.effective, |time| time.start.min(change.effective)))
    });
    starts.collect()
}
