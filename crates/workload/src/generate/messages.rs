//! Messages: publishers send numbered messages to the channels.
//!
//! A publisher is not a worker. It has one channel and one connection, and any worker can send its next message. Half
//! of the messages come from the publisher whose message was acknowledged last, because only messages that follow each
//! other closely show whether a system keeps their order. The others go round the channels and their publishers.

use std::collections::VecDeque;

use super::{ModelGenerator, Random};
use firedrill_record::history::{Call, Key, Message, Outcome, Process};
use firedrill_text::quantity::Ratio;

/// The minimum numbers of publishers, so that each node has some.
const PUBLISHERS_PER_CHANNEL: u32 = 3;
const PUBLISHERS: u32 = 16;

/// The number of publishers of a drill with this many channels, unless all of one channel are busy.
pub fn publishers(keys: u32) -> u32 {
    keys * PUBLISHERS_PER_CHANNEL.max(PUBLISHERS / keys)
}

#[derive(Debug, Clone, Default)]
struct Channel {
    /// The next message of each publisher that is not busy, the least recently used first.
    idle: VecDeque<Message>,
    publishers: u32,
}

pub(super) struct Messages {
    channels: Vec<Channel>,
    next_key: Key,
    next_publisher: Process,
    /// The channel of the last acknowledged message.
    acknowledged: Option<Key>,
}

impl Messages {
    pub(super) fn new(keys: u32) -> Self {
        let channels = vec![Channel::default(); keys as usize];
        Messages { channels, next_key: 0, next_publisher: 0, acknowledged: None }
    }
}

impl ModelGenerator for Messages {
    fn next(&mut self, random: &mut Random, _: Process) -> Call {
        if let Some(key) = self.acknowledged.take()
            && random.with_probability(Ratio::new(0.5))
            && let Some(message) = self.channels[key as usize].idle.pop_back()
        {
            return Call::Append { key, message };
        }
        let key = self.next_key;
        let keys = self.channels.len() as u32;
        self.next_key = (key + 1) % keys;
        let channel = &mut self.channels[key as usize];
        let has_enough =
            channel.publishers >= (publishers(keys) / keys).div_ceil(random.share.count);
        let idle = if has_enough { channel.idle.pop_front() } else { None };
        let message = idle.unwrap_or_else(|| {
            channel.publishers += 1;
            self.next_publisher += 1;
            let sender = random.share.nth(u64::from(self.next_publisher - 1)) as Process;
            Message { sender, sequence: 0 }
        });
        Call::Append { key, message }
    }

    /// After an unknown outcome, the publisher is retired, because its message may still be on its way.
    fn observe(&mut self, call: &Call, outcome: &Outcome) {
        let Call::Append { key, message } = *call else { return };
        let Some(channel) = self.channels.get_mut(key as usize) else { return };
        match outcome {
            Outcome::Unknown(_) => channel.publishers = channel.publishers.saturating_sub(1),
            _ => channel.idle.push_back(Message { sequence: message.sequence + 1, ..message }),
        }
        self.acknowledged = outcome.is_ok().then_some(key);
    }

    /// None, because the subscribers have read the messages.
    fn final_calls(&self) -> Vec<Call> {
        vec![]
    }
}
