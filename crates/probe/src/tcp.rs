//! Probes whether a TCP port accepts connections.

use std::time::Duration;

use futures::future::BoxFuture;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::{Error, Probe, Reading};
use firedrill_check::history::SampleValue;

/// A TCP port.
#[derive(Debug)]
pub struct Port {
    /// The address, as HOST:PORT.
    pub address: String,
    /// How long to wait for the connection.
    pub timeout: Duration,
}

impl Probe for Port {
    fn sample(&self) -> BoxFuture<'_, Result<Reading, Error>> {
        Box::pin(async {
            let address = &self.address;
            let value = match timeout(self.timeout, TcpStream::connect(address)).await {
                Ok(Ok(_)) => SampleValue::Holds,
                Ok(Err(error)) => {
                    SampleValue::Fails(format!("no connection to {address}: {error}"))
                }
                Err(_) => SampleValue::Fails(format!(
                    "no connection to {address} within {}",
                    humantime::format_duration(self.timeout)
                )),
            };
            Ok(value.into())
        })
    }
}
