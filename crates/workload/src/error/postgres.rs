//! The errors of the `postgres` client.

use super::Error;
use firedrill_check::history::{Call, Key};
use firedrill_check::inventory::NodeId;

/// An error that only the `postgres` client has.
#[derive(Debug, Clone, thiserror::Error)]
pub enum PostgresError {
    #[error("node {node}: its endpoint `{address}` is not host:port")]
    InvalidEndpoint { node: NodeId, address: String },
    #[error("its address is not host:port")]
    InvalidAddress,
    #[error("the server is not ready to negotiate TLS")]
    TlsNotReady,
    #[error("the server does not use TLS; set `sslmode: prefer` or `disable`")]
    TlsUnsupported,
    #[error("the server refuses connections without TLS; remove `sslmode: disable`")]
    TlsRequired,
    #[error("login refused: {0}; check `user`, `password` and `database`")]
    LoginRefused(String),
    #[error(
        "{0}; the role in `user` must be allowed to create the schema `firedrill`, or own it and \
         its tables"
    )]
    PermissionDenied(String),
    #[error("database does not allow writes")]
    ReadOnly,
    #[error("no server accepts writes; the last error: {0}")]
    NoWritableServer(Box<Error>),
    #[error("found no server that accepts writes in time")]
    SearchTimeout,
    #[error("the search for a primary ended unexpectedly: {0}")]
    SearchAborted(String),
    #[error("{0:?} is not a transaction")]
    NotATransaction(Box<Call>),
    #[error("account {account} does not exist, or has less than {amount}")]
    InsufficientFunds { account: Key, amount: i64 },
    #[error("account {0} does not exist")]
    NoSuchAccount(Key),
}
