//! Finds the node of each member. A proxy answers with the ID of a member, so the list of members decides: a member is
//! the node that has its name or the host of one of its URLs. Without such a node, it is the only node that answers
//! with its ID.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::future::join_all;
use parking_lot::Mutex;
use serde_json::Value;

use super::Etcd;
use super::members::{STATUS_TIMEOUT, Status};
use crate::Error;
use crate::client::addresses::node_at;
use crate::client::membership::{Identity, members};
use firedrill_core::address_book::AddressBook;
use firedrill_record::history::Members;
use firedrill_record::inventory::NodeId;

/// The nodes of the listed members, by ID. `None`: no node has the member's name or address.
pub(super) type Owners = Arc<Mutex<BTreeMap<String, Option<NodeId>>>>;

/// The status that each node with a port returned.
type Statuses = [Result<Status, Error>];

impl Etcd {
    /// Returns the ID and the node of the leader.
    pub(super) async fn leader_of(&self, statuses: &Statuses) -> Option<(String, NodeId)> {
        let votes = statuses.iter().flatten().map(|status| (&*status.id, status.leader.as_deref()));
        let id = elect(votes)?;
        Some((id.into(), self.node_of(id, statuses).await?))
    }

    /// Returns the node of a member that has answered.
    pub(super) async fn node_of(&self, id: &str, statuses: &Statuses) -> Option<NodeId> {
        let has_id = |index: &usize| statuses[*index].as_ref().is_ok_and(|status| status.id == id);
        let indexes: Vec<usize> = (0..statuses.len()).filter(has_id).collect();
        let owners = || self.owners.lock();
        if !owners().contains_key(id) {
            let listed = self.list_members(*indexes.first()?).await?;
            owners().extend(nodes_of(&self.members.book, &listed));
        }
        let owner = owners().get(id).cloned().flatten();
        owner.or_else(|| match indexes[..] {
            [only] => self.members.nodes.get(only).cloned(),
            _ => None,
        })
    }

    /// Returns the membership of the nodes.
    pub(super) async fn identify_members(&self) -> Members {
        let nodes = &self.members.nodes;
        let statuses =
            join_all((0..nodes.len()).map(|index| self.status(index, STATUS_TIMEOUT))).await;
        let mut identities = vec![];
        for (node, status) in nodes.iter().zip(&statuses) {
            let server = match status {
                Ok(status) => self.node_of(&status.id, &statuses).await,
                Err(_) => None,
            };
            let identity = server.map_or(Identity::Unknown, |node| Identity::Server(Some(node)));
            identities.push((node.clone(), identity));
        }
        let listed = match statuses.iter().position(Result::is_ok) {
            Some(index) => self.list_members(index).await,
            None => None,
        };
        // Members that have no port for clients.
        let owners = nodes_of(&self.members.book, listed.as_deref().unwrap_or_default());
        let others = owners.into_values().flatten().filter(|node| !nodes.contains(node));
        identities.extend(others.map(|node| (node.clone(), Identity::Server(Some(node)))));
        members(&self.members.book, &identities, listed.map(|listed| listed.len()))
    }
}

/// Returns the ID of the leader according to more than half of the members that answered, if it has answered itself.
/// Each vote is the ID of a member and of its leader. A member that answered through a proxy too has one vote.
pub(super) fn elect<'a>(
    votes: impl Iterator<Item = (&'a str, Option<&'a str>)>,
) -> Option<&'a str> {
    let votes: BTreeMap<_, _> = votes.collect();
    let count = |id: &str| votes.values().filter(|leader| **leader == Some(id)).count();
    votes.keys().copied().find(|id| 2 * count(id) > votes.len())
}

/// Returns the node of each member of a list, by ID. A URL or name that several members share identifies none of them.
pub(super) fn nodes_of(book: &AddressBook, listed: &[Value]) -> BTreeMap<String, Option<NodeId>> {
    let candidates: Vec<Vec<NodeId>> =
        listed.iter().map(|member| matching_nodes(book, member)).collect();
    let is_unique =
        |node: &NodeId| candidates.iter().filter(|nodes| nodes.contains(node)).count() == 1;
    let mut owners = BTreeMap::new();
    for (member, nodes) in listed.iter().zip(&candidates) {
        let Some(id) = member["ID"].as_str() else { continue };
        let owner = nodes.iter().find(|node| is_unique(node));
        owners.insert(id.to_string(), owner.cloned());
    }
    owners
}

/// Returns the nodes that match a member's peer URLs, its name, and its client URLs, in this order.
fn matching_nodes(book: &AddressBook, member: &Value) -> Vec<NodeId> {
    let mut hosts = hosts_of(&member["peerURLs"]);
    if let Some(name) = member["name"].as_str() {
        hosts.push(name.to_string());
    }
    hosts.extend(hosts_of(&member["clientURLs"]));
    hosts.iter().filter_map(|host| node_at(book, host)).collect()
}

/// Returns the hosts of the valid URLs in a JSON array.
fn hosts_of(urls: &Value) -> Vec<String> {
    let Some(urls) = urls.as_array() else { return vec![] };
    urls.iter()
        .filter_map(Value::as_str)
        .filter_map(|url| reqwest::Url::parse(url).ok())
        .filter_map(|url| url.host_str().map(String::from))
        .collect()
}
