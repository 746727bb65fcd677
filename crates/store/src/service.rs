//! Answers clients: implements the rules for linearizability, and the places where each bug breaks them.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;

use firedrill_record::history::{Call, Reply};

use super::Bug;
use super::command::{Answer, Command, Op, Origin};
use super::consensus::{Raft, is_leading, since_quorum_ack};
use super::election_timer::ElectionTimer;
use super::error::{Refusal, UnknownOutcome};
use super::metrics::{self, ConsensusMetrics, RequestMetrics};
use super::options::Cluster;
use super::peer::Links;
use super::propose::{COMMIT_TIMEOUT, ProposeError, Proposer, lacks_majority, leadership_lost};
use super::protocol::{Redirect, Request, Response, Status, drill};
use super::read_index::{ReadError, ReadIndex};
use super::replica::Replica;
use super::speculative::{Committed, SpeculativeState};

/// Answers clients.
pub(crate) struct Service {
    pub(crate) cluster: Cluster,
    pub(crate) raft: Raft,
    pub(crate) replica: Replica,
    pub(crate) proposer: Proposer,
    pub(crate) reads: ReadIndex,
    pub(crate) speculative: SpeculativeState,
    pub(crate) bugs: BTreeSet<Bug>,
    pub(crate) election: Duration,
    pub(crate) timer: Arc<ElectionTimer>,
    pub(crate) links: Links,
    pub(crate) requests: RequestMetrics,
}

impl Service {
    /// Whether to drop a request if its client disconnects. If a bug is on, every request is completed.
    pub(crate) fn may_abandon(&self, request: &Request) -> bool {
        request.timeout().is_some() && self.bugs.is_empty()
    }

    /// Answers a request, except for status requests.
    pub(crate) async fn respond(&self, request: Request) -> Response {
        let timer = self.requests.start(&request);
        let client_timeout = request.timeout();
        let timeout = client_timeout.unwrap_or(COMMIT_TIMEOUT).min(COMMIT_TIMEOUT);
        let response = self.perform(request, timeout).await;
        timer.end(&response);
        match response {
            // Clients that send no timeout do not know the response `overloaded`.
            Response::Overloaded(_) if client_timeout.is_none() => {
                Response::NotLeader(Redirect::default())
            }
            response => response,
        }
    }

    async fn perform(&self, request: Request, timeout: Duration) -> Response {
        match request {
            Request::Operation { client, call, local: true, .. } => {
                response(self.replica.read(drill(client), &call))
            }
            Request::Operation { client, seq, call, .. } if call.is_read() => {
                self.read(client, seq, call, timeout).await
            }
            Request::Operation { client, seq, call, .. } => {
                let ops = split(call, self.has(Bug::DirtyTransactions));
                self.write(client, Some(seq), ops, timeout).await
            }
            Request::Publish { client, seq, publish, .. } => {
                let seq = (!self.has(Bug::DuplicateDelivery)).then_some(seq);
                self.write(client, seq, vec![Op::Call(publish)], timeout).await
            }
            Request::Open { client, seq, open, .. } => {
                let op = Op::Open { accounts: open.accounts, balance: open.balance };
                self.write(client, Some(seq), vec![op], timeout).await
            }
            Request::Remove { client, seq, remove: true } => {
                self.write(client, Some(seq), vec![Op::Remove], timeout).await
            }
            Request::Remove { .. } => Refusal::RemoveIsFalse.into(),
            Request::Subscribe { .. } | Request::Status { .. } => Refusal::NotAnOperation.into(),
        }
    }

    /// Whether this node leads a majority, or has heard from a leader recently.
    pub(crate) fn has_contact(&self) -> bool {
        if is_leading(&self.raft) {
            !self.lacks_quorum_for(self.election * 3)
        } else {
            self.timer.silence() < self.election * 3
        }
    }

    pub(crate) fn has(&self, bug: Bug) -> bool {
        self.bugs.contains(&bug)
    }

    async fn read(&self, client: u64, seq: u64, call: Call, timeout: Duration) -> Response {
        if self.has(Bug::DirtyTransactions) && matches!(call, Call::Txn { .. }) {
            return self.write(client, Some(seq), split(call, true), timeout).await;
        }
        let drill = drill(client);
        if self.has(Bug::StaleReads) {
            return response(self.replica.read(drill, &call));
        }
        if self.has(Bug::SplitBrain) && self.lost_majority() {
            return self.read_speculative(drill, &call).await;
        }
        match self.reads.wait(timeout).await {
            Ok(()) if self.has(Bug::EarlyAck) => self.read_speculative(drill, &call).await,
            Ok(()) => response(self.replica.read(drill, &call)),
            Err(ReadError::Unconfirmed) if self.has(Bug::SplitBrain) => {
                self.read_speculative(drill, &call).await
            }
            Err(ReadError::Overloaded) => self.refuse(),
            Err(ReadError::Unconfirmed | ReadError::NotLeader) => self.redirect(),
        }
    }

    async fn read_speculative(&self, drill: u32, call: &Call) -> Response {
        self.speculative.read(drill, call).await.map_or_else(|_| self.redirect(), response)
    }

    /// `seq`: `None` if a retry is not recognized.
    async fn write(
        &self,
        client: u64,
        seq: Option<u64>,
        ops: Vec<Op>,
        timeout: Duration,
    ) -> Response {
        let seq = if self.has(Bug::DuplicateAppend) { None } else { seq };
        let mut replies = vec![];
        for (part, op) in (0..).zip(ops) {
            let from = seq.map(|seq| Origin { client, seq, part });
            match self.commit(Command { drill: drill(client), from, op }, timeout).await {
                Ok(Answer::Ok(reply)) => replies.push(reply),
                Ok(answer) => return response(answer),
                // Earlier parts may have been committed.
                Err(ProposeError::NotLeader) if part > 0 => {
                    return UnknownOutcome::LeaderChangedBetweenParts.into();
                }
                Err(ProposeError::NotLeader) => return self.redirect(),
                Err(ProposeError::Overloaded) if part > 0 => {
                    return UnknownOutcome::OverloadedBetweenParts.into();
                }
                Err(ProposeError::Overloaded) => return self.refuse(),
                Err(ProposeError::Unknown(cause)) => return cause.into(),
            }
        }
        Response::Ok(join(replies))
    }

    async fn commit(&self, command: Command, timeout: Duration) -> Result<Answer, ProposeError> {
        if !is_leading(&self.raft) {
            return Err(ProposeError::NotLeader);
        }
        let work = async {
            if self.has(Bug::EarlyAck) {
                Ok(self.speculative.propose(command).await?.0)
            } else if self.has(Bug::SplitBrain) {
                let (answer, committed) = self.speculative.propose(command).await?;
                self.wait_for_commit_or_isolation(answer, committed).await
            } else {
                self.proposer.propose(command, timeout).await
            }
        };
        let timed_out = || ProposeError::Unknown(UnknownOutcome::CommitTimeout(COMMIT_TIMEOUT));
        tokio::time::timeout(COMMIT_TIMEOUT, work).await.unwrap_or_else(|_| Err(timed_out()))
    }

    /// The bug `split-brain`: a leader without a majority answers as if the command were committed.
    async fn wait_for_commit_or_isolation(
        &self,
        answer: Answer,
        committed: Committed,
    ) -> Result<Answer, ProposeError> {
        let isolated = async {
            while !self.lost_majority() {
                tokio::time::sleep(self.election / 10).await;
            }
        };
        tokio::select! {
            biased;
            written = committed => match written {
                Ok(Ok(written)) => Ok(written.data.0.into_iter().next().unwrap_or(answer)),
                Ok(Err(error)) if lacks_majority(&error) => Ok(answer),
                Ok(Err(error)) => Err(leadership_lost(&error)),
                Err(error) => Err(leadership_lost(&error)),
            },
            () = isolated => Ok(answer),
        }
    }

    /// Refuses a request that has not started. If a majority does not respond, the queue says nothing about the load,
    /// so the client should look for another leader.
    fn refuse(&self) -> Response {
        if self.lacks_quorum_for(self.election / 2) {
            return Response::NotLeader(Redirect::default());
        }
        Refusal::Overloaded.into()
    }

    /// Whether this node is the leader but has not heard from a majority for an election timeout.
    fn lost_majority(&self) -> bool {
        self.lacks_quorum_for(self.election)
    }

    /// Whether this node is the leader but has not heard from a majority for longer than `limit`.
    fn lacks_quorum_for(&self, limit: Duration) -> bool {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let since_quorum_ack = since_quorum_ack(&metrics);
        metrics.state == ServerState::Leader && since_quorum_ack.is_some_and(|t| t > limit)
    }

    fn name_of(&self, id: Option<u64>) -> Option<String> {
        let index = usize::try_from(id?).ok()?;
        self.cluster.members.get(index).map(|(name, _)| name.clone())
    }

    fn redirect(&self) -> Response {
        let leader = self.raft.metrics().borrow_watched().current_leader;
        // Do not redirect the client to this node, which has just refused the request.
        let leader = self.name_of(leader.filter(|id| *id != self.cluster.me));
        let address = leader.as_ref().and_then(|name| self.cluster.clients.get(name).cloned());
        Response::NotLeader(Redirect { leader, address })
    }

    /// Returns the metrics of this node in Prometheus' text format.
    pub(crate) async fn metrics(&self) -> String {
        let metrics = self.raft.metrics().borrow_watched().clone();
        let is_leader = metrics.state == ServerState::Leader;
        let reachable = self.links.count_reachable(self.cluster.me, self.election * 2) + 1;
        let consensus = ConsensusMetrics {
            is_leader,
            term: metrics.current_term,
            committed: metrics.local_committed.map_or(0, |id| id.index),
            reachable: if is_leader { reachable } else { 0 },
        };
        metrics::render(&self.requests, consensus)
    }

    /// Returns the status of this node.
    pub(crate) fn status(&self) -> Status {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        Status {
            name: self.name_of(Some(self.cluster.me)).unwrap_or_default(),
            role: role(metrics.state).into(),
            leader: self.name_of(metrics.current_leader),
            term: metrics.current_term,
            applied: metrics.last_applied.map(|id| id.index),
            last_log: metrics.last_log_index,
        }
    }
}

fn role(state: ServerState) -> &'static str {
    match state {
        ServerState::Leader => "leader",
        ServerState::Follower => "follower",
        ServerState::Candidate => "candidate",
        ServerState::Learner | ServerState::Shutdown => "learner",
    }
}

fn response(answer: Answer) -> Response {
    match answer {
        Answer::Ok(reply) => Response::Ok(reply),
        Answer::Refused(reason) => Response::Fail(reason),
        Answer::Superseded => UnknownOutcome::Superseded.into(),
    }
}

/// Converts a call to a single operation. With the bug `dirty-transactions`, splits it into its steps.
fn split(call: Call, dirty: bool) -> Vec<Op> {
    match call {
        Call::Txn { steps } if dirty && !steps.is_empty() => {
            steps.into_iter().map(|step| Op::Call(Call::Txn { steps: Box::new([step]) })).collect()
        }
        Call::Transfer { from, to, amount } if dirty => {
            vec![Op::Withdraw { account: from, amount }, Op::Deposit { account: to, amount }]
        }
        call => vec![Op::Call(call)],
    }
}

/// Combines the replies to a split call. A single reply is returned unchanged.
fn join(replies: Vec<Reply>) -> Reply {
    let mut joined: Option<Reply> = None;
    for reply in replies {
        joined = Some(match (joined, reply) {
            (Some(Reply::Txn(steps)), Reply::Txn(more)) => {
                Reply::Txn(steps.into_iter().chain(more).collect())
            }
            (_, reply) => reply,
        });
    }
    joined.unwrap_or(Reply::Done)
}

#[cfg(test)]
mod tests {
    use super::super::machine::Machine;
    use super::*;
    use firedrill_record::history::Step;

    fn apply(machine: &mut Machine, op: &Op) -> Reply {
        match machine.apply(&Command { drill: 0, from: None, op: op.clone() }) {
            Answer::Ok(reply) => reply,
            other => panic!("{op:?}: {other:?}"),
        }
    }

    #[test]
    fn transfer_is_atomic_unless_dirty() {
        let transfer = Call::Transfer { from: 0, to: 1, amount: 4 };
        let mut machine = Machine::default();
        apply(&mut machine, &Op::Open { accounts: 2, balance: 10 });
        let whole = split(transfer.clone(), false);
        assert_eq!(whole, [Op::Call(transfer.clone())]);
        let halves = split(transfer, true);
        assert_eq!(halves.len(), 2);
        apply(&mut machine, &halves[0]);
        let half = Reply::Balances(Box::new([(0, 6), (1, 10)].into()));
        assert_eq!(machine.read(0, &Call::Balances), Answer::Ok(half));
        apply(&mut machine, &halves[1]);
        let done = Reply::Balances(Box::new([(0, 6), (1, 14)].into()));
        assert_eq!(machine.read(0, &Call::Balances), Answer::Ok(done));
    }

    #[test]
    fn split_transaction_returns_the_same_reply() {
        let steps: Box<[Step]> =
            [Step::Append { key: 1, value: 7 }, Step::Read { key: 1 }, Step::Read { key: 2 }]
                .into();
        let whole = split(Call::Txn { steps: steps.clone() }, false);
        let torn = split(Call::Txn { steps }, true);
        assert_eq!((whole.len(), torn.len()), (1, 3));
        let run = |ops: Vec<Op>| {
            let mut machine = Machine::default();
            join(ops.iter().map(|op| apply(&mut machine, op)).collect())
        };
        assert_eq!(run(torn), run(whole));
    }

    #[test]
    fn empty_transaction_has_a_reply() {
        for dirty in [false, true] {
            let ops = split(Call::Txn { steps: Box::new([]) }, dirty);
            assert_eq!(apply(&mut Machine::default(), &ops[0]), Reply::Txn(Box::default()));
        }
    }
}
