//! Message logs: no acknowledged message is lost, duplicated or reordered, and all readers agree (after Jepsen's
//! `kafka` workload).
//!
//! Acknowledgements and reads say which message is at an offset. A read returns everything from its offset to the end
//! of the log.
//!
//! - *Disagreement*: two messages at the same offset.
//! - *Lost*: acknowledged, but missing from the last read that started after the acknowledgement and covers its
//!   offset.
//! - *Missed*: missing from such a read, but found by a later one.
//! - *Duplicated*: the same message at two offsets.
//! - *Phantom*: read, but never sent.
//! - *Reordered*: placed before an earlier message of the same sender, or before a message that was acknowledged
//!   before this one was sent.
//!
//! If the offsets are ids with gaps, [`gaps`] compares the order instead of the offsets.

mod gaps;
mod text;

use std::collections::{BTreeMap, HashMap};

use super::operations::{NEVER, client_operations, latest_effect, may_take_effect, reply};
use super::{Check, Code, Finding, Names, describe};
use firedrill_record::history::{Call, Key, Message, Operation, Record, Reply, Time};

pub use gaps::with_positions;
pub use text::unread;

/// Checks all logs of a record.
#[derive(Debug)]
pub struct Log;

/// The appends and reads of one log.
#[derive(Default)]
pub struct LogHistory<'a> {
    appends: HashMap<Message, (&'a Operation, Option<u64>)>,
    reads: Vec<(&'a Operation, u64, &'a [Message])>,
    has_gaps: bool,
}

/// The maximum number of violations shown with their operations.
const MAX_VIOLATIONS: usize = 8;

/// A violation of a log.
#[derive(Clone, Copy)]
enum Violation<'a> {
    /// The number of messages that were acknowledged and lost.
    Lost(usize),
    /// The number of messages that a later read missed.
    Missed(usize),
    /// There are two messages at this offset.
    Disagreement(u64),
    /// The message is at both offsets; `all`: how many messages are duplicated.
    Duplicated { message: Message, offsets: [u64; 2], all: usize },
    /// The message is twice in one read.
    Repeated(Message),
    /// Two reads have the message at different places in the order.
    Moved(Message),
    /// The message was not acknowledged, but read, and is missing later.
    Vanished(Message),
    /// The message was read but not sent before. `sent`: its append, which failed or came later.
    Phantom { message: Message, sent: Option<&'a Operation> },
    /// The first of these messages of a sender was sent after the second, but is before it in the log.
    Reordered { sender: u32, sequences: [u32; 2] },
    /// A message precedes one that was acknowledged before it was sent.
    Overtaken,
}

/// A violation, and the operations that show it.
type ViolationWithOperations<'a> = (Violation<'a>, Vec<&'a Operation>);

/// Groups the operations by log. Reads are sorted by time of invocation.
pub fn group_by_key(record: &Record) -> BTreeMap<Key, LogHistory<'_>> {
    let mut logs: BTreeMap<Key, LogHistory> = BTreeMap::new();
    for o in client_operations(record) {
        match (&o.call, reply(o)) {
            (Call::Append { key, message }, answer) => {
                let offset = if let Some(Reply::Offset(at)) = answer { Some(*at) } else { None };
                logs.entry(*key).or_default().appends.insert(*message, (o, offset));
            }
            (Call::ReadLog { key, from }, Some(Reply::Messages(messages))) => {
                logs.entry(*key).or_default().reads.push((o, *from, messages));
            }
            _ => {}
        }
    }
    for log in logs.values_mut() {
        log.reads.sort_by_key(|(o, ..)| (o.invoked, o.id));
    }
    let has_gaps = gaps::has_gaps(record, &logs);
    logs.values_mut().for_each(|log| log.has_gaps = has_gaps);
    logs
}

impl<'a> LogHistory<'a> {
    /// Returns the appends of the lost messages and of the missed messages, each with a read that should contain the
    /// message.
    pub fn missing(&self) -> (Vec<[&'a Operation; 2]>, Vec<[&'a Operation; 2]>) {
        let index: Vec<HashMap<Message, usize>> = self
            .reads
            .iter()
            .map(|(.., ms)| ms.iter().enumerate().map(|(i, m)| (*m, i)).collect())
            .collect();
        let mut lost = vec![];
        let mut missed = vec![];
        let mut appends: Vec<_> =
            self.appends.iter().filter(|(_, a)| a.0.outcome.is_ok()).collect();
        appends.sort_by_key(|(m, a)| (latest_effect(a.0), **m));
        for (message, (append, offset)) in appends {
            let first_later =
                self.reads.partition_point(|(o, ..)| o.invoked <= latest_effect(append));
            let covers = |i: &usize| self.reads[*i].1 <= offset.unwrap_or(0);
            let mut absent: Option<(usize, bool)> = None;
            for i in (first_later..self.reads.len()).filter(covers) {
                if index[i].contains_key(message) {
                    absent = absent.map(|(i, _)| (i, true));
                } else {
                    absent = Some((i, false));
                }
            }
            let Some((i, reappeared)) = absent else { continue };
            if reappeared { &mut missed } else { &mut lost }.push([*append, self.reads[i].0]);
        }
        (lost, missed)
    }

    /// Whether a read started after the last acknowledgement. With gaps, it must be one of the whole log.
    pub fn is_read_at_end(&self) -> bool {
        let acked = self.appends.values().filter(|(o, _)| o.outcome.is_ok());
        let last = acked.map(|(o, _)| latest_effect(o)).max().unwrap_or(Time::ZERO);
        let mut reads = self.reads.iter().filter(|(_, from, _)| !self.has_gaps || *from == 0);
        self.appends.is_empty() || reads.any(|(o, ..)| o.invoked > last)
    }

    /// Returns each distinct pair of an offset and a message, with the first operation that reported it.
    fn claims(&self) -> Vec<(u64, Message, &'a Operation)> {
        let acks = self.appends.iter().filter_map(|(m, (o, at))| at.map(|at| (at, *m, *o)));
        let mut all: Vec<_> = acks.collect();
        for (read, from, messages) in &self.reads {
            let at = |i: usize| from.saturating_add(i as u64);
            all.extend(messages.iter().enumerate().map(|(i, m)| (at(i), *m, *read)));
        }
        all.sort_unstable_by_key(|(at, m, o)| (*at, *m, latest_effect(o), o.id));
        all.dedup_by_key(|(at, m, _)| (*at, *m));
        all
    }

    fn violations(&self) -> Vec<ViolationWithOperations<'a>> {
        if self.has_gaps {
            return self.violations_with_gaps();
        }
        let claims = self.claims();
        let mut found = vec![];
        if let Some(pair) = claims.windows(2).find(|p| p[0].0 == p[1].0) {
            found.push((Violation::Disagreement(pair[0].0), vec![pair[0].2, pair[1].2]));
        }
        let mut place: HashMap<Message, (u64, &Operation)> = HashMap::new();
        let mut duplicate = None;
        let mut n = 0;
        for (at, message, o) in &claims {
            if let Some((first, other)) = place.insert(*message, (*at, o)) {
                duplicate = duplicate.or(Some((*message, [first, *at], vec![other, *o])));
                n += 1;
            }
        }
        found.extend(duplicate.map(|(message, offsets, operations)| {
            (Violation::Duplicated { message, offsets, all: n }, operations)
        }));
        found.extend(claims.iter().find_map(|(_, m, o)| self.phantom(*m, o)));
        found.extend(self.reordered(&claims));
        found
    }

    fn phantom(&self, m: Message, seen: &'a Operation) -> Option<ViolationWithOperations<'a>> {
        let sent = self.appends.get(&m).map(|(o, _)| *o);
        let was_sent = sent.is_some_and(|o| may_take_effect(o) && o.invoked <= latest_effect(seen));
        let violation = Violation::Phantom { message: m, sent };
        (!was_sent).then(|| (violation, sent.into_iter().chain([seen]).collect()))
    }

    fn reordered(
        &self,
        claims: &[(u64, Message, &'a Operation)],
    ) -> Option<ViolationWithOperations<'a>> {
        // Go backwards by offset. A message is out of order if it was sent after the earliest acknowledgement of
        // those behind it.
        let mut newest: HashMap<u32, (u32, &Operation)> = HashMap::new();
        for (_, m, o) in claims {
            let last = newest.entry(m.sender).or_insert((m.sequence, o));
            if m.sequence < last.0 {
                let violation =
                    Violation::Reordered { sender: m.sender, sequences: [last.0, m.sequence] };
                return Some((violation, vec![last.1, o]));
            }
            *last = (m.sequence, o);
        }
        let mut earliest: Option<(Time, &Operation)> = None;
        for (_, m, _) in claims.iter().rev() {
            let Some((append, _)) = self.appends.get(m) else { continue };
            if let Some((_, other)) = earliest.filter(|(acked, _)| *acked < append.invoked) {
                return Some((Violation::Overtaken, vec![other, append]));
            }
            let settled = if append.outcome.is_ok() { latest_effect(append) } else { NEVER };
            if earliest.is_none_or(|(acked, _)| settled < acked) {
                earliest = Some((settled, append));
            }
        }
        None
    }
}

impl Check for Log {
    fn name(&self) -> &'static str {
        "log"
    }

    fn check(&self, record: &Record) -> Finding {
        let logs = group_by_key(record);
        let reads: usize = logs.values().map(|l| l.reads.len()).sum();
        let mut found = vec![];
        let mut lost_messages = 0;
        let mut unread = None;
        for (key, log) in &logs {
            let (lost, missed) = log.missing();
            lost_messages += lost.len();
            unread = unread.or((!log.is_read_at_end()).then_some(*key));
            let first =
                |list: &[[_; 2]], violation| list.first().map(|pair| (violation, pair.to_vec()));
            let lost = first(&lost, Violation::Lost(lost.len()));
            let missed = first(&missed, Violation::Missed(missed.len()));
            let all = lost.into_iter().chain(missed).chain(log.violations());
            found.extend(all.map(|(violation, operations)| (*key, violation, operations)));
        }
        let finding = match (found.first(), unread) {
            (Some((key, violation, _)), _) => {
                let all = found.iter().map(|(key, violation, _)| violation.describe(*key));
                let mut finding =
                    Finding::new(violation.code(), describe::joined(all)).about(format!("k{key}"));
                finding.add_operations(
                    found.iter().take(MAX_VIOLATIONS).flat_map(|b| b.2.iter().copied()),
                );
                finding
            }
            (None, _) if reads == 0 => Finding::new(Code::NoReads, text::NO_READ),
            (None, Some(key)) => {
                Finding::new(Code::NotReadAtEnd, text::unread(key)).about(format!("k{key}"))
            }
            (None, None) => {
                let n: usize = logs.values().map(|l| l.appends.len()).sum();
                Finding::pass(text::complete(n, reads))
            }
        };
        let lines =
            found.into_iter().take(MAX_VIOLATIONS).flat_map(|(key, violation, operations)| {
                std::iter::once(format!("{}:", violation.describe(key)))
                    .chain(describe::operations(record, operations))
            });
        finding.with_evidence(lines).with_figure("lost_messages", lost_messages as f64)
    }
}
