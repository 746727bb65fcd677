//! The nodes that a search affects: the columns of its matrix, and the majorities that it spares.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::error::{Exclusion, SettingError};
use firedrill_record::inventory::{Groups, Inventory, NodeId};
use firedrill_scenario::{Diagnostic, Scenario, Target, name_hint};

/// How many nodes of a group without a known leader are tried one by one.
const NODES_MAX: usize = 5;
/// The name of the only group of local nodes, and the entry of `explore.nodes` for all groups.
const ALL: &str = "all";

/// A selection of nodes.
#[derive(Debug, Clone)]
pub(crate) struct Subject {
    pub label: String,
    /// The value of `nodes` in a fault.
    pub selection: Value,
    pub role: Role,
    /// Each set of nodes that it may select.
    pub alternatives: Vec<Vec<NodeId>>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Role {
    /// With the selection of a follower, if a fault may affect both.
    Leader {
        follower: Option<String>,
    },
    Node,
    Zone,
    Group,
    /// The calls to a dependency. It selects no nodes.
    Dependency,
}

impl Subject {
    /// One of these nodes.
    fn one(label: String, role: Role, nodes: &[NodeId]) -> Subject {
        let alternatives = nodes.iter().map(|node| vec![node.clone()]).collect();
        Subject { selection: label.clone().into(), label, role, alternatives }
    }

    fn named(node: &NodeId) -> Subject {
        Subject::one(node.to_string(), Role::Node, std::slice::from_ref(node))
    }

    pub fn candidates(&self) -> BTreeSet<&NodeId> {
        self.alternatives.iter().flatten().collect()
    }

    /// The most nodes that it selects.
    pub fn size(&self) -> usize {
        self.alternatives.iter().map(Vec::len).max().unwrap_or(0)
    }
}

/// The groups of a system, and the selections of its nodes that a search may use.
#[derive(Debug, Clone)]
pub struct Topology {
    /// The scenario's groups. Other nodes form a group if their names differ only in a number at the end.
    pub groups: Groups,
    pub(crate) subjects: Vec<Subject>,
    /// The nodes that `explore.nodes` names, directly or by their group.
    named: BTreeSet<NodeId>,
}

impl Topology {
    /// `is_fresh`: each trial gets a new system. Fails if `explore.nodes` has an unknown name.
    pub fn new(
        scenario: &Scenario,
        inventory: &Inventory,
        is_fresh: bool,
    ) -> Result<Topology, Box<Diagnostic>> {
        let groups = groups(scenario, inventory);
        let all = subjects(scenario, inventory, &groups, is_fresh);
        let Some(entries) = &scenario.explore.nodes else {
            let subjects =
                all.into_iter().chain(dependencies(scenario, |_, group| group.is_some())).collect();
            return Ok(Topology { groups, subjects, named: BTreeSet::new() });
        };
        let mut subjects = vec![];
        let mut named = BTreeSet::new();
        for entry in &entries.value {
            let name = entry.strip_suffix("/all").unwrap_or(entry);
            // With one group, its roles have no prefix.
            let role = name
                .split_once('/')
                .filter(|(group, _)| groups.keys().eq([group]))
                .map(|(_, role)| role);
            if let Some(members) = groups
                .get(name)
                .or(scenario.members.get(name))
                .filter(|m| m.len() > 1 && name != ALL)
            {
                let is_within =
                    |s: &&Subject| s.candidates().iter().all(|node| members.contains(node));
                subjects.extend(all.iter().filter(is_within).cloned());
                named.extend(members.iter().cloned());
            } else if name == ALL {
                subjects.extend(all.iter().cloned());
            } else if let Some(node) =
                inventory.get(name).map(|node| &node.id).or_else(|| groups.get(name)?.first())
            {
                subjects.push(Subject::named(node));
                named.insert(node.clone());
            } else if let Some(subject) =
                all.iter().find(|s| s.label == name || Some(s.label.as_str()) == role)
            {
                if name.contains('/') {
                    named.extend(subject.candidates().into_iter().cloned());
                }
                let role = if matches!(subject.role, Role::Leader { .. }) {
                    Role::Leader { follower: None }
                } else {
                    subject.role.clone()
                };
                subjects.push(Subject { role, ..subject.clone() });
            } else if inventory.zones().contains(name) {
                subjects.push(zone(inventory, name));
            } else if !scenario.dependencies.contains_key(name) {
                let roles = all.iter().filter(|s| s.size() == 1).map(|s| s.label.as_str());
                let known = roles
                    .chain(groups.keys().chain(scenario.dependencies.keys()).map(String::as_str))
                    .chain(inventory.ids().map(NodeId::as_str));
                let known: Vec<_> =
                    known.chain(inventory.zones()).collect::<BTreeSet<_>>().into_iter().collect();
                let is_role = matches!(name.rsplit('/').next(), Some("leader" | "follower"));
                let error =
                    if is_role { SettingError::UnknownRole } else { SettingError::UnknownNodes };
                let message = error(entry.value.clone()).to_string();
                return Err(scenario
                    .sources
                    .diagnose(entry.place, message, name_hint(name, &known))
                    .into());
            }
        }
        let is_listed = |name: &str| {
            entries.iter().any(|entry| entry.strip_suffix("/all").unwrap_or(entry) == name)
        };
        subjects.extend(dependencies(scenario, |name, group| {
            is_listed(name) || group.is_some_and(|group| is_listed(group) || is_listed(ALL))
        }));
        Ok(Topology { groups, subjects: unique(subjects), named })
    }

    /// Whether a fault may affect a replica of this container, which is not a node itself.
    pub fn affects_replica_of(&self, container: &NodeId) -> bool {
        self.subjects
            .iter()
            .flat_map(Subject::candidates)
            .any(|node| node.stem() == container.stem())
    }

    /// For each group: its name, its nodes, and the most of them that these selections affect at once. Nodes that are
    /// alone in their groups also count as one group, because they may be replicas of each other.
    fn affected(&self, subjects: &[&Subject]) -> Vec<(String, Vec<NodeId>, usize)> {
        let single: Vec<NodeId> =
            self.groups.values().filter(|nodes| nodes.len() == 1).flatten().cloned().collect();
        let name = single.iter().map(NodeId::as_str).collect::<Vec<_>>().join(", ");
        let count = |(name, nodes): (String, Vec<NodeId>)| {
            let among = |set: &Vec<NodeId>| set.iter().filter(|node| nodes.contains(node)).count();
            let sum: usize =
                subjects.iter().filter_map(|s| s.alternatives.iter().map(among).max()).sum();
            let reachable = nodes
                .iter()
                .filter(|node| subjects.iter().any(|s| s.candidates().contains(node)))
                .count();
            (name, nodes, sum.min(reachable))
        };
        self.groups.clone().into_iter().chain([(name, single)]).map(count).collect()
    }

    /// The group that may lose several nodes to these selections, and its majority with them.
    pub(crate) fn lost_majority(&self, subjects: &[&Subject]) -> Option<String> {
        let mut groups = self.affected(subjects).into_iter();
        groups
            .find(|(_, nodes, count)| *count > 1 && 2 * count >= nodes.len())
            .map(|(name, ..)| name)
    }

    /// Fails if the selections with these labels must not affect a running system at once.
    pub(crate) fn spares(&self, labels: &[&str]) -> Result<(), Exclusion> {
        let find = |label: &&str| {
            self.subjects
                .iter()
                .find(|s| s.label == *label)
                .ok_or(Exclusion::Gone(label.to_string()))
        };
        let subjects: Vec<&Subject> = labels.iter().map(find).collect::<Result<_, _>>()?;
        let is_spared = |node: &NodeId| {
            !self.named.contains(node) && subjects.iter().any(|s| s.candidates().contains(node))
        };
        match self.groups.iter().find(|(_, nodes)| nodes.len() <= 2 && nodes.iter().any(is_spared))
        {
            Some((name, _)) => Err(Exclusion::SmallGroup(name.clone())),
            None => {
                self.lost_majority(&subjects).map_or(Ok(()), |name| Err(Exclusion::Majority(name)))
            }
        }
    }
}

/// The dependencies that `is_wanted` accepts by their names and their groups.
fn dependencies(
    scenario: &Scenario,
    is_wanted: impl Fn(&str, Option<&str>) -> bool,
) -> impl Iterator<Item = Subject> {
    let all = scenario.dependencies.iter();
    all.filter(move |(name, one)| is_wanted(name, one.group.as_ref().map(|group| group.as_str())))
        .map(|(name, _)| Subject {
            label: format!("calls to {name}"),
            selection: name.as_str().into(),
            role: Role::Dependency,
            alternatives: vec![vec![]],
        })
}

fn groups(scenario: &Scenario, inventory: &Inventory) -> Groups {
    let mut groups = scenario.members.clone();
    if let Target::Docker(docker) = &scenario.target.value {
        // Each Compose service is a group, but replicas are often services of their own.
        let is_listed =
            |name: &String| docker.groups.contains_key(name) || scenario.groups.contains_key(name);
        let listed: BTreeSet<_> = scenario
            .members
            .iter()
            .filter(|(name, _)| is_listed(name))
            .flat_map(|(_, nodes)| nodes)
            .collect();
        groups.retain(|name, nodes| {
            is_listed(name) || nodes.len() > 1 && !nodes.iter().all(|node| listed.contains(node))
        });
    }
    let mut others = Groups::new();
    for node in inventory.ids().filter(|node| !groups.values().any(|nodes| nodes.contains(node))) {
        let stem = match scenario.target.value {
            Target::Local(_) => ALL,
            _ => node.stem(),
        };
        others.entry(stem.into()).or_default().push(node.clone());
    }
    for (stem, nodes) in others {
        let name = if nodes.len() == 1 || groups.contains_key(&stem) {
            nodes[0].to_string()
        } else {
            stem
        };
        groups.entry(name).or_default().extend(nodes);
    }
    groups
}

fn zone(inventory: &Inventory, name: &str) -> Subject {
    let label = format!("zone {name}");
    let alternatives = vec![inventory.in_zone(name).cloned().collect()];
    Subject { label, selection: json!({"zone": name}), role: Role::Zone, alternatives }
}

fn subjects(
    scenario: &Scenario,
    inventory: &Inventory,
    groups: &Groups,
    is_fresh: bool,
) -> Vec<Subject> {
    let everything: Vec<NodeId> = inventory.ids().cloned().collect();
    let has_leader = scenario.can_find_leader(None) && everything.len() > 1;
    let workload_group = scenario.workload.as_ref().and_then(|workload| workload.group.as_deref());
    let is_uniform = groups.len() == 1;
    let mut all = vec![];
    let whole = |label: String, selection, nodes: &[NodeId]| {
        let subject =
            Subject { label, selection, role: Role::Group, alternatives: vec![nodes.to_vec()] };
        (is_fresh && nodes.len() > 1).then_some(subject)
    };
    if has_leader && !is_uniform && workload_group.is_none() {
        all.push(Subject::one("leader".into(), Role::Leader { follower: None }, &everything));
    }
    for (name, nodes) in groups {
        let has_query = scenario
            .groups
            .get(name)
            .is_some_and(|group| group.client.is_some() || group.leader.is_some());
        let prefix = if has_leader && is_uniform {
            Some(String::new())
        } else if has_query || has_leader && workload_group == Some(name) {
            Some(format!("{name}/"))
        } else {
            None
        };
        match prefix {
            Some(prefix) if nodes.len() > 1 => {
                let follower = format!("{prefix}follower");
                let role = Role::Leader { follower: is_fresh.then(|| follower.clone()) };
                all.push(Subject::one(format!("{prefix}leader"), role, nodes));
                all.push(Subject::one(follower, Role::Node, nodes));
            }
            _ => all.extend(nodes.iter().take(NODES_MAX).map(Subject::named)),
        }
        if !is_uniform {
            let label = format!("{name}/all");
            let is_declared = scenario.members.get(name) == Some(nodes);
            let selection = if is_declared { json!(label) } else { json!(nodes) };
            all.extend(whole(label, selection, nodes));
        }
    }
    // A zone of one node, or of all, adds nothing.
    let zones: Vec<Subject> = inventory.zones().iter().map(|name| zone(inventory, name)).collect();
    let is_useful = |zone: &Subject| (2..everything.len()).contains(&zone.size());
    if has_leader && is_uniform {
        let alternatives = zones.into_iter().flat_map(|zone| zone.alternatives).collect();
        all.extend(
            Some(Subject {
                label: "leader's zone".into(),
                alternatives,
                ..zone(inventory, "leader")
            })
            .filter(is_useful),
        );
    } else {
        all.extend(zones.into_iter().filter(is_useful));
    }
    all.extend(whole("all nodes".into(), ALL.into(), &everything));
    unique(all)
}

fn unique(mut subjects: Vec<Subject>) -> Vec<Subject> {
    let mut labels = BTreeSet::new();
    subjects.retain(|subject| labels.insert(subject.label.clone()));
    subjects
}
