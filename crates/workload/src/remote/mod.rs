//! Load generators: processes on other machines that make the load of a runner.
//!
//! Each generator has an engine for its [`Share`](crate::Share) of the starts, the values and the process numbers. It
//! sends what happened in batches, and the runner writes them to the one record. In the model `messages`, generators
//! run the regular subscribers instead, and the publishers stay in the runner. A generator ends with its connection.
//!
//! | module | content |
//! |---|---|
//! | `protocol`, `encryption` | the messages, and the TLS around them |
//! | `generator`, `outbox` | a generator: its orders, and its batches |
//! | `pool`, `link` | the runner's connections |
//! | `load`, `backlog`, `merge` | the runner's side of one drill: late batches, and the order of the record |
//!
//! Invariants:
//! - An operation's recorded interval contains the real one. Its start counts from a time that the runner has sent
//!   earlier, and its end backwards from the arrival of its batch. So the offset of a generator's clock does not
//!   matter, and it may be up to [`protocol::DRIFT`] fast, or stand still. The width that this adds is recorded as the
//!   delay of the clients.
//! - An answer is recorded only when all generators have reported the operations that began before it. So the record
//!   has each write that a read has seen, even if a generator is lost.
//!
//! Rejected: an engine in the runner that sends each call. That takes the runner half as long as the request itself.

mod backlog;
mod encryption;
mod generator;
mod link;
mod load;
mod merge;
mod outbox;
mod pool;
mod protocol;
#[cfg(test)]
mod tests;

pub use crate::error::GeneratorError;
pub use generator::{DriverFactory, serve};
pub use load::RemoteLoad;
pub use pool::Generators;
