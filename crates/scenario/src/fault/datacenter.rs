//! Faults of whole datacenters (zones): loss, and isolation from the others.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Effect;
use super::disks::without_power;
use super::link_faults::{Direction, LinkFaults};
use super::nodes::Zone;
use super::partition::without;
use super::selection::Selector;
use crate::error::FaultError;
use firedrill_core::condition::{Closed, Condition, Life, Link, Machine, Power};
use firedrill_record::abilities::TargetKind;
use firedrill_record::inventory::NodeId;

/// Take down a whole datacenter.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DatacenterLoss {
    /// The datacenter.
    pub zone: Zone,
    /// How it fails. Default: dark, but cut for a site on Kubernetes. External nodes are always cut off from their
    /// callers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub how: Option<Loss>,
}

/// How a datacenter fails.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Loss {
    /// Let its nodes fall silent at one instant and die, as in a real outage. On Kubernetes, their pods go through what
    /// they would on machines that have died.
    #[default]
    Dark,
    /// Kill its nodes, which closes their connections, and prevent restarts in the datacenter until the heal. On
    /// Kubernetes, this taints all Kubernetes nodes of the datacenter.
    Kill,
    /// Cut the network uplink: the nodes keep running, but can reach neither other datacenters nor the clients. On
    /// Kubernetes, they reach only each other and their Kubernetes nodes.
    Cut,
    /// Freeze its nodes.
    Pause,
    /// Switch off the Kubernetes nodes of its pods with the target's `node_commands`. Without them, like `kill`.
    Nodes,
    /// Cut its power, as `power-loss` does.
    Power,
}

impl DatacenterLoss {
    pub(super) fn describe(&self, zone: &str) -> String {
        match self.how.unwrap_or_default() {
            Loss::Dark => format!("lose {zone} silently"),
            Loss::Kill => format!("lose {zone}"),
            Loss::Cut => format!("cut off {zone}, also from the clients"),
            Loss::Pause => format!("freeze {zone}"),
            Loss::Nodes => format!("lose {zone} with its machines"),
            Loss::Power => format!("cut the power of {zone}"),
        }
    }

    pub(super) fn effect(&self, selector: &mut Selector) -> Result<Effect, FaultError> {
        let (zone, victims) = selector.zone(&self.zone)?;
        let how = self.how.unwrap_or_default();
        let inventory = selector.inventory;
        let is_cut = |node: &NodeId| match inventory.kind_of_site(node) {
            Some(TargetKind::External) => true,
            Some(TargetKind::Kubernetes) if self.how.is_none() => true,
            _ => how == Loss::Cut,
        };
        let (cut, ended): (Vec<_>, Vec<_>) = victims.iter().cloned().partition(is_cut);
        let mut link_faults = LinkFaults::default();
        link_faults.between(&cut, &others(selector, &victims), Direction::Both, Link::CUT);
        if selector.clients_in != Some(zone.as_str()) || how != Loss::Cut {
            link_faults.with_clients(&cut, Direction::Both, Link::CUT);
        }
        let mut conditions = link_faults.conditions();
        for (node, condition) in &mut conditions {
            condition.links.confined = cut.contains(node);
        }
        let end = match how {
            Loss::Pause => Condition { life: Life::Paused, ..Condition::default() },
            Loss::Power => without_power(),
            Loss::Dark | Loss::Kill | Loss::Nodes | Loss::Cut => {
                let power = if how == Loss::Nodes { Power::Off } else { Power::On };
                let machine = Machine { closed: Closed::Zone, power, ..Machine::default() };
                Condition {
                    life: Life::Killed,
                    is_silent: how == Loss::Dark,
                    machine,
                    ..Condition::default()
                }
            }
        };
        let zone = describe_zone(&zone, &victims);
        let what = if how != Loss::Cut && ended.is_empty() {
            format!("lose {zone}, by a cut")
        } else {
            self.describe(&zone)
        };
        conditions.extend(ended.into_iter().map(|node| (node, end.clone())));
        Ok(Effect { what, victims, conditions })
    }
}

/// Isolate a datacenter from the others. Its nodes keep running.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DatacenterPartition {
    /// The datacenter.
    pub zone: Zone,
    /// Where the clients are located. Default: everywhere.
    #[serde(default)]
    pub clients: Clients,
}

/// Where the clients are located while a datacenter is isolated.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Clients {
    /// On both sides: they can still reach every node.
    #[default]
    Everywhere,
    /// In the isolated datacenter: they cannot reach the others.
    Inside,
    /// In the other datacenters: they cannot reach the isolated one.
    Outside,
}

impl DatacenterPartition {
    pub(super) fn describe(&self, zone: &str) -> String {
        match self.clients {
            Clients::Everywhere => format!("partition {zone} | the others"),
            Clients::Inside => format!("partition {zone} and the clients | the others"),
            Clients::Outside => format!("partition {zone} | the others and the clients"),
        }
    }

    pub(super) fn effect(&self, selector: &mut Selector) -> Result<Effect, FaultError> {
        let (zone, victims) = selector.zone(&self.zone)?;
        let rest = others(selector, &victims);
        if rest.is_empty() {
            return Err(FaultError::OnlyZone(zone));
        }
        let mut link_faults = LinkFaults::default();
        link_faults.between(&victims, &rest, Direction::Both, Link::CUT);
        match self.clients {
            Clients::Everywhere => {}
            Clients::Inside => link_faults.with_clients(&rest, Direction::Both, Link::CUT),
            Clients::Outside => link_faults.with_clients(&victims, Direction::Both, Link::CUT),
        }
        let what = self.describe(&describe_zone(&zone, &victims));
        Ok(Effect { what, victims, conditions: link_faults.conditions() })
    }
}

fn describe_zone(zone: &str, nodes: &[NodeId]) -> String {
    let nodes = nodes.iter().map(NodeId::as_str).collect::<Vec<_>>().join(", ");
    format!("{zone} ({nodes})")
}

fn others(selector: &Selector, nodes: &[NodeId]) -> Vec<NodeId> {
    without(&selector.inventory.ids().cloned().collect::<Vec<_>>(), nodes)
}
