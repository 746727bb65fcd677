//! Generates histories of a correct register: each operation takes effect at a random instant between its call and its
//! return. In a broken history, a read near the end returns a value that was overwritten long before, or that no
//! client wrote.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use firedrill_record::history::{Call, Operation, Outcome, Process, Reply, Stage, Time};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

#[derive(Clone, Copy)]
pub struct Kind {
    pub operations: usize,
    pub clients: u32,
    pub keys: u32,
    /// If true, each value is written once, without compare-and-set. Otherwise clients use only five values, and also
    /// compare-and-set.
    pub unique: bool,
    /// The mean pause of a client between two operations, in microseconds. An operation takes about a millisecond.
    pub pause: f64,
    pub unknown: f64,
    pub broken: bool,
}

/// High contention: ten clients with short pauses, on one key.
pub const fn high(operations: usize, unique: bool) -> Kind {
    Kind { operations, clients: 10, keys: 1, unique, pause: 20.0, unknown: 0.0, broken: false }
}

/// Low contention: five clients with long pauses, on one key.
pub const fn low(operations: usize, unique: bool) -> Kind {
    Kind { clients: 5, pause: 9000.0, ..high(operations, unique) }
}

enum Event {
    Invoke,
    Effect(usize),
    Return(usize),
}

/// A scheduled event: time, tie-breaker, process, operation, kind of event.
type Scheduled = (u64, u64, Process, usize, u8);

pub struct History {
    rng: ChaCha8Rng,
    next: BinaryHeap<Reverse<Scheduled>>,
    count: u64,
    operations: Vec<Operation>,
    /// The current value of each register.
    held: Vec<Option<i64>>,
    found: Vec<Option<i64>>,
}

impl History {
    fn at(&mut self, time: u64, process: Process, event: Event) {
        self.count += 1;
        let (place, what) = match event {
            Event::Invoke => (0, 0),
            Event::Effect(place) => (place, 1),
            Event::Return(place) => (place, 2),
        };
        self.next.push(Reverse((time, self.count, process, place, what)));
    }

    fn pause(&mut self, kind: &Kind) -> u64 {
        let share: f64 = self.rng.random_range(f64::EPSILON..1.0);
        (-share.ln() * kind.pause * 1000.0) as u64
    }

    pub fn generate(kind: &Kind) -> Vec<Operation> {
        let mut history = History {
            rng: ChaCha8Rng::seed_from_u64(42),
            next: BinaryHeap::new(),
            count: 0,
            operations: Vec::with_capacity(kind.operations),
            held: vec![None; kind.keys as usize],
            found: Vec::with_capacity(kind.operations),
        };
        let mut fresh = kind.clients;
        for process in 0..kind.clients {
            let pause = history.pause(kind);
            history.at(pause, process, Event::Invoke);
        }
        while let Some(Reverse((now, _, process, place, what))) = history.next.pop() {
            match what {
                0 if history.operations.len() < kind.operations => {
                    let unknown = history.rng.random_bool(kind.unknown);
                    history.invoke(kind, now, process, unknown);
                    if unknown {
                        // After an unknown outcome, the client continues with a new process ID.
                        let pause = history.pause(kind);
                        history.at(now + 5_000_000 + pause, fresh, Event::Invoke);
                        fresh += 1;
                    }
                }
                1 => history.effect(place),
                2 => {
                    history.returns(place, now);
                    let pause = history.pause(kind);
                    history.at(now + pause, process, Event::Invoke);
                }
                _ => {}
            }
        }
        if kind.broken {
            history.breaks();
        }
        history.operations
    }

    fn invoke(&mut self, kind: &Kind, now: u64, process: Process, unknown: bool) {
        let place = self.operations.len();
        let key = self.rng.random_range(0..kind.keys);
        let value = if kind.unique { place as i64 } else { self.rng.random_range(0..5) };
        let call = match self.rng.random_range(0..if kind.unique { 2 } else { 3 }) {
            0 => Call::Read { key },
            1 => Call::Write { key, value },
            _ => Call::Cas { key, from: value, to: self.rng.random_range(0..5) },
        };
        self.operations.push(Operation {
            id: place as u64,
            process,
            node: None,
            intended: Time(now),
            invoked: Time(now),
            returned: None,
            stage: Stage::Load,
            call,
            outcome: Outcome::Unknown("no answer".into()),
        });
        self.found.push(None);
        let long = self.rng.random_range(400_000..2_000_000);
        let effect = now + self.rng.random_range(0..long);
        // Half of the operations with an unknown outcome never take effect.
        if !unknown || self.rng.random_bool(0.5) {
            self.at(effect, process, Event::Effect(place));
        }
        if !unknown {
            self.at(now + long, process, Event::Return(place));
        }
    }

    fn effect(&mut self, place: usize) {
        let held = |key: u32| key as usize;
        match self.operations[place].call {
            Call::Read { key } => self.found[place] = self.held[held(key)],
            Call::Write { key, value } => self.held[held(key)] = Some(value),
            Call::Cas { key, from, to } => {
                self.found[place] = self.held[held(key)];
                if self.held[held(key)] == Some(from) {
                    self.held[held(key)] = Some(to);
                }
            }
            _ => {}
        }
    }

    fn returns(&mut self, place: usize, now: u64) {
        let found = self.found[place];
        let operation = &mut self.operations[place];
        operation.returned = Some(Time(now));
        operation.outcome = Outcome::Ok(match operation.call {
            Call::Read { .. } => Reply::Value(found),
            Call::Cas { from, .. } => Reply::Swapped(found == Some(from)),
            _ => Reply::Done,
        });
    }

    /// Changes the result of a read near the end.
    fn breaks(&mut self) {
        let from = self.operations.len() * 95 / 100;
        let read =
            |operation: &&mut Operation| matches!(operation.outcome, Outcome::Ok(Reply::Value(_)));
        let old = self.operations[from / 2..].iter().find_map(|o| match o.call {
            Call::Write { value, .. } if o.outcome.is_ok() => Some(value),
            _ => None,
        });
        // With only five values, an old value may be current again, so the read returns one that is never written.
        let unique = self.operations.iter().all(|o| !matches!(o.call, Call::Cas { .. }));
        if let Some(operation) = self.operations[from..].iter_mut().find(read) {
            operation.outcome = Outcome::Ok(Reply::Value(if unique { old } else { Some(7) }));
        }
    }
}
