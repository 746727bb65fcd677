//! Breadth-first search: explores everything that is possible up to a return before it advances to the next return.
//! The possible nodes are kept as an antichain: if two nodes differ only in the unknown operations they used, and
//! one used at least as many of each class, that one is redundant. Earlier nodes are discarded. If a proof is
//! requested, the paths to the current nodes are kept. Memory is bounded.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::hash::Hash;

use super::node::{Key, Node, bytes, key};
use super::space::{Progress, Space};
use super::{Answer, Object};
use crate::used::UsedCounts;

/// The kept nodes may use 1/`MEMORY_DIVISOR` of the memory budget.
const MEMORY_DIVISOR: usize = 4;

/// Number of comparisons that take about as long as trying one operation.
const COMPARISONS_PER_STEP: usize = 8;

/// The breadth-first search over the operations of an object.
pub(super) struct BreadthFirst<S> {
    /// The possible nodes by their next return.
    levels: BTreeMap<u32, Level<S>>,
    next: Vec<Node<S>>,
    /// Approximate size of the kept nodes and its limit, in bytes.
    kept: usize,
    kept_max: usize,
    /// Comparisons that have not been charged to the budget yet.
    compared: usize,
    /// The operation of the latest return that was reached.
    last: usize,
    /// If a proof is requested: for each trail, the one it extends, and the choice that was made.
    trails: Option<Vec<(u32, u32)>>,
    /// The trail that led to the end.
    found: u32,
}

/// Size of a trail entry for each node, in bytes.
const TRAIL_ENTRY_BYTES: usize = size_of::<(u32, u32)>();

type Possible<S> = HashMap<Key<S>, Vec<UsedCounts>, foldhash::fast::FixedState>;

/// The nodes that need a decision at the same return.
struct Level<S> {
    op: usize,
    possible: Possible<S>,
    queue: VecDeque<Node<S>>,
    bytes: usize,
}

impl<S: Clone + Eq + Hash> BreadthFirst<S> {
    /// `memory`: limit for both searches, in bytes. `records_path`: whether to record the path to the end.
    pub fn new<O: Object<State = S>>(space: &Space<O>, memory: usize, records_path: bool) -> Self {
        let levels = BTreeMap::new();
        let next = vec![space.first()];
        let kept_max = memory / MEMORY_DIVISOR;
        let trails = records_path.then(Vec::new);
        BreadthFirst { levels, next, kept: 0, kept_max, compared: 0, last: 0, trails, found: 0 }
    }

    /// Continues the search for at most `steps` steps.
    pub fn run<O: Object<State = S>>(&mut self, space: &Space<O>, steps: &mut u64) -> Progress {
        loop {
            while let Some(node) = self.next.pop() {
                self.found = node.trail;
                if !self.reach(space, node) {
                    return Progress::Done(Answer::Yes);
                }
            }
            if self.kept > self.kept_max {
                return Progress::OutOfMemory;
            }
            if *steps == 0 {
                return Progress::OutOfSteps;
            }
            let Some(mut level) = self.levels.first_entry() else {
                return Progress::Done(Answer::No(self.last));
            };
            self.last = level.get().op;
            let Some(node) = level.get_mut().queue.pop_front() else {
                self.kept -= level.remove().bytes;
                continue;
            };
            if level.get().is_possible(&node) {
                let choices = space.choice_count(&node);
                // With many possible nodes, comparisons take a significant part of the time.
                let cost = choices + self.compared / COMPARISONS_PER_STEP;
                self.compared = 0;
                *steps = steps.saturating_sub(cost as u64);
                for choice in 0..choices {
                    if let Some(mut after) = space.follow(&node, choice, &mut |_| ()) {
                        after.trail = self.trail(node.trail, choice);
                        self.next.push(after);
                    }
                }
            }
        }
    }

    /// Extends a trail and returns the new one.
    fn trail(&mut self, from: u32, choice: usize) -> u32 {
        let Some(trails) = &mut self.trails else { return 0 };
        trails.push((from, choice as u32));
        self.kept += TRAIL_ENTRY_BYTES;
        trails.len() as u32
    }

    /// The choices that led to the end, if they were recorded.
    pub fn choices(&self) -> Vec<usize> {
        let trails = self.trails.as_deref().unwrap_or_default();
        let before = |trail: u32| trails.get((trail as usize).checked_sub(1)?);
        let steps = std::iter::successors(before(self.found), |(from, _)| before(*from));
        let mut choices: Vec<usize> = steps.map(|(_, choice)| *choice as usize).collect();
        choices.reverse();
        choices
    }

    /// Advances the node to its next decision. Returns false at the end of the history.
    fn reach<O: Object<State = S>>(&mut self, space: &Space<O>, mut node: Node<S>) -> bool {
        let Some(op) = space.advance(&mut node, &mut |_| ()) else { return false };
        let size = space.bytes(&node);
        let level = self.levels.entry(node.event).or_insert_with(|| Level {
            op,
            possible: HashMap::default(),
            queue: VecDeque::new(),
            bytes: 0,
        });
        let (compared, added_bytes) = level.add(node, size);
        self.compared += compared;
        self.kept += added_bytes;
        true
    }
}

impl<S: Clone + Eq + Hash> Level<S> {
    /// Adds a node unless another one makes it redundant. Returns the number of comparisons and the additional bytes
    /// kept.
    fn add(&mut self, node: Node<S>, bytes_of_state: usize) -> (usize, usize) {
        let comparable = self.possible.entry(key(&node)).or_default();
        let compared = comparable.len();
        if comparable.iter().any(|used| used.is_within(&node.used)) {
            return (compared, 0);
        }
        comparable.retain(|used| !node.used.is_within(used));
        comparable.push(node.used.clone());
        let added_bytes = 2 * bytes(&node, bytes_of_state);
        self.bytes += added_bytes;
        self.queue.push_back(node);
        (compared, added_bytes)
    }

    /// Whether no better node has replaced it since.
    fn is_possible(&self, node: &Node<S>) -> bool {
        self.possible.get(&key(node)).is_some_and(|all| all.contains(&node.used))
    }
}
