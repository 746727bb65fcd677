//! Which faults a scenario's target supports. The planner queries this.

use firedrill_check::inventory::{Inventory, NodeId};
use firedrill_core::condition::{Condition, Port};
use firedrill_local as local;
use firedrill_scenario as scenario;
use firedrill_scenario::plan::Plan;

#[cfg(feature = "kubernetes")]
pub(super) use firedrill_kubernetes::Survey;
/// A survey never exists in a build without Kubernetes.
#[cfg(not(feature = "kubernetes"))]
pub(super) type Survey = std::convert::Infallible;

/// What a target supports.
pub(super) trait Abilities {
    /// Why the target cannot apply `condition` to `node`, and how to enable it. An engine that does not answer gives
    /// no reason: planning works without an engine, and a drill reports the problem itself.
    fn cannot(&self, node: &NodeId, condition: &Condition) -> Option<String>;
    /// Further remarks about the plan, for the user.
    fn notes(&self, _plan: &Plan) -> Vec<String> {
        vec![]
    }
    /// The mechanism that will shape links, for the user. `None`: the plan shapes no links.
    fn shaping(&self) -> Option<String> {
        None
    }
}

/// The result of inspecting a target.
pub(super) struct Found<'a> {
    pub inventory: Inventory,
    pub abilities: Box<dyn Abilities + 'a>,
    /// Warnings to show before the drill.
    pub notes: Vec<String>,
    /// The cluster's survey, if the nodes are pods.
    pub survey: Option<Survey>,
    /// Whether the system's data outlives the drill.
    pub keeps_data: bool,
}

/// Local processes. Inspecting them needs no external query.
pub(super) fn of_processes(spec: &scenario::Local) -> Found<'_> {
    Found {
        inventory: spec.inventory(),
        abilities: Box::new(OfProcesses),
        notes: vec![],
        survey: None,
        keeps_data: false,
    }
}

struct OfProcesses;

impl Abilities for OfProcesses {
    fn cannot(&self, _node: &NodeId, condition: &Condition) -> Option<String> {
        local::cannot(condition)
    }
}

/// Explains that the condition uses a port name that the target does not define, if there is one.
pub(super) fn unnamed<'a>(
    known: impl Iterator<Item = &'a String>,
    condition: &Condition,
) -> Option<String> {
    let known: Vec<&str> = known.map(String::as_str).collect();
    let links = &condition.links;
    let mut ports = links.ports_from.values().chain(links.ports_to.values()).flatten();
    let unknown = ports.find_map(|port| match port {
        Port::Name(name) if !known.contains(&name.as_str()) => Some(name),
        Port::Name(_) | Port::Number(_) => None,
    })?;
    Some(match known.is_empty() {
        true => format!("port `{unknown}` is not defined: the target has no `ports`"),
        false => format!(
            "port `{unknown}` is not defined; the target's `ports` are {}",
            known.join(", ")
        ),
    })
}
