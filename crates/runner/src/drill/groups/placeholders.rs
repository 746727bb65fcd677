//! Replaces the placeholders in a command with the current names and addresses of nodes.

use std::sync::Arc;

use super::Group;
use crate::error::GroupError;
use firedrill_core::address_book::AddressBook;
use firedrill_platform::Target;
use firedrill_record::inventory::{Inventory, NodeId};
use firedrill_scenario::fault::Leaders;
use firedrill_scenario::{NodeReference, Part, ReferencedNode, replace_placeholders};

/// The values of placeholders.
#[derive(Clone)]
pub(in crate::drill) struct Placeholders {
    pub inventory: Inventory,
    pub book: AddressBook,
    pub groups: Vec<Arc<Group>>,
    /// Those of the host's folders.
    pub folders: Vec<(String, String)>,
    pub target: Arc<dyn Target>,
}

impl Placeholders {
    fn references(&self, argv: &[String]) -> Vec<(String, NodeReference)> {
        // Planning has refused invalid placeholders.
        NodeReference::find_all(argv, &self.inventory).unwrap_or_default()
    }

    /// The groups whose leaders a command refers to.
    pub fn leaders(&self, argv: &[String]) -> impl Iterator<Item = String> + use<> {
        self.references(argv).into_iter().filter_map(|(_, reference)| match reference.node {
            ReferencedNode::Leader(group) => Some(group),
            ReferencedNode::Named(_) => None,
        })
    }

    pub fn fill(&self, argv: &[String], leaders: &Leaders) -> Result<Vec<String>, GroupError> {
        self.fill_with(argv, leaders, |node, port| {
            // The command may pass the address to another node, as `redis-cli replicaof` does.
            let peer = self.target.network().and_then(|all| all.peer_address(node, port));
            peer.or_else(|| self.book.endpoint(node, port))
        })
    }

    /// Like [`Placeholders::fill`]. `find` returns the address of a node's port.
    pub fn fill_with(
        &self,
        argv: &[String],
        leaders: &Leaders,
        find: impl Fn(&NodeId, &str) -> Option<String>,
    ) -> Result<Vec<String>, GroupError> {
        let mut values = self.folders.clone();
        for (name, reference) in self.references(argv) {
            values.push((name, self.value(reference, leaders, &find)?));
        }
        Ok(replace_placeholders(argv, &values))
    }

    /// The value of one placeholder.
    pub fn value(
        &self,
        reference: NodeReference,
        leaders: &Leaders,
        find: impl Fn(&NodeId, &str) -> Option<String>,
    ) -> Result<String, GroupError> {
        value(&self.book, &self.groups, reference, leaders, find)
    }
}

/// Fills in the addresses at which clients reach named nodes.
pub(crate) fn fill_addresses(
    texts: &[String],
    inventory: &Inventory,
    book: &AddressBook,
    groups: &[Arc<Group>],
) -> Result<Vec<String>, GroupError> {
    let mut values = vec![];
    for (name, reference) in NodeReference::find_all(texts, inventory).unwrap_or_default() {
        let find = |node: &NodeId, port: &str| book.endpoint(node, port);
        values.push((name, value(book, groups, reference, &Leaders::new(), find)?));
    }
    Ok(replace_placeholders(texts, &values))
}

fn value(
    book: &AddressBook,
    groups: &[Arc<Group>],
    reference: NodeReference,
    leaders: &Leaders,
    find: impl Fn(&NodeId, &str) -> Option<String>,
) -> Result<String, GroupError> {
    let node = match reference.node {
        ReferencedNode::Named(node) => node,
        ReferencedNode::Leader(group) => {
            leaders.get(&Some(group)).ok_or(GroupError::NoLeader)?.node.clone()
        }
    };
    let Some((port, part)) = reference.address else { return Ok(node.to_string()) };
    let mut names: Vec<&String> = vec![];
    // `client` is also the name of a group's port.
    if port == "client" {
        let groups = groups.iter().filter(|group| group.nodes.contains(&node));
        names.extend(groups.map(|group| &group.port));
    }
    names.push(&port);
    let Some(address) = names.into_iter().find_map(|name| find(&node, name)) else {
        let known = book.view(None, "client").endpoints(&node).into_keys().collect();
        return Err(GroupError::NoPort { node, port: port.clone(), known });
    };
    let (host, number) = address.rsplit_once(':').unwrap_or((&address, ""));
    if number == "0" {
        return Err(GroupError::StandbyWithoutAddress(node));
    }
    Ok(match part {
        Part::Whole => address.clone(),
        Part::Host => host.trim_matches(['[', ']']).into(),
        Part::Port => number.into(),
    })
}
