//! Prepares the operations of one object for the search: events in order of time, operations in flight in reusable
//! slots, unknown operations grouped into classes. Memory: O(n + the number of operations in flight, summed over all
//! returns). The sum is bounded.

use std::collections::HashMap;

use foldhash::fast::RandomState;

use super::{Object, Op, events};

/// Limit for the number of operations in flight, summed over all returns.
const FLIGHTS_MAX: usize = 1 << 25;

/// An operation that was invoked and has not returned.
#[derive(Debug, Clone, Copy)]
pub(super) struct InFlight {
    pub slot: u32,
    pub op: u32,
    pub observes: bool,
    /// The number of the state that it needs, or [`ANY`].
    pub needs: u32,
    /// The number of its call. Equal calls have equal numbers.
    pub kind: u32,
    /// The index of the previous operation in flight with the same call at this return, or [`NONE`].
    pub same: u32,
}

/// The number of the state that an operation needs if it is possible in several.
pub(super) const ANY: u32 = u32::MAX;

/// The same if it does not depend on the state.
pub(super) const NOTHING: u32 = u32::MAX - 1;

/// No index.
pub(super) const NONE: u32 = u32::MAX;

/// A call or a return of an operation with a known outcome.
#[derive(Debug)]
pub(super) enum Event {
    Call(InFlight),
    /// The slot, its operation, and the range of the operations in flight in `flights`. The returning operation is
    /// the first one.
    Return {
        slot: u32,
        op: u32,
        from: u32,
        to: u32,
    },
}

/// Interchangeable operations of unknown outcome.
#[derive(Debug)]
pub(super) struct Class {
    /// The first operation.
    pub op: u32,
    /// All operations, in order of their calls.
    pub ops: Vec<u32>,
    /// The number of their call.
    pub kind: u32,
    /// The event before which each one was invoked, ascending.
    pub since: Vec<u32>,
    /// The number of the state that they leave, if they always leave the same one.
    leaves: Option<u32>,
}

/// The operations of one object, prepared for the search.
#[derive(Debug, Default)]
pub(super) struct Prepared {
    pub events: Vec<Event>,
    pub flights: Vec<InFlight>,
    /// In order of the first invocation in each class.
    pub classes: Vec<Class>,
    /// The classes that any operation may need, ascending.
    pub always: Vec<u32>,
    /// The classes that only an operation in flight can need, because they always leave the same state. Ascending.
    pub on_demand: Vec<u32>,
    /// The class in `on_demand` that leaves each state.
    pub by_state: HashMap<u32, u32, RandomState>,
}

impl Prepared {
    /// Fails if there are too many operations in flight; the error is the operation at which the limit was exceeded.
    pub fn new<O: Object>(object: &O, ops: &[Op<O::Call>]) -> Result<Prepared, usize> {
        let mut builder = Builder::new(object, ops);
        for (at, returns) in events(ops) {
            if returns {
                builder.add_return(at)?;
            } else if ops[at].returned.is_some() {
                builder.add_call(at);
            } else {
                builder.add_unknown(at);
            }
        }
        Ok(builder.finish())
    }
}

/// Builds a [`Prepared`] from calls and returns in order of time. Each `at` is an index in `ops`.
struct Builder<'a, O: Object> {
    object: &'a O,
    ops: &'a [Op<O::Call>],
    prepared: Prepared,
    /// The number of each call.
    kinds: HashMap<&'a O::Call, u32, RandomState>,
    /// The number of each state.
    states: HashMap<O::State, u32, RandomState>,
    /// The index of a class, by the number of its call.
    class_of_kind: HashMap<u32, usize, RandomState>,
    /// The last place of each kind among the operations in flight at one return. It is a field to reuse its memory.
    last_of_kind: HashMap<u32, u32, RandomState>,
    /// The operation in flight in each slot.
    slots: Vec<Option<InFlight>>,
    free_slots: Vec<u32>,
    /// The slot of each operation.
    slot_of: Vec<u32>,
}

impl<'a, O: Object> Builder<'a, O> {
    fn new(object: &'a O, ops: &'a [Op<O::Call>]) -> Self {
        Builder {
            object,
            ops,
            prepared: Prepared::default(),
            kinds: HashMap::default(),
            states: HashMap::default(),
            class_of_kind: HashMap::default(),
            last_of_kind: HashMap::default(),
            slots: vec![],
            free_slots: vec![],
            slot_of: vec![0; ops.len()],
        }
    }

    /// Returns the number of a call. Equal calls get equal numbers.
    fn number_call(&mut self, call: &'a O::Call) -> u32 {
        let next = self.kinds.len() as u32;
        *self.kinds.entry(call).or_insert(next)
    }

    /// Returns the number of a state. Equal states get equal numbers.
    fn number_state(&mut self, state: O::State) -> u32 {
        let next = self.states.len() as u32;
        *self.states.entry(state).or_insert(next)
    }

    /// Returns the number of the state that a call needs, or [`ANY`].
    fn number_needed_state(&mut self, call: &O::Call) -> u32 {
        match self.object.needs(call) {
            Some(state) => self.number_state(state),
            None => ANY,
        }
    }

    /// Adds the call of an operation with a known outcome, and gives it a slot.
    fn add_call(&mut self, at: usize) {
        let call = &self.ops[at].call;
        let observes = self.object.observes(call);
        let kind = self.number_call(call);
        let overwrites = self.object.overwrites(call).is_some();
        let needs = if overwrites { NOTHING } else { self.number_needed_state(call) };
        let slot = self.free_slots.pop().unwrap_or(self.slots.len() as u32);
        let flight = InFlight { slot, op: at as u32, observes, needs, kind, same: NONE };
        match self.slots.get_mut(slot as usize) {
            Some(slot) => *slot = Some(flight),
            None => self.slots.push(Some(flight)),
        }
        self.slot_of[at] = slot;
        self.prepared.events.push(Event::Call(flight));
    }

    /// Adds an operation of unknown outcome to the class of its call.
    fn add_unknown(&mut self, at: usize) {
        let call = &self.ops[at].call;
        let kind = self.number_call(call);
        // An observation of unknown outcome says nothing.
        if self.object.observes(call) {
            return;
        }
        let op = at as u32;
        let next = self.prepared.classes.len();
        let index = *self.class_of_kind.entry(kind).or_insert(next);
        if index == next {
            let leaves = self.object.overwrites(call).map(|state| self.number_state(state));
            self.prepared.classes.push(Class { op, kind, since: vec![], ops: vec![], leaves });
        }
        let now = self.prepared.events.len() as u32;
        let class = &mut self.prepared.classes[index];
        class.ops.push(op);
        class.since.push(now);
    }

    /// Adds a return with the operations in flight, and frees its slot. Fails with `at` above [`FLIGHTS_MAX`].
    fn add_return(&mut self, at: usize) -> Result<(), usize> {
        let ops = self.ops;
        let slot = self.slot_of[at];
        let returning = self.slots.get_mut(slot as usize).and_then(Option::take);

        let flights = &mut self.prepared.flights;
        let from = flights.len();
        flights.extend(returning);
        let others = flights.len();
        flights.extend(self.slots.iter().flatten());
        // Operations that return earlier are tried first, since they usually took effect earlier.
        flights[others..].sort_unstable_by_key(|f| (ops[f.op as usize].returned, f.op));

        self.last_of_kind.clear();
        for (place, flight) in flights[from..].iter_mut().enumerate() {
            flight.same = self.last_of_kind.insert(flight.kind, place as u32).unwrap_or(NONE);
        }

        let to = flights.len();
        if to > FLIGHTS_MAX {
            return Err(at);
        }
        self.free_slots.push(slot);
        let event = Event::Return { slot, op: at as u32, from: from as u32, to: to as u32 };
        self.prepared.events.push(event);
        Ok(())
    }

    /// Divides the classes into those that any operation may need, and those that only an operation in flight can need.
    fn finish(mut self) -> Prepared {
        let ops = self.ops;
        let mut prepared = std::mem::take(&mut self.prepared);
        // The states that other unknown operations may need.
        let needed: Vec<u32> = prepared
            .classes
            .iter()
            .filter(|class| class.leaves.is_none())
            .map(|class| self.number_needed_state(&ops[class.op as usize].call))
            .collect();
        for (index, class) in (0..).zip(&prepared.classes) {
            if let Some(state) = class.leaves
                && !needed.contains(&state)
                && !needed.contains(&ANY)
                && !prepared.by_state.contains_key(&state)
            {
                prepared.by_state.insert(state, index);
                prepared.on_demand.push(index);
            } else {
                prepared.always.push(index);
            }
        }
        prepared
    }
}
