//! The parts that all clients of the model `messages` share.
//!
//! Invariant: a [`Subscriber`] never connects again by itself. It returns, and `messages::Subscribers` records that and
//! waits for the backoff. So the record has every attempt. Only the library of an exec client may, and reports each.

mod inbox;
#[cfg(any(feature = "mqtt", feature = "nats", feature = "websocket"))]
pub(super) mod publisher;
mod route;
mod texts;

use std::convert::Infallible;

use futures::future::BoxFuture;

use crate::Error;
use firedrill_record::history::Key;
use firedrill_record::history::deliveries::Listing;
pub use inbox::Inbox;
pub(crate) use inbox::{Observations, Status};
pub(super) use route::Route;
pub use route::Server;
pub(super) use texts::Texts;

/// A subscriber of one channel. Between its connections, it keeps what it needs to resume.
pub trait Subscriber: Send {
    /// Connects, subscribes, and passes all that arrives to the inbox. Returns why the connection has ended.
    /// Cancel-safe.
    fn listen<'a>(&'a mut self, inbox: &'a mut Inbox) -> BoxFuture<'a, Result<Infallible, Error>>;
    /// Whether [`Subscriber::listen`] ends in an orderly way when the inbox is [leaving](Inbox::leaving). Otherwise it
    /// is cancelled.
    fn leaves_by_itself(&self) -> bool {
        false
    }
    /// Creates the reader with which it fills its gaps, if it has one.
    fn history(&mut self) -> Option<Box<dyn History>> {
        None
    }
}

/// Reads the messages that a system has stored.
pub trait History: Send + Sync {
    /// Makes one attempt to read those of a channel. `is_final`: the load is over, so the reader may test whether the
    /// list is complete.
    fn read(&mut self, key: Key, is_final: bool) -> BoxFuture<'_, Result<Listing, Error>>;
}
