//! Chooses the writes whose acknowledgement a client treats as lost, so that the system gets a copy to drop.
//!
//! One write is sent again every few seconds. And some clients wait with their latest write: if an injection begins
//! meanwhile, they send it again after that, because a system may forget in a failover what it has seen.
//!
//! Each node has its own waiting writes, so that the victim of a fault has acknowledged some of them.
//!
//! Invariant: the newest waiting write of a node gets no copy. It would hide the loss that is the most likely.

use std::collections::HashMap;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;

use super::reserve::Injections;
use firedrill_record::history::Time;
use firedrill_record::inventory::NodeId;

/// The time between two copies without a fault.
const PERIOD: Duration = Duration::from_secs(5);
/// The number of writes of each node that wait for an injection. Each keeps its worker.
const WAITING: u32 = 3;
/// The shortest time between two of them.
const SPACING: Duration = Duration::from_millis(200);
/// The load can spare one in this many workers.
const WORKERS_PER_WAITING: u32 = 3;

/// What becomes of an acknowledged write.
#[derive(Debug)]
pub(super) enum Choice {
    /// It is sent again.
    Copy,
    Wait(Waiting),
}

/// A write that waits for an injection.
#[derive(Debug)]
pub(super) struct Waiting {
    number: u32,
    newest: watch::Receiver<u32>,
}

/// The waiting writes of one node.
#[derive(Debug, Default)]
struct Queue {
    next_at: Time,
    /// The number of the newest one.
    newest: watch::Sender<u32>,
}

#[derive(Debug, Default)]
struct State {
    next_copy_at: Time,
    /// `None` stands for all nodes, if the client does not know them.
    queues: HashMap<Option<NodeId>, Queue>,
}

#[derive(Debug)]
pub(super) struct Copies {
    queues_max: usize,
    state: Mutex<State>,
}

impl Copies {
    pub fn new(workers: u32) -> Copies {
        let queues_max = (workers / (WAITING * WORKERS_PER_WAITING)) as usize;
        Copies { queues_max, state: Mutex::default() }
    }

    /// Whether the load has enough workers, so that some may pause before a copy.
    pub fn may_wait(&self) -> bool {
        self.queues_max > 0
    }

    /// Decides about a write that a node has just acknowledged. `None`: it is complete.
    pub fn choose(&self, node: Option<NodeId>, now: Time) -> Option<Choice> {
        let mut state = self.state.lock();
        if now >= state.next_copy_at {
            state.next_copy_at = now + PERIOD;
            return Some(Choice::Copy);
        }
        if state.queues.len() >= self.queues_max && !state.queues.contains_key(&node) {
            return None;
        }
        let queue = state.queues.entry(node).or_default();
        if now < queue.next_at {
            return None;
        }
        queue.next_at = now + SPACING;
        queue.newest.send_modify(|number| *number += 1);
        let number = *queue.newest.borrow();
        Some(Choice::Wait(Waiting { number, newest: queue.newest.subscribe() }))
    }
}

impl Waiting {
    /// Waits until newer writes have replaced this one, or an injection is over. Returns whether it is sent again.
    pub async fn wait(self, mut injections: watch::Receiver<Injections>) -> bool {
        let Waiting { number, mut newest } = self;
        let begun = injections.borrow().begun;
        tokio::select! {
            _ = newest.wait_for(|newest| *newest >= number + WAITING) => return false,
            _ = injections.wait_for(|now| now.begun > begun) => {}
        }
        if *newest.borrow() == number {
            return false;
        }
        // A long injection must not outlast the time for which the system remembers a write.
        let _ = tokio::time::timeout(PERIOD, injections.wait_for(|now| now.active == 0)).await;
        true
    }
}
