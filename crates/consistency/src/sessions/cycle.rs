//! Finds a short cycle of a graph.
//!
//! Some consecutive edges are explained as one: those on the same *line*. The length of a cycle is the number of
//! times that it changes its line.

use std::cmp::Reverse;

/// Marks an edge that the arbitration must respect regardless of any read.
pub const NO_READER: u32 = u32::MAX;

/// The line of an edge that never merges with another.
pub const UNMERGED: u32 = u32::MAX;
/// The line of an edge that needs no explanation of its own.
pub const FREE: u32 = u32::MAX - 1;

/// An edge: `from` comes before `to`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Edge {
    pub from: u32,
    pub to: u32,
    /// The read that implies the edge, or [`NO_READER`].
    pub by: u32,
}

impl Edge {
    /// Whether this edge and `next`, on the same line, are explained as one.
    pub fn continues_with(&self, next: &Edge) -> bool {
        match self.by {
            NO_READER => next.by == NO_READER,
            by => next.by != NO_READER && by < next.by,
        }
    }
}

/// Interprets the edges of a graph.
pub trait EdgeLines {
    /// Returns the line of an edge.
    fn line(&self, edge: &Edge) -> u32;
    /// Returns the time of a node, if it has one. Every cycle goes back in time somewhere, so the search starts at
    /// such edges.
    fn instant(&self, node: u32) -> Option<u64>;
}

/// The number of start nodes at edges that go back in time, and of other start nodes.
const STARTS: usize = 16;
/// The number of edges below which a component counts as small.
const SMALL: usize = 1 << 18;
/// The maximum number of edges followed from each start node.
const WORK_MAX: usize = 1 << 24;
const UNSEEN: u32 = u32::MAX;

/// The successors of each node.
struct Successors {
    offsets: Vec<u32>,
    nodes: Vec<u32>,
}

impl Successors {
    fn new(nodes: usize, edges: &[Edge]) -> Successors {
        let mut offsets = offsets(nodes, edges.iter().map(|edge| edge.from));
        let mut next = vec![0; edges.len()];
        for edge in edges {
            let at = &mut offsets[edge.from as usize];
            next[*at as usize] = edge.to;
            *at += 1;
        }
        // Each offset is now the end of its range, which is the start of the next one.
        offsets.rotate_right(1);
        offsets[0] = 0;
        Successors { offsets, nodes: next }
    }

    fn get(&self, node: u32, at: usize) -> Option<u32> {
        let [from, to] = [node as usize, node as usize + 1].map(|n| self.offsets[n] as usize);
        self.nodes[from..to].get(at).copied()
    }
}

/// Returns the start of each node's entries, and the end of the last.
fn offsets(nodes: usize, all: impl Iterator<Item = u32>) -> Vec<u32> {
    let mut offsets = vec![0_u32; nodes + 1];
    all.for_each(|node| offsets[node as usize + 1] += 1);
    for node in 0..nodes {
        offsets[node + 1] += offsets[node];
    }
    offsets
}

/// Edges sorted by start node, then by line.
struct Graph {
    offsets: Vec<u32>,
    /// Each edge with its line.
    edges: Vec<(Edge, u32)>,
}

impl Graph {
    fn new(nodes: usize, mut edges: Vec<(Edge, u32)>) -> Graph {
        edges.sort_unstable_by_key(|(edge, line)| (edge.from, *line, edge.by));
        Graph { offsets: offsets(nodes, edges.iter().map(|(edge, _)| edge.from)), edges }
    }

    /// Returns the range of the edges that leave a node.
    fn out(&self, node: u32) -> std::ops::Range<usize> {
        self.offsets[node as usize] as usize..self.offsets[node as usize + 1] as usize
    }
}

/// Returns the shortest cycles found in the smallest strongly connected component; empty if there is no cycle.
pub fn shortest(nodes: usize, edges: &[Edge], lines: &impl EdgeLines) -> Vec<Vec<Edge>> {
    let Some(component) = smallest_component(&Successors::new(nodes, edges), nodes) else {
        return vec![];
    };
    let mut inside = vec![UNSEEN; nodes];
    for (at, node) in component.iter().enumerate() {
        inside[*node as usize] = at as u32;
    }
    let is_inside =
        |edge: &&Edge| [edge.from, edge.to].iter().all(|n| inside[*n as usize] != UNSEEN);
    let inner_edges: Vec<Edge> = edges.iter().filter(is_inside).copied().collect();
    // Renumber the nodes, because most of a history belongs to no cycle.
    let renamed = inner_edges.iter().map(|edge| {
        let [from, to] = [edge.from, edge.to].map(|node| inside[node as usize]);
        (Edge { from, to, by: edge.by }, lines.line(edge))
    });
    let graph = Graph::new(component.len(), renamed.collect());
    // In a small component, collect all cycles that are as short as the best one.
    let slack = u32::from(inner_edges.len() < SMALL);
    let mut least = UNSEEN - 1;
    let mut cycles = vec![];
    for start in starts(&inner_edges, &component, lines) {
        let cycle = graph.shortest_through(inside[start as usize], component.len(), least + slack);
        let Some((changes, cycle)) = cycle else { continue };
        if changes < least {
            cycles.clear();
        }
        least = changes;
        cycles.push(cycle);
    }
    for edge in cycles.iter_mut().flatten() {
        edge.from = component[edge.from as usize];
        edge.to = component[edge.to as usize];
    }
    cycles
}

/// Returns the nodes from which to search for cycles.
fn starts(edges: &[Edge], component: &[u32], lines: &impl EdgeLines) -> Vec<u32> {
    let mut back: Vec<(u64, u32)> = vec![];
    for edge in edges {
        let (from, to) = (lines.instant(edge.from), lines.instant(edge.to));
        let (Some(from), Some(to)) = (from, to) else { continue };
        back.extend((from > to).then(|| (from.saturating_sub(to), edge.to)));
    }
    back.sort_unstable_by_key(|(span, to)| (Reverse(*span), *to));
    back.dedup_by_key(|(_, to)| *to);
    let anywhere = component.iter().step_by(component.len().div_ceil(STARTS)).copied();
    back.into_iter().take(STARTS).map(|(_, to)| to).chain(anywhere).collect()
}

impl Graph {
    /// Returns the shortest cycle through a node and its length, if that is below `limit`. The search is
    /// breadth-first by changes of line.
    fn shortest_through(&self, start: u32, nodes: usize, limit: u32) -> Option<(u32, Vec<Edge>)> {
        // For each edge: the number of line changes up to it, and the previous edge.
        let mut reached = vec![(UNSEEN, UNSEEN); self.edges.len()];
        let mut left = vec![false; nodes];
        left[start as usize] = true;
        self.out(start).for_each(|place| reached[place] = (1, UNSEEN));
        let mut now: Vec<u32> = self.out(start).map(|place| place as u32).collect();
        let mut next = vec![];
        let mut changes = 1;
        let mut work = 0;
        while !now.is_empty() && changes < limit {
            while let Some(at) = now.pop() {
                let (edge, line) = self.edges[at as usize];
                if reached[at as usize].0 < changes {
                    continue;
                }
                if edge.to == start {
                    return Some((changes, self.back(at, &reached)));
                }
                let mut reach = |place: usize, by: u32| {
                    if changes + by < reached[place].0 {
                        reached[place] = (changes + by, at);
                        if by == 0 { &mut now } else { &mut next }.push(place as u32);
                    }
                };
                if work < WORK_MAX {
                    for place in self.on_line(edge.to, line) {
                        work += 1;
                        if edge.continues_with(&self.edges[place].0) {
                            reach(place, 0);
                        }
                    }
                }
                if !std::mem::replace(&mut left[edge.to as usize], true) {
                    self.out(edge.to).for_each(|p| reach(p, u32::from(self.edges[p].1 != FREE)));
                }
            }
            std::mem::swap(&mut now, &mut next);
            changes += 1;
        }
        None
    }

    /// Returns the range of the edges that leave a node on a line.
    fn on_line(&self, node: u32, line: u32) -> std::ops::Range<usize> {
        let out = self.out(node);
        if line >= FREE {
            return 0..0;
        }
        let outgoing = &self.edges[out.clone()];
        let from = outgoing.partition_point(|(_, other)| *other < line);
        let to = outgoing.partition_point(|(_, other)| *other <= line);
        out.start + from..out.start + to
    }

    fn back(&self, mut at: u32, reached: &[(u32, u32)]) -> Vec<Edge> {
        let mut cycle = vec![];
        while at != UNSEEN {
            cycle.push(self.edges[at as usize].0);
            at = reached[at as usize].1;
        }
        cycle.reverse();
        cycle
    }
}

/// Returns the smallest strongly connected component with more than one node (Tarjan's algorithm, with an explicit
/// stack).
fn smallest_component(graph: &Successors, nodes: usize) -> Option<Vec<u32>> {
    let mut index = vec![UNSEEN; nodes];
    let mut low = vec![0_u32; nodes];
    let mut open = vec![false; nodes];
    let mut stack: Vec<u32> = vec![];
    let mut path: Vec<(u32, usize)> = vec![];
    let mut count: u32 = 0;
    let mut best: Option<Vec<u32>> = None;
    for root in 0..nodes as u32 {
        if index[root as usize] != UNSEEN {
            continue;
        }
        path.push((root, 0));
        while let Some((node, done)) = path.last_mut() {
            let v = *node as usize;
            if *done == 0 {
                index[v] = count;
                low[v] = count;
                count += 1;
                stack.push(*node);
                open[v] = true;
            }
            if let Some(next) = graph.get(*node, *done) {
                *done += 1;
                if index[next as usize] == UNSEEN {
                    path.push((next, 0));
                } else if open[next as usize] {
                    low[v] = low[v].min(index[next as usize]);
                }
                continue;
            }
            path.pop();
            if let Some((parent, _)) = path.last() {
                low[*parent as usize] = low[*parent as usize].min(low[v]);
            }
            if low[v] == index[v] {
                let from = stack.iter().rposition(|n| *n as usize == v).unwrap_or(0);
                stack[from..].iter().for_each(|n| open[*n as usize] = false);
                let size = stack.len() - from;
                if size > 1 && best.as_ref().is_none_or(|best| size < best.len()) {
                    best = Some(stack[from..].to_vec());
                }
                stack.truncate(from);
            }
        }
    }
    best
}
