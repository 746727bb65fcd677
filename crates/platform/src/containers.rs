//! A target's access to the containers or pods of its nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::sync::mpsc;

use crate::TargetError;
use firedrill_agent::disks::protocol::TracedCalls;
use firedrill_core::condition::Condition;
use firedrill_host::command::{Output, OutputSink};
use firedrill_record::history::image::Image;
use firedrill_record::history::scaling::GroupSize;
use firedrill_record::history::spared::Spared;
use firedrill_record::inventory::NodeId;

/// The loss of a zone.
#[derive(Debug, Clone, Copy)]
pub struct ZoneLoss<'a> {
    /// The zone.
    pub zone: &'a str,
    /// The conditions that it gives the nodes.
    pub conditions: &'a BTreeMap<NodeId, Condition>,
    /// The addresses of other hosts that the nodes have called so far.
    pub called: &'a BTreeSet<SocketAddr>,
}

/// A command for the container of a node.
#[derive(Default)]
pub struct NodeCommand {
    /// The program with its arguments.
    pub argv: Vec<String>,
    /// How long the target waits for it. The target cannot end it.
    pub limit: Duration,
    /// Further environment variables.
    pub variables: Vec<(String, String)>,
    /// Gets all output while it runs.
    pub sink: Option<Arc<dyn OutputSink>>,
    /// Its standard input, which stays open for as long as the target waits for it. Not together with `variables`.
    pub input: Option<mpsc::UnboundedReceiver<String>>,
}

impl NodeCommand {
    /// A command with only these fields.
    pub fn new(argv: &[String], limit: Duration) -> NodeCommand {
        NodeCommand { argv: argv.into(), limit, ..NodeCommand::default() }
    }

    /// Its variables as `NAME=VALUE`.
    pub fn assignments(&self) -> Vec<String> {
        self.variables.iter().map(|(name, value)| format!("{name}={value}")).collect()
    }
}

/// Writes [`NodeCommand::input`] to a process, and keeps the stream open. Never returns.
pub async fn feed_input(
    input: Option<mpsc::UnboundedReceiver<String>>,
    mut stream: Option<impl AsyncWrite + Unpin>,
) {
    if let Some((mut input, stream)) = input.zip(stream.as_mut()) {
        while let Some(text) = input.recv().await {
            // The exit of the process tells why a write has failed.
            let _ = stream.write_all(text.as_bytes()).await;
            let _ = stream.flush().await;
        }
    }
    std::future::pending().await
}

/// The containers or pods of the nodes, and of their groups.
pub trait Containers: Send + Sync {
    /// Runs a command in the container of a node, and fails unless it exits with 0 in time.
    fn execute<'a>(
        &'a self,
        node: &'a NodeId,
        command: NodeCommand,
    ) -> BoxFuture<'a, Result<Output, TargetError>>;
    /// Counts the current pods or containers of these groups, in the same order, including those that are not nodes.
    /// Also lets clients use them, unless they do anyway.
    fn group_sizes<'a>(
        &'a self,
        groups: &'a [String],
    ) -> BoxFuture<'a, Result<Vec<GroupSize>, TargetError>>;
    /// The image of a node. `None`: it has no container now.
    fn image<'a>(&'a self, _node: &'a NodeId) -> BoxFuture<'a, Option<Image>> {
        Box::pin(async { None })
    }
    /// What the agents of a node have counted so far while they followed its system calls.
    fn traced_calls<'a>(&'a self, _node: &'a NodeId) -> BoxFuture<'a, TracedCalls> {
        Box::pin(async { TracedCalls::default() })
    }
    /// What the loss of a zone leaves running there, as far as the nodes call or name it.
    fn spared<'a>(&'a self, _loss: ZoneLoss<'a>) -> BoxFuture<'a, Vec<Spared>> {
        Box::pin(async { vec![] })
    }
}
