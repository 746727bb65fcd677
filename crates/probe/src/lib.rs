//! Samples figures and conditions of the system that the drill's own clients cannot see: results of Prometheus,
//! pages, ports, and programs of the user.
//!
//! A probe never changes the system. Without a result, a sample is [`SampleValue::Unknown`], which is never a pass.

pub mod alerts;
mod api;
mod command;
mod diagnosis;
pub mod instances;
mod lag;
pub mod page;
pub mod prometheus;
mod promql;
pub mod receiver;
mod server;
mod tcp;

use std::fmt::Debug;
use std::time::Duration;

use futures::future::BoxFuture;

pub use command::Program;
pub use tcp::Port;

use firedrill_check::history::{SampleValue, Timing};

/// The result of a probe at one time.
#[derive(Debug, Clone, PartialEq)]
pub struct Reading {
    /// At least one value. Each must meet the limits.
    pub values: Vec<SampleValue>,
    /// For how long the newest firing instance of an alert has been active.
    pub age: Option<Duration>,
}

impl From<SampleValue> for Reading {
    fn from(value: SampleValue) -> Reading {
        Reading { values: vec![value], age: None }
    }
}

/// Takes one sample at a time.
pub trait Probe: Debug + Send + Sync {
    /// Takes a sample. It returns after the probe's timeout at the latest. `Err`: the probe can never have a result,
    /// for example because the query is invalid or the login is refused.
    fn sample(&self) -> BoxFuture<'_, Result<Reading, String>>;

    /// Marks the end of the time in which samples show the system without faults.
    fn faults_begin(&self) {}

    /// Returns how the samples follow the system, as far as that is known without asking a server.
    fn estimated_timing(&self) -> Timing {
        Timing::default()
    }

    /// Asks the server how the samples follow the system. `None`: it is unavailable.
    fn timing(&self) -> BoxFuture<'_, Option<Timing>> {
        Box::pin(async { Some(self.estimated_timing()) })
    }
}
