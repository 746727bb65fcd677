//! The ports of each pod. Some exist only on the pods of one group, or on one node. Pure.

use std::collections::{BTreeMap, BTreeSet};

use firedrill_record::inventory::{Groups, NodeId};

/// Port numbers by name.
pub type PortNumbers = BTreeMap<String, u16>;

/// The ports of all nodes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Ports {
    /// The ports that every pod has.
    pub common: PortNumbers,
    /// Further ports, by the name of a group or node.
    pub specific: BTreeMap<String, PortNumbers>,
    /// The ports that faults can name: those that have only one number.
    pub unambiguous: PortNumbers,
    /// The members of the groups.
    pub groups: Groups,
    /// The port that accepts connections once a node is ready.
    pub ready: BTreeMap<NodeId, u16>,
    /// The name of the port to which the workload connects, if it is known.
    pub workload: Option<String>,
    /// The group to which the workload is limited.
    pub workload_group: Option<String>,
}

impl Ports {
    /// The groups of a node.
    pub(crate) fn groups_of(&self, node: &NodeId) -> BTreeSet<String> {
        let groups = self.groups.iter().filter(|(_, members)| members.contains(node));
        groups.map(|(name, _)| name.clone()).collect()
    }

    /// The ports of a pod in these groups, which may be a node.
    pub(crate) fn of_pod(&self, groups: &BTreeSet<String>, node: Option<&NodeId>) -> PortNumbers {
        let owners = groups.iter().map(String::as_str).chain(node.map(NodeId::as_str));
        let specific = owners.filter_map(|owner| self.specific.get(owner)).flatten();
        self.common.iter().chain(specific).map(|(name, port)| (name.clone(), *port)).collect()
    }

    pub(crate) fn of_node(&self, node: &NodeId) -> PortNumbers {
        self.of_pod(&self.groups_of(node), Some(node))
    }

    /// Like [`Ports::of_pod`]. `None`: the workload does not connect to such a pod.
    pub(crate) fn of_backend(
        &self,
        groups: &BTreeSet<String>,
        node: Option<&NodeId>,
    ) -> Option<PortNumbers> {
        let ports = self.of_pod(groups, node);
        let has_port = self.workload.as_ref().is_none_or(|name| ports.contains_key(name));
        let is_in_group = self.workload_group.as_ref().is_none_or(|name| groups.contains(name));
        (has_port && is_in_group).then_some(ports)
    }

    /// The numbers of all ports, with their names.
    pub(crate) fn all(&self) -> impl Iterator<Item = (&String, u16)> {
        let all = self.common.iter().chain(self.specific.values().flatten());
        all.map(|(name, port)| (name, *port))
    }

    /// The ports whose Services decide on the workload's backends. The Service of another group has no say.
    pub(crate) fn routed(&self) -> Vec<u16> {
        let only = if self.groups.is_empty() { None } else { self.workload.as_ref() };
        let routed = self.all().filter(|(name, _)| only.is_none_or(|only| only == *name));
        routed.map(|(_, port)| port).collect()
    }

    /// The ports on which a node's live pod accepts connections: the ready port if there is one, else all.
    pub(crate) fn listening(&self, node: &NodeId) -> Vec<u16> {
        match self.ready.get(node) {
            Some(port) => vec![*port],
            None => self.of_node(node).into_values().collect(),
        }
    }
}
