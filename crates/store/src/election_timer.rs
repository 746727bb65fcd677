//! Decides when to send heartbeats and when to start an election.
//!
//! A leader sends four heartbeats per election timeout. If a node has not heard from a leader for one to two timeouts
//! (a random time), it first asks its peers whether they would vote for it (Raft's pre-vote). So an isolated node
//! never increases its term and does not disturb the others when it returns, and a leader that others still hear is
//! not replaced.
//!
//! If tasks of this node run late, the machine is busy and the leader's heartbeats are probably late, too. The node
//! then waits longer before it starts an election.
//!
//! If a leader has not heard from a majority for two timeouts, it stops its heartbeats until a majority is reachable
//! again, so that its followers elect another leader (Raft's check-quorum). Otherwise a leader that can send but not
//! receive would block them forever.
//!
//! Invariant: the consensus protects the data. Wrong decisions in this module only cost time.

use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt};
use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use parking_lot::Mutex;
use rand::RngExt;
use tokio::time::Instant;

use super::consensus::{Raft, since_quorum_ack};
use super::peer::{self, Links, Poll};
use super::raft;

/// What a node knows about its leader.
pub(crate) struct ElectionTimer {
    election: Duration,
    last_contact: Mutex<Instant>,
}

impl ElectionTimer {
    /// Starts as if the node had just heard from a leader, so that it waits before its first election.
    pub(crate) fn new(election: Duration) -> ElectionTimer {
        ElectionTimer { election, last_contact: Mutex::new(Instant::now()) }
    }

    /// Records that a leader was heard, or that this node voted for another one.
    pub(crate) fn record_contact(&self) {
        *self.last_contact.lock() = Instant::now();
    }

    /// Returns the interval at which a node reports that it still works on a call.
    pub(crate) fn keepalive_interval(&self) -> Duration {
        self.election / 6
    }

    /// The time since the last contact.
    pub(crate) fn silence(&self) -> Duration {
        self.last_contact.lock().elapsed()
    }

    /// Whether this node would vote for the sender: it does not hear a leader, and the sender's log is at least as
    /// long as its own.
    pub(crate) fn grants_pre_vote(&self, raft: &Raft, request: &Poll) -> bool {
        let last_log = raft.data_metrics().borrow_watched().last_log;
        // The lease of a voter is slightly longer than the timeout.
        let lease = self.election + Duration::from_millis(10);
        self.silence() >= lease && request.last_log >= last_log
    }

    /// Sends heartbeats while this node is the leader, and starts elections when there is none. Never returns.
    pub(crate) async fn run(&self, raft: &Raft, links: &Links, me: u64) {
        let mut ticks = tokio::time::interval(self.election / 4);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut campaigned_at = Instant::now();
        let mut timeout = self.random_timeout();
        let mut leads_since = None;
        let mut delay = Duration::ZERO;
        loop {
            // A busy machine runs tasks late, probably the leader's, too. Wait longer before an election.
            let slept_at = Instant::now();
            let lateness = ticks.tick().await.max(slept_at).elapsed();
            delay = (delay.mul_f64(0.9)).max(lateness).min(self.election / 2);
            let (state, since_quorum_ack) = {
                let metrics = raft.metrics();
                let metrics = metrics.borrow_watched();
                (metrics.state, since_quorum_ack(&metrics))
            };
            if state == ServerState::Leader {
                let since = leads_since.get_or_insert_with(Instant::now).elapsed();
                let since_quorum_ack = since_quorum_ack.unwrap_or(since).min(since);
                if self.holds_majority(raft, links, me, since_quorum_ack).await {
                    // This only fails if the consensus has stopped, and then the whole node stops.
                    let _ = raft.trigger().heartbeat().await;
                }
                continue;
            }
            leads_since = None;
            links.mute(false);
            let voter = matches!(state, ServerState::Follower | ServerState::Candidate);
            if voter && self.silence().min(campaigned_at.elapsed()) >= timeout + delay * 4 {
                if poll(raft, links, me, self.poll_timeout(), |granted| granted).await {
                    let _ = raft.trigger().elect(false).await;
                }
                campaigned_at = Instant::now();
                timeout = self.random_timeout();
            }
        }
    }

    /// Whether this leader may continue to send heartbeats.
    async fn holds_majority(
        &self,
        raft: &Raft,
        links: &Links,
        me: u64,
        since_quorum_ack: Duration,
    ) -> bool {
        if since_quorum_ack < self.election {
            self.record_contact();
        }
        let lost = since_quorum_ack > self.election * 2
            && !poll(raft, links, me, self.poll_timeout(), |_| true).await;
        links.mute(lost);
        !lost
    }

    /// The time limit of a poll. It is the same as for replication, so that a successful poll means that replication
    /// works.
    fn poll_timeout(&self) -> Duration {
        raft::call_limit(self.election)
    }

    fn random_timeout(&self) -> Duration {
        self.election.mul_f64(rand::rng().random_range(1.0..2.0))
    }
}

/// Whether a majority, including this node, gives an answer that `counts`.
async fn poll(
    raft: &Raft,
    links: &Links,
    me: u64,
    limit: Duration,
    is_vote: impl Fn(bool) -> bool,
) -> bool {
    let request = Poll { last_log: raft.data_metrics().borrow_watched().last_log };
    let polls = links.others(me).map(|link| peer::poll(link, request.clone(), limit));
    let mut answers: FuturesUnordered<_> = polls.collect();
    let mut votes = 1;
    let members = answers.len() + 1;
    while votes <= members / 2 {
        match answers.next().await {
            Some(Some(answer)) if is_vote(answer) => votes += 1,
            Some(_) => {}
            None => return false,
        }
    }
    true
}
