//! The agent's own network devices. A name prefix identifies them: a TAP device disappears with its process, but a
//! veth pair remains if the agent is killed, and the next agent removes it.

use std::io;

use rustix::io::Errno;

use super::interfaces::{DEVICE_PREFIX, all};
use super::netlink::{ACK, CREATE, EXCLUSIVE, Family, Messages, Netlink, REQUEST};

const NEW_LINK: u16 = 16;
const DELETE_LINK: u16 = 17;
const UP: u32 = 0x1;
/// Device attributes: name, MTU, queue length.
const NAME: u16 = 3;
const MTU: u16 = 4;
const QUEUE: u16 = 13;
/// Device type and, for a veth, its peer.
const LINK_INFO: u16 = 18;
const KIND: u16 = 1;
const DATA: u16 = 2;
const PEER: u16 = 1;
/// IPv6 settings of a device, and its address generation mode.
const AF_SPEC: u16 = 26;
const INET6: u16 = 10;
const ADDRESS_MODE: u16 = 8;
const NO_ADDRESS: u8 = 1;

/// IPv4 settings of a device, including `rp_filter`; 2 is loose mode.
const INET: u16 = 2;
const SETTINGS: u16 = 1;
const REVERSE_PATH: u16 = 8;
const ANY_DEVICE: u32 = 2;
/// A new address: IPv4, /32, permanent, host scope. It is a loopback address, so it attracts no traffic.
const NEW_ADDRESS: u16 = 20;
const HOST_ADDRESS_HEADER: [u8; 4] = [2, 32, 0x80, 254];
const ADDRESSES: [u16; 2] = [1, 2];
const PLACEHOLDER_ADDRESS: [u8; 4] = [127, 70, 68, 1];

/// Allows a device to receive packets whose replies leave through another device. With `rp_filter`, the kernel allows
/// this only in loose mode, and only on a device that has an address.
pub(super) fn allow_asymmetric_routing(index: u32) -> io::Result<()> {
    let mut socket = Netlink::open(Family::Route)?;
    let mut request = socket.messages();
    request.message(NEW_LINK, REQUEST | ACK, &header(index, 0));
    let any = |r: &mut Messages| r.attribute(REVERSE_PATH, &ANY_DEVICE.to_ne_bytes());
    request.nest(AF_SPEC, |r| r.nest(INET, |r| r.nest(SETTINGS, any)));
    socket.execute(request)?;
    let mut request = socket.messages();
    let header = [HOST_ADDRESS_HEADER, index.to_ne_bytes()].concat();
    request.message(NEW_ADDRESS, REQUEST | ACK | CREATE, &header);
    ADDRESSES.into_iter().for_each(|kind| request.attribute(kind, &PLACEHOLDER_ADDRESS));
    socket.execute(request)
}

/// Brings up one of the agent's devices. It gets the MTU of the interface whose frames it carries, a queue that can
/// hold a burst, and no IPv6 address, so that it sends no traffic of its own.
pub(super) fn bring_up(index: u32, mtu: u32, queue: u32) -> io::Result<()> {
    let mut socket = Netlink::open(Family::Route)?;
    let mut request = socket.messages();
    request.message(NEW_LINK, REQUEST | ACK, &header(index, 0));
    request.nest(AF_SPEC, |r| r.nest(INET6, |r| r.attribute(ADDRESS_MODE, &[NO_ADDRESS])));
    // A kernel without IPv6 rejects the request, and assigns no address either.
    let _ = socket.execute(request);
    let mut request = socket.messages();
    request.message(NEW_LINK, REQUEST | ACK, &header(index, UP));
    request.attribute(MTU, &mtu.to_ne_bytes());
    request.attribute(QUEUE, &queue.to_ne_bytes());
    socket.execute(request)
}

/// Takes any device down.
pub(super) fn take_down(index: u32) -> io::Result<()> {
    let mut socket = Netlink::open(Family::Route)?;
    let mut request = socket.messages();
    // The last two words are the new flags, and those that change.
    let header = [0, index, 0, UP].map(u32::to_ne_bytes).concat();
    request.message(NEW_LINK, REQUEST | ACK, &header);
    socket.execute(request)
}

/// Creates a veth pair: each device receives what the other sends (veth(4)).
pub(super) fn create_veth_pair(one: &str, other: &str) -> io::Result<()> {
    let mut socket = Netlink::open(Family::Route)?;
    let mut request = socket.messages();
    request.message(NEW_LINK, REQUEST | ACK | CREATE | EXCLUSIVE, &header(0, 0));
    request.text(NAME, one);
    request.nest(LINK_INFO, |r| {
        r.text(KIND, "veth");
        r.nest(DATA, |r| {
            r.nest(PEER, |r| {
                r.raw(&header(0, 0));
                r.text(NAME, other);
            });
        });
    });
    socket.execute(request)
}

/// Removes a device, its peer and all frames queued in it. A missing device is not an error.
pub(super) fn remove(index: u32) -> io::Result<()> {
    let mut socket = Netlink::open(Family::Route)?;
    let mut request = socket.messages();
    request.message(DELETE_LINK, REQUEST | ACK, &header(index, 0));
    match socket.execute(request) {
        Err(cause) if Errno::from_io_error(&cause) == Some(Errno::NODEV) => Ok(()),
        result => result,
    }
}

/// Removes every agent device in this namespace. Returns the number of removed devices.
///
/// The caller must have claimed the namespace: otherwise the devices may belong to a running agent.
pub(super) fn sweep() -> io::Result<usize> {
    let indexes: Vec<u32> =
        all()?.iter().filter(|i| i.name.starts_with(DEVICE_PREFIX)).map(|i| i.index).collect();
    indexes.iter().try_for_each(|index| remove(*index))?;
    Ok(indexes.len())
}

/// Returns the index of the device with this name.
pub(super) fn index_of(name: &str) -> io::Result<u32> {
    let socket = rustix::net::socket_with(
        rustix::net::AddressFamily::INET,
        rustix::net::SocketType::DGRAM,
        rustix::net::SocketFlags::CLOEXEC,
        None,
    )?;
    Ok(rustix::net::netdevice::name_to_index(&socket, name)?)
}

/// The fixed part of a device message.
fn header(index: u32, flags: u32) -> Vec<u8> {
    let index = index.to_ne_bytes();
    [[0; 4], index, flags.to_ne_bytes(), flags.to_ne_bytes()].concat()
}
