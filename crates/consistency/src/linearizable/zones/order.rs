//! The order that zones find, including the compare-and-sets that missed.

use super::{Action, Linearization, NEVER, Op, Value, actions_before, find_linearization};

/// A linearization as indexes of the input, if zones find one.
pub(in crate::linearizable) fn order(ops: &[Op]) -> Option<Vec<usize>> {
    let (actions, linearization) =
        find_linearization(actions_before(ops.iter().copied().enumerate(), None).collect()).ok()?;
    let walk = Walk::new(&linearization);
    // Each entry: the effect that the operation follows, the time, and the operation.
    let mut all: Vec<(usize, u64, usize)> = Vec::with_capacity(actions.len());
    all.extend(walk.steps.iter().enumerate().skip(1).map(|(at, step)| (at, 0, step.op)));
    for (op, action, span) in &actions {
        if let (Action::Missed(value), true) = (action, span.returned != NEVER) {
            let at = walk.first_other_value(*value, span.invoked)?;
            all.push((at, span.invoked.max(walk.steps[at].at), *op));
        }
    }
    all.sort_unstable();
    Some(all.into_iter().map(|(_, _, op)| op).collect())
}

struct Step {
    /// The time at which the operation takes effect.
    at: u64,
    op: usize,
    /// The register's value after the operation.
    value: Value,
    /// The next step after which the register has another value.
    next: usize,
}

/// The effects in order. The first one is the initial state.
struct Walk {
    steps: Vec<Step>,
}

impl Walk {
    fn new(linearization: &Linearization) -> Walk {
        let mut at = 0;
        let mut steps = Vec::with_capacity(linearization.effects.len());
        for block in &linearization.blocks {
            for effect in &linearization.effects[block.from..block.to] {
                at = effect.span.invoked.max(at);
                steps.push(Step { at, op: effect.op, value: effect.value, next: 0 });
            }
        }
        let mut next = steps.len();
        for place in (0..steps.len()).rev() {
            let after = steps.get(place + 1).map(|step: &Step| step.value);
            if after.is_some_and(|after| after != steps[place].value) {
                next = place + 1;
            }
            steps[place].next = next;
        }
        Walk { steps }
    }

    /// The first step at or after time `since` that leaves the register with another value than `value`. The step in
    /// effect at `since` counts, too.
    fn first_other_value(&self, value: Value, since: u64) -> Option<usize> {
        let current = self.steps.partition_point(|step| step.at < since).checked_sub(1)?;
        let step = self.steps.get(current)?;
        let at = if step.value == value { step.next } else { current };
        (at < self.steps.len()).then_some(at)
    }
}
