//! The errors of the `postgres` client.

use firedrill_record::history::Call;

/// An error that only the `postgres` client has.
#[derive(Debug, Clone, thiserror::Error)]
pub enum PostgresError {
    #[error("the server is not ready to negotiate TLS")]
    TlsNotReady,
    #[error("login refused: {0}; check `user`, `password` and `database`")]
    LoginRefused(String),
    #[error(
        "{0}; the role in `user` must be allowed to create the schema `firedrill`, or own it and \
         its tables"
    )]
    PermissionDenied(String),
    #[error("{0:?} is not a transaction")]
    NotATransaction(Box<Call>),
}
