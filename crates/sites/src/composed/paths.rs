//! The paths from a node to the gateways of other sites: their addresses, and the proof of their faults.
//!
//! A gateway has no agent, so connects measure a fault. Silence proves a cut only on a path that answered before.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use futures::future::join_all;
use tokio::time::timeout;

use firedrill_agent::control::Agent;
use firedrill_agent::control::judge::ms;
use firedrill_agent::network::protocol::{Connect, Done, Order};
use firedrill_core::condition::measurement::{Measurement, confirmed, refuted};
use firedrill_core::condition::{Delivery, Gateway, Link};
use firedrill_scenario::{Address, Host};

/// How long a node may take to resolve a name, and a gateway to answer before a fault.
const FIRST_ANSWER: Duration = Duration::from_secs(2);
/// A path is cut if it is silent for this much longer than twice its usual round trip.
const SILENCE: Duration = Duration::from_millis(300);
/// The most paths of a destination that a proof measures. A range may have hundreds.
const PATHS_MAX: usize = 8;

/// What a node knows about one destination.
#[derive(Debug, Clone, Default)]
pub(super) struct Paths {
    /// The destination's addresses, as the node resolves them. None includes another, or a loss would add up.
    pub gateways: BTreeSet<Gateway>,
    /// The addresses that were tested without a fault, each with its round trip if it answered.
    pub tested: BTreeMap<SocketAddr, Option<Duration>>,
}

impl Paths {
    /// Resolves the addresses, and tests those that are new. A name that does not resolve keeps its last addresses.
    /// `servers`: where the destination's nodes listen, for gateways without a port.
    pub async fn refresh(&mut self, agent: &Agent, addresses: &[Address], servers: &[SocketAddr]) {
        let resolved = join_all(addresses.iter().map(|address| resolve(agent, address))).await;
        let mut all: BTreeSet<_> = resolved.iter().flatten().flatten().copied().collect();
        if resolved.contains(&None) {
            all.extend(&self.gateways);
        }
        let is_widest =
            |one: &&Gateway| !all.iter().any(|other| other != *one && other.includes(one));
        self.gateways = all.iter().filter(is_widest).copied().collect();

        let new: BTreeSet<_> = all
            .iter()
            .flat_map(|gateway| addresses_to_test(gateway, servers))
            .filter(|to| !self.tested.contains_key(to))
            .collect();
        let tests = new.into_iter().map(async |to| (to, round_trip(agent, to).await));
        self.tested.extend(join_all(tests).await);
    }

    /// The current addresses that have answered, with their round trips.
    pub fn answering(&self) -> impl Iterator<Item = (SocketAddr, Duration)> {
        let all = self.tested.iter().filter_map(|(to, took)| Some((*to, (*took)?)));
        all.filter(|(to, _)| self.gateways.iter().any(|gateway| gateway.contains(*to)))
    }

    /// Measures whether the paths have these faults, or none.
    pub async fn prove(&self, agent: &Agent, label: &str, links: [Link; 2]) -> Vec<Measurement> {
        let is_healthy = links.iter().all(Link::is_healthy);
        let rules = match agent.request(Order::Count).await {
            Ok(Done::Counted(rules)) => rules,
            _ => return vec![refuted(format!("{label}: its agent does not list its rules"))],
        };
        let has_rule =
            |gateway: &Gateway| rules.iter().any(|rule| rule.peers.contains(&gateway.first));
        if !is_healthy && !self.gateways.iter().all(has_rule) {
            return vec![refuted(format!("{label}: the kernel has no rule for it"))];
        }
        let paths = self.answering().take(PATHS_MAX).map(async |(to, usual)| {
            let label = format!("{label} ({to})");
            let wait = 2 * usual + SILENCE + delay(links).1;
            match connect(agent, to, wait).await {
                Ok((how, took)) => judge(&label, links, how, took),
                Err(why) => refuted(format!("{label}: cannot be measured: {why}")),
            }
        });
        join_all(paths).await
    }
}

/// The first [`PATHS_MAX`] addresses of a gateway at which a server may answer.
fn addresses_to_test(gateway: &Gateway, servers: &[SocketAddr]) -> Vec<SocketAddr> {
    let is_single = gateway.first == gateway.last;
    let mut all = BTreeSet::new();
    // The servers supply what the gateway leaves open: the address within a range, and the port.
    for server in servers {
        let ip = if is_single { gateway.first } else { server.ip() };
        all.insert(SocketAddr::new(ip, gateway.port.unwrap_or(server.port())));
    }
    // A single address can be tested even if no server is known. Without a port, try that of HTTPS.
    if is_single {
        all.insert(SocketAddr::new(gateway.first, gateway.port.unwrap_or(443)));
    }
    all.into_iter().filter(|to| gateway.contains(*to)).take(PATHS_MAX).collect()
}

/// How long an address takes to accept or refuse a connection. `None`: it is silent, or the agent cannot test it.
async fn round_trip(agent: &Agent, to: SocketAddr) -> Option<Duration> {
    match connect(agent, to, FIRST_ANSWER).await {
        Ok((Connect::Accepted | Connect::Refused, took)) => Some(took),
        Ok((Connect::Silent, _)) | Err(_) => None,
    }
}

/// The least and the most time that these faults add to a round trip.
fn delay([to, from]: [Link; 2]) -> (Duration, Duration) {
    let both = to.for_replies(from);
    let least = if both.reorder.fraction() > 0.0 {
        Duration::ZERO
    } else {
        both.latency.0.saturating_sub(both.jitter.0)
    };
    (least, both.latency.0 + both.jitter.0)
}

/// Compares a connect with the faults. The other site may be down, so only a refusal needs an answer.
fn judge(label: &str, links: [Link; 2], how: Connect, took: Duration) -> Measurement {
    let text = match how {
        Connect::Accepted => format!("{label}: accepted after {}", ms(took)),
        Connect::Refused => format!("{label}: refused after {}", ms(took)),
        Connect::Silent => format!("{label}: no answer within {}", ms(took)),
    };
    let delivery = links[0].delivery.max(links[1].delivery);
    let (least, _) = delay(links);
    let expected = match (delivery, how) {
        (Delivery::Drop, Connect::Accepted | Connect::Refused) => "no answer".into(),
        (Delivery::Reset | Delivery::Reject, Connect::Accepted | Connect::Silent) => {
            "a refusal".into()
        }
        // A refusal may be an ICMP message, which no rule delays.
        (Delivery::Pass, Connect::Accepted) if took < least => format!("at least {}", ms(least)),
        _ => return confirmed(text),
    };
    refuted(format!("{text}, expected {expected}"))
}

async fn connect(
    agent: &Agent,
    to: SocketAddr,
    wait: Duration,
) -> Result<(Connect, Duration), String> {
    match agent.request(Order::Connect { to, wait }).await {
        Ok(Done::Connected { how, took }) => Ok((how, Duration::from_nanos(took))),
        Ok(other) => Err(format!("the agent answered {other:?}")),
        Err(error) => Err(error.to_string()),
    }
}

/// `None`: the node cannot resolve the name.
pub(super) async fn resolve(
    agent: &Agent,
    Address { host, port }: &Address,
) -> Option<Vec<Gateway>> {
    let gateway = |first: IpAddr, last| Gateway { first, last, port: *port };
    match host {
        Host::Range(range) => Some(vec![gateway(range.network(), range.broadcast())]),
        Host::Name(name) => {
            let answer =
                timeout(FIRST_ANSWER, agent.request(Order::Addresses { host: name.clone() }));
            let Ok(Ok(Done::Addresses(all))) = answer.await else { return None };
            Some(all.into_iter().map(|address| gateway(address, address)).collect())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use firedrill_text::quantity::Span;

    #[test]
    fn connect_must_show_the_fault_of_both_directions() {
        let is_proven =
            |links, how, ms| judge("", links, how, Duration::from_millis(ms)).is_confirmed;
        let far = [Link::of_distance(Span::millis(20)); 2];
        let one_way = [Link::default(), Link::CUT];
        assert!(is_proven(far, Connect::Accepted, 41) && !is_proven(far, Connect::Accepted, 21));
        assert!(is_proven(far, Connect::Refused, 21));
        assert!(
            is_proven(one_way, Connect::Silent, 300) && !is_proven(one_way, Connect::Refused, 1)
        );
    }
}
