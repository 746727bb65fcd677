//! Generates histories of objects whose clients call without a pause, for firedrill and for Porcupine.

use std::collections::{BTreeSet, VecDeque};
use std::fmt::Write;

use firedrill::check::objects::models::*;
use firedrill::check::objects::recorded::History;
use firedrill::check::objects::{Kind, Op};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

/// The time between the instants at which two operations take effect.
const STEP: u64 = 1000;

/// Chooses the times of operations, and writes the operations for Porcupine.
pub struct Generator {
    rng: ChaCha8Rng,
    operations: u64,
    clients: u64,
    /// One line of JSON for each operation.
    pub lines: String,
}

impl Generator {
    pub fn new(rng: ChaCha8Rng, operations: u64, clients: u64) -> Generator {
        Generator { rng, operations, clients, lines: String::new() }
    }

    /// A linearizable history.
    pub fn history(&mut self, kind: Kind) -> History {
        match kind {
            Kind::Stack => History::Stack(self.container(kind)),
            Kind::Queue => History::Queue(self.container(kind)),
            Kind::Priority => History::Priority(Priority::default(), self.container(kind)),
            Kind::Set => History::Set(self.set()),
            Kind::Counter => History::Counter(Counter::default(), self.counter()),
            Kind::Semaphore => History::Semaphore(Semaphore::default(), self.semaphore()),
            Kind::Mutex => History::Mutex(self.lock()),
            Kind::Rmw => History::Rmw(Rmw::default(), self.rmw()),
            Kind::Registers => History::Registers(Registers { initial: Some(0) }, self.registers()),
            Kind::Store => History::Store(self.text()),
            Kind::Log => History::Log(self.log()),
        }
    }

    /// The events of a key-value store with ten keys, in the format and with the mix of Porcupine's own test data. If
    /// it `is_broken`, a read at a random place has only the first of at least 20 values.
    pub fn store(&mut self, mut is_broken: bool) -> String {
        let broken_from = self.rng.random_range(0..self.operations * 9 / 10);
        let mut texts = vec![String::new(); 10];
        let ops = self.generate(|rng, number| {
            let key = rng.random_range(0..texts.len());
            let (name, value) = match next_text_call(rng, number, &mut texts[key]) {
                TextCall::Put(value) => ("put", value),
                TextCall::Append(value) => ("append", value),
                TextCall::Get(text) if is_broken && number >= broken_from as i64 => {
                    let starts: Vec<_> = text.match_indices('x').map(|(at, _)| at).collect();
                    is_broken = starts.len() < 20;
                    ("get", if is_broken { text } else { text[..starts[1]].into() })
                }
                TextCall::Get(text) => ("get", text),
            };
            ((name, key, value), Value::Null)
        });
        let mut events = vec![];
        for (process, op) in (0..self.clients).cycle().zip(ops) {
            let (name, key, value) = op.call;
            let argument = if name == "get" { "nil".into() } else { format!("{value:?}") };
            let event = |kind: &str, value: &str| {
                let call = format!(":f :{name}, :key \"{key}\", :value {value}");
                format!("{{:process {process}, :type :{kind}, {call}}}\n")
            };
            events.push((op.invoked, event("invoke", &argument)));
            events.push((op.returned.unwrap(), event("ok", &format!("{value:?}"))));
        }
        events.sort_by_key(|(time, _)| *time);
        events.into_iter().map(|(_, line)| line).collect()
    }

    /// `next` returns the call with this number, and its fields for Porcupine. The calls take effect in this order.
    fn generate<C>(
        &mut self,
        mut next: impl FnMut(&mut ChaCha8Rng, i64) -> (C, Value),
    ) -> Vec<Op<C>> {
        let mut free_at = vec![0; self.clients as usize];
        let mut ops = vec![];
        for number in 0..self.operations {
            let client = (number % self.clients) as usize;
            let invoked = free_at[client];
            let returned = (number + 1) * STEP + self.rng.random_range(0..self.clients * STEP - 1);
            free_at[client] = returned + 1;
            let (call, mut line) = next(&mut self.rng, number as i64);
            line["c"] = client.into();
            line["t0"] = invoked.into();
            line["t1"] = returned.into();
            writeln!(self.lines, "{line}").unwrap();
            ops.push(Op { call, invoked, returned: Some(returned) });
        }
        ops
    }

    fn container(&mut self, kind: Kind) -> Vec<Op<ContainerCall>> {
        let [put, take] = match kind {
            Kind::Stack => ["push", "pop"],
            Kind::Queue => ["enq", "deq"],
            _ => ["insert", "poll"],
        };
        let mut held = VecDeque::new();
        self.generate(|rng, number| {
            if rng.random_bool(0.5) {
                let value = rng.random_range(0..1000) * 1_000_000 + number;
                held.push_back(value);
                if kind == Kind::Priority {
                    held.make_contiguous().sort_unstable();
                }
                return (ContainerCall::Put(value), json!({"f": put, "v": value}));
            }
            let value = if kind == Kind::Queue { held.pop_front() } else { held.pop_back() };
            let found = value.map_or(Found::Nothing, Found::Value);
            (ContainerCall::Take(found), json!({"f": take, "v": value}))
        })
    }

    fn set(&mut self) -> Vec<Op<SetCall>> {
        let mut held = BTreeSet::new();
        self.generate(|rng, _| {
            let element = rng.random_range(0..10);
            let was_in = held.contains(&element);
            let (call, is_in) = match rng.random_range(0..3) {
                0 => (SetCall::Add(element, Some(held.insert(element))), true),
                1 => (SetCall::Remove(element, Some(held.remove(&element))), false),
                _ => (SetCall::Contains(element, was_in), was_in),
            };
            (call, json!({"f": "rmw", "k": element, "v": u8::from(was_in), "v2": u8::from(is_in)}))
        })
    }

    fn counter(&mut self) -> Vec<Op<CounterCall>> {
        let mut sum = 0;
        self.generate(|rng, _| {
            if rng.random_bool(0.5) {
                return (CounterCall::Read(sum), json!({"f": "sum", "v": sum}));
            }
            let amount = rng.random_range(1..5);
            sum += amount;
            (CounterCall::Add(amount), json!({"f": "add", "v": amount}))
        })
    }

    fn semaphore(&mut self) -> Vec<Op<SemaphoreCall>> {
        let mut permits = 0;
        self.generate(|rng, _| {
            if rng.random_bool(0.5) {
                permits += 1;
                return (SemaphoreCall::Up, json!({"f": "add", "v": 1}));
            }
            if permits == 0 {
                return (SemaphoreCall::Down(Some(false)), json!({"f": "sum", "v": 0}));
            }
            permits -= 1;
            (SemaphoreCall::Down(Some(true)), json!({"f": "add", "v": -1}))
        })
    }

    fn lock(&mut self) -> Vec<Op<MutexCall>> {
        let mut is_held = false;
        self.generate(|rng, _| {
            let was_held = is_held;
            is_held = !was_held || rng.random_bool(0.5);
            let call = match (was_held, is_held) {
                (false, _) => MutexCall::Acquire,
                (true, true) => MutexCall::Refused,
                (true, false) => MutexCall::Release,
            };
            (call, json!({"f": "rmw", "v": u8::from(was_held), "v2": u8::from(is_held)}))
        })
    }

    fn rmw(&mut self) -> Vec<Op<RmwCall>> {
        let mut held = 0;
        self.generate(|rng, _| {
            let found = std::mem::replace(&mut held, rng.random_range(0..5));
            (RmwCall::ReadModifyWrite(found, held), json!({"f": "rmw", "v": found, "v2": held}))
        })
    }

    /// Each operation writes or reads two neighbours among ten registers.
    fn registers(&mut self) -> Vec<Op<Vec<Access>>> {
        let mut held = [0; 10];
        self.generate(|rng, number| {
            let first = rng.random_range(0..held.len() - 1);
            let is_write = rng.random_bool(0.5);
            if is_write {
                held[first..first + 2].fill(number + 1);
            }
            let access = if is_write { Access::Write } else { Access::Read };
            let call = [first, first + 1].map(|key| access(key as i64, Some(held[key])));
            let name = if is_write { "store" } else { "load" };
            (call.into(), json!({"f": name, "v": first, "all": held[first..first + 2]}))
        })
    }

    fn text(&mut self) -> Vec<Op<TextCall>> {
        let mut held = String::new();
        self.generate(|rng, number| {
            let call = next_text_call(rng, number, &mut held);
            let (name, text) = match &call {
                TextCall::Get(text) => ("get", text),
                TextCall::Put(text) => ("put", text),
                TextCall::Append(text) => ("append", text),
            };
            let line = json!({"f": name, "text": **text});
            (call, line)
        })
    }

    /// Each append learns its offset, and each read gets the last ten values.
    fn log(&mut self) -> Vec<Op<LogCall>> {
        let mut held = vec![];
        self.generate(|rng, number| {
            if rng.random_bool(0.5) {
                held.push(number);
                let offset = held.len() - 1;
                let line = json!({"f": "publish", "v": number, "v2": offset});
                return (LogCall::Append(number, Some(offset)), line);
            }
            let from = held.len().saturating_sub(10);
            let line = json!({"f": "fetch", "v": from, "all": held[from..]});
            (LogCall::From(from, held[from..].to_vec()), line)
        })
    }
}

/// Half of the calls append, and a twentieth put.
fn next_text_call(rng: &mut ChaCha8Rng, number: i64, held: &mut String) -> TextCall {
    let value = format!("x {number} y");
    match rng.random_range(0..20) {
        0 => {
            held.clone_from(&value);
            TextCall::Put(value.into())
        }
        1..=10 => {
            held.push_str(&value);
            TextCall::Append(value.into())
        }
        _ => TextCall::Get(held.as_str().into()),
    }
}
