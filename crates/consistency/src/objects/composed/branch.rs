//! Branches of the search over the orders of operations on several parts.

use std::collections::HashMap;
use std::rc::Rc;

use super::Meter;
use super::part::{Possible, covers};
use crate::mask::Mask;

/// One order of the operations on several parts, and the states that are possible after it.
#[derive(Clone)]
pub struct Branch {
    /// The operations in flight that have taken effect.
    pub done: Mask,
    /// The unknown operations that have taken effect, ascending.
    pub used: Vec<u32>,
    pub parts: Vec<Rc<Possible>>,
    /// The number of possible states in all parts.
    pub cases: usize,
    /// The index of its last step, if steps are recorded.
    pub last_step: u32,
}

/// An operation on several parts that took effect before an event, linked to the previous step.
#[derive(Clone, Copy)]
pub struct Step {
    pub before: u32,
    pub op: u32,
    pub event: u32,
}

/// Approximate size of a branch, and of each part and case in it, in bytes.
const BRANCH_BYTES: usize = 128;
const PART_BYTES: usize = 8;
const CASE_BYTES: usize = 64;

/// Number of branch comparisons that take about as long as a step.
const COMPARISONS_PER_STEP: usize = 8;

/// Records that an operation took effect in this branch, if steps are recorded.
pub fn record_step(steps_taken: &mut Option<Vec<Step>>, branch: &mut Branch, op: u32, event: u32) {
    if let Some(steps) = steps_taken {
        steps.push(Step { before: branch.last_step, op, event });
        branch.last_step = steps.len() as u32;
    }
}

/// Branches without redundant ones: none allows only a subset of another one's states.
#[derive(Default)]
pub struct Front(HashMap<Mask, Vec<Branch>, foldhash::fast::FixedState>);

impl Front {
    /// Adds a branch unless it is redundant. Returns whether it was added.
    pub fn add(&mut self, branch: Branch, meter: &mut Meter) -> bool {
        let comparable = self.0.entry(branch.done.clone()).or_default();
        meter.steps(comparable.len() / COMPARISONS_PER_STEP);
        if comparable.iter().any(|other| other.allows(&branch)) {
            return false;
        }
        comparable.retain(|other| !branch.allows(other));
        comparable.push(branch);
        true
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn all(self) -> Vec<Branch> {
        self.0.into_values().flatten().collect()
    }
}

impl Branch {
    /// Replaces the possible states of a part.
    pub fn put(&mut self, part: u32, cases: Possible) {
        let possible = &mut self.parts[part as usize];
        self.cases = self.cases + cases.len() - possible.len();
        *possible = Rc::new(cases);
    }

    /// Approximate size in bytes.
    pub fn bytes(&self) -> usize {
        BRANCH_BYTES + PART_BYTES * self.parts.len() + CASE_BYTES * self.cases
    }

    /// Whether this branch allows everything that the other one allows. The same operations in flight have taken
    /// effect in both.
    pub fn allows(&self, other: &Branch) -> bool {
        let mut used = other.used.iter();
        let parts = || self.parts.iter().zip(&other.parts);
        self.used.iter().all(|op| used.any(|other| other == op))
            && parts()
                .all(|(possible, other)| Rc::ptr_eq(possible, other) || covers(possible, other))
    }
}
