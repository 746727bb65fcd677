//! Polls the replication state of each member, if a check needs it, and records the changes.
//!
//! The drill waits for the members without load, so that no other figure depends on them.
//!
//! Invariant: between two records of a member, every poll returned the state in the first one. [`Watch::end`] records
//! all members again, so that the record shows when polling ended.

mod data;
mod roster;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::events::Bus;
use data::{Comparison, Reads};
use firedrill_core::event::EventKind;
use firedrill_core::runtime;
use firedrill_record::history::{Call, MemberStatus, Membership, NodeEvent, NodeEventKind, Time};
use firedrill_record::inventory::NodeId;
use firedrill_workload::client::{Driver, MEMBER_STATUS_TIMEOUT};
pub(super) use roster::Roster;

/// Pause between two polls.
const PAUSE: Duration = Duration::from_millis(500);
/// How long all members must be caught up before they count as recovered. A member in a crash loop may look healthy
/// for a moment.
const STABLE_FOR: Duration = Duration::from_secs(1);

/// Summary of the polls so far.
#[derive(Debug, Clone, Default)]
struct PollSummary {
    /// Start of the latest poll.
    polled_at: Time,
    /// Start of the first poll since which all members were always caught up. `None`: some member is not.
    full_since: Option<Time>,
    /// The client does not support this query, so polling is pointless.
    is_unsupported: bool,
    /// Whether the latest poll began after the load.
    is_quiet: bool,
    /// The first member that is not caught up, with its state.
    degraded: Option<String>,
}

/// The latest poll of a [`Watch`].
pub(super) struct LatestPoll(watch::Receiver<PollSummary>);

impl LatestPoll {
    /// Why the members are not known to be caught up since the last change. `None` also if the client cannot ask them.
    pub(super) fn objection(&self, changed: Option<Time>) -> Option<String> {
        let summary = self.0.borrow();
        let is_full = summary.full_since.is_some() && Some(summary.polled_at) >= changed;
        let reason =
            || summary.degraded.clone().unwrap_or("the members have not answered yet".into());
        (!is_full && !summary.is_unsupported).then(reason)
    }
}

/// Polls until [`Watch::end`]. Dropping it stops polling without recording anything.
pub(super) struct Watch {
    stop: CancellationToken,
    summary: watch::Receiver<PollSummary>,
    task: JoinHandle<Vec<NodeId>>,
    reads: watch::Sender<Reads>,
    /// Whether it polls the system of the workload.
    has_load: bool,
}

impl Watch {
    /// Starts to poll these nodes, except for those that are known not to be members. `group`: the group whose own
    /// client `driver` is. `calls`: the reads of what the drill writes.
    pub(super) fn start(
        nodes: Vec<NodeId>,
        roster: Arc<Roster>,
        driver: Arc<dyn Driver>,
        bus: Arc<Bus>,
        group: Option<String>,
        calls: Vec<Call>,
    ) -> Watch {
        let reads = watch::Sender::new(Reads { calls, is_quiet: false });
        let has_load = group.is_none();
        let mut current = reads.subscribe();
        let (sender, summary) = watch::channel(PollSummary::default());
        let stop = CancellationToken::new();
        let mut poller = Poller {
            nodes,
            roster,
            driver,
            bus,
            group,
            known: BTreeMap::new(),
            last: None,
            comparison: Comparison::default(),
        };
        let until = stop.clone();
        let task = runtime::spawn(async move {
            while !until.is_cancelled() {
                let before = sender.borrow().full_since;
                let reads = current.borrow_and_update().clone();
                let summary = poller.poll(before, &reads).await;
                let is_unsupported = summary.is_unsupported;
                sender.send_replace(summary);
                if is_unsupported {
                    until.cancelled().await;
                    break;
                }
                tokio::select! {
                    () = until.cancelled() => {}
                    () = tokio::time::sleep(PAUSE) => {}
                }
            }
            poller.record_last_states()
        });
        Watch { stop, summary, task, reads, has_load }
    }

    /// Declares that no client writes any more. `final_calls`: the reads of all data of the workload.
    pub(super) fn end_load(&self, final_calls: &[Call]) {
        self.reads.send_modify(|reads| {
            reads.is_quiet = true;
            if self.has_load {
                reads.calls = final_calls.into();
            }
        });
    }

    pub(super) fn latest(&self) -> LatestPoll {
        LatestPoll(self.summary.clone())
    }

    /// Returns when all members have recovered after `healed`, when `limit` has passed, or when the client does not
    /// support the query.
    pub(super) async fn wait_for_recovery(&mut self, healed: Time, limit: Time) {
        let compares = !self.reads.borrow().calls.is_empty();
        let over = |summary: &PollSummary| {
            let recovered = summary.full_since.is_some_and(|since| {
                summary.polled_at >= healed && summary.polled_at.since(since) >= STABLE_FOR
            });
            // Wait for a poll that begins after the limit: it proves that the members were late.
            let is_over = recovered || summary.polled_at > limit;
            summary.is_unsupported || is_over && (summary.is_quiet || !compares)
        };
        // Fails if polling has ended.
        let _ = self.summary.wait_for(over).await;
    }

    /// Whether all members have recovered, or their state is unavailable.
    pub(super) fn has_recovered(&self, healed: Time) -> bool {
        let summary = self.summary.borrow();
        summary.is_unsupported || (summary.full_since.is_some() && summary.polled_at >= healed)
    }

    /// Stops polling, and records the current state of each member. Returns the absent ones.
    pub(super) async fn end(mut self) -> Vec<NodeId> {
        self.stop.cancel();
        // If the driver panicked, the missing records show it.
        (&mut self.task).await.unwrap_or_default()
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// The time of a poll.
#[derive(Debug, Clone, Copy)]
struct PollTime {
    started_at: Time,
    ended_at: Time,
    /// Start of the previous poll. For the first poll, its own start.
    before: Time,
}

struct Poller {
    nodes: Vec<NodeId>,
    roster: Arc<Roster>,
    driver: Arc<dyn Driver>,
    bus: Arc<Bus>,
    group: Option<String>,
    /// Each member's state in the latest poll.
    known: BTreeMap<NodeId, MemberStatus>,
    last: Option<PollTime>,
    comparison: Comparison,
}

impl Poller {
    async fn poll(&mut self, full_before: Option<Time>, reads: &Reads) -> PollSummary {
        let started_at = self.bus.clock.now();
        let answer = timeout(MEMBER_STATUS_TIMEOUT, self.driver.member_statuses()).await;
        let before_this = self.last.map_or(started_at, |last| last.started_at);
        let mut poll = PollTime { started_at, ended_at: self.bus.clock.now(), before: before_this };
        let is_unsupported = matches!(answer, Ok(None));
        let why = match answer {
            Ok(None) => "the client does not support member states",
            Ok(Some(_)) => "the client did not report its state",
            Err(_) => "the client did not answer in time",
        };
        let mut states: BTreeMap<NodeId, MemberStatus> =
            answer.ok().flatten().into_iter().flatten().collect();
        let is = |node: &NodeId, kind| self.roster.of(node).unwrap_or(Membership::Replica) == kind;
        let mut members = self.nodes.iter().filter(|node| !is(node, Membership::Outsider));
        if members.all(|node| states.get(node) == Some(&MemberStatus::Full)) {
            let replicas = self.nodes.iter().filter(|node| is(node, Membership::Replica));
            let replicas: Vec<_> = replicas.cloned().collect();
            let lacking = self
                .comparison
                .poll(self.driver.as_ref(), &replicas, reads, full_before.is_some())
                .await;
            if !lacking.is_empty() {
                poll.ended_at = self.bus.clock.now();
            }
            states.extend(lacking);
        }
        let mut degraded = None;
        for node in self.nodes.clone() {
            if self.roster.of(&node) == Some(Membership::Outsider) {
                self.known.remove(&node);
                continue;
            }
            let state = states.remove(&node).unwrap_or_else(|| MemberStatus::Unknown(why.into()));
            if state != MemberStatus::Full {
                degraded.get_or_insert_with(|| format!("member {node} is {}", state.describe()));
            }
            self.record_change(node, state, poll);
        }
        self.last = Some(poll);
        let full_since = degraded.is_none().then(|| full_before.unwrap_or(started_at));
        PollSummary {
            polled_at: started_at,
            full_since,
            is_unsupported,
            is_quiet: reads.is_quiet,
            degraded,
        }
    }

    /// Records the state of a node if it changed.
    fn record_change(&mut self, node: NodeId, state: MemberStatus, poll: PollTime) {
        let before = self.known.insert(node.clone(), state.clone());
        if before.as_ref().is_some_and(|before| before.eq_ignoring_digits(&state)) {
            return;
        }
        let is_expected = before.is_none() && state == MemberStatus::Full;
        let event = state_event(node, state, poll);
        self.bus.emit_at(event.at, member_event(self.group.as_deref(), event, !is_expected));
    }

    /// Records each member's latest state again. Returns the absent ones.
    fn record_last_states(&self) -> Vec<NodeId> {
        let Some(last) = self.last else { return vec![] };
        for (node, state) in &self.known {
            let event = state_event(node.clone(), state.clone(), last);
            self.bus.emit(member_event(self.group.as_deref(), event, false));
        }
        let absent = self.known.iter().filter(|(_, s)| matches!(s, MemberStatus::Absent(_)));
        absent.map(|(node, _)| node.clone()).collect()
    }
}

/// The event for a state that the client of the workload, or of this group, reports.
fn member_event(group: Option<&str>, event: NodeEvent, is_change: bool) -> EventKind {
    match group {
        Some(group) => EventKind::GroupMember { group: group.into(), event, is_change },
        None if is_change => EventKind::Node(event),
        None => EventKind::MemberState(event),
    }
}

fn state_event(node: NodeId, state: MemberStatus, poll: PollTime) -> NodeEvent {
    NodeEvent {
        at: poll.ended_at,
        node,
        kind: NodeEventKind::Stands { standing: state, after: poll.before },
    }
}

#[cfg(test)]
mod tests;
