//! Objects of a drill's operations: registers, locks, queues, banks, counters, sets and logs.

use std::collections::{BTreeMap, VecDeque};

use firedrill_check::check::{self, Check, Linearizable, Spec, Total, Verdict};
use firedrill_check::history::{Call, Message, Operation, Outcome, Record, Reply, Stage, Time};

use crate::history::{End, Event, Rename, Rng, Subject};

type CallAndReply = (Call, Reply);

fn record(model: &str, history: &[Event<CallAndReply>]) -> Record {
    let one = |(id, e): (usize, &Event<CallAndReply>)| Operation {
        id: id as u64,
        process: e.client,
        node: None,
        intended: Time(e.from),
        invoked: Time(e.from),
        returned: e.returned().map(Time),
        stage: Stage::Load,
        call: e.call.0.clone(),
        outcome: match e.end {
            End::Ok => Outcome::Ok(e.call.1.clone()),
            End::Fail => Outcome::Fail("refused".into()),
            End::Unknown { .. } => Outcome::Unknown("timed out".into()),
        },
    };
    Record::of_operations(model, history.iter().enumerate().map(one).collect())
}

/// Runs the check of this name.
pub fn by_name(name: &str, history: &[Event<CallAndReply>]) -> Verdict {
    let spec = match name {
        "queue" => Spec::Queue(Default::default()),
        _ => serde_json::from_value(name.into()).unwrap(),
    };
    spec.check(&record(name, history)).verdict
}

fn key_of(rng: &mut Rng) -> u32 {
    rng.below(2) as u32
}

fn rename_key(key: Rename, from: u32) -> u32 {
    u32::try_from(key(i64::from(from))).unwrap()
}

fn found(reply: &Reply, value: Rename) -> Reply {
    match reply {
        Reply::Value(found) => Reply::Value(found.map(value)),
        Reply::Values(all) => Reply::Values(all.iter().map(|v| value(*v)).collect()),
        Reply::Messages(all) => {
            Reply::Messages(all.iter().map(|m| message(value(i64::from(m.sender)))).collect())
        }
        other => other.clone(),
    }
}

fn message(sender: i64) -> Message {
    Message { sender: u32::try_from(sender).unwrap(), sequence: 0 }
}

/// Renames the keys and values of a call and its reply.
fn renamed((call, reply): &CallAndReply, key: Rename, value: Rename) -> CallAndReply {
    let call = match *call {
        Call::Read { key: k } => Call::Read { key: rename_key(key, k) },
        Call::Write { key: k, value: v } => {
            Call::Write { key: rename_key(key, k), value: value(v) }
        }
        Call::Cas { key: k, from, to } => {
            Call::Cas { key: rename_key(key, k), from: value(from), to: value(to) }
        }
        Call::Insert { key: k, element } => {
            Call::Insert { key: rename_key(key, k), element: value(element) }
        }
        Call::Elements { key: k } => Call::Elements { key: rename_key(key, k) },
        Call::Enqueue { key: k, element } => {
            Call::Enqueue { key: rename_key(key, k), element: value(element) }
        }
        Call::Dequeue { key: k } => Call::Dequeue { key: rename_key(key, k) },
        Call::Append { key: k, message: m } => {
            Call::Append { key: rename_key(key, k), message: message(value(i64::from(m.sender))) }
        }
        Call::ReadLog { key: k, from } => Call::ReadLog { key: rename_key(key, k), from },
        Call::Add { key: k, delta } => Call::Add { key: rename_key(key, k), delta },
        Call::Total { key: k } => Call::Total { key: rename_key(key, k) },
        ref other => panic!("{other:?}"),
    };
    (call, found(reply, value))
}

/// A value that is never written.
const NEVER: i64 = 77_777;

fn corrupted((call, reply): &CallAndReply) -> Option<CallAndReply> {
    let reply = match (call, reply) {
        (Call::Read { .. } | Call::Dequeue { .. } | Call::Total { .. }, _) => {
            Reply::Value(Some(NEVER))
        }
        (_, Reply::Values(all)) => Reply::Values(all.iter().copied().chain([NEVER]).collect()),
        (_, Reply::Messages(all)) => {
            Reply::Messages(all.iter().copied().chain([message(NEVER)]).collect())
        }
        _ => return None,
    };
    Some((call.clone(), reply))
}

/// Registers with `values` different values. If each is written once, a fast algorithm decides, otherwise a search.
pub struct Registers {
    pub values: i64,
}

impl Subject for Registers {
    type Call = CallAndReply;
    type State = BTreeMap<u32, i64>;

    fn call(&self, rng: &mut Rng, state: &mut Self::State, n: i64) -> CallAndReply {
        let key = key_of(rng);
        let current = state.get(&key).copied();
        let value = n % self.values;
        match (rng.below(5), current) {
            (0 | 1, _) => (Call::Read { key }, Reply::Value(current)),
            (2, Some(from)) => {
                state.insert(key, value);
                (Call::Cas { key, from, to: value }, Reply::Swapped(true))
            }
            (3, _) => (Call::Cas { key, from: NEVER + 1, to: value }, Reply::Swapped(false)),
            _ => {
                state.insert(key, value);
                (Call::Write { key, value }, Reply::Done)
            }
        }
    }
    /// Reads values that were overwritten.
    fn invalid_sequences(&self) -> Vec<Vec<(CallAndReply, End)>> {
        let key = 40;
        let write = |value| ((Call::Write { key, value }, Reply::Done), End::Ok);
        let read = |found| ((Call::Read { key }, Reply::Value(found)), End::Ok);
        vec![
            vec![write(900_001), read(None)],
            vec![write(900_001), write(900_002), read(Some(900_001))],
        ]
    }
    fn judge(&self, history: &[Event<CallAndReply>]) -> Verdict {
        Linearizable::default().check(&record("register", history)).verdict
    }
    fn reads(&self, call: &CallAndReply) -> bool {
        call.0.is_read() || call.1 == Reply::Swapped(false)
    }
    fn corrupted(&self, call: &CallAndReply) -> Option<CallAndReply> {
        corrupted(call)
    }
    fn renamed(&self, call: &CallAndReply, key: Rename, value: Rename) -> Option<CallAndReply> {
        Some(renamed(call, key, value))
    }
}

/// A lock: a register that holds 0 or 1.
pub struct Lock;

impl Subject for Lock {
    type Call = CallAndReply;
    type State = BTreeMap<u32, bool>;

    fn call(&self, rng: &mut Rng, state: &mut Self::State, _: i64) -> CallAndReply {
        let key = key_of(rng);
        let held = state.entry(key).or_default();
        let (from, to) = (i64::from(*held), i64::from(!*held));
        *held = !*held;
        (Call::Cas { key, from, to }, Reply::Swapped(true))
    }
    fn judge(&self, history: &[Event<CallAndReply>]) -> Verdict {
        let check = Linearizable { initial: Some(0), ..Linearizable::default() };
        check.check(&record("register", history)).verdict
    }
    fn reads(&self, _: &CallAndReply) -> bool {
        false
    }
    /// Expects a value that the lock never had.
    fn corrupted(&self, (call, reply): &CallAndReply) -> Option<CallAndReply> {
        let Call::Cas { key, .. } = *call else { return None };
        Some((Call::Cas { key, from: NEVER, to: 1 }, reply.clone()))
    }
    fn renamed(&self, call: &CallAndReply, key: Rename, _: Rename) -> Option<CallAndReply> {
        // The value 0 means that the lock is free, so values cannot be renamed.
        Some(renamed(call, key, &|same| same))
    }
}

type Queues = BTreeMap<u32, VecDeque<i64>>;

fn queue_call(rng: &mut Rng, state: &mut Queues, n: i64) -> CallAndReply {
    let key = key_of(rng);
    let current = state.entry(key).or_default();
    if rng.one_in(2) {
        current.push_back(n);
        return (Call::Enqueue { key, element: n }, Reply::Done);
    }
    (Call::Dequeue { key }, Reply::Value(current.pop_front()))
}

/// A linearizable first-in-first-out queue.
pub struct Fifo;

impl Subject for Fifo {
    type Call = CallAndReply;
    type State = Queues;

    fn call(&self, rng: &mut Rng, state: &mut Queues, n: i64) -> CallAndReply {
        queue_call(rng, state, n)
    }
    /// Dequeues elements in the wrong order or twice, or finds the queue empty although it is not.
    fn invalid_sequences(&self) -> Vec<Vec<(CallAndReply, End)>> {
        let key = 40;
        let put = |element| ((Call::Enqueue { key, element }, Reply::Done), End::Ok);
        let take = |found| ((Call::Dequeue { key }, Reply::Value(found)), End::Ok);
        vec![
            vec![put(900_001), put(900_002), take(Some(900_002)), take(Some(900_001))],
            vec![put(900_001), take(Some(900_001)), take(Some(900_001))],
            vec![put(900_001), take(None), take(Some(900_001))],
        ]
    }
    fn judge(&self, history: &[Event<CallAndReply>]) -> Verdict {
        check::Fifo::default().check(&record("queue", history)).verdict
    }
    fn reads(&self, call: &CallAndReply) -> bool {
        call.1 == Reply::Value(None)
    }
    fn is_read_only(&self, _: &CallAndReply) -> bool {
        false
    }
    fn corrupted(&self, call: &CallAndReply) -> Option<CallAndReply> {
        corrupted(call)
    }
    fn renamed(&self, call: &CallAndReply, key: Rename, value: Rename) -> Option<CallAndReply> {
        Some(renamed(call, key, value))
    }
}

/// A queue as in a drill, which is drained at the end.
pub struct Queue;

impl Subject for Queue {
    type Call = CallAndReply;
    type State = Queues;

    fn call(&self, rng: &mut Rng, state: &mut Queues, n: i64) -> CallAndReply {
        queue_call(rng, state, n)
    }
    fn last(&self, state: &mut Queues) -> Vec<CallAndReply> {
        let one = |key, found| (Call::Dequeue { key }, Reply::Value(found));
        let drained = |(key, current): (&u32, &mut VecDeque<i64>)| {
            current
                .drain(..)
                .map(Some)
                .chain([None])
                .map(|found| one(*key, found))
                .collect::<Vec<_>>()
        };
        state.iter_mut().flat_map(drained).collect()
    }
    fn judge(&self, history: &[Event<CallAndReply>]) -> Verdict {
        by_name("queue", history)
    }
    fn reads(&self, call: &CallAndReply) -> bool {
        call.1 == Reply::Value(None)
    }
    fn is_read_only(&self, _: &CallAndReply) -> bool {
        false
    }
    fn corrupted(&self, call: &CallAndReply) -> Option<CallAndReply> {
        corrupted(call)
    }
    fn renamed(&self, call: &CallAndReply, key: Rename, value: Rename) -> Option<CallAndReply> {
        Some(renamed(call, key, value))
    }
}

/// A bank with three accounts.
pub struct Bank;

/// The change of each account's balance.
#[derive(Default, Clone)]
pub struct Accounts([i64; 3]);

impl Subject for Bank {
    type Call = CallAndReply;
    type State = Accounts;

    fn call(&self, rng: &mut Rng, state: &mut Accounts, _: i64) -> CallAndReply {
        let (from, to) = (rng.index(3), rng.index(3));
        let amount = 1 + rng.below(3) as i64;
        if rng.one_in(2) {
            state.0[from] -= amount;
            state.0[to] += amount;
            return (Call::Transfer { from: from as u32, to: to as u32, amount }, Reply::Done);
        }
        let balances = Box::new((0..).zip(state.0.map(|gained| 100 + gained)).collect());
        (Call::Balances, Reply::Balances(balances))
    }
    fn last(&self, state: &mut Accounts) -> Vec<CallAndReply> {
        let balances = Box::new((0..).zip(state.0.map(|gained| 100 + gained)).collect());
        vec![(Call::Balances, Reply::Balances(balances))]
    }
    fn judge(&self, history: &[Event<CallAndReply>]) -> Verdict {
        let bank = check::Bank { total: Total::Known(300), overdrafts: false };
        bank.check(&record("bank", history)).verdict
    }
    fn reads(&self, call: &CallAndReply) -> bool {
        call.0.is_read()
    }
    fn corrupted(&self, (call, reply): &CallAndReply) -> Option<CallAndReply> {
        let Reply::Balances(all) = reply else { return None };
        let mut all = all.clone();
        *all.values_mut().next()? += 1;
        Some((call.clone(), Reply::Balances(all)))
    }
    fn has_keys(&self) -> bool {
        false
    }
    /// The total is the same at any time, so swapped calls may remain valid.
    fn is_exact(&self) -> bool {
        false
    }
    fn renamed(
        &self,
        (call, reply): &CallAndReply,
        key: Rename,
        _: Rename,
    ) -> Option<CallAndReply> {
        let call = match *call {
            Call::Transfer { from, to, amount } => {
                Call::Transfer { from: rename_key(key, from), to: rename_key(key, to), amount }
            }
            ref other => other.clone(),
        };
        let reply = match reply {
            Reply::Balances(all) => {
                let all = all.iter().map(|(k, v)| (rename_key(key, *k), *v));
                Reply::Balances(Box::new(all.collect()))
            }
            other => other.clone(),
        };
        Some((call, reply))
    }
}

/// Counters, checked by their bounds.
pub struct Counter;

impl Subject for Counter {
    type Call = CallAndReply;
    type State = BTreeMap<u32, i64>;

    fn call(&self, rng: &mut Rng, state: &mut Self::State, _: i64) -> CallAndReply {
        let key = key_of(rng);
        let current = state.entry(key).or_default();
        if rng.one_in(2) {
            return (Call::Total { key }, Reply::Value(Some(*current)));
        }
        let delta = rng.below(9) as i64 - 3;
        *current += delta;
        (Call::Add { key, delta }, Reply::Done)
    }
    fn judge(&self, history: &[Event<CallAndReply>]) -> Verdict {
        by_name("counter", history)
    }
    fn reads(&self, call: &CallAndReply) -> bool {
        call.0.is_read()
    }
    fn corrupted(&self, call: &CallAndReply) -> Option<CallAndReply> {
        corrupted(call)
    }
    fn renamed(&self, call: &CallAndReply, key: Rename, _: Rename) -> Option<CallAndReply> {
        // Summands cannot be renamed.
        Some(renamed(call, key, &|same| same))
    }
}

/// Sets without removals.
pub struct Set;

impl Subject for Set {
    type Call = CallAndReply;
    type State = BTreeMap<u32, Vec<i64>>;

    fn call(&self, rng: &mut Rng, state: &mut Self::State, n: i64) -> CallAndReply {
        let key = key_of(rng);
        let current = state.entry(key).or_default();
        if rng.one_in(2) {
            return (Call::Elements { key }, Reply::Values(current.clone()));
        }
        current.push(n);
        (Call::Insert { key, element: n }, Reply::Done)
    }
    fn last(&self, state: &mut Self::State) -> Vec<CallAndReply> {
        let read = |(key, current): (&u32, &Vec<i64>)| {
            (Call::Elements { key: *key }, Reply::Values(current.clone()))
        };
        state.iter().map(read).collect()
    }
    fn judge(&self, history: &[Event<CallAndReply>]) -> Verdict {
        by_name("set", history)
    }
    fn reads(&self, call: &CallAndReply) -> bool {
        call.0.is_read()
    }
    fn corrupted(&self, call: &CallAndReply) -> Option<CallAndReply> {
        corrupted(call)
    }
    fn renamed(&self, call: &CallAndReply, key: Rename, value: Rename) -> Option<CallAndReply> {
        Some(renamed(call, key, value))
    }
}

/// Logs of messages, each from its own sender.
pub struct Log;

impl Subject for Log {
    type Call = CallAndReply;
    type State = BTreeMap<u32, Vec<Message>>;

    fn call(&self, rng: &mut Rng, state: &mut Self::State, n: i64) -> CallAndReply {
        let key = key_of(rng);
        let current = state.entry(key).or_default();
        if rng.one_in(2) {
            return (Call::ReadLog { key, from: 0 }, Reply::Messages(current.as_slice().into()));
        }
        current.push(message(n));
        (Call::Append { key, message: message(n) }, Reply::Offset(current.len() as u64 - 1))
    }
    fn last(&self, state: &mut Self::State) -> Vec<CallAndReply> {
        let read = |(key, current): (&u32, &Vec<Message>)| {
            (Call::ReadLog { key: *key, from: 0 }, Reply::Messages(current.as_slice().into()))
        };
        state.iter().map(read).collect()
    }
    fn judge(&self, history: &[Event<CallAndReply>]) -> Verdict {
        by_name("log", history)
    }
    fn reads(&self, call: &CallAndReply) -> bool {
        call.0.is_read()
    }
    fn corrupted(&self, call: &CallAndReply) -> Option<CallAndReply> {
        corrupted(call)
    }
    fn renamed(&self, call: &CallAndReply, key: Rename, value: Rename) -> Option<CallAndReply> {
        Some(renamed(call, key, value))
    }
}
