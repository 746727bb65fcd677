//! Derives the known part of the version order of registers from these rules:
//!
//! - The initial version comes first.
//! - A transaction that reads a key and then writes it, writes a later version.
//! - Each process sees the versions of a key in order.
//! - Versions follow real time (Gibbons & Korach, "Testing Shared Memories": a version lives from the first end to
//!   the last start of the transactions that used it).
//!
//! If a rule leads to a contradiction on a key, the contradiction is reported and the rule is ignored for that key.
//!
//! Uses a few edges for each version. Real time adds one for each transaction that was running when the first user of
//! the version ended.

use std::collections::HashMap;

use super::super::anomaly::Anomaly;
use super::super::facts::Facts;
use super::super::graph::{Edges, Label, NO_TXN};
use super::super::proof::Fact;
use super::super::writes::NONE;
use super::{Registers, Touch};
use crate::foreign::transactions::Outcome;

/// The rules from which the version order is derived.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Assumptions {
    /// A transaction that reads a key and then writes it, writes a later version.
    pub wfr_keys: bool,
    /// Each process sees the versions of a key in order.
    pub sequential_keys: bool,
    /// Each key is linearizable.
    pub linearizable_keys: bool,
    /// Ignore versions that no transaction wrote, because they may predate the history.
    pub written_only: bool,
    /// The order of writes, for transactions identified by index.
    pub transaction_order: Option<HashMap<u32, i64>>,
}

/// The maximum number of contradictions that are described.
const EXAMPLES_MAX: usize = 8;

/// Edges between versions. Helpers replace many edges at once.
#[derive(Debug)]
pub struct Versions {
    edges: Vec<(u32, u32)>,
    /// The key of each version or helper.
    keys: Vec<u32>,
}

/// Maps versions to nodes in a graph of transactions.
pub struct Helpers(Vec<u32>);

impl Helpers {
    /// Returns the node of a version, if it has one.
    pub fn node(&self, version: u32) -> Option<u32> {
        self.0.get(version as usize).copied().filter(|node| *node != NO_TXN)
    }
}

impl Versions {
    /// Applies the rules. Reports contradictions to `facts` as anomaly `name`.
    pub fn new(all: &Registers<'_>, from: &Assumptions, name: Anomaly, facts: &mut Facts) -> Self {
        let mut known = Versions { edges: vec![], keys: all.key_of.clone() };
        for version in 0..all.key_of.len() as u32 {
            let initial = all.initial_version(all.key_of[version as usize]);
            if version != initial {
                known.edges.push((initial, version));
            }
        }
        let touches = all.touches.iter();
        let touches: Vec<&Touch> =
            touches.filter(|t| !from.written_only || all.is_written(t)).collect();
        if from.wfr_keys {
            known.apply_rule("write-follows-read", all, name, facts, |new| {
                let both = touches.iter().filter(|t| t.read != NONE && t.write != NONE);
                let both = both.filter(|t| t.read != t.write);
                new.edges.extend(both.map(|t| (t.read, t.write)));
            });
        }
        if let Some(order) = &from.transaction_order {
            known
                .apply_rule("transaction order", all, name, facts, |new| in_order(all, order, new));
        }
        if from.sequential_keys {
            known.apply_rule("process order", all, name, facts, |new| {
                sequential(all, touches.clone(), new)
            });
        }
        if from.linearizable_keys && all.history.timed() {
            known.apply_rule("real time", all, name, facts, |new| linearizable(all, &touches, new));
        }
        known
    }

    /// Adds pairs of versions where the first comes before the second.
    pub fn add(
        &mut self,
        all: &Registers<'_>,
        pairs: &[(u32, u32)],
        name: Anomaly,
        facts: &mut Facts,
    ) {
        if !pairs.is_empty() {
            self.apply_rule("serial order", all, name, facts, |new| new.edges.extend(pairs));
        }
    }

    /// Applies one rule, except for keys on which it contradicts the known order.
    fn apply_rule(
        &mut self,
        rule: &'static str,
        all: &Registers<'_>,
        name: Anomaly,
        facts: &mut Facts,
        add: impl FnOnce(&mut Versions),
    ) {
        let before = self.edges.len();
        add(self);
        let mut edges = Edges::between(self.keys.len());
        for (from, to) in &self.edges {
            edges.add(*from, *to, Label::Inner, 0);
        }
        let versions = all.key_of.len();
        let graph = edges.graph(versions);
        let cyclic_components = graph.cyclic_components(&graph.components(Label::Inner.set()));
        if cyclic_components.is_empty() {
            return;
        }
        let mut cyclic_keys = std::collections::HashSet::new();
        for (at, members) in cyclic_components.iter().enumerate() {
            let cycle_versions = members.iter().filter(|v| (**v as usize) < versions);
            let key = self.keys[members[0] as usize];
            cyclic_keys.insert(key);
            if at >= EXAMPLES_MAX {
                continue;
            }
            let is_in_cycle =
                |t: &&Touch| t.key == key && members.binary_search(&t.first()).is_ok();
            let txns: Vec<u32> =
                all.touches.iter().filter(is_in_cycle).map(|t| t.txn).take(8).collect();
            let versions = || cycle_versions.take(8).map(|v| all.value(*v)).collect();
            facts.add(name, &txns, key, || Fact::Cyclic(rule, versions()));
        }
        let keys = &self.keys;
        let mut at = 0;
        self.edges.retain(|(from, _)| {
            at += 1;
            at <= before || !cyclic_keys.contains(&keys[*from as usize])
        });
    }

    fn helper(&mut self, key: u32) -> u32 {
        self.keys.push(key);
        self.keys.len() as u32 - 1
    }

    /// Returns pairs of versions or helpers where the first comes before the second.
    pub fn edges(&self) -> impl Iterator<Item = (u32, u32)> {
        self.edges.iter().copied()
    }

    /// Returns the key of a version or helper.
    pub fn key(&self, version: u32) -> u32 {
        self.keys[version as usize]
    }

    /// Creates a node for each version or helper that comes before another.
    pub fn helpers(&self, edges: &mut Edges) -> Helpers {
        let mut nodes = vec![NO_TXN; self.keys.len()];
        for (from, _) in &self.edges {
            let node = &mut nodes[*from as usize];
            if *node == NO_TXN {
                *node = edges.helper();
            }
        }
        Helpers(nodes)
    }
}

/// Orders versions by the given order of transactions.
fn in_order(all: &Registers<'_>, order: &HashMap<u32, i64>, new: &mut Versions) {
    let placed = all.touches.iter().filter(|t| t.write != NONE);
    let placed = placed.filter_map(|t| order.get(&t.txn).map(|at| (t.key, *at, t.write)));
    let mut placed: Vec<_> = placed.collect();
    placed.sort_unstable();
    for pair in placed.windows(2).filter(|pair| pair[0].0 == pair[1].0) {
        new.edges.push((pair[0].2, pair[1].2));
    }
}

/// Orders versions by process: the last version that a process used comes before the next one.
fn sequential<'a>(all: &'a Registers<'_>, touches: Vec<&'a Touch>, new: &mut Versions) {
    let txns = all.history.all();
    let mut order = touches;
    let txn_of = |t: &Touch| &txns[t.txn as usize];
    order.sort_by_key(|t| (txn_of(t).process, t.key, txn_of(t).invoked, t.txn));
    let mut before: Option<&Touch> = None;
    for touch in order {
        let txn = txn_of(touch);
        before = before.filter(|b| b.key == touch.key && txn_of(b).process == txn.process);
        if let Some(b) = before {
            let ended = txn_of(b).returned.is_some_and(|end| end < txn.invoked);
            let (from, to) = (b.last(), touch.first());
            if (ended || !all.history.timed()) && from != to {
                new.edges.push((from, to));
            }
        }
        if txn.outcome == Outcome::Ok {
            before = Some(touch);
        }
    }
}

/// Orders versions by real time: version A comes before B if a transaction that left A ended before one that found B
/// started.
fn linearizable(all: &Registers<'_>, touches: &[&Touch], new: &mut Versions) {
    let versions = all.key_of.len();
    let mut first_end = vec![u64::MAX; versions];
    let mut last_begin = vec![0_u64; versions];
    let txns = all.history.all();
    for touch in touches {
        let txn = &txns[touch.txn as usize];
        if let (Some(end), Outcome::Ok) = (txn.returned, txn.outcome) {
            let place = &mut first_end[touch.last() as usize];
            *place = end.min(*place);
        }
        let place = &mut last_begin[touch.first() as usize];
        *place = txn.invoked.max(*place);
    }
    let mut order: Vec<u32> = (0..versions as u32).collect();
    order.sort_by_key(|v| (all.key_of[*v as usize], first_end[*v as usize]));
    for key_versions in order.chunk_by(|a, b| all.key_of[*a as usize] == all.key_of[*b as usize]) {
        let key = all.key_of[key_versions[0] as usize];
        let ended = key_versions.partition_point(|v| first_end[*v as usize] != u64::MAX);
        // Helpers that come after the first version, after the first two, and so on.
        let mut helpers_after = vec![NONE];
        for version in &key_versions[..ended] {
            let helper = new.helper(key);
            new.edges.push((*version, helper));
            if let Some(before) = helpers_after.last().filter(|b| **b != NONE) {
                new.edges.push((*before, helper));
            }
            helpers_after.push(helper);
        }
        for (at, version) in key_versions.iter().enumerate() {
            let begin = last_begin[*version as usize];
            let before = key_versions[..ended].partition_point(|v| first_end[*v as usize] < begin);
            let helper = helpers_after[before.min(at)];
            if helper != NONE {
                new.edges.push((helper, *version));
            }
            for other in key_versions.get(at + 1..before).unwrap_or_default() {
                new.edges.push((*other, *version));
                // Each version comes before the other. One such pair is enough for a contradiction.
                if last_begin[*other as usize] > first_end[*version as usize] {
                    break;
                }
            }
        }
    }
}
