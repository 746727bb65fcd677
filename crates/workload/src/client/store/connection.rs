//! Connections to the nodes of the embedded store, shared by all clients of a drill.

use std::io::ErrorKind;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use serde::de::DeserializeOwned;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::Instant;

/// The maximum number of connections to one node. With more of them, clients would not get their answers sooner, and
/// each connection uses resources of the runner's machine.
const MAX_CONNECTIONS: usize = 100;
/// The initial buffer size for an answer, in bytes. Most answers are short.
const RESPONSE_CAPACITY: usize = 256;

/// How often a node that could not help is tried again. One client tries it for all.
const PROBE_INTERVAL: Duration = Duration::from_millis(50);

/// The state of one node that clients share: its idle connections, and whether it can help.
#[derive(Debug)]
pub(super) struct Pool {
    idle: Mutex<Vec<Connection>>,
    /// One permit for each connection that may be in use.
    permits: Semaphore,
    /// When to try the node again after it gave no answer or knew no leader, for writes and for reads. A node that
    /// knows no leader may still answer reads, correctly or not.
    probes: [Mutex<Option<Instant>>; 2],
}

impl Default for Pool {
    fn default() -> Pool {
        let permits = Semaphore::new(MAX_CONNECTIONS);
        Pool { idle: Mutex::default(), permits, probes: Default::default() }
    }
}

impl Pool {
    fn idle(&self) -> MutexGuard<'_, Vec<Connection>> {
        self.idle.lock()
    }

    fn probe(&self, route: usize) -> MutexGuard<'_, Option<Instant>> {
        self.probes[route].lock()
    }

    /// Whether the caller may use the node now.
    pub(super) fn admits(&self, route: usize) -> bool {
        let mut probe = self.probe(route);
        let now = Instant::now();
        let is_due = probe.is_none_or(|at| at <= now);
        if is_due && probe.is_some() {
            *probe = Some(now + PROBE_INTERVAL);
        }
        is_due
    }

    /// Whether the node helped with the last request.
    pub(super) fn is_helpful(&self, route: usize) -> bool {
        self.probe(route).is_none()
    }

    /// Records whether the node helped with a request.
    pub(super) fn record_result(&self, route: usize, is_helpful: bool) {
        *self.probe(route) = (!is_helpful).then(|| Instant::now() + PROBE_INTERVAL);
    }

    /// Returns the most recently used idle connection that the node has not closed.
    pub(super) fn take(&self) -> Option<Connection> {
        let mut idle = self.idle();
        loop {
            let connection = idle.pop()?;
            if connection.is_open() {
                return Some(connection);
            }
        }
    }

    /// Returns a connection without a pending answer to the pool.
    pub(super) fn put(&self, connection: Connection) {
        self.idle().push(connection);
    }

    /// Returns a permit to use one connection, or `None` if all are in use. Clients do not queue for permits, because
    /// the first in the queue would be those with the least time left.
    pub(super) fn try_acquire(&self) -> Option<SemaphorePermit<'_>> {
        self.permits.try_acquire().ok()
    }
}

/// A connection without a buffer, because there may be thousands of connections, most of them idle.
#[derive(Debug)]
pub(super) struct Connection(TcpStream);

impl Connection {
    pub(super) async fn open(address: &str) -> std::io::Result<Connection> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        Ok(Connection(stream))
    }

    /// Whether an idle connection can be used: the node has neither closed it nor sent anything.
    fn is_open(&self) -> bool {
        matches!(self.0.try_read(&mut [0]), Err(error) if error.kind() == ErrorKind::WouldBlock)
    }

    /// Sends a line and waits for the answer.
    pub(super) async fn exchange<T: DeserializeOwned>(
        &mut self,
        line: &[u8],
    ) -> std::io::Result<T> {
        self.0.write_all(line).await?;
        let mut response = Vec::with_capacity(RESPONSE_CAPACITY);
        while !response.ends_with(b"\n") {
            if self.0.read_buf(&mut response).await? == 0 {
                return Err(ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(serde_json::from_slice(&response)?)
    }
}
