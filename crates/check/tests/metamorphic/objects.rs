//! Objects that the general search and its monitors check.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use firedrill_check::check::objects::models::{
    self, Access, ContainerCall, CounterCall, Found, SetCall, TextCall,
};
use firedrill_check::check::objects::recorded::History;
use firedrill_check::check::objects::{Answer, Op};
use firedrill_check::check::{Budget, Verdict};

use crate::history::{End, Event, Rename, Rng, Subject};

const STEPS: u64 = 1_000_000;

/// A value that is never written.
const NEVER: i64 = 77_777;

/// Converts events to operations and skips failed ones. `unknown` reduces a call of unknown outcome to its known
/// part; `None` skips the call.
fn ops<C: Clone>(history: &[Event<C>], unknown: impl Fn(&C) -> Option<C>) -> Vec<Op<C>> {
    let one = |e: &Event<C>| {
        let call = match e.end {
            End::Ok => Some(e.call.clone()),
            End::Fail => None,
            End::Unknown { .. } => unknown(&e.call),
        };
        Some(Op { call: call?, invoked: e.from, returned: e.returned() })
    };
    history.iter().filter_map(one).collect()
}

fn verdict(history: History) -> Verdict {
    match history.judge(&mut Budget::of_steps(STEPS)) {
        Answer::Yes => Verdict::Pass,
        Answer::No(_) => Verdict::Fail,
        Answer::GaveUp(_) | Answer::Unproven(_) => Verdict::Inconclusive,
    }
}

fn found(value: Option<i64>) -> Found {
    value.map_or(Found::Nothing, Found::Value)
}

fn container_ops(history: &[Event<ContainerCall>]) -> Vec<Op<ContainerCall>> {
    ops(history, |call| match call {
        ContainerCall::Put(value) => Some(ContainerCall::Put(*value)),
        ContainerCall::Take(_) => Some(ContainerCall::Take(Found::Unknown)),
        ContainerCall::Peek(_) => None,
    })
}

fn container_reads(call: &ContainerCall) -> bool {
    matches!(call, ContainerCall::Peek(_) | ContainerCall::Take(Found::Nothing))
}

fn container_corrupted(call: &ContainerCall) -> Option<ContainerCall> {
    match call {
        ContainerCall::Put(_) => None,
        ContainerCall::Take(_) => Some(ContainerCall::Take(Found::Value(NEVER))),
        ContainerCall::Peek(_) => Some(ContainerCall::Peek(Found::Value(NEVER))),
    }
}

fn container_renamed(call: &ContainerCall, value: Rename) -> Option<ContainerCall> {
    let rename = |found: &Found| match found {
        Found::Value(v) => Found::Value(value(*v)),
        other => *other,
    };
    Some(match call {
        ContainerCall::Put(v) => ContainerCall::Put(value(*v)),
        ContainerCall::Take(found) => ContainerCall::Take(rename(found)),
        ContainerCall::Peek(found) => ContainerCall::Peek(rename(found)),
    })
}

/// A stack: last in, first out.
pub struct Stack;

impl Subject for Stack {
    type Call = ContainerCall;
    type State = Vec<i64>;

    fn call(&self, rng: &mut Rng, state: &mut Vec<i64>, n: i64) -> ContainerCall {
        match rng.below(5) {
            0 | 1 => {
                state.push(n);
                ContainerCall::Put(n)
            }
            2 | 3 => ContainerCall::Take(found(state.pop())),
            _ => ContainerCall::Peek(found(state.last().copied())),
        }
    }
    fn judge(&self, history: &[Event<ContainerCall>]) -> Verdict {
        verdict(History::Stack(container_ops(history)))
    }
    fn reads(&self, call: &ContainerCall) -> bool {
        container_reads(call)
    }
    fn is_read_only(&self, call: &ContainerCall) -> bool {
        matches!(call, ContainerCall::Peek(_))
    }
    fn corrupted(&self, call: &ContainerCall) -> Option<ContainerCall> {
        container_corrupted(call)
    }
    fn renamed(&self, call: &ContainerCall, _: Rename, value: Rename) -> Option<ContainerCall> {
        container_renamed(call, value)
    }
    fn has_keys(&self) -> bool {
        false
    }
}

/// A priority queue that returns the largest value first.
pub struct Priority;

impl Subject for Priority {
    type Call = ContainerCall;
    type State = BTreeSet<i64>;

    fn call(&self, rng: &mut Rng, state: &mut BTreeSet<i64>, n: i64) -> ContainerCall {
        match rng.below(5) {
            0 | 1 => {
                // Unique values in random order.
                let value = (n * 7919) % 100_003;
                state.insert(value);
                ContainerCall::Put(value)
            }
            2 | 3 => ContainerCall::Take(found(state.pop_last())),
            _ => ContainerCall::Peek(found(state.last().copied())),
        }
    }
    fn judge(&self, history: &[Event<ContainerCall>]) -> Verdict {
        let queue = models::Priority { smallest_first: false };
        verdict(History::Priority(queue, container_ops(history)))
    }
    fn reads(&self, call: &ContainerCall) -> bool {
        container_reads(call)
    }
    fn is_read_only(&self, call: &ContainerCall) -> bool {
        matches!(call, ContainerCall::Peek(_))
    }
    fn corrupted(&self, call: &ContainerCall) -> Option<ContainerCall> {
        container_corrupted(call)
    }
    fn renamed(&self, call: &ContainerCall, _: Rename, value: Rename) -> Option<ContainerCall> {
        container_renamed(call, value)
    }
    fn has_keys(&self) -> bool {
        false
    }
    fn is_ordered(&self) -> bool {
        true
    }
}

fn set_call(rng: &mut Rng, state: &mut BTreeSet<i64>, element: i64, kinds: u64) -> SetCall {
    match rng.below(kinds) {
        0 => SetCall::Add(element, Some(state.insert(element))),
        1 => SetCall::Contains(element, state.contains(&element)),
        _ => SetCall::Remove(element, Some(state.remove(&element))),
    }
}

/// A set with insertions, removals and membership tests. Elements are independent, so each counts as a key.
pub struct Set;

impl Subject for Set {
    type Call = SetCall;
    type State = BTreeSet<i64>;

    fn call(&self, rng: &mut Rng, state: &mut BTreeSet<i64>, _: i64) -> SetCall {
        let element = rng.below(3) as i64;
        set_call(rng, state, element, 3)
    }
    fn judge(&self, history: &[Event<SetCall>]) -> Verdict {
        verdict(History::Set(ops(history, |call| match call {
            SetCall::Add(element, _) => Some(SetCall::Add(*element, None)),
            SetCall::Remove(element, _) => Some(SetCall::Remove(*element, None)),
            SetCall::Contains(..) | SetCall::All(_) => None,
        })))
    }
    fn reads(&self, call: &SetCall) -> bool {
        matches!(
            call,
            SetCall::Contains(..) | SetCall::Add(_, Some(false)) | SetCall::Remove(_, Some(false))
        )
    }
    fn is_read_only(&self, call: &SetCall) -> bool {
        matches!(call, SetCall::Contains(..))
    }
    fn corrupted(&self, call: &SetCall) -> Option<SetCall> {
        matches!(call, SetCall::Contains(..)).then_some(SetCall::Contains(NEVER, true))
    }
    fn renamed(&self, call: &SetCall, key: Rename, _: Rename) -> Option<SetCall> {
        Some(match call {
            SetCall::Add(element, new) => SetCall::Add(key(*element), *new),
            SetCall::Remove(element, new) => SetCall::Remove(key(*element), *new),
            SetCall::Contains(element, is_in) => SetCall::Contains(key(*element), *is_in),
            SetCall::All(_) => return None,
        })
    }
}

/// A set with insertions and reads of all elements.
pub struct GrowingSet;

impl Subject for GrowingSet {
    type Call = SetCall;
    type State = BTreeSet<i64>;

    fn call(&self, rng: &mut Rng, state: &mut BTreeSet<i64>, n: i64) -> SetCall {
        if rng.one_in(2) {
            return SetCall::All(state.iter().copied().collect());
        }
        state.insert(n);
        SetCall::Add(n, None)
    }
    fn judge(&self, history: &[Event<SetCall>]) -> Verdict {
        verdict(History::Set(ops(history, |call| match call {
            SetCall::Add(element, _) => Some(SetCall::Add(*element, None)),
            _ => None,
        })))
    }
    fn reads(&self, call: &SetCall) -> bool {
        matches!(call, SetCall::All(_))
    }
    fn corrupted(&self, call: &SetCall) -> Option<SetCall> {
        match call {
            SetCall::All(all) => Some(SetCall::All(all.iter().copied().chain([NEVER]).collect())),
            _ => None,
        }
    }
    fn renamed(&self, call: &SetCall, _: Rename, value: Rename) -> Option<SetCall> {
        Some(match call {
            SetCall::Add(element, new) => SetCall::Add(value(*element), *new),
            SetCall::All(all) => {
                let mut all: Vec<i64> = all.iter().map(|v| value(*v)).collect();
                all.sort_unstable();
                SetCall::All(all)
            }
            _ => return None,
        })
    }
    fn has_keys(&self) -> bool {
        false
    }
}

/// A single counter.
pub struct Counter;

impl Subject for Counter {
    type Call = CounterCall;
    type State = i64;

    fn call(&self, rng: &mut Rng, state: &mut i64, _: i64) -> CounterCall {
        let by = rng.below(9) as i64 - 3;
        match rng.below(4) {
            0 | 1 => CounterCall::Read(*state),
            2 => {
                *state += by;
                CounterCall::Add(by)
            }
            _ => {
                *state += by;
                CounterCall::AddAndGet(by, *state)
            }
        }
    }
    fn judge(&self, history: &[Event<CounterCall>]) -> Verdict {
        let unknown = |call: &CounterCall| match call {
            CounterCall::Add(by) | CounterCall::AddAndGet(by, _) => Some(CounterCall::Add(*by)),
            CounterCall::Read(_) => None,
        };
        verdict(History::Counter(models::Counter::default(), ops(history, unknown)))
    }
    fn reads(&self, call: &CounterCall) -> bool {
        matches!(call, CounterCall::Read(_))
    }
    fn corrupted(&self, call: &CounterCall) -> Option<CounterCall> {
        match call {
            CounterCall::Read(_) => Some(CounterCall::Read(NEVER)),
            CounterCall::AddAndGet(by, _) => Some(CounterCall::AddAndGet(*by, NEVER)),
            CounterCall::Add(_) => None,
        }
    }
    fn renamed(&self, _: &CounterCall, _: Rename, _: Rename) -> Option<CounterCall> {
        None
    }
    fn has_keys(&self) -> bool {
        false
    }
}

/// Texts by key, with reads, writes and appends. Each word is appended once.
pub struct Store;

type Texts = BTreeMap<i64, Vec<i64>>;

/// A call on the text of a key. Words are numbers.
#[derive(Debug, Clone)]
pub enum TextOp {
    Get(Vec<i64>),
    Put(i64),
    Append(i64),
}

fn text(segments: &[i64]) -> Arc<str> {
    segments.iter().map(|segment| format!("{segment}.")).collect::<String>().into()
}

impl Subject for Store {
    type Call = (i64, TextOp);
    type State = Texts;

    fn call(&self, rng: &mut Rng, state: &mut Texts, n: i64) -> (i64, TextOp) {
        let key = rng.below(2) as i64;
        let values = state.entry(key).or_default();
        let call = match rng.below(5) {
            0 | 1 => TextOp::Get(values.clone()),
            2 => {
                *values = vec![n];
                TextOp::Put(n)
            }
            _ => {
                values.push(n);
                TextOp::Append(n)
            }
        };
        (key, call)
    }
    fn judge(&self, history: &[Event<(i64, TextOp)>]) -> Verdict {
        let text_ops = ops(history, |call| Some(call.clone()).filter(|call| !self.reads(call)));
        let mut texts: BTreeMap<i64, Vec<Op<TextCall>>> = BTreeMap::new();
        for op in text_ops {
            let call = match &op.call.1 {
                TextOp::Get(segments) => TextCall::Get(text(segments)),
                TextOp::Put(segment) => TextCall::Put(text(&[*segment])),
                TextOp::Append(segment) => TextCall::Append(text(&[*segment])),
            };
            let one = Op { call, invoked: op.invoked, returned: op.returned };
            texts.entry(op.call.0).or_default().push(one);
        }
        let verdicts = texts.into_values().map(|ops| verdict(History::Store(ops)));
        verdicts.max().unwrap_or(Verdict::Pass)
    }
    fn reads(&self, (_, call): &(i64, TextOp)) -> bool {
        matches!(call, TextOp::Get(_))
    }
    fn corrupted(&self, (key, call): &(i64, TextOp)) -> Option<(i64, TextOp)> {
        match call {
            TextOp::Get(segments) => {
                Some((*key, TextOp::Get(segments.iter().copied().chain([NEVER]).collect())))
            }
            _ => None,
        }
    }
    fn renamed(&self, call: &(i64, TextOp), key: Rename, value: Rename) -> Option<(i64, TextOp)> {
        let segments = match &call.1 {
            TextOp::Get(segments) => {
                TextOp::Get(segments.iter().map(|segment| value(*segment)).collect())
            }
            TextOp::Put(segment) => TextOp::Put(value(*segment)),
            TextOp::Append(segment) => TextOp::Append(value(*segment)),
        };
        Some((key(call.0), segments))
    }
}

/// Several registers. Each operation reads or writes some of them.
pub struct Registers;

impl Subject for Registers {
    type Call = Vec<Access>;
    type State = BTreeMap<i64, i64>;

    fn call(&self, rng: &mut Rng, state: &mut Self::State, n: i64) -> Vec<Access> {
        let only_reads = rng.one_in(3);
        let mut all = vec![];
        for part in 0..=rng.below(3) as i64 {
            let key = rng.below(3) as i64;
            if only_reads || rng.one_in(2) {
                all.push(Access::Read(key, state.get(&key).copied()));
            } else {
                state.insert(key, 10 * n + part);
                all.push(Access::Write(key, Some(10 * n + part)));
            }
        }
        all
    }
    fn judge(&self, history: &[Event<Vec<Access>>]) -> Verdict {
        let unknown = |call: &Vec<Access>| {
            let writes = call.iter().filter(|access| matches!(access, Access::Write(..)));
            let all: Vec<Access> = writes.copied().collect();
            (!all.is_empty()).then_some(all)
        };
        verdict(History::Registers(models::Registers::default(), ops(history, unknown)))
    }
    fn reads(&self, call: &Vec<Access>) -> bool {
        call.iter().all(|access| matches!(access, Access::Read(..)))
    }
    fn corrupted(&self, call: &Vec<Access>) -> Option<Vec<Access>> {
        let at = call.iter().position(|access| matches!(access, Access::Read(..)))?;
        let mut call = call.clone();
        if let Access::Read(_, found) = &mut call[at] {
            *found = Some(NEVER);
        }
        Some(call)
    }
    fn renamed(&self, call: &Vec<Access>, key: Rename, value: Rename) -> Option<Vec<Access>> {
        let one = |access: &Access| match access {
            Access::Read(k, found) => Access::Read(key(*k), found.map(value)),
            Access::Write(k, v) => Access::Write(key(*k), v.map(value)),
        };
        Some(call.iter().map(one).collect())
    }
}
