//! The errors of this crate, and their messages.
//!
//! An error that crosses an agent's protocol is text on the wire. The runner receives it as `ControlError::Remote`.
//! Messages contain their cause, so the fields are named `cause` and are not a [`source`](std::error::Error::source).

#[cfg(feature = "agents")]
mod clock;
#[cfg(feature = "agents")]
mod control;
#[cfg(feature = "agents")]
mod disks;
#[cfg(feature = "agents")]
mod network;
#[cfg(feature = "agents")]
mod node_process;

use std::io;
use std::net::SocketAddr;

#[cfg(feature = "agents")]
pub use {
    clock::{ClockError, VdsoError},
    control::{ControlError, UPGRADE},
    node_process::CgroupError,
};
#[cfg(feature = "agents")]
pub(crate) use {
    clock::{PatchError, SkewError},
    disks::{DriveError, MissingRequirement},
    network::{DnsError, NetemError, NetworkError},
    node_process::{DiskError, OrderError, ReadRateError, StressError, TraceError},
};

/// Why an agent or a proxy cannot start.
#[derive(Debug, thiserror::Error)]
pub enum AgentError {
    /// The proxy could not listen on an address.
    #[error("cannot listen on {address}: {cause}")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The error from the system.
        cause: io::Error,
    },
    /// The kernel rejects or lacks something that an agent needs.
    #[error("cannot {operation}: {cause}")]
    Kernel {
        /// What the agent tried.
        operation: KernelOperation,
        /// The error from the system.
        cause: io::Error,
    },
}

/// What an agent needs from the kernel when it starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum KernelOperation {
    /// A handler for SIGTERM.
    #[error("hear signals")]
    HandleSignals,
    /// A socket that sends probes.
    #[error("open a socket for probes")]
    OpenProbeSocket,
    /// A socket that echoes probes.
    #[error("listen for probes")]
    ListenForProbes,
    /// A socket that accepts TCP connections.
    #[error("listen for connects")]
    ListenForConnects,
    /// The addresses of the network namespace.
    #[error("list the addresses of this network namespace")]
    ListAddresses,
    /// The removal of a killed agent's devices.
    #[error("remove the devices that an earlier agent left here")]
    RemoveDevices,
    /// Exclusive use of the agent's tables.
    #[error(
        "claim the packet filter (requires NET_ADMIN, and no other firedrill agent in this \
         network namespace)"
    )]
    ClaimPacketFilter,
    /// The packet filter itself.
    #[error("use nf_tables (requires Linux 5.12 or newer, with NF_TABLES_INET)")]
    UseNfTables,
    /// The route that loses packets.
    #[error("route packets by their mark (requires IP_MULTIPLE_TABLES)")]
    AddRoute,
}

#[cfg(feature = "agents")]
impl KernelOperation {
    /// Returns the error for a failure of this operation.
    pub(crate) fn error(self, cause: io::Error) -> AgentError {
        AgentError::Kernel { operation: self, cause }
    }
}

/// Why an agent cannot read a line of its input.
#[cfg(feature = "agents")]
#[derive(Debug, thiserror::Error)]
pub(crate) enum RequestError {
    #[error("invalid request: {0}")]
    Invalid(serde_json::Error),
    #[error("the line is longer than {0} bytes")]
    TooLong(usize),
}
