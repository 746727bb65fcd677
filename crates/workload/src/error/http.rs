//! The errors of the `http` client.

use std::net::SocketAddr;

use super::Error;
use firedrill_check::inventory::NodeId;

/// An error that only the `http` client has.
#[derive(Debug, Clone, thiserror::Error)]
pub enum HttpError {
    #[error("node {node} has no port `{port}`")]
    MissingPort { node: NodeId, port: String },
    #[error("no request to send")]
    NoRequests,
    #[error("the URL is unknown")]
    UnknownUrl,
    #[error("invalid URL: {0}")]
    InvalidUrl(String),
    #[error("no ready endpoint")]
    NoReadyEndpoint,
    #[error("status {0}")]
    Status(u16),
    #[error("no {} in the answer", quote(.0))]
    MissingText(String),
    #[error("redirect to the login")]
    RedirectToLogin,
    #[error("more than {0} redirects")]
    TooManyRedirects(usize),
    #[error(
        "redirect to {0}, which is neither an address nor a published port of a node, so firedrill \
         sends nothing to it"
    )]
    RedirectLeavesNodes(SocketAddr),
    #[error("{request}: {error}")]
    InRequest { request: String, error: Box<Error> },
    /// At a backend that is not a node.
    #[error("{error}; at {guest}")]
    AtGuest { guest: String, error: Box<Error> },
    #[error("{0}; `headers` or `login` identifies the client")]
    Unauthorized(Box<Error>),
    #[error("{error}; clients connect directly, and not through the proxy in {variable}")]
    ProxyIgnored { variable: &'static str, error: Box<Error> },
}

/// Puts a text in quotes, unless it already is.
fn quote(text: &str) -> String {
    match text.len() > 1 && text.starts_with('"') && text.ends_with('"') {
        true => text.into(),
        false => format!("\"{text}\""),
    }
}
