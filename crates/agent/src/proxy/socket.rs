//! Finds the inode of a connection's socket by its addresses.
//!
//! It asks the kernel for this one socket (sock_diag(7)), which takes about 10 µs regardless of the number of
//! sockets. If the kernel does not support that, it reads the socket table (`/proc/net/tcp`, and `tcp6` for programs
//! that connect to IPv4 through an IPv6 socket). That takes milliseconds, and longer with more sockets on the
//! machine.

use std::fs;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};
use std::os::fd::OwnedFd;

use rustix::net::netlink::{SOCK_DIAG, SocketAddrNetlink};
use rustix::net::{
    AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, recv, sendto, socket_with,
};

/// Finds single sockets.
#[derive(Debug)]
pub(super) struct Lookup {
    /// `None`: the kernel does not answer such requests.
    netlink: Option<OwnedFd>,
}

impl Lookup {
    pub fn new() -> Lookup {
        let family = AddressFamily::NETLINK;
        let flags = SocketFlags::CLOEXEC;
        let netlink = socket_with(family, SocketType::DGRAM, flags, Some(SOCK_DIAG)).ok();
        // A kernel without the module answers as if the socket did not exist.
        let find_own = |netlink: &OwnedFd| {
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).ok()?;
            query_kernel(netlink, listener.local_addr().ok()?, NO_PEER)
        };
        Lookup { netlink: netlink.filter(|netlink| find_own(netlink).is_some()) }
    }

    /// Returns the inode of the socket at `local` that is connected to `remote`, if a process still holds it.
    pub fn inode(&mut self, local: SocketAddr, remote: SocketAddr) -> Option<u64> {
        match &self.netlink {
            Some(netlink) => query_kernel(netlink, local, remote).filter(|inode| *inode != 0),
            None => search_table(local, remote),
        }
    }

    /// Whether a socket listens at this address. `None`: the kernel does not say.
    pub fn is_listening(&mut self, address: SocketAddr) -> Option<bool> {
        Some(query_kernel(self.netlink.as_ref()?, address, NO_PEER).is_some())
    }
}

/// The remote address of a listener.
const NO_PEER: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 0);
/// `SOCK_DIAG_BY_FAMILY`, the message type.
const BY_FAMILY: u16 = 20;
const REQUEST: u16 = 1;
const TCP: u8 = 6;
/// Length and offsets in the answer: `nlmsghdr`, then `inet_diag_msg` (linux/inet_diag.h).
const ANSWER_LENGTH: usize = 16 + 72;
const PORTS_AT: usize = 16 + 4;
const INODE_AT: usize = 16 + 68;

/// Asks the kernel. Returns `None` if it does not support the request, or does not find the socket.
fn query_kernel(netlink: &OwnedFd, local: SocketAddr, remote: SocketAddr) -> Option<u64> {
    let request = request(local, remote)?;
    sendto(netlink, &request, SendFlags::empty(), &SocketAddrNetlink::new(0, 0)).ok()?;
    let mut answer = [0; 512];
    // The kernel answers synchronously, so there is nothing to wait for.
    let (read, _) = recv(netlink, &mut answer[..], RecvFlags::DONTWAIT).ok()?;
    read_answer(answer.get(..read)?, local, remote)
}

fn request(local: SocketAddr, remote: SocketAddr) -> Option<Vec<u8>> {
    let (IpAddr::V4(from), IpAddr::V4(to)) = (local.ip(), remote.ip()) else { return None };
    let mut body = vec![AddressFamily::INET.as_raw() as u8, TCP, 0, 0];
    body.extend(u32::MAX.to_ne_bytes()); // in any state
    body.extend(local.port().to_be_bytes());
    body.extend(remote.port().to_be_bytes());
    for ip in [from, to] {
        body.extend(ip.octets());
        body.extend([0; 12]);
    }
    body.extend(0_u32.to_ne_bytes()); // on any interface
    body.extend([0xff; 8]); // with any cookie
    let mut message = Vec::with_capacity(16 + body.len());
    message.extend(u32::try_from(16 + body.len()).ok()?.to_ne_bytes());
    message.extend(BY_FAMILY.to_ne_bytes());
    message.extend(REQUEST.to_ne_bytes());
    message.extend([0; 8]); // sequence number and port ID, unused for a single request
    message.extend(body);
    Some(message)
}

fn read_answer(answer: &[u8], local: SocketAddr, remote: SocketAddr) -> Option<u64> {
    let answer = answer.get(..ANSWER_LENGTH)?;
    let kind = u16::from_ne_bytes(answer.get(4..6)?.try_into().ok()?);
    let port = |at: usize| Some(u16::from_be_bytes(answer.get(at..at + 2)?.try_into().ok()?));
    // The kernel may have returned a listener at this address instead.
    let same = port(PORTS_AT)? == local.port() && port(PORTS_AT + 2)? == remote.port();
    let inode = u32::from_ne_bytes(answer.get(INODE_AT..INODE_AT + 4)?.try_into().ok()?);
    (kind == BY_FAMILY && same).then_some(u64::from(inode))
}

fn search_table(local: SocketAddr, remote: SocketAddr) -> Option<u64> {
    let (IpAddr::V4(from), IpAddr::V4(to)) = (local.ip(), remote.ip()) else { return None };
    ["/proc/self/net/tcp", "/proc/self/net/tcp6"].iter().find_map(|table| {
        let text = firedrill_host::open_files::with_reserve(|| fs::read_to_string(table)).ok()?;
        let is_ipv6 = table.ends_with('6');
        find(
            &text,
            &table_address(from, local.port(), is_ipv6),
            &table_address(to, remote.port(), is_ipv6),
        )
    })
}

fn find(table: &str, local: &str, remote: &str) -> Option<u64> {
    let line = table.lines().skip(1).find_map(|line| {
        let rest = line.split_once(": ")?.1;
        rest.strip_prefix(local)?.strip_prefix(' ')?.strip_prefix(remote)?.strip_prefix(' ')
    })?;
    // Fields: state, queues, timer, retransmits, user, timeout, inode.
    let inode = line.split_ascii_whitespace().nth(6)?.parse().ok()?;
    (inode != 0).then_some(inode)
}

/// Formats an IPv4 address as in the table: each 32-bit word in native byte order.
fn table_address(ip: Ipv4Addr, port: u16, is_ipv6: bool) -> String {
    let word = u32::from_ne_bytes(ip.octets());
    let mapped = u32::from_ne_bytes([0, 0, 0xff, 0xff]);
    if is_ipv6 {
        format!("0000000000000000{mapped:08X}{word:08X}:{port:04X}")
    } else {
        format!("{word:08X}:{port:04X}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TABLE: &str = "\
  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
   0: 0100007F:1F90 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 111 1
   1: 0100007F:1F90 0200007F:1F91 01 00000000:00000000 00:00000000 00000000     0        0 222 1
   2: 0100007F:1F90 0200007F:1F92 06 00000000:00000000 00:00000000 00000000     0        0 0 1";

    #[test]
    fn socket_is_identified_by_both_addresses() {
        let inode = |remote: &str| find(TABLE, "0100007F:1F90", remote);
        assert_eq!(inode("0200007F:1F91"), Some(222));
        assert_eq!(inode("0200007F:1F92"), None, "closed: nobody holds it");
        assert_eq!(inode("0200007F:1F93"), None);
    }

    #[test]
    fn socket_is_found_over_ipv4_and_mapped_ipv6() {
        for bind in ["127.0.0.1:0", "[::ffff:127.0.0.1]:0"] {
            let listener = std::net::TcpListener::bind(bind).unwrap();
            let dial = listener.local_addr().unwrap();
            let stream = std::net::TcpStream::connect(dial).unwrap();
            let at = |port: u16| SocketAddr::from(([127, 0, 0, 1], port));
            let local = at(stream.local_addr().unwrap().port());
            let remote = at(dial.port());
            let found = search_table(local, remote).unwrap();
            assert!(
                firedrill_host::sockets::held_by(std::process::id().cast_signed())
                    .any(|held| held == found),
                "{bind}"
            );
            assert_eq!(Lookup::new().inode(local, remote), Some(found), "{bind}");
            assert_ne!(Lookup::new().is_listening(remote), Some(false), "{bind}");
            assert_ne!(Lookup::new().is_listening(local), Some(true), "{bind}");
        }
    }

    #[test]
    fn missing_and_listening_sockets_have_no_inode() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let remote = SocketAddr::from(([127, 0, 0, 1], 9));
        assert_eq!(Lookup::new().inode(listener.local_addr().unwrap(), remote), None);
    }
}
