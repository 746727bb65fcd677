//! Computes the faults that several links have in common: the counterpart of
//! [`Condition::join`](super::Condition::join) for links.

use std::collections::{BTreeMap, BTreeSet};

use super::links::{GatewayLinks, Link, Links, Peer, Port, join_by_port};
use firedrill_record::inventory::NodeId;

impl Link {
    /// Returns the faults that both links have. In each field the weaker one applies.
    #[must_use]
    pub fn meet(self, other: Link) -> Link {
        Link {
            delivery: self.delivery.min(other.delivery),
            latency: self.latency.min(other.latency),
            distance: self.distance.min(other.distance),
            jitter: self.jitter.min(other.jitter),
            bandwidth: self.bandwidth.zip(other.bandwidth).map(|(a, b)| a.max(b)),
            loss: self.loss.min(other.loss),
            duplicate: self.duplicate.min(other.duplicate),
            corrupt: self.corrupt.min(other.corrupt),
            reorder: self.reorder.min(other.reorder),
            correlation: self.correlation.min(other.correlation),
        }
    }
}

fn meet_gateways(a: &GatewayLinks, b: &GatewayLinks) -> GatewayLinks {
    let common = a.iter().filter_map(|(gateway, [to, from])| {
        b.get(gateway).map(|other| (*gateway, [to.meet(other[0]), from.meet(other[1])]))
    });
    common.filter(|(_, links)| !links.iter().all(Link::is_healthy)).collect()
}

impl Links {
    /// Returns the faults that all these nodes have in common. A node has no link to itself, so faults between these
    /// nodes are not included.
    #[must_use]
    pub fn in_common<'a>(all: impl IntoIterator<Item = &'a Links>) -> Links {
        let all = all.into_iter().cloned();
        all.reduce(|a, b| Links {
            from: meet_by_key(&a.from, &b.from),
            to: meet_by_key(&a.to, &b.to),
            ports_from: meet_by_key(&a.ports_from, &b.ports_from),
            ports_to: meet_by_key(&a.ports_to, &b.ports_to),
            by_port: meet_by_key(&a.by_port, &b.by_port),
            confined: a.confined && b.confined,
            from_others: a.from_others.meet(b.from_others),
            to_others: a.to_others.meet(b.to_others),
            gateways: meet_gateways(&a.gateways, &b.gateways),
        })
        .unwrap_or_default()
    }

    /// Returns the faults that the links to all of these nodes have in common, as faults of the link to `peer`.
    #[must_use]
    pub fn common_toward(&self, nodes: &[&NodeId], peer: &Peer) -> Links {
        let by_port = self.by_port.iter();
        let by_port = by_port.map(|(port, links)| (port.clone(), links.common_toward(nodes, peer)));
        Links {
            by_port: join_by_port(BTreeMap::new(), by_port),
            from: toward(&self.from, nodes, peer),
            to: toward(&self.to, nodes, peer),
            ports_from: toward(&self.ports_from, nodes, peer),
            ports_to: toward(&self.ports_to, nodes, peer),
            ..Links::default()
        }
    }
}

/// Faults whose common part can be computed.
trait Meet: Clone {
    fn common(&self, other: &Self) -> Self;
    fn is_empty_fault(&self) -> bool;
}

impl Meet for Link {
    fn common(&self, other: &Link) -> Link {
        self.meet(*other)
    }
    fn is_empty_fault(&self) -> bool {
        self.is_healthy()
    }
}

impl Meet for BTreeSet<Port> {
    fn common(&self, other: &BTreeSet<Port>) -> BTreeSet<Port> {
        self & other
    }
    fn is_empty_fault(&self) -> bool {
        self.is_empty()
    }
}

impl Meet for Links {
    fn common(&self, other: &Links) -> Links {
        Links::in_common([self, other])
    }
    fn is_empty_fault(&self) -> bool {
        self.is_healthy()
    }
}

fn meet_by_key<K: Ord + Clone, T: Meet>(a: &BTreeMap<K, T>, b: &BTreeMap<K, T>) -> BTreeMap<K, T> {
    let common =
        a.iter().filter_map(|(key, faults)| Some((key.clone(), faults.common(b.get(key)?))));
    common.filter(|(_, common)| !common.is_empty_fault()).collect()
}

fn toward<T: Meet>(links: &BTreeMap<Peer, T>, nodes: &[&NodeId], peer: &Peer) -> BTreeMap<Peer, T> {
    let link_to = |node: &&NodeId| links.get(&Peer::Node((*node).clone())).cloned();
    let all: Option<Vec<T>> = nodes.iter().map(link_to).collect();
    let common = all.and_then(|all| all.into_iter().reduce(|a, b| a.common(&b)));
    common
        .filter(|common| !common.is_empty_fault())
        .map(|common| (peer.clone(), common))
        .into_iter()
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use firedrill_text::quantity::Span;

    fn links(toward: &[(&str, Link)]) -> Links {
        let mut links = Links::default();
        for (node, link) in toward {
            links.send(Peer::Node((*node).into()), *link);
            links.receive(Peer::Node((*node).into()), *link);
        }
        links
    }

    fn delayed(ms: u64) -> Link {
        Link { latency: Span::millis(ms), ..Link::default() }
    }

    #[test]
    fn isolated_zone_has_only_the_isolation_in_common() {
        let delayed_and_cut = Link::CUT.join(delayed(5));
        let n1 = links(&[("n3", delayed_and_cut), ("n4", Link::CUT), ("n2", delayed(5))]);
        let n2 = links(&[("n3", Link::CUT), ("n4", Link::CUT), ("n1", delayed(5))]);
        let both = Links::in_common([&n1, &n2]);
        assert_eq!(both, links(&[("n3", Link::CUT), ("n4", Link::CUT)]));
        assert_eq!(Links::in_common([&n1]), n1);
        assert_eq!(Links::in_common([&n1, &Links::default()]), Links::default());
        assert_eq!(Links::in_common([]), Links::default());
    }

    #[test]
    fn fault_toward_a_zone_applies_to_its_nodes() {
        let n1: NodeId = "n1".into();
        let n2: NodeId = "n2".into();
        let n3: NodeId = "n3".into();
        let guest = Peer::Node("guest".into());
        let faults = links(&[("n1", Link::CUT), ("n2", Link::CUT.join(delayed(5)))]);
        assert_eq!(faults.common_toward(&[&n1, &n2], &guest), links(&[("guest", Link::CUT)]));
        assert_eq!(faults.common_toward(&[&n1, &n3], &guest), Links::default());
        assert_eq!(faults.common_toward(&[], &guest), Links::default());
    }
}
