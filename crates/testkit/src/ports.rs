//! TCP ports on loopback that no other test can get.

use std::net::{Ipv4Addr, SocketAddr};

use tokio::net::TcpSocket;

/// Reserves an address until the test program ends. It refuses connections until a server listens on it.
///
/// A socket stays bound to it, so the kernel gives its port neither to an outgoing connection nor to a program that
/// asks for any free port. A server can still listen there if it sets `SO_REUSEADDR`, as nearly all do.
pub fn address() -> SocketAddr {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
    socket.set_reuseaddr(true).unwrap();
    let address = socket.local_addr().unwrap();
    std::mem::forget(socket);
    address
}

/// The port of a new [`address`].
pub fn one() -> u16 {
    address().port()
}

/// The ports of `count` new addresses.
pub fn several(count: usize) -> Vec<u16> {
    (0..count).map(|_| one()).collect()
}
