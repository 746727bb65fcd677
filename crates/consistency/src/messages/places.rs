//! The known facts about each message, and about each place of a log.

use std::collections::HashMap;

use foldhash::fast::RandomState;

use super::Undecided;
use super::history::{Act, ActKind, Messages, Operation, Outcome};

/// No operation.
pub const NO_OPERATION: u32 = u32::MAX;

/// The known facts about a message. Operations are given by index.
#[derive(Debug, Clone, Copy)]
pub struct Message {
    /// The operation that sent it, if there is one. One that failed is used only if no other operation sent the
    /// message.
    pub sender: u32,
    /// The first successful operation that read it, if there is one.
    pub reader: u32,
    /// Whether any operation read it, including failed ones.
    pub is_read: bool,
    /// The lowest and the highest offset at which it was found. If none is known, `first` is greater than `last`.
    pub first: u64,
    pub last: u64,
}

/// A message at an offset, and the first operation that revealed it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    pub key: u32,
    pub offset: u64,
    pub value: i64,
    pub by: u32,
}

/// All messages and places of a history.
pub struct Places {
    pub messages: HashMap<(u32, i64), Message, RandomState>,
    /// Sorted by log, then by offset, with one entry for each message at an offset.
    pub places: Vec<Place>,
    /// Whether the sends of each operation took effect.
    happened: Vec<bool>,
}

impl Message {
    /// Whether an offset of the message is known.
    pub fn has_offset(&self) -> bool {
        self.first <= self.last
    }
}

const UNKNOWN: Message = Message {
    sender: NO_OPERATION,
    reader: NO_OPERATION,
    is_read: false,
    first: u64::MAX,
    last: 0,
};

impl Places {
    /// Fails if a message was sent twice.
    pub fn new(history: &Messages) -> Result<Places, Undecided> {
        let happened = vec![false; history.len()];
        let mut places = Places { messages: HashMap::default(), places: vec![], happened };
        places.send(history)?;
        places.read(history);
        for (at, operation) in history.operations().iter().enumerate() {
            places.happened[at] = places.has_happened(history, operation);
        }
        places.collect_places(history);
        Ok(places)
    }

    /// Whether the sends of an operation took effect.
    pub fn happened(&self, operation: u32) -> bool {
        self.happened.get(operation as usize) == Some(&true)
    }

    /// The offset of a sent message: from the acknowledgement, or else from reads if they agree.
    pub fn offset(&self, sent: &Act) -> Option<u64> {
        let message = || self.messages.get(&(sent.key, sent.value));
        let read = || message().filter(|m| m.first == m.last).map(|m| m.first);
        sent.offset.or_else(read)
    }

    /// The operation that sent a message, if there is one.
    pub fn sender<'a>(&self, history: &'a Messages, message: &Message) -> Option<&'a Operation> {
        history.operations().get(message.sender as usize)
    }

    /// The numbers of acknowledged messages and of messages that were read.
    pub fn counts(&self, history: &Messages) -> (usize, usize) {
        let all = self.messages.values();
        let acknowledged = |message: &&Message| {
            self.sender(history, message).is_some_and(|o| o.outcome == Outcome::Ok)
        };
        (all.clone().filter(acknowledged).count(), all.filter(|message| message.is_read).count())
    }

    /// A place strictly between two offsets of a log.
    pub fn between(&self, key: u32, from: u64, to: u64) -> Option<&Place> {
        let next = self.places.partition_point(|place| (place.key, place.offset) <= (key, from));
        self.places.get(next).filter(|place| (place.key, place.offset) < (key, to))
    }

    fn send(&mut self, history: &Messages) -> Result<(), Undecided> {
        for (at, operation) in history.operations().iter().enumerate() {
            for act in history.acts(operation).iter().filter(|act| act.what == ActKind::Send) {
                let message = self.messages.entry((act.key, act.value)).or_insert(UNKNOWN);
                let before = history.operations().get(message.sender as usize);
                let failed = operation.outcome == Outcome::Fail;
                match before {
                    Some(_) if failed => continue,
                    Some(before) if before.outcome != Outcome::Fail => {
                        let lines = [before.line, operation.line];
                        return Err(Undecided::SentTwice { key: act.key, value: act.value, lines });
                    }
                    _ => message.sender = at as u32,
                }
            }
        }
        Ok(())
    }

    fn read(&mut self, history: &Messages) {
        for (at, operation) in history.operations().iter().enumerate() {
            for act in history.acts(operation).iter().filter(|act| act.what == ActKind::Read) {
                let message = self.messages.entry((act.key, act.value)).or_insert(UNKNOWN);
                message.is_read = true;
                if operation.outcome == Outcome::Ok && message.reader == NO_OPERATION {
                    message.reader = at as u32;
                }
            }
        }
    }

    fn has_happened(&self, history: &Messages, operation: &Operation) -> bool {
        let is_read = |key, value| self.messages.get(&(key, value)).is_some_and(|m| m.is_read);
        let mut sent = history.acts(operation).iter().filter(|act| act.what == ActKind::Send);
        match operation.outcome {
            Outcome::Ok => true,
            Outcome::Fail => false,
            Outcome::Info => sent.any(|act| is_read(act.key, act.value)),
        }
    }

    fn collect_places(&mut self, history: &Messages) {
        for (at, operation) in history.operations().iter().enumerate() {
            for act in history.acts(operation) {
                let counts =
                    act.what == ActKind::Read || act.what == ActKind::Send && self.happened[at];
                if !counts {
                    continue;
                }
                let Some(offset) = act.offset else { continue };
                let key = act.key;
                let value = act.value;
                let by = at as u32;
                self.places.push(Place { key, offset, value, by });
                if let Some(message) = self.messages.get_mut(&(key, value)) {
                    message.first = message.first.min(offset);
                    message.last = message.last.max(offset);
                }
            }
        }
        self.places.sort_unstable();
        self.places.dedup_by_key(|place| (place.key, place.offset, place.value));
    }
}
