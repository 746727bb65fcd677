//! Polls the replication state of each member, if a check needs it, and records the changes.
//!
//! Invariant: between two records of a member, every poll returned the state in the first one. [`Watch::end`] records
//! all members again, so that the record shows when polling ended.

mod roster;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::event::{Event, Stamped};
use firedrill_check::history::file::Writer;
use firedrill_check::history::{Membership, NodeEvent, NodeEventKind, Standing, Time};
use firedrill_check::inventory::NodeId;
use firedrill_core::runtime;
use firedrill_workload::Clock;
use firedrill_workload::client::{Driver, MEMBER_STATUS_TIMEOUT};
pub(super) use roster::Roster;

/// Pause between two polls.
const PAUSE: Duration = Duration::from_millis(500);
/// How long all members must be caught up before they count as recovered. A member in a crash loop may look healthy
/// for a moment.
const STAYS: Duration = Duration::from_secs(1);

/// Where to report the results.
pub(super) struct Told {
    pub(super) writer: Arc<Writer>,
    pub(super) events: UnboundedSender<Stamped>,
    pub(super) clock: Clock,
}

/// Summary of the polls so far.
#[derive(Debug, Clone, Default)]
struct Seen {
    /// Start of the latest poll.
    asked: Time,
    /// Start of the first poll since which all members were always caught up. `None`: some member is not.
    full_since: Option<Time>,
    /// The client does not support this query, so polling is pointless.
    untold: bool,
}

/// Polls until [`Watch::end`]. Dropping it stops polling without recording anything.
pub(super) struct Watch {
    stop: CancellationToken,
    seen: watch::Receiver<Seen>,
    task: JoinHandle<Vec<NodeId>>,
}

impl Watch {
    /// Starts to poll these nodes, except for those that are known not to be members.
    pub(super) fn begin(
        nodes: Vec<NodeId>,
        roster: Arc<Roster>,
        driver: Arc<dyn Driver>,
        told: Told,
    ) -> Watch {
        let (sender, seen) = watch::channel(Seen::default());
        let stop = CancellationToken::new();
        let mut asking = Asking { nodes, roster, driver, told, known: BTreeMap::new(), last: None };
        let until = stop.clone();
        let task = runtime::spawn(async move {
            while !until.is_cancelled() {
                let before = sender.borrow().full_since;
                let seen = asking.ask(before).await;
                let untold = seen.untold;
                sender.send_replace(seen);
                if untold {
                    until.cancelled().await;
                    break;
                }
                tokio::select! {
                    () = until.cancelled() => {}
                    () = tokio::time::sleep(PAUSE) => {}
                }
            }
            asking.sign_off()
        });
        Watch { stop, seen, task }
    }

    /// Returns when all members have recovered after `healed`, when `limit` has passed, or when the client does not
    /// support the query.
    pub(super) async fn back(&mut self, healed: Time, limit: Time) {
        let over = |seen: &Seen| {
            let back = seen
                .full_since
                .is_some_and(|since| seen.asked >= healed && seen.asked.since(since) >= STAYS);
            // Wait for a poll that begins after the limit: it proves that the members were late.
            back || seen.untold || seen.asked > limit
        };
        // Fails if polling has ended.
        let _ = self.seen.wait_for(over).await;
    }

    /// Whether all members have recovered, or their state is unavailable.
    pub(super) fn is_back(&self, healed: Time) -> bool {
        let seen = self.seen.borrow();
        seen.untold || (seen.full_since.is_some() && seen.asked >= healed)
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
struct Ask {
    began: Time,
    ended: Time,
    /// Start of the previous poll. For the first poll, its own start.
    before: Time,
}

struct Asking {
    nodes: Vec<NodeId>,
    roster: Arc<Roster>,
    driver: Arc<dyn Driver>,
    told: Told,
    /// Each member's state in the latest poll.
    known: BTreeMap<NodeId, Standing>,
    last: Option<Ask>,
}

impl Asking {
    async fn ask(&mut self, full_before: Option<Time>) -> Seen {
        let began = self.told.clock.now();
        let answer = timeout(MEMBER_STATUS_TIMEOUT, self.driver.member_statuses()).await;
        let before_this = self.last.map_or(began, |last| last.began);
        let ask = Ask { began, ended: self.told.clock.now(), before: before_this };
        let untold = matches!(answer, Ok(None));
        let why = match answer {
            Ok(None) => "the client does not support member states",
            Ok(Some(_)) => "the client did not report its state",
            Err(_) => "the client did not answer in time",
        };
        let mut said: BTreeMap<NodeId, Standing> =
            answer.ok().flatten().into_iter().flatten().collect();
        let mut full = true;
        for node in self.nodes.clone() {
            if self.roster.of(&node) == Some(Membership::Outsider) {
                self.known.remove(&node);
                continue;
            }
            let standing = said.remove(&node).unwrap_or_else(|| Standing::Unknown(why.into()));
            full &= standing == Standing::Full;
            self.note(node, standing, ask);
        }
        self.last = Some(ask);
        let full_since = full.then(|| full_before.unwrap_or(began));
        Seen { asked: began, full_since, untold }
    }

    /// Records the state of a node if it changed.
    fn note(&mut self, node: NodeId, standing: Standing, ask: Ask) {
        let before = self.known.insert(node.clone(), standing.clone());
        if before.as_ref().is_some_and(|before| before.says_as(&standing)) {
            return;
        }
        let as_ever = before.is_none() && standing == Standing::Full;
        let event = stands(node, standing, ask);
        self.told.writer.node(&event);
        if !as_ever {
            let told = Stamped { at: event.at, event: Event::Node(event) };
            let _ = self.told.events.send(told); // nobody may be watching
        }
    }

    /// Records each member's latest state again. Returns the absent ones.
    fn sign_off(&self) -> Vec<NodeId> {
        let Some(last) = self.last else { return vec![] };
        for (node, standing) in &self.known {
            self.told.writer.node(&stands(node.clone(), standing.clone(), last));
        }
        let absent = self.known.iter().filter(|(_, s)| matches!(s, Standing::Absent(_)));
        absent.map(|(node, _)| node.clone()).collect()
    }
}

fn stands(node: NodeId, standing: Standing, ask: Ask) -> NodeEvent {
    NodeEvent { at: ask.ended, node, kind: NodeEventKind::Stands { standing, after: ask.before } }
}

#[cfg(test)]
mod tests;
