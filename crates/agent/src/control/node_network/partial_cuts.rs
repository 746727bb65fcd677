//! Cuts that affect only part of a node's traffic: single ports, and hosts that are not nodes. Resolves these hosts,
//! and tests the cuts with TCP connects.
//!
//! A connect shows whether a port's traffic passes, even if no process listens there. Without a cut it is accepted or
//! refused; with a cut it times out. For an outside host, a missing answer proves a cut only if the host answered
//! before.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures::future::{FutureExt, join_all};

use super::NodeNetwork;
use super::prove::{NetworkNode, SILENCE, Topology, not_measured, with_retries};
use super::wiring::numbers;
use crate::control::judge::{Measurement, confirmed, ms, refuted};
use crate::control::network::Agent;
use crate::control::shaping::sent;
use crate::error::ControlError;
use crate::network::connect::connect;
use crate::network::protocol::{Connect, Done, Order};
use firedrill_core::condition::{Delivery, Link, Links, Peer, Revision};
use firedrill_record::inventory::NodeId;

/// Cut ports by peer. For an outside host, an empty set means all ports.
type Cuts = BTreeMap<Peer, BTreeSet<u16>>;

/// Port for testing an outside host if the cut names none.
const DEFAULT_PORT: u16 = 443;

/// A host that is not a node.
#[derive(Debug, Clone, Default)]
pub(super) struct Host {
    /// Its addresses, as resolved by the node.
    pub addresses: BTreeSet<IpAddr>,
    /// The addresses tested before the cut, and whether each answered.
    answered: BTreeMap<SocketAddr, bool>,
}

impl Host {
    fn answering(&self, port: u16) -> Vec<SocketAddr> {
        let matching =
            self.answered.iter().filter(|(at, answered)| at.port() == port && **answered);
        matching.map(|(at, _)| *at).collect()
    }
}

/// Returns the cuts of ports and outside hosts.
fn cuts(links: &Links, names: &BTreeMap<String, u16>) -> Cuts {
    let mut cuts = Cuts::new();
    for (peer, ports) in links.ports_from.iter().chain(&links.ports_to) {
        cuts.entry(peer.clone()).or_default().extend(numbers(ports, names));
    }
    for peer in links.from.keys().chain(links.to.keys()) {
        if let Peer::Outside(_) = peer {
            cuts.entry(peer.clone()).or_default();
        }
    }
    cuts
}

impl NodeNetwork {
    /// Returns true if the addresses of a requested outside host are not known yet.
    pub(super) fn has_unresolved_hosts(&self) -> bool {
        !self.hosts().is_subset(&self.outside.keys().cloned().collect())
    }

    fn hosts(&self) -> BTreeSet<String> {
        let outside = self.links.peers().into_iter().filter_map(|peer| match peer {
            Peer::Outside(host) => Some(host.clone()),
            Peer::Node(_) | Peer::Clients => None,
        });
        outside.collect()
    }

    /// Removes the outside hosts that have no requested cut, after their heal was proven.
    pub fn forget_outside(&mut self) {
        let hosts = self.hosts();
        // A cut is measured again after it has healed.
        let replaced = |host: &String| {
            self.replaced_cuts.iter().any(|links| links.involves(&Peer::Outside(host.clone())))
        };
        self.outside.retain(|host, _| hosts.contains(host) || replaced(host));
    }

    /// Resolves the outside hosts of the requested cuts, once for the duration of each cut. Also tests whether they
    /// answer before the cut.
    pub(super) async fn resolve_outside_hosts(
        &mut self,
        agent: &Arc<Agent>,
        ports: &BTreeMap<String, u16>,
    ) -> Result<(), ControlError> {
        for name in self.hosts() {
            if let Entry::Vacant(entry) = self.outside.entry(name) {
                let addresses = match entry.key().parse::<IpAddr>() {
                    Ok(address) => BTreeSet::from([address]),
                    Err(_) => resolve_host(agent, entry.key()).await?,
                };
                entry.insert(Host { addresses, ..Host::default() });
            }
        }
        for (peer, ports) in cuts(&self.links, ports) {
            let Peer::Outside(name) = peer else { continue };
            let Some(host) = self.outside.get(&name) else { continue };
            let ports = if ports.is_empty() { BTreeSet::from([DEFAULT_PORT]) } else { ports };
            let all = host.addresses.iter().flat_map(|a| {
                ports.iter().map(|port| SocketAddr::new(*a, *port)).collect::<Vec<_>>()
            });
            let untried = all.filter(|at| !host.answered.contains_key(at));
            let attempts = untried.map(|to| async move {
                let answer = agent.request(Order::Connect { to, wait: SILENCE }).await;
                let answered =
                    matches!(answer, Ok(Done::Connected { how, .. }) if how != Connect::Silent);
                (to, answered)
            });
            let results = join_all(attempts).await;
            if let Some(host) = self.outside.get_mut(&name) {
                host.answered.extend(results);
            }
        }
        Ok(())
    }

    /// Measures the requested cuts and the replaced ones. Also returns the revision of the replaced cuts, unless
    /// they cannot be measured now.
    pub(super) async fn prove_cuts(
        &self,
        topology: &dyn Topology,
        id: &NodeId,
        node: &NetworkNode,
    ) -> (Vec<Measurement>, Option<Revision>) {
        if !node.place.running || node.place.paused {
            return (vec![], None);
        }
        let requested = cuts(&self.links, topology.ports());
        let mut due = requested.clone();
        for (peer, ports) in self.replaced_cuts.iter().flat_map(|old| cuts(old, topology.ports())) {
            due.entry(peer).or_default().extend(ports);
        }
        let links = &self.links;
        let link_delivery = |peer: &Peer| {
            let delivery = |map: &BTreeMap<Peer, Link>| map.get(peer).map(|link| link.delivery);
            delivery(&links.from).max(delivery(&links.to)).unwrap_or_default()
        };
        let mut measured = vec![];
        let mut shaped = vec![];
        for (peer, ports) in &due {
            let delivery = link_delivery(peer);
            if delivery.is_refusal() {
                continue; // refused on every port
            }
            if let (Peer::Outside(host), Delivery::Pass, Some(agent)) =
                (peer, delivery, &node.agent)
                && (links.from.contains_key(peer) || links.to.contains_key(peer))
            {
                shaped.push(self.prove_shaping(format!("{id} -> {host}"), agent, host));
                continue;
            }
            let all = BTreeSet::from([DEFAULT_PORT]);
            let outside = matches!(peer, Peer::Outside(_));
            let ports = if ports.is_empty() && outside { &all } else { ports };
            for port in ports {
                let is_port_cut = requested.get(peer).is_some_and(|cut| cut.contains(port));
                let cut = is_port_cut || delivery == Delivery::Drop;
                measured.push(self.prove_cut(topology, id, node, peer.clone(), *port, cut));
            }
        }
        let findings =
            join_all(measured).await.into_iter().flatten().chain(join_all(shaped).await).collect();
        (findings, Some(self.replaced_cuts.revision()))
    }

    /// An outside host echoes no datagrams. So a connect measures a delay, and the kernel's rules show the rest.
    async fn prove_shaping(&self, label: String, agent: &Agent, name: &str) -> Measurement {
        let host = self.outside.get(name).cloned().unwrap_or_default();
        let link = sent(&self.links).get(&Peer::Outside(name.into())).copied().unwrap_or_default();
        let wait = link.latency.0.saturating_sub(link.jitter.0).min(SILENCE);
        if !wait.is_zero()
            && let Some(to) = host.answering(DEFAULT_PORT).first().copied()
        {
            return match agent.request(Order::Connect { to, wait }).await {
                Ok(Done::Connected { how, took })
                    if how != Connect::Silent && Duration::from_nanos(took) < wait =>
                {
                    refuted(format!("{label}: answered within {}", ms(wait)))
                }
                Ok(_) => confirmed(format!("{label}: no answer within {}", ms(wait))),
                Err(cause) => not_measured(&label, &cause),
            };
        }
        match agent.request(Order::Count).await {
            Ok(Done::Counted(all)) if all.iter().any(|rule| rule.peers == host.addresses) => {
                confirmed(format!("{label}: the kernel has its rules"))
            }
            Ok(_) => refuted(format!("{label}: the kernel has no rule for it")),
            Err(cause) => not_measured(&label, &cause),
        }
    }

    async fn prove_cut(
        &self,
        topology: &dyn Topology,
        id: &NodeId,
        node: &NetworkNode,
        peer: Peer,
        port: u16,
        cut: bool,
    ) -> Vec<Measurement> {
        match &peer {
            Peer::Node(other) => {
                let Some(sender) = topology.network_node(other).await else { return vec![] };
                if !sender.place.running || sender.place.paused {
                    return vec![];
                }
                let address = node.place.address_for(&sender.place);
                let (Some(source), Some(address)) = (sender.agent, address) else { return vec![] };
                let label = format!("{other} -> {id}:{port}");
                vec![
                    measure_connect(
                        &label,
                        Some(source),
                        SocketAddr::new(address, port),
                        cut,
                        true,
                    )
                    .await,
                ]
            }
            Peer::Clients => {
                let Some(address) = node.place.addresses.first() else { return vec![] };
                let label = format!("clients -> {id}:{port}");
                let source = topology.client_agent();
                vec![
                    measure_connect(&label, source, SocketAddr::new(*address, port), cut, true)
                        .await,
                ]
            }
            Peer::Outside(host) => {
                let Some(agent) = &node.agent else { return vec![] };
                let answering = self.outside.get(host).map(|host| host.answering(port));
                let answering = answering.unwrap_or_default();
                if answering.is_empty() && cut {
                    return vec![refuted(never_answered(id, host, port))];
                }
                let findings = answering.into_iter().map(|to| async move {
                    let label = format!("{id} -> {host} ({to})");
                    measure_connect(&label, Some(agent.clone()), to, cut, false).await
                });
                join_all(findings).await
            }
        }
    }
}

fn never_answered(id: &NodeId, host: &str, port: u16) -> String {
    format!(
        "{id} -> {host}:{port}: no answer even before the fault, so the cut cannot be proven; \
         name a port that the host serves (`ports`)"
    )
}

pub(super) async fn resolve_host(
    agent: &Agent,
    host: &str,
) -> Result<BTreeSet<IpAddr>, ControlError> {
    match agent.request(Order::Addresses { host: host.to_string() }).await? {
        Done::Addresses(addresses) => Ok(addresses),
        other => Err(ControlError::unexpected(other)),
    }
}

/// Tests whether a connect is answered. `must_answer` says whether the absence of a cut requires an answer: an outside
/// host may have other reasons not to answer.
async fn measure_connect(
    label: &str,
    source: Option<Arc<Agent>>,
    to: SocketAddr,
    cut: bool,
    must_answer: bool,
) -> Measurement {
    let measure = || {
        let source = source.clone();
        async move {
            let (how, took) = match source {
                None => connect(to, SILENCE).await,
                Some(agent) => match agent.request(Order::Connect { to, wait: SILENCE }).await? {
                    Done::Connected { how, took } => (how, took),
                    other => return Err(ControlError::unexpected(other)),
                },
            };
            Ok(check_answer(label, cut, must_answer, how, Duration::from_nanos(took)))
        }
        .boxed()
    };
    with_retries(measure).await.unwrap_or_else(|cause| not_measured(label, &cause))
}

fn check_answer(
    label: &str,
    cut: bool,
    must_answer: bool,
    how: Connect,
    took: Duration,
) -> Measurement {
    if cut && how == Connect::Silent && took < SILENCE {
        // The local kernel reported an error immediately, which does not prove a cut.
        return refuted(format!("{label}: no route, with or without the fault"));
    }
    let text = match how {
        Connect::Accepted => format!("{label}: accepted after {}", ms(took)),
        Connect::Refused => format!("{label}: refused after {}", ms(took)),
        Connect::Silent => format!("{label}: no answer within {}", ms(took)),
    };
    match (cut, how == Connect::Silent) {
        (true, false) => refuted(format!("{text}, expected no answer")),
        (false, true) if must_answer => refuted(format!("{text}, expected an answer")),
        _ => confirmed(text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn silence_proves_a_cut_and_any_answer_disproves_it() {
        let took = SILENCE;
        let is_confirmed = |cut, must_answer, how| {
            check_answer("a -> b", cut, must_answer, how, took).is_confirmed
        };
        use Connect::{Accepted, Refused, Silent};
        assert!(is_confirmed(true, true, Silent) && is_confirmed(true, false, Silent));
        for how in [Accepted, Refused] {
            assert!(!is_confirmed(true, true, how) && is_confirmed(false, true, how));
        }
        assert!(!is_confirmed(false, true, Silent), "a node that says nothing is cut off still");
        assert!(is_confirmed(false, false, Silent), "an outside host may say nothing of its own");
        let immediate = check_answer("a -> b", true, false, Silent, Duration::from_millis(1));
        assert!(!immediate.is_confirmed, "a missing route proves no cut");
    }

    #[test]
    fn only_addresses_that_answered_at_the_port_count() {
        let at = |text: &str| text.parse::<SocketAddr>().unwrap();
        let answered = [("192.0.2.1:80", true), ("192.0.2.2:80", false), ("192.0.2.1:443", false)];
        let answered = answered.map(|(text, answered)| (at(text), answered)).into();
        let host = Host { answered, ..Host::default() };
        assert_eq!(host.answering(80), [at("192.0.2.1:80")]);
        assert!(host.answering(443).is_empty() && host.answering(22).is_empty());
    }
}
