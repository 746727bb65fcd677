//! The subscribers that go offline shortly before a fault, and return after it. The others have read each message
//! before the fault, so only these notice if the system forgets what it had stored.
//!
//! Invariant: a subscriber of a room leaves only after it has caught up, so each absence has a cursor or a session to
//! resume. The devices of a user leave together.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::attempt::Member;
use super::publishers::Publishers;
use firedrill_record::history::{Key, Time};

const POLL: Duration = Duration::from_millis(50);
/// How long a subscriber may take to leave in an orderly way.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(1);
/// The subscribers return if their fault is postponed by more than this.
const POSTPONEMENT: Duration = Duration::from_secs(1);

/// Which subscribers go offline.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Offline {
    /// How many there are for each channel. With 0, there are no late joiners either.
    pub each: u32,
    /// With direct messages: the number of users who go offline with all their devices. They have the last channels.
    pub users: u32,
    /// How long before a fault they leave.
    pub lead: Duration,
    /// How long they stay away. `None`: until the others have recovered.
    pub length: Option<Duration>,
    /// Whether they also leave without a cursor or a session that firedrill knows of.
    pub is_declared: bool,
}

/// The state of a drill's faults.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Faults {
    /// When the next one is due.
    pub next_at: Option<Time>,
    /// Whether one has started, and is not healed.
    pub is_any_active: bool,
    /// When the latest heal was complete.
    pub healed_at: Option<Time>,
}

/// Whether the subscribers have to be away.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Absence {
    /// The number of the latest absence, from 1.
    number: u32,
    /// Its start, until the others have recovered from its faults.
    since: Option<Time>,
    /// The latest absence that has ended early, whatever its length.
    cancelled: u32,
    /// When the others have last recovered.
    pub recovered_at: Option<Time>,
}

impl Absence {
    /// Returns the next state. `are_back`: whether the others have recovered from a heal at this time.
    pub fn after(
        self,
        faults: Faults,
        now: Time,
        lead: Duration,
        are_back: impl Fn(Time) -> bool,
    ) -> Absence {
        let is_due =
            |lead| faults.is_any_active || faults.next_at.is_some_and(|at| at <= now + lead);
        // A short fault may begin and end between two calls.
        let healed_at = faults.healed_at.filter(|at| Some(*at) > self.recovered_at);
        match (self.since, healed_at) {
            (_, Some(at)) if !faults.is_any_active && are_back(at) => {
                Absence { since: None, recovered_at: Some(now), ..self }
            }
            (None, _) if is_due(lead) => {
                Absence { number: self.number + 1, since: Some(now), ..self }
            }
            (Some(_), None) if !is_due(lead + POSTPONEMENT) => self.cancel(),
            _ => self,
        }
    }

    /// Lets the subscribers return at once.
    pub fn cancel(self) -> Absence {
        Absence { since: None, cancelled: self.number, ..self }
    }
}

/// What a device that goes offline needs to know.
pub(super) struct Device {
    pub user: Key,
    /// The numbers of all devices of its user.
    pub all: Range<u32>,
    /// The names of the servers that the latest heal has restored.
    pub restored: Arc<Mutex<Vec<String>>>,
}

/// Runs a subscriber that leaves and returns as `absences` says.
pub(super) async fn come_and_go(
    mut member: Member,
    (options, device): (Offline, Option<Device>),
    mut absences: watch::Receiver<Absence>,
    publishers: Publishers,
) {
    let number = member.number;
    let recording = member.recording.clone();
    let is_orderly = member.subscriber.leaves_by_itself();
    let mut last = 0;
    loop {
        let leaving = member.inbox.leaving();
        let until_leaving = async {
            loop {
                let next = absences.wait_for(|next| next.since.is_some() && next.number > last);
                let Ok(next) = next.await.map(|next| next.number) else { return };
                let status = recording.status(number);
                let has_message = |number| recording.status(number).last_message.is_some();
                let may_leave = match &device {
                    Some(device) => device.all.clone().any(has_message),
                    None => {
                        (status.can_resume || options.is_declared)
                            && publishers.have_reached(&status, status.subscribed_at)
                    }
                };
                // A device that lacks its user's first message may be about to get it, and its cursor with it.
                if !may_leave || status.last_message.is_none() {
                    sleep(POLL).await;
                }
                if may_leave {
                    last = next;
                    break;
                }
            }
            leaving.cancel();
            if is_orderly {
                sleep(LEAVE_TIMEOUT).await;
            }
        };
        tokio::select! {
            biased;
            () = until_leaving => {}
            () = member.stay_subscribed() => {}
        }
        member.inbox.leave();
        let is_over = |now: &Absence| match options.length {
            Some(_) => now.cancelled >= last,
            None => now.since.is_none() || now.number > last,
        };
        let length = options.length.unwrap_or(Duration::MAX);
        if let Ok(Err(_)) = timeout(length, absences.wait_for(is_over)).await {
            return;
        }
        // All devices of a user go to one server, so that no other one hides a server that delivers nothing.
        member.inbox.only_server = device.as_ref().and_then(|device| {
            let restored = device.restored.lock();
            restored.get((device.user as usize).checked_rem(restored.len())?).cloned()
        });
    }
}
