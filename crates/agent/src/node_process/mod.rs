//! The agent inside a node's process namespace. It runs in its own container, which sees the node's processes. It
//! takes CPU time, memory, disk space and disk throughput from the node, within the node's own limits; it skews the
//! node's clocks, and holds back its syncs; and it pauses or kills its processes.
//!
//! Invariant: all of this except limits reverts automatically when the agent exits for any reason. Helper processes
//! die with it, files have no name, clock skews expire, and paused threads resume. The runner reads the limits first
//! ([`protocol::Order::Limits`]) and restores them.
//!
//! The agent knows neither node names nor the scenario. It needs few privileges, depending on the orders. Control
//! groups are files of root and need no capability. The node's files and memory need SYS_PTRACE and DAC_OVERRIDE.
//!
//! A control group keeps its values, so the journal stores the original limits, and the heal or the watchdog writes
//! them back exactly. The agent writes to control groups directly. The alternative, `docker update`, ignores disk
//! throughput, cannot distinguish no quota from an absent one, and changes the container's configuration.
//!
//! Targets start their agents before the load, because a container can take a second to start, which would delay the
//! fault. If an agent cannot do what the plan needs, the drill ends before the load.

mod cgroup;
pub mod clock;
mod disk;
pub mod protocol;
mod read_rate;
mod serve;
mod shared_disk;
mod skew_renewal;
mod stress;
mod syscalls;
mod threads;
mod tracer;

pub use crate::error::CgroupError;
pub(crate) use cgroup::files_of;
pub use cgroup::{Limits, spares_buffered_writes};
pub use read_rate::{Reads, run_reader};
pub use serve::{CGROUPS, restore_limits, serve};
pub use stress::run_stress;
pub use syscalls::run_tracer;
pub(crate) use threads::FIRST_PID;
