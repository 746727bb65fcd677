//! Faults of the Kubernetes nodes on which pods run, and of the controller that manages the pods.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::nodes::Nodes;
use super::selection::Selector;
use super::{At, Effect, Spec, names};
use crate::error::FaultError;
use firedrill_core::condition::{
    Closed, Condition, Controller, Life, Machine, Power, Taint, TaintEffect,
};
use firedrill_record::inventory::NodeId;

/// Add a taint to Kubernetes nodes, which repels pods that do not tolerate it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename = "TaintFault", deny_unknown_fields)]
pub struct TaintFault {
    /// The pods whose Kubernetes nodes get the taint.
    pub nodes: Nodes,
    /// Key of the taint, such as `maintenance` or `example.com/maintenance`.
    pub key: String,
    /// Value of the taint. Default: none.
    #[serde(default)]
    pub value: String,
    /// Effect on pods that do not tolerate the taint. Default: NoSchedule.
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
    /// The group whose controller it changes. Required if the target has several controllers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<At<String>>,
}

/// Let the controller recreate all its nodes, in the order of its update strategy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RolloutRestart {
    /// The group whose controller it changes. Required if the target has several controllers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<At<String>>,
}

/// The effect on a Kubernetes node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MachineAction {
    Cordon,
    Drain,
    Off,
    Cut,
}

impl MachineAction {
    pub(super) fn describe(self, nodes: &str) -> String {
        match self {
            MachineAction::Cordon => format!("cordon the machines of {nodes}"),
            MachineAction::Drain => format!("drain the machines of {nodes}"),
            MachineAction::Off => format!("switch off the machines of {nodes}"),
            MachineAction::Cut => format!("cut off the machines of {nodes}"),
        }
    }

    fn condition(self) -> Condition {
        let mut machine = Machine::default();
        let mut life = Life::Running;
        match self {
            MachineAction::Cordon => machine.closed = Closed::Machine,
            MachineAction::Drain => (machine.closed, life) = (Closed::Machine, Life::Evicted),
            MachineAction::Off => machine.power = Power::Off,
            MachineAction::Cut => machine.power = Power::Cut,
        }
        Condition { life, machine, ..Condition::default() }
    }

    pub(super) fn effect(
        self,
        nodes: &Nodes,
        selector: &mut Selector,
    ) -> Result<Effect, FaultError> {
        let chosen = selector.choose(nodes)?;
        let what = self.describe(&names(selector.inventory, &chosen));
        // A cordon does not stop the node, so the node does not count as affected.
        Ok(uniform_effect(what, chosen, &self.condition(), self != MachineAction::Cordon))
    }
}

fn uniform_effect(
    what: String,
    nodes: Vec<NodeId>,
    condition: &Condition,
    affected: bool,
) -> Effect {
    let conditions = nodes.iter().map(|node| (node.clone(), condition.clone())).collect();
    Effect { what, victims: if affected { nodes } else { vec![] }, conditions }
}

impl TaintFault {
    fn taint(&self) -> Taint {
        Taint { key: self.key.clone(), value: self.value.clone(), effect: self.effect }
    }

    pub(super) fn describe(&self, nodes: &str) -> String {
        format!("taint the machines of {nodes} with {}", self.taint())
    }

    pub(super) fn effect(&self, selector: &mut Selector) -> Result<Effect, FaultError> {
        let chosen = selector.choose(&self.nodes)?;
        let what = self.describe(&names(selector.inventory, &chosen));
        let machine = Machine { taints: BTreeSet::from([self.taint()]), ..Machine::default() };
        let affected = machine.evicts();
        Ok(uniform_effect(what, chosen, &Condition { machine, ..Condition::default() }, affected))
    }
}

impl Scale {
    pub(super) fn describe(&self) -> String {
        match &self.group {
            Some(group) => format!("scale {group} to {}", self.to),
            None => format!("scale to {}", self.to),
        }
    }

    pub(super) fn effect(&self, selector: &mut Selector) -> Result<Effect, FaultError> {
        let mut nodes = controlled_nodes(self.group.as_ref(), selector)?;
        // A StatefulSet removes the nodes with the highest numbers, but a Deployment may remove any. So these nodes
        // only count for the blast radius. The drill names the nodes after the injection.
        nodes.sort_by_key(|node| trailing_number(node.as_str()));
        let replicas = usize::try_from(self.to).unwrap_or(usize::MAX);
        let affected: Vec<NodeId> = nodes.iter().skip(replicas).cloned().collect();
        let controller = Controller { replicas: Some(self.to), ..Controller::default() };
        let condition = Condition { controller, ..Condition::default() };
        Ok(Effect {
            victims: affected,
            ..uniform_effect(self.describe(), nodes, &condition, false)
        })
    }
}

impl Spec {
    /// For a fault of a controller, the group that it names, if any. `None` for other faults.
    pub fn controller_group(&self) -> Option<Option<&str>> {
        match self {
            Spec::Scale(Scale { group, .. }) | Spec::RolloutRestart(RolloutRestart { group }) => {
                Some(group.as_ref().map(|group| group.as_str()))
            }
            Spec::Deploy(deploy) => deploy.whole_group(),
            _ => None,
        }
    }
}

/// The nodes of a controller: the members of its group, or else all.
fn controlled_nodes(
    group: Option<&At<String>>,
    selector: &Selector,
) -> Result<Vec<NodeId>, FaultError> {
    group.map_or_else(|| Ok(selector.inventory.ids().cloned().collect()), |g| selector.group(g))
}

/// The selection that stands for a controller's group.
pub(super) fn whole_group(group: Option<&At<String>>) -> Vec<Nodes> {
    group.map(|name| Nodes::InGroup(name.clone(), Box::new(Nodes::All))).into_iter().collect()
}

/// The number at the end of a name. 0 if there is none.
fn trailing_number(name: &str) -> u64 {
    let digits = name.rsplit(|c: char| !c.is_ascii_digit()).next();
    digits.and_then(|digits| digits.parse().ok()).unwrap_or_default()
}

impl RolloutRestart {
    pub(super) fn describe(&self) -> String {
        match &self.group {
            Some(group) => format!("restart all nodes of {group} with a rollout"),
            None => "restart all nodes with a rollout".into(),
        }
    }

    pub(super) fn effect(&self, selector: &mut Selector) -> Result<Effect, FaultError> {
        let nodes = controlled_nodes(self.group.as_ref(), selector)?;
        let controller = Controller { rollout: true, ..Controller::default() };
        let condition = Condition { controller, ..Condition::default() };
        // No node counts as affected, because the controller decides when it restarts which nodes.
        Ok(uniform_effect(self.describe(), nodes, &condition, false))
    }
}
