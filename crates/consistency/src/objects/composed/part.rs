//! One part of a composed object: a cell with a value. Tracks its possible states independently of the other parts.

use std::collections::{HashMap, VecDeque};

use super::Meter;
use crate::mask::Mask;
use crate::used::UsedCounts;

/// The number of a part's value. The initial value is 0.
pub type Value = u32;

/// The effect of an operation on a part: the value it found and the value it set. `None`: it did not read or write.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct Touch {
    /// The value that was found.
    pub found: Option<Value>,
    /// The value that was set.
    pub set: Option<Value>,
}

impl Touch {
    /// The value after the operation; `None` if the operation found another value.
    pub fn after(self, value: Value) -> Option<Value> {
        self.found.is_none_or(|found| found == value).then(|| self.set.unwrap_or(value))
    }

    /// Whether the operation never changes the value.
    pub fn observes(self) -> bool {
        self.set.is_none() || self.set == self.found
    }
}

/// A possible state of the part: its value, the operations in flight on this part alone that have taken effect, and
/// the unknown ones that were used.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Case {
    pub value: Value,
    done: Mask,
    used: UsedCounts,
}

impl Case {
    pub fn is_done(&self, slot: u32) -> bool {
        self.done.has(slot)
    }

    fn used(&self) -> usize {
        self.used.total()
    }
}

/// All possible states, sorted by value and by the operations that have taken effect. Redundant states are left out:
/// those that differ from another one only by using more unknown operations.
pub type Possible = Vec<Case>;

/// An operation in flight on this part alone.
#[derive(Debug, Clone, Copy)]
struct Flight {
    slot: u32,
    touch: Touch,
    /// The event of its return.
    end: u32,
}

/// The operations in flight on this part alone, in order of return, and the unknown operations, grouped by effect.
#[derive(Debug, Default)]
pub struct Part {
    flights: Vec<Flight>,
    unknown: Vec<(Touch, u32)>,
}

impl Part {
    /// Handles the call of an operation. Returns its slot, which is valid until it is [closed](Part::close).
    pub fn open(&mut self, touch: Touch, end: u32) -> u32 {
        let is_free = |slot: &u32| self.flights.iter().all(|flight| flight.slot != *slot);
        let slot = (0..).find(is_free).unwrap_or_default();
        let at = self.flights.partition_point(|flight| flight.end < end);
        self.flights.insert(at, Flight { slot, touch, end });
        slot
    }

    /// Handles the call of an operation with an unknown outcome.
    pub fn open_unknown(&mut self, touch: Touch) {
        match self.unknown.iter_mut().find(|(other, _)| *other == touch) {
            Some((_, count)) => *count += 1,
            None => self.unknown.push((touch, 1)),
        }
    }

    /// Handles the return of the operation in this slot.
    pub fn close(&mut self, slot: u32) {
        self.flights.retain(|flight| flight.slot != slot);
    }

    /// Applies all observations that match. They do not change the state.
    pub fn settle(&self, case: &mut Case) {
        for Flight { slot, touch, .. } in &self.flights {
            if touch.observes() && touch.after(case.value).is_some() {
                case.done.set(*slot);
            }
        }
    }

    /// The possible states after the return of an operation on this part alone. It has taken effect in all of them.
    pub fn force(&self, possible: &[Case], slot: u32, meter: &mut Meter) -> Possible {
        let (mut done, pending): (Possible, Possible) =
            possible.iter().cloned().partition(|case| case.is_done(slot));
        done.extend(self.take_effect(pending, slot, meter));
        let mut after = Antichain::default();
        for mut case in done {
            // The slot is free after the return.
            case.done.clear(slot);
            after.add(&case);
        }
        after.kept(meter)
    }

    /// The states that are reachable from `pending` and in which the operation in this slot has just taken effect.
    fn take_effect(&self, pending: Possible, slot: u32, meter: &mut Meter) -> Vec<Case> {
        let flight = self.flights.iter().find(|flight| flight.slot == slot);
        let touch = flight.map(|flight| flight.touch).unwrap_or_default();
        if touch.observes() {
            // The search itself applies an observation as soon as it matches.
            let fits = |case: &Case| touch.after(case.value).is_some();
            let mut reached = self.reach(pending, None, fits, meter);
            reached.retain(|case| case.is_done(slot));
            return reached;
        }
        let mut after = vec![];
        for mut case in self.reach(pending, Some(slot), |_| false, meter) {
            if let Some(value) = touch.after(case.value) {
                case.value = value;
                self.settle(&mut case);
                after.push(case);
            }
        }
        after
    }

    /// The possible states after an operation on several parts takes effect. `None`: unchanged, because the
    /// operation only observes and matches all states.
    pub fn join(&self, possible: &[Case], touch: Touch, meter: &mut Meter) -> Option<Possible> {
        let fits = |case: &Case| touch.after(case.value).is_some();
        let observes = touch.observes();
        if observes && possible.iter().all(fits) {
            return None;
        }
        let reached = self.reach(possible.to_vec(), None, |case| observes && fits(case), meter);
        let mut after = Antichain::default();
        for mut case in reached {
            if let Some(value) = touch.after(case.value) {
                case.value = value;
                self.settle(&mut case);
                after.add(&case);
            }
        }
        Some(after.kept(meter))
    }

    /// All states that are reachable with the unknown operations and those in flight, except the one in slot
    /// `except`. The search does not continue from states for which `stops` returns true.
    fn reach(
        &self,
        from: Possible,
        except: Option<u32>,
        stops: impl Fn(&Case) -> bool,
        meter: &mut Meter,
    ) -> Possible {
        let mut reached = Antichain::default();
        // The flag is set if the last operation has an unknown outcome and no other operation has used its effect
        // yet. The next operation must use it. Otherwise, the unknown one could also take effect later.
        let mut queue: VecDeque<(Case, bool)> =
            from.into_iter().map(|case| (case, false)).collect();
        while let Some((case, has_unused_unknown)) = queue.pop_front() {
            if !reached.add(&case) || stops(&case) {
                continue;
            }
            if !meter.step() {
                break;
            }
            // Among operations with the same effect, the one that returns first takes effect first, and unknown ones
            // last.
            let same = |touch: Touch, flights: &[Flight]| {
                flights.iter().any(|f| f.touch == touch && !case.done.has(f.slot))
            };
            for (at, Flight { slot, touch, .. }) in self.flights.iter().enumerate() {
                let is_idle = touch.observes() || case.done.has(*slot) || except == Some(*slot);
                let is_out_of_order = has_unused_unknown && touch.found.is_none();
                if is_idle || is_out_of_order || same(*touch, &self.flights[..at]) {
                    continue;
                }
                if let Some(value) = touch.after(case.value) {
                    let mut after = Case { value, ..case.clone() };
                    after.done.set(*slot);
                    self.settle(&mut after);
                    queue.push_back((after, false));
                }
            }
            for (class, (touch, count)) in (0..).zip(&self.unknown) {
                let Some(value) = touch.after(case.value) else { continue };
                let is_out_of_order = has_unused_unknown && touch.found.is_none();
                if value == case.value || is_out_of_order || same(*touch, &self.flights) {
                    continue;
                }
                let mut after = Case { value, ..case.clone() };
                after.used.take(class);
                if after.used.count(class) <= *count {
                    self.settle(&mut after);
                    let has_unused_unknown = after.done == case.done;
                    queue.push_back((after, has_unused_unknown));
                }
            }
        }
        reached.all()
    }
}

/// Whether these states allow everything that `others` allow.
pub fn covers(possible: &[Case], others: &[Case]) -> bool {
    others.iter().all(|other| {
        let from = possible.partition_point(|case| key(case) < key(other));
        let comparable = possible[from..].iter().take_while(|case| key(case) == key(other));
        comparable.clone().any(|case| case.used.is_within(&other.used))
    })
}

fn key(case: &Case) -> (Value, &Mask) {
    (case.value, &case.done)
}

/// A set of [`Possible`] states under construction.
#[derive(Default)]
struct Antichain(HashMap<(Value, Mask), Vec<UsedCounts>, foldhash::fast::FixedState>);

impl Antichain {
    /// Adds a state unless it is redundant. Returns whether it was added.
    fn add(&mut self, case: &Case) -> bool {
        let comparable = self.0.entry((case.value, case.done.clone())).or_default();
        if comparable.iter().any(|used| used.is_within(&case.used)) {
            return false;
        }
        comparable.retain(|used| !case.used.is_within(used));
        comparable.push(case.used.clone());
        true
    }

    fn kept(self, meter: &mut Meter) -> Possible {
        let mut all = self.all();
        meter.keep(&mut all, Case::used);
        all.sort_unstable();
        all
    }

    fn all(self) -> Possible {
        let each = self.0.into_iter().flat_map(|((value, done), all)| {
            all.into_iter().map(move |used| Case { value, done: done.clone(), used })
        });
        each.collect()
    }
}
