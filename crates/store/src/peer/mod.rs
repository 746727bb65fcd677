//! Communication between nodes: length-prefixed JSON frames over TCP, with one call at a time per connection.
//!
//! A proxy between the nodes may delay data for seconds or reset connections. Therefore each call has a time limit,
//! and a connection is closed if its call fails, so that a late answer is never taken for that of the next call.
//! Concurrent calls use separate connections and cannot block each other.

mod outgoing;
pub(crate) mod wire;

pub(crate) use outgoing::{Links, poll};
pub(crate) use wire::Poll;
