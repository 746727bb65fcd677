//! The values of the placeholders in a node's command and environment.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;

use crate::address::Addresses;
use crate::{Group, Options};
use firedrill_platform::provider::backups_in;
use firedrill_record::inventory::NodeId;
use firedrill_scenario::{Template, TemplateError, Variable};

/// What placeholders can refer to.
pub(super) struct Values<'a> {
    pub options: &'a Options,
    pub addresses: &'a Addresses,
    /// The fronts of the dependencies that are no nodes.
    pub hosts: &'a BTreeMap<String, SocketAddr>,
    /// The data folder of the node that starts.
    pub data: &'a Path,
}

impl Values<'_> {
    /// Replaces the placeholders for a node of this group.
    pub fn fill(
        &self,
        text: &Template,
        id: &NodeId,
        group: &Group,
    ) -> Result<String, TemplateError> {
        text.expand(|variable| self.get(variable, id, group))
    }

    pub fn get(&self, variable: &Variable, id: &NodeId, group: &Group) -> Option<String> {
        let named = |name: &str| self.options.groups.iter().find(|g| g.name == name);
        match variable {
            Variable::Backups => {
                Some(backups_in(&self.options.data).to_string_lossy().into_owned())
            }
            Variable::Data => Some(self.data.to_string_lossy().into_owned()),
            Variable::Peers => self.peers(group, None),
            Variable::GroupPeers(name) => self.peers(named(name)?, None),
            Variable::ZonePeers(name) => {
                self.peers(named(name)?, self.of_node(&Variable::Zone, id, group))
            }
            other => self.of_node(other, id, group),
        }
    }

    fn peers(&self, group: &Group, zone: Option<String>) -> Option<String> {
        let peer = |(id, _): &(NodeId, _)| group.peers.expand(|v| self.of_node(v, id, group)).ok();
        let nodes =
            group.nodes.iter().filter(|(_, own)| zone.as_ref().is_none_or(|zone| zone == own));
        Some(nodes.map(peer).collect::<Option<Vec<_>>>()?.join(","))
    }

    fn of_node(&self, variable: &Variable, id: &NodeId, group: &Group) -> Option<String> {
        let index = group.nodes.iter().position(|(node, _)| node == id)?;
        let at = |node: &str, port: &String| self.addresses.get(node)?.get(port);
        Some(match variable {
            Variable::Name => id.to_string(),
            Variable::Zone => group.nodes.get(index)?.1.clone(),
            Variable::Index => (index + 1).to_string(),
            Variable::Listen { port, part } => part.format(at(id.as_str(), port)?.listen),
            Variable::Address { port, part } => part.format(at(id.as_str(), port)?.peer),
            Variable::NodeAddress { node, port, part } => part.format(at(node, port)?.peer),
            Variable::Dependency { name, part } => part.format(*self.hosts.get(name)?),
            Variable::Data
            | Variable::Backups
            | Variable::Peers
            | Variable::GroupPeers(_)
            | Variable::ZonePeers(_) => {
                return None;
            }
        })
    }
}
