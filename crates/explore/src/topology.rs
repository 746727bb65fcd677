//! The nodes that a search affects: the columns of its matrix, and the majorities that it spares.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::error::{Exclusion, SettingError};
use firedrill_record::inventory::{Groups, Inventory, NodeId};
use firedrill_scenario::fault::At;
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

    /// All of these nodes at once.
    fn whole(label: String, selection: Value, nodes: &[NodeId]) -> Subject {
        Subject { label, selection, role: Role::Group, alternatives: vec![nodes.to_vec()] }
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
            let Some(selected) = select(entry_name(entry), scenario, inventory, &groups, &all)
            else {
                return Err(diagnose_unknown(entry, scenario, inventory, &groups, &all).into());
            };
            subjects.extend(selected.subjects);
            named.extend(selected.named);
        }
        let is_listed = |name: &str| entries.iter().any(|entry| entry_name(entry) == name);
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

/// What one entry of `explore.nodes` selects.
#[derive(Default)]
struct Selected {
    subjects: Vec<Subject>,
    /// The nodes that it names, directly or by their group.
    named: Vec<NodeId>,
}

/// The name in an entry of `explore.nodes`. `GROUP/all` means the same as `GROUP`.
fn entry_name(entry: &str) -> &str {
    entry.strip_suffix("/all").unwrap_or(entry)
}

/// Resolves a name in `explore.nodes`. `all` has the subjects of the whole system. `None`: the name is unknown.
fn select(
    name: &str,
    scenario: &Scenario,
    inventory: &Inventory,
    groups: &Groups,
    all: &[Subject],
) -> Option<Selected> {
    if name == ALL {
        return Some(Selected { subjects: all.to_vec(), named: vec![] });
    }
    if let Some(members) = groups.get(name).or(scenario.members.get(name))
        && members.len() > 1
    {
        let subjects = all
            .iter()
            .filter(|subject| subject.candidates().iter().all(|node| members.contains(node)))
            .cloned()
            .collect();
        return Some(Selected { subjects, named: members.clone() });
    }
    // A group of one node stands for that node.
    let node = inventory.get(name).map(|node| &node.id).or_else(|| groups.get(name)?.first());
    if let Some(node) = node {
        return Some(Selected { subjects: vec![Subject::named(node)], named: vec![node.clone()] });
    }
    if let Some(selected) = select_by_label(name, groups, all) {
        return Some(selected);
    }
    if inventory.zones().contains(name) {
        return Some(Selected { subjects: vec![zone(inventory, name)], named: vec![] });
    }
    // The caller adds the dependencies, after all nodes.
    if scenario.dependencies.contains_key(name) {
        return Some(Selected::default());
    }
    None
}

/// Selects the subject with a label such as `leader` or `db/follower`.
fn select_by_label(name: &str, groups: &Groups, all: &[Subject]) -> Option<Selected> {
    // With one group, its roles have no prefix.
    let short_name = match name.split_once('/') {
        Some((group, role)) if groups.len() == 1 && groups.contains_key(group) => role,
        _ => name,
    };
    let mut subject =
        all.iter().find(|subject| subject.label == name || subject.label == short_name)?.clone();
    // An entry that names the leader does not select a follower with it.
    if let Role::Leader { follower } = &mut subject.role {
        *follower = None;
    }
    let has_group = name.contains('/');
    let named =
        if has_group { subject.candidates().into_iter().cloned().collect() } else { vec![] };
    Some(Selected { subjects: vec![subject], named })
}

/// Reports an entry of `explore.nodes` that selects nothing, with a hint from the known names.
fn diagnose_unknown(
    entry: &At<String>,
    scenario: &Scenario,
    inventory: &Inventory,
    groups: &Groups,
    all: &[Subject],
) -> Diagnostic {
    let mut known: BTreeSet<&str> = inventory.zones();
    known.extend(all.iter().filter(|one| one.size() == 1).map(|one| one.label.as_str()));
    known.extend(groups.keys().chain(scenario.dependencies.keys()).map(String::as_str));
    known.extend(inventory.ids().map(NodeId::as_str));
    let known: Vec<&str> = known.into_iter().collect();

    let name = entry_name(entry);
    let is_role = matches!(name.rsplit('/').next(), Some("leader" | "follower"));
    let error = if is_role {
        SettingError::UnknownRole(entry.value.clone())
    } else {
        SettingError::UnknownNodes(entry.value.clone())
    };
    scenario.sources.diagnose(entry.place, error.to_string(), name_hint(name, &known))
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

/// The selections of the whole system: the roles or the single nodes of each group, and the zones. If each trial gets a
/// new system (`is_fresh`), also each whole group, and all nodes.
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
    if has_leader && !is_uniform && workload_group.is_none() {
        all.push(Subject::one("leader".into(), Role::Leader { follower: None }, &everything));
    }
    for (name, nodes) in groups {
        let has_query = scenario
            .groups
            .get(name)
            .is_some_and(|group| group.client.is_some() || group.leader.is_some());
        // The prefix of the labels of its roles. `None`: its leader cannot be found.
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
        if is_fresh && !is_uniform && nodes.len() > 1 {
            let label = format!("{name}/all");
            let is_declared = scenario.members.get(name) == Some(nodes);
            let selection = if is_declared { json!(label) } else { json!(nodes) };
            all.push(Subject::whole(label, selection, nodes));
        }
    }
    let mut zones: Vec<Subject> =
        inventory.zones().iter().map(|name| zone(inventory, name)).collect();
    if has_leader && is_uniform {
        // Only the leader's zone is tried, which may be any of them.
        let alternatives = zones.into_iter().flat_map(|zone| zone.alternatives).collect();
        let label = "leader's zone".to_string();
        zones = vec![Subject { label, alternatives, ..zone(inventory, "leader") }];
    }
    // A zone of one node, or of all, adds nothing.
    all.extend(zones.into_iter().filter(|zone| (2..everything.len()).contains(&zone.size())));
    if is_fresh && everything.len() > 1 {
        all.push(Subject::whole("all nodes".into(), ALL.into(), &everything));
    }
    unique(all)
}

fn unique(mut subjects: Vec<Subject>) -> Vec<Subject> {
    let mut labels = BTreeSet::new();
    subjects.retain(|subject| labels.insert(subject.label.clone()));
    subjects
}
