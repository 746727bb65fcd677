//! The connection to the API server.
//!
//! May use `objects`, `permissions` and `error`.

pub(crate) mod access_review;
pub(crate) mod cluster;
pub(crate) mod connection;
pub(crate) mod kubeconfig;
pub(crate) mod login;
pub(crate) mod request_timeout;
pub(crate) mod secrets;
