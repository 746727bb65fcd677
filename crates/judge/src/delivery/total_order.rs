//! Whether one order of a channel's messages fits all of its subscribers.
//!
//! Each pair of messages that a subscriber received one after the other is an edge of a graph. An order exists if the
//! graph has no cycle.

use foldhash::HashMap;

/// A subscriber received one message before another. Messages are positions in the channel. The histories have
/// the numbers after those of the subscribers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Edge {
    pub subscriber: usize,
    pub first: usize,
    pub second: usize,
}

/// The edges of one channel, each with the first subscriber that showed it.
#[derive(Debug, Default)]
pub struct Graph(HashMap<(usize, usize), usize>);

impl Graph {
    /// Adds the order in which a subscriber received the messages.
    pub fn add(&mut self, subscriber: usize, order: &[usize]) {
        for pair in order.windows(2) {
            self.0.entry((pair[0], pair[1])).or_insert(subscriber);
        }
    }

    /// Returns a cycle, in which consecutive edges have different subscribers. `length`: the number of messages.
    pub fn cycle(&self, length: usize) -> Option<Vec<Edge>> {
        let mut successors = vec![vec![]; length];
        let mut waiting = vec![0_usize; length];
        for (first, second) in self.0.keys() {
            successors[*first].push(*second);
            waiting[*second] += 1;
        }
        let mut ready: Vec<usize> = (0..length).filter(|at| waiting[*at] == 0).collect();
        while let Some(position) = ready.pop() {
            for next in &successors[position] {
                waiting[*next] -= 1;
                ready.extend((waiting[*next] == 0).then_some(*next));
            }
        }
        // Each remaining message has a remaining predecessor, so a walk backwards ends in a cycle.
        let mut predecessors = vec![None; length];
        for (first, second) in self.0.keys().filter(|(first, _)| waiting[*first] > 0) {
            predecessors[*second] = predecessors[*second].max(Some(*first));
        }
        let mut second = waiting.iter().position(|n| *n > 0)?;
        let mut is_visited = vec![false; length];
        while !std::mem::replace(&mut is_visited[second], true) {
            second = predecessors[second]?;
        }
        let start = second;
        let mut cycle = Vec::<Edge>::new();
        while cycle.is_empty() || second != start {
            let first = predecessors[second]?;
            let subscriber = *self.0.get(&(first, second))?;
            match cycle.last_mut() {
                Some(last) if last.subscriber == subscriber => last.first = first,
                _ => cycle.push(Edge { subscriber, first, second }),
            }
            second = first;
        }
        cycle.reverse();
        Some(cycle)
    }
}
