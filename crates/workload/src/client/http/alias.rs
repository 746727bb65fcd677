//! Sends requests to one server under the name of its service. A server with several names selects its certificate by
//! the name in the TLS handshake, and a client that knows only the server's address sends none.

use hyper::Uri;
use reqwest::Url;

/// The name of a service, and the server to use for it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Alias {
    name: String,
    host: String,
    port: u16,
}

impl Alias {
    /// Returns the URL with the name instead of the server's address.
    pub(super) fn new(name: &str, url: &Url) -> Option<(Alias, Url)> {
        let host = url.host_str()?.to_string();
        let port = url.port_or_known_default()?;
        let mut aliased = url.clone();
        aliased.set_host(Some(name)).ok()?;
        // Without a port, the server's one applies, also after a redirect to the service.
        aliased.set_port(None).ok()?;
        Some((Alias { name: aliased.host_str()?.to_string(), host, port }, aliased))
    }

    /// The server to connect to, if the URL's host is the name of this alias.
    pub(super) fn server_of(&self, url: &Url) -> Option<Uri> {
        if url.host_str() != Some(self.name.as_str()) {
            return None;
        }
        let port = url.port().unwrap_or(self.port);
        let server = format!("{}://{}:{port}", url.scheme(), self.host);
        server.parse().ok()
    }
}
