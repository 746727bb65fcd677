//! The errors that the clients of SQL databases share.

use super::Error;
use firedrill_record::history::Key;
use firedrill_record::inventory::NodeId;

/// An error of the `mysql` or the `postgres` client.
#[derive(Debug, Clone, thiserror::Error)]
pub enum SqlError {
    #[error("node {node}: its endpoint `{address}` is not host:port")]
    InvalidEndpoint { node: NodeId, address: String },
    #[error("its address is not host:port")]
    InvalidAddress,
    #[error("the server does not use TLS; set `sslmode: prefer` or `disable`")]
    TlsUnsupported,
    #[error("the server refuses connections without TLS; remove `sslmode: disable`")]
    TlsRequired,
    #[error("database does not allow writes")]
    ReadOnly,
    #[error("no server accepts writes; the last error: {0}")]
    NoWritableServer(Box<Error>),
    #[error("found no server that accepts writes in time")]
    SearchTimeout,
    #[error("the search for a primary ended unexpectedly: {0}")]
    SearchAborted(String),
    #[error("account {0} does not exist")]
    NoSuchAccount(Key),
}
