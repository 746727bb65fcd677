//! Decides which parts of the kernel a fault requires, such as traffic shaping, and whether an agent has them. Pure.

use std::collections::BTreeMap;

use crate::error::NetworkError;
use crate::network::check_netem_link;
use crate::network::protocol::{Features, Shaping};
use firedrill_core::condition::{Condition, Link, Links, Peer};

/// Returns true if a condition requires more than a packet filter, and therefore depends on how the agent shapes
/// traffic.
pub fn is_shaped(condition: &Condition) -> bool {
    let links = &condition.links.on_any_port();
    links.from.iter().any(|(peer, link)| received(peer, *link).is_shaped())
        || sent(links).values().chain(links.gateways.values().flatten()).any(Link::is_shaped)
}

/// Returns true if an agent uses netem for a condition, where the kernel has it.
pub fn uses_netem(condition: &Condition) -> bool {
    let links = &condition.links.on_any_port();
    sent(links).values().chain(links.gateways.values().flatten()).any(Link::prefers_shaper)
}

/// Returns true if a condition requires a network agent.
pub fn is_networked(condition: &Condition) -> bool {
    condition.is_silent
        || !condition.links.is_healthy()
        || !condition.dns.is_healthy()
        || !condition.calls.is_empty()
}

/// Returns why an agent with this kind of shaping cannot apply a condition, and what would be possible.
pub fn cannot_shape(condition: &Condition, shaping: &Shaping) -> Option<String> {
    if let Shaping::Unfiltered(reason) = shaping {
        return is_networked(condition).then(|| format!("no network fault is available: {reason}"));
    }
    if !is_shaped(condition) {
        return None;
    }
    let links = condition.links.on_any_port();
    match shaping {
        Shaping::Nothing(reason) | Shaping::Unfiltered(reason) => {
            Some(format!("traffic shaping is not available: {reason}"))
        }
        // The agent's own shaper supports delays of any length, and only delays add up.
        Shaping::Tap(_) => None,
        Shaping::Netem => sent(&links).into_iter().find_map(|(peer, link)| {
            Some(format!("{}, towards {peer}", check_netem_link(&link).err()?))
        }),
    }
}

/// Returns the part of the packet filter that a condition needs and an agent lacks, with the remedy.
pub fn missing_feature(condition: &Condition, features: Features) -> Option<String> {
    let Links { to, from, .. } = condition.links.on_any_port();
    let links = || to.values().chain(from.values());
    let error = if !features.rewriting && !condition.dns.is_healthy() {
        NetworkError::NoRewriting
    } else if !features.rejecting && links().any(|link| link.delivery.is_refusal()) {
        NetworkError::NoRejecting
    } else if !features.random && links().any(|link| link.loss.fraction() > 0.0) {
        NetworkError::NoRandom
    } else {
        return None;
    };
    Some(error.to_string())
}

/// Returns the fault that a node's agent applies to traffic from a peer. Clients and outside hosts have no agent, so
/// their bandwidth is limited here.
pub(super) fn received(peer: &Peer, link: Link) -> Link {
    let bandwidth = if matches!(peer, Peer::Node(_)) { None } else { link.bandwidth };
    Link { bandwidth, ..link.delivery_only() }
}

/// Returns the faults that a node's agent applies to outgoing traffic. Clients and outside hosts have no agent, so the
/// faults of their traffic, except a bandwidth limit, are applied to the traffic that goes to them.
pub(super) fn sent(links: &Links) -> BTreeMap<&Peer, Link> {
    let mut sent: BTreeMap<&Peer, Link> =
        links.to.iter().map(|(peer, link)| (peer, *link)).collect();
    for (peer, link) in links.from.iter().filter(|(peer, _)| !matches!(peer, Peer::Node(_))) {
        let both = sent.entry(peer).or_default();
        *both = both.for_replies(Link { bandwidth: None, ..*link });
    }
    sent
}

#[cfg(test)]
mod tests {
    use super::*;
    use firedrill_text::quantity::{Bandwidth, Span};

    fn jitters(links: &[(&str, Peer, u64)]) -> Condition {
        let mut all = Links::default();
        for (way, peer, ms) in links {
            let link = Link { jitter: Span::millis(*ms), ..Link::default() };
            let ends = if *way == "from" { &mut all.from } else { &mut all.to };
            ends.insert(peer.clone(), link);
        }
        Condition { links: all, ..Condition::default() }
    }

    #[test]
    fn client_bandwidth_is_limited_at_the_node() {
        let narrow = Link { bandwidth: Some(Bandwidth::bits(1_000_000)), ..Link::default() };
        let mut links = Links::default();
        links.receive(Peer::Clients, narrow);
        assert_eq!(sent(&links)[&Peer::Clients], Link::default());
        assert_eq!(received(&Peer::Clients, narrow), narrow);
        assert_eq!(received(&Peer::Node("n2".into()), narrow), Link::default());
        assert!(is_shaped(&Condition { links, ..Condition::default() }));
    }

    #[test]
    fn only_faults_that_need_a_missing_feature_are_refused() {
        let none = Features {
            ingress: false,
            egress: false,
            rewriting: false,
            rejecting: false,
            random: false,
        };
        let reject = Link { delivery: firedrill_core::condition::Delivery::Reject, ..Link::CUT };
        let loss = Link { loss: firedrill_text::quantity::Ratio::ALL, ..Link::default() };
        for (link, option) in [(Link::CUT, None), (reject, Some("REJECT")), (loss, Some("NUMGEN"))]
        {
            let links = Links { to: [(Peer::Clients, link)].into(), ..Links::default() };
            let condition = Condition { links, is_silent: true, ..Condition::default() };
            assert_eq!(missing_feature(&condition, Features::default()), None);
            let reason = missing_feature(&condition, none);
            assert_eq!(reason.is_some(), option.is_some(), "{reason:?}");
            assert!(reason.unwrap_or_default().contains(option.unwrap_or_default()));
        }
    }

    #[test]
    fn netem_jitter_limit_counts_both_directions_for_clients() {
        let n2 = || Peer::Node("n2".into());
        let clients = || Peer::Clients;
        for (links, expected) in [
            (vec![("to", n2(), 2147)], None),
            (vec![("to", n2(), 2148)], Some("2s 148ms")),
            // The sending node applies the jitter of incoming traffic.
            (vec![("from", n2(), 1200), ("to", n2(), 1200)], None),
            (vec![("from", clients(), 1200), ("to", clients(), 1200)], Some("2s 400ms")),
        ] {
            let condition = jitters(&links);
            let reason = cannot_shape(&condition, &Shaping::Netem);
            let contains =
                |text: &&str| reason.as_ref().is_some_and(|reason| reason.contains(text));
            assert_eq!(expected.filter(contains), expected, "{links:?}: {reason:?}");
            assert_eq!(reason.is_some(), expected.is_some(), "{links:?}: {reason:?}");
            assert_eq!(cannot_shape(&condition, &Shaping::Tap("no netem".into())), None);
            let nothing = cannot_shape(&condition, &Shaping::Nothing("no tun".into()));
            assert!(nothing.is_some_and(|reason| reason.contains("no tun")));
        }
        // The node's own agent has no part in this fault.
        let received = jitters(&[("from", n2(), 1200)]);
        assert_eq!(cannot_shape(&received, &Shaping::Nothing("no tun".into())), None);
        let cut = Links { from: [(n2(), Link::CUT)].into(), ..Links::default() };
        let cut = Condition { links: cut, ..Condition::default() };
        assert_eq!(cannot_shape(&cut, &Shaping::Nothing("no tun".into())), None);
        let old = Shaping::Unfiltered("Linux 5.10".into());
        assert!(cannot_shape(&cut, &old).is_some_and(|reason| reason.contains("Linux 5.10")));
        assert_eq!(cannot_shape(&Condition::default(), &old), None);
    }
}
