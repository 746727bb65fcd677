//! Faults of whole datacenters (zones): loss, and isolation from the others.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Effect;
use super::choice::{FaultError, Scene};
use super::nodes::Zone;
use super::partition::without;
use super::process::end;
use super::wiring::{Direction, Wiring};
use firedrill_check::inventory::NodeId;
use firedrill_core::condition::{Closed, Life, Link, Machine, Power};

/// Take down a whole datacenter.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DatacenterLoss {
    /// The datacenter.
    pub zone: Zone,
    /// How it fails. Default: kill.
    #[serde(default)]
    pub how: Loss,
}

/// How a datacenter fails.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Loss {
    /// Kill its nodes, and prevent restarts in the datacenter until the heal. On Kubernetes, this cordons all
    /// machines of the datacenter.
    #[default]
    Kill,
    /// Cut the network uplink: the nodes keep running, but can reach neither other datacenters nor the clients. On
    /// Kubernetes, they reach only each other and their machines.
    Cut,
    /// Freeze its nodes.
    Pause,
    /// Like `kill`, and also switch off the machines of its nodes if the target has `node_commands`.
    Nodes,
}

impl DatacenterLoss {
    pub(super) fn words(&self, zone: &str) -> String {
        match self.how {
            Loss::Kill => format!("lose {zone}"),
            Loss::Cut => format!("cut off {zone}, also from the clients"),
            Loss::Pause => format!("freeze {zone}"),
            Loss::Nodes => format!("lose {zone} with its machines"),
        }
    }

    pub(super) fn effect(&self, scene: &mut Scene) -> Result<Effect, FaultError> {
        let (zone, victims) = scene.zone(&self.zone)?;
        let what = self.words(&in_words(&zone, &victims));
        Ok(match self.how {
            Loss::Pause => end(what, victims, Life::Paused),
            Loss::Kill | Loss::Nodes => {
                let power = if self.how == Loss::Nodes { Power::Off } else { Power::On };
                let mut effect = end(what, victims, Life::Killed);
                for condition in effect.conditions.values_mut() {
                    condition.machine =
                        Machine { closed: Closed::Zone, power, ..Machine::default() };
                }
                effect
            }
            Loss::Cut => {
                let mut wiring = Wiring::default();
                let rest = others(scene, &victims);
                wiring.between(&victims, &rest, Direction::Both, Link::CUT);
                if scene.clients_in != Some(zone.as_str()) {
                    wiring.with_clients(&victims, Direction::Both, Link::CUT);
                }
                let mut conditions = wiring.conditions();
                for (node, condition) in &mut conditions {
                    condition.links.confined = victims.contains(node);
                }
                Effect { what, victims, conditions }
            }
        })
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
    pub(super) fn words(&self, zone: &str) -> String {
        match self.clients {
            Clients::Everywhere => format!("partition {zone} | the others"),
            Clients::Inside => format!("partition {zone} and the clients | the others"),
            Clients::Outside => format!("partition {zone} | the others and the clients"),
        }
    }

    pub(super) fn effect(&self, scene: &mut Scene) -> Result<Effect, FaultError> {
        let (zone, victims) = scene.zone(&self.zone)?;
        let rest = others(scene, &victims);
        if rest.is_empty() {
            return Err(FaultError::new(format!("zone `{zone}` is the only zone"))
                .with_help("a partition needs at least two zones"));
        }
        let mut wiring = Wiring::default();
        wiring.between(&victims, &rest, Direction::Both, Link::CUT);
        match self.clients {
            Clients::Everywhere => {}
            Clients::Inside => wiring.with_clients(&rest, Direction::Both, Link::CUT),
            Clients::Outside => wiring.with_clients(&victims, Direction::Both, Link::CUT),
        }
        let what = self.words(&in_words(&zone, &victims));
        Ok(Effect { what, victims, conditions: wiring.conditions() })
    }
}

fn in_words(zone: &str, nodes: &[NodeId]) -> String {
    let nodes = nodes.iter().map(NodeId::as_str).collect::<Vec<_>>().join(", ");
    format!("{zone} ({nodes})")
}

fn others(scene: &Scene, nodes: &[NodeId]) -> Vec<NodeId> {
    without(&scene.inventory.ids().cloned().collect::<Vec<_>>(), nodes)
}
