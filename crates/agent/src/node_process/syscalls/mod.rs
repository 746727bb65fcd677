//! Follows the system calls of a node with ptrace(2), to hold back its syncs and to correct its waits for a time of
//! day.
//!
//! The *tracer* is a child process of the agent. It reads [`Settings`] from its input, and answers each with a
//! [`Report`]. Each request also makes it look for new processes. [`Tracing`] is the agent's side.
//!
//! Invariant: the tracer runs only during such a fault. When it ends for any reason, the kernel lets all threads
//! continue at their usual speed.
//!
//! Rejected: a seccomp filter would stop only the calls of interest, but it cannot be removed again, and makes these
//! calls fail without a tracer.

mod call;
mod faults;
mod follower;
mod memory_fill;
mod syncs;
mod tracer;
mod tracing;
mod waits;

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::protocol::TracedCalls;
use firedrill_core::condition::{ClockSkew, Stall};

pub(super) use self::call::IS_SUPPORTED;
pub(super) use self::memory_fill::{count_oom_kills, fill_largest_process};
pub(super) use self::tracer::find_waiting_process;
pub use self::tracer::run_tracer;
pub(super) use self::tracing::{Tracing, is_tracer};

/// The faults that need the tracer.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Settings {
    /// What happens to the syncs below each folder.
    stalls: BTreeMap<PathBuf, Stall>,
    clock: ClockSkew,
}

/// The tracer's answer.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct Report {
    /// The counts since the last report.
    calls: TracedCalls,
    /// The number of threads that it follows.
    threads: usize,
    /// For each process that it must follow and cannot, the name and the reason.
    errors: Vec<String>,
    /// The processes with a wait that may last too long because of a skew that has ended.
    late_processes: Vec<String>,
    /// Whether no fault needs the tracer any more.
    is_idle: bool,
}
