//! Encrypts TCP connections of the clients of databases and brokers.

use std::io;
use std::sync::Arc;

use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::tls::{Tls, Trust};
use crate::Error;

/// Opens TLS connections.
#[derive(Clone)]
pub(super) struct Encryption {
    connector: TlsConnector,
    /// The server's name, if it is not the host of the connection.
    name: Option<ServerName<'static>>,
}

impl std::fmt::Debug for Encryption {
    fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
        f.debug_struct("Encryption").field("name", &self.name).finish_non_exhaustive()
    }
}

impl Encryption {
    /// Reads the files of `tls`.
    pub(super) fn new(tls: &Tls, trust: Trust) -> Result<Encryption, Error> {
        let connector = Arc::new(tls.config_for(trust)?).into();
        Ok(Encryption { connector, name: tls.name()? })
    }

    /// Performs the handshake on a new connection to `host`.
    pub(super) async fn handshake(
        &self,
        host: &str,
        stream: TcpStream,
    ) -> io::Result<TlsStream<TcpStream>> {
        let name = match &self.name {
            Some(name) => name.clone(),
            None => ServerName::try_from(host.to_string()).map_err(io::Error::other)?,
        };
        self.connector.connect(name, stream).await
    }
}

/// Returns the host of `host:port`, without the brackets of an IPv6 address.
#[cfg(any(feature = "mqtt", feature = "nats", feature = "redis"))]
pub(super) fn host_of(address: &str) -> &str {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    host.trim_start_matches('[').trim_end_matches(']')
}

/// Whether a server expects TLS on this port. It must not wait for a message of another protocol first.
#[cfg(any(feature = "mqtt", feature = "redis"))]
pub(super) async fn is_tls_expected(address: &str) -> bool {
    let Ok(trusting_any) = Encryption::new(&Tls::default(), Trust::Anything) else { return false };
    let Ok(stream) = TcpStream::connect(address).await else { return false };
    match trusting_any.handshake(host_of(address), stream).await {
        Ok(_) => true,
        // The server understood the handshake, and refused it.
        Err(e) => matches!(super::tls::find(&e), Some(rustls::Error::AlertReceived(_))),
    }
}
