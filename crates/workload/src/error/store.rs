//! The errors of the embedded store's client.

use std::sync::Arc;
use std::time::Duration;

/// An error that only the embedded store's client has.
#[derive(Debug, Clone, thiserror::Error)]
pub enum StoreError {
    /// `last` is the reason of the last attempt's outcome.
    #[error(
        "no leader answered within {} s ({last}); if the machine is too busy for {nodes} nodes, \
         use fewer",
        .limit.as_secs()
    )]
    NoLeader { limit: Duration, last: Arc<str>, nodes: usize },
    /// Holds the reason of the outcome.
    #[error("{0}")]
    Removal(Arc<str>),
    #[error("it closed the connection without an answer")]
    ConnectionClosed,
}
