//! The agent's own connections to the real resolver. Their packets carry a mark, so that the redirection rules skip
//! them.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use socket2::SockRef;
use tokio::net::{TcpSocket, TcpStream, UdpSocket};

use crate::network::netfilter::AGENT_QUERY_MARK;
use crate::network::netfilter::traffic::PROBE_MARK;

/// Returns a UDP socket that is connected to the resolver and bypasses the redirection.
pub(super) fn datagrams(resolver: SocketAddr) -> io::Result<UdpSocket> {
    let socket = unbound(resolver)?;
    SockRef::from(&socket).set_mark(AGENT_QUERY_MARK)?;
    connected(socket, resolver)
}

/// Returns a UDP socket that is connected to the resolver and redirected like that of any process.
pub(super) fn plain_datagrams(resolver: SocketAddr) -> io::Result<UdpSocket> {
    let socket = unbound(resolver)?;
    // Without the mark, the query only counts as traffic.
    let _ = SockRef::from(&socket).set_mark(PROBE_MARK);
    connected(socket, resolver)
}

/// Opens a TCP connection to the resolver that bypasses the redirection.
pub(super) async fn stream(resolver: SocketAddr) -> io::Result<TcpStream> {
    let socket = if resolver.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    SockRef::from(&socket).set_mark(AGENT_QUERY_MARK)?;
    socket.connect(resolver).await
}

fn unbound(resolver: SocketAddr) -> io::Result<std::net::UdpSocket> {
    match resolver {
        SocketAddr::V4(_) => std::net::UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)),
        SocketAddr::V6(_) => std::net::UdpSocket::bind((Ipv6Addr::UNSPECIFIED, 0)),
    }
}

fn connected(socket: std::net::UdpSocket, resolver: SocketAddr) -> io::Result<UdpSocket> {
    socket.connect(resolver)?;
    socket.set_nonblocking(true)?;
    UdpSocket::from_std(socket)
}
