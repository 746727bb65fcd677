//! The moves between the nodes of a search: which operations can take effect next, and what follows from them.

use std::collections::HashMap;

use super::node::{HashedState, Node};
use super::prepared::{ANY, Event, InFlight, NONE, Prepared};
use super::{Answer, Object, Op};
use crate::mask::Mask;
use crate::used::UsedCounts;

/// Result of a call to a search.
pub(super) enum Progress {
    Done(Answer),
    /// The steps are used up.
    OutOfSteps,
    /// The possible nodes exceed the memory limit.
    OutOfMemory,
}

/// The prepared operations of an object, and the moves between nodes.
pub(super) struct Space<'a, O: Object> {
    object: &'a O,
    pub ops: &'a [Op<O::Call>],
    prepared: Prepared,
}

impl<'a, O: Object> Space<'a, O> {
    /// Fails if there are too many operations in flight; the error is the operation at which the limit was exceeded.
    pub fn new(object: &'a O, ops: &'a [Op<O::Call>]) -> Result<Space<'a, O>, usize> {
        Ok(Space { object, ops, prepared: Prepared::new(object, ops)? })
    }

    /// The initial node of every search.
    pub fn first(&self) -> Node<O::State> {
        let done = Mask::default();
        let state = HashedState::new(self.object.first());
        Node { event: 0, done, state, used: UsedCounts::default(), last: None, trail: 0 }
    }

    /// The order in which operations take effect along a complete path.
    pub fn order(&self, choices: &[usize]) -> Option<Vec<usize>> {
        let mut node = self.first();
        let mut order = vec![];
        for choice in choices {
            self.advance(&mut node, &mut |op| order.push(op));
            node = self.follow(&node, *choice, &mut |op| order.push(op))?;
        }
        self.advance(&mut node, &mut |op| order.push(op));
        // Unknown operations of a class are interchangeable, so they are used in order of their calls.
        let classes = self.prepared.classes.iter();
        let mut unknown: HashMap<u32, _> =
            classes.map(|class| (class.op, class.ops.iter().copied())).collect();
        let resolve = |op: u32| unknown.get_mut(&op).map_or(Some(op), Iterator::next);
        order.into_iter().map(resolve).map(|op| op.map(|op| op as usize)).collect()
    }

    pub fn bytes(&self, node: &Node<O::State>) -> usize {
        self.object.bytes(node.state.get())
    }

    fn applied(&self, state: &O::State, op: u32) -> Option<O::State> {
        self.object.apply(state, &self.ops[op as usize].call)
    }

    /// Advances to the next return of an operation that has not taken effect. Returns `None` at the end. Calls
    /// `takes_effect` for each operation that takes effect on the way.
    pub fn advance(
        &self,
        node: &mut Node<O::State>,
        takes_effect: &mut impl FnMut(u32),
    ) -> Option<usize> {
        while let Some(event) = self.prepared.events.get(node.event as usize) {
            match event {
                Event::Call(flight) => {
                    if flight.observes && self.applied(node.state.get(), flight.op).is_some() {
                        node.done.set(flight.slot);
                        takes_effect(flight.op);
                    }
                }
                Event::Return { slot, op, .. } => {
                    if !node.done.has(*slot) {
                        return Some(*op as usize);
                    }
                    node.done.clear(*slot);
                }
            }
            node.event += 1;
        }
        None
    }

    /// The operations in flight at the node's return. The returning one is the first.
    fn flights(&self, node: &Node<O::State>) -> &[InFlight] {
        match self.prepared.events.get(node.event as usize) {
            Some(Event::Return { from, to, .. }) => {
                &self.prepared.flights[*from as usize..*to as usize]
            }
            _ => &[],
        }
    }

    /// The number of possible choices: operations in flight, then unknown ones. Of those that only an operation in
    /// flight can need, the first choices are what each of these needs.
    pub fn choice_count(&self, node: &Node<O::State>) -> usize {
        let flights = self.flights(node);
        let prepared = &self.prepared;
        let is_open = |f: &InFlight| f.needs == ANY && !node.done.has(f.slot);
        let unknown = if !prepared.on_demand.is_empty() && flights.iter().any(is_open) {
            prepared.always.len() + self.count_available(&prepared.on_demand, node.event)
        } else {
            self.count_available(&prepared.always, node.event)
        };
        flights.len() + self.needed(flights).len() + unknown
    }

    /// The operations in flight that may need an unknown one.
    fn needed<'b>(&self, flights: &'b [InFlight]) -> &'b [InFlight] {
        if self.prepared.on_demand.is_empty() { &[] } else { flights }
    }

    /// The number of these classes that have an operation before the event.
    fn count_available(&self, classes: &[u32], event: u32) -> usize {
        let since = |class: &u32| self.prepared.classes[*class as usize].since.first();
        classes.partition_point(|class| since(class).is_some_and(|since| *since <= event))
    }

    /// The class of unknown operations that a choice uses.
    fn class(&self, flights: &[InFlight], choice: usize) -> Option<u32> {
        let choice = choice.checked_sub(flights.len())?;
        let needed = self.needed(flights);
        if let Some(flight) = needed.get(choice) {
            return self.prepared.by_state.get(&flight.needs).copied();
        }
        let choice = choice - needed.len();
        let always = &self.prepared.always;
        always.get(choice).or_else(|| self.prepared.on_demand.get(choice - always.len())).copied()
    }

    /// Whether the returning operation has taken effect.
    pub fn has_applied_return(&self, node: &Node<O::State>) -> bool {
        self.flights(node).first().is_some_and(|target| node.done.has(target.slot))
    }

    /// Whether the returning operation takes effect by this choice, if that is known in advance: only an observation
    /// takes effect by the choice of another operation.
    pub fn applies_return(&self, node: &Node<O::State>, choice: usize) -> Option<bool> {
        let target = self.flights(node).first()?;
        (!target.observes).then_some(choice == 0)
    }

    /// Whether this operation, or an earlier one with the same call, has not taken effect yet.
    fn has_pending_predecessor(
        &self,
        node: &Node<O::State>,
        flights: &[InFlight],
        mut same: u32,
    ) -> bool {
        while same != NONE
            && let Some(flight) = flights.get(same as usize)
        {
            if !node.done.has(flight.slot) {
                return true;
            }
            same = flight.same;
        }
        false
    }

    /// Whether an operation in flight can take effect now. An observation has already, or does not match the state.
    fn is_ready(&self, node: &Node<O::State>, flights: &[InFlight], flight: &InFlight) -> bool {
        let is_idle = flight.observes || node.done.has(flight.slot);
        !is_idle && !self.has_pending_predecessor(node, flights, flight.same)
    }

    /// Whether an operation of this class is left.
    fn is_left(&self, node: &Node<O::State>, flights: &[InFlight], number: u32) -> bool {
        let Some(class) = self.prepared.classes.get(number as usize) else { return false };
        let available = class.since.partition_point(|since| *since <= node.event) as u32;
        let pending = |f: &InFlight| f.kind == class.kind && !node.done.has(f.slot);
        node.used.count(number) < available && !flights.iter().any(pending)
    }

    /// Whether the last unknown operation could also follow this one, or be left out. `class`: that of this operation
    /// if its outcome is unknown.
    fn out_of_order(
        &self,
        node: &Node<O::State>,
        class: Option<u32>,
        op: u32,
        after: &O::State,
    ) -> bool {
        let Some((last, before)) = &node.last else { return false };
        let Some(without) = self.applied(before.get(), op) else { return false };
        // If two unknown operations commute, the one of the earlier class comes first.
        let comes_first = class.is_none_or(|class| class < *last);
        let last = self.prepared.classes.get(*last as usize).map(|class| class.op);
        without == *after
            || (comes_first
                && last.and_then(|last| self.applied(&without, last)).as_ref() == Some(after))
    }

    /// Applies one operation, then all observations that match, and calls `takes_effect` for each. Returns `None` if
    /// the operation cannot take effect or is useless.
    pub fn follow(
        &self,
        node: &Node<O::State>,
        choice: usize,
        takes_effect: &mut impl FnMut(u32),
    ) -> Option<Node<O::State>> {
        let flights = self.flights(node);
        let (class, op) = match flights.get(choice) {
            Some(flight) => (None, self.is_ready(node, flights, flight).then_some(flight.op)?),
            None => {
                let class = self.class(flights, choice)?;
                let is_left = self.is_left(node, flights, class);
                (Some(class), is_left.then(|| self.prepared.classes.get(class as usize))??.op)
            }
        };
        let state = self.applied(node.state.get(), op)?;
        if self.out_of_order(node, class, op, &state) {
            return None;
        }
        let last = class.map(|class| (class, node.state.clone()));
        let mut after = Node { state: HashedState::new(state), last, ..node.clone() };
        match (class, flights.get(choice)) {
            // It has no effect, so keep it for later.
            (Some(_), _) if after.state == node.state => return None,
            (Some(class), _) => after.used.take(class),
            (None, flight) => flight.into_iter().for_each(|flight| after.done.set(flight.slot)),
        }
        takes_effect(op);
        for flight in flights.iter().filter(|flight| flight.observes) {
            if !after.done.has(flight.slot) && self.applied(after.state.get(), flight.op).is_some()
            {
                after.done.set(flight.slot);
                after.last = None; // an observation used this state
                takes_effect(flight.op);
            }
        }
        Some(after)
    }
}
