//! Follows each acknowledged write of a set, a log or a list: whether it is still there, and when it went missing.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::time::Duration;

use super::{Injected, last_before};
use crate::data::entries;
use crate::operations::{client_operations, latest_effect, reply};
use firedrill_consistency::legend;
use firedrill_record::history::protection::{Observation, Source};
use firedrill_record::history::run::Run;
use firedrill_record::history::{Call, Key, Message, Operation, Outcome, Reply, Stage, Step, Time};

/// An acknowledged write.
#[derive(Debug, Clone, Copy)]
pub(super) struct Write<'a> {
    pub operation: &'a Operation,
    pub key: Key,
    /// Unique within the key.
    pub item: i64,
    pub acknowledged_at: Time,
}

/// A write that the last read lacks.
#[derive(Debug, Clone, Copy)]
pub(super) struct Missing<'a> {
    pub write: Write<'a>,
    /// The first and the last fault that may have lost it. `None`: it was missing before any fault.
    pub faults: Option<[Injected<'a>; 2]>,
    /// Its acknowledgement or its last sighting, and the end of the first read that shows it to be gone.
    pub vanished: [Time; 2],
}

/// The writes, as the last reads of one source show them.
#[derive(Debug, Default)]
pub(super) struct Writes<'a> {
    pub surviving: Vec<Write<'a>>,
    pub missing: Vec<Missing<'a>>,
    /// The end of each read, with the start of the newest write that it has.
    pub newest: Vec<(Time, Time)>,
    /// For each key whose id has shown the value of another write, the key of that.
    pub replaced: HashMap<Key, Key>,
    /// The keys without a last read.
    pub unread: Vec<Key>,
}

struct Read {
    from: Time,
    to: Time,
    is_whole: bool,
    is_last: bool,
    items: Vec<i64>,
}

fn number(message: &Message) -> i64 {
    (u64::from(message.sender) << 32 | u64::from(message.sequence)).cast_signed()
}

fn written(call: &Call) -> Vec<(Key, i64)> {
    match call {
        Call::Insert { key, element } => vec![(*key, *element)],
        Call::Append { key, message } => vec![(*key, number(message))],
        Call::Txn { steps } => {
            let append = |step: &Step| match step {
                Step::Append { key, value } => Some((*key, *value)),
                Step::Read { .. } => None,
            };
            steps.iter().filter_map(append).collect()
        }
        _ => vec![],
    }
}

/// The items of each key in a reply, and whether these are all.
fn found(call: &Call, reply: &Reply) -> Vec<(Key, bool, Vec<i64>)> {
    match (call, reply) {
        (Call::Elements { key }, Reply::Values(all)) => vec![(*key, true, all.clone())],
        (Call::ReadLog { key, from }, Reply::Messages(all)) => {
            vec![(*key, *from == 0, all.iter().map(number).collect())]
        }
        (Call::Txn { steps }, Reply::Txn(lists)) => {
            let read = |(step, list): (&Step, &Option<Vec<i64>>)| match step {
                Step::Read { key } => Some((*key, true, list.clone()?)),
                Step::Append { .. } => None,
            };
            steps.iter().zip(lists).filter_map(read).collect()
        }
        _ => vec![],
    }
}

/// The elements that a removal has taken, or may have.
pub(super) fn removed(run: &Run) -> HashSet<(Key, i64)> {
    let all = run.protection.iter().filter_map(|observation| match observation {
        Observation::Removal { outcome: Outcome::Fail(_), .. } => None,
        Observation::Removal { key, element, .. } => Some((*key, *element)),
        _ => None,
    });
    all.collect()
}

/// Follows the writes to the end of the run, or with `copy`, those before that fault into its copy.
pub(super) fn follow<'a>(
    run: &'a Run,
    faults: &[Injected<'a>],
    copy: Option<Injected<'a>>,
) -> Writes<'a> {
    let removed = removed(run);
    let mut keys = BTreeMap::<Key, (Vec<Write>, Vec<Read>)>::new();
    let mut reads = vec![];
    // The final reads are repeated when the entries have caught up.
    let finals =
        run.record.operations.iter().filter(|o| o.stage == Stage::Final && o.outcome.is_ok());
    let latest: HashMap<_, _> = finals.map(|o| (legend::key(&o.call), o.id)).collect();
    for operation in client_operations(&run.record) {
        let (Some(reply), acknowledged_at) = (reply(operation), latest_effect(operation)) else {
            continue;
        };
        let is_early = copy.is_none_or(|copy| acknowledged_at < copy.from);
        let items = written(&operation.call).into_iter();
        for (key, item) in items.filter(|item| is_early && !removed.contains(item)) {
            keys.entry(key).or_default().0.push(Write { operation, key, item, acknowledged_at });
        }
        let read = (operation.invoked, acknowledged_at, &operation.call, reply);
        let is_last = operation.stage == Stage::Final
            && (run.geography.entries.is_empty()
                || latest.get(&legend::key(&operation.call)) == Some(&operation.id));
        reads.extend(copy.is_none().then_some((is_last, read)));
    }
    let own = copy.map_or(Source::System, |copy| Source::Copy(copy.span.id));
    reads.extend(run.protection.iter().filter_map(|observation| match observation {
        Observation::Read { source, from, to, call, reply } if *source == own => {
            Some((copy.is_some(), (*from, *to, call, reply)))
        }
        Observation::Read { source: Source::Replica(_), from, to, call, reply }
            if copy.is_none() =>
        {
            Some((true, (*from, *to, call, reply)))
        }
        _ => None,
    }));
    if copy.is_none() {
        let at_entries = entries::last_reads(run);
        reads.extend(
            at_entries
                .filter_map(|o| Some((true, (o.invoked, latest_effect(o), &o.call, reply(o)?)))),
        );
    }
    reads.sort_by_key(|(_, (from, ..))| *from);
    for (is_last, (from, to, call, reply)) in reads {
        for (key, is_whole, items) in found(call, reply) {
            let read = Read { from, to, is_whole, is_last: is_last && is_whole, items };
            keys.entry(key).or_default().1.push(read);
        }
    }
    let mut all = Writes::default();
    for (key, (writes, reads)) in keys.into_iter().filter(|(_, (writes, _))| !writes.is_empty()) {
        let Some(last) = reads.iter().rfind(|read| read.is_last) else {
            all.unread.push(key);
            continue;
        };
        if run.reads_by_id() {
            let mut items = reads.iter().flat_map(|read| &read.items);
            let other = items.find_map(|item| Key::try_from(-item).ok().filter(|other| *other > 0));
            if let Some(other) = other {
                all.replaced.insert(key, other);
            }
        }
        // A write is missing if any node answers without it.
        let answers =
            reads.iter().filter(|read| read.is_last).map(|read| read.items.iter().collect());
        let present: HashSet<&i64> = answers.reduce(|a: HashSet<_>, b| &a & &b).unwrap_or_default();
        let starts: HashMap<i64, Time> =
            writes.iter().map(|w| (w.item, w.operation.invoked)).collect();
        let newest =
            |read: &Read| read.items.iter().filter_map(|item| starts.get(item)).max().copied();
        let newest: Vec<_> = reads.iter().map(newest).collect();
        all.newest
            .extend(reads.iter().zip(&newest).filter_map(|(read, at)| Some((read.to, (*at)?))));
        let (surviving, missing): (Vec<_>, Vec<_>) =
            writes.into_iter().partition(|write| present.contains(&write.item));
        all.surviving.extend(surviving);
        let items = reads.iter().flat_map(|read| read.items.iter().map(|item| (*item, read.from)));
        let seen: HashMap<i64, Time> = items.filter(|(item, _)| !present.contains(item)).collect();
        all.missing.extend(missing.into_iter().map(|write| {
            let seen_at = seen.get(&write.item).copied().unwrap_or_default();
            let seen_at = seen_at.max(write.acknowledged_at);
            let mut later =
                reads.iter().zip(&newest).skip(reads.partition_point(|read| read.from <= seen_at));
            // Without a newer write and without a fault since, the answer may only be old.
            let shows_loss = |(read, newest): &(&Read, &Option<Time>)| {
                let is_between = |fault: &Injected| fault.from <= read.to && fault.to >= seen_at;
                read.is_whole
                    && (**newest > Some(write.acknowledged_at) || faults.iter().any(is_between))
            };
            let missed_at = later.find(shows_loss).map_or(last.to, |(read, _)| read.to);
            let faults = copy.map(|copy| [copy; 2]).or_else(|| causes(faults, seen_at, missed_at));
            Missing { write, faults, vanished: [seen_at, missed_at.max(seen_at)] }
        }));
    }
    all
}

/// A failover can lose writes shortly after its heal, so without an active fault, the one before is the cause.
fn causes<'a>(
    faults: &[Injected<'a>],
    seen_at: Time,
    missed_at: Time,
) -> Option<[Injected<'a>; 2]> {
    let last = last_before(faults, missed_at)?;
    // A write that exists during one fault, and is gone after a disaster, is a loss of that disaster.
    // Nodes still answer between the start of an injection and its effect.
    let has_disaster =
        faults.iter().any(|f| f.is_disaster() && f.from <= missed_at && f.to >= seen_at);
    let effective =
        |f: &Injected| f.span.injected.as_ref().map_or(f.from, |change| change.effective);
    let is_active = |f: &Injected| {
        seen_at <= if has_disaster && !f.is_disaster() { effective(f) } else { f.to }
    };
    let is_cause = |f: &&Injected| !f.is_copy() && f.from <= missed_at && is_active(f);
    Some([faults.iter().find(is_cause).copied().unwrap_or(last), last])
}

/// How old the newest write of a copy was when its restore ended, if that write came after the start of the restore.
pub(super) fn age_of_newer_copy(run: &Run, copy: Injected) -> Option<Duration> {
    let mut items = HashSet::new();
    let mut ended = copy.from;
    for observation in &run.protection {
        match observation {
            Observation::Read { source: Source::Copy(id), call, reply, .. }
                if *id == copy.span.id =>
            {
                items.extend(
                    found(call, reply)
                        .into_iter()
                        .flat_map(|(key, _, all)| all.into_iter().map(move |item| (key, item))),
                );
            }
            Observation::RestoreStep { fault, name, from, .. }
                if *fault == copy.span.id && name == "start" =>
            {
                ended = *from
            }
            _ => {}
        }
    }
    let later = client_operations(&run.record).filter(|operation| operation.invoked > copy.from);
    let restored =
        later.filter(|operation| written(&operation.call).iter().any(|item| items.contains(item)));
    Some(ended.since(restored.map(|operation| operation.invoked).max()?))
}

/// How many items each node of an application has at the end.
pub(super) fn items_by_node(run: &Run) -> BTreeMap<&str, usize> {
    let mut all = BTreeMap::new();
    for observation in &run.protection {
        if let Observation::Read { source: Source::Replica(node), call, reply, .. } = observation {
            let counts = found(call, reply).into_iter().map(|(.., items)| items.len());
            *all.entry(node.as_str()).or_default() += counts.sum::<usize>();
        }
    }
    all
}
