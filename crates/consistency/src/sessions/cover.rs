//! Groups steps by key and session, and provides compact edges from a range of writes to one write.

use super::cycle::{Edge, NO_READER};
use super::steps::History;

/// The steps of one session on one key: `from..to` of the items.
#[derive(Debug, Clone, Copy)]
pub struct Group {
    pub session: u32,
    pub from: u32,
    pub to: u32,
}

/// Steps sorted by key, then by session, then by order in the session.
pub struct Groups {
    /// The start of each key's groups.
    offsets: Vec<u32>,
    groups: Vec<Group>,
    pub items: Vec<u32>,
}

impl Groups {
    /// Groups the steps that `filter` accepts.
    pub fn new(history: &History, filter: impl Fn(u32) -> bool) -> Groups {
        let all = (0..history.steps.len() as u32).filter(|step| filter(*step));
        let mut places = vec![0_u32; history.keys + 1];
        all.clone().for_each(|step| places[history.step(step).key as usize + 1] += 1);
        for key in 0..history.keys {
            places[key + 1] += places[key];
        }
        let mut items = vec![0; places[history.keys] as usize];
        let mut next = places.clone();
        for step in all {
            let place = &mut next[history.step(step).key as usize];
            items[*place as usize] = step;
            *place += 1;
        }
        let mut offsets = vec![0];
        let mut groups = vec![];
        for key in places.windows(2) {
            let mut from = key[0];
            let steps = &items[from as usize..key[1] as usize];
            let session = |step: u32| history.step(step).session;
            for part in steps.chunk_by(|a, b| session(*a) == session(*b)) {
                let to = from + part.len() as u32;
                groups.push(Group { session: session(part[0]), from, to });
                from = to;
            }
            offsets.push(groups.len() as u32);
        }
        Groups { offsets, groups, items }
    }

    /// Returns the range of a key's groups.
    pub fn of_key(&self, key: u32) -> std::ops::Range<usize> {
        self.offsets[key as usize] as usize..self.offsets[key as usize + 1] as usize
    }

    pub fn group(&self, place: usize) -> Group {
        self.groups[place]
    }

    pub fn len(&self) -> usize {
        self.groups.len()
    }

    /// Returns how many items of a group come before a step.
    pub fn before(&self, group: Group, step: u32) -> usize {
        let steps = &self.items[group.from as usize..group.to as usize];
        steps.partition_point(|item| *item < step)
    }
}

/// A segment tree for each row of writes. Each inner node is a node of the graph that comes after all writes below
/// it. A row of `n` writes needs `2n` edges once; then about `2 log n` edges place any range of it before another
/// write.
pub struct Cover {
    /// The start of each row among the leaves. Its inner nodes have the same offset among the inner nodes.
    starts: Vec<u32>,
    leaves: Vec<u32>,
    first: u32,
}

impl Cover {
    /// Creates an empty cover. `first` is the number of the first inner node.
    pub fn new(first: u32) -> Cover {
        Cover { starts: vec![0], leaves: vec![], first }
    }

    /// Returns the number after the last inner node.
    pub fn nodes(&self) -> usize {
        self.first as usize + self.leaves.len()
    }

    pub fn row(&self, row: usize) -> &[u32] {
        &self.leaves[self.starts[row] as usize..self.starts[row + 1] as usize]
    }

    /// Adds a row and the edges of its tree.
    pub fn push(&mut self, row: &[u32], edges: &mut Vec<Edge>) {
        self.leaves.extend_from_slice(row);
        self.starts.push(self.leaves.len() as u32);
        let at = self.starts.len() - 2;
        for parent in 1..row.len() {
            for child in [2 * parent, 2 * parent + 1] {
                let (from, to) = (self.node(at, child), self.node(at, parent));
                edges.push(Edge { from, to, by: NO_READER });
            }
        }
    }

    fn node(&self, row: usize, place: usize) -> u32 {
        let leaves = self.row(row);
        match place.checked_sub(leaves.len()) {
            Some(leaf) => leaves[leaf],
            None => self.first + self.starts[row] + place as u32,
        }
    }

    /// Calls `visit` with the nodes that cover the writes `from..to` of a row.
    pub fn for_each_node(&self, row: usize, from: usize, to: usize, mut visit: impl FnMut(u32)) {
        let len = self.row(row).len();
        let (mut low, mut high) = (from + len, to + len);
        while low < high {
            if low % 2 == 1 {
                visit(self.node(row, low));
                low += 1;
            }
            if high % 2 == 1 {
                high -= 1;
                visit(self.node(row, high));
            }
            (low, high) = (low / 2, high / 2);
        }
    }
}
