//! The driver of a drill without a workload. It has no clients, and knows nothing about the system.

use futures::future::BoxFuture;

use super::{Client, ClientError, Driver};
use crate::Error;
use firedrill_core::wait::ReadyWait;
use firedrill_record::history::Process;

/// A driver that creates no clients.
#[derive(Debug, Clone, Copy)]
pub struct NoClients;

impl Driver for NoClients {
    fn client(&self, _: Process) -> Result<Box<dyn Client>, ClientError> {
        Err(ClientError { client: "none", error: Error::NoWorkload })
    }

    fn prepare(&self, _: ReadyWait) -> BoxFuture<'_, Result<(), ClientError>> {
        Box::pin(async { Ok(()) })
    }
}
