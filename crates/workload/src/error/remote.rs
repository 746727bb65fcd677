//! The errors of load generators, and of the runner's connections to them.

use std::time::Duration;

/// Why a generator cannot run clients.
#[derive(Debug, Clone, thiserror::Error)]
#[allow(missing_docs)] // the messages describe the variants
pub enum GeneratorError {
    #[error(
        "only {connected} of {expected} generators connected within {} s; does a NetworkPolicy \
         keep them from port {port} of the runner's pod?",
        .limit.as_secs()
    )]
    TooFew { connected: usize, expected: usize, limit: Duration, port: u16 },
    #[error("cannot connect to the runner at {address}: {cause}")]
    NoRunner { address: String, cause: String },
    #[error("generator {name} cannot start its clients: {cause}")]
    Start { name: String, cause: String },
    #[error(
        "the way to generator {name} and back takes {} ms, limit {} ms; that would hide \
         violations, so run it closer to the runner",
        .round_trip.as_millis(), .limit.as_millis()
    )]
    TooFar { name: String, round_trip: Duration, limit: Duration },
    #[error("lost generator {name}: {cause}")]
    Lost { name: String, cause: Box<GeneratorError> },
    #[error("cannot encrypt the connection to the runner: {0}; do both have the same token?")]
    Handshake(String),
    #[error("its clock has jumped, or runs more than 0.1% faster than the runner's")]
    FastClock,
    #[error(
        "its reports keep taking more than {} ms, which would hide violations; run it closer to \
         the runner, or lower `rate`",
        .0.as_millis()
    )]
    SlowLink(Duration),
    #[error("the connection ended")]
    Closed,
    #[error("no message for {} s", .0.as_secs())]
    Silent(Duration),
    #[error("{0}")]
    Connection(String),
}
