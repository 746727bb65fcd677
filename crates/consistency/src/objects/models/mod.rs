//! Sequential models, and how a history of each one is judged: with a monitor, part by part, or with the search.

mod bounds;
mod calls;
mod containers;
mod describe;
mod list;
mod log;
mod numbers;
mod registers;
mod set;
mod set_violation;
mod sums;
mod text;

pub use bounds::{OutOfBounds, find_out_of_bounds};
pub use calls::{ContainerCall, Found, LogCall};
pub use containers::{Container, Priority, Queue, Stack, judge_priority, judge_queue, judge_stack};
pub use describe::Describe;
pub use log::{Log, judge_log};
pub use numbers::{Counter, CounterCall, Mutex, MutexCall, Semaphore, SemaphoreCall};
pub use registers::{Access, Registers, Rmw, RmwCall, judge_registers, judge_rmw};
pub use set::{Set, SetCall, judge_set};
pub use set_violation::{SetViolation, find_set_violation};
#[cfg(test)]
pub(super) use sums::judge_sums;
pub use sums::{decide_counter, judge_counter};
pub use text::{Text, TextCall, judge_text};
