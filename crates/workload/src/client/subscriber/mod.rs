//! The parts that all clients of the model `messages` share.
//!
//! Invariant: a [`Subscriber`] never connects again by itself. It returns, and `messages::Subscribers` records that and
//! waits for the backoff. So the record has every attempt.

mod inbox;
#[cfg(any(feature = "mqtt", feature = "nats", feature = "websocket"))]
pub(super) mod publisher;
mod route;
mod texts;

use std::convert::Infallible;

use futures::future::BoxFuture;

use crate::Error;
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
}
