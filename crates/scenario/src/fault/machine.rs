//! Faults of the machines on which nodes run, and of the controller that manages the nodes.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::choice::{FaultError, Scene};
use super::nodes::Nodes;
use super::{Effect, names};
use firedrill_check::inventory::NodeId;
use firedrill_core::condition::{
    Closed, Condition, Controller, Life, Machine, Power, Taint, TaintEffect,
};

/// Add a taint to machines, which repels nodes that do not tolerate it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename = "TaintFault", deny_unknown_fields)]
pub struct TaintFault {
    /// The nodes whose machines get the taint.
    pub nodes: Nodes,
    /// Key of the taint, such as `maintenance` or `example.com/maintenance`.
    pub key: String,
    /// Value of the taint. Default: none.
    #[serde(default)]
    pub value: String,
    /// Effect on nodes that do not tolerate the taint. Default: NoSchedule.
    #[serde(default = "no_schedule")]
    pub effect: TaintEffect,
}

fn no_schedule() -> TaintEffect {
    TaintEffect::NoSchedule
}

/// Change the controller's number of nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Scale {
    /// The number of nodes.
    pub to: u32,
}

/// Let the controller recreate all its nodes, in the order of its update strategy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RolloutRestart {}

/// The effect on a machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Of {
    Cordon,
    Drain,
    Off,
    Cut,
}

impl Of {
    pub(super) fn words(self, nodes: &str) -> String {
        match self {
            Of::Cordon => format!("cordon the machines of {nodes}"),
            Of::Drain => format!("drain the machines of {nodes}"),
            Of::Off => format!("switch off the machines of {nodes}"),
            Of::Cut => format!("cut off the machines of {nodes}"),
        }
    }

    fn condition(self) -> Condition {
        let mut machine = Machine::default();
        let mut life = Life::Running;
        match self {
            Of::Cordon => machine.closed = Closed::Machine,
            Of::Drain => (machine.closed, life) = (Closed::Machine, Life::Evicted),
            Of::Off => machine.power = Power::Off,
            Of::Cut => machine.power = Power::Cut,
        }
        Condition { life, machine, ..Condition::default() }
    }

    pub(super) fn effect(self, nodes: &Nodes, scene: &mut Scene) -> Result<Effect, FaultError> {
        let chosen = scene.choose(nodes)?;
        let what = self.words(&names(scene.inventory, &chosen));
        // A cordon does not stop the node, so the node does not count as affected.
        Ok(on(what, chosen, &self.condition(), self != Of::Cordon))
    }
}

fn on(what: String, nodes: Vec<NodeId>, condition: &Condition, lost: bool) -> Effect {
    let conditions = nodes.iter().map(|node| (node.clone(), condition.clone())).collect();
    Effect { what, victims: if lost { nodes } else { vec![] }, conditions }
}

impl TaintFault {
    fn taint(&self) -> Taint {
        Taint { key: self.key.clone(), value: self.value.clone(), effect: self.effect }
    }

    pub(super) fn words(&self, nodes: &str) -> String {
        format!("taint the machines of {nodes} with {}", self.taint())
    }

    pub(super) fn effect(&self, scene: &mut Scene) -> Result<Effect, FaultError> {
        let chosen = scene.choose(&self.nodes)?;
        let what = self.words(&names(scene.inventory, &chosen));
        let machine = Machine { taints: BTreeSet::from([self.taint()]), ..Machine::default() };
        let lost = machine.evicts();
        Ok(on(what, chosen, &Condition { machine, ..Condition::default() }, lost))
    }
}

impl Scale {
    pub(super) fn words(&self) -> String {
        format!("scale to {}", self.to)
    }

    pub(super) fn effect(&self, scene: &mut Scene) -> Result<Effect, FaultError> {
        let mut nodes: Vec<NodeId> = scene.inventory.ids().cloned().collect();
        // A StatefulSet removes the nodes with the highest numbers, but a Deployment may remove any. So these nodes
        // only count for the blast radius. The drill names the nodes after the injection.
        nodes.sort_by_key(|node| number(node.as_str()));
        let keeps = usize::try_from(self.to).unwrap_or(usize::MAX);
        let lost: Vec<NodeId> = nodes.iter().skip(keeps).cloned().collect();
        let controller = Controller { replicas: Some(self.to), ..Controller::default() };
        let condition = Condition { controller, ..Condition::default() };
        Ok(Effect { victims: lost, ..on(self.words(), nodes, &condition, false) })
    }
}

/// The number at the end of a name. 0 if there is none.
fn number(name: &str) -> u64 {
    let digits = name.rsplit(|c: char| !c.is_ascii_digit()).next();
    digits.and_then(|digits| digits.parse().ok()).unwrap_or_default()
}

impl RolloutRestart {
    pub(super) fn words(&self) -> String {
        "restart all nodes with a rollout".into()
    }

    pub(super) fn effect(&self, scene: &mut Scene) -> Effect {
        let controller = Controller { rollout: true, ..Controller::default() };
        let condition = Condition { controller, ..Condition::default() };
        // No node counts as affected, because the controller decides when it restarts which nodes.
        on(self.words(), scene.inventory.ids().cloned().collect(), &condition, false)
    }
}
