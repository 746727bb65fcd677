//! The cases of backups and restores, and what the other checks must know of restores and removals.

use std::collections::HashSet;
use std::time::Duration;

pub use super::facts::Step;
use super::facts::{backups, destruction};
use super::{Injected, injected, text, writes};
use crate::claims::claim::Claim;
use crate::spec::{Recovery, Since};
use crate::{Case, CaseKind, Code, Finding, Measurement, describe};
use firedrill_record::history::protection::{Observation, Source};
use firedrill_record::history::{Call, FaultSpan, Outcome, Record, Reply, Stage, Time};
use firedrill_record::inventory::NodeId;

/// Describes the last backup before a fault, with its age and its files.
pub fn describe_backup(record: &Record, fault: &FaultSpan) -> Vec<String> {
    let fault = injected(record).into_iter().find(|other| other.span.id == fault.id);
    fault.map(|fault| text::backup_of(record, fault)).unwrap_or_default()
}

/// The steps of a fault's restore, in order.
pub fn steps<'a>(record: &'a Record, span: &FaultSpan) -> Vec<Step<'a>> {
    let all = record.protection.iter().filter_map(|observation| match observation {
        Observation::RestoreStep { fault, name, from, to, error } if *fault == span.id => {
            Some(Step { name, time: to.since(*from), error: error.as_deref() })
        }
        _ => None,
    });
    all.collect()
}

/// Whether a write of this time outlasted a disaster, although no backup can have it.
pub(super) fn is_unexplained(record: &Record, fault: Injected, written_at: Time) -> bool {
    let mut backups = record.protection.iter().filter_map(|observation| match observation {
        Observation::Backup { to, .. } | Observation::BackupInterrupted { to, .. } => Some(*to),
        _ => None,
    });
    let Some((false, archived_at)) = destruction(record, fault.span.id) else { return false };
    archived_at.is_none_or(|at| at + Duration::from_millis(100) < written_at)
        && !backups.any(|to| (written_at..fault.to).contains(&to))
}

/// One case for all backups, and one for each restore.
pub(crate) fn cases(record: &Record) -> Vec<Case> {
    let case =
        |name, line, finding| Case { name, kind: CaseKind::Drill, line, finding, seconds: 0.0 };
    let failed = record.protection.iter().find_map(|observation| match observation {
        Observation::Backup { from, to, error: Some(error), .. } => Some((*from, *to, error)),
        _ => None,
    });
    let backups = match (failed, backups(record).count()) {
        (Some((from, to, error)), _) => {
            let fault = describe::overlapping(record, from, to);
            let finding = Finding::new(
                Code::BackupFailed,
                text::backup_failed(record.clock(), from, fault, error),
            );
            Some(finding.during(fault).with_output(error.lines().skip(1)))
        }
        (None, 0) => None,
        (None, count) => Some(Finding::pass(text::backups(count))),
    };
    let restores = injected(record).into_iter().filter_map(|fault| {
        let span = fault.span;
        let steps = steps(record, fault.span);
        let finding = match steps.iter().find_map(|step| Some((step.name, step.error?))) {
            Some((name, error)) => {
                Finding::new(Code::RestoreFailed, text::step_failed(name, error))
                    .with_output(error.lines().skip(1))
            }
            None => Finding::pass(text::steps(steps.first().map(|_| &steps)?)),
        };
        let finding = finding.during(Some(span)).with_evidence(text::backup_of(record, fault));
        let total: Duration = steps.iter().map(|step| step.time).sum();
        let name = format!("fault {} {}: restored", span.number(), span.fault);
        let finding = finding.with_figure("restore_ms", total.as_secs_f64() * 1e3);
        Some(Case { seconds: total.as_secs_f64(), ..case(name, span.planned_line(), finding) })
    });
    backups
        .map(|finding| case("backups".into(), None, finding))
        .into_iter()
        .chain(restores)
        .collect()
}

/// The IDs of the reads that nodes answered while their restore was still running.
fn reads_during_restores(record: &Record, faults: &[Injected]) -> HashSet<u64> {
    let operations = || record.operations.iter();
    let mut reads = HashSet::new();
    for fault in faults.iter().filter(|fault| fault.is_disaster()) {
        let started_at = record.protection.iter().find_map(|observation| match observation {
            Observation::RestoreStep { fault: id, name, from, .. }
                if *id == fault.span.id && name == "start" =>
            {
                Some(*from)
            }
            _ => None,
        });
        let continues = steps(record, fault.span).last().is_some_and(|step| step.name != "start");
        if !continues {
            continue;
        }
        let Some(started_at) = started_at else { continue };
        let is_restored = |node: &NodeId| fault.span.nodes.contains(node);
        // Otherwise the clients reach the restored nodes through others.
        let is_direct = operations().any(|o| o.node.as_ref().is_some_and(is_restored));
        let during = operations().filter(|o| {
            o.call.is_read()
                && o.outcome.is_ok()
                && o.invoked < fault.to
                && o.returned > Some(started_at)
        });
        reads.extend(
            during.filter(|o| !is_direct || o.node.as_ref().is_none_or(is_restored)).map(|o| o.id),
        );
    }
    reads
}

/// The run without the removed elements, the reads during restores, and the elements that a disaster lost if
/// `data-loss` judges them (`is_judged`). Also returns a remark. `None`: nothing is left out.
pub(crate) fn without_expected_losses(
    record: &Record,
    is_judged: bool,
) -> Option<(Record, String)> {
    let mut absent = writes::removed(record);
    let faults = injected(record);
    let removed = absent.len();
    let mut lost = 0;
    if is_judged && let Some(disaster) = faults.iter().rfind(|fault| fault.is_disaster()) {
        for element in lost_by_disasters(record, &faults) {
            if absent.insert(element) {
                lost += 1;
            }
        }
        // A write of unknown outcome may have been read, and then been lost.
        absent.extend(unknown_inserts_before(record, disaster.to));
    }
    let reads = reads_during_restores(record, &faults);
    if absent.is_empty() && reads.is_empty() {
        return None;
    }
    Some((without(record, &absent, &reads), text::left_out(removed, lost, reads.len())))
}

/// The key and the element of each missing write that a disaster may have lost.
fn lost_by_disasters(record: &Record, faults: &[Injected]) -> Vec<(u32, i64)> {
    let mut lost = vec![];
    for missing in writes::follow(record, faults, None).missing {
        if let Some([first, last]) = missing.faults
            && (first.is_disaster() || last.is_disaster())
        {
            lost.push((missing.write.key, missing.write.item));
        }
    }
    lost
}

/// The key and the element of each insert with an unknown outcome that began before `time`.
fn unknown_inserts_before(record: &Record, time: Time) -> impl Iterator<Item = (u32, i64)> {
    record.operations.iter().filter_map(move |o| match (&o.call, &o.outcome) {
        (&Call::Insert { key, element }, Outcome::Unknown(_)) if o.invoked < time => {
            Some((key, element))
        }
        _ => None,
    })
}

fn without(record: &Record, absent: &HashSet<(u32, i64)>, reads: &HashSet<u64>) -> Record {
    let mut record = record.clone();
    for operation in record.operations.iter_mut().filter(|o| o.stage != Stage::Replica) {
        match (&operation.call, &mut operation.outcome) {
            (_, outcome) if reads.contains(&operation.id) => {
                *outcome = Outcome::Fail(text::LEFT_OUT.into())
            }
            (Call::Insert { key, element }, outcome) if absent.contains(&(*key, *element)) => {
                *outcome = Outcome::Fail(text::LEFT_OUT.into());
            }
            (Call::Elements { key }, Outcome::Ok(Reply::Values(all))) => {
                all.retain(|element| !absent.contains(&(*key, *element)));
            }
            _ => {}
        }
    }
    record
}

/// Adds to the result of `recovery` what clients do not see: the time until a copy answers, and the steps of a restore
/// that fail, or that run after the start of the nodes.
pub(crate) fn add_times(record: &Record, rule: &Recovery, measured: Measurement) -> Measurement {
    let is_named = |fault: &Injected| {
        let names = [fault.span.fault.clone(), fault.span.number().to_string()];
        rule.fault.as_ref().is_none_or(|name| names.contains(&name.to_lowercase()))
    };
    let times = injected(record).into_iter().filter(is_named).filter_map(|fault| {
        let from = match (rule.from, &fault.span.healed) {
            (Since::Heal, Some(healed)) if fault.is_disaster() => healed.issued,
            _ => fault.from,
        };
        let first_read = record.protection.iter().find_map(|observation| match observation {
            Observation::Read { source: Source::Copy(id), to, .. } if *id == fault.span.id => {
                Some(*to)
            }
            _ => None,
        });
        let end = match steps(record, fault.span).last() {
            _ if fault.is_copy() => first_read,
            Some(Step { error: Some(_), .. }) => None,
            Some(Step { name: "start", .. }) | None => return None,
            Some(_) => fault.span.healed.as_ref().map(|healed| healed.effective),
        };
        Some((fault, end.map(|end| end.since(from))))
    });
    let Some((fault, time)) = times.max_by_key(|(_, time)| time.unwrap_or(Duration::MAX)) else {
        return measured;
    };
    let evaluation = match time {
        Some(time) => Claim::exact(time, rule.within.0).judge(Code::RecoveryTooSlow),
        None if fault.is_copy() => Code::NoReads.into(),
        None => Code::Undecided.into(),
    };
    let mut own = Measurement::new(evaluation, text::restore_time(fault, time, rule.within))
        .during(Some(fault.span));
    own.figures.extend(time.map(|time| ("recovery_ms".into(), time.as_secs_f64() * 1e3)));
    let ms =
        |measured: &Measurement| measured.figures.get("recovery_ms").copied().unwrap_or_default();
    let is_slower =
        measured.evaluation.is_met() && own.evaluation.is_met() && ms(&own) > ms(&measured);
    let [first, second] = if is_slower || own.evaluation.rank() > measured.evaluation.rank() {
        [own, measured]
    } else {
        [measured, own]
    };
    first.with_evidence([second.summary])
}
