//! The persistent state of a node: the replicated log and the vote, synchronized to disk.
//!
//! Invariant: data reported as flushed survives SIGKILL and power loss, unless the bug `lost-fsync` or `no-fsync` is
//! on. The log is also kept in memory. It is never purged, so the index of an entry is its position.

mod journal;
mod log;
mod vote;
mod writer;

pub(crate) use log::DiskLog;
pub(crate) use writer::SyncMode;
