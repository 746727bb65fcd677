//! The workload of a drill. Generators choose the calls, the engine starts them at a constant arrival rate, and
//! clients send them to the system. All results go to the [`Sink`].
//!
//! The workload does not inject faults or judge the answers.

pub mod client;
mod clock;
pub mod engine;
pub mod final_reads;
pub mod generate;
mod session;

pub use clock::Clock;
pub use firedrill_core::model::Model;

use firedrill_check::history::Outcome;
use firedrill_check::history::Time;
use firedrill_check::history::file::Invocation;

/// Records operations as they happen.
pub trait Sink: Send + Sync {
    /// Records the start of an operation. Returns its ID, which is unique within the drill.
    fn invoked(&self, start: Invocation) -> u64;
    /// Records the outcome of an operation. `intended` is its intended start. When this returns, the record survives
    /// the runner's death.
    fn returned(&self, id: u64, intended: Time, at: Time, outcome: Outcome);
    /// Records an operation that was due when no worker was free to start it.
    fn dropped(&self, intended: Time);
    /// Records an interval in which the runner itself kept the workers busy, and the delay that it may have added to
    /// each operation.
    fn saturated(&self, _from: Time, _to: Time, _delay: std::time::Duration) {}
}
