//! A node's copy of the state machine, to which the consensus applies committed entries.
//!
//! It exists only in memory: a restarted node applies the whole log again. There are no snapshots.

use std::io;
use std::sync::Arc;

use futures::{Stream, TryStreamExt};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::type_config::alias::{SnapshotMetaOf, SnapshotOf, StoredMembershipOf};
use openraft::{EntryPayload, OptionalSend, RaftSnapshotBuilder, StoredMembership};

use firedrill_record::history::{Call, Key, Message};
use parking_lot::RwLock;
use tokio::sync::watch;

use super::command::{Answer, Answers};
use super::error::BackendError;
use super::machine::Machine;
use super::raft::{LogEntry, LogId, TypeConfig};

/// Shared between the consensus, which writes, and the client service, which reads.
#[derive(Debug, Clone, Default)]
pub(crate) struct Replica(Arc<RwLock<Applied>>);

#[derive(Debug, Default)]
struct Applied {
    machine: Machine,
    /// Wakes the subscribers.
    changes: watch::Sender<()>,
    last_log_id: Option<LogId>,
    membership: StoredMembershipOf<TypeConfig>,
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

    fn apply_entry(&self, entry: LogEntry) -> Answers {
        let applied = &mut *self.0.write();
        applied.last_log_id = Some(entry.log_id);
        let answers = match entry.payload {
            EntryPayload::Blank => vec![],
            EntryPayload::Normal(batch) => {
                batch.0.iter().map(|command| applied.machine.apply(command)).collect()
            }
            EntryPayload::Membership(membership) => {
                applied.membership = StoredMembership::new(Some(entry.log_id), membership);
                vec![]
            }
        };
        applied.changes.send_replace(());
        Answers(answers)
    }
}

impl RaftSnapshotBuilder<TypeConfig> for Replica {
    type SnapshotData = ();

    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<TypeConfig, ()>> {
        Err(io::Error::other(BackendError::SnapshotsUnsupported))
    }
}

impl RaftStateMachine<TypeConfig> for Replica {
    type SnapshotData = ();
    type SnapshotBuilder = Replica;

    async fn applied_state(
        &mut self,
    ) -> io::Result<(Option<LogId>, StoredMembershipOf<TypeConfig>)> {
        let applied = self.0.read();
        Ok((applied.last_log_id, applied.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        while let Some((entry, responder)) = entries.try_next().await? {
            let answers = self.apply_entry(entry);
            if let Some(responder) = responder {
                responder.send(answers);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Replica {
        self.clone()
    }

    async fn install_snapshot(&mut self, _: &SnapshotMetaOf<TypeConfig>, _: ()) -> io::Result<()> {
        Err(io::Error::other(BackendError::SnapshotsUnsupported))
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<TypeConfig, ()>>> {
        Ok(None)
    }
}
