//! Chooses the writes whose acknowledgement a client treats as lost, so that the system gets a copy to drop.
//!
//! One write is sent again every few seconds. And some clients wait with their latest write: if an injection begins
//! meanwhile, they send it again after that, because a system may forget in a failover what it has seen.
//!
//! Invariant: the newest of the waiting writes gets no copy. It would hide the loss that is the most likely.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;

use super::reserve::Injections;
use firedrill_record::history::Time;

/// The time between two copies without a fault.
const PERIOD: Duration = Duration::from_secs(5);
/// The number of writes that wait for an injection. Each keeps its worker.
const WAITING: u64 = 4;
/// The shortest time between two of them.
const SPACING: Duration = Duration::from_millis(200);
/// With fewer workers than this, the load cannot spare any.
const WORKERS_MIN: u32 = 3 * WAITING as u32;

/// What becomes of an acknowledged write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Choice {
    /// It is sent again.
    Copy,
    /// It waits for an injection, with this number.
    Wait(u64),
}

#[derive(Debug, Default)]
struct Due {
    copy: Time,
    wait: Time,
}

#[derive(Debug)]
pub(super) struct Copies {
    /// Whether workers may pause before a copy.
    pub may_wait: bool,
    due: Mutex<Due>,
    /// The number of the newest waiting write.
    newest: watch::Sender<u64>,
}

impl Copies {
    pub fn new(workers: u32) -> Copies {
        let may_wait = workers >= WORKERS_MIN;
        Copies { may_wait, due: Mutex::default(), newest: watch::Sender::new(0) }
    }

    /// Decides about a write that was just acknowledged. `None`: it is complete.
    pub fn choose(&self, now: Time, is_injecting: bool) -> Option<Choice> {
        let mut due = self.due.lock();
        if is_injecting {
            return None;
        }
        if self.may_wait && now >= due.wait && now < due.copy {
            due.wait = now + SPACING;
            self.newest.send_modify(|number| *number += 1);
            return Some(Choice::Wait(*self.newest.borrow()));
        }
        if now < due.copy {
            return None;
        }
        due.copy = now + PERIOD;
        Some(Choice::Copy)
    }

    /// Waits until newer writes have replaced the one with this number, or an injection is over. Returns whether it is
    /// sent again.
    pub async fn wait(&self, number: u64, mut injections: watch::Receiver<Injections>) -> bool {
        let begun = injections.borrow().begun;
        let mut newest = self.newest.subscribe();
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
