//! Sends requests to one server under the name of its service. A server with several names selects its certificate by
//! the name in the TLS handshake, and a client that knows only the server's address sends none.

use reqwest::Url;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use tokio::net::lookup_host;

/// The name of a service, and the server to use for it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Alias {
    name: String,
    /// Host and port.
    server: String,
}

impl Alias {
    /// Returns the URL with the name instead of the server's address.
    pub(super) fn new(name: &str, url: &Url) -> Option<(Alias, Url)> {
        let server = format!("{}:{}", url.host_str()?, url.port_or_known_default()?);
        let mut aliased = url.clone();
        aliased.set_host(Some(name)).ok()?;
        // Without a port, the resolver's one applies, also after a redirect to the service.
        aliased.set_port(None).ok()?;
        Some((Alias { name: aliased.host_str()?.to_string(), server }, aliased))
    }
}

impl Resolve for Alias {
    fn resolve(&self, name: Name) -> Resolving {
        let server = match name.as_str() == self.name {
            true => self.server.clone(),
            false => format!("{}:0", name.as_str()),
        };
        Box::pin(async move {
            let found: Vec<_> = lookup_host(server).await?.collect();
            Ok(Box::new(found.into_iter()) as Addrs)
        })
    }
}
