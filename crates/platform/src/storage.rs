//! A target's access to the data of its nodes, for backups, disasters, and the search for clear text.

use futures::future::BoxFuture;

use crate::{NodeCommand, TargetError};
use firedrill_agent::folders::Examined;
use firedrill_agent::plaintext::{Marks, Scan};
use firedrill_host::command::Output;
use firedrill_record::inventory::NodeId;
use firedrill_scenario::Variable;

/// The data and the traffic of nodes.
pub trait Storage: Send + Sync {
    /// The value of a placeholder in a command for this node. `is_inside`: the command runs in the node's container.
    /// `None`: it has the same value as for all targets, or none.
    fn placeholder<'a>(
        &'a self,
        node: &'a NodeId,
        variable: &'a Variable,
        is_inside: bool,
    ) -> BoxFuture<'a, Result<Option<String>, TargetError>>;

    /// Searches the data of a node. With `destroys`, the node must be down, and all of its data except the named
    /// volumes is destroyed after that. Fails if this run did not create that data.
    fn examine<'a>(
        &'a self,
        node: &'a NodeId,
        marks: &'a Marks,
        destroys: Option<&'a [String]>,
    ) -> BoxFuture<'a, Result<Examined, TargetError>>;

    /// Searches the log files that a node writes. `marks` has that goal. Only files that are known to be the node's
    /// count as examined bytes.
    fn search_log_files<'a>(
        &'a self,
        node: &'a NodeId,
        marks: &'a Marks,
    ) -> BoxFuture<'a, Result<Scan, TargetError>> {
        Box::pin(async { Ok(self.examine(node, marks, None).await?.scan) })
    }

    /// Whether [`Storage::search_log_files`] sees all files that a node can write.
    fn sees_all_files(&self) -> bool {
        false
    }

    /// Searches the traffic between nodes from the first call on, and returns the result since the last one.
    fn search_links<'a>(&'a self, marks: &'a Marks) -> BoxFuture<'a, Scan>;

    /// Gives a node that is down the files that a command on this machine has written to its `{data}`.
    fn load_data<'a>(&'a self, _node: &'a NodeId) -> BoxFuture<'a, Result<(), TargetError>> {
        Box::pin(async { Ok(()) })
    }

    /// Like [`crate::Containers::execute`], for a node that is down.
    fn execute_stopped<'a>(
        &'a self,
        _node: &'a NodeId,
        _command: NodeCommand,
    ) -> Option<BoxFuture<'a, Result<Output, TargetError>>> {
        None
    }
}
