//! Logs whose offsets are ids: they grow, but may have gaps, and all logs may share them.
//!
//! A read returns the messages with an id from its offset, and does not say their ids. So reads must agree with the
//! acknowledged ids, and with the last read of the whole log, only on the order. A read may lack a message that is
//! still being appended, because a database takes an id before it commits.

use std::collections::{BTreeMap, HashMap, HashSet};

use super::{LogHistory, Violation, ViolationWithOperations, group_by_key};
use crate::operations::{latest_effect, may_take_effect};
use firedrill_record::history::{Call, Key, Message, Operation, Outcome, Record, Reply};

/// Whether the offsets of a record are ids, and not positions.
pub(super) fn has_gaps(record: &Record, logs: &BTreeMap<Key, LogHistory>) -> bool {
    match record.header.workload.client.as_str() {
        "http" => true,
        "exec" => logs.values().any(LogHistory::shows_gap),
        // The others count the positions themselves, so a gap is a missing message.
        _ => false,
    }
}

impl<'a> LogHistory<'a> {
    fn offset(&self, message: &Message) -> Option<u64> {
        self.appends.get(message)?.1
    }

    /// The last read from the beginning.
    fn whole_read(&self) -> Option<(&'a Operation, &'a [Message])> {
        self.reads.iter().rev().find(|(_, from, _)| *from == 0).map(|(o, _, all)| (*o, *all))
    }

    /// Whether an offset is higher than the number of messages before it.
    fn shows_gap(&self) -> bool {
        let sent = self.appends.values().filter(|(o, _)| may_take_effect(o)).count() as u64;
        let (_, all) = self.whole_read().unzip();
        let mut places = (0..).zip(all.unwrap_or_default());
        self.appends.values().any(|(_, offset)| *offset >= Some(sent))
            || places.any(|(place, message)| self.offset(message) > Some(place))
    }

    pub(super) fn violations_with_gaps(&self) -> Vec<ViolationWithOperations<'a>> {
        let mut acknowledged: Vec<_> =
            self.appends.iter().filter_map(|(m, (o, at))| Some(((*at)?, *m, *o))).collect();
        acknowledged.sort_unstable_by_key(|(at, message, _)| (*at, *message));
        let same_id = acknowledged.windows(2).find(|pair| pair[0].0 == pair[1].0);
        let same_id = same_id.map(|p| (Violation::Disagreement(p[0].0), vec![p[0].2, p[1].2]));
        let mut read = self.reads.iter().flat_map(|(o, _, all)| all.iter().map(move |m| (*m, *o)));
        let phantom = read.find_map(|(message, o)| self.phantom(message, o));
        let whole = self.whole_read().into_iter();
        let whole: Vec<_> =
            whole.flat_map(|(o, all)| all.iter().map(move |m| (0, *m, o))).collect();
        // A duplicate is out of order, too.
        let order = (self.repeated())
            .or_else(|| self.against_ids())
            .or_else(|| self.against_whole_read())
            .or_else(|| self.reordered(&acknowledged))
            .or_else(|| self.reordered(&whole));
        [same_id, phantom, order].into_iter().flatten().collect()
    }

    fn repeated(&self) -> Option<ViolationWithOperations<'a>> {
        self.reads.iter().find_map(|(read, _, messages)| {
            let mut seen = HashSet::new();
            let message = *messages.iter().find(|message| !seen.insert(**message))?;
            let append = self.appends.get(&message).map(|(o, _)| *o);
            Some((Violation::Repeated(message), append.into_iter().chain([*read]).collect()))
        })
    }

    /// Finds a read whose known ids do not ascend from its offset.
    fn against_ids(&self) -> Option<ViolationWithOperations<'a>> {
        self.reads.iter().find_map(|(read, from, messages)| {
            let mut last = *from;
            let known = messages.iter().filter_map(|message| self.appends.get(message));
            let mut known = known.filter_map(|(append, offset)| Some((*append, (*offset)?)));
            let (append, offset) = known.find(|(_, at)| *at < std::mem::replace(&mut last, *at))?;
            Some((Violation::Disagreement(offset), vec![append, *read]))
        })
    }

    /// Finds a read with another order than the whole read, or with an unacknowledged message that is gone in it.
    fn against_whole_read(&self) -> Option<ViolationWithOperations<'a>> {
        let (whole, all) = self.whole_read()?;
        let places: HashMap<&Message, usize> = all.iter().zip(0..).collect();
        self.reads.iter().find_map(|(read, _, messages)| {
            let mut last = 0;
            let violation = messages.iter().find_map(|message| match places.get(message) {
                Some(place) => (*place < std::mem::replace(&mut last, *place))
                    .then_some(Violation::Moved(*message)),
                None => {
                    let (append, _) = self.appends.get(message)?;
                    let is_gone = !append.outcome.is_ok() && latest_effect(read) < whole.invoked;
                    is_gone.then_some(Violation::Vanished(*message))
                }
            });
            Some((violation?, vec![*read, whole]))
        })
    }
}

/// Returns the record with positions in place of ids, as in the last read of each log. `None`: no log has gaps. The
/// error is the key of a log without such a read.
pub fn with_positions(record: &Record) -> Result<Option<Record>, Key> {
    let logs = group_by_key(record);
    if !logs.values().any(|log| log.has_gaps) {
        return Ok(None);
    }
    let mut positions = BTreeMap::new();
    for (key, log) in &logs {
        let (_, all) = log.whole_read().ok_or(*key)?;
        if !log.is_read_at_end() {
            return Err(*key);
        }
        let places: HashMap<Message, u64> = all.iter().copied().zip(0..).collect();
        let ids = all.iter().zip(0..).filter_map(|(m, place)| Some((log.offset(m)?, place)));
        positions.insert(*key, (places, ids.collect::<BTreeMap<u64, u64>>(), all.len() as u64));
    }
    let mut dense = record.clone();
    for Operation { call, outcome, .. } in &mut dense.operations {
        let (Call::Append { key, .. } | Call::ReadLog { key, .. }) = *call else { continue };
        let Some((places, ids, length)) = positions.get(&key) else { continue };
        match (call, outcome) {
            (Call::Append { message, .. }, Outcome::Ok(reply)) => {
                *reply = places.get(message).map_or(Reply::Done, |place| Reply::Offset(*place));
            }
            (Call::ReadLog { from, .. }, Outcome::Ok(Reply::Messages(read))) if *from > 0 => {
                // Messages with an unknown id may come before the first one with a known id.
                let known = ids.range(*from..).next().map_or(*length, |(_, place)| *place);
                let earliest = ids.range(..*from).next_back().map_or(0, |(_, place)| place + 1);
                let first = read.first().and_then(|message| places.get(message));
                *from = first.map_or(known, |first| known.min(earliest.max(*first)));
            }
            _ => {}
        }
    }
    Ok(Some(dense))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::Log;
    use crate::{Check, Code, Linearizable, Verdict};
    use firedrill_testkit::records::{add, ms, record, unknown};

    /// Appends messages with these ids (0: the outcome is unknown), and then reads from offsets. Returns the code of
    /// `log`, and the verdict of `linearizable`.
    fn judge(client: &str, ids: &[u64], reads: &[(u64, &[u32])]) -> (Code, Verdict) {
        let mut record = record("log");
        record.header.workload.client = client.into();
        let message = |sender| Message { sender, sequence: 0 };
        let appends = (0..).zip(ids).map(|(sender, id)| {
            let outcome = if *id == 0 { unknown() } else { Outcome::Ok(Reply::Offset(*id)) };
            (sender, Call::Append { key: 0, message: message(sender) }, outcome)
        });
        let reads = reads.iter().map(|(from, senders)| {
            let messages = senders.iter().copied().map(message).collect();
            (99, Call::ReadLog { key: 0, from: *from }, Outcome::Ok(Reply::Messages(messages)))
        });
        for (at, (process, call, outcome)) in (1..).zip(appends.chain(reads)) {
            let at = f64::from(at) * 10.0;
            add(&mut record, process, call, ms(at), ms(at + 1.0), outcome);
        }
        (Log.check(&record).code, Linearizable::default().check(&record).verdict)
    }

    #[test]
    fn ids_may_have_gaps() {
        let reads: &[(u64, &[u32])] = &[(6, &[1, 2]), (8, &[2]), (99, &[]), (0, &[0, 1, 2])];
        for client in ["exec", "http"] {
            assert_eq!(judge(client, &[5, 0, 40], reads), (Code::Ok, Verdict::Pass));
        }
        assert_eq!(judge("exec", &[1, 2, 0, 0], &[(0, &[0, 1])]), (Code::Ok, Verdict::Pass));
        assert_eq!(judge("store", &[5, 0, 40], reads).1, Verdict::Fail);
    }

    #[test]
    fn gaps_hide_no_violation() {
        let fails = |ids: &[u64], reads: &[(u64, &[u32])], code| {
            assert_eq!(judge("exec", ids, reads), (code, Verdict::Fail), "{ids:?} {reads:?}");
        };
        fails(&[5, 7, 40], &[(0, &[0, 2])], Code::LostWrite);
        fails(&[5, 7, 40], &[(6, &[2]), (0, &[0, 1, 2])], Code::StaleRead);
        fails(&[5, 7, 40], &[(0, &[0, 1, 1, 2])], Code::Duplicate);
        fails(&[5, 7, 40], &[(0, &[0, 1, 2, 3])], Code::Phantom);
        fails(&[5, 7, 40], &[(0, &[0, 2, 1])], Code::InconsistentOffsets);
        fails(&[5, 7, 40], &[(6, &[0, 1, 2]), (0, &[0, 1, 2])], Code::InconsistentOffsets);
        fails(&[5, 0, 0], &[(0, &[0, 2, 1]), (0, &[0, 1, 2])], Code::InconsistentOffsets);
        fails(&[5, 0, 40], &[(0, &[0, 1, 2]), (0, &[0, 2])], Code::VanishedWrite);
        fails(&[7, 5, 40], &[(0, &[1, 0, 2])], Code::OutOfOrder);
        assert_eq!(judge("exec", &[5, 5], &[(0, &[0, 1])]).0, Code::InconsistentOffsets);
        let only_tail = judge("exec", &[5, 7], &[(6, &[1])]);
        assert_eq!(only_tail, (Code::NotReadAtEnd, Verdict::Inconclusive));
    }
}
