//! Code that runs next to a node: its processes, and the proxies for its links. It applies conditions, and measures
//! only its own work.
//!
//! It does not decide which faults to inject or when. Only `beside` and `within` need privileges: the other modules
//! signal processes as their owner, and cut links in user space.

pub mod command;
#[cfg(feature = "agents")]
pub mod control;
pub mod conversation;
#[cfg(feature = "agents")]
pub mod network;
#[cfg(feature = "agents")]
pub mod node_process;
pub mod process;
pub mod proxy;

/// Label of everything that firedrill creates in a container engine or a cluster. The value is the run ID.
pub const RUN_LABEL: &str = "firedrill.run";

/// An operation on a node that failed.
#[derive(Debug, thiserror::Error)]
pub enum AgentError {
    /// A process could not be started.
    #[error("cannot start `{command}`: {why}")]
    Launch {
        /// The program, as in the scenario.
        command: String,
        /// The error from the system, and what to do.
        why: String,
    },
    /// Processes did not react to a signal.
    #[error("{what} after {after:?}: processes {pids}")]
    Signal {
        /// The wrong state: `still alive`, `not stopped`.
        what: &'static str,
        /// Time waited.
        after: std::time::Duration,
        /// The process IDs, separated by commas.
        pids: String,
    },
    /// The proxy could not listen on an address.
    #[error("cannot listen on {address}: {why}")]
    Listen {
        /// The address.
        address: std::net::SocketAddr,
        /// The error from the system.
        why: std::io::Error,
    },
    /// The kernel rejects or lacks something that an agent needs.
    #[error("cannot {what}: {why}")]
    Kernel {
        /// The operation, and what it requires.
        what: &'static str,
        /// The error from the system.
        why: std::io::Error,
    },
}
