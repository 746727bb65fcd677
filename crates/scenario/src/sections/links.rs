//! The section `links`: the normal distances between zones.

use std::collections::BTreeMap;
use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::fault::At;
use crate::values::bounds;
use firedrill_core::condition::{Condition, Link, Peer};
use firedrill_record::inventory::{Inventory, NodeId};
use firedrill_text::quantity::Span;

/// The distance between zones. It holds during the whole drill, and the delay of a fault adds to it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ZoneLink {
    /// Two or more zones. Each pair of them has this distance.
    pub between: Vec<At<String>>,
    /// The delay in each direction, so a round trip takes twice as long. At most 1s.
    #[serde(deserialize_with = "bounds::positive_duration")]
    pub latency: Span,
}

impl ZoneLink {
    /// The pairs of its zones, in both orders.
    pub(crate) fn pairs(&self) -> impl Iterator<Item = [&str; 2]> {
        let zones = || self.between.iter().map(|zone| zone.as_str());
        zones().flat_map(move |a| zones().map(move |b| [a, b])).filter(|[a, b]| a != b)
    }

    /// The condition of each node at these links.
    pub fn conditions<'a>(
        all: impl IntoIterator<Item = &'a ZoneLink>,
        inventory: &Inventory,
    ) -> BTreeMap<NodeId, Condition> {
        let mut conditions = BTreeMap::<NodeId, Condition>::new();
        for link in all {
            for [own, other] in link.pairs() {
                for node in inventory.in_zone(own) {
                    let links = &mut conditions.entry(node.clone()).or_default().links;
                    for peer in inventory.in_zone(other).cloned().map(Peer::Node) {
                        links.send(peer.clone(), Link::of_distance(link.latency));
                        links.receive(peer, Link::of_distance(link.latency));
                    }
                }
            }
        }
        conditions
    }
}

impl fmt::Display for ZoneLink {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        let zones: Vec<_> = self.between.iter().map(|zone| zone.as_str()).collect();
        write!(f, "{} between {}", self.latency, zones.join(" and "))
    }
}
