//! Finds out whether this network namespace has had connections to some addresses, also those that have ended.

use std::fs;
use std::net::{IpAddr, SocketAddr};

use super::netlink::{Attributes, DUMP, Family, Netlink, REQUEST};

/// `IPCTNL_MSG_CT_GET` of the subsystem for connection tracking.
const GET: u16 = 1 << 8 | 1;

/// Whether a connection may have gone to an address that `matches` accepts.
pub(super) fn may_have_called(matches: impl Fn(SocketAddr) -> bool) -> bool {
    match tracked_destinations().filter(|all| !all.is_empty()) {
        Some(all) => all.into_iter().any(matches),
        // The kernel tracks connections only in a namespace with rules that need it.
        None => opened_connections() != Some(0),
    }
}

fn tracked_destinations() -> Option<Vec<SocketAddr>> {
    let mut socket = Netlink::open(Family::Netfilter).ok()?;
    let mut request = socket.messages();
    let mut all = vec![];
    request.message(GET, REQUEST | DUMP, &[0; 4]);
    socket.dump(request, |reply| all.extend(destination(reply.attributes(4)))).ok()?;
    Some(all)
}

fn destination(connection: Attributes) -> Option<SocketAddr> {
    let original = connection.nested(1)?;
    let addresses = original.nested(1)?;
    let ports = original.nested(2)?;
    let address = match addresses.get(2) {
        Some(bytes) => IpAddr::from(<[u8; 4]>::try_from(bytes).ok()?),
        None => IpAddr::from(<[u8; 16]>::try_from(addresses.get(4)?).ok()?),
    };
    Some(SocketAddr::new(address, u16::from_be_bytes(ports.get(3)?.try_into().ok()?)))
}

/// How many TCP connections the namespace has ever opened.
pub(super) fn opened_connections() -> Option<u64> {
    let text = fs::read_to_string("/proc/net/snmp").ok()?;
    let mut lines =
        text.lines().filter(|line| line.starts_with("Tcp:")).map(|line| line.split(' '));
    let mut columns = lines.next()?.zip(lines.next()?);
    columns.find(|(name, _)| *name == "ActiveOpens")?.1.parse().ok()
}
