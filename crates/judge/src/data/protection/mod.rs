//! The checks of a disaster recovery plan: lost data, erased data, revoked access, and clear text.
//!
//! | module | content |
//! |---|---|
//! | [`restores`] | the cases of backups and restores, and what other checks must know of them |
//! | `writes` | which acknowledged writes are missing, and which fault lost them |
//! | `remains` | the erased elements that are still in data and backups |
//! | `data_loss`, `erasure`, `revocation`, `plaintext` | one check each |

mod data_loss;
mod erasure;
mod facts;
mod failback;
mod plaintext;
mod remains;
pub mod restores;
mod revocation;
#[cfg(test)]
pub(crate) mod tests;
mod text;
mod writes;

use std::collections::HashMap;

use schemars::JsonSchema;
use serde::Deserialize;

use crate::Measurement;
pub(crate) use data_loss::proposal;
use firedrill_record::history::protection::Place;
use firedrill_record::history::{FaultKind, FaultSpan, Record, Time};
use firedrill_text::quantity::Span;

/// The parameters of `data-loss`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct DataLoss {
    /// The longest time from the oldest missing write to the fault.
    pub at_most: Span,
    /// The scenario's `backup.every`.
    #[serde(skip)]
    pub backup_interval: Option<Span>,
}

/// The parameters of `revocation`, and of `erasure` after they have been read.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Deadline {
    /// How long after its acknowledgement the change must be in effect everywhere.
    pub within: Span,
    /// Where `erasure` also searches for erased elements.
    #[serde(skip)]
    pub places: Vec<Place>,
}

/// The parameters of `erasure`.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Erasure {
    /// How long after its acknowledgement a removal must be in effect everywhere.
    within: Span,
    /// Where to search for erased elements, too: `data` and `backups`. Default: only the API is asked.
    #[serde(default, rename = "in")]
    places: Vec<ErasurePlace>,
}

/// A place in which erased elements may remain.
#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum ErasurePlace {
    /// The nodes' data folders or volumes, at the end.
    Data,
    /// The files of each backup.
    Backups,
}

pub(crate) fn read_erasure<'de, D: serde::Deserializer<'de>>(
    deserializer: D,
) -> Result<Deadline, D::Error> {
    let Erasure { within, places } = Erasure::deserialize(deserializer)?;
    let convert = |place| match place {
        ErasurePlace::Data => Place::Data,
        ErasurePlace::Backups => Place::Backups,
    };
    Ok(Deadline { within, places: places.into_iter().map(convert).collect() })
}

/// The parameters of `no-plaintext`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct NoPlaintext {
    /// Where to search: `links`, `data`, `backups` and `logs`.
    #[serde(rename = "in")]
    pub places: Vec<Place>,
}

impl DataLoss {
    pub(crate) fn measure(&self, record: &Record) -> Measurement {
        data_loss::check(record, self)
    }
}

impl Deadline {
    pub(crate) fn measure_erasure(&self, record: &Record) -> Measurement {
        remains::add(record, self, erasure::check(record, self.within))
    }

    pub(crate) fn measure_revocation(&self, record: &Record) -> Measurement {
        revocation::check(record, self.within)
    }
}

impl NoPlaintext {
    pub(crate) fn measure(&self, record: &Record) -> Measurement {
        plaintext::check(record, &self.places)
    }
}

/// A fault that was injected.
#[derive(Debug, Clone, Copy)]
struct Injected<'a> {
    span: &'a FaultSpan,
    /// The start of its injection.
    from: Time,
    /// The end of its heal.
    to: Time,
}

impl Injected<'_> {
    fn is_disaster(self) -> bool {
        self.span.kind() == FaultKind::Disaster
    }

    fn is_copy(self) -> bool {
        self.span.kind() == FaultKind::RestoreCopy
    }
}

/// An acknowledged write that is missing at the end.
pub(crate) struct LostWrite {
    pub acknowledged_at: Time,
    /// It has vanished between these times.
    pub vanished: [Time; 2],
}

/// The writes that a set, a log or a list has lost, and when those were acknowledged that it has kept. With `fault`,
/// only that one's losses count. Otherwise those of disasters count only if there are no others.
pub(crate) fn lost_writes(record: &Record, fault: Option<u32>) -> (Vec<LostWrite>, Vec<Time>) {
    let writes::Writes { surviving, mut missing, mut newest, replaced, .. } =
        writes::follow(record, &injected(record), None);
    let acknowledged: HashMap<_, _> = surviving
        .iter()
        .chain(missing.iter().map(|one| &one.write))
        .map(|write| (write.key, write.acknowledged_at))
        .collect();
    if let Some(id) = fault {
        missing.retain(|one| may_be_lost_by(one, id));
    } else if !missing.iter().all(is_lost_in_disaster) {
        missing.retain(|one| !is_lost_in_disaster(one));
    }
    // Keep only the reads that show a newer write than all earlier reads, so that both of their times ascend.
    newest.sort_unstable();
    newest.dedup_by(|(_, written_at), (_, newest_so_far)| *written_at <= *newest_so_far);

    let mut lost = vec![];
    for writes::Missing { write, vanished, .. } in missing {
        let [from, mut to] = vanished;
        let acknowledged_at = write.acknowledged_at;
        // A write that no read has shown may wait in a queue, until a newer one has passed it.
        let was_never_seen = from == acknowledged_at;
        let first_newer = newest.partition_point(|(_, written_at)| *written_at <= acknowledged_at);
        if was_never_seen && let Some(&(passed_at, _)) = newest.get(first_newer) {
            to = to.max(passed_at);
        }
        // The write was gone when another write got its id.
        if let Some(other) = replaced.get(&write.key)
            && let Some(&reused_at) = acknowledged.get(other)
            && reused_at > from
        {
            to = to.min(reused_at);
        }
        lost.push(LostWrite { acknowledged_at, vanished: [from, to] });
    }
    (lost, surviving.iter().map(|write| write.acknowledged_at).collect())
}

/// Whether the fault with this ID is the first or the last one that may have lost a write.
fn may_be_lost_by(missing: &writes::Missing, id: u32) -> bool {
    missing.faults.is_some_and(|[first, last]| first.span.id == id || last.span.id == id)
}

/// Whether the first fault that may have lost a write is a disaster.
fn is_lost_in_disaster(missing: &writes::Missing) -> bool {
    missing.faults.is_some_and(|[first, _]| first.is_disaster())
}

/// The injected faults, in the order of their injections.
fn injected(record: &Record) -> Vec<Injected<'_>> {
    let all = record.faults.iter().filter_map(|span| {
        let to = span.healed.as_ref().map_or(Time(u64::MAX), |change| change.effective);
        Some(Injected { span, from: span.injected.as_ref()?.issued, to })
    });
    let mut all: Vec<_> = all.collect();
    all.sort_by_key(|fault| fault.from);
    all
}

/// The last fault that changed the system and began before this time.
fn last_before<'a>(faults: &[Injected<'a>], at: Time) -> Option<Injected<'a>> {
    faults.iter().copied().rfind(|fault| fault.from <= at && !fault.is_copy())
}

/// Whether changes have failed repeatedly after the last heal, and none has succeeded since. The arguments are their
/// times.
fn have_ceased(
    faults: &[Injected],
    mut succeeded: impl Iterator<Item = Time>,
    failed: impl Iterator<Item = Time>,
) -> bool {
    let healed = faults.iter().map(|fault| fault.to).max().unwrap_or_default();
    failed.filter(|at| *at > healed).nth(1).is_some() && !succeeded.any(|at| at > healed)
}
