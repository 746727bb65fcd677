//! The nodes in the form of the API.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::cli::display::state::{Fault, State};
use firedrill_core::condition::{Condition, Delivery, Peer};
use firedrill_record::inventory::NodeId;

/// Describes each node. `is_blind`: without anything that a fault changes.
pub fn describe(state: &State, is_blind: bool) -> Vec<Value> {
    let node_states = state.node_states();
    let nodes = state.inventory.nodes().iter().map(|node| {
        let groups = state.groups.iter().filter(|(_, members)| members.contains(&node.id));
        let groups: Vec<_> = groups.map(|(name, _)| name).collect();
        let mut described = json!({
            "name": node.id, "zone": node.zone, "groups": groups, "ports": node.endpoints,
        });
        if !is_blind {
            described["state"] =
                node_states.get(&node.id).map_or(json!("up"), |state| json!(state));
            described["leader"] = state.leaders.contains(&node.id).into();
            let peers = state.faults.values().flat_map(|fault| cut_peers(fault, &node.id));
            described["cut_from"] = json!(peers.collect::<BTreeSet<_>>());
        }
        described
    });
    nodes.collect()
}

/// The peers whose links with the node a fault cuts, at either end.
fn cut_peers(fault: &Fault, node: &NodeId) -> Vec<String> {
    let cuts = fault.conditions.iter().flat_map(|(owner, Condition { links, .. })| {
        let whole =
            links.from.iter().chain(&links.to).filter(|(_, link)| link.delivery != Delivery::Pass);
        let peers =
            whole.map(|(peer, _)| peer).chain(links.ports_from.keys()).chain(links.ports_to.keys());
        peers.map(move |peer| (owner, peer))
    });
    let name = |(owner, peer): (&NodeId, &Peer)| match peer {
        _ if owner == node => Some(String::from(peer.clone())),
        Peer::Node(other) if other == node => Some(owner.to_string()),
        _ => None,
    };
    cuts.filter_map(name).collect()
}
