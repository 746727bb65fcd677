//! What the subscribers of the model `messages` have observed, and its file, `deliveries.jsonl`.
//!
//! The publications are in the history, as calls of [`Call::Append`](super::Call::Append).
//!
//! Invariant: [`Subscriptions::drained`] is set only if the file is complete. A missing line could hide a duplicate, or
//! look like a loss.

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::error::HistoryError;
use super::{Key, Message, Process, Time, entries, packed};

/// The name of the file in a run's folder. After the drill, it ends in `.zst`.
pub const DELIVERIES_FILE: &str = "deliveries.jsonl";

/// The maximum number of subscribers of a drill.
pub const MAX_SUBSCRIBERS: u32 = 100_000;

/// How long a newcomer's subscription may take to reach the other nodes. Only later messages count for it.
pub const NEWCOMER_GRACE: Duration = Duration::from_millis(500);

/// The channel and the message of a text that is like those of the run, but that no publisher has sent.
pub const DAMAGED: (Key, Message) = (Key::MAX, Message { sender: u32::MAX, sequence: u32::MAX });

/// All that the subscribers of a drill have observed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Subscriptions {
    /// The subscribers, by number.
    pub subscribers: Vec<Subscriber>,
    /// The subscribers that firedrill has added, each with its [`Role`]. Their numbers follow those of the others.
    pub additional: Vec<Subscriber>,
    /// Whether each channel is a user who gets direct messages, and its subscribers are the devices of that user.
    pub is_direct: bool,
    /// The messages that a connection has answered with an acknowledgement, if all connections have the same login.
    pub acknowledged: Vec<(Key, Message)>,
    /// The direct messages that another sender's connection has received, each after the number of that user.
    pub leaks: Vec<(u32, Key, Message)>,
    /// The cursors that came with messages: for each message the first one, and one that differs.
    pub cursors: Vec<Cursor>,
    /// What the servers had stored at the end. Empty if the client cannot read that.
    pub stored: Vec<Listing>,
    /// The intervals in which the runner was too busy to receive at once, in order.
    pub stalls: Vec<(Time, Time)>,
    /// The end of the drain. `None`: the drill ended early, so missing messages might still have arrived.
    pub drained: Option<Time>,
    /// The number of entries so far.
    entries: u64,
}

/// A subscriber of one channel.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Subscriber {
    /// Its channel.
    pub key: Key,
    /// How it behaves.
    pub role: Role,
    /// The only server that it uses, if it is a [`Role::Newcomer`].
    pub server: Option<String>,
    /// The changes of its subscription, in order.
    pub events: Vec<(Time, SubscriberEvent)>,
    /// The messages that it has received, in order.
    pub deliveries: Vec<Delivery>,
}

/// How a subscriber behaves.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Role {
    /// It stays subscribed during the whole drill.
    #[default]
    Regular,
    /// It joins a server that was restored or added, and has at most one subscription.
    Newcomer,
    /// It joins at any server when the others have recovered, and has at most one subscription.
    LateJoiner,
    /// It goes offline before each fault, and resumes after it.
    Offline,
}

/// The cursor with which a subscriber has received a message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Cursor {
    /// The number of the subscriber.
    pub subscriber: u32,
    /// The arrival.
    pub at: Time,
    /// The message.
    pub message: Message,
    /// The cursor, or the hash of a long one.
    pub text: String,
}

impl Cursor {
    /// Creates a cursor.
    pub fn new(subscriber: u32, at: Time, message: Message, text: String) -> Cursor {
        Cursor { subscriber, at, message, text }
    }
}

/// The history of a channel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Listing {
    /// The channel.
    pub key: Key,
    /// The node that was asked. `None`: any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// The messages of the channel, the oldest first.
    pub stored: Stored,
    /// The messages of other channels, and damaged ones.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub strays: Vec<(Key, Message)>,
}

impl Listing {
    /// Creates a history that has only messages of its channel.
    pub fn new(key: Key, stored: Stored) -> Listing {
        Listing { key, node: None, stored, strays: vec![] }
    }
}

/// The result of reading a channel's stored messages.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Stored {
    /// All of them.
    All(Vec<Message>),
    /// All of them, from a server that is configured to remove the oldest.
    Newest(Vec<Message>),
    /// A list that did not grow with a further message, so the server may have more.
    Cut(Vec<Message>),
    /// Why they could not be read.
    Unreadable(String),
}

impl Stored {
    /// The messages that were read.
    pub fn messages(&self) -> &[Message] {
        match self {
            Stored::All(all) | Stored::Newest(all) | Stored::Cut(all) => all,
            Stored::Unreadable(_) => &[],
        }
    }
}

/// A change of a subscription.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum SubscriberEvent {
    /// The subscriber begins to connect.
    Connecting,
    /// The server has confirmed the subscription.
    Subscribed {
        /// The server, if the client knows it.
        node: Option<String>,
    },
    /// The server has announced with this signal that the subscriber misses messages.
    Gap(String),
    /// The subscriber has read the channel's history, to fill its gaps.
    Filled {
        /// When it began to read.
        from: Time,
        /// The messages of that history.
        messages: Vec<Message>,
    },
    /// A read of the history has failed, for this reason.
    NotFilled(String),
    /// The server has answered a request for events with this status, after which a browser does not try again.
    Rejected(u16),
    /// The subscriber has closed its connection, to go offline.
    Left,
    /// The connection or the attempt has ended.
    Disconnected {
        /// The cause.
        reason: String,
        /// Whether the cause is in the runner or in the client program, and not in the system.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_local: bool,
    },
}

/// The arrival of a message at a subscriber.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Delivery {
    /// When it arrived.
    pub at: Time,
    /// The channel that the text of the message names.
    pub key: Key,
    /// The message.
    pub message: Message,
}

impl Delivery {
    /// Creates a delivery.
    pub fn new(at: Time, key: Key, message: Message) -> Delivery {
        Delivery { at, key, message }
    }
}

/// A delivery in the file: subscriber, time, channel, publisher, sequence number.
pub type Row = (u32, Time, Key, Process, u32);

/// A line of [`DELIVERIES_FILE`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Entry {
    /// The first line. Subscriber `n` has the channel `n / each`.
    Subscribers {
        /// The number of channels.
        keys: u32,
        /// The number of subscribers of each.
        each: u32,
    },
    /// The second line, if the subscribers of each channel are the devices of one user.
    Direct {
        /// The users from this channel on go offline, so their devices have the role [`Role::Offline`].
        offline_from: Key,
    },
    /// See [`Subscriptions::acknowledged`].
    Acknowledged(Vec<(Key, Message)>),
    /// See [`Subscriptions::leaks`].
    Leaks(Vec<(u32, Key, Message)>),
    /// The next of the [`Subscriptions::additional`], with the role [`Role::Newcomer`].
    Newcomer {
        /// Its channel.
        key: Key,
        /// Its server.
        server: String,
    },
    /// The next of them, with another role.
    Additional {
        /// Its channel.
        key: Key,
        /// Its role.
        role: Role,
    },
    /// Cursors.
    Cursors(Vec<Cursor>),
    /// The stored messages of a channel, at the end.
    Stored(Listing),
    /// Changes of subscriptions, each with its subscriber.
    Events(Vec<(u32, Time, SubscriberEvent)>),
    /// Deliveries.
    Deliveries(Vec<Row>),
    /// The runner was too busy between these times.
    Stall(Time, Time),
    /// The last line of a drill that was not aborted.
    Drained {
        /// The end of the drain.
        at: Time,
        /// The number of lines before this one.
        lines: u64,
    },
}

impl Subscriptions {
    /// Reads the file in the folder of a history. `None`: the run had no subscribers.
    pub(super) fn read(history: &Path) -> Result<Option<Subscriptions>, HistoryError> {
        let names = [format!("{DELIVERIES_FILE}.zst"), DELIVERIES_FILE.into()];
        let paths = names.map(|name| history.with_file_name(name));
        let Some(path) = paths.into_iter().find(|path| path.exists()) else { return Ok(None) };
        let input = packed::open(&path)
            .map_err(|source| HistoryError::Io { path: path.clone(), source })?;
        let mut all = Subscriptions::default();
        entries::read(&path, input, |entry| all.add(entry)).map(|()| Some(all))
    }

    fn subscriber_mut(&mut self, number: u32) -> Option<&mut Subscriber> {
        match (number as usize).checked_sub(self.subscribers.len()) {
            None => self.subscribers.get_mut(number as usize),
            Some(index) => self.additional.get_mut(index),
        }
    }

    /// Adds the next line.
    pub fn add(&mut self, entry: Entry) {
        match entry {
            Entry::Subscribers { keys, each } => {
                let numbers = 0..keys.saturating_mul(each).min(MAX_SUBSCRIBERS);
                let create = |n| Subscriber { key: n / each, ..Subscriber::default() };
                self.subscribers = numbers.map(create).collect();
            }
            Entry::Direct { offline_from } => {
                self.is_direct = true;
                let offline = self.subscribers.iter_mut().filter(|one| one.key >= offline_from);
                offline.for_each(|device| device.role = Role::Offline);
            }
            Entry::Acknowledged(messages) => self.acknowledged.extend(messages),
            Entry::Newcomer { key, server } => {
                let role = Role::Newcomer;
                let server = Some(server);
                self.additional.push(Subscriber { key, role, server, ..Subscriber::default() });
            }
            Entry::Additional { key, role } => {
                self.additional.push(Subscriber { key, role, ..Subscriber::default() });
            }
            Entry::Leaks(leaks) => self.leaks.extend(leaks),
            Entry::Cursors(cursors) => self.cursors.extend(cursors),
            Entry::Stored(listing) => self.stored.push(listing),
            Entry::Events(events) => {
                for (number, at, event) in events {
                    if let Some(subscriber) = self.subscriber_mut(number) {
                        subscriber.events.push((at, event));
                    }
                }
            }
            Entry::Deliveries(rows) => {
                for (number, at, key, sender, sequence) in rows {
                    if let Some(subscriber) = self.subscriber_mut(number) {
                        let message = Message { sender, sequence };
                        subscriber.deliveries.push(Delivery { at, key, message });
                    }
                }
            }
            Entry::Stall(from, to) => self.stalls.push((from, to)),
            Entry::Drained { at, lines } => self.drained = (lines == self.entries).then_some(at),
        }
        self.entries += 1;
    }
}

/// Appends to [`DELIVERIES_FILE`], each line with one system call.
#[derive(Debug)]
pub struct Writer {
    path: PathBuf,
    file: Option<File>,
}

impl Writer {
    /// Returns a writer for a run's folder. The first line creates the file, readable only by its owner.
    pub fn new(folder: &Path) -> Writer {
        Writer { path: folder.join(DELIVERIES_FILE), file: None }
    }

    /// Appends a line.
    pub fn write(&mut self, entry: &Entry) -> Result<(), HistoryError> {
        self.append(entry).map_err(|source| HistoryError::Io { path: self.path.clone(), source })
    }

    fn append(&mut self, entry: &Entry) -> io::Result<()> {
        let create = || File::options().append(true).create_new(true).mode(0o600).open(&self.path);
        let file = self.file.take().map_or_else(create, Ok)?;
        let mut line = serde_json::to_vec(entry)?;
        line.push(b'\n');
        self.file.insert(file).write_all(&line)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_without_one_of_its_lines_is_not_drained() {
        let folder = tempfile::tempdir().unwrap();
        let history = folder.path().join("h");
        let path = folder.path().join(DELIVERIES_FILE);
        assert_eq!(Subscriptions::read(&history).unwrap(), None);
        let mut writer = Writer::new(folder.path());
        for entry in [
            Entry::Subscribers { keys: 2, each: 2 },
            Entry::Deliveries(vec![(3, Time(5), 1, 7, 0)]),
            Entry::Drained { at: Time(9), lines: 2 },
        ] {
            writer.write(&entry).unwrap();
        }
        let whole = Subscriptions::read(&history).unwrap().unwrap();
        assert_eq!((whole.drained, whole.subscribers[3].key), (Some(Time(9)), 1));
        assert_eq!(whole.subscribers[3].deliveries[0].message, Message { sender: 7, sequence: 0 });
        let text = std::fs::read_to_string(&path).unwrap();
        for damaged in
            [text.replace("{\"deliveries\":[[3,5,1,7,0]]}\n", ""), text.replace("7,", "")]
        {
            std::fs::write(&path, damaged).unwrap();
            assert_eq!(Subscriptions::read(&history).unwrap().unwrap().drained, None);
        }
    }
}
