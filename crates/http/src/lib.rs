//! The HTTP client of probes, notifications and the registry, and the TLS options and proxy rule of all connections.

pub mod client;
pub mod proxy;
pub mod tls;

/// Returns the innermost cause of an error: the message of the operating system or of the peer.
pub fn innermost(error: &dyn std::error::Error) -> String {
    let mut error = error;
    while let Some(source) = error.source() {
        error = source;
    }
    error.to_string()
}
