//! Rules that drop the traffic with all hosts except the listed ones. They have chains of their own, so the rules of
//! links apply in addition.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use super::batch::{Batch, Hook, Table};
use super::expression::{End, Transport, Version};
use super::rules::{DROP_MARK, drop_unnoticed};
use super::traffic::{ACK, SYN};
use crate::network::protocol::{Features, KubeletProbes};

const INCOMING: &str = "confined input";
const OUTGOING: &str = "confined output";
const PROBED: &str = "probed";
const LOCALHOST: [IpAddr; 2] = [IpAddr::V4(Ipv4Addr::LOCALHOST), IpAddr::V6(Ipv6Addr::LOCALHOST)];

/// The probes of a kubelet that pass.
#[derive(Debug, Default)]
pub(in crate::network) struct ProbeRules {
    pub probes: KubeletProbes,
    /// The port at which the agent answers probes. `None`: they all reach the node's processes.
    pub listener: Option<u16>,
}

/// Writes the rules that drop all traffic except that with the `allowed` hosts. `None` removes the rules.
pub(super) fn write(
    batch: &mut Batch,
    allowed: Option<&BTreeSet<IpAddr>>,
    probes: &ProbeRules,
    features: Features,
) {
    let table = Table::Internet;
    batch.empty_chain(table, INCOMING, Some(Hook::Input));
    batch.empty_chain(table, OUTGOING, Some(Hook::RerouteLast));
    write_probes(batch, probes);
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
    // All other packets are dropped. Outgoing ones need a rule for each IP version, which any address can stand for.
    batch.rule(table, INCOMING, "", |e| e.drop());
    for any_address in LOCALHOST {
        batch.rule(table, OUTGOING, "", |e| {
            e.version(Version::from(any_address), false);
            drop_unnoticed(e, any_address, features);
        });
    }
}

fn write_probes(batch: &mut Batch, ProbeRules { probes, listener }: &ProbeRules) {
    let table = Table::Internet;
    let mut ports = probes.open_ports.clone();
    if let Some(listener) = *listener {
        ports.insert(listener);
        batch.empty_chain(table, PROBED, Some(Hook::TranslateInput));
        for &source in &probes.sources {
            for &port in &probes.answered_ports {
                write_redirection(batch, source, port, listener);
            }
        }
    } else {
        ports.extend(&probes.answered_ports);
    }
    for &source in &probes.sources {
        for &port in &ports {
            for (chain, remote, local) in [
                (INCOMING, End::Source, End::Destination),
                (OUTGOING, End::Destination, End::Source),
            ] {
                batch.rule(table, chain, "", |e| {
                    e.address(remote, source, false);
                    e.port(Transport::Tcp, local, port);
                    e.accept();
                });
            }
        }
    }
}

/// Writes a redirection that no packet matches.
pub(super) fn write_test_redirection(batch: &mut Batch) {
    batch.empty_chain(Table::Internet, PROBED, Some(Hook::TranslateInput));
    write_redirection(batch, Ipv4Addr::BROADCAST.into(), 1, 1);
}

fn write_redirection(batch: &mut Batch, source: IpAddr, port: u16, listener: u16) {
    batch.rule(Table::Internet, PROBED, "", |e| {
        e.address(End::Source, source, false);
        e.port(Transport::Tcp, End::Destination, port);
        // Tracking also takes up connections in their middle.
        e.tcp_flags(SYN | ACK, SYN);
        e.redirect(listener);
    });
}
