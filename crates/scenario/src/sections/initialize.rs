//! The `initialize` section of a scenario, and the placeholders for addresses in commands.
//!
//! Commands often contain braces of their own, as in `rs.initiate({_id: "rs0"})`. So only `{nodes.…}` and
//! `{GROUP/leader…}` are placeholders, and all other text stays as it is.

use schemars::JsonSchema;
use serde::Deserialize;

use crate::fault::{Argv, At, Nodes};
use crate::values::bounds;
use crate::values::placeholders::Part;
use firedrill_record::inventory::{Inventory, NodeId};
use firedrill_record::quantity::Span;

/// A command to run after the nodes have started, and before the load.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Initialize {
    /// The program with its arguments; not a shell command line. `{nodes.NODE.PORT}` and `{GROUP/leader.PORT}` are
    /// replaced with the address for clients, or with `.host` or `.port` at the end, with a part of it.
    pub run: At<Argv>,
    /// Run it in the container of each of these nodes, such as `db/leader`. firedrill cannot end such a command after
    /// its `timeout`. Default, and for local nodes: on this machine.
    #[serde(rename = "in")]
    pub nodes: Option<At<Nodes>>,
    /// Repeat it every second until it succeeds. Default: false.
    #[serde(default)]
    pub retry: bool,
    /// The time limit, including all attempts. Default: 1m.
    #[serde(default = "crate::sections::limits::hook_timeout")]
    #[serde(deserialize_with = "bounds::positive_duration")]
    pub timeout: Span,
}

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
            Some(text) => Vec::from_iter(inventory.names()).into_iter().rev().find_map(|name| {
                let node = ReferencedNode::Named(inventory.get(name)?.id.clone());
                reference(node, text.strip_prefix(name)?)
            }),
            None => {
                let (group, rest) = text.split_once("/leader")?;
                reference(ReferencedNode::Leader(group.into()), rest)
            }
        };
        Some(found.ok_or(text))
    }

    /// The placeholders of a command, each with its text including the braces. `Err`: the text of an invalid one.
    pub fn find_all<'a>(
        argv: &'a [String],
        inventory: &Inventory,
    ) -> Result<Vec<(String, NodeReference)>, &'a str> {
        let starts = argv.iter().flat_map(|argument| argument.split('{').skip(1));
        let texts = starts.filter_map(|rest| Some(rest.split_once('}')?.0));
        let found = texts.filter_map(|text| {
            Some(NodeReference::parse(text, inventory)?.map(|found| (format!("{{{text}}}"), found)))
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
