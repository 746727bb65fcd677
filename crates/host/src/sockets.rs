//! Lists the TCP and Unix sockets of this network namespace (sock_diag(7)), and finds the processes that hold them.

use std::fs;
use std::io;
use std::net::{IpAddr, SocketAddr, SocketAddrV4};
use std::os::fd::OwnedFd;
use std::time::Duration;

use rustix::net::netlink::{SOCK_DIAG, SocketAddrNetlink};
use rustix::net::{
    AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, recv, sendto, socket_with,
};

use crate::open_files::with_reserve;
use firedrill_record::history::traffic::Quiet;

/// `SOCK_DIAG_BY_FAMILY`, and the types of the messages that end a listing.
const BY_FAMILY: u16 = 20;
const ERROR: u16 = 2;
const DONE: u16 = 3;
/// The flags of a request for one socket, and of one for all that match.
const SINGLE_REQUEST: u16 = 1;
const DUMP_REQUEST: u16 = 0x301;
const TCP: u8 = 6;
/// The lengths of `nlmsghdr` and `inet_diag_msg`.
const HEADER: usize = 16;
const FIXED: usize = 72;
/// The attribute with `tcp_info`.
const INFO: u16 = 2;
/// The length of `unix_diag_msg`, its attributes with the name and the peer, and the flags that ask for them.
const UNIX_FIXED: usize = 16;
const NAME: u16 = 0;
const PEER: u16 = 2;
const SHOW_NAME_AND_PEER: u32 = 1 | 4;

/// Sets of TCP states.
const LISTEN: u32 = 1 << 10;
const ESTABLISHED: u32 = 1 << 1;
const SYN_SENT: u32 = 1 << 2;
/// Those that a process can still hold: established, and closed by the peer.
const OPEN: u32 = ESTABLISHED | 1 << 8;
/// Those after the end of a connection.
const CLOSED: u32 = 1 << 4 | 1 << 5 | 1 << 6 | 1 << 9 | 1 << 11;

/// A TCP socket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Socket {
    /// Its own address.
    pub local: SocketAddr,
    /// The address of its peer.
    pub remote: SocketAddr,
    /// 0 if no process holds it.
    pub inode: u64,
    /// The bytes sent, the bytes received, and the segments with data. `None`: the kernel has forgotten them.
    pub counts: Option<[u64; 3]>,
    /// The time since it has received data. Zero unless its connection is established.
    pub quiet_for: Duration,
}

impl Socket {
    /// Whether it counts as [`Quiet`].
    pub fn is_quiet(&self) -> bool {
        self.quiet_for >= Quiet::AFTER
    }

    /// Whether this listener accepts connections to the address, if that is one of this machine.
    pub fn accepts(&self, address: SocketAddr) -> bool {
        self.local.port() == address.port()
            && (self.local.ip().is_unspecified() || self.local.ip() == address.ip())
    }
}

/// The sockets that listen.
pub fn listeners() -> io::Result<Vec<Socket>> {
    list(LISTEN, &[])
}

/// The callers' ends of the connections that their server has not answered yet.
pub fn pending_connections() -> io::Result<Vec<Socket>> {
    list(SYN_SENT, &[])
}

/// The ends of the open connections.
pub fn open_connections() -> io::Result<Vec<Socket>> {
    list(OPEN, &[])
}

/// The ends of the connections that were closed in the last minute, if one end has a port in this range. A machine can
/// have tens of thousands of others.
pub fn closed_connections(low: u16, high: u16) -> io::Result<Vec<Socket>> {
    let source = [compare(2, low, 20), compare(3, high, 12)].concat();
    let jump = step(1, 4, 20);
    let destination = [compare(4, low, 20), compare(5, high, 12)].concat();
    let attribute = [40_u16, 1].map(u16::to_ne_bytes).concat();
    list(CLOSED, &[attribute, source, jump, destination].concat())
}

/// The ends of the established connections whose own port is at least this one.
pub fn established_from(port: u16) -> io::Result<Vec<Socket>> {
    let attribute = [12_u16, 1].map(u16::to_ne_bytes).concat();
    list(ESTABLISHED, &[attribute, compare(2, port, 12)].concat())
}

/// The number of segments that one end of a connection has received, also those without data.
pub fn received_segments(local: SocketAddrV4, remote: SocketAddrV4) -> io::Result<u32> {
    let mut request = vec![AddressFamily::INET.as_raw() as u8, TCP, 1 << (INFO - 1), 0];
    request.extend(OPEN.to_ne_bytes());
    request.extend(local.port().to_be_bytes());
    request.extend(remote.port().to_be_bytes());
    for address in [local, remote] {
        request.extend(address.ip().octets());
        request.extend([0; 12]);
    }
    // Any interface, and no cookie.
    request.extend([0; 4]);
    request.extend([0xff; 8]);

    let netlink = send_request(&request, SINGLE_REQUEST)?;
    let mut answer = [0; 1024];
    let (length, _) = recv(&netlink, &mut answer, RecvFlags::DONTWAIT)?;
    let is_socket = bytes(&answer, 4).map(u16::from_ne_bytes) == Some(BY_FAMILY);
    let info = answer.get(HEADER + FIXED..length).and_then(|all| attribute(all, INFO));
    // `tcp_info` has `segs_in` at 140.
    match info.and_then(|info| bytes(info, 140)) {
        Some(count) if is_socket => Ok(u32::from_ne_bytes(count)),
        _ => Err(io::ErrorKind::NotFound.into()),
    }
}

/// A step of the kernel's filter: a test, and the distance to the next step if it holds and if it does not. A jump to
/// the end accepts the socket, and one beyond it rejects it.
fn step(test: u8, holds: u8, fails: u16) -> Vec<u8> {
    [[test, holds], fails.to_ne_bytes()].concat()
}

/// A step that tests a port.
fn compare(test: u8, port: u16, fails: u16) -> Vec<u8> {
    [step(test, 8, fails), step(0, 0, port)].concat()
}

/// The inodes of the sockets that a process holds.
pub fn held_by(pid: i32) -> impl Iterator<Item = u64> {
    let descriptors =
        with_reserve(|| fs::read_dir(format!("/proc/{pid}/fd"))).into_iter().flatten().flatten();
    descriptors.filter_map(|descriptor| {
        let link = fs::read_link(descriptor.path()).ok()?;
        link.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?.parse().ok()
    })
}

/// Describes the process that listens at an address of this machine, if this user may see it.
pub fn describe_listener(address: SocketAddr) -> Option<String> {
    // Binding shows whether the address is one of this machine.
    std::net::UdpSocket::bind((address.ip(), 0)).ok()?;
    let inode = listeners().ok()?.into_iter().find(|socket| socket.accepts(address))?.inode;
    let entries = fs::read_dir("/proc").ok()?.flatten();
    let mut pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    let pid: i32 = pids.find(|pid| held_by(*pid).any(|held| held == inode))?;
    // Its arguments may contain secrets.
    let name = fs::read_to_string(format!("/proc/{pid}/comm")).ok()?;
    Some(format!("process {pid} ({})", name.trim_end()))
}

/// The open connections to Unix sockets that have a name: the inodes of the caller's end, and of the server's.
pub fn unix_connections() -> io::Result<Vec<[u64; 2]>> {
    let mut request = vec![AddressFamily::UNIX.as_raw() as u8, 0, 0, 0];
    request.extend([OPEN, 0, SHOW_NAME_AND_PEER, 0, 0].into_iter().flat_map(u32::to_ne_bytes));
    dump(&request, |message| {
        let attributes = message.get(UNIX_FIXED..)?;
        attribute(attributes, NAME)?;
        let ends = [bytes(attribute(attributes, PEER)?, 0)?, bytes(message, 4)?];
        Some(ends.map(|inode| u32::from_ne_bytes(inode).into()))
    })
}

fn list(states: u32, filter: &[u8]) -> io::Result<Vec<Socket>> {
    let mut all = vec![];
    for family in [AddressFamily::INET, AddressFamily::INET6] {
        let mut request = vec![family.as_raw() as u8, TCP, 1 << (INFO - 1), 0];
        request.extend(states.to_ne_bytes().into_iter().chain([0; 48]));
        request.extend(filter);
        all.extend(dump(&request, parse)?);
    }
    Ok(all)
}

/// Sends a request to the kernel, and returns the socket that has its answer.
fn send_request(body: &[u8], request_flags: u16) -> io::Result<OwnedFd> {
    let family = AddressFamily::NETLINK;
    let flags = SocketFlags::CLOEXEC;
    let netlink =
        with_reserve(|| Ok(socket_with(family, SocketType::DGRAM, flags, Some(SOCK_DIAG))?))?;
    let mut request = ((HEADER + body.len()) as u32).to_ne_bytes().to_vec();
    request.extend(BY_FAMILY.to_ne_bytes().into_iter().chain(request_flags.to_ne_bytes()));
    request.extend([0; 8].iter().chain(body));
    sendto(&netlink, &request, SendFlags::empty(), &SocketAddrNetlink::new(0, 0))?;
    Ok(netlink)
}

fn dump<T>(body: &[u8], parse: impl Fn(&[u8]) -> Option<T>) -> io::Result<Vec<T>> {
    let netlink = send_request(body, DUMP_REQUEST)?;
    let mut all = vec![];
    let mut buffer = vec![0; 64 << 10];
    loop {
        // The kernel prepares each part when the one before is read, so there is nothing to wait for.
        let (length, _) = recv(&netlink, &mut buffer[..], RecvFlags::DONTWAIT)?;
        let mut rest = buffer.get(..length).unwrap_or_default();
        while let Some(message) = bytes(rest, 0).map(u32::from_ne_bytes) {
            let message = rest.get(..(message as usize).max(HEADER)).unwrap_or_default();
            match bytes(message, 4).map(u16::from_ne_bytes) {
                Some(DONE) => return Ok(all),
                Some(ERROR) | None => return Err(io::ErrorKind::Unsupported.into()),
                Some(_) => all.extend(parse(&message[HEADER..])),
            }
            rest = rest.get(message.len().next_multiple_of(4)..).unwrap_or_default();
        }
    }
}

fn bytes<const N: usize>(all: &[u8], at: usize) -> Option<[u8; N]> {
    all.get(at..)?.first_chunk().copied()
}

fn parse(message: &[u8]) -> Option<Socket> {
    let is_ipv4 = u16::from(*message.first()?) == AddressFamily::INET.as_raw();
    let address = |port_at, address_at| {
        let ip = if is_ipv4 {
            IpAddr::from(bytes::<4>(message, address_at)?)
        } else {
            IpAddr::from(bytes::<16>(message, address_at)?)
        };
        Some(SocketAddr::new(ip.to_canonical(), u16::from_be_bytes(bytes(message, port_at)?)))
    };
    let inode = u32::from_ne_bytes(bytes(message, 68)?).into();
    let counts = message.get(FIXED..).and_then(counts);
    let quiet_for = message.get(FIXED..).and_then(quiet_time).unwrap_or_default();
    Some(Socket { local: address(4, 8)?, remote: address(6, 24)?, inode, counts, quiet_for })
}

fn quiet_time(attributes: &[u8]) -> Option<Duration> {
    // `tcp_info` begins with the state, and has `last_data_recv` at 52.
    let info = attribute(attributes, INFO)?;
    if 1 << info.first()? != ESTABLISHED {
        return None;
    }
    Some(Duration::from_millis(u32::from_ne_bytes(bytes(info, 52)?).into()))
}

/// The bytes from the start of an attribute's value.
fn attribute(mut all: &[u8], kind: u16) -> Option<&[u8]> {
    while u16::from_ne_bytes(bytes(all, 2)?) != kind {
        let length = usize::from(u16::from_ne_bytes(bytes(all, 0)?)).max(4);
        all = all.get(length.next_multiple_of(4)..)?;
    }
    all.get(4..)
}

fn counts(attributes: &[u8]) -> Option<[u64; 3]> {
    let info = attribute(attributes, INFO)?;
    // The offsets of `bytes_acked`, `bytes_received`, `data_segs_in` and `data_segs_out` in `tcp_info`.
    let long = |at: usize| bytes(info, at).map(u64::from_ne_bytes);
    let short = |at: usize| bytes(info, at).map(u32::from_ne_bytes).map(u64::from);
    Some([long(120)?, long(128)?, short(152)? + short(156)?])
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn sockets_have_their_owner_and_their_bytes() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let owner = describe_listener(address).unwrap();
        assert!(owner.starts_with(&format!("process {} (", std::process::id())), "{owner}");
        let mut caller = TcpStream::connect(address).unwrap();
        caller.write_all(b"seven b").unwrap();
        let (mut served, _) = listener.accept().unwrap();
        served.read_exact(&mut [0; 7]).unwrap();
        let socket = open_connections().unwrap().into_iter().find(|s| s.local == address).unwrap();
        assert_eq!((socket.remote, socket.counts), (caller.local_addr().unwrap(), Some([0, 7, 1])));
        let is_found = |port| established_from(port).unwrap().iter().any(|s| s.local == address);
        assert!(is_found(address.port()) && !is_found(address.port() + 1));
        // `drop` closes it later if another test is reading this process's descriptors.
        served.shutdown(std::net::Shutdown::Write).unwrap();
        let is_listed = |low, high| {
            closed_connections(low, high).unwrap().iter().any(|closed| closed.local == address)
        };
        assert!(is_listed(address.port(), address.port()) && !is_listed(1, 1024));
    }
}
