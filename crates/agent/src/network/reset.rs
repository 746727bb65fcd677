//! Closes established TCP connections: the kernel resets both ends (`SOCK_DESTROY`, see sock_diag(7)).

use std::io;
use std::net::IpAddr;

use rustix::io::Errno;

use super::netlink::{ACK, DUMP, Family, Netlink, REQUEST, Reply};
use super::protocol::LinkFault;

pub(super) const BY_FAMILY: u16 = 20;
const DESTROY: u16 = 21;
const TCP: u8 = 6;
pub(super) const FAMILIES: [u8; 2] = [2, 10];
/// All states except those without a peer: LISTEN and CLOSE.
const WITH_PEER: u32 = !(1 << 10 | 1 << 7);
/// Size of a socket's identity in bytes: ports, addresses, interface, cookie.
pub(super) const IDENTITY: usize = 48;

/// Resets every TCP connection of these links. Without `CONFIG_INET_DIAG_DESTROY` in the kernel this does nothing;
/// the packet filter then resets each connection at its next packet.
pub(super) fn reset_connections(links: &[&LinkFault]) -> io::Result<()> {
    let mut socket = Netlink::open(Family::SockDiag)?;
    let mut found = vec![];
    for family in FAMILIES {
        let mut request = socket.messages();
        request.message(BY_FAMILY, REQUEST | DUMP, &body(family, &[0; IDENTITY]));
        let dumped = socket.dump(request, |reply| {
            found.extend(identity(reply, links).map(|identity| (family, identity)));
        });
        match dumped.as_ref().err().and_then(Errno::from_io_error) {
            Some(Errno::NOENT) => return Ok(()),
            _ => dumped?,
        }
    }
    for (family, identity) in found {
        let mut request = socket.messages();
        request.message(DESTROY, REQUEST | ACK, &body(family, &identity));
        let destroyed = socket.execute(request);
        match destroyed.as_ref().err().and_then(Errno::from_io_error) {
            Some(Errno::OPNOTSUPP) => return Ok(()),
            // The connection closed after the dump.
            Some(Errno::NOENT) => {}
            _ => destroyed?,
        }
    }
    Ok(())
}

/// Returns the body of a request for sockets with a peer.
pub(super) fn body(family: u8, identity: &[u8; IDENTITY]) -> Vec<u8> {
    let mut body = vec![family, TCP, 0, 0];
    body.extend(WITH_PEER.to_ne_bytes());
    body.extend(identity);
    body
}

/// Returns the identity of the socket if it belongs to one of these links.
fn identity(reply: &Reply, links: &[&LinkFault]) -> Option<[u8; IDENTITY]> {
    let identity: [u8; IDENTITY] = reply.body.get(4..4 + IDENTITY)?.try_into().ok()?;
    let peer = peer(reply)?;
    links.iter().any(|link| link.covers(peer)).then_some(identity)
}

/// Returns the address of a socket's peer.
pub(super) fn peer(reply: &Reply) -> Option<IpAddr> {
    let address = reply.body.get(24..40)?;
    let address = match *reply.body.first()? {
        2 => IpAddr::from(<[u8; 4]>::try_from(address.get(..4)?).ok()?),
        _ => IpAddr::from(<[u8; 16]>::try_from(address).ok()?),
    };
    Some(address.to_canonical())
}
