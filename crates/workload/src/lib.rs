//! The workload of a drill. Generators choose the calls, the engine starts them at a constant arrival rate, and
//! clients send them to the system. All results go to the [`Sink`].
//!
//! The workload does not inject faults or judge the answers.
//!
//! | module | content |
//! |---|---|
//! | [`generate`] | seeded generators of calls, one for each model |
//! | [`engine`] | starts calls at a constant rate, and detects when the runner itself is too slow |
//! | [`final_reads`] | reads all data back after the heal, from the system and from each replica |
//! | [`messages`] | the subscribers and publishers of the model `messages` |
//! | [`client`] | the traits for clients and drivers, and one implementation for each kind of system |
//! | [`remote`] | runs the load in other processes, the load generators, each with a [`Share`] |
//! | `session` | a worker's process number and client, and their replacement after an unknown outcome |
//! | `clock` | the drill's [`Clock`] |
//! | `error` | all errors, and their messages |
//!
//! The clients for HTTP and for other databases are Cargo features, so that drills of local processes build sooner.

pub mod client;
mod clock;
pub mod engine;
mod error;
pub mod final_reads;
pub mod generate;
pub mod ledger;
pub mod messages;
pub mod remote;
mod session;
mod share;

pub use clock::Clock;
pub use error::Error;
pub use firedrill_core::model::Model;
pub use share::Share;

use std::time::Duration;

use firedrill_core::exchange::Exchange;
use firedrill_record::history::Outcome;
use firedrill_record::history::Time;
use firedrill_record::history::deliveries;
use firedrill_record::history::file::Invocation;

/// Records operations as they happen.
pub trait Sink: Send + Sync {
    /// Records the start of an operation. Returns its ID, which is unique within the drill.
    fn invoked(&self, start: Invocation) -> u64;
    /// Records the outcome of an operation. `intended` is its intended start. When this returns, the record survives
    /// the runner's death.
    fn returned(&self, id: u64, intended: Time, at: Time, outcome: Outcome);
    /// Records that an operation in flight is that of a [new user](client::Client::arrive).
    fn arrived(&self, _id: u64) {}
    /// Keeps the texts of an operation of the load that has returned after `latency`.
    fn exchanged(&self, _id: u64, _exchange: Exchange, _outcome: &Outcome, _latency: Duration) {}
    /// Records an operation that was due when no worker was free to start it.
    fn dropped(&self, intended: Time);

    /// Adds the position of its region to such an operation.
    fn dropped_in(&self, _region: u32, _intended: Time) {}
    /// Records an interval in which the runner itself kept the workers busy, and the delay that it may have added to
    /// each operation.
    fn saturated(&self, _from: Time, _to: Time, _delay: Duration) {}
    /// Records an interval in which a client program was slow or did not run, and the delay that it may have added to
    /// each operation.
    fn client_delayed(&self, _from: Time, _to: Time, _delay: Duration) {}
    /// Runs a function that reports the operations of load generators, which are then complete until this time. They
    /// need to survive the runner's death only when it has returned.
    fn batch(&self, _until: Time, report: &mut dyn FnMut()) {
        report();
    }
    /// Records observations of the subscribers.
    fn observed(&self, _entry: deliveries::Entry) {}
    /// Reports how many of all subscribers have a subscription now.
    fn subscribed(&self, _count: usize, _all: usize) {}
}
