//! Depth-first search: follows the most promising successor until it fails, then tries the next one.

use std::hash::Hash;

use super::node::{Node, bytes};
use super::space::{Progress, Space};
use super::visited::Visited;
use super::{Answer, Object};

/// A generation of visited nodes may use 1/`GENERATION` of the memory, and the path of the depth-first search
/// 1/`PATH`.
const GENERATION: usize = 14;
const PATH: usize = 2;

/// A node, and the number of successors tried.
struct Frame<S> {
    node: Node<S>,
    tried: usize,
}

/// The depth-first search over the operations of an object.
pub(super) struct DepthFirst<S> {
    visited: Visited<S>,
    path: Vec<Frame<S>>,
    /// Approximate size of the path and its limit, in bytes.
    bytes: usize,
    bytes_max: usize,
    /// The next node to visit.
    next: Option<Node<S>>,
    /// The latest return that was reached, and its operation.
    pub deepest: (u32, usize),
}

impl<S: Clone + Eq + Hash> DepthFirst<S> {
    pub fn new<O: Object<State = S>>(space: &Space<O>, memory: usize) -> DepthFirst<S> {
        let visited = Visited::new(memory / GENERATION);
        let next = Some(space.first());
        let bytes_max = memory / PATH;
        let deepest = (0, 0);
        DepthFirst { visited, path: vec![], bytes: 0, bytes_max, next, deepest }
    }

    pub fn run<O: Object<State = S>>(&mut self, space: &Space<O>, steps: &mut u64) -> Progress {
        loop {
            if let Some(mut node) = self.next.take() {
                let Some(op) = space.advance(&mut node, &mut |_| ()) else {
                    return Progress::Done(Answer::Yes);
                };
                if node.event >= self.deepest.0 {
                    self.deepest = (node.event, op);
                }
                let size = space.bytes(&node);
                if !self.visited.check_and_insert(&node, size) {
                    self.bytes += bytes(&node, size);
                    self.path.push(Frame { node, tried: 0 });
                }
                if self.bytes > self.bytes_max {
                    return Progress::OutOfMemory;
                }
            }
            let Some(frame) = self.path.last_mut() else {
                return Progress::Done(Answer::No(self.deepest.1));
            };
            // The first pass tries successors in which the returning operation has taken effect, the second pass all
            // others.
            let choices = space.choice_count(&frame.node);
            while frame.tried < 2 * choices && self.next.is_none() && *steps > 0 {
                let choice = frame.tried % choices;
                let applies_return = frame.tried < choices;
                frame.tried += 1;
                if space
                    .applies_return(&frame.node, choice)
                    .is_some_and(|applies| applies != applies_return)
                {
                    continue;
                }
                *steps -= 1;
                self.next = space
                    .follow(&frame.node, choice, &mut |_| ())
                    .filter(|after| space.has_applied_return(after) == applies_return);
            }
            if self.next.is_some() {
                continue;
            }
            if *steps == 0 {
                return Progress::OutOfSteps;
            }
            if let Some(Frame { node, .. }) = self.path.pop() {
                self.bytes -= bytes(&node, space.bytes(&node));
            }
        }
    }

    /// The choices on the current path.
    pub fn choices<O: Object<State = S>>(&self, space: &Space<O>) -> Vec<usize> {
        let choice = |frame: &Frame<S>| (frame.tried - 1) % space.choice_count(&frame.node);
        self.path.iter().map(choice).collect()
    }
}
