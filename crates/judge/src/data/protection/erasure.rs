//! Erased data stays erased: no read that begins later than the limit after an acknowledged removal sees the element.

use std::collections::{BTreeMap, HashMap, HashSet};

use super::facts::{self, Sighting};
use super::{Injected, have_ceased, injected, last_before, text, writes};
use crate::claims::claim::Claim;
use crate::operations::reply;
use crate::{Code, Measurement};
use firedrill_record::history::protection::{Observation, Source};
use firedrill_record::history::{Call, Key, Outcome, Record, Reply, Time};
use firedrill_text::quantity::Span;

/// A read of a set.
struct Read<'a> {
    source: Source,
    from: Time,
    key: Key,
    elements: &'a [i64],
}

fn reads(record: &Record) -> Vec<Read<'_>> {
    let of_clients = record.operations.iter().filter_map(|o| {
        let (&Call::Elements { key }, Reply::Values(elements)) = (&o.call, reply(o)?) else {
            return None;
        };
        let node = o.node.clone();
        Some(Read {
            source: node.map_or(Source::System, Source::Replica),
            from: o.invoked,
            key,
            elements,
        })
    });
    let others = record.protection.iter().filter_map(|observation| match observation {
        Observation::ErasureRead { source, from, key, found: elements }
        | Observation::Read {
            source,
            from,
            call: Call::Elements { key },
            reply: Reply::Values(elements),
            ..
        } => Some(Read { source: source.clone(), from: *from, key: *key, elements }),
        _ => None,
    });
    let mut all: Vec<Read> = of_clients.chain(others).collect();
    all.sort_by_key(|read| read.from);
    all
}

/// The removals of a run.
struct Removals<'a> {
    /// The first acknowledged removal of each element, by key and element.
    erased: BTreeMap<(Key, i64), Time>,
    /// The start and the error of each removal that was not acknowledged.
    failures: Vec<(Time, &'a str)>,
}

fn removals(record: &Record) -> Removals<'_> {
    let mut erased = BTreeMap::new();
    let mut failures = vec![];
    for observation in &record.protection {
        match observation {
            Observation::Removal { key, element, to, outcome: Outcome::Ok(_), .. } => {
                erased.entry((*key, *element)).or_insert(*to);
            }
            Observation::Removal {
                from,
                outcome: Outcome::Fail(why) | Outcome::Unknown(why),
                ..
            } => failures.push((*from, &**why)),
            _ => {}
        }
    }
    Removals { erased, failures }
}

pub(super) fn check(record: &Record, within: Span) -> Measurement {
    let clock = record.clock();
    let faults = injected(record);
    let reads = reads(record);
    let removals = removals(record);
    let erased_count = removals.erased.len();
    let sightings = sightings(&faults, &reads, &removals, within);
    let measured = if let Some(first) = sightings.first() {
        let summary = text::erased_found(clock, first, sightings.len(), erased_count, within);
        Measurement::new(Code::ErasedDataFound, summary)
            .about(format!("k{}", first.key))
            .during(first.fault.map(|fault| fault.span))
            .with_evidence(
                sightings.iter().skip(1).take(10).map(|seen| text::sighting(clock, seen)),
            )
    } else if let Some(doubt) = find_doubt(record, &faults, &reads, &removals, within) {
        doubt
    } else {
        Measurement::new(
            Claim::violations(sightings.len()).judge(Code::ErasedDataFound),
            text::erased(erased_count, removals.failures.len(), within),
        )
    };
    measured
        .with_figure("erased_elements", erased_count as f64)
        .with_figure("erased_elements_found", sightings.len() as f64)
}

/// The fault that restored the copy from which a read is. `None`: the read is from the system.
fn copy_of<'a>(faults: &[Injected<'a>], read: &Read) -> Option<Injected<'a>> {
    faults.iter().copied().find(|fault| read.source == Source::Copy(fault.span.id))
}

/// For each erased element, the first read that saw it too late. Sorted by time.
fn sightings<'a>(
    faults: &[Injected<'a>],
    reads: &[Read],
    removals: &Removals,
    within: Span,
) -> Vec<Sighting<'a>> {
    let mut by_element = BTreeMap::new();
    for read in reads {
        let Read { key, from: seen_at, .. } = *read;
        let copy = copy_of(faults, read);
        for &element in read.elements {
            let Some(&erased_at) = removals.erased.get(&(key, element)) else { continue };
            // A copy cannot know of a removal after its restore has begun.
            if seen_at > erased_at + within.0 && copy.is_none_or(|copy| erased_at < copy.from) {
                let source = read.source.clone();
                let fault = copy.or(last_before(faults, seen_at));
                let sighting = Sighting { key, element, erased_at, seen_at, source, fault };
                by_element.entry((key, element)).or_insert(sighting);
            }
        }
    }
    let mut all: Vec<Sighting> = by_element.into_values().collect();
    all.sort_by_key(|sighting| sighting.seen_at);
    all
}

/// Why the reads prove nothing, although they saw no erased element.
fn find_doubt(
    record: &Record,
    faults: &[Injected],
    reads: &[Read],
    Removals { erased, failures }: &Removals,
    within: Span,
) -> Option<Measurement> {
    let last_error = failures.last().map(|(_, why)| *why);
    if erased.is_empty() {
        return Some(Measurement::new(Code::NoSuccess, text::no_removal(last_error)));
    }
    let last_reads = LastReads::of(faults, reads);
    for (&(key, _), &erased_at) in erased {
        if !last_reads.has_read_after(None, key, erased_at + within.0) {
            return Some(Measurement::new(Code::NotReadAtEnd, text::erasure_unread(key)));
        }
    }
    if let Some(fault) = faults.iter().find(|one| !is_tested(**one, erased, &last_reads, within)) {
        let summary = text::untested(text::REMOVAL, *fault);
        return Some(Measurement::new(Code::TooShort, summary).during(Some(fault.span)));
    }
    if has_altered_element(record, reads) {
        return Some(Measurement::new(Code::TooUncertain, text::ALTERED));
    }
    if has_empty_restore(record, faults) {
        return Some(Measurement::new(Code::NoSuccess, text::EMPTY_RESTORE));
    }
    if have_ceased(faults, erased.values().copied(), failures.iter().map(|(at, _)| *at)) {
        return Some(Measurement::new(Code::NoSuccess, text::ceased(text::REMOVAL, last_error)));
    }
    let fault = facts::harmless_restore(record, faults, &lives(record, erased))?;
    Some(Measurement::new(Code::TooShort, text::harmless_restore(text::REMOVAL, fault)))
}

/// The start of the last read of each key: in the system (`None`), and in the copy of each fault, by its id.
struct LastReads(HashMap<(Option<u32>, Key), Time>);

impl LastReads {
    /// `reads` must be sorted by their starts.
    fn of(faults: &[Injected], reads: &[Read]) -> LastReads {
        let mut starts = HashMap::new();
        for read in reads {
            let copy = copy_of(faults, read).map(|copy| copy.span.id);
            starts.insert((copy, read.key), read.from);
        }
        LastReads(starts)
    }

    fn has_read_after(&self, copy: Option<u32>, key: Key, after: Time) -> bool {
        self.0.get(&(copy, key)).is_some_and(|at| *at > after)
    }
}

/// Whether elements were erased before a fault, and each of their keys was read after its heal, or in its copy.
fn is_tested(
    fault: Injected,
    erased: &BTreeMap<(Key, i64), Time>,
    last_reads: &LastReads,
    within: Span,
) -> bool {
    let mut earlier = erased.iter().filter(|(_, at)| **at < fault.from).peekable();
    if earlier.peek().is_none() {
        return false;
    }
    earlier.all(|(&(key, _), &erased_at)| {
        if fault.is_copy() {
            last_reads.has_read_after(Some(fault.span.id), key, erased_at + within.0)
        } else {
            last_reads.has_read_after(None, key, fault.to)
        }
    })
}

/// When each erased element was inserted, and when it was erased.
fn lives(record: &Record, erased: &BTreeMap<(Key, i64), Time>) -> Vec<(Time, Time)> {
    record
        .operations
        .iter()
        .filter_map(|operation| {
            let Call::Insert { key, element } = operation.call else { return None };
            Some((operation.returned?, *erased.get(&(key, element))?))
        })
        .collect()
}

/// Whether a read has an element that was never inserted into its set. It may be an erased one in another form.
fn has_altered_element(record: &Record, reads: &[Read]) -> bool {
    let inserted = record.operations.iter().filter_map(|operation| match operation.call {
        Call::Insert { key, element } => Some((key, element)),
        _ => None,
    });
    let inserted: HashSet<_> = inserted.collect();
    reads
        .iter()
        .any(|read| read.elements.iter().any(|element| !inserted.contains(&(read.key, *element))))
}

/// Whether no element has outlasted a disaster, so that none could have come back.
fn has_empty_restore(record: &Record, faults: &[Injected]) -> bool {
    faults.iter().rfind(|fault| fault.is_disaster()).is_some_and(|disaster| {
        writes::follow(record, faults, None)
            .surviving
            .iter()
            .all(|write| write.acknowledged_at > disaster.from)
    })
}
