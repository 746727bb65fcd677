//! The HTTP client of probes, notifications and the registry, and the TLS options and proxy rule of all connections.
//!
//! - [`client`]: creates the client ([`client::Access::client_with`]), and reads bodies up to a limit.
//! - [`proxy`]: chooses the proxy for a server. The Kubernetes target uses it too.
//! - [`authority`]: makes the certificates with which a proxy decrypts calls.
//! - [`tls`]: reads certificates and keys, and explains failed handshakes. The workload's clients use it too.

pub mod authority;
pub mod client;
mod error;
pub mod proxy;
pub mod tls;

pub use client::DirectClient;
pub use error::Error;

/// Returns the innermost cause of an error: the message of the operating system or of the peer.
pub fn root_cause(error: &dyn std::error::Error) -> String {
    let mut error = error;
    while let Some(source) = error.source() {
        error = source;
    }
    error.to_string()
}
