//! Checks one log during a drill.
//!
//! Acknowledgements and reads claim that a message is at an offset. The first claim for an offset is kept, and later
//! ones are compared with it. So each acknowledged message within the range of a read is compared with that read. A
//! read misses a message if it ends before an offset that was acknowledged when it began; this needs one number for
//! each read in flight. Similarly, a message must not precede one that was acknowledged before it was sent; this
//! needs one number for each append that has not been seen yet.
//!
//! Memory: 16 bytes for each message with a known offset (the message, and its offset in the list of its sender), 24
//! for each append that has not been seen yet, 16 for each read in flight. Time: O(1) for a known message, O(log n)
//! for a new one.

mod text;

use std::collections::{BTreeMap, HashMap};

use foldhash::fast::FixedState;

use crate::Code;
use firedrill_record::history::{Message, Process};

/// Why a log is wrong.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LogViolation {
    /// The message was read, but its append failed.
    Aborted(Message),
    /// The message was read, but no client sent it.
    Invented(Message),
    /// The message at offset `last` was acknowledged before a read that ends at offset `end`.
    Missing { message: Option<Message>, last: u64, end: u64 },
    /// Two messages are at this offset.
    Differ(u64, [Message; 2]),
    /// The message is at two offsets.
    Twice(Message, [u64; 2]),
    /// The message is out of order among those of its sender.
    Reordered(Message),
    /// The message precedes another one that was acknowledged before it was sent.
    Early { message: Message, acknowledged: Option<Message> },
}

impl LogViolation {
    /// Returns the code of the violation.
    pub fn code(self) -> Code {
        match self {
            LogViolation::Aborted(_) => Code::AbortedRead,
            LogViolation::Invented(_) => Code::Phantom,
            LogViolation::Missing { .. } => Code::LostWrite,
            LogViolation::Differ(..) => Code::InconsistentOffsets,
            LogViolation::Twice(..) => Code::Duplicate,
            LogViolation::Reordered(_) | LogViolation::Early { .. } => Code::OutOfOrder,
        }
    }
}

/// The known state of one log.
#[derive(Debug, Default)]
pub(super) struct LogState {
    places: Places,
    /// The offsets of each sender's messages, ascending. The messages' sequence numbers ascend as well.
    senders: HashMap<Process, Vec<u64>, FixedState>,
    /// Messages that were sent but not seen yet, each with the value of `acknowledged` when it was sent.
    sent: HashMap<Message, u64, FixedState>,
    /// The offset after the last acknowledged message.
    acknowledged: u64,
}

impl LogState {
    /// Handles the call of an append.
    pub fn send(&mut self, message: Message) {
        self.sent.insert(message, self.acknowledged);
    }

    /// Handles an append that failed: it never takes effect.
    pub fn failed(&mut self, message: Message) -> Option<LogViolation> {
        match self.sent.remove(&message) {
            Some(_) => None,
            None => Some(LogViolation::Aborted(message)),
        }
    }

    /// Handles an append that was acknowledged at this offset.
    pub fn acknowledge(&mut self, message: Message, at: u64) -> Option<LogViolation> {
        let violation = self.claim(at, message);
        self.acknowledged = self.acknowledged.max(at.saturating_add(1));
        violation
    }

    /// The offset that a read must reach if it begins now.
    pub fn acknowledged(&self) -> u64 {
        self.acknowledged
    }

    /// Handles a read that returned these messages, starting at offset `from`. `acknowledged` is the value when it
    /// began.
    pub fn read(
        &mut self,
        from: u64,
        messages: &[Message],
        acknowledged: u64,
    ) -> Option<LogViolation> {
        let claims = (from..).zip(messages);
        let mut violation = claims.filter_map(|(at, message)| self.claim(at, *message));
        if let Some(violation) = violation.next() {
            return Some(violation);
        }
        let end = from.saturating_add(messages.len() as u64);
        let last = acknowledged.checked_sub(1).filter(|last| *last >= end)?;
        Some(LogViolation::Missing { message: self.places.get(last), last, end })
    }

    /// Checks the claim that this message is at this offset.
    fn claim(&mut self, at: u64, message: Message) -> Option<LogViolation> {
        match self.places.get(at) {
            Some(known) if known == message => None,
            Some(known) => Some(LogViolation::Differ(at, [known, message])),
            None => self.place(at, message),
        }
    }

    /// Checks a claim for an offset without a known message.
    fn place(&mut self, at: u64, message: Message) -> Option<LogViolation> {
        let Message { sender, sequence } = message;
        let offsets = self.senders.entry(sender).or_default();
        let sequence_at = |at: u64| self.places.get(at).map_or(0, |m| m.sequence);
        let same = offsets.partition_point(|at| sequence_at(*at) < sequence);
        if let Some(other) = offsets.get(same).filter(|at| sequence_at(**at) == sequence) {
            return Some(LogViolation::Twice(message, [at.min(*other), at.max(*other)]));
        }
        let Some(acknowledged) = self.sent.remove(&message) else {
            return Some(LogViolation::Invented(message));
        };
        let place = offsets.partition_point(|other| *other < at);
        if place != same {
            return Some(LogViolation::Reordered(message));
        }
        if at < acknowledged {
            let acknowledged = self.places.get(acknowledged - 1);
            return Some(LogViolation::Early { message, acknowledged });
        }
        offsets.insert(place, at);
        self.places.set(at, message);
        None
    }
}

/// The number of offsets in a chunk.
const CHUNK_LEN: u64 = 256;

/// The known message at each offset.
#[derive(Debug, Default)]
struct Places(BTreeMap<u64, Vec<Message>>);

/// No message.
const NONE: Message = Message { sender: u32::MAX, sequence: u32::MAX };

impl Places {
    fn get(&self, at: u64) -> Option<Message> {
        let chunk = self.0.get(&(at / CHUNK_LEN))?;
        chunk.get((at % CHUNK_LEN) as usize).copied().filter(|message| *message != NONE)
    }

    fn set(&mut self, at: u64, message: Message) {
        let chunk = self.0.entry(at / CHUNK_LEN).or_default();
        let place = (at % CHUNK_LEN) as usize;
        if chunk.len() <= place {
            chunk.resize(place + 1, NONE);
        }
        chunk[place] = message;
    }
}
