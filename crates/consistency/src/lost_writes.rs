//! Data loss: the number of acknowledged writes that reads no longer find, and the age of the oldest.
//!
//! For sets, queues, logs and list-append, the check looks for each acknowledged write in the final reads. For
//! registers every read counts, see [`registers`]. The total of a counter does not show which additions are missing,
//! so the number of lost writes is a range. The same applies to queues, because a dequeue of unknown outcome may have
//! taken an element. The age of a lost write is the time from its acknowledgement to the read that misses it.
//! While the final reads still gain values, a missing write may be in a [`backlog`].

mod partitions;
mod registers;
#[cfg(test)]
mod tests;
mod text;

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::time::Duration;

use super::operations::{NEVER, client_operations, latest_effect, may_take_effect, reply};
use super::{Check, Code, Finding, backlog, describe, legend, log, queue};
use firedrill_record::history::{Call, Key, Operation, Record, Reply, Stage, Step};

/// Compares the number of lost writes with the limit.
#[derive(Debug)]
pub struct LostWrites(pub u64);

/// The losses that the reads show.
#[derive(Default)]
struct Loss<'a> {
    /// Writes that are certainly lost, each with the read that misses it.
    lost: Vec<(&'a Operation, &'a Operation)>,
    /// The minimum and maximum number of other lost writes that cannot be identified.
    unidentified: (usize, usize),
    /// The reads that miss them.
    reads: Vec<&'a Operation>,
    /// Objects that were written but not covered by a final read.
    unread: Vec<Key>,
    acknowledged: usize,
    /// The number of acknowledged writes that some read found or missed. `None`: all of them.
    observed_writes: Option<usize>,
}

impl Check for LostWrites {
    fn name(&self) -> &'static str {
        "lost-writes"
    }

    fn check(&self, record: &Record) -> Finding {
        let loss = match record.header.workload.model.as_str() {
            "register" => registers::loss(record),
            "counter" => counters(record),
            "set" => sets(record),
            "queue" => queues(record),
            "log" => logs(record),
            "list-append" => lists(record),
            other => return Finding::new(Code::ModelUnsupported, text::unsupported(other)),
        };
        self.judge(record, loss)
    }
}

impl LostWrites {
    fn judge(&self, record: &Record, mut loss: Loss) -> Finding {
        loss.lost.sort_by_key(|(o, _)| (latest_effect(o), o.id));
        let oldest = loss.oldest().map_or(0.0, |(age, ..)| age.as_secs_f64() * 1e3);
        let min_lost = loss.lost.len() + loss.unidentified.0;
        let max_lost = loss.lost.len() + loss.unidentified.1;
        let max = self.0;
        if min_lost as u64 > max && backlog::is_draining(record) {
            return Finding::new(
                Code::QueueNotDrained,
                text::draining(min_lost, loss.acknowledged, max),
            )
            .with_figure("lost_writes", 0.0)
            .with_figure("lost_writes_at_most", max_lost as f64)
            .with_figure("acknowledged_writes", loss.acknowledged as f64);
        }
        let summary = text::summary(&loss, max) + &text::waited(record, min_lost as u64 > max);
        let model = record.header.workload.model.as_str();
        let unread_fault =
            (model == "register").then(|| registers::first_unread_fault(record)).flatten();
        let finding = if min_lost as u64 > max {
            Finding::new(Code::LostWrite, summary)
        } else if loss.acknowledged == 0 {
            Finding::new(Code::NoSuccess, text::NONE_ACKNOWLEDGED)
        } else if let Some(key) = loss.unread.first() {
            Finding::new(Code::NotReadAtEnd, text::unread(*key, loss.unread.len()))
                .about(format!("k{key}"))
        } else if loss.observed_writes == Some(0) {
            Finding::new(Code::OverwrittenUnread, text::overwritten(loss.acknowledged))
        } else if let Some(fault) = unread_fault {
            Finding::new(Code::OverwrittenUnread, text::unread_fault(fault))
        } else if max_lost as u64 > max {
            let remedy = (model == "counter").then(|| text::COUNTER_REMEDY.into());
            Finding::new(Code::TooUncertain, summary).with_evidence(remedy)
        } else {
            Finding::pass(summary)
        };
        let mut listed: Vec<&Operation> = vec![];
        if min_lost > 0 {
            listed.extend(loss.lost.iter().map(|(o, _)| *o).take(20));
            listed.extend(loss.reads.iter().copied().take(4));
        }
        let unidentified = (loss.unidentified.0 > 0).then(|| text::UNIDENTIFIED.to_string());
        let oldest_lost = if finding.code == Code::LostWrite { loss.oldest() } else { None };
        let during = oldest_lost.and_then(|(_, o, _)| {
            describe::overlapping(record, latest_effect(o), latest_effect(o))
        });
        let key = oldest_lost.and_then(|(_, o, _)| legend::key(&o.call));
        let object = finding.object.clone().or(key.map(|key| format!("k{key}")));
        Finding { object, ..finding }
            .during(during)
            .with_evidence(unidentified)
            .with_operations(record, listed)
            .with_figure("lost_writes", min_lost as f64)
            .with_figure("lost_writes_at_most", max_lost as f64)
            .with_figure("oldest_lost_ms", oldest)
            .with_figure("acknowledged_writes", loss.acknowledged as f64)
            .with_figure("judged_writes", loss.observed_writes.unwrap_or(loss.acknowledged) as f64)
    }
}

impl<'a> Loss<'a> {
    /// Returns the lost write with the greatest age: the age, the write, and the read that misses it.
    fn oldest(&self) -> Option<(Duration, &'a Operation, &'a Operation)> {
        let aged =
            self.lost.iter().map(|(o, read)| (read.invoked.since(latest_effect(o)), *o, *read));
        aged.max_by_key(|(age, o, _)| (*age, Reverse(o.id)))
    }
}

/// Returns the last successful final read of each object.
fn last_reads(record: &Record) -> HashMap<Key, &Operation> {
    let finals = record.operations.iter().filter(|o| o.stage == Stage::Final && o.outcome.is_ok());
    let mut last = HashMap::new();
    for o in finals {
        match &o.call {
            Call::Read { key } | Call::Total { key } | Call::Elements { key } => {
                last.insert(*key, o);
            }
            _ => {}
        }
    }
    last
}

impl<'a> Loss<'a> {
    fn add(&mut self, read: &'a Operation, lost: Vec<&'a Operation>) {
        if !lost.is_empty() {
            self.reads.push(read);
        }
        self.lost.extend(lost.into_iter().map(|o| (o, read)));
    }
}

fn counters(record: &Record) -> Loss<'_> {
    let mut adds: BTreeMap<Key, Vec<(&Operation, i64)>> = BTreeMap::new();
    for o in client_operations(record).filter(|o| may_take_effect(o)) {
        if let Call::Add { key, delta } = o.call {
            adds.entry(key).or_default().push((o, delta));
        }
    }
    let reads = last_reads(record);
    let mut loss = Loss::default();
    for (key, adds) in &adds {
        let deltas = |acked: bool| {
            let matching = adds.iter().filter(move |(o, _)| o.outcome.is_ok() == acked);
            matching.map(|(_, delta)| *delta).collect::<Vec<i64>>()
        };
        let acked = deltas(true);
        loss.acknowledged += acked.len();
        let Some(read) = reads.get(key) else {
            loss.unread.push(*key);
            continue;
        };
        let total = if let Some(Reply::Value(v)) = reply(read) { v.unwrap_or(0) } else { 0 };
        let (min_lost, max_lost) = missing_additions(&acked, &deltas(false), total);
        if min_lost > 0 {
            loss.reads.push(read);
        }
        loss.unidentified.0 += min_lost;
        loss.unidentified.1 += max_lost;
    }
    loss
}

/// Returns the minimum and maximum number of acknowledged additions missing from a total. Each addition of unknown
/// outcome may or may not be included.
fn missing_additions(acked: &[i64], unknown: &[i64], total: i64) -> (usize, usize) {
    let mut sorted: Vec<i128> = acked.iter().copied().map(i128::from).collect();
    sorted.sort_unstable();
    let negative = &sorted[..sorted.partition_point(|delta| *delta < 0)];
    let positive = &sorted[sorted.partition_point(|delta| *delta <= 0)..];

    // The sum of the lost additions lies between these bounds.
    let missing = sorted.iter().sum::<i128>() - i128::from(total);
    let low = missing + unknown.iter().map(|delta| i128::from(*delta).min(0)).sum::<i128>();
    let high = missing + unknown.iter().map(|delta| i128::from(*delta).max(0)).sum::<i128>();

    // The fewest are lost if they are the largest ones.
    let mut min_lost = 0;
    let mut lost_sum = 0_i128;
    for delta in positive.iter().rev() {
        if lost_sum >= low {
            break;
        }
        lost_sum += *delta;
        min_lost += 1;
    }

    // The most are lost if they are the smallest ones. If nothing has to be missing, do not assume lost additions that
    // cancel each other out.
    let candidates = if low > 0 { sorted.as_slice() } else { positive };
    // The sums fall, then rise, so the last one within the limit has the most additions.
    let max_additions = running_sums(candidates.iter())
        .iter()
        .rposition(|sum| *sum <= high)
        .map_or(0, |last| last + 1);
    // A total that may be too high may lack subtractions.
    let max_subtractions =
        running_sums(negative.iter().rev()).iter().take_while(|sum| **sum >= low).count();
    (min_lost, max_additions.max(max_subtractions).max(min_lost))
}

/// Returns the first delta, the sum of the first two, and so on.
fn running_sums<'a>(deltas: impl Iterator<Item = &'a i128>) -> Vec<i128> {
    let mut sums = vec![];
    let mut sum = 0_i128;
    for delta in deltas {
        sum += *delta;
        sums.push(sum);
    }
    sums
}

fn sets(record: &Record) -> Loss<'_> {
    let reads = last_reads(record);
    let final_values: HashMap<Key, HashSet<i64>> = reads
        .iter()
        .filter_map(|(key, o)| match reply(o) {
            Some(Reply::Values(values)) => Some((*key, values.iter().copied().collect())),
            _ => None,
        })
        .collect();
    let mut lost: BTreeMap<Key, Vec<&Operation>> = BTreeMap::new();
    let mut loss = Loss::default();
    for o in client_operations(record).filter(|o| o.outcome.is_ok()) {
        let Call::Insert { key, element } = o.call else { continue };
        loss.acknowledged += 1;
        let missing_writes = lost.entry(key).or_default();
        if final_values.get(&key).is_some_and(|final_values| !final_values.contains(&element)) {
            missing_writes.push(o);
        }
    }
    for (key, missing_writes) in lost {
        match reads.get(&key) {
            Some(read) => loss.add(read, missing_writes),
            None => loss.unread.push(key),
        }
    }
    loss
}

fn queues(record: &Record) -> Loss<'_> {
    let mut loss = Loss::default();
    let enqueued = |o: &&Operation| matches!(o.call, Call::Enqueue { .. }) && o.outcome.is_ok();
    loss.acknowledged = client_operations(record).filter(enqueued).count();
    for (key, queue) in queue::group_by_key(record) {
        let missing = queue.missing();
        let missing_writes = missing.enqueues.len() - missing.excused;
        match missing.drained {
            Some(empty) if missing.excused == 0 => loss.add(empty, missing.enqueues),
            // It is unknown which elements the dequeues of unknown outcome took.
            Some(empty) => {
                loss.unidentified.0 += missing_writes;
                loss.unidentified.1 += missing.enqueues.len();
                if missing_writes > 0 {
                    loss.reads.push(empty);
                }
            }
            None if missing_writes > 0 => loss.unread.push(key),
            None => {}
        }
    }
    loss
}

fn logs(record: &Record) -> Loss<'_> {
    let mut loss = Loss::default();
    let sent = |o: &&Operation| matches!(o.call, Call::Append { .. }) && o.outcome.is_ok();
    loss.acknowledged = client_operations(record).filter(sent).count();
    for (key, log) in log::group_by_key(record) {
        let (lost, _) = log.missing();
        if !log.is_read_at_end() {
            loss.unread.push(key);
        }
        for [append, read] in lost {
            loss.add(read, vec![append]);
        }
    }
    loss.reads.dedup_by_key(|o| o.id);
    loss
}

fn lists(record: &Record) -> Loss<'_> {
    let mut final_values: HashMap<Key, (&Operation, HashSet<i64>)> = HashMap::new();
    let finals = record.operations.iter().filter(|o| o.stage == Stage::Final);
    for o in finals {
        let (Call::Txn { steps }, Some(Reply::Txn(answers))) = (&o.call, reply(o)) else {
            continue;
        };
        for (step, answer) in steps.iter().zip(answers) {
            if let (Step::Read { key }, Some(values)) = (step, answer) {
                final_values.insert(*key, (o, values.iter().copied().collect()));
            }
        }
    }
    let mut loss = Loss::default();
    let mut unread = HashSet::new();
    for o in client_operations(record).filter(|o| o.outcome.is_ok() && latest_effect(o) < NEVER) {
        let Call::Txn { steps } = &o.call else { continue };
        let mut missed_by = None;
        let mut appends = 0;
        for step in steps {
            let Step::Append { key, value } = step else { continue };
            appends += 1;
            match final_values.get(key) {
                None if unread.insert(*key) => loss.unread.push(*key),
                Some((read, values)) if !values.contains(value) => missed_by = Some(*read),
                _ => {}
            }
        }
        loss.acknowledged += usize::from(appends > 0);
        if let Some(read) = missed_by {
            loss.add(read, vec![o]);
        }
    }
    loss
}
