//! Lists the peers of a port's TCP connections (sock_diag(7)). This shows from which address clients reach the node,
//! which depends on the engine's address translation.

use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;

use super::reset::connections;

/// Returns the peers of all connections to this local port.
pub(super) fn callers(port: u16) -> io::Result<BTreeSet<SocketAddr>> {
    Ok(connections()?
        .into_iter()
        .filter(|end| end.local.port() == port)
        .map(|end| end.remote)
        .collect())
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn connection_shows_its_peer() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let to = listener.local_addr().unwrap();
        assert!(callers(to.port()).unwrap().is_empty());
        let stream = TcpStream::connect(to).unwrap();
        let _accepted = listener.accept().unwrap();
        assert_eq!(callers(to.port()).unwrap(), [stream.local_addr().unwrap()].into());
    }
}
