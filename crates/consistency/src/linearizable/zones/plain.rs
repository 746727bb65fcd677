//! Judges registers that are only read and written. Their zones decide without building an order (Gibbons & Korach,
//! theorem 4.1).

use super::{
    Action, End, Interval, NEVER, Op, TimedAction, Value, accesses_any, actions_before, interval,
};

/// The zone of one value.
#[derive(Debug, Clone, Copy)]
struct Zone {
    /// The invocation of the write that set it.
    set: u64,
    earliest_return: u64,
    latest_call: u64,
}

/// No operation sets this value.
const UNSET: Zone = Zone { set: NEVER, earliest_return: NEVER, latest_call: 0 };

/// The verdict of the zones alone.
pub(in crate::linearizable) enum PlainVerdict {
    /// There is a linearization.
    Linearizable,
    /// There is none. The operations on these two values prove it.
    Broken(Value, Value),
    /// Zones alone cannot decide this history.
    Undecided,
}

/// The zones of the operations seen so far. The operations may come in any order.
#[derive(Debug)]
pub(in crate::linearizable) struct ValueZones {
    by_value: Vec<Zone>,
    /// Whether there were only reads and writes, and each value was written once.
    is_plain: bool,
}

/// The zone of the initial value.
const FIRST: Zone = Zone { set: 0, earliest_return: 0, latest_call: 0 };

impl Default for ValueZones {
    fn default() -> ValueZones {
        ValueZones { by_value: vec![FIRST], is_plain: true }
    }
}

impl ValueZones {
    pub(super) fn from_actions(actions: impl Iterator<Item = TimedAction>) -> ValueZones {
        let mut zones = ValueZones::default();
        for (_, action, span) in actions {
            zones.record(action, span);
            if !zones.is_plain {
                break;
            }
        }
        zones
    }

    /// Adds an operation.
    pub fn add(&mut self, op: &Op) {
        self.record(op.call, interval(op.invoked, op.returned));
    }

    fn record(&mut self, action: Action, Interval { invoked, returned }: Interval) {
        let (value, is_write) = match action {
            // The result of this read is unknown.
            Action::Read(_) if returned == NEVER => return,
            Action::Read(value) => (value as usize, false),
            Action::Write(value) => (value as usize, true),
            Action::Swap(..) | Action::Missed(_) => {
                self.is_plain = false;
                return;
            }
        };
        if value >= self.by_value.len() {
            self.by_value.resize(value + 1, UNSET);
        }
        let zone = &mut self.by_value[value];
        if is_write {
            let was_written_before = zone.set != NEVER;
            if was_written_before {
                self.is_plain = false;
            }
            zone.set = invoked;
        }
        zone.earliest_return = zone.earliest_return.min(returned);
        zone.latest_call = zone.latest_call.max(invoked);
    }

    /// Replaces the zones of these values by those of the given operations.
    fn replace_zones(&mut self, values: [Value; 2], actions: impl Iterator<Item = TimedAction>) {
        for value in values {
            if let Some(zone) = self.by_value.get_mut(value as usize) {
                *zone = if value == 0 { FIRST } else { UNSET };
            }
        }
        for (_, action, span) in actions.filter(|(_, action, _)| accesses_any(*action, values)) {
            self.record(action, span);
        }
    }

    pub fn verdict(&self) -> PlainVerdict {
        match self.is_plain.then(|| conflict(&self.by_value)) {
            Some(None) => PlainVerdict::Linearizable,
            Some(Some((a, b))) => PlainVerdict::Broken(a, b),
            None => PlainVerdict::Undecided,
        }
    }

    /// Whether the history was legal right before `end`, the return at which the operations on two values, `subset`,
    /// became illegal.
    pub fn was_legal_before<Subset, All>(
        &mut self,
        values: [Value; 2],
        subset: Subset,
        all: All,
        end: End,
    ) -> bool
    where
        Subset: Iterator<Item = (usize, Op)>,
        All: Iterator<Item = (usize, Op)>,
    {
        // Usually the rest of the history is legal, even with the operations after `end`. So the fast test comes
        // first.
        self.replace_zones(values, actions_before(subset, end));
        let is_legal = |zones: &ValueZones| matches!(zones.verdict(), PlainVerdict::Linearizable);
        is_legal(self) || {
            *self = ValueZones::from_actions(actions_before(all, end));
            is_legal(self)
        }
    }
}

/// Finds a value that was found before it was set or never set, two overlapping forward zones, or a backward zone
/// inside a forward one.
fn conflict(zones: &[Zone]) -> Option<(Value, Value)> {
    let is_forward = |zone: &Zone| zone.earliest_return < zone.latest_call;
    let all = || (0..).zip(zones);
    if let Some((value, _)) = all().find(|(_, zone)| zone.set > zone.earliest_return) {
        return Some((value, value));
    }
    let forward = all().filter(|(_, zone)| is_forward(zone));
    let mut forward: Vec<(u64, u64, Value)> =
        forward.map(|(value, zone)| (zone.earliest_return, zone.latest_call, value)).collect();
    forward.sort_unstable();
    if let Some(pair) = forward.windows(2).find(|pair| pair[0].1 > pair[1].0) {
        return Some((pair[0].2, pair[1].2));
    }
    let mut before = 0;
    all().filter(|(_, zone)| !is_forward(zone)).find_map(|(value, zone)| {
        before = count_started_before(&forward, zone.latest_call, before);
        let around = forward.get(before.checked_sub(1)?)?;
        (around.1 > zone.earliest_return).then_some((around.2, value))
    })
}

/// The number of forward zones that start before `time`. Values are numbered roughly in order of time, so the result
/// is close to the last one, `near` (galloping search: Bentley & Yao, "An almost optimal algorithm for unbounded
/// searching").
fn count_started_before(forward: &[(u64, u64, Value)], time: u64, near: usize) -> usize {
    let is_before = |at: usize| forward.get(at).is_some_and(|(from, ..)| *from < time);
    let mut low = near;
    let mut high = near;
    let mut step = 1;
    while is_before(high) {
        low = high + 1;
        high += step;
        step *= 2;
    }
    while low > 0 && !is_before(low - 1) {
        (low, high, step) = (low.saturating_sub(step), low - 1, 2 * step);
    }
    let between = &forward[low..high.min(forward.len())];
    low + between.partition_point(|(from, ..)| *from < time)
}
