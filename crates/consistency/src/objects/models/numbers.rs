//! Objects whose state is a number: counters, semaphores, locks.

use super::super::Object;

/// A call to a counter, with its answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum CounterCall {
    /// Adds a number.
    Add(i64),
    /// Reads the value.
    Read(i64),
    /// Adds the first number and returns the sum.
    AddAndGet(i64, i64),
}

/// A counter that wraps around on overflow.
#[derive(Debug, Clone, Copy, Default)]
pub struct Counter {
    /// The initial value.
    pub initial: i64,
}

impl Object for Counter {
    type State = i64;
    type Call = CounterCall;

    fn first(&self) -> i64 {
        self.initial
    }
    fn apply(&self, state: &i64, call: &CounterCall) -> Option<i64> {
        match call {
            CounterCall::Add(by) => Some(state.wrapping_add(*by)),
            CounterCall::Read(value) => (value == state).then_some(*state),
            CounterCall::AddAndGet(by, sum) => {
                let after = state.wrapping_add(*by);
                (after == *sum).then_some(after)
            }
        }
    }
    fn observes(&self, call: &CounterCall) -> bool {
        matches!(call, CounterCall::Read(_) | CounterCall::Add(0) | CounterCall::AddAndGet(0, _))
    }
}

/// A call to a semaphore, with its answer if it is known.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum SemaphoreCall {
    /// Releases a permit.
    Up,
    /// Acquires a permit if one is available. The answer is whether it was.
    Down(Option<bool>),
}

/// A semaphore that does not block.
#[derive(Debug, Clone, Copy, Default)]
pub struct Semaphore {
    /// The initial number of permits.
    pub initial: u64,
}

impl Object for Semaphore {
    type State = u64;
    type Call = SemaphoreCall;

    fn first(&self) -> u64 {
        self.initial
    }
    fn apply(&self, state: &u64, call: &SemaphoreCall) -> Option<u64> {
        match call {
            SemaphoreCall::Up => Some(state.saturating_add(1)),
            SemaphoreCall::Down(Some(true)) => state.checked_sub(1),
            SemaphoreCall::Down(Some(false)) => (*state == 0).then_some(0),
            SemaphoreCall::Down(None) => Some(state.saturating_sub(1)),
        }
    }
    fn observes(&self, call: &SemaphoreCall) -> bool {
        *call == SemaphoreCall::Down(Some(false))
    }
}

/// A call to a lock, with its answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum MutexCall {
    /// Acquired the lock, which was free.
    Acquire,
    /// Released the lock, which was held.
    Release,
    /// Failed to acquire the lock, which was held.
    Refused,
}

/// A lock that does not track its owner. Initially free.
#[derive(Debug, Clone, Copy, Default)]
pub struct Mutex;

impl Object for Mutex {
    type State = bool;
    type Call = MutexCall;

    fn first(&self) -> bool {
        false
    }
    fn apply(&self, held: &bool, call: &MutexCall) -> Option<bool> {
        match call {
            MutexCall::Acquire => (!held).then_some(true),
            MutexCall::Release => held.then_some(false),
            MutexCall::Refused => held.then_some(true),
        }
    }
    fn observes(&self, call: &MutexCall) -> bool {
        *call == MutexCall::Refused
    }
}
