//! The sentences of the checks of data protection.

mod searches;

use std::collections::BTreeMap;
use std::time::Duration;

use super::facts::{self, Cause, Loss, Sighting, Step, UnluckyLoss, Use};
use super::writes::Write;
use super::{Injected, injected};
use crate::describe::{self, count};
use crate::names::Names;
use firedrill_record::history::protection::Source;
use firedrill_record::history::{FaultSpan, Key, LoadClock, Outcome, Record, Time};
use firedrill_text::quantity::Span;
pub(super) use searches::*;

pub(super) const REMOVAL: &str = "removal";
pub(super) const REVOCATION: &str = "revocation";
pub(super) const ALTERED: &str = "an answer has one of the drill's values in another form, or \
 under another key; it may be an erased one";
pub(super) const EMPTY_RESTORE: &str =
    "the restore brought back no element, so it does not show that erased ones stay erased";
const ARCHIVE_GAP: &str = "the backup folder changed after the oldest missing write: a part of \
 the archive may be missing, or was not replayed";
pub(super) const INTERRUPTED: &str = "a backup was still running when it was interrupted";
pub(super) const NO_BACKUP: &str = "no backup finished; let the drill run longer";
pub(super) const NO_GRANT_RESTORED: &str = "the restore brought back no credential, so it does \
 not show that revoked ones stay revoked; make the backup later";
pub(super) const GOES_ON: &str =
    "; but messages were lost until the load ended: raise `recover`, to show whether that stops";
pub(super) const NO_FAULT: &str = "no fault was injected";
pub(super) const NO_WRITE: &str = "no write was acknowledged, so there was nothing to find";
pub(super) const LEFT_OUT: &str = "removed, or lost in a restore";

fn time(duration: Duration) -> String {
    describe::millis(duration.as_secs_f64() * 1e3)
}

fn size(bytes: u64) -> String {
    match bytes as f64 {
        ..1e4 => count(bytes as usize, "byte"),
        bytes @ ..1e7 => format!("{:.0} kB", bytes / 1e3),
        bytes => format!("{:.0} MB", bytes / 1e6),
    }
}

fn name(fault: Injected) -> String {
    describe::fault(fault.span)
}

fn call(write: &Write) -> String {
    describe::call(&write.operation.call, Names::none())
}

/// The relation of a time to the fault that began last before it.
fn relative(at: Time, fault: Option<Injected>) -> String {
    match fault {
        Some(fault) if fault.is_copy() => format!("in the copy of {}", name(fault)),
        Some(fault) if at <= fault.to => format!("during {}", name(fault)),
        Some(fault) => format!("after {}", name(fault)),
        None => "before any fault".into(),
    }
}

pub(super) fn lost_without_fault(clock: LoadClock, write: &Write) -> String {
    format!(
        "`{}` was acknowledged at {}, and lost without any fault",
        call(write),
        clock.at(write.acknowledged_at)
    )
}

pub(super) fn lost_in_failback(
    clock: LoadClock,
    fault: Injected,
    lost: usize,
    first: &Write,
) -> String {
    format!(
        "lost {} that the surviving side acknowledged during {}; the first is `{}` at {}, and \
         `at_most` allows none of them",
        count(lost, "write"),
        name(fault),
        call(first),
        clock.at(first.acknowledged_at)
    )
}

pub(super) fn loss(loss: &Loss, limit: Span) -> String {
    let fault = name(loss.fault);
    let noun = if loss.is_of_messages { "acknowledged message" } else { "acknowledged write" };
    let writes = count(loss.missing.len(), noun);
    match loss.newest_kept {
        _ if loss.missing.is_empty() => {
            format!("no {noun} lost, allowed {limit}, by {fault}")
        }
        None => format!(
            "all {writes} lost, of at least {}, allowed {limit}, by {fault}",
            time(loss.time)
        ),
        Some(_) => {
            let lost = time(loss.time);
            let resolution = time(loss.resolution);
            format!(
                "{lost} of data lost ({writes}, resolution {resolution}), allowed {limit}, by \
                 {fault}"
            )
        }
    }
}

pub(super) fn proposal(limit: Span) -> String {
    format!("if a fault may lose messages, add to `checks`: data-loss: {{at_most: {limit}}}")
}

pub(super) fn hole(loss: &Loss, [missing, later]: [Write; 2]) -> String {
    format!(
        "a hole: `{}` is missing, but the later `{}` outlasted {}; {} lost",
        call(&missing),
        call(&later),
        name(loss.fault),
        count(loss.missing.len(), "acknowledged write")
    )
}

pub(super) fn no_write_before(fault: Injected) -> String {
    format!("no write was acknowledged before {}", name(fault))
}

pub(super) fn too_early(limit: Span) -> String {
    format!(
        "an empty backup would give the same result; let clients write for longer than {limit} \
         before the fault"
    )
}

pub(super) fn at_most(worst: &Loss) -> String {
    format!("the reads and writes allow a loss of up to {}", time(worst.time + worst.resolution))
}

pub(super) fn idle(loss: &Loss) -> String {
    format!(
        "no write was acknowledged in the last {} before {}",
        time(loss.resolution),
        name(loss.fault)
    )
}

pub(super) fn unreadable(fault: Injected, why: &str) -> String {
    format!("no operation succeeded after the restore of {}; the last error: {why}", name(fault))
}

pub(super) fn unread(fault: Injected, key: Key) -> String {
    if fault.is_copy() {
        format!("the copy of {} was never read", name(fault))
    } else {
        format!("k{key} was not read after {}", name(fault))
    }
}

pub(super) fn backup_of(record: &Record, fault: Injected) -> Vec<String> {
    let backup = facts::latest_backup(record, fault.span).map(|backup| {
        let files = backup.files.iter().map(|(name, bytes)| format!("{name} ({})", size(*bytes)));
        let files = match describe::joined(files) {
            files if files.is_empty() => "no file in the backup folder".into(),
            files => files,
        };
        format!(
            "the latest backup, number {}, began {} before the fault, took {}, and wrote {files}",
            backup.number,
            time(fault.from.since(backup.from)),
            time(backup.to.since(backup.from))
        )
    });
    let archive =
        facts::destruction(record, fault.span.id).map(|(_, archived_at)| match archived_at {
            Some(at) if at > fault.from => "the backup folder changed during the fault".into(),
            Some(at) => format!(
                "the backup folder last changed {} before the fault",
                time(fault.from.since(at))
            ),
            None => "the backup folder was empty".into(),
        });
    backup.into_iter().chain(archive).collect()
}

/// What the backups and the earlier faults say about a loss. Conclusions come first, because a summary has few lines.
pub(super) fn causes(record: &Record, loss: &Loss) -> Vec<String> {
    let mut lines = vec![];
    if let Some(backup) = facts::latest_backup(record, loss.fault.span) {
        let older = loss.missing.partition_point(|write| write.acknowledged_at < backup.from);
        if older > 0 {
            lines.push(format!(
                "{older} of the missing writes are older than that backup: it is incomplete, \
                 or was not restored"
            ));
        }
    }
    let cutoff = injected(record).into_iter().find(|fault| is_cutoff(*fault, loss));
    if let Some(fault) = cutoff.map(name) {
        lines.push(format!(
            "no write after {fault} was restored: do backups and archiving still work after it?"
        ));
    } else if may_have_archive_gap(record, loss) {
        lines.push(ARCHIVE_GAP.into());
    }
    lines.extend(backup_of(record, loss.fault));
    lines
}

/// Whether `fault` came before the fault of a loss, and the kept writes end before it while later ones are missing.
fn is_cutoff(fault: Injected, loss: &Loss) -> bool {
    if fault.is_copy() || fault.from >= loss.fault.from {
        return false;
    }
    let at = fault.span.injected.as_ref().map_or(fault.from, |change| change.effective);
    loss.newest_kept.is_some_and(|write| write.operation.invoked < at)
        && loss.missing.iter().any(|write| write.operation.invoked > at)
}

/// Whether the backup folder changed after the latest backup, and more than a second after the oldest missing write.
fn may_have_archive_gap(record: &Record, loss: &Loss) -> bool {
    let Some(oldest) = loss.missing.first() else { return false };
    let Some((_, Some(archived_at))) = facts::destruction(record, loss.fault.span.id) else {
        return false;
    };
    archived_at > oldest.acknowledged_at + Duration::from_secs(1)
        && facts::latest_backup(record, loss.fault.span)
            .is_none_or(|backup| archived_at > backup.to)
}

fn first_line(error: &str) -> &str {
    error.lines().next().unwrap_or_default()
}

pub(super) fn backup_failed(
    clock: LoadClock,
    at: Time,
    fault: Option<&FaultSpan>,
    error: &str,
) -> String {
    let during =
        fault.map(|fault| format!(", during {},", describe::fault(fault))).unwrap_or_default();
    format!("the backup at {at}{during} failed: {}", first_line(error), at = clock.at(at))
}

pub(super) fn backups(number: usize) -> String {
    format!("{} succeeded", count(number, "backup"))
}

pub(super) fn step_failed(name: &str, error: &str) -> String {
    format!("step `{name}` failed: {}", first_line(error))
}

pub(super) fn steps(all: &[Step]) -> String {
    all.iter()
        .map(|step| format!("{} {}", step.name, time(step.time)))
        .collect::<Vec<_>>()
        .join(", ")
}

pub(super) fn restore_time(fault: Injected, taken: Option<Duration>, limit: Span) -> String {
    match taken {
        Some(taken) if fault.is_disaster() => {
            format!("the restore ended after {}, allowed {limit}, in {}", time(taken), name(fault))
        }
        None if fault.is_disaster() => format!("the restore of {} is not complete", name(fault)),
        Some(taken) => {
            format!("the copy answered after {}, allowed {limit}, in {}", time(taken), name(fault))
        }
        None => format!("the copy of {} was never read", name(fault)),
    }
}

pub(super) fn sighting(clock: LoadClock, seen: &Sighting) -> String {
    let Sighting { key, element, erased_at, seen_at, source, fault } = seen;
    let node = match source {
        Source::Replica(node) => format!(" on {node}"),
        _ => String::new(),
    };
    let later = time(seen_at.since(*erased_at));
    let when = relative(*seen_at, *fault);
    format!(
        "element {element} of k{key}, erased at {erased_at}, was read{node} {later} later, {when}",
        erased_at = clock.at(*erased_at)
    )
}

pub(super) fn erased_found(
    clock: LoadClock,
    first: &Sighting,
    found: usize,
    all: usize,
    within: Span,
) -> String {
    format!(
        "{found} of {} read later than {within}: {}",
        count(all, "erased element"),
        sighting(clock, first)
    )
}

pub(super) fn no_removal(failure: Option<&str>) -> String {
    let failure = failure.map(|why| format!("; the last error: {why}")).unwrap_or_default();
    format!("no removal was acknowledged{failure}")
}

pub(super) fn erasure_unread(key: Key) -> String {
    format!("k{key} was not read after the time limit of its last removal")
}

pub(super) fn untested(change: &str, fault: Injected) -> String {
    format!(
        "no earlier {change} was tested after {}; start it later, or shorten `within`",
        name(fault)
    )
}

fn server(used: &Use) -> String {
    used.operation.node.as_ref().map_or("the system".into(), ToString::to_string)
}

pub(super) fn anonymous(clock: LoadClock, used: &Use, fault: Option<Injected>) -> String {
    let at = used.operation.invoked;
    format!(
        "{} accepted a request without a credential at {at}, {}",
        server(used),
        relative(at, fault),
        at = clock.at(at)
    )
}

pub(super) fn revoked_accepted(
    clock: LoadClock,
    used: &Use,
    revoked_at: Time,
    fault: Option<Injected>,
    all: usize,
    within: Span,
) -> String {
    let at = used.operation.invoked;
    let all = count(all, "revoked credential");
    let server = server(used);
    let later = time(at.since(revoked_at));
    let when = relative(at, fault);
    format!(
        "{all} accepted later than {within}: {server} accepted credential {}, revoked at \
         {revoked_at}, {later} later, {when}",
        used.credential,
        revoked_at = clock.at(revoked_at)
    )
}

pub(super) fn access_lost(used: &Use, fault: Option<Injected>, lost: usize, all: usize) -> String {
    let all = count(all, "granted credential");
    let when = relative(used.operation.invoked, fault);
    format!(
        "{lost} of {all} still refused at the end: {} refused credential {}, {when}",
        server(used),
        used.credential
    )
}

pub(super) fn revoked(
    revoked: usize,
    late: usize,
    anonymous: usize,
    granted: usize,
    within: Span,
) -> String {
    format!(
        "refused {} later than {within} after {}, and {} without a credential; accepted all {} \
         at the end",
        count(late, "request"),
        count(revoked, "revocation"),
        count(anonymous, "request"),
        count(granted, "granted credential")
    )
}

pub(super) fn left_out(removed: usize, lost: usize, reads: usize) -> String {
    let lost = (lost > 0)
        .then(|| format!(", and {} that `data-loss` judges", count(lost, "lost element")));
    let reads = (reads > 0).then(|| format!(", and {} during a restore", count(reads, "read")));
    let others = lost.unwrap_or_default() + &reads.unwrap_or_default();
    format!("without {}{others}", count(removed, "removed element"))
}

pub(super) fn erased(all: usize, failed: usize, within: Span) -> String {
    let failed =
        (failed > 0).then(|| format!("; {} did not succeed", count(failed, "other removal")));
    let all = count(all, "erased element");
    format!(
        "none of {all} was read later than {within} after its removal{}",
        failed.unwrap_or_default()
    )
}

pub(super) fn lost_grants(lost: usize) -> String {
    match lost {
        0 => String::new(),
        _ => format!(
            ", without {} from after the backup that a restore lost",
            count(lost, "credential")
        ),
    }
}

pub(super) fn last_error(record: &Record) -> Option<&str> {
    record.operations.iter().rev().find_map(|o| match &o.outcome {
        Outcome::Fail(why) | Outcome::Unknown(why) => Some(&**why),
        Outcome::Ok(_) => None,
    })
}

pub(super) fn error(why: &str) -> String {
    format!("the last error: {why}")
}

fn with_error(text: String, why: Option<&str>) -> String {
    why.iter().fold(text, |text, why| format!("{text}; {}", error(why)))
}

pub(super) fn ceased(change: &str, why: Option<&str>) -> String {
    with_error(format!("no {change} succeeded after the last heal"), why)
}

pub(super) fn no_revocation(revoked: usize, why: Option<&str>) -> String {
    let text = match (revoked, why) {
        (0, None) => "no credential was revoked; raise `rate`, or let the drill last longer",
        (0, Some(_)) => "no revocation succeeded",
        _ => "no revoked credential was accepted or refused after the time limit",
    };
    with_error(text.into(), why)
}

pub(super) fn credential_unread(key: Key, why: Option<&str>) -> String {
    let request =
        if key == 0 { "without a credential".into() } else { format!("with credential {key}") };
    with_error(format!("the last request {request} was neither accepted nor refused"), why)
}

pub(super) fn unequal_nodes(items: &BTreeMap<&str, usize>) -> Option<String> {
    let (node, least) = items.iter().min_by_key(|(_, count)| **count)?;
    let (other, most) = items.iter().max_by_key(|(_, count)| **count)?;
    (least < most).then(|| {
        format!("at the end, {node} has {}, but {other} has {most}", count(*least, "write"))
    })
}

pub(super) fn not_restored(fault: Injected) -> String {
    format!("{} was not proven, so no restore ran", name(fault))
}

pub(super) fn nothing_loaded(fault: Injected) -> String {
    format!(
        "writes outlasted {}, although the restore left the data folders empty: do the nodes keep \
         their data elsewhere?",
        name(fault)
    )
}

pub(super) fn harmless_restore(change: &str, fault: Injected) -> String {
    format!(
        "no {change} before {} concerns the content of the latest backup, so nothing could come \
         back; leave more time before and after that backup",
        name(fault)
    )
}

pub(super) fn not_destroyed(fault: Injected) -> String {
    if fault.is_copy() {
        return format!(
            "the copy of {} is newer than all of the backup folder, so the backups may be \
             untested: does `run` read the source?",
            name(fault)
        );
    }
    format!(
        "writes that are newer than every backup outlasted {}, so the restore may be untested: \
         do other nodes or other storage keep the data?",
        name(fault)
    )
}

pub(super) fn newer_copy(fault: Injected, age: Duration) -> String {
    format!(
        "the copy of {} has writes from after its start, and its newest was {} old when the \
         restore ended",
        name(fault),
        time(age)
    )
}

const FROZEN: &str = "; but the restore has no write that is newer than the previous backup, so \
                      nothing bounds the loss: check that each backup saves the current data";

/// Follows the measured loss, if backups run at intervals.
pub(super) fn unlucky(UnluckyLoss { best, worst, cause }: UnluckyLoss) -> String {
    let Some(worst) = worst else {
        return match cause {
            Cause::Frozen => FROZEN.into(),
            _ => "; but a backup hung, so a later fault could have lost more".into(),
        };
    };
    let [best, worst] = [best, worst].map(|time| time.as_secs_f64());
    let cause = match cause {
        Cause::Schedule | Cause::Frozen => String::new(),
        Cause::Stale(count) => {
            format!(", because by their sizes, {count} in a row may have saved no new data")
        }
        Cause::Interrupted => ", if the data came from the backup that this fault interrupted; \
                               let the fault come between two backups"
            .into(),
    };
    format!(
        "; with `backup.every`, a fault just before the next backup loses {best:.1} to {worst:.1} \
         s{cause}"
    )
}
