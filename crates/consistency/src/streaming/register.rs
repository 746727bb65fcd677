//! Checks one register during a drill: tracks the states that are possible now, and the events since the oldest
//! operation in flight was called.
//!
//! The effect of an operation is known only when it returns, but it belongs to an earlier time. So the states before
//! each call in flight are kept, with all calls and returns since then. When a read returns, the search resumes at
//! its call, now with the value that it found. A write in flight may have taken effect or not. An operation that
//! returned is dropped once all operations that were called before its return have returned, too.
//!
//! Cost of a return: the number of possible states, times the number of returns since its call. If each value is set
//! once, there are only a few states.

mod unknown;

use std::collections::{HashSet, VecDeque};

use foldhash::fast::FixedState;

use super::flights::{Action, Flights};
use super::kinds::Kinds;
use super::space::{Effort, Exhausted, Space};
use super::state::{Antichain, Mask, SLOTS, State, Value, bit};

/// A call to a register.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Request {
    Read,
    Write(i64),
    Cas(i64, i64),
}

/// The result of a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Response {
    /// The operation took effect.
    Done,
    /// The read found this value; `None` if the reply reveals nothing.
    Found(Option<Value>),
    /// The compare-and-set found another value.
    Missed,
    Failed,
    Unknown,
}

/// The reason why the check stops judging a register.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Halt {
    /// The history is illegal.
    Broken,
    /// The check gave up at this limit.
    GaveUp(Limit),
}

/// A limit of the check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Limit {
    /// The operations in flight.
    InFlight,
    /// A value is set again, although the check relies on unique values.
    SetAgain,
    /// The possible states of one register.
    States,
    /// The possible states of all registers.
    AllStates,
    /// The steps for one return.
    Steps,
    /// The operations of unknown outcome.
    Unknown,
}

/// An operation in flight.
#[derive(Debug, Clone, Copy)]
pub(super) struct Flight {
    request: Request,
    /// The segment of its call, and the index among the calls in it.
    segment: u64,
    call: usize,
    slot: u32,
    /// Its position among all operations, in order of invocation.
    invoked: u32,
}

/// The calls between two returns.
#[derive(Debug, Default)]
struct Segment {
    /// The possible states at the beginning. Kept for the last segment, and as long as any operation called in this
    /// one is in flight.
    start: Option<Start>,
    waiting: u32,
    calls: Vec<Called>,
    /// The return that ends the segment.
    end: Option<End>,
}

/// A call, with the current knowledge about its effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Called {
    slot: u32,
    /// `None` if it is unknown or has no effect.
    action: Option<Action>,
    /// Whether it must take effect before it returns. False for a compare-and-set in flight, which may still miss.
    /// If it returns with success, the search resumes at its call.
    required: bool,
}

#[derive(Debug, Clone)]
struct Start {
    states: Vec<State>,
    flights: Flights,
}

#[derive(Debug, Clone, Copy)]
struct End {
    slot: u32,
    /// The kind of the operation, if its outcome is unknown.
    unknown: Option<u32>,
}

/// The state of the check for one register.
#[derive(Debug)]
pub(super) struct Register {
    window: VecDeque<Segment>,
    /// The number of segments before the window.
    first: u64,
    kinds: Kinds,
    taken: Mask,
    invoked: u32,
    returns: u32,
    /// The highest value that any operation tried to set.
    highest: i64,
    /// Values that a compare-and-set missed although they may have been set by then. The register had a different
    /// value at that time.
    missed: HashSet<i64, FixedState>,
    /// Values that were dropped because no operation could observe them any more.
    forgotten: HashSet<i64, FixedState>,
    limits: Limits,
    effort: Effort,
    /// The number of states and segments kept.
    kept: usize,
}

/// Resource limits for one register.
#[derive(Debug, Clone, Copy)]
pub(super) struct Limits {
    /// The maximum number of states kept.
    pub states: usize,
    /// The maximum number of states visited for one return.
    pub steps: u64,
    /// Whether each value is set only once. Then values that no state can reach again are dropped.
    pub once: bool,
    /// If more old unknown writes than this are unused, other unknown writes are not tried in their place.
    pub spare: usize,
    /// Number of returns between two cleanups. Each new unknown operation also triggers one.
    pub cleanup: u32,
}

impl Register {
    pub fn new(first: Value, limits: Limits) -> Register {
        let start = Start { states: vec![State::first(first)], flights: Flights::default() };
        let segment = Segment { start: Some(start), ..Segment::default() };
        Register {
            window: VecDeque::from([segment]),
            first: 0,
            kinds: Kinds::default(),
            taken: 0,
            invoked: 0,
            returns: 0,
            highest: i64::MIN,
            missed: HashSet::default(),
            forgotten: HashSet::default(),
            effort: Effort {
                steps: 0,
                skipped: u32::MAX,
                skipped_may_matter: false,
                spare: limits.spare,
            },
            limits,
            kept: 2,
        }
    }

    /// The number of states and segments kept.
    pub fn kept(&self) -> usize {
        self.kept
    }

    pub fn call(&mut self, request: Request) -> Result<Flight, Halt> {
        let slot = (!self.taken).trailing_zeros();
        if slot >= SLOTS {
            return Err(Halt::GaveUp(Limit::InFlight));
        }
        let action = match request {
            Request::Read => None,
            Request::Write(value) => Some(Action::Write(value)),
            Request::Cas(from, to) => (from != to).then_some(Action::Swap(from, to)),
        };
        if let Some(value) = action.and_then(Action::sets) {
            if self.forgotten.contains(&value) {
                return Err(Halt::GaveUp(Limit::SetAgain));
            }
            self.highest = self.highest.max(value);
        }
        if let Some(value) = action.and_then(Action::expects) {
            self.restore_old(value);
        }
        self.taken |= bit(slot);
        self.invoked += 1;
        let last = self.last();
        let invoked = self.invoked;
        let segment = &mut self.window[last];
        segment.waiting += 1;
        let required = matches!(request, Request::Write(_));
        segment.calls.push(Called { slot, action, required });
        let call = segment.calls.len() - 1;
        Ok(Flight { request, segment: self.first + last as u64, call, slot, invoked })
    }

    pub fn complete(&mut self, flight: Flight, response: Response) -> Result<(), Halt> {
        let segment = (flight.segment - self.first) as usize;
        let before = self.window[segment].calls[flight.call];
        let (action, ends) = settled(flight.request, response);
        let required = before.required || (ends && response != Response::Unknown);
        let known = Called { action, required, ..before };
        let last = self.last();
        if ends {
            let unknown = match (response, action) {
                (Response::Unknown, Some(action)) => {
                    action.sets().into_iter().for_each(|value| self.restore_old(value));
                    let since = self.first + last as u64;
                    Some(self.kinds.add(action, flight.invoked, since))
                }
                _ => None,
            };
            self.window[last].end = Some(End { slot: flight.slot, unknown });
            self.window.push_back(Segment::default());
            self.kept += 1;
        }
        if known != before {
            self.window[segment].calls[flight.call] = known;
            action.and_then(Action::expects).into_iter().for_each(|value| self.restore_old(value));
            if let Some(Action::Missed(value)) = action {
                self.missed.insert(value);
            }
            self.run(segment)?;
        } else if ends {
            self.run(last)?;
        }
        self.taken &= !bit(flight.slot);
        self.window[segment].waiting -= 1;
        self.forget(segment);
        self.returns += 1;
        if response == Response::Unknown || self.returns.is_multiple_of(self.limits.cleanup) {
            self.cleanup();
        }
        Ok(())
    }

    fn last(&self) -> usize {
        self.window.len() - 1
    }

    /// Follows the events since a segment with known states at its beginning.
    fn run(&mut self, from: usize) -> Result<(), Halt> {
        self.effort.steps = self.limits.steps;
        let Some(mut start) = self.keep(from, None) else { return Ok(()) };
        for at in from..self.last() {
            let next = self.advance(at, &start)?;
            if self.window[at].waiting > 0 {
                self.keep(at, Some(start));
            }
            start = next;
            if self.kept + start.states.len() > self.limits.states {
                return Err(Halt::GaveUp(Limit::States));
            }
        }
        self.keep(self.last(), Some(start));
        Ok(())
    }

    /// Sets the possible states at the beginning of a segment. Returns the previous ones.
    fn keep(&mut self, at: usize, start: Option<Start>) -> Option<Start> {
        self.kept += start.as_ref().map_or(0, |start| start.states.len());
        let before = std::mem::replace(&mut self.window[at].start, start);
        self.kept -= before.as_ref().map_or(0, |start| start.states.len());
        before
    }

    /// The possible states at the end of a segment.
    fn advance(&mut self, at: usize, start: &Start) -> Result<Start, Halt> {
        let effort = &mut self.effort;
        let segment = &self.window[at];
        let mut flights = start.flights.clone();
        let mut required = 0;
        let mut free = 0;
        let mut observers = 0;
        for Called { slot, action, required: is_required } in &segment.calls {
            let Some(action) = action else { continue };
            flights.enter(*slot, *action);
            match action.sets() {
                Some(_) if *is_required => {
                    (required, free) = (required | bit(*slot), free | bit(*slot))
                }
                Some(_) => free |= bit(*slot),
                None => observers |= bit(*slot),
            }
        }
        let Some(End { slot, unknown }) = segment.end else { return Ok(start.clone()) };
        let mut space = Space::new(&self.kinds, &flights, self.first + at as u64, slot);
        let mut after = Antichain::default();
        for state in &start.states {
            let mut state = state.clone();
            state.required |= required | flights.clear_satisfied(observers, state.value);
            state.free |= free;
            if let Some(kind) = unknown {
                if state.free & bit(slot) == 0 {
                    state.used.take(kind);
                }
                state.required &= !bit(slot);
                state.free &= !bit(slot);
                after.add(state);
            } else if let Err(Exhausted) = space.follow(state, effort, &mut after) {
                return Err(Halt::GaveUp(Limit::Steps));
            }
            if after.len() > self.limits.states {
                return Err(Halt::GaveUp(Limit::States));
            }
        }
        if effort.skipped_may_matter {
            return Err(Halt::GaveUp(Limit::Unknown));
        }
        flights.leave(slot);
        let states = after.into_states();
        if states.is_empty() { Err(Halt::Broken) } else { Ok(Start { states, flights }) }
    }

    /// Drops everything that no operation in flight needs.
    fn forget(&mut self, at: usize) {
        if self.window[at].waiting == 0 && at < self.last() {
            self.keep(at, None);
        }
        while self.window.len() > 1 && self.window[0].waiting == 0 {
            self.keep(0, None);
            self.window.pop_front();
            self.first += 1;
            self.kept -= 1;
        }
    }
}

/// The effect of an operation, as far as it is known now, and whether its return ends a segment.
fn settled(request: Request, response: Response) -> (Option<Action>, bool) {
    let action = match (request, response) {
        (_, Response::Failed) => return (None, false),
        (Request::Read, Response::Found(Some(value))) => Action::Read(value),
        (Request::Read, _) => return (None, false),
        (Request::Write(value), _) => Action::Write(value),
        (Request::Cas(from, _), Response::Missed) => Action::Missed(from),
        (Request::Cas(from, to), Response::Unknown) if from == to => return (None, false),
        (Request::Cas(from, to), _) if from == to => Action::Read(Value::Is(from)),
        (Request::Cas(from, to), _) => Action::Swap(from, to),
    };
    (Some(action), true)
}
