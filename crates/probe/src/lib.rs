//! Samples figures and conditions of the system that the drill's own clients cannot see: results of Prometheus,
//! pages, ports, and programs of the user.
//!
//! A probe never changes the system. Without a result, a sample is [`SampleValue::Unknown`], which is never a pass.
//!
//! | module | content |
//! |---|---|
//! | [`prometheus`], [`alerts`] | probes of a query and of alerts, over Prometheus' HTTP API |
//! | [`page`], `tcp`, `command` | probes of a web page, a [`Port`] and a [`Program`] |
//! | [`tls`] | the probe of the nodes' encryption |
//! | [`receiver`] | the server for Alertmanager's notifications |
//! | [`instances`], `diagnosis` | which instances of an alert are firing, and why one is missing |
//! | `api`, `responses` | requests to Prometheus, and the types of its responses |
//! | `lag`, `promql` | how far a query lags behind the system |
//! | `error` | all errors, and their messages |
//!
//! # Samples as evidence
//!
//! A sample shows the past, and says nothing about the time until the next one. So each probe has a [`Timing`], which
//! `lag` derives from the query and the server. The checks bound each figure from both sides, and have no verdict if
//! the limit lies in between. The drill continues until they have their samples. Figures of the load exclude that time,
//! because it would dilute an outage.
//!
//! The record's types cannot get new fields, because other programs build them. So facts such as the lag and the age of
//! an alert are recorded as samples with derived names.

pub mod alerts;
mod api;
mod command;
mod diagnosis;
mod error;
mod exchange;
pub mod instances;
mod lag;
pub mod page;
pub mod prometheus;
mod promql;
pub mod receiver;
mod responses;
mod tcp;
pub mod tls;

use std::fmt::Debug;
use std::time::Duration;

use futures::future::BoxFuture;

pub use command::Program;
pub use error::Error;
pub use tcp::Port;

use firedrill_record::history::protection::TlsLimit;
use firedrill_record::history::{SampleValue, Timing};
use firedrill_record::inventory::NodeId;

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
    fn sample(&self) -> BoxFuture<'_, Result<Reading, Error>>;

    /// Marks the end of the time in which samples show the system without faults.
    fn mark_faults_started(&self) {}

    /// Marks the start of an injection, or the end of its heal.
    fn mark_fault(&self, _is_active: bool) {}

    /// Returns what the samples of a probe `tls` have not tested.
    fn tls_limits(&self) -> Vec<(NodeId, TlsLimit)> {
        vec![]
    }

    /// Returns how the samples follow the system, as far as that is known without asking a server.
    fn estimated_timing(&self) -> Timing {
        Timing::default()
    }

    /// Asks the server how the samples follow the system. `None`: it is unavailable.
    fn timing(&self) -> BoxFuture<'_, Option<Timing>> {
        Box::pin(async { Some(self.estimated_timing()) })
    }
}
