//! The messages that publishers have sent, by channel.

use foldhash::HashMap;

use firedrill_record::history::{Call, Key, Message, Operation, Record, Stage, Time};

/// A message, and the operation that published it.
#[derive(Debug, Clone, Copy)]
pub struct Publication<'a> {
    pub key: Key,
    pub message: Message,
    pub sent: Time,
    pub acknowledged: Option<Time>,
    pub operation: &'a Operation,
}

impl<'a> Publication<'a> {
    /// Whether its publisher sent `newest`, which has arrived before it, after its acknowledgement. Makes `newest` the
    /// later of the two.
    pub fn arrives_out_of_order<'b>(&'b self, newest: &mut &'b Publication<'a>) -> bool {
        if newest.message.sequence < self.message.sequence {
            *newest = self;
        }
        newest.message != self.message && self.acknowledged.is_some_and(|at| at <= newest.sent)
    }
}

/// All publications of a record.
#[derive(Default)]
pub struct Publications<'a> {
    /// The messages of each channel, in the order in which they were sent.
    channels: HashMap<Key, Vec<Publication<'a>>>,
    positions: HashMap<(Key, Message), usize>,
}

impl<'a> Publications<'a> {
    pub fn new(record: &'a Record) -> Publications<'a> {
        let mut all = Publications::default();
        for operation in record.operations.iter().filter(|o| o.stage == Stage::Load) {
            let Call::Append { key, message } = operation.call else { continue };
            let acknowledged = if operation.outcome.is_ok() { operation.returned } else { None };
            let publication =
                Publication { key, message, sent: operation.invoked, acknowledged, operation };
            all.channels.entry(key).or_default().push(publication);
        }
        for channel in all.channels.values_mut() {
            channel.sort_by_key(|publication| publication.sent);
            all.positions.extend(channel.iter().zip(0..).map(|(p, i)| ((p.key, p.message), i)));
        }
        all
    }

    pub fn channel(&self, key: Key) -> &[Publication<'a>] {
        self.channels.get(&key).map_or(&[], Vec::as_slice)
    }

    /// The messages of a channel that were sent at this time or later.
    pub fn since(&self, key: Key, from: Time) -> &[Publication<'a>] {
        let channel = self.channel(key);
        &channel[channel.partition_point(|publication| publication.sent < from)..]
    }

    /// The position of a message in its channel. `None`: it was never sent.
    pub fn position(&self, key: Key, message: Message) -> Option<usize> {
        self.positions.get(&(key, message)).copied()
    }

    pub fn get(&self, key: Key, message: Message) -> Option<&Publication<'a>> {
        self.channel(key).get(self.position(key, message)?)
    }

    pub fn acknowledged(&self) -> usize {
        self.channels.values().flatten().filter(|p| p.acknowledged.is_some()).count()
    }
}
