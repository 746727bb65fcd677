//! Lists and resets established TCP connections.
//!
//! A socket that is destroyed (`SOCK_DESTROY`, see sock_diag(7)) reports ECONNABORTED, which no network causes. A real
//! reset needs the sequence numbers, and only the socket knows them. So the agent *prompts* it with a stray segment
//! in the name of its peer, which the socket answers with an ACK. The packet filter turns the first such answer into a
//! reset for the peer, and refuses the second with a reset for the socket. This needs no raw socket, and no NET_RAW.

use std::io;
use std::net::{IpAddr, SocketAddr};

use nix::sys::socket::{setsockopt, sockopt::TcpRepair};
use rustix::io::Errno;
use socket2::{Domain, Socket, Type};

use super::netfilter::PROMPT_MARK;
use super::netlink::{ACK, DUMP, Family, Netlink, REQUEST, Reply};
use super::protocol::LinkFault;

const BY_FAMILY: u16 = 20;
const DESTROY: u16 = 21;
const TCP: u8 = 6;
const FAMILIES: [u8; 2] = [2, 10];
/// All states except those without a peer: LISTEN and CLOSE.
const WITH_PEER: u32 = !(1 << 10 | 1 << 7);
/// Size of a socket's identity in bytes: ports, addresses, interface, cookie.
const IDENTITY: usize = 48;

/// The attribute with a socket's mark, and the length of the fixed part before the attributes.
const MARK: u16 = 15;
const FIXED: usize = 72;

/// One end of a TCP connection.
#[derive(Debug)]
pub(super) struct Connection {
    pub local: SocketAddr,
    pub remote: SocketAddr,
    pub mark: u32,
    /// Whether a process still has it open.
    pub is_held: bool,
    family: u8,
    identity: [u8; IDENTITY],
}

/// Lists the ends of all connections in this namespace.
pub(super) fn connections() -> io::Result<Vec<Connection>> {
    let mut socket = Netlink::open(Family::SockDiag)?;
    let mut found = vec![];
    for family in FAMILIES {
        let mut request = socket.messages();
        request.message(BY_FAMILY, REQUEST | DUMP, &body(family, &[0; IDENTITY]));
        socket.dump(request, |reply| found.extend(parse(reply)))?;
    }
    Ok(found)
}

/// Destroys sockets, which resets their peers. Returns how many of them were still open.
pub(super) fn destroy(all: &[Connection]) -> io::Result<u32> {
    let mut socket = Netlink::open(Family::SockDiag)?;
    let mut count = 0;
    for Connection { family, identity, .. } in all {
        let mut request = socket.messages();
        request.message(DESTROY, REQUEST | ACK, &body(*family, identity));
        match socket.execute(request) {
            // The connection closed after the listing.
            Err(error) if Errno::from_io_error(&error) == Some(Errno::NOENT) => {}
            result => count += result.map(|()| 1)?,
        }
    }
    Ok(count)
}

/// Destroys the sockets that no process holds any more.
pub(super) fn drop_orphans() -> io::Result<()> {
    let mut orphans = connections()?;
    orphans.retain(|connection| !connection.is_held);
    destroy(&orphans).map(drop)
}

/// Prompts each socket with a connection on a refusing link, or else destroys it. If the kernel can neither list nor
/// destroy sockets, the packet filter resets each connection at its next packet.
pub(super) fn prompt_refused(links: &[LinkFault]) -> io::Result<()> {
    let is_refused = |connection: &Connection| {
        let mut refusing = links.iter().filter(|fault| fault.link.delivery.is_refusal());
        refusing.any(|fault| fault.covers(connection.remote, connection.local.port()))
    };
    let result = connections().and_then(|all| {
        let mut unreachable = vec![];
        for connection in all.into_iter().filter(is_refused) {
            if prompt(&connection).is_err() {
                unreachable.push(connection);
            }
        }
        destroy(&unreachable).map(drop)
    });
    match result.as_ref().err().and_then(Errno::from_io_error) {
        Some(Errno::NOENT | Errno::OPNOTSUPP) => Ok(()),
        _ => result,
    }
}

/// Sends one segment to a socket of this namespace, from the address of its peer.
fn prompt(connection: &Connection) -> io::Result<()> {
    let domain = Domain::for_address(connection.local);
    let socket = Socket::new(domain, Type::STREAM.nonblocking(), None)?;
    socket.set_ip_transparent_v4(true)?; // it also applies to IPv6
    socket.set_mark(PROMPT_MARK)?;
    // The node may listen on the same port as its peer. Only a socket under repair can still bind to that.
    setsockopt(&socket, TcpRepair, &1)?;
    socket.bind(&connection.remote.into())?;
    setsockopt(&socket, TcpRepair, &0)?;
    match socket.connect(&connection.local.into()) {
        Err(error) if Errno::from_io_error(&error) == Some(Errno::INPROGRESS) => Ok(()),
        result => result,
    }
}

/// Returns the body of a request for sockets with a peer.
fn body(family: u8, identity: &[u8; IDENTITY]) -> Vec<u8> {
    let mut body = vec![family, TCP, 0, 0];
    body.extend(WITH_PEER.to_ne_bytes());
    body.extend(identity);
    body
}

fn parse(reply: &Reply) -> Option<Connection> {
    let family = *reply.body.first()?;
    let address = |port_at: usize, at: usize| {
        let bytes = reply.body.get(at..)?;
        let ip = match family {
            2 => IpAddr::from(*bytes.first_chunk::<4>()?),
            _ => IpAddr::from(*bytes.first_chunk::<16>()?),
        };
        let port = u16::from_be_bytes(*reply.body.get(port_at..)?.first_chunk()?);
        Some(SocketAddr::new(ip.to_canonical(), port))
    };
    let mark = reply.attributes(FIXED).get(MARK).and_then(|bytes| bytes.first_chunk());
    Some(Connection {
        local: address(4, 8)?,
        remote: address(6, 24)?,
        mark: mark.map_or(0, |bytes| u32::from_ne_bytes(*bytes)),
        is_held: reply.body.get(68..FIXED)? != [0; 4],
        family,
        identity: *reply.body.get(4..)?.first_chunk()?,
    })
}
