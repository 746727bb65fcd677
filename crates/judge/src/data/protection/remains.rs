//! Erased elements are gone from the data at the end, and from each backup that began after their time limit.
//!
//! Invariant: finding none counts only if the same search has found nearly all elements that still exist.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use super::{Deadline, injected, text, writes};
use crate::{Code, Measurement};
use firedrill_record::history::protection::{Observation, Place};
use firedrill_record::history::{Key, Outcome, Record, Time};

/// The share of the existing elements that a search must find. If it misses more, it may also miss an erased one. A few
/// are split by the limits of pages.
const VISIBLE_MIN: f64 = 0.9;
/// Newer elements may not have reached a file yet.
const WRITE_DELAY: Duration = Duration::from_secs(1);

/// Adds the searches of storage to the measurement about the API.
pub(super) fn add(record: &Record, check: &Deadline, of_api: Measurement) -> Measurement {
    let mut erased: HashMap<(Key, i64), Time> = HashMap::new();
    for observation in &record.protection {
        if let Observation::Removal { key, element, to, outcome: Outcome::Ok(_), .. } = observation
        {
            erased.entry((*key, *element)).or_insert(*to);
        }
    }
    let places: BTreeSet<_> = check.places.iter().copied().collect();
    let of_storage =
        places.iter().filter_map(|place| judge(record, *place, &erased, check.within.0));
    let mut all: Vec<_> = [of_api].into_iter().chain(of_storage).collect();
    let figures: Vec<_> = all.iter().flat_map(|measured| measured.figures.clone()).collect();
    all.sort_by_key(|measured| std::cmp::Reverse(measured.evaluation.rank()));
    let mut worst = all.remove(0);
    worst.figures.extend(figures);
    if worst.evaluation.is_met() {
        worst.summary += &text::erased_from(&places);
    }
    let others = all.into_iter().filter(|other| !other.evaluation.is_met());
    worst.with_evidence(others.map(|other| other.summary))
}

/// Returns why a place does not pass.
fn judge(
    record: &Record,
    place: Place,
    erased: &HashMap<(Key, i64), Time>,
    within: Duration,
) -> Option<Measurement> {
    let existing = writes::follow(record, &injected(record), None).surviving;
    let mut found = BTreeSet::new();
    let mut first = None;
    let mut unread = None;
    let mut blind = None;
    let mut is_tested = false;
    for observation in &record.protection {
        let Observation::Remains { place: searched, from, removed, others, skipped } = observation
        else {
            continue;
        };
        let is_due = |erased_at: &Time| *erased_at + within < *from;
        if *searched != place || !erased.values().any(is_due) {
            continue;
        }
        for (key, element, file) in removed {
            if let Some(at) = erased.get(&(*key, *element)).filter(|at| is_due(at)) {
                found.insert((*key, *element));
                first.get_or_insert_with(|| {
                    text::remain(record.clock(), place, (*key, *element), file, *at, *from)
                });
            }
        }
        let expected =
            existing.iter().filter(|write| write.acknowledged_at + WRITE_DELAY < *from).count();
        let sees = *others > 0 && *others as f64 >= VISIBLE_MIN * expected as f64;
        // The first of several backups has all files, also if the later ones are incremental.
        is_tested = sees || is_tested && place == Place::Data;
        blind = Some((*others, expected));
        unread = unread.or(skipped.first());
    }
    let measured = match (first, unread, blind) {
        (Some(first), ..) => Measurement::new(
            Code::ErasedDataFound,
            text::remains(place, found.len(), erased.len(), &first),
        ),
        (_, Some(why), _) => Measurement::new(Code::NotExamined, text::skipped(place, why)),
        _ if is_tested => return None,
        (.., Some((seen, expected))) => {
            Measurement::new(Code::NotExamined, text::blind(place, seen, expected))
        }
        _ => Measurement::new(Code::TooShort, text::not_searched(place)),
    };
    Some(measured.with_figure(format!("erased_elements_in_{place}"), found.len() as f64))
}
