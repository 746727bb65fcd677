//! A route that leads the packets with [`DROP_MARK`] to the loopback device (ip-rule(8), rtnetlink(7)).
//!
//! It outlasts an agent that is killed. No packet has the mark then, and the next agent removes it.

use std::io;

use rustix::io::Errno;

use super::rules::DROP_MARK;
use crate::network::netlink::{ACK, CREATE, EXCLUSIVE, Family, Netlink, REQUEST};

const NEW_ROUTE: u16 = 24;
const DELETE_ROUTE: u16 = 25;
const NEW_RULE: u16 = 32;
const DELETE_RULE: u16 = 33;
const INET: u8 = 2;
const INET6: u8 = 10;
/// The attributes of routes and rules.
const DEVICE: u16 = 4;
const PRIORITY: u16 = 6;
const MARK: u16 = 10;
const TABLE: u16 = 15;
const LOOPBACK: u32 = 1;
/// A route that an administrator has added, with the scope of this host, for local delivery.
const LOCAL_ROUTE: [u8; 3] = [4, 254, 2];
/// A rule that looks the packet up in a table.
const LOOK_UP: [u8; 3] = [0, 0, 1];

/// The route. Dropping this removes it.
#[derive(Debug)]
pub(super) struct DropRoute;

impl DropRoute {
    pub(super) fn add() -> io::Result<DropRoute> {
        let route = DropRoute;
        for family in [INET, INET6] {
            for kind in [NEW_ROUTE, NEW_RULE] {
                let Err(cause) = request(kind, CREATE | EXCLUSIVE, family) else { continue };
                // A namespace may have no IPv6.
                if family == INET && Errno::from_io_error(&cause) != Some(Errno::EXIST) {
                    return Err(cause);
                }
            }
        }
        Ok(route)
    }
}

impl Drop for DropRoute {
    fn drop(&mut self) {
        for family in [INET, INET6] {
            for kind in [DELETE_RULE, DELETE_ROUTE] {
                let _ = request(kind, 0, family); // what remains affects no packet
            }
        }
    }
}

fn request(kind: u16, flags: u16, family: u8) -> io::Result<()> {
    let (header, attributes): (_, &[(u16, u32)]) = match kind {
        NEW_ROUTE | DELETE_ROUTE => (LOCAL_ROUTE, &[(DEVICE, LOOPBACK)]),
        _ => (LOOK_UP, &[(PRIORITY, 1), (MARK, DROP_MARK)]),
    };
    let header = [&[family, 0, 0, 0, 0][..], &header, &[0; 4]].concat();
    let mut socket = Netlink::open(Family::Route)?;
    let mut request = socket.messages();
    request.message(kind, REQUEST | ACK | flags, &header);
    // The table has the number of the mark.
    for (attribute, value) in attributes.iter().chain(&[(TABLE, DROP_MARK)]) {
        request.attribute(*attribute, &value.to_ne_bytes());
    }
    socket.execute(request)
}
