//! Limits for a check: steps, time and memory. A check that exceeds them is undecided and reports how far it got.
//!
//! A step limit gives the same verdict on every machine; a time limit is for interactive use. The memory limit
//! applies to searches only, not to the history itself.
//!
//! So a drill limits only steps, and users can set time and memory. Searches run in slices, so that they can look at
//! the clock in between. All other work, including reading, has no budget of its own: the command `firedrill check`
//! watches it from outside, so that no check can be forgotten.

mod text;

use std::time::{Duration, Instant};

/// The limits of a check. Each search works on its own copy and counts `steps` down.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Budget {
    /// The remaining steps, for each independent part of a history.
    pub steps: u64,
    /// The deadline, and the time limit that it was computed from.
    time: Option<(Instant, Duration)>,
    /// The approximate memory limit for searches, in bytes. `None`: each search uses its own default.
    memory: Option<usize>,
    /// Whether verdicts must be proven.
    proves: bool,
    /// Whether a search may run only to draw an explanation.
    draws: bool,
}

/// Steps between two checks of the clock, if there is a time limit.
const STEPS_PER_CLOCK_CHECK: u64 = 20_000;

/// The minimum time for shrinking a proof, even after the deadline.
const MIN_PROOF_TIME: Duration = Duration::from_millis(200);

/// The limit that ended a search.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Limit {
    /// This time passed.
    Time(Duration),
    /// This number of steps was taken.
    Steps(u64),
    /// The search needs more than this memory, in bytes.
    Memory(usize),
    /// The search needs more memory than it uses by default, after this number of steps.
    DefaultMemory(u64),
}

/// Without limits.
impl Default for Budget {
    fn default() -> Budget {
        Budget::of_steps(u64::MAX)
    }
}

impl Budget {
    /// Limits the steps, not the time.
    pub fn of_steps(steps: u64) -> Budget {
        Budget { steps, time: None, memory: None, proves: false, draws: true }
    }

    /// Replaces the step limit by a time limit that starts now.
    pub fn within(self, time: Duration) -> Budget {
        let until = Instant::now().checked_add(time);
        Budget { steps: u64::MAX, time: until.map(|until| (until, time)), ..self }
    }

    /// Limits the memory of searches, in bytes.
    pub fn with_memory_limit(self, bytes: usize) -> Budget {
        Budget { memory: Some(bytes), ..self }
    }

    /// Requires proofs. A history counts as linearizable only if a linearization was found and replayed, and as not
    /// linearizable only if every order of the evidence was tried. For registers this takes up to three times as
    /// long; for other objects it can add a search that is otherwise not needed.
    pub fn with_proofs(self) -> Budget {
        Budget { proves: true, ..self }
    }

    /// Turns proofs off, for a search whose result is only a step towards one.
    pub(super) fn without_proofs(self) -> Budget {
        Budget { proves: false, ..self }
    }

    pub(super) fn proves(&self) -> bool {
        self.proves
    }

    /// Turns off the [`Explanation`](super::explanation::Explanation) of operations, whose search can take longer
    /// than the verdict.
    pub fn without_explanations(self) -> Budget {
        Budget { draws: false, ..self }
    }

    pub(super) fn draws(&self) -> bool {
        self.draws
    }

    /// Splits the memory limit among `parts` that are checked in parallel.
    pub fn shared_by(self, parts: usize) -> Budget {
        Budget { memory: self.memory.map(|bytes| bytes / parts.max(1)), ..self }
    }

    /// Limits the steps to `steps`, unless there is a time limit.
    pub(super) fn with_default_steps(self, steps: u64) -> Budget {
        if self.time.is_some() { self } else { self.up_to(steps) }
    }

    /// Limits the steps to `steps`, even if there is a time limit.
    pub(super) fn up_to(self, steps: u64) -> Budget {
        Budget { steps: self.steps.min(steps), ..self }
    }

    /// Returns the memory limit in bytes, `default` if none is set.
    pub(super) fn bytes(&self, default: usize) -> usize {
        self.memory.unwrap_or(default)
    }

    /// Whether no steps are left or the deadline has passed.
    pub(super) fn is_spent(&mut self) -> bool {
        if self.is_past_deadline() {
            self.steps = 0;
        }
        self.steps == 0
    }

    /// Runs `search` with at most `steps` of the remaining steps. With a time limit, `search` gets no more than
    /// [`STEPS_PER_CLOCK_CHECK`].
    pub(super) fn slice<T>(&mut self, steps: u64, search: impl FnOnce(&mut u64) -> T) -> T {
        let max_steps = if self.time.is_some() { STEPS_PER_CLOCK_CHECK } else { u64::MAX };
        let mut granted = steps.min(self.steps).min(max_steps);
        self.steps -= granted;
        let result = search(&mut granted);
        self.steps += granted;
        result
    }

    /// Returns the deadline for shrinking a proof: `longest` from now at the latest.
    pub(super) fn proof_deadline(&self, longest: Duration) -> Instant {
        let now = Instant::now();
        let left = self.time.map_or(longest, |(until, _)| until.saturating_duration_since(now));
        now + left.clamp(MIN_PROOF_TIME.min(longest), longest)
    }

    /// Returns the limit that ended a search, which started with `self` and left `left`.
    pub(super) fn exceeded_limit(&self, left: &Budget) -> Limit {
        match (self.time, self.memory) {
            (Some((_, time)), _) if left.is_past_deadline() => Limit::Time(time),
            _ if left.steps == 0 => Limit::Steps(self.steps),
            (_, Some(bytes)) => Limit::Memory(bytes),
            (_, None) => Limit::DefaultMemory(self.steps - left.steps),
        }
    }

    pub(super) fn is_past_deadline(&self) -> bool {
        self.time.is_some_and(|(until, _)| Instant::now() >= until)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unused_steps_are_returned() {
        let mut budget = Budget::of_steps(10);
        let taken = budget.slice(6, |granted| {
            let all = *granted;
            *granted = 2;
            all
        });
        assert_eq!((taken, budget.steps), (6, 6));
        assert_eq!(budget.slice(100, std::mem::take), 6);
        assert!(budget.is_spent());
    }

    #[test]
    fn passed_deadline_leaves_no_steps() {
        let initial = Budget::of_steps(10).within(Duration::ZERO);
        let mut left = initial;
        assert!(left.steps > 10 && left.is_spent());
        assert_eq!(initial.exceeded_limit(&left), Limit::Time(Duration::ZERO));
        let initial = Budget::of_steps(10).within(Duration::from_secs(3600));
        let mut left = initial;
        assert!(!left.is_spent());
        let max_steps = left.slice(u64::MAX, |granted| *granted);
        assert!(max_steps < u64::MAX, "the time is looked at in between");
    }

    #[test]
    fn exhausted_limit_is_returned() {
        let initial = Budget::of_steps(10);
        assert_eq!(initial.exceeded_limit(&Budget::of_steps(0)), Limit::Steps(10));
        assert_eq!(initial.exceeded_limit(&Budget::of_steps(3)), Limit::DefaultMemory(7));
        let initial = initial.with_memory_limit(64_000_000).shared_by(2);
        assert_eq!(initial.exceeded_limit(&initial), Limit::Memory(32_000_000));
        assert_eq!((initial.bytes(5), Budget::of_steps(1).bytes(5)), (32_000_000, 5));
    }
}
