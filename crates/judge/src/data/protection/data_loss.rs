//! The recovery point of each fault: the time from its oldest missing write to the fault.
//!
//! If no read shows which of several faults lost a write, the first one decides about a failure, and the last one about
//! a pass.

use std::collections::HashMap;
use std::ops::Range;
use std::time::Duration;

use super::facts::{self, Cause, Loss, UnluckyLoss};
use super::writes::{self, Missing, Write, Writes};
use super::{DataLoss, Injected, injected, text};
use super::{failback, restores};
use crate::claims::claim::Claim;
use crate::{Code, Measurement, Verdict, delivery};
use firedrill_record::history::protection::Observation;
use firedrill_record::history::{Key, Outcome, Record, Stage, Time};
use firedrill_text::quantity::Span;

/// Without a loss, a restore counts only if clients wrote within this time before it, or within the limit. After a
/// longer pause, even an old backup has all writes.
const IDLE_MAX: Duration = Duration::from_secs(5);

/// A short backup may take this much longer than usual without hanging. A multiple of a few milliseconds would be only
/// noise.
const HANG_MARGIN: Duration = Duration::from_secs(1);

/// A fault can destroy a message that is on its way for this long, whatever the limit is.
const IN_FLIGHT: Duration = Duration::from_secs(1);

/// If messages are lost at random, a pause of this many mean distances between them has a chance below 1 %.
const DISTANCES_MAX: u32 = 5;

/// The limit that a failed check of delivery proposes is a multiple of this.
const PROPOSAL_STEP: Duration = Duration::from_secs(5);

/// Proposes the check that allows the lost messages of a run. `None`: it has none, or no fault explains them.
pub(crate) fn proposal(record: &Record) -> Option<String> {
    let faults = injected(record);
    let lost = delivery::lost::messages(record).ok().filter(|lost| !lost.is_empty())?;
    let writes = writes::follow_messages(record, &faults, &lost, PROPOSAL_STEP);
    if writes.missing.iter().any(|missing| missing.faults.is_none()) {
        return None;
    }
    let losses = faults.iter().map(|fault| measure(&writes, *fault, Attribution::FirstFault));
    let longest = losses.map(|loss| loss.time + loss.resolution).max()?;
    // The next run may lose a little more.
    let steps = (longest + IN_FLIGHT).div_duration_f64(PROPOSAL_STEP).ceil();
    Some(text::proposal(Span(PROPOSAL_STEP.mul_f64(steps))))
}

/// Judges each fault, and returns the worst result, with the lost writes of all faults as a figure.
pub(super) fn check(record: &Record, spec: &DataLoss) -> Measurement {
    let faults = injected(record);
    let of_system = if record.header.workload.model == delivery::MODEL {
        match delivery::lost::messages(record) {
            Ok(lost) => {
                writes::follow_messages(record, &faults, &lost, spec.at_most.0.max(IN_FLIGHT))
            }
            Err(unknown) => return *unknown,
        }
    } else {
        writes::follow(record, &faults, None)
    };
    if let Some(Missing { write, .. }) = of_system.missing.iter().find(|m| m.faults.is_none()) {
        let measured =
            Measurement::new(Code::LostWrite, text::lost_without_fault(record.clock(), write));
        return measured.with_operations(record, [write.operation]);
    }

    let mut results = vec![];
    for &fault in &faults {
        if fault.is_copy() {
            let of_copy = writes::follow(record, &faults, Some(fault));
            results.push(judge(record, &of_copy, fault, spec));
        } else {
            results.push(judge_with_failback(record, &faults, &of_system, fault, spec));
        }
    }
    let Some(mut worst) = results.iter().max_by_key(|result| severity(result)).cloned() else {
        return Measurement::new(Code::FaultNotInjected, text::NO_FAULT);
    };

    let total_lost = results
        .iter()
        .filter_map(|result| result.figures.get("lost_writes").copied())
        .reduce(|a, b| a + b);
    if let Some(total_lost) = total_lost {
        worst.figures.insert("lost_writes".into(), total_lost);
    }
    let others: Vec<String> = results
        .iter()
        .filter(|other| other.fault != worst.fault)
        .take(20)
        .map(|other| other.summary.clone())
        .collect();
    worst.with_evidence(text::unequal_nodes(&writes::items_by_node(record))).with_evidence(others)
}

/// Judges a fault of the system itself. A write that its failback has lost fails it, whatever the limit is.
fn judge_with_failback(
    record: &Record,
    faults: &[Injected],
    writes: &Writes,
    fault: Injected,
    spec: &DataLoss,
) -> Measurement {
    let measured = judge(record, writes, fault, spec);
    // The other nodes may acknowledge messages that they cannot pass on.
    if writes.are_messages {
        return measured;
    }
    let lost = failback::lost_writes(record, faults, writes, fault);
    let Some(first) = lost.first() else { return measured };
    let summary = text::lost_in_failback(record.clock(), fault, lost.len(), first);
    let mut failed = Measurement::new(Code::LostInFailback, summary);
    failed.figures = measured.figures;
    failed.during(Some(fault.span)).with_operations(record, [first.operation])
}

/// The key by which the results of faults are compared. The worst result has the greatest key.
fn severity(result: &Measurement) -> (Verdict, bool, Option<u64>) {
    // A later switchover may get a part of the same loss, which names the cause less well.
    let is_of_failback = result.evaluation == Code::LostInFailback;
    let loss_ms = result.figures.get("data_loss_ms").map(|ms| *ms as u64);
    (result.evaluation.rank(), is_of_failback, loss_ms)
}

/// Which fault a missing write counts for, if several may have lost it.
#[derive(Clone, Copy)]
enum Attribution {
    FirstFault,
    LastFault,
}

/// Measures the time from the oldest write that `fault` lost to that fault.
fn measure<'a>(writes: &Writes<'a>, fault: Injected<'a>, attribution: Attribution) -> Loss<'a> {
    let is_lost_by_fault = |missing: &&Missing| {
        let Some([first, last]) = missing.faults else { return false };
        match attribution {
            Attribution::FirstFault => first.span.id == fault.span.id,
            Attribution::LastFault => last.span.id == fault.span.id,
        }
    };
    let mut lost: Vec<&Missing> = writes.missing.iter().filter(is_lost_by_fault).collect();
    lost.sort_by_key(|missing| missing.write.acknowledged_at);
    let missing: Vec<Write> = lost.iter().map(|missing| missing.write).collect();
    let kept = kept_writes(writes, fault);

    let end = missing.last().map_or(fault.from, |write| write.acknowledged_at.max(fault.from));
    let start = missing.first().map_or(end, |write| write.acknowledged_at);
    // The loss may begin as early as the previous write, and end as late as the fault took effect.
    let earliest_start = writes
        .surviving
        .iter()
        .chain(writes.missing.iter().map(|missing| &missing.write))
        .map(|write| write.acknowledged_at)
        .filter(|at| *at < start)
        .max()
        .unwrap_or(start);
    let latest_end = fault.span.injected.as_ref().map_or(end, |change| change.effective);
    Loss {
        fault,
        missing,
        time: end.since(start),
        resolution: start.since(earliest_start) + latest_end.since(end),
        newest_kept: kept.iter().max_by_key(|write| write.acknowledged_at).copied(),
        // The messages of a channel take different paths, so a fault may lose any of them.
        hole: if writes.are_messages { None } else { find_hole(&lost, &kept) },
        is_of_messages: writes.are_messages,
    }
}

/// The writes before a fault that outlasted it, including those that a later fault lost.
fn kept_writes<'a>(writes: &Writes<'a>, fault: Injected) -> Vec<Write<'a>> {
    let lost_later = writes
        .missing
        .iter()
        .filter(|missing| missing.faults.is_some_and(|[first, _]| first.from > fault.from))
        .map(|missing| missing.write);
    writes
        .surviving
        .iter()
        .copied()
        .chain(lost_later)
        .filter(|write| write.acknowledged_at < fault.from)
        .collect()
}

/// Finds a write that only one fault can have lost, and a later write to the same key that was kept.
fn find_hole<'a>(lost: &[&Missing<'a>], kept: &[Write<'a>]) -> Option<[Write<'a>; 2]> {
    let mut newest_kept: HashMap<Key, Write<'a>> = HashMap::new();
    for write in kept {
        let newest = newest_kept.entry(write.key).or_insert(*write);
        if write.operation.invoked >= newest.operation.invoked {
            *newest = *write;
        }
    }
    for missing in lost {
        let has_one_cause =
            missing.faults.is_some_and(|[first, last]| first.span.id == last.span.id);
        if has_one_cause
            && let Some(later) = newest_kept.get(&missing.write.key)
            && missing.write.acknowledged_at < later.operation.invoked
        {
            return Some([missing.write, *later]);
        }
    }
    None
}

/// Judges the loss of one fault.
fn judge(record: &Record, writes: &Writes, fault: Injected, spec: &DataLoss) -> Measurement {
    if fault.is_disaster() && fault.span.injected.iter().any(|change| change.unproven.is_some()) {
        return Measurement::new(Code::FaultNotProven, text::not_restored(fault))
            .during(Some(fault.span));
    }
    let loss = measure(writes, fault, Attribution::FirstFault);
    let mut measured = if let Some(violation) = find_violation(record, writes, &loss, spec.at_most)
    {
        violation
    } else if let Some(key) = writes.unread.first() {
        return unread(record, fault, *key).during(Some(fault.span));
    } else {
        let worst = measure(writes, fault, Attribution::LastFault);
        judge_within_limit(record, &loss, &worst, spec)
    };

    if is_restore(fault) {
        measured = measured.with_evidence(text::causes(record, &loss));
    }
    let shows_oldest = measured.evaluation.is_violation() && loss.hole.is_none();
    let oldest = if shows_oldest { loss.missing.first() } else { None };
    let ms = |time: Duration| time.as_secs_f64() * 1e3;
    measured
        .during(Some(fault.span))
        .with_operations(record, oldest.map(|write| write.operation))
        .with_figure("data_loss_ms", ms(loss.time))
        .with_figure("data_loss_resolution_ms", ms(loss.resolution))
        .with_figure("lost_writes", loss.missing.len() as f64)
}

/// Whether a fault restores a backup, into the system or into a copy.
fn is_restore(fault: Injected) -> bool {
    fault.is_disaster() || fault.is_copy()
}

/// Reports a hole in the data, or a loss that exceeds the limit.
fn find_violation(
    record: &Record,
    writes: &Writes,
    loss: &Loss,
    limit: Span,
) -> Option<Measurement> {
    if let Some(hole) = loss.hole {
        let measured = Measurement::new(Code::HoleInData, text::hole(loss, hole))
            .about(format!("k{}", hole[0].key))
            .with_operations(record, hole.map(|write| write.operation));
        return Some(measured);
    }
    let exceeds_limit = loss.time > limit.0 || limit.0.is_zero() && !loss.missing.is_empty();
    if !exceeds_limit {
        return None;
    }
    let has_kept_nothing = loss.newest_kept.is_none() && writes.unread.is_empty();
    let code = if is_restore(loss.fault) && has_kept_nothing {
        Code::NothingRestored
    } else {
        Code::DataLossTooHigh
    };
    Some(Measurement::new(code, text::loss(loss, limit)))
}

/// Decides whether a loss within the limit proves that the limit holds. `worst`: the loss if each missing write counts
/// for the last fault that may have lost it.
fn judge_within_limit(record: &Record, loss: &Loss, worst: &Loss, spec: &DataLoss) -> Measurement {
    let fault = loss.fault;
    let limit = spec.at_most;
    let summary = text::loss(loss, limit);
    let Some(newest_kept) = loss.newest_kept else {
        if loss.missing.is_empty() {
            return Measurement::new(Code::NoSuccess, text::no_write_before(fault));
        }
        return Measurement::new(Code::TooShort, summary).with_evidence([text::too_early(limit)]);
    };
    if loss.is_of_messages && may_go_on(record, loss) {
        return Measurement::new(Code::TooShort, summary + text::GOES_ON);
    }
    if !worst.missing.is_empty() && worst.time + worst.resolution > limit.0 {
        return Measurement::new(Code::TooUncertain, summary).with_evidence([text::at_most(worst)]);
    }
    if is_restore(fault) && loss.missing.is_empty() && loss.resolution > limit.0.max(IDLE_MAX) {
        return Measurement::new(Code::TooUncertain, text::idle(loss));
    }
    if facts::loads_nothing(record, fault) {
        return Measurement::new(Code::DataNotDestroyed, text::nothing_loaded(fault));
    }
    if restores::is_unexplained(record, fault, newest_kept.operation.invoked) {
        return Measurement::new(Code::DataNotDestroyed, text::not_destroyed(fault));
    }
    // A slow restore must not improve the result.
    let copy_age = if fault.is_copy() { writes::age_of_newer_copy(record, fault) } else { None };
    if let Some(age) = copy_age
        && age > limit.0
    {
        return Measurement::new(Code::TooUncertain, text::newer_copy(fault, age));
    }

    let (claim, summary) = match unlucky_loss(record, loss, spec) {
        Some(unlucky) => {
            (Claim::new(unlucky.best, unlucky.worst, limit.0), summary + &text::unlucky(unlucky))
        }
        None => (Claim::new(loss.time, Some(worst.time), limit.0), summary),
    };
    Measurement::new(claim.judge(Code::DataLossTooHigh), summary)
        .with_evidence(copy_age.map(|age| text::newer_copy(fault, age)))
}

/// Whether messages were still lost after the heal, and the load ended too soon to show that this has stopped.
fn may_go_on(record: &Record, loss: &Loss) -> bool {
    let times = loss.missing.iter().map(|write| write.acknowledged_at);
    let later: Vec<Time> = times.filter(|at| *at > loss.fault.to).collect();
    let [first, _, .., last] = later[..] else { return false };
    let mean_distance = last.since(first) / (later.len() as u32 - 1);
    let load_end = record.load.and_then(|load| load.ended).unwrap_or(last);
    load_end.since(last) <= mean_distance * DISTANCES_MAX
}

/// The loss if the fault had come just before the end of a backup. `None`: the drill has no schedule, or the restore
/// had data that no backup can have.
fn unlucky_loss(record: &Record, loss: &Loss, spec: &DataLoss) -> Option<UnluckyLoss> {
    let interval = spec.backup_interval?.0;
    if !is_restore(loss.fault) {
        return None;
    }
    let backups: Vec<_> = facts::backups(record).filter(|one| one.from < loss.fault.to).collect();
    let interrupted = interrupted_backups(record, loss.fault.to);
    // A backup counts only when it is complete, and its data may be as old as its start.
    let longest = backups.iter().map(|one| one.to.since(one.from)).max().unwrap_or_default();

    // A backup may have saved its data before the fault interrupted it.
    let if_interrupted =
        interrupted.iter().rfind(|backup| may_have_restored_data(loss, backup.end)).map(|backup| {
            let length = longest.max(backup.end.since(backup.start));
            interval + length + lag(backup.start, loss.newest_kept.as_ref())
        });
    let latest = match backups.last() {
        Some(latest) if may_have_restored_data(loss, latest.to) => *latest,
        // Only an interrupted backup can explain the restored data.
        _ => {
            let worst = loss.time.max(if_interrupted?);
            let cause = Cause::Interrupted;
            return Some(UnluckyLoss { best: loss.time, worst: Some(worst), cause });
        }
    };

    // A backup of a lagging replica is older still. Its data ends between the newest kept and the oldest missing write.
    let start = facts::latest_backup(record, loss.fault.span).unwrap_or(latest).from;
    let least_lag = lag(start, loss.missing.first());
    let most_lag = lag(start, loss.newest_kept.as_ref());
    let best = (interval + least_lag).max(loss.time);

    // The backups are frozen if the restore has no data from after the previous one, although clients wrote.
    let previous = backups.iter().rfind(|backup| backup.to <= start);
    let is_latest_fresh = previous.is_some_and(|backup| !may_have_restored_data(loss, backup.to));
    if let Some(previous) = previous
        && !is_latest_fresh
        && loss.missing.iter().any(|write| (previous.to..start).contains(&write.acknowledged_at))
    {
        return Some(UnluckyLoss { best, worst: None, cause: Cause::Frozen });
    }

    let stale = stale_backups_in_a_row(backups.iter().copied(), is_latest_fresh);
    let by_schedule = best.max(interval.max(longest) * (1 + stale) + longest + most_lag);
    let (worst, cause) = match if_interrupted {
        // Data that ends just at the start of the latest backup is from that one.
        Some(worst) if !least_lag.is_zero() && worst > by_schedule => (worst, Cause::Interrupted),
        _ if stale > 0 => (by_schedule, Cause::Stale(stale)),
        _ => (by_schedule, Cause::Schedule),
    };
    // A backup that took far longer than all others before it was interrupted may never have ended.
    let has_hung =
        interrupted.iter().any(|backup| backup.end.since(backup.start) > 2 * longest + HANG_MARGIN);
    let worst = if has_hung { None } else { Some(worst) };
    Some(UnluckyLoss { best, worst, cause })
}

/// The times of the backups that began before `before` and were interrupted.
fn interrupted_backups(record: &Record, before: Time) -> Vec<Range<Time>> {
    record
        .protection
        .iter()
        .filter_map(|observation| match observation {
            Observation::BackupInterrupted { from, to } if *from < before => Some(*from..*to),
            _ => None,
        })
        .collect()
}

/// Whether a backup that ended at this time can contain the newest write that was restored.
fn may_have_restored_data(loss: &Loss, backup_end: Time) -> bool {
    loss.newest_kept.is_none_or(|kept| kept.operation.invoked <= backup_end)
}

/// How long before the start of a backup a write was acknowledged. Zero without a write.
fn lag(backup_start: Time, write: Option<&Write>) -> Duration {
    write.map_or(Duration::ZERO, |write| backup_start.since(write.acknowledged_at))
}

/// The longest series of backups that may have saved no new data: they wrote far less than the latest one, or about as
/// much as the one before. Only the latest backup was restored. So an unchanged size is known to be normal only if that
/// backup has one, and has data that the one before cannot have (`is_latest_fresh`).
fn stale_backups_in_a_row<'a>(
    backups: impl Iterator<Item = facts::Backup<'a>>,
    is_latest_fresh: bool,
) -> u32 {
    let size = |backup: facts::Backup| backup.files.iter().map(|file| file.1 as f64).sum();
    let sizes: Vec<f64> = backups.map(size).collect();
    // A header changes the size a little, even if the data is the same.
    let growth = sizes.windows(2).map(|pair| pair[1] - pair[0]).fold(0.0, f64::max);
    let repeats = |at: usize| at > 0 && (sizes[at] - sizes[at - 1]).abs() <= growth / 10.0;
    let Some(latest) = sizes.len().checked_sub(1) else { return 0 };
    // If the data grows evenly from nothing, the first of n backups has 1/n of the size of the latest.
    let smallest = sizes[latest] / sizes.len() as f64 / 10.0;
    let is_fixed_size = repeats(latest) && is_latest_fresh;
    let is_stale = |at: usize| sizes[at] < smallest || repeats(at) && !is_fixed_size;
    let series = (0..latest).scan(0, |length, at| {
        *length = if is_stale(at) { *length + 1 } else { 0 };
        Some(*length)
    });
    series.max().unwrap_or_default()
}

/// A restored system that answers none of the final reads has failed.
fn unread(record: &Record, fault: Injected, key: Key) -> Measurement {
    let after = || record.operations.iter().filter(|o| o.invoked >= fault.to);
    let error = after().rfind(|o| o.stage == Stage::Final).map(|o| &o.outcome);
    let is_aborted = record.end.as_ref().is_none_or(|end| end.aborted.is_some());
    let is_dead = fault.to < Time(u64::MAX) && !is_aborted && !after().any(|o| o.outcome.is_ok());
    match error {
        Some(Outcome::Fail(why) | Outcome::Unknown(why)) if fault.is_disaster() && is_dead => {
            Measurement::new(Code::RestoreFailed, text::unreadable(fault, why))
                .with_evidence(text::backup_of(record, fault))
        }
        _ => {
            Measurement::new(Code::NotReadAtEnd, text::unread(fault, key)).about(format!("k{key}"))
        }
    }
}
