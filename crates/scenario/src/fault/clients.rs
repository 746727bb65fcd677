//! Applies faults to clients that are located in a zone. If all nodes of the zone have the same link fault towards a
//! node outside, so do the clients. When a datacenter is cut off, its clients are too, but a fault of a single node
//! does not affect them.

use super::Effect;
use firedrill_core::condition::{Condition, Peer};
use firedrill_record::inventory::{Inventory, NodeId};

/// Adds the clients' link faults to an effect.
pub(super) fn add_client_faults(zone: &str, inventory: &Inventory, effect: &mut Effect) {
    let hosts: Vec<&NodeId> = inventory.in_zone(zone).collect();
    for node in inventory.nodes().iter().filter(|node| node.zone != zone) {
        // Links from peers and to peers are handled separately.
        let Some(links) = effect.conditions.get(&node.id).map(|c| &c.links) else { continue };
        let links = links.common_toward(&hosts, &Peer::Clients);
        let add = Condition { links, ..Condition::default() };
        let existing = effect.conditions.remove(&node.id).unwrap_or_default();
        effect.conditions.insert(node.id.clone(), existing.join(add));
    }
}

#[cfg(test)]
mod tests {
    use super::super::{SeededRng, Selector, Spec};
    use super::*;
    use firedrill_core::condition::{Link, Links};
    use firedrill_record::inventory::Node;

    /// The nodes that clients in dc1 cannot reach. Nodes: n1, n2 (dc1), n3 (dc2), n4 (dc3).
    fn unreachable(fault: &str) -> Vec<String> {
        let node = |(id, zone): (&str, &str)| Node {
            id: id.into(),
            zone: zone.into(),
            endpoints: Default::default(),
        };
        let nodes = [("n1", "dc1"), ("n2", "dc1"), ("n3", "dc2"), ("n4", "dc3")].map(node);
        let inventory = Inventory::new(nodes.into());
        let draw = SeededRng::new(1, "test");
        let mut selector = Selector {
            inventory: &inventory,
            groups: &Default::default(),
            dependencies: &Default::default(),
            leaders: &Default::default(),
            clients_in: Some("dc1"),
            draw,
        };
        let spec: Spec = serde_json::from_str(fault).unwrap();
        let effect = spec.effect(&mut selector).unwrap();
        let cut = effect.conditions.iter().filter(|(_, condition)| {
            let Links { from, to, .. } = &condition.links;
            let cut = [from, to].map(|way| way.get(&Peer::Clients) == Some(&Link::CUT));
            assert_eq!(cut[0], cut[1], "both ways or none");
            cut[0]
        });
        cut.map(|(node, _)| node.to_string()).collect()
    }

    #[test]
    fn isolated_datacenter_includes_its_clients() {
        assert_eq!(unreachable(r#"{"datacenter-partition": {"zone": "dc1"}}"#), ["n3", "n4"]);
        let lost = r#"{"datacenter-loss": {"zone": "dc1", "how": "cut"}}"#;
        assert_eq!(unreachable(lost), ["n3", "n4"]);
    }

    #[test]
    fn clients_cannot_reach_other_isolated_datacenters() {
        assert_eq!(unreachable(r#"{"datacenter-partition": {"zone": "dc2"}}"#), ["n3"]);
        assert_eq!(unreachable(r#"{"partition": {"zones": ["dc1", "dc3"]}}"#), ["n4"]);
        assert_eq!(unreachable(r#"{"partition": {"zones": ["dc2", "dc3"]}}"#), [""; 0]);
    }

    #[test]
    fn isolated_node_does_not_affect_clients() {
        assert_eq!(unreachable(r#"{"partition": {"isolate": ["n1"]}}"#), [""; 0]);
    }
}
