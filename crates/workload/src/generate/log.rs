//! Message logs: each process numbers its messages to each log, and readers follow the tail.
//!
//! A read starts at the furthest position that any reader has reached. One read in ten starts further back, to detect
//! changes to old messages, and may start at the beginning while the log is short. The distance is limited, so that
//! answers do not grow with the duration of the drill.

use std::collections::BTreeMap;

use super::{ModelGenerator, Random, for_each_key};
use firedrill_record::history::{Call, Key, Message, Outcome, Process, Reply};
use firedrill_text::quantity::Ratio;

/// The maximum distance that a read starts further back, in messages.
pub(super) const MAX_REWIND: u32 = 256;

pub(super) struct Logs {
    /// For each log, the offset after the last message that any reader received.
    tails: Vec<u64>,
    /// For each log, the acknowledged offsets from its tail on. With gaps between offsets, the number of messages in a
    /// read does not say where it ended.
    unread: Vec<Vec<(Message, u64)>>,
    sequences: BTreeMap<(Process, Key), u32>,
}

impl Logs {
    pub(super) fn new(keys: u32) -> Self {
        let tails = vec![0; keys as usize];
        let unread = vec![vec![]; keys as usize];
        Logs { tails, unread, sequences: BTreeMap::new() }
    }
}

impl ModelGenerator for Logs {
    fn next(&mut self, random: &mut Random, process: Process) -> Call {
        let key = random.below(self.tails.len() as u32);
        if random.next_is_read() {
            let steps_back = random.with_probability(Ratio::new(0.1));
            let back = if steps_back { random.below(2 * MAX_REWIND).min(MAX_REWIND) } else { 0 };
            let from = self.tails[key as usize].saturating_sub(u64::from(back));
            return Call::ReadLog { key, from };
        }
        let next = self.sequences.entry((process, key)).or_default();
        let message = Message { sender: process, sequence: *next };
        *next += 1;
        Call::Append { key, message }
    }

    fn observe(&mut self, call: &Call, outcome: &Outcome) {
        let (Call::ReadLog { key, .. } | Call::Append { key, .. }) = call else { return };
        let index = *key as usize;
        let Some((tail, unread)) = self.tails.get_mut(index).zip(self.unread.get_mut(index)) else {
            return;
        };
        match (call, outcome) {
            (Call::Append { message, .. }, Outcome::Ok(Reply::Offset(offset))) => {
                unread.push((*message, *offset));
            }
            (Call::ReadLog { from, .. }, Outcome::Ok(Reply::Messages(messages))) => {
                let offset = |message| unread.iter().find(|(other, _)| other == message);
                let last = messages.iter().rev().find_map(offset).map(|(_, offset)| *offset);
                let end = from.saturating_add(messages.len() as u64);
                *tail = (*tail).max(end).max(last.map_or(0, |last| last.saturating_add(1)));
                unread.retain(|(_, offset)| offset >= tail);
            }
            _ => {}
        }
    }

    fn final_calls(&self) -> Vec<Call> {
        for_each_key(self.tails.len() as u32, |key| Call::ReadLog { key, from: 0 })
    }
}
