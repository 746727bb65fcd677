//! Samples figures and conditions of the system that the drill's own clients cannot see: results of Prometheus,
//! pages, ports, and programs of the user.
//!
//! A probe never changes the system. Without a result, a sample is [`SampleValue::Unknown`], which is never a pass.

#[cfg(feature = "http")]
pub mod alerts;
#[cfg(feature = "http")]
mod api;
mod command;
#[cfg(feature = "http")]
pub mod prometheus;
#[cfg(feature = "http")]
pub mod receiver;
mod tcp;
#[cfg(feature = "http")]
pub mod web;

use std::fmt::Debug;

use futures::future::BoxFuture;

pub use command::Program;
pub use tcp::Port;

use crate::history::SampleValue;

/// Takes one sample at a time.
pub trait Probe: Debug + Send + Sync {
    /// Takes a sample. It returns after the probe's timeout at the latest. `Err`: the probe can never have a result,
    /// for example because the query is invalid or the login is refused.
    fn sample(&self) -> BoxFuture<'_, Result<SampleValue, String>>;
}
