//! The model `messages`: the subscribers with their reconnections, and the connections of the publishers.
//!
//! The engine starts the publications like any other calls. Subscribers are no workers: each is a task that lives for
//! the whole load, and for the drain after it.
//!
//! A client's `Subscriber` handles one connection and returns; the backoff, the record and the drain are the same for
//! all protocols. Deliveries go to their own file, in batches. Additional subscribers have a `Role`: *newcomers* test
//! each restored or added server, *late joiners* each channel, and *offline* ones are away during faults. They follow
//! the drill's timeline on each tick, and never delay a fault. A client's `History` reads stored messages, after a gap
//! and at the end.
//!
//! With direct messages, an additional subscriber would be a further device, which takes messages and keeps its user
//! online. So there is none. The last users go offline with all their devices instead, and return at restored servers.

mod attempt;
mod history;
mod newcomers;
mod offline;
mod publishers;
mod recording;
mod remote;
mod subscribers;
#[cfg(test)]
mod tests;

use std::time::Duration;

use serde::{Deserialize, Serialize};

use firedrill_text::quantity::Ratio;
pub use newcomers::NEWCOMERS_PER_SERVER;
pub use offline::{Faults, Offline};
pub use remote::{Collector, RemoteSubscribers};
pub(crate) use remote::{Details, SubscriberShare};
pub use subscribers::Subscribers;

/// How subscribers behave.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Options {
    /// The number of channels.
    pub keys: u32,
    /// The number of subscribers of each channel.
    pub each: u32,
    /// The delay before the first attempt to reconnect. It doubles until a message arrives again.
    pub backoff: Duration,
    /// The maximum delay.
    pub max_backoff: Duration,
    /// The share of a delay that is random.
    pub jitter: Ratio,
    /// How long an attempt may take until the subscription is confirmed.
    pub timeout: Duration,
    /// The interval at which subscribers test their connection.
    pub heartbeat: Duration,
    /// The seed of the jitter.
    pub seed: u64,
    /// Who goes offline.
    pub offline: Offline,
    /// Whether the subscribers of a channel are the devices of one user.
    pub is_direct: bool,
}

impl Options {
    /// The number of all subscribers.
    pub fn subscribers(&self) -> u32 {
        self.keys.saturating_mul(self.each)
    }

    /// The number of the subscribers that stay online. Those of the users who go offline follow them.
    pub fn online(&self) -> u32 {
        self.keys.saturating_sub(self.offline.users).saturating_mul(self.each)
    }

    /// How long a subscriber may need to notice a dead connection and to replace it, if the system works.
    pub fn longest_reconnection(&self) -> Duration {
        (self.heartbeat * 2).max(self.timeout) + self.max_backoff
    }
}
