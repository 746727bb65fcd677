//! Checks everything in a scenario that names a group or a node, except for the faults' selections.

use std::collections::BTreeSet;

use super::possible::sample_leaders;
use crate::error::{GroupError, PlanError};
use crate::error::{RuleError, SiteError};
use crate::fault::{At, Nodes, Place, SeededRng, Spec};
use crate::{LeaderQuery, NodeReference, ReferencedNode, Scenario};
use firedrill_judge::Scope;
use firedrill_record::abilities::TargetKind;
use firedrill_record::inventory::{Inventory, NodeId};

/// Returns why nothing can find the leader that `user` needs.
pub(super) fn missing_leader_query(
    scenario: &Scenario,
    user: &'static str,
    group: Option<&str>,
) -> Option<GroupError> {
    // An unknown group has an error of its own.
    if scenario.can_find_leader(group) || group.is_some_and(|g| !scenario.members.contains_key(g)) {
        return None;
    }
    let known = scenario.groups.keys().filter(|name| scenario.can_find_leader(Some(name)));
    let group = group.map(String::from);
    let known = known.cloned().collect();
    Some(GroupError::NoLeaderQuery { fault: user, group, known })
}

/// Returns the errors with their positions.
pub(super) fn check(scenario: &Scenario, inventory: &Inventory) -> Vec<(Place, PlanError)> {
    let mut errors = vec![];
    let mut named: Vec<(String, Place)> = vec![];
    named.extend(scenario.groups.iter().map(|(name, group)| (name.clone(), group.place)));
    named.extend(scenario.blast_radius.groups.iter().map(|(name, n)| (name.clone(), n.place)));
    let workload = scenario.workload.iter().flat_map(|load| load.group.iter().chain(&load.reaches));
    named.extend(workload.map(|name| (name.value.clone(), name.place)));
    let requests = scenario
        .client()
        .and_then(|client| client.http())
        .into_iter()
        .flat_map(|http| http.all_requests());
    named.extend(
        requests
            .filter_map(|(_, request)| request.group.clone())
            .map(|name| (name.value, name.place)),
    );
    let served = scenario.dependencies.values().filter_map(|dependency| dependency.group.as_ref());
    named.extend(served.map(|name| (name.value.clone(), name.place)));
    for (_, scope) in scenario.scopes() {
        if let Scope::Group(name) = &scope.value {
            named.push((name.clone(), scope.place));
        }
    }
    let mut leaders_in = |argv: &[String], place| match NodeReference::find_all(argv, inventory) {
        Ok(all) => {
            let leaders = all.into_iter().filter_map(|(_, reference)| match reference.node {
                ReferencedNode::Leader(group) => Some((Some(group), place)),
                ReferencedNode::Named(_) => None,
            });
            leaders.collect()
        }
        Err(text) => {
            errors.push((place, GroupError::InvalidPlaceholder(text.into())));
            vec![]
        }
    };
    let queries = scenario.groups.values().filter_map(|group| match group.leader.as_ref()? {
        At { value: LeaderQuery::Command(argv), place } => Some((argv, *place)),
        _ => None,
    });
    let circular: Vec<_> = queries.flat_map(|(argv, place)| leaders_in(argv, place)).collect();
    let in_probes: Vec<_> =
        scenario.probes.iter().flat_map(|probe| leaders_in(&probe.texts(), probe.place)).collect();
    let commands = scenario.all_commands();
    let mut leaders: Vec<_> =
        commands.iter().flat_map(|c| leaders_in(&c.texts(), c.run.place)).collect();
    errors.extend(circular.into_iter().map(|(_, place)| (place, GroupError::LeaderInLeaderQuery)));
    errors.extend(in_probes.into_iter().map(|(_, place)| (place, GroupError::LeaderInProbe)));
    named.extend(leaders.iter().filter_map(|(group, place)| Some((group.clone()?, *place))));
    let fences =
        || scenario.runbook_steps().flat_map(|(.., step)| step.stop.iter().chain(&step.start));
    let selections =
        || commands.iter().filter_map(|command| command.nodes.as_ref()).chain(fences());
    for nodes in selections() {
        leaders.extend(nodes.leaders().into_iter().map(|group| (group, nodes.place)));
    }
    for (group, place) in leaders {
        let mut own = scenario
            .initialize
            .iter()
            .flat_map(|step| step.commands())
            .flat_map(|c| [Some(c.run.place), c.nodes.as_ref().map(|n| n.place)]);
        let user = if own.any(|own| own == Some(place)) { "initialize" } else { "run" };
        let error = missing_leader_query(scenario, user, group.as_deref());
        errors.extend(error.map(|error| (place, error)));
    }
    for (name, place) in named.into_iter().filter(|(name, _)| !scenario.members.contains_key(name))
    {
        let known = scenario.members.keys().cloned().collect();
        errors.push((place, GroupError::Unknown { name, known }));
    }
    let errors = errors.into_iter().map(|(place, error)| (place, PlanError::Group(error)));
    let probes = scenario.probes.iter().filter_map(|probe| probe.value.tls.as_ref());
    let probed = probes.map(|probe| At { value: probe.nodes.clone(), place: probe.place });
    let selections = selections().cloned().chain(probed);
    let of_faults: Vec<_> = scenario
        .all_faults()
        .filter_map(|(place, fault)| {
            let Spec::Command(command) = &fault.value else { return None };
            Some(At { value: command.inside.clone()?, place })
        })
        .collect();
    let steered =
        fences().chain(commands.iter().filter_map(|one| one.nodes.as_ref())).chain(&of_faults);
    errors
        .chain(steered.filter_map(|nodes| out_of_reach(scenario, inventory, nodes)))
        .chain(super::scaling::check(scenario))
        .chain(selections.filter_map(|nodes| select(scenario, inventory, &nodes)))
        .collect()
}

/// Returns why a command cannot run in one of these nodes, or why a step cannot stop or start it.
fn out_of_reach(
    scenario: &Scenario,
    inventory: &Inventory,
    nodes: &At<Nodes>,
) -> Option<(Place, PlanError)> {
    let layout = scenario.target.layout();
    let mut all = possible_nodes(scenario, inventory, nodes).into_iter().flatten();
    let external = all.find(|node| layout.kind_of(node) == Some(TargetKind::External))?;
    Some((nodes.place, PlanError::Rule(RuleError::Site(SiteError::NoAccess(external.to_string())))))
}

/// The nodes of a selection, for each possible leader.
fn possible_nodes(
    scenario: &Scenario,
    inventory: &Inventory,
    nodes: &Nodes,
) -> Vec<BTreeSet<NodeId>> {
    let all =
        super::all_leaders(&nodes.leaders(), inventory, &scenario.members).unwrap_or_default();
    let choose =
        |leaders| scenario.selector(inventory, leaders, SeededRng::new(0, "trial")).choose(nodes);
    all.iter().flat_map(choose).map(BTreeSet::from_iter).collect()
}

/// Each set of nodes that a step `stop` or `start` may select.
pub fn possible_fences(scenario: &Scenario, inventory: &Inventory) -> Vec<PossibleFence> {
    if let Some(site) = &scenario.site {
        return site.fences.clone();
    }
    let mut fences = vec![];
    for (.., step) in scenario.runbook_steps() {
        for (selection, is_stop) in [(&step.stop, true), (&step.start, false)] {
            let Some(selection) = selection else { continue };
            for nodes in possible_nodes(scenario, inventory, selection) {
                fences.push(PossibleFence { nodes, is_stop, place: selection.place });
            }
        }
    }
    fences
}

/// The nodes that a step `stop` or `start` may select.
#[derive(Debug, Clone, PartialEq)]
pub struct PossibleFence {
    /// The nodes.
    pub nodes: BTreeSet<NodeId>,
    /// Whether the step is `stop`.
    pub is_stop: bool,
    /// The place of the selection in the scenario.
    pub place: Place,
}

/// Returns why these nodes cannot be selected.
fn select(
    scenario: &Scenario,
    inventory: &Inventory,
    nodes: &At<Nodes>,
) -> Option<(Place, PlanError)> {
    let groups = &scenario.members;
    let leaders = &sample_leaders(&nodes.leaders(), inventory, groups);
    let draw = SeededRng::new(0, "trial");
    let error = scenario.selector(inventory, leaders, draw).choose(nodes).err()?;
    Some((error.name_place().unwrap_or_default().or(nodes.place), PlanError::Selection(error)))
}
