//! Judges the final reads at each entry. Users meet the data of their own entry, so a write that one lacks is lost.

mod text;

use std::collections::{BTreeMap, HashSet};

use crate::claims::measurement::Measurement;
use firedrill_consistency::legend;
use firedrill_record::history::{Key, Operation, Outcome, Record, Reply, Stage};
use firedrill_record::inventory::{EntryPoint, Inventory, Node};

/// The last answer for each key.
type Answers<'a> = BTreeMap<Option<Key>, &'a Operation>;

fn is_at(entry: &EntryPoint, read: &Operation) -> bool {
    read.stage == Stage::Replica
        && read.node.as_ref().is_some_and(|node| entry.servers.contains(node))
}

fn answers(record: &Record, is_selected: impl Fn(&Operation) -> bool) -> Answers<'_> {
    let reads = record.operations.iter().filter(|o| is_selected(o) && o.outcome.is_ok());
    reads.map(|read| (legend::key(&read.call), read)).collect()
}

/// The last answers of all entries.
pub fn last_reads(record: &Record) -> impl Iterator<Item = &Operation> {
    record
        .geography
        .entries
        .iter()
        .flat_map(|entry| answers(record, |o| is_at(entry, o)).into_values())
}

/// The entries that have not answered for each key.
pub fn unread(record: &Record) -> impl Iterator<Item = &EntryPoint> {
    let keys = answers(record, |o| o.stage == Stage::Final).len();
    record
        .geography
        .entries
        .iter()
        .filter(move |entry| answers(record, |o| is_at(entry, o)).len() < keys)
}

/// Applies `measure` to the record. If the data of any entry differs from the final reads, also applies it to the data
/// of each entry that has answered. Returns the first of the worst results.
pub fn measure_losses(
    run: &Record,
    record: &Record,
    measure: impl Fn(&Record) -> Measurement,
) -> Measurement {
    let entries = &run.geography.entries;
    let usual = measure(record);
    if entries.is_empty() {
        return usual;
    }
    let finals = answers(record, |o| o.stage == Stage::Final);
    let answered: Vec<(&EntryPoint, Answers)> = entries
        .iter()
        .map(|entry| (entry, answers(record, |o| is_at(entry, o))))
        .filter(|(_, reads)| !reads.is_empty())
        .collect();
    if answered.iter().all(|(_, reads)| has_same_data(reads, &finals)) {
        return usual.with_evidence(text::same_data(answered.iter().map(|(entry, _)| *entry)));
    }

    let mut results = vec![];
    let mut counts = vec![];
    for (entry, reads) in &answered {
        let result = measure(&seen_from(record, entry, reads));
        counts.push((*entry, lost_writes(&result)));
        results.push(result);
    }
    // Entries may lack different elements of a set, and so more in total than any one of them.
    let entries_with_losses = counts.iter().filter(|(_, count)| *count > 0).count();
    if record.header.workload.model == "set" && entries_with_losses > 1 {
        results.push(measure(&common_elements(record, answered.iter().map(|(_, reads)| reads))));
    }

    let rank = |measured: &Measurement| (measured.evaluation.rank(), lost_writes(measured));
    let mut worst = usual;
    for result in results {
        if rank(&result) > rank(&worst) {
            worst = result;
        }
    }
    if lost_writes(&worst) > 0 {
        worst.summary += &text::places(&counts);
    }
    worst
}

/// Whether the data of any entry differs from the final reads.
pub(super) fn differ(record: &Record) -> bool {
    let finals = answers(record, |o| o.stage == Stage::Final);
    let mut entries = record.geography.entries.iter();
    entries.any(|entry| !has_same_data(&answers(record, |o| is_at(entry, o)), &finals))
}

/// Whether the reads at an entry agree with the final reads, for each key that both have.
fn has_same_data(reads: &Answers, finals: &Answers) -> bool {
    reads.iter().all(|(key, read)| {
        finals.get(key).is_none_or(|other| other.outcome.has_same_data(&read.outcome))
    })
}

fn lost_writes(measured: &Measurement) -> u64 {
    measured.figures.get("lost_writes").map_or(0, |count| *count as u64)
}

/// The record in which the reads at this entry are the final ones.
fn seen_from(record: &Record, entry: &EntryPoint, own: &Answers) -> Record {
    let mut record = record.clone();
    for read in &mut record.operations {
        if read.stage == Stage::Final && own.contains_key(&legend::key(&read.call)) {
            read.stage = Stage::Replica;
        } else if is_at(entry, read) && read.outcome.is_ok() {
            read.stage = Stage::Final;
        }
    }
    record
}

/// The record whose final reads of sets have only the elements that all entries have.
fn common_elements<'a>(record: &Record, entries: impl Iterator<Item = &'a Answers<'a>>) -> Record {
    let mut record = record.clone();
    for own in entries {
        for read in record.operations.iter_mut().filter(|o| o.stage == Stage::Final) {
            let other = own.get(&legend::key(&read.call)).map(|other| &other.outcome);
            if let (Outcome::Ok(Reply::Values(all)), Some(Outcome::Ok(Reply::Values(other)))) =
                (&mut read.outcome, other)
            {
                let other: HashSet<_> = other.iter().collect();
                all.retain(|element| other.contains(element));
            }
        }
    }
    record
}

/// The record whose replicas are the servers at which the client `http` has read. Those without an answer are left
/// out, as long as two remain.
pub fn as_replicas(run: &Record) -> Option<Record> {
    let entries = &run.geography.entries;
    if entries.is_empty() || run.header.workload.client != "http" {
        return None;
    }
    let unread: Vec<_> = unread(run).collect();
    let kept =
        entries.iter().filter(|entry| !unread.contains(entry) || entries.len() < unread.len() + 2);
    let servers = kept.flat_map(|entry| entry.servers.clone());
    let mut record = run.clone();
    record.header.inventory = Inventory::new(
        servers.map(|id| Node { id, zone: String::new(), endpoints: [].into() }).collect(),
    );
    Some(record)
}
