//! A target's access to the containers or pods of its nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use futures::future::BoxFuture;

use crate::TargetError;
use firedrill_agent::command::Output;
use firedrill_core::condition::Condition;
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

/// The containers or pods of the nodes, and of their groups.
pub trait Containers: Send + Sync {
    /// Runs a command in the container of a node, and fails unless it exits with 0 within `limit`.
    fn execute<'a>(
        &'a self,
        node: &'a NodeId,
        argv: &'a [String],
        limit: Duration,
    ) -> BoxFuture<'a, Result<Output, TargetError>>;
    /// Counts the current pods or containers of these groups, in the same order, including those that are not nodes.
    /// Also lets clients use them, unless they do anyway.
    fn group_sizes<'a>(
        &'a self,
        groups: &'a [String],
    ) -> BoxFuture<'a, Result<Vec<GroupSize>, TargetError>>;
    /// What the loss of a zone leaves running there, as far as the nodes call or name it.
    fn spared<'a>(&'a self, _loss: ZoneLoss<'a>) -> BoxFuture<'a, Vec<Spared>> {
        Box::pin(async { vec![] })
    }
}
