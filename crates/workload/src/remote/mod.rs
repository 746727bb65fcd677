//! Load generators: processes on other machines that run the clients for a runner.
//!
//! The runner keeps the engine. It chooses each call, sends it to a generator, and records the outcome. So values stay
//! unique, guards see all operations, and there is one record. A generator does nothing on its own, and ends with its
//! connection.
//!
//! Invariant: the runner takes both times of an operation from its own clock, before it sends the call and after it has
//! the outcome. That interval contains the real one, whatever a generator's clock shows. The time on the way is the
//! uncertainty; the record has it as the delay of the clients.
//!
//! Rejected: an engine in each generator, with times that a measured offset corrects. Offsets drift, and checks would
//! need values that are unique among all generators.

mod generator;
mod link;
mod pool;
mod protocol;
#[cfg(test)]
mod tests;

pub use crate::error::GeneratorError;
pub use generator::{DriverFactory, serve};
pub use pool::{Generators, RemoteDriver};
