//! Selects the nodes for a fault from the inventory, using seeded random choices and the current leader.
//!
//! Pure: the same inventory, leader and seed always give the same nodes.

use std::collections::BTreeMap;

use super::nodes::{Nodes, Zone};
use super::rng::SeededRng;
use crate::error::FaultError;
use crate::error::place::At;
use firedrill_record::inventory::{Groups, Inventory, Node, NodeId};
use firedrill_text::quantity::Ratio;

/// The error for a name of a node or zone (`kind`) that does not exist.
pub(super) fn unknown_name(
    kind: &'static str,
    name: &At<String>,
    known: Vec<String>,
) -> FaultError {
    FaultError::UnknownName { kind, name: name.value.clone(), place: name.place, known }
}

/// The leader of a replicated system.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Leader {
    /// Its node.
    pub node: NodeId,
    /// The members of its system. `None`: they are unknown, as during planning, and all nodes count.
    pub members: Option<Vec<NodeId>>,
}

impl From<NodeId> for Leader {
    fn from(node: NodeId) -> Leader {
        Leader { node, members: None }
    }
}

/// The known leaders by group. The key `None` is for the leader that the workload's client finds.
pub type Leaders = BTreeMap<Option<String>, Leader>;

/// Selects the nodes of a fault.
pub struct Selector<'a> {
    /// All nodes.
    pub inventory: &'a Inventory,
    /// The members of the groups.
    pub groups: &'a Groups,
    /// The services that nodes call.
    pub dependencies: &'a crate::Dependencies,
    /// The current leaders.
    pub leaders: &'a Leaders,
    /// The zone of the clients. `None`: they are outside all zones and can reach every node.
    pub clients_in: Option<&'a str>,
    /// The seeded random choices.
    pub draw: SeededRng,
}

impl Selector<'_> {
    /// Selects the nodes, sorted by name. Never empty.
    pub fn choose(&mut self, nodes: &Nodes) -> Result<Vec<NodeId>, FaultError> {
        self.choose_among(nodes, &self.inventory.ids().cloned().collect::<Vec<_>>())
    }

    /// Selects among the nodes that are not `lost`, as far as the selection leaves a choice and such nodes exist.
    pub fn choose_survivors(
        &mut self,
        nodes: &Nodes,
        lost: &[NodeId],
    ) -> Result<Vec<NodeId>, FaultError> {
        let survivors: Vec<_> =
            self.inventory.ids().filter(|id| !lost.contains(id)).cloned().collect();
        self.choose_among(nodes, &survivors).or_else(|_| self.choose(nodes))
    }

    /// Selects two disjoint sides. Random selections and `all` use the nodes that the other side leaves.
    pub fn choose_sides(&mut self, sides: &[Nodes; 2]) -> Result<[Vec<NodeId>; 2], FaultError> {
        let all_nodes: Vec<NodeId> = self.inventory.ids().cloned().collect();
        let is_whole_group = matches!(&sides[0], Nodes::InGroup(_, nodes) if **nodes == Nodes::All);
        let swap = !sides[0].is_fixed() && sides[1].is_fixed()
            || sides[0] == Nodes::All
            || is_whole_group && matches!(sides[1], Nodes::InGroup(..));
        let (first, second) = if swap { (&sides[1], &sides[0]) } else { (&sides[0], &sides[1]) };
        let a = self.choose_among(first, &all_nodes)?;
        let b = if second.is_fixed() {
            self.choose_among(second, &all_nodes)?
        } else {
            let rest: Vec<_> = all_nodes.iter().filter(|n| !a.contains(n)).cloned().collect();
            self.choose_among(second, &rest)?
        };
        if let Some(both) = a.iter().find(|n| b.contains(n)) {
            return Err(FaultError::OnBothSides(both.clone()));
        }
        Ok(if swap { [b, a] } else { [a, b] })
    }

    pub(super) fn choose_among(
        &mut self,
        nodes: &Nodes,
        pool: &[NodeId],
    ) -> Result<Vec<NodeId>, FaultError> {
        let total = self.inventory.nodes().len();
        let count = match nodes {
            Nodes::Names(names) => return self.named(names),
            Nodes::Zone(zone) => return Ok(self.zone(zone)?.1),
            Nodes::InGroup(group, nodes) => return self.choose_in_group(group, nodes, pool),
            Nodes::Union(all) => return self.choose_union(all, pool),
            Nodes::Leader => return Ok(vec![self.leader()?.clone()]),
            Nodes::Follower => {
                let followers = self.followers(pool)?;
                // Prefer the node that planning selects, because the target has prepared for it.
                let planned = self.draw.one_of(&self.others(pool)?).cloned();
                let planned = planned.filter(|node| followers.contains(node));
                let follower = planned.or_else(|| self.draw.one_of(&followers).cloned());
                return Ok(follower.into_iter().collect());
            }
            Nodes::Followers => return self.followers(pool),
            Nodes::One => 1,
            Nodes::Minority => total.saturating_sub(1) / 2,
            Nodes::Majority => total / 2 + 1,
            Nodes::All => pool.len(),
            Nodes::Count(n) => *n as usize,
            Nodes::Percent(part) => share(*part, total),
        };
        if count == 0 || pool.len() < count {
            let selection = nodes.to_string();
            let needed = count.max(1);
            let available = pool.len();
            return Err(FaultError::TooFewNodes { selection, needed, available, total });
        }
        let mut selected = pool.to_vec();
        self.draw.shuffle(&mut selected);
        selected.truncate(count);
        selected.sort();
        Ok(selected)
    }

    /// Selects as if the group's members were all nodes, and its leader the only one.
    fn choose_in_group(
        &mut self,
        group: &At<String>,
        nodes: &Nodes,
        pool: &[NodeId],
    ) -> Result<Vec<NodeId>, FaultError> {
        let members = self.group(group)?;
        let inventory = &self.inventory.only(&members);
        let pool: Vec<_> = pool.iter().filter(|node| members.contains(node)).cloned().collect();
        let mut leaders = self.leaders.clone();
        leaders.remove(&None);
        leaders.extend(self.leaders.get(&Some(group.value.clone())).map(|l| (None, l.clone())));
        // Another group's leader may be in a zone without a member of this one.
        let nodes = match nodes {
            Nodes::Zone(zone @ Zone::LeaderOf(_)) => {
                &Nodes::Zone(Zone::Named(At::without_place(self.zone(zone)?.0)))
            }
            nodes => nodes,
        };
        let draw = SeededRng::new(self.draw.seed(), group);
        let mut selector = Selector { inventory, leaders: &leaders, draw, ..*self };
        let chosen = selector.choose_among(nodes, &pool);
        chosen.map_err(|e| FaultError::InGroup { group: group.value.clone(), error: Box::new(e) })
    }

    /// Random selections use the nodes that the others leave.
    fn choose_union(&mut self, all: &[Nodes], pool: &[NodeId]) -> Result<Vec<NodeId>, FaultError> {
        let (fixed, random): (Vec<&Nodes>, Vec<&Nodes>) = all.iter().partition(|n| n.is_fixed());
        let mut chosen = vec![];
        for nodes in fixed.into_iter().chain(random) {
            let is_left = |node: &&NodeId| nodes.is_fixed() || !chosen.contains(*node);
            let rest: Vec<_> = pool.iter().filter(is_left).cloned().collect();
            chosen.extend(self.choose_among(nodes, &rest)?);
        }
        chosen.sort();
        chosen.dedup();
        Ok(chosen)
    }

    /// The members of a group.
    pub fn group(&self, name: &At<String>) -> Result<Vec<NodeId>, FaultError> {
        let unknown = || unknown_name("group", name, self.groups.keys().cloned().collect());
        self.groups.get(name.as_str()).cloned().ok_or_else(unknown)
    }

    fn named(&self, names: &[At<String>]) -> Result<Vec<NodeId>, FaultError> {
        let mut chosen = vec![];
        for name in names {
            match self.inventory.get(name.as_str()) {
                Some(node) => chosen.push(node.id.clone()),
                None if self.groups.contains_key(name.as_str()) => {
                    let place = name.place;
                    let name = name.value.clone();
                    return Err(FaultError::GroupAsNode { name, place });
                }
                None => {
                    let known = self.inventory.ids().map(|n| n.to_string()).collect();
                    return Err(unknown_name("node", name, known));
                }
            }
        }
        chosen.sort();
        chosen.dedup();
        Ok(chosen)
    }

    /// The name and the nodes of a zone. Never empty.
    pub fn zone(&mut self, zone: &Zone) -> Result<(String, Vec<NodeId>), FaultError> {
        let zones: Vec<&str> = self.inventory.zones().into_iter().collect();
        let name = match zone {
            Zone::Named(name) if zones.contains(&name.as_str()) => name.value.clone(),
            Zone::Named(name) => {
                let known = zones.iter().map(|z| z.to_string()).collect();
                return Err(unknown_name("zone", name, known));
            }
            Zone::One => match self.draw.one_of(&zones) {
                Some(zone) => zone.to_string(),
                None => return Err(FaultError::NoZones),
            },
            Zone::Leader => self.leader_of(None)?.zone.clone(),
            Zone::LeaderOf(group) => {
                self.group(group)?;
                self.leader_of(Some(group.value.clone()))?.zone.clone()
            }
        };
        let nodes = self.inventory.in_zone(&name).cloned().collect();
        Ok((name, nodes))
    }

    /// The members in `pool` other than the leader. Never empty.
    fn followers(&self, pool: &[NodeId]) -> Result<Vec<NodeId>, FaultError> {
        let mut followers = self.others(pool)?;
        let members = self.leaders.get(&None).and_then(|leader| leader.members.as_ref());
        followers.retain(|node| members.is_none_or(|members| members.contains(node)));
        if followers.is_empty() {
            Err(FaultError::NoOtherMember(self.leader()?.clone()))
        } else {
            Ok(followers)
        }
    }

    /// The nodes in `pool` other than the leader. Never empty.
    fn others(&self, pool: &[NodeId]) -> Result<Vec<NodeId>, FaultError> {
        let leader = self.leader()?;
        let others: Vec<_> = pool.iter().filter(|n| *n != leader).cloned().collect();
        if others.is_empty() { Err(FaultError::OnlyLeader(leader.clone())) } else { Ok(others) }
    }

    fn leader(&self) -> Result<&NodeId, FaultError> {
        Ok(&self.leader_of(None)?.id)
    }

    fn leader_of(&self, group: Option<String>) -> Result<&Node, FaultError> {
        let leader = &self.leaders.get(&group).ok_or(FaultError::NoLeader)?.node;
        self.inventory.get(leader.as_str()).ok_or_else(|| FaultError::UnknownLeader(leader.clone()))
    }
}

fn share(part: Ratio, total: usize) -> usize {
    if part.fraction() == 0.0 {
        0
    } else {
        ((part.fraction() * total as f64).round() as usize).max(1)
    }
}
