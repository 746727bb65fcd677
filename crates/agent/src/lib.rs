//! Code that runs next to a node: its processes, and the proxies for its links. It applies conditions, and measures
//! only its own work.
//!
//! It does not decide which faults to inject or when. Only `beside` and `within` need privileges: the other modules
//! signal processes as their owner, and cut links in user space.

pub mod command;
#[cfg(feature = "agents")]
pub mod control;
pub mod conversation;
mod error;
#[cfg(feature = "agents")]
pub mod network;
#[cfg(feature = "agents")]
pub mod node_process;
pub mod process;
pub mod proxy;

pub use error::{AgentError, KernelOperation, LaunchError, StuckState};

/// Label of everything that firedrill creates in a container engine or a cluster. The value is the run ID.
pub const RUN_LABEL: &str = "firedrill.run";
