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
        let mut prepared = Prepared::default();
        let mut kinds: HashMap<&O::Call, u32, RandomState> = HashMap::default();
        let mut classes: HashMap<u32, usize, RandomState> = HashMap::default();
        let mut last: HashMap<u32, u32, RandomState> = HashMap::default();
        let mut slots: Vec<Option<InFlight>> = vec![];
        let mut free: Vec<u32> = vec![];
        let mut slot_of = vec![0_u32; ops.len()];
        let mut states: HashMap<O::State, u32, RandomState> = HashMap::default();
        let mut number = |state: O::State| {
            let next = states.len() as u32;
            *states.entry(state).or_insert(next)
        };
        for (at, returns) in events(ops) {
            let op = &ops[at];
            let now = prepared.events.len() as u32;
            if returns {
                let slot = slot_of[at];
                let from = prepared.flights.len() as u32;
                prepared.flights.extend(slots.get_mut(slot as usize).and_then(Option::take));
                let others = prepared.flights.len();
                prepared.flights.extend(slots.iter().flatten());
                // Operations that return earlier are tried first, since they usually took effect earlier.
                prepared.flights[others..]
                    .sort_unstable_by_key(|f| (ops[f.op as usize].returned, f.op));
                last.clear();
                for (place, flight) in prepared.flights[from as usize..].iter_mut().enumerate() {
                    flight.same = last.insert(flight.kind, place as u32).unwrap_or(NONE);
                }
                let to = prepared.flights.len();
                if to > FLIGHTS_MAX {
                    return Err(at);
                }
                free.push(slot);
                prepared.events.push(Event::Return { slot, op: at as u32, from, to: to as u32 });
                continue;
            }
            let observes = object.observes(&op.call);
            let next = kinds.len() as u32;
            let kind = *kinds.entry(&op.call).or_insert(next);
            if op.returned.is_none() {
                // The result of an unknown observation is unknown.
                if !observes {
                    let next = prepared.classes.len();
                    let class = *classes.entry(kind).or_insert(next);
                    if class == next {
                        let op = at as u32;
                        let leaves = object.overwrites(&ops[at].call).map(&mut number);
                        prepared.classes.push(Class {
                            op,
                            kind,
                            since: vec![],
                            ops: vec![],
                            leaves,
                        });
                    }
                    prepared.classes[class].ops.push(at as u32);
                    prepared.classes[class].since.push(now);
                }
                continue;
            }
            let slot = free.pop().unwrap_or(slots.len() as u32);
            let changes = object.overwrites(&op.call).is_some();
            let needs = match object.needs(&op.call) {
                _ if changes => NOTHING,
                Some(state) => number(state),
                None => ANY,
            };
            let flight = InFlight { slot, op: at as u32, observes, needs, kind, same: NONE };
            match slots.get_mut(slot as usize) {
                Some(slot) => *slot = Some(flight),
                None => slots.push(Some(flight)),
            }
            slot_of[at] = slot;
            prepared.events.push(Event::Call(flight));
        }
        let unknown = prepared.classes.iter().filter(|class| class.leaves.is_none());
        let used: Vec<u32> = unknown
            .map(|class| object.needs(&ops[class.op as usize].call).map_or(ANY, &mut number))
            .collect();
        for (at, class) in (0..).zip(&prepared.classes) {
            // Another unknown operation may need the state, too.
            let state = class.leaves.filter(|state| !used.contains(state) && !used.contains(&ANY));
            match state.filter(|state| !prepared.by_state.contains_key(state)) {
                Some(state) => {
                    prepared.by_state.insert(state, at);
                    prepared.on_demand.push(at);
                }
                None => prepared.always.push(at),
            }
        }
        Ok(prepared)
    }
}
