//! Erased data stays erased: no read that begins later than the limit after an acknowledged removal sees the element.

use std::collections::{BTreeMap, HashMap, HashSet};

use super::facts::{self, Sighting};
use super::{Injected, have_ceased, injected, last_before, text, writes};
use crate::claims::claim::Claim;
use crate::operations::reply;
use crate::{Code, Measurement};
use firedrill_record::history::protection::{Observation, Source};
use firedrill_record::history::run::Run;
use firedrill_record::history::{Call, Key, Outcome, Reply, Time};
use firedrill_record::quantity::Span;

/// A read of a set.
struct Read<'a> {
    source: Source,
    from: Time,
    key: Key,
    elements: &'a [i64],
}

fn reads(run: &Run) -> Vec<Read<'_>> {
    let of_clients = run.record.operations.iter().filter_map(|o| {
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
    let others = run.protection.iter().filter_map(|observation| match observation {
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

pub(super) fn check(run: &Run, within: Span) -> Measurement {
    let faults = injected(&run.record);
    let reads = reads(run);
    let mut erased = BTreeMap::new();
    let mut failures = vec![];
    for observation in &run.protection {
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
    let failure = failures.last().map(|(_, why)| *why);
    let is_altered = has_altered_element(run, &reads);
    let mut sightings = BTreeMap::new();
    let mut last_reads = HashMap::new();
    for Read { source, from, key, elements } in reads {
        let copy = faults.iter().copied().find(|fault| source == Source::Copy(fault.span.id));
        for &element in elements {
            let Some(&erased_at) = erased.get(&(key, element)) else { continue };
            // A copy cannot know of a removal after its restore has begun.
            if from > erased_at + within.0 && copy.is_none_or(|copy| erased_at < copy.from) {
                let source = source.clone();
                let fault = copy.or(last_before(&faults, from));
                let sighting = Sighting { key, element, erased_at, seen_at: from, source, fault };
                sightings.entry((key, element)).or_insert(sighting);
            }
        }
        last_reads.insert((copy.map(|copy| copy.span.id), key), from);
    }
    let mut sightings: Vec<Sighting> = sightings.into_values().collect();
    sightings.sort_by_key(|sighting| sighting.seen_at);
    let is_read =
        |copy, key, after: Time| last_reads.get(&(copy, key)).is_some_and(|at| *at > after);
    let unread = erased.iter().find(|((key, _), at)| !is_read(None, *key, **at + within.0));
    let is_tested = |fault: &&Injected| {
        let mut earlier = erased.iter().filter(|(_, at)| **at < fault.from).peekable();
        if fault.is_copy() {
            earlier.peek().is_some()
                && earlier.all(|((key, _), at)| is_read(Some(fault.span.id), *key, *at + within.0))
        } else {
            earlier.peek().is_some() && earlier.all(|((key, _), _)| is_read(None, *key, fault.to))
        }
    };
    let lives = run.record.operations.iter().filter_map(|operation| {
        let Call::Insert { key, element } = operation.call else { return None };
        Some((operation.returned?, *erased.get(&(key, element))?))
    });
    let measured = match (sightings.first(), unread, faults.iter().find(|fault| !is_tested(fault)))
    {
        (Some(first), ..) => Measurement::new(
            Code::ErasedDataFound,
            text::erased_found(first, sightings.len(), erased.len(), within),
        )
        .about(format!("k{}", first.key))
        .during(first.fault.map(|fault| fault.span))
        .with_evidence(sightings.iter().skip(1).take(10).map(text::sighting)),
        _ if erased.is_empty() => Measurement::new(Code::NoSuccess, text::no_removal(failure)),
        (_, Some(((key, _), _)), _) => {
            Measurement::new(Code::NotReadAtEnd, text::erasure_unread(*key))
        }
        (.., Some(fault)) => {
            Measurement::new(Code::TooShort, text::untested(text::REMOVAL, *fault))
                .during(Some(fault.span))
        }
        _ if is_altered => Measurement::new(Code::TooUncertain, text::ALTERED),
        _ if has_empty_restore(run, &faults) => {
            Measurement::new(Code::NoSuccess, text::EMPTY_RESTORE)
        }
        _ if have_ceased(&faults, erased.values().copied(), failures.iter().map(|(at, _)| *at)) => {
            Measurement::new(Code::NoSuccess, text::ceased(text::REMOVAL, failure))
        }
        _ => match facts::harmless_restore(run, &faults, &lives.collect::<Vec<_>>()) {
            Some(fault) => {
                Measurement::new(Code::TooShort, text::harmless_restore(text::REMOVAL, fault))
            }
            None => Measurement::new(
                Claim::violations(sightings.len()).judge(Code::ErasedDataFound),
                text::erased(erased.len(), failures.len(), within),
            ),
        },
    };
    measured
        .with_figure("erased_elements", erased.len() as f64)
        .with_figure("erased_elements_found", sightings.len() as f64)
}

/// Whether a read has an element that was never inserted into its set. It may be an erased one in another form.
fn has_altered_element(run: &Run, reads: &[Read]) -> bool {
    let inserted = run.record.operations.iter().filter_map(|operation| match operation.call {
        Call::Insert { key, element } => Some((key, element)),
        _ => None,
    });
    let inserted: HashSet<_> = inserted.collect();
    reads
        .iter()
        .any(|read| read.elements.iter().any(|element| !inserted.contains(&(read.key, *element))))
}

/// Whether no element has outlasted a disaster, so that none could have come back.
fn has_empty_restore(run: &Run, faults: &[Injected]) -> bool {
    faults.iter().rfind(|fault| fault.is_disaster()).is_some_and(|disaster| {
        writes::follow(run, faults, None)
            .surviving
            .iter()
            .all(|write| write.acknowledged_at > disaster.from)
    })
}
