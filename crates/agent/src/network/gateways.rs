//! The gateways of the namespace's routes, read through rtnetlink(7).

use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;

use super::netlink::{DUMP, Family, Netlink, REQUEST, Reply};

const NEW_ROUTE: u16 = 24;
const GET_ROUTE: u16 = 26;
/// The size of `struct rtmsg`.
const HEADER: usize = 12;
/// `RTA_GATEWAY`.
const GATEWAY: u16 = 5;

pub(super) fn gateways() -> io::Result<BTreeSet<IpAddr>> {
    let mut socket = Netlink::open(Family::Route)?;
    let mut request = socket.messages();
    request.message(GET_ROUTE, REQUEST | DUMP, &[0; HEADER]);
    let mut found = BTreeSet::new();
    socket.dump(request, |reply| found.extend(gateway(reply)))?;
    Ok(found)
}

fn gateway(reply: &Reply) -> Option<IpAddr> {
    if reply.kind != NEW_ROUTE {
        return None;
    }
    let attributes = reply.attributes(HEADER);
    let bytes = attributes.get(GATEWAY)?;
    let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
    v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok()
}
