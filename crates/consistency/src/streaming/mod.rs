//! Checks that run during the drill, so that a violation can end it at once: linearizable registers, and logs.
//!
//! The checks do no I/O. The caller passes events in order of time; at equal times, calls before returns. It must
//! leave out reads of a single replica, which guarantee nothing.
//!
//! Registers are judged exactly: a violation is reported at the first return at which the history is illegal,
//! regardless of the operations in flight ("Linearizability", Herlihy & Wing; just-in-time linearization, Lowe). A
//! failed operation never took effect; if its effect was observed before, its return is the violation. A
//! compare-and-set that missed is an observation. Reads of unknown outcome are ignored, and any other operation of
//! unknown outcome may take effect at any instant after its call. If a register needs too much memory or time, it is
//! undecided from that point.
//!
//! Memory for a register: the operations in flight, and those that returned since the first of them was called. In
//! addition, each unknown write takes about 40 bytes until its value is seen, or 150 bytes if a compare-and-set
//! missed that value. For logs, see [`log`].
//!
//! # Design
//!
//! Clients report from many threads, so the runner holds events back for 200 ms and sorts them. It passes an event that
//! arrives later than that out of order. That is safe, because a client reports an operation before it sends it. These
//! checks only end a drill early: the verdict is still that of the record.
//!
//! Registers have a search of their own here. With ten operations in flight, the general
//! [search](super::objects::search()) takes eight times as long, although it knows all results in advance.

mod flights;
mod kinds;
mod log;
mod register;
mod space;
mod state;
#[cfg(test)]
mod tests;
mod text;

use std::collections::HashMap;

use foldhash::fast::FixedState;
use log::LogState;
use register::{Flight, Halt, Limit, Register, Request, Response};
use state::Value;

use super::Code;
use firedrill_record::history::{Call, Key, Message, Outcome, Process, Reply, Time};

/// An event that is impossible in a correct system.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// The time at which the violation was detected.
    pub at: Time,
    /// The operation whose return revealed it.
    pub operation: u64,
    /// The object.
    pub key: Key,
    /// The kind of the violation.
    pub code: Code,
    /// A description of the violation.
    pub words: String,
}

/// An object that could not be judged completely.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Undecided {
    /// The time since which it is undecided. Everything before is correct.
    pub at: Time,
    /// The operation at whose call or return the check gave up.
    pub operation: u64,
    /// The object.
    pub key: Key,
    /// The reason.
    pub words: &'static str,
}

/// Resource limits, and assumptions about the workload.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// The maximum number of states for one register, at 150 bytes or more each.
    pub states: usize,
    /// The maximum number of states for all registers.
    pub all_states: usize,
    /// The maximum number of states visited for one return.
    pub steps: u64,
    /// The initial value of each register. A read that finds nothing then counts as unanswered. `None`: registers
    /// are unset at first, and a read may find that.
    pub initial: Option<i64>,
    /// Whether each value is set only once in a register. This saves memory. If the assumption is wrong, a register
    /// may become undecided that would otherwise be judged.
    pub set_once: bool,
}

/// If more old unknown writes than this are unused, the search does not try other unknown writes in their place.
const SPARE: usize = 16;

/// Number of returns between two cleanups of the unknown operations.
const CLEANUP_INTERVAL: u32 = 8;

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            states: 1 << 16,
            all_states: 1 << 20,
            steps: 200_000,
            initial: None,
            set_once: true,
        }
    }
}

/// An operation in flight.
#[derive(Debug)]
enum InFlight {
    Register(Key, Flight),
    Append(Key, Message),
    /// The offset at which the read starts, and the end of the acknowledged part of the log when it began.
    ReadLog(Key, u64, u64),
}

/// Checks all registers and logs of a drill while it runs.
#[derive(Debug)]
pub struct Streaming {
    limits: register::Limits,
    /// The initial value of each register.
    first: Value,
    all_states: usize,
    /// `None` after the check has stopped judging the object.
    registers: HashMap<Key, Option<Register>, FixedState>,
    logs: HashMap<Key, Option<LogState>, FixedState>,
    in_flight: HashMap<u64, InFlight, FixedState>,
    /// The number of states kept for all registers.
    kept: usize,
    undecided: Vec<Undecided>,
}

impl Default for Streaming {
    fn default() -> Streaming {
        Streaming::within(Limits::default())
    }
}

impl Streaming {
    /// Starts with an empty history.
    pub fn within(limits: Limits) -> Streaming {
        Streaming {
            limits: register::Limits {
                states: limits.states,
                steps: limits.steps,
                once: limits.set_once,
                spare: SPARE,
                cleanup: CLEANUP_INTERVAL,
            },
            first: limits.initial.map_or(Value::Unset, Value::Is),
            all_states: limits.all_states,
            registers: HashMap::default(),
            logs: HashMap::default(),
            in_flight: HashMap::default(),
            kept: 0,
            undecided: vec![],
        }
    }

    /// Handles the call of an operation. The process does not matter.
    pub fn invoked(&mut self, id: u64, _process: Process, at: Time, call: &Call) {
        let flight = match *call {
            Call::Read { key } => self.call(id, at, key, Request::Read),
            Call::Write { key, value } => self.call(id, at, key, Request::Write(value)),
            Call::Cas { key, from, to } => self.call(id, at, key, Request::Cas(from, to)),
            Call::Append { key, message } => self.log(key).map(|log| {
                log.send(message);
                InFlight::Append(key, message)
            }),
            Call::ReadLog { key, from } => {
                self.log(key).map(|log| InFlight::ReadLog(key, from, log.acknowledged()))
            }
            _ => None,
        };
        if let Some(flight) = flight {
            self.in_flight.insert(id, flight);
        }
    }

    /// Handles the return of an operation.
    pub fn returned(&mut self, id: u64, at: Time, outcome: &Outcome) -> Option<Violation> {
        let (key, code, description) = match self.in_flight.remove(&id)? {
            InFlight::Register(key, flight) => {
                let code = self.complete(id, at, key, flight, outcome)?;
                (key, code, text::register(key))
            }
            InFlight::Append(key, message) => {
                let log = self.logs.get_mut(&key)?.as_mut()?;
                let violation = match outcome {
                    Outcome::Ok(Reply::Offset(at)) => log.acknowledge(message, *at),
                    Outcome::Fail(_) => log.failed(message),
                    _ => None,
                };
                self.log_violation(key, violation?)
            }
            InFlight::ReadLog(key, from, acknowledged) => {
                let log = self.logs.get_mut(&key)?.as_mut()?;
                let Outcome::Ok(Reply::Messages(messages)) = outcome else { return None };
                let violation = log.read(from, messages, acknowledged);
                self.log_violation(key, violation?)
            }
        };
        Some(Violation { at, operation: id, key, code, words: description })
    }

    /// The objects that could not be judged, in order of time.
    pub fn undecided(&self) -> &[Undecided] {
        &self.undecided
    }

    fn log(&mut self, key: Key) -> Option<&mut LogState> {
        self.logs.entry(key).or_insert_with(|| Some(LogState::default())).as_mut()
    }

    /// Describes a violation of a log, and stops judging it.
    fn log_violation(&mut self, key: Key, violation: log::LogViolation) -> (Key, Code, String) {
        self.logs.insert(key, None);
        (key, violation.code(), text::log(key, violation))
    }

    fn call(&mut self, id: u64, at: Time, key: Key, request: Request) -> Option<InFlight> {
        let first = self.first;
        let limits = self.limits;
        let register = self.registers.entry(key);
        let register = register.or_insert_with(|| Some(Register::new(first, limits))).as_mut()?;
        let before = register.kept();
        let called = register.call(request);
        self.kept = (self.kept + register.kept()).saturating_sub(before);
        match called {
            Ok(flight) => Some(InFlight::Register(key, flight)),
            Err(halt) => {
                self.halt(id, at, key, halt);
                None
            }
        }
    }

    /// Handles the return of an operation on a register. Returns the code of the violation, if there is one.
    fn complete(
        &mut self,
        id: u64,
        at: Time,
        key: Key,
        flight: Flight,
        outcome: &Outcome,
    ) -> Option<Code> {
        let found = |value| (value != Value::Unset || self.first == Value::Unset).then_some(value);
        let response = match outcome {
            Outcome::Fail(_) => Response::Failed,
            Outcome::Unknown(_) => Response::Unknown,
            Outcome::Ok(Reply::Value(value)) => {
                Response::Found(found(value.map_or(Value::Unset, Value::Is)))
            }
            Outcome::Ok(Reply::Swapped(false)) => Response::Missed,
            Outcome::Ok(_) => Response::Done,
        };
        let register = self.registers.get_mut(&key)?.as_mut()?;
        let before = register.kept();
        let result = register.complete(flight, response);
        self.kept = (self.kept + register.kept()).saturating_sub(before);
        let limit = self.kept > self.all_states;
        let limit = limit.then_some(Halt::GaveUp(Limit::AllStates));
        let halt = result.err().or(limit)?;
        self.halt(id, at, key, halt);
        (halt == Halt::Broken).then_some(Code::NotLinearizable)
    }

    /// Stops judging a register.
    fn halt(&mut self, id: u64, at: Time, key: Key, halt: Halt) {
        if let Some(Some(register)) = self.registers.insert(key, None) {
            self.kept = self.kept.saturating_sub(register.kept());
        }
        if let Halt::GaveUp(limit) = halt {
            self.undecided.push(Undecided { at, operation: id, key, words: limit.describe() });
        }
    }
}
