//! Measures the faults of single ports, other than cuts.
//!
//! The agents' datagrams use other ports, so they cannot show such a fault. A TCP connect to the port shows a delay or
//! a refusal, and the kernel's rules show the rest.

use std::net::SocketAddr;
use std::time::Duration;

use futures::future::{FutureExt, join_all};

use super::NodeNetwork;
use super::prove::{NetworkNode, SILENCE, Topology, client_side, not_measured, with_retries};
use super::wiring::{by_number, numbers};
use crate::control::client_side::ClientSide;
use crate::control::judge::{Measurement, check_connect, confirmed, ms, refuted};
use crate::control::network::Agent;
use crate::error::ControlError;
use crate::network::protocol::{Connect, Done, Order};
use firedrill_core::condition::{Delivery, Link, Peer, join_by_port};
use firedrill_record::inventory::NodeId;

impl NodeNetwork {
    /// Measures the requested faults of single ports, and those whose heal is not proven yet.
    pub(super) async fn prove_ports(
        &self,
        topology: &dyn Topology,
        id: &NodeId,
        node: &NetworkNode,
    ) -> Vec<Measurement> {
        let Some(agent) = &node.agent else { return vec![] };
        if !node.place.running || node.place.paused {
            return vec![];
        }
        let names = topology.ports();
        let requested = by_number(&self.links, names);
        let replaced = self.replaced_cuts.iter().flat_map(|old| by_number(old, names));
        let due = join_by_port(requested.clone(), replaced);

        let mut findings = vec![];
        let mut connects = vec![];
        for (port, affected) in &due {
            // The other end of a link may apply its whole fault.
            let has_rules = self.held.iter().any(|fault| fault.ports.contains(port));
            if has_rules || !requested.contains_key(port) {
                findings.push(self.prove_rules(agent, *port).await);
            }
            let of_port = requested.get(port).cloned().unwrap_or_default();
            let links = self.links.on_all_ports().join(of_port);
            for peer in affected.peers() {
                let [from, to] = [&links.from, &links.to].map(|all| all.get(peer).copied());
                let round_trip = round_trip(from.unwrap_or_default(), to.unwrap_or_default());
                let cuts = [&self.links.ports_from, &self.links.ports_to];
                let mut cuts = cuts.into_iter().filter_map(|all| all.get(peer));
                let is_cut = cuts.any(|cut| numbers(cut, names).contains(port));
                if !is_cut && shows_in_connect(round_trip) {
                    connects.push(measure_connect(topology, peer, (id, node), *port, round_trip));
                }
            }
        }
        findings.extend(join_all(connects).await.into_iter().flatten());
        findings
    }

    async fn prove_rules(&self, agent: &Agent, port: u16) -> Measurement {
        let label = format!("port {port}");
        let found = match agent.request(Order::Count).await {
            Ok(Done::Counted(all)) => all.iter().filter(|rule| rule.ports.contains(&port)).count(),
            Ok(other) => return not_measured(&label, &ControlError::unexpected(other)),
            Err(cause) => return not_measured(&label, &cause),
        };
        let expected = self.held.iter().filter(|fault| fault.ports.contains(&port)).count();
        match found {
            _ if found != expected => {
                refuted(format!("{label}: the kernel has {found} of {expected} link faults"))
            }
            0 => confirmed(format!("{label}: the kernel has no rule for it")),
            _ => confirmed(format!("{label}: the kernel has its rules")),
        }
    }
}

/// The faults that a request and its answer meet together.
fn round_trip(from: Link, to: Link) -> Link {
    Link { delivery: from.delivery.max(to.delivery), ..to.for_replies(from) }
}

/// Whether the result of a connect is certain. Cuts have their own measurement.
fn shows_in_connect(link: Link) -> bool {
    match link.delivery {
        Delivery::Pass => !link.has_random_faults() && link.bandwidth.is_none(),
        Delivery::Reset | Delivery::Reject => true,
        Delivery::Drop => false,
    }
}

/// Connects from a peer to a port of the node. `None`: the peer has no agent that could do that.
async fn measure_connect(
    topology: &dyn Topology,
    peer: &Peer,
    (id, node): (&NodeId, &NetworkNode),
    port: u16,
    link: Link,
) -> Option<Measurement> {
    let (label, source, address) = match peer {
        Peer::Node(other) => {
            let sender = topology.network_node(other).await?;
            if !sender.place.running || sender.place.paused {
                return None;
            }
            let address = node.place.address_for(&sender.place)?;
            (format!("{other} -> {id}:{port}"), ClientSide::Agent(sender.agent?), address)
        }
        Peer::Clients => {
            let address = *node.place.addresses.first()?;
            (format!("clients -> {id}:{port}"), client_side(topology)?, address)
        }
        Peer::Outside(_) => return None,
    };
    let wait = SILENCE + link.latency.0 + link.jitter.0;
    let measure = || {
        async {
            let (how, took) = source.connect(SocketAddr::new(address, port), wait).await?;
            Ok(check_answer(&label, link, how, Duration::from_nanos(took)))
        }
        .boxed()
    };
    Some(with_retries(measure).await.unwrap_or_else(|cause| not_measured(&label, &cause)))
}

/// The node need not listen on the port, and its backlog may be full. So any result can be that of a healthy link.
fn check_answer(label: &str, link: Link, how: Connect, took: Duration) -> Measurement {
    if link.delivery.is_refusal() {
        return check_connect(label, true, how, took);
    }
    let text = match how {
        Connect::Silent => format!("{label}: no answer within {}", ms(took)),
        Connect::Accepted | Connect::Refused => format!("{label}: answered after {}", ms(took)),
    };
    if took + link.jitter.0 < link.latency.0 {
        return refuted(format!("{text}, expected at least {}", ms(link.latency.0)));
    }
    confirmed(text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use firedrill_text::quantity::Span;

    #[test]
    fn early_answer_disproves_a_delay_and_acceptance_a_refusal() {
        let delayed = Link { latency: Span::millis(50), ..Link::default() };
        let both_ways = round_trip(delayed, delayed);
        let reset = round_trip(Link { delivery: Delivery::Reset, ..delayed }, Link::default());
        for (link, how, took, expected) in [
            (both_ways, Connect::Refused, 101, true),
            (both_ways, Connect::Accepted, 51, false),
            (reset, Connect::Refused, 1, true),
            (reset, Connect::Accepted, 1, false),
        ] {
            let finding = check_answer("a -> b:80", link, how, Duration::from_millis(took));
            assert_eq!(finding.is_confirmed, expected, "{}", finding.text);
        }
    }
}
