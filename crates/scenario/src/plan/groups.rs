//! Checks everything in a scenario that names a group or a node, except for the faults' selections.

use std::collections::BTreeSet;

use super::possible::sample_leaders;
use crate::error::{GroupError, PlanError};
use crate::error::{RuleError, SiteError};
use crate::fault::{At, Nodes, Place, RunnableCommand, SeededRng, Spec};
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
    let commands = scenario.all_commands();
    let mut errors: Vec<_> = name_errors(scenario, inventory, &commands)
        .into_iter()
        .map(|(place, error)| (place, PlanError::Group(error)))
        .collect();

    for nodes in fence_nodes(scenario).chain(command_nodes(&commands)) {
        errors.extend(out_of_reach(scenario, inventory, nodes));
    }
    for (place, fault) in scenario.all_faults() {
        if let Spec::Command(command) = &fault.value
            && let Some(nodes) = &command.inside
        {
            errors.extend(out_of_reach(scenario, inventory, &At { value: nodes.clone(), place }));
        }
    }

    errors.extend(super::scaling::check(scenario));

    for nodes in command_nodes(&commands).chain(fence_nodes(scenario)) {
        errors.extend(select(scenario, inventory, nodes));
    }
    for probe in scenario.probes.iter().filter_map(|probe| probe.value.tls.as_ref()) {
        let nodes = At { value: probe.nodes.clone(), place: probe.place };
        errors.extend(select(scenario, inventory, &nodes));
    }
    errors
}

/// The selections of the commands that run in nodes.
fn command_nodes(commands: &[RunnableCommand]) -> impl Iterator<Item = &At<Nodes>> {
    commands.iter().filter_map(|command| command.nodes.as_ref())
}

/// The selections of the steps `stop` and `start`.
fn fence_nodes(scenario: &Scenario) -> impl Iterator<Item = &At<Nodes>> {
    scenario.runbook_steps().flat_map(|(.., step)| step.stop.iter().chain(&step.start))
}

/// Finds invalid placeholders, leaders that are not allowed or cannot be found, and unknown groups.
fn name_errors(
    scenario: &Scenario,
    inventory: &Inventory,
    commands: &[RunnableCommand],
) -> Vec<(Place, GroupError)> {
    let mut errors = vec![];
    let mut in_queries = vec![];
    for group in scenario.groups.values() {
        if let Some(At { value: LeaderQuery::Command(argv), place }) = &group.leader {
            in_queries.extend(leader_placeholders(argv, *place, inventory, &mut errors));
        }
    }
    let mut in_probes = vec![];
    for probe in &scenario.probes {
        in_probes.extend(leader_placeholders(&probe.texts(), probe.place, inventory, &mut errors));
    }
    let mut in_commands = vec![];
    for command in commands {
        let place = command.run.place;
        in_commands.extend(leader_placeholders(&command.texts(), place, inventory, &mut errors));
    }

    // Only commands and selections may name a leader, and something must be able to find it.
    errors.extend(in_queries.iter().map(|(_, place)| (*place, GroupError::LeaderInLeaderQuery)));
    errors.extend(in_probes.iter().map(|(_, place)| (*place, GroupError::LeaderInProbe)));
    for (group, place) in &in_commands {
        errors.extend(leader_error(scenario, Some(group.as_str()), *place));
    }
    for nodes in command_nodes(commands).chain(fence_nodes(scenario)) {
        for group in nodes.leaders() {
            errors.extend(leader_error(scenario, group.as_deref(), nodes.place));
        }
    }

    for (name, place) in named_groups(scenario).into_iter().chain(in_commands) {
        if !scenario.members.contains_key(&name) {
            let known = scenario.members.keys().cloned().collect();
            errors.push((place, GroupError::Unknown { name, known }));
        }
    }
    errors
}

/// The groups whose leaders the placeholders in these texts name. `errors` gets an invalid placeholder.
fn leader_placeholders(
    texts: &[String],
    place: Place,
    inventory: &Inventory,
    errors: &mut Vec<(Place, GroupError)>,
) -> Vec<(String, Place)> {
    let mut groups = vec![];
    match NodeReference::find_all(texts, inventory) {
        Ok(references) => {
            for (_, reference) in references {
                if let ReferencedNode::Leader(group) = reference.node {
                    groups.push((group, place));
                }
            }
        }
        Err(text) => errors.push((place, GroupError::InvalidPlaceholder(text.into()))),
    }
    groups
}

/// Returns why nothing can find the leader that the command or the selection at this place needs.
fn leader_error(
    scenario: &Scenario,
    group: Option<&str>,
    place: Place,
) -> Option<(Place, GroupError)> {
    let is_in_initialize =
        scenario.initialize.iter().flat_map(|step| step.commands()).any(|command| {
            command.run.place == place
                || command.nodes.as_ref().is_some_and(|nodes| nodes.place == place)
        });
    let user = if is_in_initialize { "initialize" } else { "run" };
    Some((place, missing_leader_query(scenario, user, group)?))
}

/// The groups that the scenario names outside of selections and placeholders.
fn named_groups(scenario: &Scenario) -> Vec<(String, Place)> {
    let mut named: Vec<(String, Place)> = vec![];
    named.extend(scenario.groups.iter().map(|(name, group)| (name.clone(), group.place)));
    named.extend(scenario.blast_radius.groups.iter().map(|(name, n)| (name.clone(), n.place)));
    if let Some(workload) = &scenario.workload {
        for name in workload.group.iter().chain(&workload.reaches) {
            named.push((name.value.clone(), name.place));
        }
    }
    if let Some(http) = scenario.client().and_then(|client| client.http()) {
        for name in http.all_requests().filter_map(|(_, request)| request.group.as_ref()) {
            named.push((name.value.clone(), name.place));
        }
    }
    for name in scenario.dependencies.values().filter_map(|dependency| dependency.group.as_ref()) {
        named.push((name.value.clone(), name.place));
    }
    for check in &scenario.checks {
        if let Scope::Group(name) = check.scope() {
            named.push((name, check.place));
        }
    }
    named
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
