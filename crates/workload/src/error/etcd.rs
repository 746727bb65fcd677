//! The errors of the `etcd` client.

use serde_json::Value;

use super::Error;

/// An error that only the `etcd` client has.
#[derive(Debug, Clone, thiserror::Error)]
pub enum EtcdError {
    #[error("etcd has no member")]
    NoMembers,
    #[error("connection lost: {0}")]
    ConnectionLost(Box<Error>),
    #[error("http {status}: {}", .message.as_deref().unwrap_or("no reason given"))]
    Status { status: u16, message: Option<String> },
    #[error("the response is not valid JSON")]
    InvalidJson,
    #[error("no mod_revision: {0}")]
    NoRevision(Value),
    #[error("expected base64 text: {0}")]
    InvalidBase64(Value),
    #[error("login: {0}")]
    Login(Box<Error>),
    #[error("etcd gave no token for the login")]
    NoToken,
    #[error("{0}; check `username` and `password`")]
    WrongCredentials(Box<Error>),
    #[error("{0}; etcd has users: set `username` and `password`")]
    LoginRequired(Box<Error>),
    #[error("{0}; the user must be allowed to read and write keys that begin with `firedrill/`")]
    PermissionDenied(Box<Error>),
    #[error(
        "{0}; etcd with users refuses this client certificate over its JSON gateway: set \
         `username`, `password`, and a `cert` without a common name"
    )]
    CommonName(Box<Error>),
    #[error("{0}; remove `username`, or enable authentication")]
    AuthenticationDisabled(Box<Error>),
    #[error("a key {FOREIGN}: {0}")]
    InvalidValue(String),
    #[error("read {FOREIGN}: a change")]
    ReadIsChange,
    #[error("{key} {FOREIGN}: a gap in the log before it")]
    GapInLog { key: String },
    #[error("{key} {FOREIGN}: nothing")]
    NoMessage { key: String },
    #[error("{key} {FOREIGN}: no account number")]
    NoAccountNumber { key: String },
}

const FOREIGN: &str = "contains a value that firedrill did not write";
