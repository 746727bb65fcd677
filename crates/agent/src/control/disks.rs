//! The protocol of the disk agent; see [`crate::disks`].

use std::io;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use futures::StreamExt;
use tokio_util::codec::{FramedRead, LinesCodec};

use super::connection::{AgentConnection, Protocol};
use crate::disks::protocol::{Done, LEASE, Order};

/// Timeout of an order, which may copy or search all data of a node.
const ORDER_TIMEOUT: Duration = Duration::from_secs(300);

/// The protocol of the disk agent.
#[derive(Debug)]
pub struct DiskProtocol;

impl Protocol for DiskProtocol {
    type Hello = String;
    type Order = Order;
    type Done = Done;

    fn heartbeat() -> Order {
        Order::Beat
    }
    fn max_duration(_: &Order) -> Duration {
        ORDER_TIMEOUT
    }
}

/// A connection to a disk agent.
pub type DiskAgent = AgentConnection<DiskProtocol>;

impl DiskAgent {
    /// Starts an agent on this machine. `binary` is the firedrill executable.
    pub async fn spawn(binary: &Path) -> io::Result<DiskAgent> {
        let mut command = tokio::process::Command::new(binary);
        command.args(["agent-disks", "--lease", &format!("{}s", LEASE.as_secs())]);
        // Ctrl-C must not reach it, and it must outlive the runner to remove its mounts.
        command.process_group(0).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut child = command.spawn()?;
        let pipes = child.stdin.take().zip(child.stdout.take());
        let (input, output) = pipes.ok_or(io::ErrorKind::BrokenPipe)?;
        let lines = FramedRead::new(output, LinesCodec::new());
        let lines = lines.map(|line| line.map_err(|error| error.to_string()));
        DiskAgent::handshake(Box::pin(lines), Box::pin(input), LEASE)
            .await
            .map_err(io::Error::other)
    }
}
