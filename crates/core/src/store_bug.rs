//! The switchable bugs of the demo store. Each one reproduces how real replicated systems lose or corrupt data.
//!
//! Invariant: a bug changes the logic of the store. It does not fake answers or depend on chance.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A bug that can be switched on with `--bug`, or with `bugs` in a scenario. Use the same bugs on all nodes.
#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    JsonSchema,
    clap::ValueEnum,
)]
#[serde(rename_all = "kebab-case")]
pub enum Bug {
    /// Every node answers reads from its own state, without checking that it is still the leader. This is like etcd
    /// before 3.0 with `quorum=false`, or Consul's `stale` mode. It shows when a node is isolated, paused or lagging.
    StaleReads,
    /// The leader acknowledges a write when it is in its own log, before it is committed. Redis and asynchronous
    /// PostgreSQL replication do the same. The write is lost if the leader is killed or isolated before it replicates
    /// the write.
    EarlyAck,
    /// Writes are acknowledged while they are only in the memory of the process, and are written to disk once per
    /// second. This is like a database with disabled log synchronization. The latest writes are lost if all nodes are
    /// killed at once.
    LostFsync,
    /// The log is written, but never synchronized. This is like PostgreSQL with `fsync=off`. A kill loses nothing,
    /// because the kernel still has the data. Writes are lost if a majority of the nodes loses power at once.
    NoFsync,
    /// A retried request is not recognized and takes effect again. This is like a producer without idempotence (Kafka
    /// before 0.11). It shows when a connection or leader is lost after a write took effect but before it was
    /// acknowledged.
    DuplicateAppend,
    /// Each step of a transaction, and each half of a transfer, is committed separately, so other clients see
    /// intermediate states. This is like a service that implements a transaction as several calls. Every concurrent
    /// reader can see it.
    DirtyTransactions,
    /// A leader that lost its majority continues to answer. It reads from its own state and accepts writes that are
    /// later discarded, when it learns of the new leader. This is like Elasticsearch before 7, or RabbitMQ's mirrored
    /// queues without `pause_minority`. It shows when the leader is separated from its peers but not from its
    /// clients.
    SplitBrain,
    /// A subscription that resumes starts with the next new message, and skips those since the subscriber's last one.
    /// This is like a gateway that relies on Redis publish/subscribe alone. It shows when subscribers lose their node.
    ResumeSkips,
    /// A retried publication is not recognized, so subscribers receive its message twice. This is like a chat service
    /// without IDs from its clients. It shows when an acknowledgement is lost or late.
    DuplicateDelivery,
}

impl Bug {
    /// All bugs.
    pub const ALL: [Bug; 9] = [
        Bug::StaleReads,
        Bug::EarlyAck,
        Bug::LostFsync,
        Bug::NoFsync,
        Bug::DuplicateAppend,
        Bug::DirtyTransactions,
        Bug::SplitBrain,
        Bug::ResumeSkips,
        Bug::DuplicateDelivery,
    ];

    /// Returns the name of the bug on the command line and in scenarios.
    pub fn name(self) -> &'static str {
        match self {
            Bug::StaleReads => "stale-reads",
            Bug::EarlyAck => "early-ack",
            Bug::LostFsync => "lost-fsync",
            Bug::NoFsync => "no-fsync",
            Bug::DuplicateAppend => "duplicate-append",
            Bug::DirtyTransactions => "dirty-transactions",
            Bug::SplitBrain => "split-brain",
            Bug::ResumeSkips => "resume-skips",
            Bug::DuplicateDelivery => "duplicate-delivery",
        }
    }
}

impl fmt::Display for Bug {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.pad(self.name())
    }
}

#[cfg(test)]
mod tests {
    use clap::ValueEnum;

    use super::*;

    #[test]
    fn bug_names_agree_on_the_command_line_and_in_scenarios() {
        assert_eq!(Bug::value_variants(), Bug::ALL);
        for bug in Bug::ALL {
            assert_eq!(Bug::from_str(bug.name(), false), Ok(bug));
            assert_eq!(serde_json::to_value(bug).unwrap(), bug.name());
        }
    }
}
