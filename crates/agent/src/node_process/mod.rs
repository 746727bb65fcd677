//! The agent inside a node's process namespace. It runs in its own container, which sees the node's processes. It
//! takes CPU time, memory, disk space and disk throughput from the node, within the node's own limits; it skews the
//! node's clocks; and it pauses or kills its processes.
//!
//! Invariant: all of this except limits reverts automatically when the agent exits for any reason. Helper processes
//! die with it, files have no name, clock skews expire, and paused threads resume. The runner reads the limits first
//! ([`protocol::Order::Limits`]) and restores them.
//!
//! The agent knows neither node names nor the scenario. It needs few privileges, depending on the orders; see
//! `within.rs` of each target.

mod cgroup;
pub mod clock;
mod disk;
mod ground;
pub mod protocol;
mod reading;
mod seize;
mod serve;
mod stress;
mod time;

pub use crate::error::CgroupError;
pub use cgroup::Limits;
pub(crate) use cgroup::files_of;
pub use reading::{Reads, run_reader};
pub use serve::{CGROUPS, restore_limits, serve};
pub use stress::run_stress;
