//! What the checks find, and their sentences describe.

use std::time::Duration;

use super::Injected;
use super::writes::Write;
use firedrill_record::history::protection::{Observation, Source};
use firedrill_record::history::{FaultSpan, Key, Operation, Record, Time};

/// What one fault lost.
pub(super) struct Loss<'a> {
    pub fault: Injected<'a>,
    /// By the time of their acknowledgement.
    pub missing: Vec<Write<'a>>,
    pub time: Duration,
    /// By how much the recovery point may be earlier.
    pub resolution: Duration,
    /// The latest write before the fault that outlasted it.
    pub newest_kept: Option<Write<'a>>,
    /// A missing write, and a later one to the same key that outlasted the fault.
    pub hole: Option<[Write<'a>; 2]>,
    /// See [`Writes::are_messages`](super::writes::Writes::are_messages).
    pub is_of_messages: bool,
}

/// What a fault at the worst moment between two backups would lose.
#[derive(Clone, Copy)]
pub(super) struct UnluckyLoss {
    pub best: Duration,
    /// `None`: a backup hung, or is frozen.
    pub worst: Option<Duration>,
    pub cause: Cause,
}

/// What decides the worst loss.
#[derive(Clone, Copy)]
pub(super) enum Cause {
    Schedule,
    /// This many backups in a row may have saved no new data.
    Stale(u32),
    /// The restore has none of the writes between the last two backups.
    Frozen,
    /// The restore may have used a backup that the fault interrupted.
    Interrupted,
}

/// An element that a read saw too late.
pub(super) struct Sighting<'a> {
    pub key: Key,
    pub element: i64,
    pub erased_at: Time,
    pub seen_at: Time,
    pub source: Source,
    pub fault: Option<Injected<'a>>,
}

/// A request that the system answered.
#[derive(Clone, Copy)]
pub(super) struct Use<'a> {
    pub operation: &'a Operation,
    pub credential: Key,
    pub is_accepted: bool,
}

/// A backup that succeeded.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub(super) struct Backup<'a> {
    /// Its position among those that succeeded, from 1.
    pub number: usize,
    /// Its start.
    pub from: Time,
    /// Its end.
    pub to: Time,
    /// The files that it changed, with their sizes.
    pub files: &'a [(String, u64)],
}

/// A step of a restore.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct Step<'a> {
    /// Its name.
    pub name: &'a str,
    /// How long it took.
    pub time: Duration,
    /// Why it failed, if it did.
    pub error: Option<&'a str>,
}

pub(super) fn backups(record: &Record) -> impl Iterator<Item = Backup<'_>> {
    let all = record.protection.iter().filter_map(|observation| match observation {
        Observation::Backup { from, to, error: None, files } => Some((*from, *to, files)),
        _ => None,
    });
    all.zip(1..).map(|((from, to, files), number)| Backup { number, from, to, files })
}

/// The last backup that succeeded before a fault.
pub(super) fn latest_backup<'a>(record: &'a Record, fault: &FaultSpan) -> Option<Backup<'a>> {
    let at = fault.injected.as_ref()?.issued;
    backups(record).filter(|backup| backup.to <= at).last()
}

/// Whether a restore may have used an archive that is out of sight, and the last change of the backup folder.
pub(super) fn destruction(record: &Record, id: u32) -> Option<(bool, Option<Time>)> {
    record.protection.iter().find_map(|observation| match observation {
        Observation::Destroyed { fault, has_writes, archived_at, keeps } if *fault == id => {
            Some((*has_writes && (*keeps || archived_at.is_none()), *archived_at))
        }
        Observation::Copied { fault, archived_at } if *fault == id => {
            Some((false, Some(*archived_at)))
        }
        _ => None,
    })
}

/// Whether a restore gave the nodes no data.
pub(super) fn loads_nothing(record: &Record, fault: Injected) -> bool {
    record.protection.contains(&Observation::NothingLoaded { fault: fault.span.id })
}

/// A restore whose backup has nothing that was taken away before the fault, so that nothing could come back. `lives`:
/// when each element or credential was created, and when it was taken away.
pub(super) fn harmless_restore<'a>(
    record: &Record,
    faults: &[Injected<'a>],
    lives: &[(Time, Time)],
) -> Option<Injected<'a>> {
    faults.iter().copied().filter(|fault| fault.is_disaster() || fault.is_copy()).find(|fault| {
        latest_backup(record, fault.span).is_some_and(|backup| {
            !lives
                .iter()
                .any(|(from, to)| *from < backup.from && (backup.to..fault.from).contains(to))
        })
    })
}
