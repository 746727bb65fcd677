//! Derives the order of versions from the order of transactions, and the reverse, until nothing new follows (after
//! Papadimitriou, "The Serializability of Concurrent Database Updates"). In a serial order, if a writer of a key
//! comes before a reader of that key, the reader sees that write or a later one.
//!
//! Sound for serializability only. Limits: memory is one bit for each pair of a component and a transaction. Above
//! [`BYTES_MAX`], nothing is derived; neither is it for keys with more than [`PAIRS_MAX`] pairs.

use super::graph::{Graph, Labels};
use super::rw_register::Registers;
use super::writes::NONE;
use crate::Budget;

/// The default memory limit for the transitive closure, in bytes.
const BYTES_MAX: usize = 256 << 20;

/// The maximum number of pairs of a writer and another transaction on the same key.
const PAIRS_MAX: usize = 1 << 20;

/// The transitive closure of the graph: for each component, a bit set of the transactions that come after it.
struct Reachability {
    component: Vec<u32>,
    rows: Vec<u64>,
    width: usize,
}

impl Reachability {
    fn new(graph: &Graph, txns: usize, bytes_max: usize) -> Option<Reachability> {
        let component = graph.components(Labels(u8::MAX));
        let rows = component.iter().max().map_or(0, |c| *c as usize + 1);
        let width = txns.div_ceil(64);
        if rows.saturating_mul(width).saturating_mul(8) > bytes_max {
            return None;
        }
        let mut reachability = Reachability { component, rows: vec![0; rows * width], width };
        let mut order: Vec<u32> = (0..graph.len() as u32).collect();
        order.sort_unstable_by_key(|node| reachability.component[*node as usize]);
        // An arc leads to the same component or to one that is already complete.
        for members in order.chunk_by(|a, b| {
            reachability.component[*a as usize] == reachability.component[*b as usize]
        }) {
            let current = reachability.component[members[0] as usize] as usize;
            for arc in members.iter().flat_map(|node| graph.arcs(*node)) {
                let to = reachability.component[arc.to as usize] as usize;
                if to != current {
                    let (done, rest) = reachability.rows.split_at_mut(current * width);
                    let other = &done[to * width..(to + 1) * width];
                    rest[..width].iter_mut().zip(other).for_each(|(a, b)| *a |= b);
                }
                if (arc.to as usize) < txns {
                    reachability.rows[current * width + arc.to as usize / 64] |= 1 << (arc.to % 64);
                }
            }
        }
        Some(reachability)
    }

    fn has(&self, a: u32, b: u32) -> bool {
        let row = self.component[a as usize] as usize * self.width;
        a != b && self.rows[row + b as usize / 64] & (1 << (b % 64)) != 0
    }
}

/// Returns the number of ordered pairs of versions, and a subset of the pairs that implies all others.
pub fn pairs(
    all: &Registers<'_>,
    graph: &Graph,
    budget: &Budget,
) -> Option<(usize, Vec<(u32, u32)>)> {
    if budget.clone().is_spent() {
        return None;
    }
    let reachability = Reachability::new(graph, all.history.len(), budget.bytes(BYTES_MAX))?;
    let mut touches: Vec<_> = all.touches.iter().collect();
    touches.sort_by_key(|t| t.key);
    let mut count = 0;
    let mut needed = vec![];
    let mut found = vec![];
    for key_touches in touches.chunk_by(|a, b| a.key == b.key) {
        let writers: Vec<_> = key_touches.iter().filter(|t| t.write != NONE).collect();
        if writers.len().saturating_mul(key_touches.len()) > PAIRS_MAX {
            continue;
        }
        found.clear();
        for writer in writers {
            for other in key_touches {
                if other.write != NONE && reachability.has(writer.txn, other.txn) {
                    found.push((writer.write, other.write));
                }
                let seen = other.read != NONE && other.read != writer.write;
                if seen && reachability.has(writer.txn, other.txn) {
                    found.push((writer.write, other.read));
                }
            }
        }
        found.sort_unstable();
        found.dedup();
        count += found.len();
        transitive_reduction(&found, &mut needed);
    }
    Some((count, needed))
}

/// Adds a minimal subset of `pairs` that implies the others, or all of them if they form a cycle.
fn transitive_reduction(pairs: &[(u32, u32)], needed: &mut Vec<(u32, u32)>) {
    let mut names: Vec<u32> = pairs.iter().flat_map(|(a, b)| [*a, *b]).collect();
    names.sort_unstable();
    names.dedup();
    let place = |v: u32| names.binary_search(&v).unwrap_or(0);
    let mut before: Vec<Vec<u32>> = vec![vec![]; names.len()];
    let mut successors = before.clone();
    let mut left = vec![0_u32; names.len()];
    for (a, b) in pairs {
        before[place(*b)].push(place(*a) as u32);
        successors[place(*a)].push(place(*b) as u32);
        left[place(*b)] += 1;
    }
    let mut order: Vec<u32> = (0..names.len() as u32).filter(|v| left[*v as usize] == 0).collect();
    let mut rank = vec![0_u32; names.len()];
    let mut at = 0;
    while let Some(v) = order.get(at).copied() {
        rank[v as usize] = at as u32;
        at += 1;
        for next in &successors[v as usize] {
            left[*next as usize] -= 1;
            if left[*next as usize] == 0 {
                order.push(*next);
            }
        }
    }
    if order.len() < names.len() {
        needed.extend_from_slice(pairs);
        return;
    }
    let width = names.len().div_ceil(64);
    let mut all = vec![0_u64; names.len() * width];
    for v in order {
        let v = v as usize;
        before[v].sort_unstable_by_key(|a| std::cmp::Reverse(rank[*a as usize]));
        for a in &before[v] {
            let word = *a as usize / 64;
            let bit = 1 << (a % 64);
            if all[v * width + word] & bit != 0 {
                continue;
            }
            needed.push((names[*a as usize], names[v]));
            all[v * width + word] |= bit;
            for word in 0..width {
                all[v * width + word] |= all[*a as usize * width + word];
            }
        }
    }
}
