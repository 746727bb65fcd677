//! Simplifies cycles: shows process order or real-time order only where no data dependency explains an edge.
//!
//! Limit: [`VISITED_MAX`] transactions and helpers for each edge of a cycle.

use std::collections::{HashMap, VecDeque};

use super::super::graph::{Graph, Label, NO_TXN};
use super::{Hop, SearchInput};

/// Replaces each edge of process or real-time order by data dependencies, if a direct one or a path of them exists.
pub fn simplify(part: &Graph, hops: &[Hop], input: SearchInput<'_>) -> Vec<Hop> {
    let all = input.history.all();
    let mut simplified = vec![];
    for (i, hop) in hops.iter().enumerate() {
        let next = hops[(i + 1) % hops.len()].txn;
        if !matches!(hop.label, Label::Time | Label::Process) {
            simplified.push(direct(part, hop.txn, next, input).unwrap_or(*hop));
            continue;
        }
        let goal = &all[next as usize];
        let before = |a: u32, b: u32| {
            let (a, b) = (&all[a as usize], &all[b as usize]);
            let same = hop.label == Label::Time || a.process == b.process;
            same && a.returned.is_some_and(|end| end < b.invoked)
        };
        let filter = |a: u32, b: u32| {
            before(a, b)
                && (b == next || (before(b, next) && all[b as usize].invoked < goal.invoked))
        };
        match by_data(part, hop.txn, next, input, filter) {
            Some(steps) => simplified.extend(steps),
            None => simplified.push(*hop),
        }
    }
    simplified
}

/// Returns the preferred data dependency that leads directly from `a` to `b`, if any.
fn direct(part: &Graph, a: u32, b: u32, input: SearchInput<'_>) -> Option<Hop> {
    let mut best: Option<(usize, Hop)> = None;
    successors(part, a, |txn, hop| {
        let rank = input.preferred.iter().position(|label| *label == hop.label).unwrap_or(9);
        if txn == b && best.as_ref().is_none_or(|(known, _)| rank < *known) {
            best = Some((rank, hop));
        }
    });
    best.map(|(_, hop)| hop)
}

/// Returns a path of data dependencies from `a` to `b` that only takes steps accepted by `filter`.
fn by_data(
    part: &Graph,
    a: u32,
    b: u32,
    input: SearchInput<'_>,
    filter: impl Fn(u32, u32) -> bool,
) -> Option<Vec<Hop>> {
    let mut from: HashMap<u32, u32> = HashMap::new();
    let mut queue = VecDeque::from([a]);
    while let Some(txn) = queue.pop_front() {
        successors(part, txn, |next, _| {
            if next != a && filter(txn, next) && !from.contains_key(&next) {
                from.insert(next, txn);
                queue.push_back(next);
            }
        });
        if from.contains_key(&b) {
            let mut hops = vec![];
            let mut at = b;
            while at != a {
                let before = *from.get(&at)?;
                hops.push(direct(part, before, at, input)?);
                at = before;
            }
            hops.reverse();
            return Some(hops);
        }
        if from.len() > VISITED_MAX {
            break;
        }
    }
    None
}

/// The maximum number of transactions to try for one edge, and of helpers to pass behind one arc.
const VISITED_MAX: usize = 1000;

/// Calls `visit` for each transaction that directly depends on `txn` by data.
fn successors(part: &Graph, txn: u32, mut visit: impl FnMut(u32, Hop)) {
    // Nodes of the subgraph keep the order of the whole graph: transactions come first, sorted by index.
    let txns = part.owner.partition_point(|owner| *owner != NO_TXN);
    let Ok(from) = part.owner[..txns].binary_search(&txn) else { return };
    for arc in part.arcs(from as u32) {
        if matches!(arc.label(), Label::Time | Label::Process) {
            continue;
        }
        let mut stack = vec![arc.to];
        let mut seen = 0;
        while let Some(node) = stack.pop() {
            let owner = part.owner[node as usize];
            if owner == NO_TXN {
                seen += 1;
                if seen < VISITED_MAX {
                    stack.extend(part.arcs(node).iter().map(|arc| arc.to));
                }
            } else if owner != txn {
                visit(owner, Hop { txn, label: arc.label(), key: arc.key() });
            }
        }
    }
}
