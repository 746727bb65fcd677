//! The placeholders for the names and addresses of nodes in commands: `{nodes.…}` and `{GROUP/leader…}`.

use crate::values::braces::names_in;
use crate::values::placeholders::Part;
use firedrill_record::inventory::{Inventory, NodeId};

/// A placeholder in a command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeReference {
    /// The node that it refers to.
    pub node: ReferencedNode,
    /// The name of a port, with the part of its address. `None`: the node's name.
    pub address: Option<(String, Part)>,
}

/// The node of a placeholder.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReferencedNode {
    /// This node.
    Named(NodeId),
    /// The leader of this group.
    Leader(String),
}

impl NodeReference {
    /// Parses the text between two braces. `None`: it is ordinary text. `Err`: it names no node and port.
    fn parse<'a>(text: &'a str, inventory: &Inventory) -> Option<Result<NodeReference, &'a str>> {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_./".contains(c);
        if !text.chars().all(is_plain) {
            return None;
        }
        let reference = |node, rest: &str| match rest {
            "" => Some(NodeReference { node, address: None }),
            _ => Some(NodeReference { node, address: Some(Part::split(rest.strip_prefix('.')?)?) }),
        };
        let found = match text.strip_prefix("nodes.") {
            // The name of a node may contain dots.
            Some(text) => {
                inventory.names().collect::<Vec<_>>().into_iter().rev().find_map(|name| {
                    let node = ReferencedNode::Named(inventory.get(name)?.id.clone());
                    reference(node, text.strip_prefix(name)?)
                })
            }
            None => {
                let (group, rest) = text.split_once("/leader")?;
                reference(ReferencedNode::Leader(group.into()), rest)
            }
        };
        Some(found.ok_or(text))
    }

    /// The placeholders of a command, each with the text between its braces. `Err`: the text of an invalid one.
    pub fn find_all<'a>(
        argv: &'a [String],
        inventory: &Inventory,
    ) -> Result<Vec<(String, NodeReference)>, &'a str> {
        let found = names_in(argv).filter_map(|name| {
            Some(NodeReference::parse(name, inventory)?.map(|found| (name.into(), found)))
        });
        found.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use firedrill_record::inventory::Node;

    #[test]
    fn only_nodes_and_leaders_are_placeholders() {
        let node =
            |id: &str| Node { id: id.into(), zone: "z".into(), endpoints: Default::default() };
        let inventory = Inventory::new(["a", "a.b"].map(node).into());
        let find = |text: &str| {
            let argv = [text.to_string()];
            let found = NodeReference::find_all(&argv, &inventory).map_err(String::from);
            found.map(|all| all.into_iter().map(|(_, found)| found).collect::<Vec<_>>())
        };
        assert_eq!(find(r#"rs.initiate({_id: "x", members: [{host}]}) {} {nodes}"#), Ok(vec![]));
        let named = NodeReference {
            node: ReferencedNode::Named("a.b".into()),
            address: Some(("sql".into(), Part::Host)),
        };
        let leader = NodeReference { node: ReferencedNode::Leader("db".into()), address: None };
        assert_eq!(find("{x: {nodes.a.b.sql.host}} {db/leader}"), Ok(vec![named, leader]));
        assert_eq!(find("{nodes.c.sql}"), Err("nodes.c.sql".into()));
        assert_eq!(find("{db/leader.sql.name}"), Err("db/leader.sql.name".into()));
    }
}
