//! The protocol of the agent inside a node's process namespace: one JSON object per line.
//!
//! Like the network agent, it exits when its input ends, or when no line arrives within the lease.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::cgroup::Limits;
use super::read_rate::Reads;
pub use crate::disks::protocol::TracedCalls;
use firedrill_core::condition::{ClockSkew, Disk, Resources, Stall};
use firedrill_text::quantity::Bytes;

/// The agent's first line.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    /// firedrill's version. The runner rejects an agent with a different version.
    pub version: String,
    /// Whether it can follow the node's system calls, which depends on the processor.
    pub traces_calls: bool,
    /// Why it cannot skew the node's clock, if that is known beforehand.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock_obstacle: Option<String>,
}

/// A command to the agent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Order {
    /// Renews the lease, as every other order does.
    Beat,
    /// Requests the node's current limits.
    Limits,
    /// Requests the limits that this load would set, and the node's original ones.
    Foresee {
        /// The planned load.
        load: Resources,
        /// The node's original limits.
        own: Limits,
    },
    /// Requests which of these folders are on file systems that other programs need.
    Grounds(BTreeSet<String>),
    /// Replaces the active load. Idempotent; the default value heals.
    Load {
        /// The load.
        load: Resources,
        /// The node's original limits.
        own: Limits,
    },
    /// Replaces the set of file systems that are kept full. Idempotent; the default value heals.
    Disk(Disk),
    /// Replaces the clock offset of the node's processes. Idempotent; the default value heals.
    Clock(ClockSkew),
    /// Replaces what happens to the node's syncs below each folder. Idempotent; an empty map heals.
    Stalls(BTreeMap<String, Stall>),
    /// Requests what the tracer has counted since the last such request.
    TakeTracedCalls,
    /// Ends the tracer, so that another program can trace the node until its end.
    SuspendTracing,
    /// Pauses or resumes the node's processes. Idempotent.
    Halt(bool),
    /// Kills the node's first process, as SIGKILL does. The agent dies with it, and may not answer.
    Crash,
    /// Fills the node's memory, which has this limit, until the kernel kills the process that uses most of it. The
    /// agent answers only if the node outlives that process.
    FillLargestProcess(Bytes),
    /// Requests the number of OOM kills on the machine since its boot.
    CountOomKills,
    /// Measures the active faults.
    Measure {
        /// Folders whose free space is measured, whether they are kept full or not.
        folders: BTreeSet<String>,
    },
}

/// The result of an order.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Done {
    /// The lease is renewed.
    Beaten,
    /// The current limits.
    Limits(Limits),
    /// The limits that a load would set, and the node's original ones, updated with changes that other programs made.
    Foreseen {
        /// The original limits.
        own: Limits,
        /// The limits under the load.
        set: Limits,
    },
    /// The folders whose file systems other programs need, each with the reason.
    Grounds(BTreeMap<String, String>),
    /// The fault is active.
    Held {
        /// Interruptions of the fault since the last order, as text.
        lapses: Vec<String>,
        /// The free space on each full disk, measured immediately: a node without disk space may exit, and its agent
        /// with it.
        #[serde(default)]
        rooms: BTreeMap<String, Room>,
    },
    /// The measurements.
    Measured(Box<Measured>),
    /// The number of OOM kills, if the kernel reports it.
    OomKills(Option<u64>),
    /// The kernel has killed a process, and the node still runs.
    OomKill(OomKill),
    /// What the tracer has counted.
    Traced {
        /// The counts since the last request.
        calls: TracedCalls,
        /// Whether a fault still needs the tracer.
        is_active: bool,
    },
}

/// A process that ended while its memory was filled.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OomKill {
    /// Its ID in the node.
    pub process: i32,
    /// Its name.
    pub name: String,
    /// Whether the kernel has counted an OOM kill in that time.
    pub is_counted: bool,
}

/// Measurements of the active faults.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Measured {
    /// The limits as read from the kernel, if any were set.
    pub limits: Option<Limits>,
    /// The limits that should be set.
    pub asked: Option<Limits>,
    /// Number of processors that the stress process used during the measurement.
    pub stress_cpus: Option<f64>,
    /// Memory that the stress process holds, in bytes.
    pub stress_memory: Option<u64>,
    /// Bytes read past the page cache, if reads are limited; or why this cannot be compared with the limit.
    pub reads: Option<Result<Reads, String>>,
    /// Free space on the file system of each folder.
    pub rooms: BTreeMap<String, Room>,
    /// Clock offsets, if a skew was set.
    pub clocks: Option<Clocks>,
    /// Threads of the node's processes, if these were paused.
    pub standstill: Option<Standstill>,
    /// Threads whose system calls the agent follows.
    pub traced: TracedThreads,
}

/// Threads whose system calls the agent follows.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TracedThreads {
    /// Number of threads.
    pub count: usize,
    /// Whether another tracer has the threads, as during a pause.
    pub is_suspended: bool,
    /// Processes with a wait that may last too long because of a skew that has ended, as text.
    pub late_processes: Vec<String>,
}

/// Threads of paused processes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Standstill {
    /// Number of threads.
    pub threads: usize,
    /// Number of threads that the kernel reports as stopped.
    pub stopped: usize,
}

/// Clock offsets of the node's processes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Clocks {
    /// Number of processes.
    pub processes: usize,
    /// Processes with a different offset than requested, as text.
    pub odd: Vec<String>,
    /// Clock offset in nanoseconds, as read by a process that was started for this measurement.
    pub wall: i64,
    /// Uncertainty of `wall`.
    pub width: Duration,
    /// Whether the offset is the requested one.
    pub as_asked: bool,
}

/// Space on a file system.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Room {
    /// Bytes filled by firedrill.
    pub filled: u64,
    /// Bytes that can still be written, as reported by the kernel.
    pub available: u64,
    /// Whether the file system rejected another block for lack of space.
    pub refused: bool,
}
