//! The recovery point of each fault: the time from its oldest missing write to the fault.
//!
//! If no read shows which of several faults lost a write, the first one decides about a failure, and the last one about
//! a pass.

use std::collections::HashMap;
use std::time::Duration;

use super::facts::{self, Cause, Loss, UnluckyLoss};
use super::writes::{self, Missing, Write, Writes};
use super::{DataLoss, Injected, injected, text};
use super::{failback, restores};
use crate::claims::claim::Claim;
use crate::{Code, Measurement};
use firedrill_record::history::protection::Observation;
use firedrill_record::history::run::Run;
use firedrill_record::history::{Key, Outcome, Stage, Time};

/// Without a loss, a restore counts only if clients wrote within this time before it, or within the limit. After a
/// longer pause, even an old backup has all writes.
const IDLE_MAX: Duration = Duration::from_secs(5);

/// A short backup may take this much longer than usual without hanging. A multiple of a few milliseconds would be only
/// noise.
const HANG_MARGIN: Duration = Duration::from_secs(1);

pub(super) fn check(run: &Run, spec: &DataLoss) -> Measurement {
    let faults = injected(&run.record);
    let of_system = writes::follow(run, &faults, None);
    if let Some(Missing { write, .. }) = of_system.missing.iter().find(|m| m.faults.is_none()) {
        let measured = Measurement::new(Code::LostWrite, text::lost_without_fault(write));
        return measured.with_operations(&run.record, [write.operation]);
    }
    let judge = |fault: &Injected| {
        if fault.is_copy() {
            judge(run, &writes::follow(run, &faults, Some(*fault)), *fault, spec)
        } else {
            let measured = judge(run, &of_system, *fault, spec);
            match &failback::lost_writes(run, &faults, &of_system, *fault)[..] {
                [] => measured,
                lost @ [first, ..] => {
                    let mut failed = Measurement::new(
                        Code::LostInFailback,
                        text::lost_in_failback(*fault, lost.len(), first),
                    );
                    failed.figures = measured.figures;
                    failed.during(Some(fault.span)).with_operations(&run.record, [first.operation])
                }
            }
        }
    };
    let results: Vec<Measurement> = faults.iter().map(judge).collect();
    let figure = |measured: &Measurement, name| measured.figures.get(name).copied();
    let rank = |measured: &&Measurement| {
        // A later switchover may get a part of the same loss, which names the cause less well.
        let is_of_failback = measured.evaluation == Code::LostInFailback;
        (
            measured.evaluation.rank(),
            is_of_failback,
            figure(measured, "data_loss_ms").map(|ms| ms as u64),
        )
    };
    let Some(mut worst) = results.iter().max_by_key(rank).cloned() else {
        return Measurement::new(Code::FaultNotInjected, text::NO_FAULT);
    };
    let others = results.iter().filter(|other| other.fault != worst.fault);
    let others: Vec<String> = others.take(20).map(|other| other.summary.clone()).collect();
    let lost = results.iter().filter_map(|measured| figure(measured, "lost_writes"));
    worst.figures.extend(lost.reduce(|a, b| a + b).map(|lost| ("lost_writes".into(), lost)));
    worst.with_evidence(text::unequal_nodes(&writes::items_by_node(run))).with_evidence(others)
}

/// `side`: 0 gives each missing write to the first fault that may have lost it, and 1 to the last.
fn measure<'a>(writes: &Writes<'a>, fault: Injected<'a>, side: usize) -> Loss<'a> {
    let is_own = |m: &&Missing| m.faults.is_some_and(|all| all[side].span.id == fault.span.id);
    let mut own: Vec<&Missing> = writes.missing.iter().filter(is_own).collect();
    own.sort_by_key(|missing| missing.write.acknowledged_at);
    let missing: Vec<Write> = own.iter().map(|missing| missing.write).collect();
    let is_lost_later = |m: &&Missing| m.faults.is_some_and(|[first, _]| first.from > fault.from);
    let later = writes.missing.iter().filter(is_lost_later).map(|missing| &missing.write);
    let kept = writes.surviving.iter().chain(later).filter(|w| w.acknowledged_at < fault.from);
    let mut newest: HashMap<Key, Write> = HashMap::new();
    for write in kept.clone() {
        let known = newest.entry(write.key).or_insert(*write);
        *known = std::cmp::max_by_key(*known, *write, |write| write.operation.invoked);
    }
    let is_certain = |m: &&&Missing| m.faults.is_some_and(|[a, b]| a.span.id == b.span.id);
    let hole = own.iter().filter(is_certain).find_map(|Missing { write, .. }| {
        let later = newest.get(&write.key)?;
        (write.acknowledged_at < later.operation.invoked).then_some([*write, *later])
    });
    let end = missing.last().map_or(fault.from, |write| write.acknowledged_at.max(fault.from));
    let start = missing.first().map_or(end, |write| write.acknowledged_at);
    let all = writes.surviving.iter().chain(writes.missing.iter().map(|missing| &missing.write));
    let before = all.map(|write| write.acknowledged_at).filter(|at| *at < start).max();
    let effective = fault.span.injected.as_ref().map_or(end, |change| change.effective);
    Loss {
        fault,
        missing,
        time: end.since(start),
        resolution: start.since(before.unwrap_or(start)) + effective.since(end),
        newest_kept: kept.max_by_key(|write| write.acknowledged_at).copied(),
        hole,
    }
}

fn judge(run: &Run, writes: &Writes, fault: Injected, spec: &DataLoss) -> Measurement {
    let limit = spec.at_most;
    if fault.is_disaster() && fault.span.injected.iter().any(|change| change.unproven.is_some()) {
        return Measurement::new(Code::FaultNotProven, text::not_restored(fault))
            .during(Some(fault.span));
    }
    let loss = measure(writes, fault, 0);
    let worst = measure(writes, fault, 1);
    let summary = text::loss(&loss, limit);
    let is_restore = fault.is_disaster() || fault.is_copy();
    let exceeds = loss.time > limit.0 || limit.0.is_zero() && !loss.missing.is_empty();
    let measured = match (loss.hole, loss.newest_kept, writes.unread.first()) {
        (Some(hole), ..) => Measurement::new(Code::HoleInData, text::hole(&loss, hole))
            .about(format!("k{}", hole[0].key))
            .with_operations(&run.record, hole.map(|write| write.operation)),
        (_, None, None) if exceeds && is_restore => {
            Measurement::new(Code::NothingRestored, summary)
        }
        _ if exceeds => Measurement::new(Code::DataLossTooHigh, summary),
        (.., Some(key)) => return unread(run, fault, *key).during(Some(fault.span)),
        (_, None, _) if loss.missing.is_empty() => {
            Measurement::new(Code::NoSuccess, text::no_write_before(fault))
        }
        (_, None, _) => {
            Measurement::new(Code::TooShort, summary).with_evidence([text::too_early(limit)])
        }
        _ if !worst.missing.is_empty() && worst.time + worst.resolution > limit.0 => {
            Measurement::new(Code::TooUncertain, summary).with_evidence([text::at_most(&worst)])
        }
        _ if is_restore && loss.missing.is_empty() && loss.resolution > limit.0.max(IDLE_MAX) => {
            Measurement::new(Code::TooUncertain, text::idle(&loss))
        }
        _ if facts::loads_nothing(run, fault) => {
            Measurement::new(Code::DataNotDestroyed, text::nothing_loaded(fault))
        }
        (_, Some(kept), _) if restores::is_unexplained(run, fault, kept.operation.invoked) => {
            Measurement::new(Code::DataNotDestroyed, text::not_destroyed(fault))
        }
        _ => match fault.is_copy().then(|| writes::age_of_newer_copy(run, fault)).flatten() {
            // A slow restore must not improve the result.
            Some(age) if age > limit.0 => {
                Measurement::new(Code::TooUncertain, text::newer_copy(fault, age))
            }
            age => {
                let unlucky = unlucky_loss(run, &loss, spec);
                let (best, most) =
                    unlucky.map_or((loss.time, Some(worst.time)), |u| (u.best, u.worst));
                let evaluation = Claim::new(best, most, limit.0).judge(Code::DataLossTooHigh);
                let remark = unlucky.map(text::unlucky);
                let measured = Measurement::new(evaluation, summary + &remark.unwrap_or_default());
                measured.with_evidence(age.map(|age| text::newer_copy(fault, age)))
            }
        },
    };
    let shows_oldest = measured.evaluation.is_violation() && loss.hole.is_none();
    let oldest = if shows_oldest { loss.missing.first() } else { None };
    let ms = |time: Duration| time.as_secs_f64() * 1e3;
    measured
        .during(Some(fault.span))
        .with_evidence(is_restore.then(|| text::causes(run, &loss)).into_iter().flatten())
        .with_operations(&run.record, oldest.map(|write| write.operation))
        .with_figure("data_loss_ms", ms(loss.time))
        .with_figure("data_loss_resolution_ms", ms(loss.resolution))
        .with_figure("lost_writes", loss.missing.len() as f64)
}

/// The loss if the fault had come just before the end of a backup. `None`: the drill has no schedule, or the restore
/// had data that no backup can have.
fn unlucky_loss(run: &Run, loss: &Loss, spec: &DataLoss) -> Option<UnluckyLoss> {
    let interval = spec.backup_interval?.0;
    if !loss.fault.is_disaster() && !loss.fault.is_copy() {
        return None;
    }
    let backups = || facts::backups(run).filter(|backup| backup.from < loss.fault.to);
    let mut interrupted = run.protection.iter().filter_map(|observation| match observation {
        Observation::BackupInterrupted { from, to } if *from < loss.fault.to => Some(*from..*to),
        _ => None,
    });
    let written_at = loss.newest_kept.map(|kept| kept.operation.invoked);
    // A backup counts only when it is complete, and its data may be as old as its start.
    let longest = backups().map(|backup| backup.to.since(backup.from)).max().unwrap_or_default();
    // A backup of a lagging replica is older still. Its data ends between the newest kept and the oldest missing write.
    let lag = |start: Time, write: Option<&Write>| {
        start.since(write.map_or(start, |w| w.acknowledged_at))
    };
    // A backup may have saved its data before the fault interrupted it.
    let if_interrupted = interrupted.clone().rfind(|b| written_at <= Some(b.end)).map(|b| {
        interval + longest.max(b.end.since(b.start)) + lag(b.start, loss.newest_kept.as_ref())
    });
    let Some(latest) = backups().last().filter(|latest| written_at <= Some(latest.to)) else {
        let best = loss.time;
        let cause = Cause::Interrupted;
        return Some(UnluckyLoss { best, worst: Some(best.max(if_interrupted?)), cause });
    };
    let start = facts::latest_backup(run, loss.fault.span).unwrap_or(latest).from;
    let least = lag(start, loss.missing.first());
    let most = lag(start, loss.newest_kept.as_ref());
    let previous = backups().filter(|backup| backup.to <= start).last();
    let is_latest_fresh = previous.as_ref().is_some_and(|previous| written_at > Some(previous.to));
    let since_previous = previous.map(|previous| previous.to..start);
    let is_frozen = !is_latest_fresh
        && since_previous
            .is_some_and(|time| loss.missing.iter().any(|w| time.contains(&w.acknowledged_at)));
    let stale = stale_backups_in_a_row(backups(), is_latest_fresh);
    // A backup that took far longer than all others before it was interrupted may never have ended.
    let has_hung = interrupted.any(|b| b.end.since(b.start) > 2 * longest + HANG_MARGIN);
    let best = (interval + least).max(loss.time);
    let worst = best.max(interval.max(longest) * (1 + stale) + longest + most);
    // Data that ends just at the start of the latest backup is from that one.
    let (worst, cause) = match if_interrupted.filter(|other| !least.is_zero() && *other > worst) {
        Some(worst) => (worst, Cause::Interrupted),
        None if stale > 0 => (worst, Cause::Stale(stale)),
        None => (worst, Cause::Schedule),
    };
    let cause = if is_frozen { Cause::Frozen } else { cause };
    let worst = if has_hung || is_frozen { None } else { Some(worst) };
    Some(UnluckyLoss { best, worst, cause })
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
fn unread(run: &Run, fault: Injected, key: Key) -> Measurement {
    let after = || run.record.operations.iter().filter(|o| o.invoked >= fault.to);
    let error = after().rfind(|o| o.stage == Stage::Final).map(|o| &o.outcome);
    let is_aborted = run.record.end.as_ref().is_none_or(|end| end.aborted.is_some());
    let is_dead = fault.to < Time(u64::MAX) && !is_aborted && !after().any(|o| o.outcome.is_ok());
    match error {
        Some(Outcome::Fail(why) | Outcome::Unknown(why)) if fault.is_disaster() && is_dead => {
            Measurement::new(Code::RestoreFailed, text::unreadable(fault, why))
                .with_evidence(text::backup_of(run, fault))
        }
        _ => {
            Measurement::new(Code::NotReadAtEnd, text::unread(fault, key)).about(format!("k{key}"))
        }
    }
}
