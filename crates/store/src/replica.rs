//! A node's copy of the state machine, to which the consensus applies committed entries.
//!
//! It exists only in memory: a restarted node applies the whole log again. There are no snapshots.

use std::io::Cursor;
use std::sync::Arc;

use openraft::storage::RaftStateMachine;
use openraft::{
    AnyError, BasicNode, EntryPayload, ErrorSubject, ErrorVerb, OptionalSend, RaftSnapshotBuilder,
    Snapshot, SnapshotMeta, StorageIOError, StoredMembership,
};

use firedrill_record::history::{Call, Key, Message};
use parking_lot::RwLock;
use tokio::sync::watch;

use super::command::{Answer, Answers};
use super::error::BackendError;
use super::machine::Machine;
use super::raft::{LogEntry, LogId, StorageError, TypeConfig};

/// Shared between the consensus, which writes, and the client service, which reads.
#[derive(Debug, Clone, Default)]
pub(crate) struct Replica(Arc<RwLock<Applied>>);

#[derive(Debug, Default)]
struct Applied {
    machine: Machine,
    /// Wakes the subscribers.
    changes: watch::Sender<()>,
    last_log_id: Option<LogId>,
    membership: StoredMembership<u64, BasicNode>,
}

impl Replica {
    /// Reads the state that this node has applied. Other nodes may be ahead.
    pub(crate) fn read(&self, drill: u32, call: &Call) -> Answer {
        self.0.read().machine.read(drill, call)
    }
    /// Calls a function with the messages of a log, as far as this node has applied them.
    pub(crate) fn log<T>(&self, drill: u32, key: Key, read: impl FnOnce(&[Message]) -> T) -> T {
        read(self.0.read().machine.log(drill, key))
    }
    /// Returns a receiver that is notified whenever entries have been applied.
    pub(crate) fn changes(&self) -> watch::Receiver<()> {
        self.0.read().changes.subscribe()
    }
    /// Returns a copy of the current state.
    pub(crate) fn copy(&self) -> Machine {
        self.0.read().machine.clone()
    }
}

fn no_snapshots(verb: ErrorVerb) -> StorageError {
    let error = AnyError::error(BackendError::SnapshotsUnsupported);
    StorageIOError::new(ErrorSubject::Snapshot(None), verb, error).into()
}

impl RaftSnapshotBuilder<TypeConfig> for Replica {
    async fn build_snapshot(&mut self) -> Result<Snapshot<TypeConfig>, StorageError> {
        Err(no_snapshots(ErrorVerb::Write))
    }
}

impl RaftStateMachine<TypeConfig> for Replica {
    type SnapshotBuilder = Replica;

    async fn applied_state(
        &mut self,
    ) -> Result<(Option<LogId>, StoredMembership<u64, BasicNode>), StorageError> {
        let applied = self.0.read();
        Ok((applied.last_log_id, applied.membership.clone()))
    }

    async fn apply<I>(&mut self, entries: I) -> Result<Vec<Answers>, StorageError>
    where
        I: IntoIterator<Item = LogEntry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let mut applied = self.0.write();
        let applied = &mut *applied;
        let mut answers = vec![];
        for entry in entries {
            applied.last_log_id = Some(entry.log_id);
            answers.push(Answers(match entry.payload {
                EntryPayload::Blank => vec![],
                EntryPayload::Normal(batch) => {
                    batch.0.iter().map(|command| applied.machine.apply(command)).collect()
                }
                EntryPayload::Membership(membership) => {
                    applied.membership = StoredMembership::new(Some(entry.log_id), membership);
                    vec![]
                }
            }));
        }
        applied.changes.send_replace(());
        Ok(answers)
    }

    async fn get_snapshot_builder(&mut self) -> Replica {
        self.clone()
    }
    async fn begin_receiving_snapshot(&mut self) -> Result<Box<Cursor<Vec<u8>>>, StorageError> {
        Err(no_snapshots(ErrorVerb::Write))
    }
    async fn install_snapshot(
        &mut self,
        _meta: &SnapshotMeta<u64, BasicNode>,
        _snapshot: Box<Cursor<Vec<u8>>>,
    ) -> Result<(), StorageError> {
        Err(no_snapshots(ErrorVerb::Write))
    }
    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot<TypeConfig>>, StorageError> {
        Ok(None)
    }
}
