//! Rules that drop the traffic with all hosts except the listed ones. They have chains of their own, so the rules of
//! links apply in addition.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use super::batch::{Batch, Hook, Table};
use super::expression::{End, Version};
use super::rules::{DROP_MARK, drop_via_loopback};

const INCOMING: &str = "confined input";
const OUTGOING: &str = "confined output";
const LOCALHOST: [IpAddr; 2] = [IpAddr::V4(Ipv4Addr::LOCALHOST), IpAddr::V6(Ipv6Addr::LOCALHOST)];

/// `None` removes the rules.
pub(super) fn write(batch: &mut Batch, allowed: Option<&BTreeSet<IpAddr>>) {
    let table = Table::Internet;
    batch.empty_chain(table, INCOMING, Some(Hook::Input));
    batch.empty_chain(table, OUTGOING, Some(Hook::RerouteLast));
    let Some(allowed) = allowed else { return };
    batch.rule(table, INCOMING, "", |e| {
        e.marked(DROP_MARK);
        e.drop();
    });
    batch.rule(table, INCOMING, "", |e| {
        e.arrived_on_loopback();
        e.accept();
    });
    batch.rule(table, OUTGOING, "", |e| {
        e.on_loopback();
        e.accept();
    });
    // A DNS query that was redirected to the agent still has the device of its first route.
    let redirected = LOCALHOST.as_slice();
    for (chain, end, local) in
        [(INCOMING, End::Source, [].as_slice()), (OUTGOING, End::Destination, redirected)]
    {
        // The allowed hosts could not be reached without it.
        batch.rule(table, chain, "", |e| {
            e.neighbour_discovery();
            e.accept();
        });
        for address in allowed.iter().chain(local) {
            batch.rule(table, chain, "", |e| {
                e.address(end, address.to_canonical(), false);
                e.accept();
            });
        }
    }
    batch.rule(table, INCOMING, "", |e| e.drop());
    for address in LOCALHOST {
        batch.rule(table, OUTGOING, "", |e| {
            e.version(Version::from(address), false);
            drop_via_loopback(e, address);
        });
    }
}
