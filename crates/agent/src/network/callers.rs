//! Lists the peers of a port's TCP connections (sock_diag(7)). This shows from which address clients reach the node,
//! which depends on the engine's address translation.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, SocketAddr};

use super::netlink::{DUMP, Family, Netlink, REQUEST, Reply};
use super::reset::{BY_FAMILY, FAMILIES, IDENTITY, body, peer};

/// Returns the peers of all connections to this local port.
pub(super) fn callers(port: u16) -> io::Result<BTreeSet<SocketAddr>> {
    let mut socket = Netlink::open(Family::SockDiag)?;
    let mut found = BTreeSet::new();
    for family in FAMILIES {
        let mut request = socket.messages();
        request.message(BY_FAMILY, REQUEST | DUMP, &body(family, &[0; IDENTITY]));
        socket.dump(request, |reply| found.extend(caller(reply, port)))?;
    }
    Ok(found)
}

fn caller(reply: &Reply, port: u16) -> Option<SocketAddr> {
    let number = |at: usize| Some(u16::from_be_bytes(reply.body.get(at..at + 2)?.try_into().ok()?));
    let address: IpAddr = peer(reply)?;
    (number(4)? == port).then_some(SocketAddr::new(address, number(6)?))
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
