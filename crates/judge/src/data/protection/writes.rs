//! Follows each acknowledged write of a set, a log or a list, and each message: whether it is still there, and when
//! it went missing.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::time::Duration;

use super::{Injected, last_before};
use crate::data::entries;
use crate::operations::{NEVER, client_operations, latest_effect, reply};
use firedrill_consistency::legend;
use firedrill_record::history::protection::{Observation, Source};
use firedrill_record::history::{
    Call, Key, Message, Operation, Outcome, Record, Reply, Stage, Step, Time,
};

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
    /// Whether the writes are messages to subscribers.
    pub are_messages: bool,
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
pub(super) fn removed(record: &Record) -> HashSet<(Key, i64)> {
    let all = record.protection.iter().filter_map(|observation| match observation {
        Observation::Removal { outcome: Outcome::Fail(_), .. } => None,
        Observation::Removal { key, element, .. } => Some((*key, *element)),
        _ => None,
    });
    all.collect()
}

/// Follows the writes to the end of the run, or with `copy`, those before that fault into its copy.
pub(super) fn follow<'a>(
    record: &'a Record,
    faults: &[Injected<'a>],
    copy: Option<Injected<'a>>,
) -> Writes<'a> {
    let answers = match copy {
        Some(copy) => answers_of_copy(record, copy),
        None => answers_of_system(record),
    };
    let mut reads_of_keys = reads_by_key(answers);
    let mut all = Writes::default();
    for (key, writes) in writes_by_key(record, copy) {
        let reads = reads_of_keys.remove(&key).unwrap_or_default();
        let Some(last_read) = reads.iter().rfind(|read| read.is_last) else {
            all.unread.push(key);
            continue;
        };
        if record.reads_by_id()
            && let Some(other) = replacing_key(&reads)
        {
            all.replaced.insert(key, other);
        }
        let newest = newest_writes(&reads, &writes);
        for (read, written_at) in reads.iter().zip(&newest) {
            if let Some(written_at) = written_at {
                all.newest.push((read.to, *written_at));
            }
        }

        let present = present_items(&reads);
        let sightings = last_sightings(&reads, &present);
        for write in writes {
            if present.contains(&write.item) {
                all.surviving.push(write);
                continue;
            }
            let last_sighting = sightings.get(&write.item).copied().unwrap_or_default();
            let seen_at = last_sighting.max(write.acknowledged_at);
            let missed_at =
                first_miss(&reads, &newest, faults, &write, seen_at).unwrap_or(last_read.to);
            let suspects = match copy {
                Some(copy) => Some([copy, copy]),
                None => causes(faults, seen_at, missed_at),
            };
            let vanished = [seen_at, missed_at.max(seen_at)];
            all.missing.push(Missing { write, faults: suspects, vanished });
        }
    }
    all
}

/// Splits the messages of a run into the `lost` ones and the others. No read shows when a message went missing. So any
/// fault may be the cause that began within `limit`, or before a later message of the channel survived.
pub(super) fn follow_messages<'a>(
    record: &'a Record,
    faults: &[Injected<'a>],
    lost: &foldhash::HashSet<(Key, Message)>,
    limit: Duration,
) -> Writes<'a> {
    let mut all = Writes { are_messages: true, ..Writes::default() };
    for mut channel in writes_by_key(record, None).into_values() {
        channel.sort_by_key(|write| write.acknowledged_at);
        let mut next_survivor = NEVER;
        for write in channel.into_iter().rev() {
            let Call::Append { key, message } = write.operation.call else { continue };
            if !lost.contains(&(key, message)) {
                next_survivor = write.acknowledged_at;
                all.surviving.push(write);
                continue;
            }
            let seen_at = write.acknowledged_at;
            let missed_at = next_survivor.max(seen_at + limit);
            let suspects = causes(faults, seen_at, missed_at);
            all.missing.push(Missing { write, faults: suspects, vanished: [seen_at, missed_at] });
        }
    }
    all.missing.sort_by_key(|missing| missing.write.acknowledged_at);
    all
}

/// The acknowledged writes that no removal may have undone. With `copy`, only those before that fault.
fn writes_by_key<'a>(record: &'a Record, copy: Option<Injected>) -> BTreeMap<Key, Vec<Write<'a>>> {
    let removed = removed(record);
    let mut by_key = BTreeMap::<Key, Vec<Write>>::new();
    for operation in client_operations(record) {
        let acknowledged_at = latest_effect(operation);
        if reply(operation).is_none() || copy.is_some_and(|copy| acknowledged_at >= copy.from) {
            continue;
        }
        for (key, item) in written(&operation.call) {
            if !removed.contains(&(key, item)) {
                let write = Write { operation, key, item, acknowledged_at };
                by_key.entry(key).or_default().push(write);
            }
        }
    }
    by_key
}

/// A call with its reply, which may show the items of several keys.
struct Answer<'a> {
    from: Time,
    to: Time,
    call: &'a Call,
    reply: &'a Reply,
    /// Whether it shows the state at the end.
    is_last: bool,
}

impl<'a> Answer<'a> {
    /// `None`: the operation has no reply.
    fn of(operation: &'a Operation, is_last: bool) -> Option<Answer<'a>> {
        Some(Answer {
            from: operation.invoked,
            to: latest_effect(operation),
            call: &operation.call,
            reply: reply(operation)?,
            is_last,
        })
    }
}

/// The answers of the copy that a fault restored.
fn answers_of_copy<'a>(record: &'a Record, copy: Injected) -> Vec<Answer<'a>> {
    let mut answers = vec![];
    for observation in &record.protection {
        if let Observation::Read { source, from, to, call, reply } = observation
            && *source == Source::Copy(copy.span.id)
        {
            answers.push(Answer { from: *from, to: *to, call, reply, is_last: true });
        }
    }
    answers
}

/// The answers of the system, of its replicas and of its entries.
fn answers_of_system(record: &Record) -> Vec<Answer<'_>> {
    // The final reads are repeated when the entries have caught up.
    let latest_final_reads: HashMap<_, _> = record
        .operations
        .iter()
        .filter(|operation| operation.stage == Stage::Final && operation.outcome.is_ok())
        .map(|operation| (legend::key(&operation.call), operation.id))
        .collect();
    let mut answers = vec![];
    for operation in client_operations(record) {
        let is_last = operation.stage == Stage::Final
            && (record.geography.entries.is_empty()
                || latest_final_reads.get(&legend::key(&operation.call)) == Some(&operation.id));
        answers.extend(Answer::of(operation, is_last));
    }
    for observation in &record.protection {
        let Observation::Read { source, from, to, call, reply } = observation else { continue };
        let is_last = match source {
            Source::System => false,
            Source::Replica(_) => true,
            _ => continue,
        };
        answers.push(Answer { from: *from, to: *to, call, reply, is_last });
    }
    answers.extend(entries::last_reads(record).filter_map(|operation| Answer::of(operation, true)));
    answers
}

/// The reads of each key, in the order of their starts.
fn reads_by_key(mut answers: Vec<Answer>) -> HashMap<Key, Vec<Read>> {
    answers.sort_by_key(|answer| answer.from);
    let mut by_key = HashMap::<Key, Vec<Read>>::new();
    for Answer { from, to, call, reply, is_last } in answers {
        for (key, is_whole, items) in found(call, reply) {
            let read = Read { from, to, is_whole, is_last: is_last && is_whole, items };
            by_key.entry(key).or_default().push(read);
        }
    }
    by_key
}

/// The first other key whose value these reads by id have shown. Such a read has that key as a negative item.
fn replacing_key(reads: &[Read]) -> Option<Key> {
    reads
        .iter()
        .flat_map(|read| &read.items)
        .filter_map(|item| Key::try_from(-item).ok())
        .find(|other| *other > 0)
}

/// For each read, the start of the newest of these writes that it has.
fn newest_writes(reads: &[Read], writes: &[Write]) -> Vec<Option<Time>> {
    let starts: HashMap<i64, Time> =
        writes.iter().map(|write| (write.item, write.operation.invoked)).collect();
    reads
        .iter()
        .map(|read| read.items.iter().filter_map(|item| starts.get(item)).max().copied())
        .collect()
}

/// The items that all last reads have. A write is missing if any node answers without it.
fn present_items(reads: &[Read]) -> HashSet<i64> {
    reads
        .iter()
        .filter(|read| read.is_last)
        .map(|read| read.items.iter().copied().collect::<HashSet<i64>>())
        .reduce(|common, items| &common & &items)
        .unwrap_or_default()
}

/// For each item that is not `present` at the end, the start of the last read that has it.
fn last_sightings(reads: &[Read], present: &HashSet<i64>) -> HashMap<i64, Time> {
    let mut sightings = HashMap::new();
    for read in reads {
        for item in &read.items {
            if !present.contains(item) {
                sightings.insert(*item, read.from);
            }
        }
    }
    sightings
}

/// The end of the first read after `seen_at` that shows a write to be gone. `newest`: see [`newest_writes`].
fn first_miss(
    reads: &[Read],
    newest: &[Option<Time>],
    faults: &[Injected],
    write: &Write,
    seen_at: Time,
) -> Option<Time> {
    let first_later = reads.partition_point(|read| read.from <= seen_at);
    for (read, written_at) in reads[first_later..].iter().zip(&newest[first_later..]) {
        if !read.is_whole {
            continue;
        }
        // Without a newer write and without a fault since, the answer may only be old.
        let has_newer_write = written_at.is_some_and(|at| at > write.acknowledged_at);
        let is_between = |fault: &Injected| fault.from <= read.to && fault.to >= seen_at;
        if has_newer_write || faults.iter().any(is_between) {
            return Some(read.to);
        }
    }
    None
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
pub(super) fn age_of_newer_copy(record: &Record, copy: Injected) -> Option<Duration> {
    let mut items = HashSet::new();
    let mut ended = copy.from;
    for observation in &record.protection {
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
    let later = client_operations(record).filter(|operation| operation.invoked > copy.from);
    let restored =
        later.filter(|operation| written(&operation.call).iter().any(|item| items.contains(item)));
    Some(ended.since(restored.map(|operation| operation.invoked).max()?))
}

/// How many items each node of an application has at the end.
pub(super) fn items_by_node(record: &Record) -> BTreeMap<&str, usize> {
    let mut all = BTreeMap::new();
    for observation in &record.protection {
        if let Observation::Read { source: Source::Replica(node), call, reply, .. } = observation {
            let counts = found(call, reply).into_iter().map(|(.., items)| items.len());
            *all.entry(node.as_str()).or_default() += counts.sum::<usize>();
        }
    }
    all
}
