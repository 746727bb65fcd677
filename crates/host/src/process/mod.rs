//! The processes of a node: started through a guard that ends them with the runner, found by their marks, and
//! signalled together.
//!
//! Invariant: from its first instruction, every process of a run carries a mark in its limits (`mark`), and [`RUN`]
//! and its node's [`NODE`] in its environment. The run ID is therefore enough to find and end all of them, even if
//! their session, parent or environment changes. The runner and its watchdog carry no mark.
//!
//! The targets decide when to start and kill processes. Containers are handled elsewhere.
//!
//! Two mechanisms end the processes if the runner dies. The kernel kills those that a guard started, with their
//! parent-death signal. The watchdog finds their descendants by the mark, which a process cannot remove without
//! privileges.

mod guard;
mod mark;
mod procfs;
mod reaper;
mod roster;
mod signals;
mod spawner;
pub mod starvation;

pub use guard::{guard, guarded, guarded_in_terminal};
pub use procfs::{Stat, pids, stat, stopped_threads, thread_states};
pub use reaper::{Reaper, reap_at_end_of_input};
pub use roster::{Member, Roster, marked, reap};
pub use signals::{kill, pause, resume, stop};
pub use spawner::{Launch, Process, ProcessExit, Spawner};

/// The environment variable with the run ID.
pub const RUN: &str = "FIREDRILL_RUN";
/// The environment variable with the node name.
pub const NODE: &str = "FIREDRILL_NODE";
/// The environment variable with the token that admits a load generator. Guarded programs do not inherit it.
pub const GENERATOR_TOKEN: &str = "FIREDRILL_GENERATOR_TOKEN";
/// The environment variable with the expected parent process of a guard. Children do not inherit it.
const RUNNER: &str = "FIREDRILL_GUARDED_BY";
