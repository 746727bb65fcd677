//! The state that a leader would have if all its proposals were committed. Only the bugs `early-ack` and
//! `split-brain` answer from it. Their writes are lost if the next leader's log does not contain them.
//!
//! Invariant: while this node leads, the state is exact. It starts from a state that includes the whole log, and
//! applies proposals in log order. If one of the two bugs is on, all proposals pass through this module.

use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use openraft::impls::ProgressResponder;
use openraft::raft::ClientWriteResult;
use openraft::type_config::alias::OneshotReceiverOf;
use tokio::sync::Mutex;

use firedrill_record::history::Call;

use super::command::{Answer, Batch, Command};
use super::consensus::Raft;
use super::error::UnknownOutcome;
use super::machine::Machine;
use super::propose::{COMMIT_TIMEOUT, ProposeError};
use super::raft::TypeConfig;
use super::read_index::{ReadError, ReadIndex};
use super::replica::Replica;

/// Resolves when the proposal is committed, or has failed.
pub(crate) type Committed = OneshotReceiverOf<TypeConfig, ClientWriteResult<TypeConfig>>;

/// The state ahead of the commit index.
pub(crate) struct SpeculativeState {
    raft: Raft,
    replica: Replica,
    reads: ReadIndex,
    /// Whether it may start without confirmation by a majority (the bug `split-brain`).
    skips_confirmation: bool,
    state: Mutex<Option<LeaderState>>,
}

struct LeaderState {
    term: u64,
    machine: Machine,
}

impl SpeculativeState {
    pub(crate) fn new(
        raft: Raft,
        replica: Replica,
        reads: ReadIndex,
        skips_confirmation: bool,
    ) -> SpeculativeState {
        SpeculativeState { raft, replica, reads, skips_confirmation, state: Mutex::new(None) }
    }

    /// Returns the current term if this node is the leader.
    fn term(&self) -> Option<u64> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        (metrics.state == ServerState::Leader).then_some(metrics.current_term)
    }

    /// Proposes a command and answers it before it is committed.
    pub(crate) async fn propose(
        &self,
        command: Command,
    ) -> Result<(Answer, Committed), ProposeError> {
        let mut state = self.state.lock().await;
        let machine = self.current(&mut state).await.map_err(|_| ProposeError::NotLeader)?;
        let answer = machine.apply(&command);
        let (responder, committed) = ProgressResponder::complete_only();
        match self.raft.client_write_ff(Batch(vec![command]), Some(responder)).await {
            Ok(()) => Ok((answer, committed)),
            Err(stopped) => {
                Err(ProposeError::Unknown(UnknownOutcome::ConsensusStopped(stopped.to_string())))
            }
        }
    }

    /// Reads a state that includes uncommitted proposals.
    pub(crate) async fn read(&self, drill: u32, call: &Call) -> Result<Answer, ReadError> {
        let mut state = self.state.lock().await;
        Ok(self.current(&mut state).await?.read(drill, call))
    }

    /// Returns the state for the term in which this node leads. Drops the state of an earlier term.
    async fn current<'a>(
        &self,
        state: &'a mut Option<LeaderState>,
    ) -> Result<&'a mut Machine, ReadError> {
        let term = self.term().ok_or(ReadError::NotLeader)?;
        if state.as_ref().is_none_or(|known| known.term != term) {
            *state = None;
            match self.reads.wait(COMMIT_TIMEOUT).await {
                // This node was isolated from the start, so its own state is all it has.
                Err(ReadError::Unconfirmed) if self.skips_confirmation => {}
                confirmed => confirmed?,
            }
        }
        Ok(&mut state
            .get_or_insert_with(|| LeaderState { term, machine: self.replica.copy() })
            .machine)
    }
}
