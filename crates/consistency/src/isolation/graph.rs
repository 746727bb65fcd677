//! The graph of dependencies between transactions. Helper nodes replace many edges at once: a helper represents an
//! instant or a version of a key. A path from one transaction through helpers to the next counts as one edge, with
//! the label of its first arc.
//!
//! Strongly connected components use Tarjan's algorithm without recursion, in linear time. Memory: 8 bytes for each
//! arc, 4 for each node.

/// The reason why transaction A comes before transaction B.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Label {
    /// A wrote a version, and B wrote a later one.
    Ww,
    /// B read what A wrote.
    Wr,
    /// A read a version, and B wrote a later one.
    Rw,
    /// The same process ran A, then B.
    Process,
    /// A ended before B started.
    Time,
    /// An arc that leaves a helper; the path keeps the label of its first arc.
    Inner,
}

/// A set of labels.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Labels(pub u8);

impl Label {
    const ALL: [Label; 6] =
        [Label::Ww, Label::Wr, Label::Rw, Label::Process, Label::Time, Label::Inner];

    /// Returns the set that contains only this label.
    pub const fn set(self) -> Labels {
        Labels(1 << self as u8)
    }
}

impl Labels {
    /// Returns the union.
    pub const fn or(self, other: Labels) -> Labels {
        Labels(self.0 | other.0)
    }
    /// Returns the labels that are not in `other`.
    pub const fn without(self, other: Labels) -> Labels {
        Labels(self.0 & !other.0)
    }
    /// Whether the set contains `label`.
    pub const fn has(self, label: Label) -> bool {
        self.0 & (1 << label as u8) != 0
    }
}

/// An edge of a node: its target, label and key.
#[derive(Debug, Clone, Copy)]
pub struct Arc {
    pub to: u32,
    packed: u32,
}

/// The largest key that fits into an arc. Larger keys are stored as this one.
const KEY_MAX: u32 = (1 << 29) - 1;

impl Arc {
    fn new(to: u32, label: Label, key: u32) -> Arc {
        Arc { to, packed: ((label as u32) << 29) | key.min(KEY_MAX) }
    }
    /// Returns the label.
    pub fn label(self) -> Label {
        Label::ALL[(self.packed >> 29) as usize % 6]
    }
    /// Returns the key.
    pub fn key(self) -> u32 {
        self.packed & KEY_MAX
    }
}

/// Collects edges for a [`Graph`].
#[derive(Debug, Default)]
pub struct Edges {
    edges: Vec<(u32, Arc)>,
    nodes: u32,
}

impl Edges {
    /// Starts with `txns` transactions, which are the first nodes.
    pub fn between(txns: usize) -> Edges {
        Edges { edges: Vec::with_capacity(txns * 4), nodes: txns as u32 }
    }
    /// Adds a helper node and returns it.
    pub fn helper(&mut self) -> u32 {
        self.nodes += 1;
        self.nodes - 1
    }
    /// Adds an edge, unless it leads to the same node.
    pub fn add(&mut self, from: u32, to: u32, label: Label, key: u32) {
        if from != to {
            self.edges.push((from, Arc::new(to, label, key)));
        }
    }
    /// Builds the graph. The first `txns` nodes are transactions.
    pub fn graph(self, txns: usize) -> Graph {
        let nodes = self.nodes as usize;
        let owner = (0..self.nodes).map(|n| if (n as usize) < txns { n } else { NO_TXN });
        Graph::new(nodes, &self.edges, owner.collect())
    }
}

/// The owner of a helper node.
pub const NO_TXN: u32 = u32::MAX;

/// Edges grouped by the node that they leave.
#[derive(Debug)]
pub struct Graph {
    offsets: Vec<u32>,
    arcs: Vec<Arc>,
    /// The transaction of each node, [`NO_TXN`] for helpers.
    pub owner: Vec<u32>,
}

impl Graph {
    fn new(nodes: usize, edges: &[(u32, Arc)], owner: Vec<u32>) -> Graph {
        let mut offsets = vec![0_u32; nodes + 1];
        for (from, _) in edges {
            offsets[*from as usize + 1] += 1;
        }
        for i in 0..nodes {
            offsets[i + 1] += offsets[i];
        }
        let mut next = offsets.clone();
        let mut arcs = vec![Arc { to: 0, packed: 0 }; edges.len()];
        for (from, arc) in edges {
            let place = &mut next[*from as usize];
            arcs[*place as usize] = *arc;
            *place += 1;
        }
        Graph { offsets, arcs, owner }
    }

    /// Returns the number of nodes.
    pub fn len(&self) -> usize {
        self.owner.len()
    }

    /// Returns the edges that leave a node.
    pub fn arcs(&self, node: u32) -> &[Arc] {
        let node = node as usize;
        &self.arcs[self.offsets[node] as usize..self.offsets[node + 1] as usize]
    }

    /// Whether a node is a transaction.
    pub fn is_txn(&self, node: u32) -> bool {
        self.owner[node as usize] != NO_TXN
    }

    /// Returns the strongly connected component of each node, following only these labels. An edge never leads to a
    /// component with a higher number.
    pub fn components(&self, labels: Labels) -> Vec<u32> {
        const NEW: u32 = u32::MAX;
        let labels = labels.or(Label::Inner.set());
        let n = self.len();
        let mut index = vec![NEW; n];
        let mut low = vec![0_u32; n];
        let mut component = vec![NEW; n];
        let mut stack = vec![];
        let mut calls = vec![];
        let mut next = 0_u32;
        let mut components = 0_u32;
        for root in 0..n as u32 {
            if index[root as usize] != NEW {
                continue;
            }
            calls.push((root, self.offsets[root as usize]));
            index[root as usize] = next;
            low[root as usize] = next;
            next += 1;
            stack.push(root);
            while let Some((node, at)) = calls.last_mut() {
                let current = *node as usize;
                if *at < self.offsets[current + 1] {
                    let arc = self.arcs[*at as usize];
                    *at += 1;
                    if !labels.has(arc.label()) {
                        continue;
                    }
                    let to = arc.to as usize;
                    if index[to] == NEW {
                        index[to] = next;
                        low[to] = next;
                        next += 1;
                        stack.push(arc.to);
                        calls.push((arc.to, self.offsets[to]));
                    } else if component[to] == NEW {
                        low[current] = low[current].min(index[to]);
                    }
                    continue;
                }
                calls.pop();
                if let Some((parent, _)) = calls.last() {
                    let parent = *parent as usize;
                    low[parent] = low[parent].min(low[current]);
                }
                if low[current] == index[current] {
                    while let Some(top) = stack.pop() {
                        component[top as usize] = components;
                        if top as usize == current {
                            break;
                        }
                    }
                    components += 1;
                }
            }
        }
        component
    }

    /// Returns the nodes of each component with at least two transactions.
    pub fn cyclic_components(&self, component: &[u32]) -> Vec<Vec<u32>> {
        let most = component.iter().max().map_or(0, |c| *c as usize + 1);
        let mut txns = vec![0_u32; most];
        for (node, c) in component.iter().enumerate() {
            txns[*c as usize] += u32::from(self.is_txn(node as u32));
        }
        let mut place: Vec<u32> = vec![NO_TXN; most];
        let mut cyclic_components: Vec<Vec<u32>> = vec![];
        for (node, c) in component.iter().enumerate() {
            let c = *c as usize;
            if txns[c] < 2 {
                continue;
            }
            if place[c] == NO_TXN {
                place[c] = cyclic_components.len() as u32;
                cyclic_components.push(vec![]);
            }
            cyclic_components[place[c] as usize].push(node as u32);
        }
        cyclic_components
    }

    /// Returns the subgraph of `members`, in their order. `local` is scratch space: one entry for each node of this
    /// graph, all [`NO_TXN`] before and after the call.
    pub fn part(&self, members: &[u32], local: &mut [u32]) -> Graph {
        for (i, node) in members.iter().enumerate() {
            local[*node as usize] = i as u32;
        }
        let mut edges = vec![];
        for (i, node) in members.iter().enumerate() {
            for arc in self.arcs(*node) {
                let to = local[arc.to as usize];
                if to != NO_TXN {
                    edges.push((i as u32, Arc { to, ..*arc }));
                }
            }
        }
        let owner = members.iter().map(|node| self.owner[*node as usize]).collect();
        members.iter().for_each(|node| local[*node as usize] = NO_TXN);
        Graph::new(members.len(), &edges, owner)
    }

    /// Splits each node into two states: reached by an rw edge (odd), or by another edge (even). Odd nodes have no
    /// outgoing rw edge, so no path has two adjacent rw edges.
    pub fn nonadjacent(&self, labels: Labels) -> Graph {
        let mut edges = vec![];
        for node in 0..self.len() as u32 {
            for arc in self.arcs(node) {
                let to = |state| Arc { to: arc.to * 2 + state, ..*arc };
                match arc.label() {
                    Label::Inner => {
                        edges.push((node * 2, to(0)));
                        edges.push((node * 2 + 1, to(1)));
                    }
                    Label::Rw => edges.push((node * 2, to(1))),
                    label if labels.has(label) => {
                        edges.push((node * 2, to(0)));
                        edges.push((node * 2 + 1, to(0)));
                    }
                    _ => {}
                }
            }
        }
        let owner = self.owner.iter().flat_map(|owner| [*owner, *owner]).collect();
        Graph::new(self.len() * 2, &edges, owner)
    }
}
