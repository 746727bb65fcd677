//! Which nodes are members of the replicated system, as opposed to its proxies and applications.
//!
//! A record names only the exceptions, each as an unknown state with a fixed reason. All other nodes count as replicas.
//!
//! These reasons are values of the record's format, not messages: readers compare them, so they never change.

use std::collections::BTreeMap;

use super::{MemberStatus, NodeEventKind, Record, Time};
use crate::inventory::NodeId;

const WITNESS: &str = "it stores no data";
const OUTSIDER: &str = "it is not a member";

/// The part that a node has in the replicated system.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Membership {
    /// A member that stores data.
    Replica,
    /// A member without data, such as a Redis Sentinel.
    Witness,
    /// Not a member, such as a proxy or an application.
    Outsider,
}

/// The membership of the nodes. A node is missing if its membership is unknown.
pub type Members = BTreeMap<NodeId, Membership>;

impl Membership {
    /// Returns the event that records this membership. `None`: it needs no event.
    pub fn event(self, at: Time) -> Option<NodeEventKind> {
        let reason = match self {
            Membership::Replica => return None,
            Membership::Witness => WITNESS,
            Membership::Outsider => OUTSIDER,
        };
        Some(NodeEventKind::Stands { standing: MemberStatus::Unknown(reason.into()), after: at })
    }

    /// Returns the membership that an event records, if it is such an event.
    pub fn of_event(event: &NodeEventKind) -> Option<Membership> {
        let NodeEventKind::Stands { standing: MemberStatus::Unknown(reason), .. } = event else {
            return None;
        };
        match reason.as_str() {
            WITNESS => Some(Membership::Witness),
            OUTSIDER => Some(Membership::Outsider),
            _ => None,
        }
    }

    /// Returns the membership of a node in a record.
    pub fn of(record: &Record, node: &NodeId) -> Membership {
        let mut events = record.nodes.iter().filter(|event| event.node == *node);
        events.find_map(|event| Membership::of_event(&event.kind)).unwrap_or(Membership::Replica)
    }
}
