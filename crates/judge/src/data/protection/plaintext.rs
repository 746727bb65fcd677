//! The drill's own values are not in clear text. Finding none proves no encryption, so a pass says what was examined.

use std::collections::{BTreeMap, BTreeSet};

use super::{facts, text};
use crate::claims::claim::Claim;
use crate::{Code, Measurement};
use firedrill_record::history::Record;
use firedrill_record::history::protection::{Observation, Place};

/// No protocol replicates a write in fewer bytes.
const WRITE_SIZE_MIN: u64 = 8;

pub(super) fn check(record: &Record, places: &[Place]) -> Measurement {
    let mut examined: BTreeMap<Place, u64> = places.iter().map(|place| (*place, 0)).collect();
    let mut all_found = BTreeSet::new();
    let mut all_skipped = BTreeSet::new();
    for observation in &record.protection {
        let Observation::Scan { place, bytes, found, skipped } = observation else { continue };
        let Some(total) = examined.get_mut(place) else { continue };
        *total += bytes;
        all_found.extend(found.iter().map(|name| (*place, name.as_str())));
        all_skipped.extend(skipped.iter().map(|name| (*place, name.as_str())));
    }
    let writes =
        record.operations.iter().filter(|o| !o.call.is_read() && o.outcome.is_ok()).count();
    let links = examined
        .get(&Place::Links)
        .copied()
        .filter(|bytes| *bytes < WRITE_SIZE_MIN * writes as u64);
    let empty = examined.iter().find(|(_, bytes)| **bytes == 0);
    let is_interrupted =
        |observation: &Observation| matches!(observation, Observation::BackupInterrupted { .. });
    let is_cut = places.contains(&Place::Backups) && record.protection.iter().any(is_interrupted);
    let measured = match (all_skipped.first(), empty) {
        _ if !all_found.is_empty() => {
            Measurement::new(Code::PlaintextFound, text::plaintext(&all_found))
        }
        _ if writes == 0 => Measurement::new(Code::NoSuccess, text::NO_WRITE),
        _ if is_cut && facts::backups(record).next().is_none() => {
            Measurement::new(Code::NotExamined, text::NO_BACKUP)
        }
        (Some((place, why)), _) => Measurement::new(Code::NotExamined, text::skipped(*place, why)),
        (_, Some((place, _))) => {
            Measurement::new(Code::NotExamined, text::nothing_examined(*place))
        }
        _ => match links {
            Some(bytes) => Measurement::new(Code::NotExamined, text::little_traffic(bytes, writes)),
            None => Measurement::new(
                Claim::violations(all_found.len()).judge(Code::PlaintextFound),
                text::no_plaintext(&examined),
            ),
        },
    };
    let measured = measured
        .with_evidence(text::places(&all_found))
        .with_evidence(is_cut.then(|| text::INTERRUPTED.to_string()));
    examined.iter().fold(measured, |measured, (place, bytes)| {
        measured.with_figure(format!("{place}_examined_bytes"), *bytes as f64)
    })
}
