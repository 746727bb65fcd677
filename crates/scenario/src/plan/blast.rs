//! Checks the blast radius: how many nodes and zones planned faults can affect at the same time. If the nodes depend
//! on the leader, the worst case counts.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::BlastRadius;
use crate::error::PlanError;
use crate::fault::At;
use firedrill_record::inventory::{Groups, Inventory, NodeId};

/// The nodes that a fault can affect, and when.
#[derive(Debug, Clone)]
pub struct Footprint {
    /// Start time.
    pub at: Duration,
    /// End time.
    pub end: Duration,
    /// The nodes that it can affect: a single set if known, or else one set for each possible leader.
    pub victims: Vec<BTreeSet<NodeId>>,
    /// For a fault between two sides, each possible set of victims with the nodes of both sides.
    pub sides: Vec<(BTreeSet<NodeId>, BTreeSet<NodeId>)>,
    /// Description of the fault.
    pub what: String,
}

/// Maximum number of combinations of possible leaders to try. If there are more, the worst cases of all faults are
/// added up.
const COMBINATIONS_MAX: usize = 256;

/// Reports the first time during `new` at which it and the earlier faults together exceed the limits.
pub fn excess(
    new: &Footprint,
    before: &[Footprint],
    limits: &BlastRadius,
    inventory: &Inventory,
    groups: &Groups,
) -> Option<PlanError> {
    if *limits == BlastRadius::default() {
        return None;
    }
    let overlapping: Vec<&Footprint> =
        before.iter().filter(|other| other.at < new.end && new.at < other.end).collect();
    let mut instants: BTreeSet<Duration> = overlapping.iter().map(|other| other.at).collect();
    instants.retain(|at| *at > new.at);
    instants.insert(new.at);
    instants.into_iter().find_map(|at| {
        let mut active: Vec<&Footprint> =
            overlapping.iter().copied().filter(|other| other.at <= at && at < other.end).collect();
        active.push(new);
        let (nodes, zones) = worst_case(&active, inventory);
        let exceeded = |unit: &str, count: usize, limit: Option<u32>| {
            let limit = limit.filter(|limit| count > *limit as usize)?;
            let faults = active.iter().map(|fault| fault.what.clone()).collect();
            Some(PlanError::BlastRadius { unit: unit.into(), count, limit, at, faults })
        };
        let in_group = |(name, limit): (&String, &At<u32>)| {
            let members = groups.get(name)?;
            let parts: Vec<Footprint> = active.iter().map(|fault| fault.among(members)).collect();
            let (count, _) = worst_case(&parts.iter().collect::<Vec<_>>(), inventory);
            let unit = if count == 1 { "node" } else { "nodes" };
            exceeded(&format!("{unit} of group {name}"), count.min(members.len()), Some(**limit))
        };
        exceeded("nodes", nodes, limits.nodes)
            .or_else(|| exceeded("entire zones", zones, limits.zones))
            .or_else(|| limits.groups.iter().find_map(in_group))
    })
}

impl Footprint {
    /// The part that affects the nodes of a group. The victims of a fault between two sides are the smaller side, but a
    /// group that is only on the larger side is cut off all the same.
    fn among(&self, nodes: &[NodeId]) -> Footprint {
        let among =
            |all: &BTreeSet<NodeId>| all.iter().filter(|n| nodes.contains(n)).cloned().collect();
        let of_sides = self.sides.iter().map(|(victims, both)| {
            Some(among(victims))
                .filter(|found: &BTreeSet<_>| !found.is_empty())
                .unwrap_or_else(|| among(both))
        });
        let victims: BTreeSet<BTreeSet<NodeId>> = if self.sides.is_empty() {
            self.victims.iter().map(among).collect()
        } else {
            of_sides.collect()
        };
        Footprint { victims: victims.into_iter().collect(), ..self.clone() }
    }
}

/// The maximum number of nodes and of whole zones that these faults can affect together.
fn worst_case(active: &[&Footprint], inventory: &Inventory) -> (usize, usize) {
    let combinations = active
        .iter()
        .try_fold(1_usize, |product, fault| product.checked_mul(fault.victims.len()))
        .unwrap_or(usize::MAX);
    if combinations <= COMBINATIONS_MAX {
        let (known, late): (Vec<&Footprint>, Vec<&Footprint>) =
            active.iter().copied().partition(|f| f.victims.len() == 1);
        let affected = known.iter().flat_map(|fault| &fault.victims).flatten().cloned().collect();
        return worst_combination(&late, &affected, inventory);
    }
    let sum_of_maxima = |count: &dyn Fn(&BTreeSet<NodeId>) -> usize| -> usize {
        active.iter().map(|f| f.victims.iter().map(count).max().unwrap_or(0)).sum()
    };
    // Several faults may together affect a whole zone, even if none does alone. So every partly affected zone counts.
    let nodes = sum_of_maxima(&|victims| victims.len()).min(inventory.nodes().len());
    let zones =
        sum_of_maxima(&|victims| touched_zones(victims, inventory)).min(inventory.zones().len());
    (nodes, zones)
}

fn worst_combination(
    active: &[&Footprint],
    affected: &BTreeSet<NodeId>,
    inventory: &Inventory,
) -> (usize, usize) {
    let Some((first, rest)) = active.split_first() else {
        return (affected.len(), whole_zones(affected, inventory));
    };
    let each = first.victims.iter().map(|victims| {
        let union: BTreeSet<NodeId> = affected.union(victims).cloned().collect();
        worst_combination(rest, &union, inventory)
    });
    each.fold((0, 0), |(nodes, zones), (n, z)| (nodes.max(n), zones.max(z)))
}

fn whole_zones(affected: &BTreeSet<NodeId>, inventory: &Inventory) -> usize {
    let whole = |zone: &&str| inventory.in_zone(zone).all(|node| affected.contains(node));
    inventory.zones().iter().filter(|zone| whole(zone)).count()
}

fn touched_zones(affected: &BTreeSet<NodeId>, inventory: &Inventory) -> usize {
    let touched = |zone: &&str| inventory.in_zone(zone).any(|node| affected.contains(node));
    inventory.zones().iter().filter(|zone| touched(zone)).count()
}
