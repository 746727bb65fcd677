//! Containers: stacks, queues and priority queues. The state of a stack is a shared list (O(1) per step), the others
//! use vectors (O(size) per step).

use std::collections::VecDeque;

use super::super::monitor;
use super::super::{Answer, Budget, Object, Op, proof, prove, search};
use super::calls::{ContainerCall, Found};
use super::list::List;

use ContainerCall::{Peek, Put, Take};

/// A container with a monitor.
pub trait Container: Object<Call = ContainerCall> {
    /// Judges a history with the [`monitor`] for this container.
    fn monitor(&self, ops: &[Op<ContainerCall>]) -> monitor::Verdict;
}

/// Last in, first out. Initially empty.
#[derive(Debug, Clone, Copy, Default)]
pub struct Stack;

/// First in, first out. Initially empty.
#[derive(Debug, Clone, Copy, Default)]
pub struct Queue;

/// The largest element comes first, or the smallest one. Initially empty.
#[derive(Debug, Clone, Copy, Default)]
pub struct Priority {
    /// Whether the smallest element comes first.
    pub smallest_first: bool,
}

fn observes(call: &ContainerCall) -> bool {
    matches!(call, Peek(_) | Take(Found::Nothing))
}

fn group(call: &ContainerCall) -> Option<i64> {
    match call {
        Put(value) | Take(Found::Value(value)) | Peek(Found::Value(value)) => Some(*value),
        // The element is unknown, so the call cannot be removed together with it.
        Take(_) | Peek(_) => None,
    }
}

fn matches_answer(found: Found, actual: Option<i64>) -> bool {
    match found {
        Found::Value(value) => actual == Some(value),
        Found::Nothing => actual.is_none(),
        Found::Unknown => true,
    }
}

impl Object for Stack {
    type State = List;
    type Call = ContainerCall;

    fn first(&self) -> List {
        List::default()
    }
    fn apply(&self, state: &List, call: &ContainerCall) -> Option<List> {
        let top = state.pop();
        match call {
            Put(value) => Some(state.push(*value)),
            Take(found) => matches_answer(*found, top.map(|top| top.0))
                .then(|| top.map_or_else(List::default, |(_, below)| below.clone())),
            Peek(found) => matches_answer(*found, top.map(|top| top.0)).then(|| state.clone()),
        }
    }
    fn observes(&self, call: &ContainerCall) -> bool {
        observes(call)
    }
    fn bytes(&self, _: &List) -> usize {
        64
    }
    fn group(&self, call: &ContainerCall) -> Option<i64> {
        group(call)
    }
}

impl Object for Queue {
    type State = VecDeque<i64>;
    type Call = ContainerCall;

    fn first(&self) -> VecDeque<i64> {
        VecDeque::new()
    }
    fn apply(&self, state: &VecDeque<i64>, call: &ContainerCall) -> Option<VecDeque<i64>> {
        let mut after = state.clone();
        self.advance(&mut after, call).then_some(after)
    }
    fn advance(&self, state: &mut VecDeque<i64>, call: &ContainerCall) -> bool {
        match call {
            Put(value) => state.push_back(*value),
            Take(found) => return matches_answer(*found, state.pop_front()),
            Peek(found) => return matches_answer(*found, state.front().copied()),
        }
        true
    }
    fn observes(&self, call: &ContainerCall) -> bool {
        observes(call)
    }
    fn bytes(&self, state: &VecDeque<i64>) -> usize {
        64 + state.len() * size_of::<i64>()
    }
    fn group(&self, call: &ContainerCall) -> Option<i64> {
        group(call)
    }
}

impl Object for Priority {
    /// Ascending.
    type State = Vec<i64>;
    type Call = ContainerCall;

    fn first(&self) -> Vec<i64> {
        vec![]
    }
    fn apply(&self, state: &Vec<i64>, call: &ContainerCall) -> Option<Vec<i64>> {
        let next = if self.smallest_first { state.first() } else { state.last() };
        match call {
            Put(value) => {
                let mut after = state.clone();
                after.insert(state.partition_point(|other| other < value), *value);
                Some(after)
            }
            Take(found) => matches_answer(*found, next.copied()).then(|| {
                let from = usize::from(self.smallest_first && !state.is_empty());
                let to = state.len() - usize::from(!self.smallest_first && !state.is_empty());
                state[from..to].to_vec()
            }),
            Peek(found) => matches_answer(*found, next.copied()).then(|| state.clone()),
        }
    }
    fn observes(&self, call: &ContainerCall) -> bool {
        observes(call)
    }
    fn bytes(&self, state: &Vec<i64>) -> usize {
        64 + size_of_val(state.as_slice())
    }
    fn group(&self, call: &ContainerCall) -> Option<i64> {
        group(call)
    }
}

impl Container for Stack {
    fn monitor(&self, ops: &[Op<ContainerCall>]) -> monitor::Verdict {
        monitor::stack(ops)
    }
}
impl Container for Priority {
    fn monitor(&self, ops: &[Op<ContainerCall>]) -> monitor::Verdict {
        monitor::priority(ops, self.smallest_first)
    }
}

/// Judges a stack with the monitor, or with the search if the monitor cannot decide.
pub fn judge_stack(ops: &[Op<ContainerCall>], budget: &mut Budget) -> Answer {
    judge(&Stack, ops, budget)
}

/// Judges a priority queue with the monitor, or with the search if the monitor cannot decide.
pub fn judge_priority(queue: Priority, ops: &[Op<ContainerCall>], budget: &mut Budget) -> Answer {
    judge(&queue, ops, budget)
}

/// Judges a first-in-first-out queue with the monitor, or with the search if the monitor cannot decide.
pub fn judge_queue(ops: &[Op<ContainerCall>], budget: &mut Budget) -> Answer {
    match monitor::queue(ops) {
        monitor::Verdict::Linearizable => {
            Answer::Yes.proven(budget, |_| proof::confirm(&Queue, ops, monitor::queue::order(ops)))
        }
        other => monitor::with_search(other, budget, |budget| search(&Queue, ops, budget)),
    }
}

fn judge<O: Container>(object: &O, ops: &[Op<ContainerCall>], budget: &mut Budget) -> Answer {
    match object.monitor(ops) {
        monitor::Verdict::Linearizable => {
            Answer::Yes.proven(budget, |budget| prove(object, ops, budget))
        }
        other => monitor::with_search(other, budget, |budget| search(object, ops, budget)),
    }
}
