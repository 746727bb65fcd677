//! The sentences about searches of links, data, backups and logs.

use std::collections::{BTreeMap, BTreeSet};

use super::{size, time};
use crate::describe::count;
use firedrill_record::history::protection::Place;
use firedrill_record::history::{Key, LoadClock, Time};

pub fn plaintext(found: &BTreeSet<(Place, &str)>) -> String {
    let mut first: Vec<_> = found.iter().collect();
    first.dedup_by_key(|(place, _)| *place);
    let first: Vec<_> = first.iter().map(|(place, name)| format!("{place} ({name})")).collect();
    format!("the drill's values are in clear text in {}", first.join(", "))
}

pub fn places(found: &BTreeSet<(Place, &str)>) -> Vec<String> {
    if found.len() <= 1 {
        return vec![];
    }
    found.iter().map(|(place, name)| format!("{place}: {name}")).take(40).collect()
}

pub fn skipped(place: Place, why: &str) -> String {
    format!("not all {place} could be examined: {why}")
}

pub fn nothing_examined(place: Place) -> String {
    format!("there was nothing to examine in {place}")
}

pub fn no_plaintext(examined: &BTreeMap<Place, u64>) -> String {
    let all: Vec<_> =
        examined.iter().map(|(place, bytes)| format!("{} of {place}", size(*bytes))).collect();
    format!(
        "found none of the drill's values in {}; this does not prove encryption: firedrill sees \
         only common encodings, gzip and zstd, and not whether disks are encrypted",
        all.join(", ")
    )
}

/// Follows the summary of a pass.
pub fn erased_from(places: &BTreeSet<Place>) -> String {
    let names: Vec<_> = places.iter().map(Place::to_string).collect();
    match names.len() {
        0 => {
            "; only the API was asked, so storage and backups may still have them, as after a soft \
              delete: `in: [data, backups]` searches those"
                .into()
        }
        _ => {
            let later = places
                .contains(&Place::Backups)
                .then_some(" (of backups, those that began after the limit count)");
            format!(
                "; none was found in the {}{}",
                names.join(" or the "),
                later.unwrap_or_default()
            )
        }
    }
}

pub fn remain(
    clock: LoadClock,
    place: Place,
    (key, element): (Key, i64),
    file: &str,
    erased_at: Time,
    from: Time,
) -> String {
    let later = time(from.since(erased_at));
    let when = if place == Place::Backups { "of a backup that began " } else { "" };
    format!(
        "element {element} of k{key}, erased at {erased_at}, was in {file} {when}{later} later",
        erased_at = clock.at(erased_at)
    )
}

pub fn remains(place: Place, found: usize, all: usize, first: &str) -> String {
    format!("{found} of {} still in the {place}: {first}", count(all, "erased element"))
}

pub fn blind(place: Place, seen: u64, expected: usize) -> String {
    format!(
        "the search of the {place} found only {seen} of {} that still exist, so it could miss \
         erased ones: the files are elsewhere, incremental, encrypted, or compressed in a way \
         that firedrill cannot read",
        count(expected, "element")
    )
}

pub fn not_searched(place: Place) -> String {
    match place {
        Place::Backups => {
            "no complete backup began later than `within` after a removal; set `backup.every`, \
                           or let the drill run longer"
                .into()
        }
        _ => format!("the {place} was not searched later than `within` after a removal"),
    }
}

pub fn little_traffic(bytes: u64, writes: usize) -> String {
    format!(
        "{} on the links are too few for {}: do the nodes replicate, through their \
         `{{address.PORT}}`?",
        size(bytes),
        count(writes, "write")
    )
}
