//! Extends an order of the operations on several parts to an order of all operations. Once the former have fixed
//! instants, each part can be ordered separately, and the operations on a single part are inserted between them.

use std::collections::BTreeMap;

use super::super::{Budget, Object, Op, events, search};
use super::{Joint, Touch, Value};

/// A part as an object of its own.
struct Cell;

impl Object for Cell {
    type State = Value;
    type Call = Touch;

    fn first(&self) -> Value {
        0
    }
    fn apply(&self, value: &Value, touch: &Touch) -> Option<Value> {
        touch.after(*value)
    }
    fn observes(&self, touch: &Touch) -> bool {
        touch.observes()
    }
}

/// An order of all operations. `steps` are the operations on several parts, each with the event before which it took
/// effect. Returns `None` if such an order does not exist or the budget does not suffice to find it.
pub(super) fn complete<C>(
    ops: &[Op<C>],
    parts: usize,
    joint: impl Fn(&Op<C>) -> Joint,
    steps: &[(u32, u32)],
    budget: &mut Budget,
) -> Option<Vec<usize>> {
    // Leaves room between two events for all steps, and for other operations before and after each of them.
    let room = 2 * steps.len() as u64 + 2;
    let mut all: BTreeMap<u32, Vec<(Op<Touch>, usize)>> = BTreeMap::new();
    let mut spans = vec![(0, None); ops.len()];
    for (rank, (op, returns)) in (0..).zip(events(ops)) {
        if returns {
            spans[op].1 = Some((rank + 1) * room - 1);
        } else {
            spans[op].0 = rank * room;
        }
    }
    for (at, (op, (invoked, returned))) in ops.iter().zip(spans).enumerate() {
        let effect = joint(op);
        if let ([(part, call)], None) = (effect.touches.as_slice(), effect.others) {
            let entry = Op { call: *call, invoked, returned };
            all.entry(*part).or_default().push((entry, at));
        }
    }
    let mut order: Vec<(u64, usize)> = vec![];
    for (place, (op, event)) in (0..).zip(steps) {
        let op = *op as usize;
        let instant = u64::from(*event) * room + 2 * place + 1;
        order.push((instant, op));
        for (part, call) in joint(ops.get(op)?).each(parts as u32) {
            let entry = Op { call, invoked: instant, returned: Some(instant) };
            all.entry(part).or_default().push((entry, op));
        }
    }
    for entry in all.into_values() {
        let (ops, places): (Vec<_>, Vec<_>) = entry.into_iter().unzip();
        let mut now = 0;
        for at in search::order(&Cell, &ops, budget)? {
            let op = ops.get(at)?;
            now = op.invoked.max(now);
            if op.returned == Some(op.invoked) {
                now += 1; // operations after this one get a later time
            } else {
                order.push((now, *places.get(at)?));
            }
        }
    }
    order.sort_by_key(|(instant, _)| *instant);
    Some(order.into_iter().map(|(_, op)| op).collect())
}
