//! Registers with more than plain reads and writes: read-modify-write, and operations on several registers at once.

use std::collections::{BTreeMap, HashMap, HashSet};

use foldhash::fast::FixedState;

use super::super::composed::{self, Joint, Touch, Value};
use super::super::{Answer, Budget, Object, Op};
use crate::linearizable::judge;

/// A call to a register, with its answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum RmwCall {
    /// Returns the first value and sets the second one.
    ReadModifyWrite(i64, i64),
    /// Reads the value.
    Read(i64),
    /// Sets the value.
    Write(i64),
}

/// A register with atomic read-modify-write.
#[derive(Debug, Clone, Copy, Default)]
pub struct Rmw {
    /// The initial value.
    pub initial: i64,
}

impl Object for Rmw {
    type State = i64;
    type Call = RmwCall;

    fn first(&self) -> i64 {
        self.initial
    }
    fn apply(&self, state: &i64, call: &RmwCall) -> Option<i64> {
        match call {
            RmwCall::ReadModifyWrite(found, after) => (found == state).then_some(*after),
            RmwCall::Read(found) => (found == state).then_some(*found),
            RmwCall::Write(value) => Some(*value),
        }
    }
    fn observes(&self, call: &RmwCall) -> bool {
        match call {
            RmwCall::ReadModifyWrite(found, after) => found == after,
            RmwCall::Read(_) => true,
            RmwCall::Write(_) => false,
        }
    }
}

/// Judges a register like one with compare-and-set: in O(n log n) if each value is set once.
pub fn judge_rmw(register: Rmw, ops: &[Op<RmwCall>], budget: &mut Budget) -> Answer {
    let touches = ops.iter().map(|op| {
        let (found, set) = match op.call {
            RmwCall::ReadModifyWrite(found, set) => (Some(found), Some(set)),
            RmwCall::Read(found) => (Some(found), None),
            RmwCall::Write(set) => (None, Some(set)),
        };
        (found, set, op.invoked, op.returned)
    });
    judge::judge_touches(register.initial, touches, budget)
}

/// One access of an operation: the register and its value. `None`: the register is unset.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Access {
    /// Sets the register.
    Write(i64, Option<i64>),
    /// Found this value in the register.
    Read(i64, Option<i64>),
}

/// Registers that an operation can read and write several of, access by access.
#[derive(Debug, Clone, Copy, Default)]
pub struct Registers {
    /// The initial value of each register.
    pub initial: Option<i64>,
}

impl Object for Registers {
    /// The registers that were written, ascending.
    type State = Vec<(i64, Option<i64>)>;
    type Call = Vec<Access>;

    fn first(&self) -> Self::State {
        vec![]
    }
    fn apply(&self, state: &Self::State, call: &Vec<Access>) -> Option<Self::State> {
        let mut after = state.clone();
        for access in call {
            let (Access::Write(key, _) | Access::Read(key, _)) = access;
            let at = after.binary_search_by_key(key, |(key, _)| *key);
            match (access, at) {
                (Access::Write(_, value), Ok(at)) => after[at].1 = *value,
                (Access::Write(_, value), Err(at)) => after.insert(at, (*key, *value)),
                // If registers have an initial value, a read without a value means that it was not recorded.
                (Access::Read(_, None), _) if self.initial.is_some() => {}
                (Access::Read(_, found), at) => {
                    if at.map_or(self.initial, |at| after[at].1) != *found {
                        return None;
                    }
                }
            }
        }
        Some(after)
    }
    fn observes(&self, call: &Vec<Access>) -> bool {
        call.iter().all(|access| matches!(access, Access::Read(..)))
    }
    fn bytes(&self, state: &Self::State) -> usize {
        64 + size_of_val(state.as_slice())
    }
    fn unseen(&self, calls: &[&Vec<Access>]) -> Vec<bool> {
        let found = found(calls.iter().copied());
        calls.iter().map(|call| !is_seen(call, &found)).collect()
    }
}

type Found = HashSet<(i64, Option<i64>), FixedState>;

/// All values that were found in registers.
fn found<'a>(calls: impl Iterator<Item = &'a Vec<Access>>) -> Found {
    let found = |access: &Access| match access {
        Access::Read(key, value) => Some((*key, *value)),
        Access::Write(..) => None,
    };
    calls.flatten().filter_map(found).collect()
}

/// Whether any operation found a value that this call wrote.
fn is_seen(call: &[Access], found: &Found) -> bool {
    call.iter().any(|access| match access {
        Access::Write(key, value) => found.contains(&(*key, *value)),
        Access::Read(..) => false,
    })
}

/// A value that no operation ever finds.
const NEVER: Value = Value::MAX;

/// Judges several registers with a search that tracks the possible states of each one.
pub fn judge_registers(
    registers: &Registers,
    ops: &[Op<Vec<Access>>],
    budget: &mut Budget,
) -> Answer {
    let mut parts: HashMap<i64, u32, FixedState> = HashMap::default();
    let mut values: HashMap<Option<i64>, Value, FixedState> = HashMap::default();
    values.insert(registers.initial, 0);
    let found = found(ops.iter().map(|op| &op.call));
    for access in ops.iter().flat_map(|op| &op.call) {
        let (Access::Write(key, value) | Access::Read(key, value)) = access;
        let next_part = parts.len() as u32;
        let next_value = values.len() as Value;
        parts.entry(*key).or_insert(next_part);
        values.entry(*value).or_insert(next_value);
    }
    let joint = |op: &Op<Vec<Access>>| {
        // A legal history stays legal without an unobserved write of unknown outcome.
        if op.returned.is_none() && !is_seen(&op.call, &found) {
            return Joint::default();
        }
        let mut touches: BTreeMap<u32, Touch> = BTreeMap::new();
        for access in &op.call {
            let (Access::Write(key, value) | Access::Read(key, value)) = access;
            let (Some(part), Some(number)) = (parts.get(key), values.get(value)) else { continue };
            let touch = touches.entry(*part).or_default();
            match (access, touch.set.or(touch.found)) {
                (Access::Write(..), _) => touch.set = Some(*number),
                (Access::Read(_, None), _) if registers.initial.is_some() => {}
                (Access::Read(..), None) => touch.found = Some(*number),
                (Access::Read(..), Some(now)) if now == *number => {}
                (Access::Read(..), Some(_)) => touch.found = Some(NEVER),
            }
        }
        Joint { touches: touches.into_iter().collect(), others: None }
    };
    composed::judge(registers, ops, parts.len(), joint, budget)
}
