//! Keeps instants in a topological order while edges are added, and removed in reverse (Pearce & Kelly, "A Dynamic
//! Topological Sort Algorithm for Directed Acyclic Graphs", JEA 2006).
//!
//! An edge that agrees with the order costs nothing. Any other edge costs a visit of the nodes that lie between its
//! ends and are connected with them.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::known::Link;
use crate::isolation::writes::NONE;

#[derive(Debug, Clone, Copy)]
struct Edge {
    from: u32,
    to: u32,
    /// The choice that implies the edge; [`NONE`] for a known edge.
    choice: u32,
    next_out: u32,
    next_in: u32,
}

/// A topological order that supports new edges.
#[derive(Debug)]
pub struct Order {
    edges: Vec<Edge>,
    out: Vec<u32>,
    into: Vec<u32>,
    /// The position of each node.
    pub place: Vec<u32>,
    /// The nodes that moved since the caller last took this list.
    pub moved: Vec<u32>,
    /// The number of visited nodes.
    pub steps: u64,
    seen: Vec<u32>,
    search: u32,
    ahead: Vec<u32>,
    /// The edge by which each node ahead was reached.
    by: Vec<u32>,
    behind: Vec<u32>,
}

/// A path of edges, each starting where the previous one ends.
pub type Path = Vec<u32>;

impl Order {
    /// Sorts the nodes. Of the nodes that may come next, picks the lowest rank, then the shortest chain of
    /// predecessors. Returns a cycle if there is one.
    pub fn new(nodes: u32, links: &[Link], rank: &[u64]) -> (Order, Option<Path>) {
        let n = nodes as usize;
        let mut order = Order {
            edges: Vec::with_capacity(links.len()),
            out: vec![NONE; n],
            into: vec![NONE; n],
            place: vec![NONE; n],
            moved: vec![],
            steps: 0,
            seen: vec![0; n],
            search: 0,
            ahead: vec![],
            by: vec![NONE; n],
            behind: vec![],
        };
        links.iter().for_each(|link| order.link(link.from, link.to, NONE));
        let cycle = order.sort(rank);
        (order, cycle)
    }

    fn link(&mut self, from: u32, to: u32, choice: u32) {
        let index = self.edges.len() as u32;
        let next_out = std::mem::replace(&mut self.out[from as usize], index);
        let next_in = std::mem::replace(&mut self.into[to as usize], index);
        self.edges.push(Edge { from, to, choice, next_out, next_in });
    }

    fn sort(&mut self, rank: &[u64]) -> Option<Path> {
        let mut before = vec![0_u32; self.out.len()];
        self.edges.iter().for_each(|edge| before[edge.to as usize] += 1);
        let free = (0..before.len() as u32).filter(|node| before[*node as usize] == 0);
        let mut depth = vec![0_u32; self.out.len()];
        let ranked = |node: u32, depth: u32| Reverse((rank[node as usize], depth, node));
        let mut heap: BinaryHeap<_> = free.map(|node| ranked(node, 0)).collect();
        let mut next = 0;
        while let Some(Reverse((_, node_depth, node))) = heap.pop() {
            self.place[node as usize] = next;
            next += 1;
            let mut at = self.out[node as usize];
            while let Some(edge) = self.edges.get(at as usize) {
                let left = &mut before[edge.to as usize];
                *left -= 1;
                let depth = &mut depth[edge.to as usize];
                *depth = (*depth).max(node_depth + 1);
                if *left == 0 {
                    heap.push(ranked(edge.to, *depth));
                }
                at = edge.next_out;
            }
        }
        let rest = self.place.iter().position(|place| *place == NONE)?;
        Some(self.cycle(rest as u32))
    }

    /// Follows edges backwards through nodes without a position. Each has such a predecessor, so the path closes a
    /// cycle.
    fn cycle(&self, from: u32) -> Path {
        let before = |node: u32| {
            let mut at = self.into[node as usize];
            while let Some(edge) = self.edges.get(at as usize) {
                if self.place[edge.from as usize] == NONE {
                    break;
                }
                at = edge.next_in;
            }
            at
        };
        let mut path = vec![];
        let mut visited_at = vec![NONE; self.out.len()];
        let mut node = from;
        while visited_at[node as usize] == NONE {
            visited_at[node as usize] = path.len() as u32;
            let edge = before(node);
            let Some(found) = self.edges.get(edge as usize) else { return path };
            path.push(edge);
            node = found.from;
        }
        let mut path = path.split_off(visited_at[node as usize] as usize);
        path.reverse();
        path
    }

    /// Adds an edge that follows from a choice. If it would close a cycle, returns the path from `to` back to `from`.
    pub fn add(&mut self, from: u32, to: u32, choice: u32) -> Result<(), Path> {
        let (low, high) = (self.place[to as usize], self.place[from as usize]);
        if low < high {
            self.collect_successors(to, from, high)?;
            self.collect_predecessors(from, low);
            self.rearrange();
        } else if from == to {
            return Err(vec![]);
        }
        self.link(from, to, choice);
        Ok(())
    }

    /// Returns the number of edges.
    pub fn len(&self) -> usize {
        self.edges.len()
    }

    /// Removes all but the first `len` edges.
    pub fn truncate(&mut self, len: usize) {
        for edge in self.edges.drain(len.min(self.edges.len())..).rev() {
            self.out[edge.from as usize] = edge.next_out;
            self.into[edge.to as usize] = edge.next_in;
        }
    }

    /// Returns the start, the end and the choice of an edge.
    pub fn edge(&self, edge: u32) -> (u32, u32, u32) {
        let edge = &self.edges[edge as usize];
        (edge.from, edge.to, edge.choice)
    }

    /// Collects the successors of a node up to position `high`. If `goal` is among them, returns the shortest path to
    /// it as an error.
    fn collect_successors(&mut self, from: u32, goal: u32, high: u32) -> Result<(), Path> {
        self.search += 1;
        self.ahead.clear();
        self.ahead.push(from);
        self.seen[from as usize] = self.search;
        let mut done = 0;
        while let Some(node) = self.ahead.get(done).copied() {
            done += 1;
            let mut at = self.out[node as usize];
            while let Some(edge) = self.edges.get(at as usize) {
                let to = edge.to as usize;
                if self.place[to] <= high && self.seen[to] != self.search {
                    self.seen[to] = self.search;
                    self.by[to] = at;
                    self.ahead.push(edge.to);
                    if edge.to == goal {
                        self.steps += done as u64;
                        return Err(self.path(from, goal));
                    }
                }
                at = edge.next_out;
            }
        }
        self.steps += done as u64;
        Ok(())
    }

    fn path(&self, from: u32, to: u32) -> Path {
        let mut path = vec![];
        let mut node = to;
        while node != from {
            let edge = self.by[node as usize];
            path.push(edge);
            node = self.edges[edge as usize].from;
        }
        path.reverse();
        path
    }

    /// Collects the predecessors of a node above position `low`.
    fn collect_predecessors(&mut self, from: u32, low: u32) {
        self.behind.clear();
        self.behind.push(from);
        self.seen[from as usize] = self.search;
        let mut done = 0;
        while let Some(node) = self.behind.get(done).copied() {
            done += 1;
            let mut at = self.into[node as usize];
            while let Some(edge) = self.edges.get(at as usize) {
                let before = edge.from as usize;
                if self.place[before] > low && self.seen[before] != self.search {
                    self.seen[before] = self.search;
                    self.behind.push(edge.from);
                }
                at = edge.next_in;
            }
        }
        self.steps += done as u64;
    }

    /// Moves all nodes behind before all nodes ahead, within the positions that they occupy.
    fn rearrange(&mut self) {
        let place = &mut self.place;
        self.behind.sort_unstable_by_key(|node| place[*node as usize]);
        self.ahead.sort_unstable_by_key(|node| place[*node as usize]);
        let all = self.behind.iter().chain(&self.ahead);
        let mut places: Vec<u32> = all.clone().map(|node| place[*node as usize]).collect();
        places.sort_unstable();
        for (node, new) in all.zip(places) {
            let old = std::mem::replace(&mut place[*node as usize], new);
            if old != new {
                self.moved.push(*node);
            }
        }
    }
}
