//! Probes whether a TCP port accepts connections.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};

use super::{Error, Probe, Reading};
use firedrill_core::runtime;
use firedrill_host::mysql;
use firedrill_record::history::SampleValue;

/// A TCP port.
#[derive(Debug)]
pub struct Port {
    address: String,
    timeout: Duration,
    connections: AtomicU64,
    is_mysql: Arc<AtomicBool>,
}

impl Port {
    /// Creates a probe of HOST:PORT that waits at most `timeout` for a connection.
    pub fn new(address: String, timeout: Duration) -> Port {
        Port { address, timeout, connections: AtomicU64::new(0), is_mysql: Arc::default() }
    }

    /// Closes a connection so that [`mysql`] does not count it. An idle connection can block other servers, so only
    /// connections 1, 2, 4, 8 and so on wait for a greeting, until one has arrived.
    fn close(&self, stream: TcpStream, round_trip: Duration) {
        let number = self.connections.fetch_add(1, Relaxed) + 1;
        let limit = if self.is_mysql.load(Relaxed) {
            mysql::RESUME_TIMEOUT
        } else if number.is_power_of_two() {
            mysql::GREETING_TIMEOUT + 2 * round_trip
        } else {
            return;
        };
        let is_mysql = self.is_mysql.clone();
        runtime::spawn(async move {
            is_mysql.fetch_or(mysql::close(stream, limit).await, Relaxed);
        });
    }
}

impl Probe for Port {
    fn sample(&self) -> BoxFuture<'_, Result<Reading, Error>> {
        Box::pin(async {
            let address = &self.address;
            let started_at = Instant::now();
            let value = match timeout(self.timeout, TcpStream::connect(address)).await {
                Ok(Ok(stream)) => {
                    self.close(stream, started_at.elapsed());
                    SampleValue::Holds
                }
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
