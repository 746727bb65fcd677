//! Finds cycles of dependencies and names each after the most specific anomaly that it shows. Keeps short examples of
//! each kind as evidence (Adya; searched in the same order as in Elle).
//!
//! Each strongly connected component is searched separately: first for write cycles, then for cycles with reads, with
//! one rw edge, with non-adjacent rw edges, and with any rw edges. The search then repeats these steps with process
//! order or real-time order. It skips anomalies that an anomaly already found implies.
//!
//! All searches take linear time, except the one for exactly one rw edge. That one starts from each rw edge that
//! points backwards in a topological order of the other edges, and gives up after [`BUDGET`] steps.

mod simplify;

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};

use super::anomaly::{Anomalies, Anomaly};
use super::graph::{Arc, Graph, Label, Labels, NO_TXN};
use crate::Budget;
use crate::foreign::transactions::Transactions;
use simplify::simplify;

/// One edge of a cycle, with the transaction where it starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Hop {
    /// The transaction that comes first.
    pub txn: u32,
    /// The reason why it comes before the next.
    pub label: Label,
    /// The key, for a data dependency.
    pub key: u32,
}

/// A cycle and the anomaly that it shows.
#[derive(Debug, Clone)]
pub struct Cycle {
    /// The anomaly.
    pub anomaly: Anomaly,
    /// The edges, in order.
    pub hops: Vec<Hop>,
}

/// The result of a search.
#[derive(Debug, Default)]
pub struct Found {
    /// Short examples, at most [`EXAMPLES_MAX`] for each anomaly.
    pub cycles: Vec<Cycle>,
    /// All anomalies found.
    pub anomalies: Anomalies,
    /// Whether some search gave up.
    pub gave_up: bool,
}

/// The maximum number of examples for each anomaly, and of start edges tried in a component to find a shorter cycle.
const EXAMPLES_MAX: usize = 8;
const STARTS: usize = 32;

/// The maximum number of arcs followed by all searches for exactly one rw edge.
const BUDGET: u64 = 400_000_000;

/// The number of searches between two checks of the clock.
const BUDGET_CHECK_INTERVAL: u32 = 64;

const DATA: Labels = Label::Ww.set().or(Label::Wr.set());

#[derive(Debug, Clone, Copy, PartialEq)]
enum Shape {
    /// Any cycle of these labels.
    Any,
    /// Exactly one rw edge.
    Single,
    /// No two adjacent rw edges.
    Nonadjacent,
    /// At least one rw edge.
    Anti,
}

use Anomaly as A;
const SPECS: [(Shape, Labels, [Anomaly; 3]); 5] = [
    (Shape::Any, Label::Ww.set(), [A::G0, A::G0Process, A::G0Realtime]),
    (Shape::Any, DATA, [A::G1c, A::G1cProcess, A::G1cRealtime]),
    (Shape::Single, DATA, [A::GSingleItem, A::GSingleItemProcess, A::GSingleItemRealtime]),
    (
        Shape::Nonadjacent,
        DATA,
        [A::GNonadjacentItem, A::GNonadjacentItemProcess, A::GNonadjacentItemRealtime],
    ),
    (Shape::Anti, DATA, [A::G2Item, A::G2ItemProcess, A::G2ItemRealtime]),
];

/// The input of a search.
#[derive(Clone, Copy)]
pub struct SearchInput<'a> {
    /// The transactions.
    pub history: &'a Transactions,
    /// The order to include besides data dependencies, if any.
    pub order: Option<Label>,
    /// The anomalies to report.
    pub proscribed: Anomalies,
    /// Which label to show if several explain why one transaction precedes another, most preferred first.
    pub preferred: [Label; 3],
    /// The limits. Each step follows one arc.
    pub budget: Budget,
}

/// Searches for all anomalies.
pub fn search(graph: &Graph, input: SearchInput<'_>) -> Found {
    let SearchInput { history, order, proscribed, budget, .. } = input;
    let invoked_at: Vec<u64> = history.all().iter().map(|t| t.invoked).collect();
    let all = DATA.or(Label::Rw.set()).or(order.map_or(Labels(0), Label::set));
    let mut found = Found::default();
    let component = graph.components(all);
    let cyclic_components = graph.cyclic_components(&component);
    drop(component);
    let mut local = vec![NO_TXN; if cyclic_components.is_empty() { 0 } else { graph.len() }];
    let mut budget = budget.with_default_steps(BUDGET);
    for members in &cyclic_components {
        let part = graph.part(members, &mut local);
        let mut known = Anomalies::default();
        let mut other = None;
        let variants = [None, order].into_iter().take(1 + usize::from(order.is_some()));
        for variant in variants {
            for (shape, labels, names) in SPECS {
                let (labels, name) = match variant {
                    None => (labels, names[0]),
                    Some(label) => {
                        (labels.or(label.set()), names[if label == Label::Process { 1 } else { 2 }])
                    }
                };
                if known.implied().has(name) {
                    continue;
                }
                let (cycles, gave_up) =
                    cycles_of_shape(&part, shape, labels, &invoked_at, &mut budget);
                found.gave_up |= gave_up;
                let mut taken = None;
                for hops in cycles {
                    let simplified = simplify(&part, &hops, input);
                    let anomaly = classify(&simplified);
                    // A cycle that shows another anomaly is found in the search for that one.
                    if anomaly == name || !proscribed.has(anomaly) {
                        taken = Some(if anomaly == name { simplified } else { hops });
                        break;
                    }
                    other.get_or_insert(hops);
                }
                if let Some(hops) = taken {
                    found.take(&mut known, hops);
                }
            }
        }
        if let Some(hops) = other
            && known.and(proscribed).is_empty()
        {
            found.take(&mut known, hops);
        }
        // The component contains a cycle, even if no search identified it.
        found.gave_up |= known.is_empty();
    }
    found.cycles.sort_by_key(|c| (c.anomaly, c.hops.len()));
    found
}

impl Found {
    fn take(&mut self, known: &mut Anomalies, hops: Vec<Hop>) {
        let anomaly = classify(&hops);
        known.add(anomaly);
        self.anomalies.add(anomaly);
        keep(&mut self.cycles, Cycle { anomaly, hops });
    }
}

fn keep(all: &mut Vec<Cycle>, cycle: Cycle) {
    let mut longest = None;
    let mut count = 0;
    for (i, other) in all.iter().enumerate().filter(|(_, c)| c.anomaly == cycle.anomaly) {
        count += 1;
        if longest.is_none_or(|(_, len)| other.hops.len() > len) {
            longest = Some((i, other.hops.len()));
        }
    }
    match longest {
        Some((i, len)) if count >= EXAMPLES_MAX => {
            if len > cycle.hops.len() {
                all[i] = cycle;
            }
        }
        _ => all.push(cycle),
    }
}

/// Returns the most specific anomaly that a cycle shows.
pub fn classify(hops: &[Hop]) -> Anomaly {
    let rw = hops.iter().filter(|h| h.label == Label::Rw).count();
    let wr = hops.iter().any(|h| h.label == Label::Wr);
    let next = hops.iter().cycle().skip(1);
    let adjacent = hops.iter().zip(next).any(|(a, b)| (a.label, b.label) == (Label::Rw, Label::Rw));
    let row = match (rw, adjacent) {
        (0, _) => usize::from(wr),
        (1, _) => 2,
        (_, false) => 3,
        (_, true) => 4,
    };
    let has = |label| hops.iter().any(|h| h.label == label);
    let column = if has(Label::Time) { 2 } else { usize::from(has(Label::Process)) };
    SPECS[row].2[column]
}

/// Returns cycles of a shape, shortest first, and whether the search gave up.
fn cycles_of_shape(
    part: &Graph,
    shape: Shape,
    labels: Labels,
    invoked_at: &[u64],
    budget: &mut Budget,
) -> (Vec<Vec<Hop>>, bool) {
    let rw = Label::Rw.set();
    let (mut cycles, gave_up) = match shape {
        Shape::Any => (cycles_through(part, labels, labels), false),
        Shape::Anti => (cycles_through(part, labels.or(rw), rw), false),
        Shape::Nonadjacent => (cycles_through(&part.nonadjacent(labels), labels.or(rw), rw), false),
        Shape::Single => single(part, labels, invoked_at, budget),
    };
    cycles.sort_by_key(Vec::len);
    (cycles, gave_up)
}

/// Returns cycles of edges in `labels` with at least one edge in `first`.
fn cycles_through(part: &Graph, labels: Labels, first: Labels) -> Vec<Vec<Hop>> {
    let component = part.components(labels);
    let cyclic_components = part.cyclic_components(&component);
    let mut walk = Walk::new(part.len());
    let mut cycles = vec![];
    for members in cyclic_components.iter().take(EXAMPLES_MAX) {
        let within = |to: u32| component[to as usize] == component[members[0] as usize];
        let mut starts = vec![];
        for node in members.iter().filter(|node| part.is_txn(**node)) {
            for (i, arc) in part.arcs(*node).iter().enumerate() {
                if first.has(arc.label()) && within(arc.to) {
                    starts.push((*node, i));
                }
            }
        }
        let step = starts.len().div_ceil(STARTS).max(1);
        let mut free = BUDGET;
        // Tries start edges spread evenly over the component, then the others until enough cycles are found.
        let order = (0..step).flat_map(|offset| (offset..starts.len()).step_by(step));
        let mut successes = 0;
        for (node, i) in order.map(|at| starts[at]) {
            let found = walk.cycle(part, node, i, labels, within, &mut free);
            cycles.extend(found);
            successes += usize::from(cycles.len() > successes);
            if successes >= STARTS {
                break;
            }
        }
    }
    cycles
}

/// Returns a short cycle of these labels, if one exists.
pub fn shortest(graph: &Graph, labels: Labels) -> Option<Vec<Hop>> {
    cycles_through(graph, labels, labels).into_iter().min_by_key(Vec::len)
}

/// Returns cycles with exactly one rw edge, and whether the search gave up.
fn single(
    part: &Graph,
    labels: Labels,
    invoked_at: &[u64],
    budget: &mut Budget,
) -> (Vec<Vec<Hop>>, bool) {
    let rank = ranks(part, labels, invoked_at);
    let mut walk = Walk::new(part.len());
    let mut cycles = vec![];
    for node in 0..part.len() as u32 {
        for (i, arc) in part.arcs(node).iter().enumerate() {
            let top = rank[node as usize];
            if arc.label() != Label::Rw || rank[arc.to as usize] > top {
                continue;
            }
            let within = |to: u32| rank[to as usize] <= top;
            cycles.extend(walk.cycle(part, node, i, labels, within, &mut budget.steps));
            let spent = match walk.search % BUDGET_CHECK_INTERVAL {
                0 => budget.is_spent(),
                _ => budget.steps == 0,
            };
            if spent || cycles.len() >= STARTS {
                let gave_up = cycles.is_empty();
                return (cycles, gave_up);
            }
        }
    }
    (cycles, false)
}

/// Numbers the nodes in a topological order of these labels, with ties broken by time of invocation. Nodes on or
/// after a cycle get the highest number.
fn ranks(part: &Graph, labels: Labels, invoked_at: &[u64]) -> Vec<u32> {
    let labels = labels.or(Label::Inner.set());
    let mut before = vec![0_u32; part.len()];
    let nodes = 0..part.len() as u32;
    for node in nodes.clone() {
        for arc in part.arcs(node).iter().filter(|arc| labels.has(arc.label())) {
            before[arc.to as usize] += 1;
        }
    }
    let when = |node: u32| invoked_at.get(part.owner[node as usize] as usize).copied().unwrap_or(0);
    let free = nodes.filter(|node| before[*node as usize] == 0);
    let mut heap: BinaryHeap<_> = free.map(|node| Reverse((when(node), node))).collect();
    let mut rank = vec![u32::MAX; part.len()];
    let mut next = 0;
    while let Some(Reverse((_, node))) = heap.pop() {
        rank[node as usize] = next;
        next += 1;
        for arc in part.arcs(node).iter().filter(|arc| labels.has(arc.label())) {
            let left = &mut before[arc.to as usize];
            *left -= 1;
            if *left == 0 {
                heap.push(Reverse((when(arc.to), arc.to)));
            }
        }
    }
    rank
}

/// A breadth-first search that reuses its memory.
struct Walk {
    /// For each node: the last search that reached it, the number of transactions on the way, and the previous node
    /// with the index of its arc.
    seen: Vec<(u32, u32, u32, u32)>,
    /// For each helper: the last search that reached it before any other transaction.
    first: Vec<u32>,
    search: u32,
}

impl Walk {
    fn new(nodes: usize) -> Walk {
        Walk { seen: vec![(0, 0, 0, 0); nodes], first: vec![0; nodes], search: 0 }
    }

    /// Returns a shortest cycle that starts with arc `first` of `start` and continues along `labels` through nodes
    /// that `within` accepts.
    fn cycle(
        &mut self,
        part: &Graph,
        start: u32,
        first: usize,
        labels: Labels,
        within: impl Fn(u32) -> bool,
        budget: &mut u64,
    ) -> Option<Vec<Hop>> {
        let labels = labels.or(Label::Inner.set());
        self.search += 1;
        let start_txn = part.owner[start as usize];
        let entry = part.arcs(start)[first].to;
        let is_start_txn = |node: u32| part.owner[node as usize] == start_txn;
        if is_start_txn(entry) {
            return None;
        }
        let length = u32::from(part.is_txn(entry));
        self.first[entry as usize] = self.search;
        if length > 0 {
            self.seen[entry as usize] = (self.search, length, start, first as u32);
        }
        let mut queue = VecDeque::from([(entry, length)]);
        while let Some((node, length)) = queue.pop_front() {
            if length > 0 && self.seen[node as usize].1 < length {
                continue;
            }
            let arcs = part.arcs(node);
            *budget = budget.saturating_sub(1 + arcs.len() as u64);
            if *budget == 0 {
                return None;
            }
            for (i, arc) in arcs.iter().enumerate() {
                if !labels.has(arc.label()) || !within(arc.to) {
                    continue;
                }
                if arc.to == start && length > 0 {
                    return Some(self.hops(part, start, node, labels));
                }
                // A transaction that replaces its own version leads back to itself. That is not a cycle.
                if is_start_txn(arc.to) {
                    continue;
                }
                let cost = u32::from(part.is_txn(arc.to));
                if length + cost == 0 {
                    // The same helper may occur again later, after another transaction.
                    let first = &mut self.first[arc.to as usize];
                    if *first != self.search {
                        *first = self.search;
                        queue.push_front((arc.to, 0));
                    }
                    continue;
                }
                let seen = &mut self.seen[arc.to as usize];
                if seen.0 == self.search && seen.1 <= length + cost {
                    continue;
                }
                let (from, by) = if length == 0 { (start, first) } else { (node, i) };
                *seen = (self.search, length + cost, from, by as u32);
                match cost {
                    0 => queue.push_front((arc.to, length)),
                    _ => queue.push_back((arc.to, length + 1)),
                }
            }
        }
        None
    }

    fn hops(&self, part: &Graph, start: u32, last: u32, labels: Labels) -> Vec<Hop> {
        let mut hops = vec![];
        // The arc that closes the cycle.
        let closes = |arc: &&Arc| arc.to == start && labels.has(arc.label());
        let closing = part.arcs(last).iter().find(closes);
        let mut node = last;
        let mut arc = closing.copied();
        loop {
            if part.is_txn(node)
                && let Some(arc) = arc
            {
                let txn = part.owner[node as usize];
                hops.push(Hop { txn, label: arc.label(), key: arc.key() });
            }
            if node == start {
                break;
            }
            let (_, _, from, by) = self.seen[node as usize];
            arc = part.arcs(from).get(by as usize).copied();
            node = from;
        }
        hops.reverse();
        hops
    }
}
