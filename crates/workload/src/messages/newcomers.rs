//! Tests each server that was restored or added. Additional subscribers, the *newcomers*, join it. When one of them
//! receives a message, the server also gets new publishers.
//!
//! *Late joiners* test each channel in the same way, at any server.
//!
//! The other subscribers are not moved, because a system that cannot resume would then lose messages without a fault.
//!
//! Invariant: a newcomer uses only its server, and has at most one subscription. So it never has to resume.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use tokio::time::{MissedTickBehavior, interval, sleep};
use tokio_util::sync::CancellationToken;

use super::Options;
use super::attempt::Member;
use super::publishers::Publishers;
use super::recording::Recording;
use crate::client::Driver;
use crate::client::subscriber::{Server, Status};
use crate::error::MessagingError;
use firedrill_record::history::deliveries::{Entry, NEWCOMER_GRACE, Role};
use firedrill_record::history::{Key, Time};
use firedrill_record::inventory::NodeId;

/// The most newcomers that a server has at a time, each on another channel.
pub const NEWCOMERS_PER_SERVER: u32 = 4;
/// How often the list of servers is read.
const PERIOD: Duration = Duration::from_millis(250);

pub(super) struct Newcomers {
    options: Options,
    driver: Arc<dyn Driver>,
    recording: Arc<Recording>,
    publishers: Publishers,
    /// The restored servers whose trial has not begun.
    restored: Mutex<Vec<Server>>,
    /// The latest trial of each server, by its name.
    trials: Mutex<BTreeMap<String, Arc<Trial>>>,
    /// The latest trial of each channel by late joiners.
    late: Mutex<Vec<Arc<Trial>>>,
    /// The late trials that have not begun, each with its channel.
    waiting: Mutex<Vec<(Arc<Trial>, Key)>>,
}

/// The test of one server after one return, or of one channel by late joiners.
struct Trial {
    server: Option<Server>,
    /// Whether it ends with its first message. It shows whether cursors depend on when a subscriber has joined.
    is_for_cursors: bool,
    started_at: Time,
    /// The number of the latest newcomer of each channel.
    newcomers: Mutex<BTreeMap<Key, u32>>,
    /// Whether a newcomer has received a new message.
    is_served: AtomicBool,
    end: CancellationToken,
}

impl Newcomers {
    pub fn new(
        options: &Options,
        driver: &Arc<dyn Driver>,
        recording: &Arc<Recording>,
        publishers: &Publishers,
    ) -> Newcomers {
        Newcomers {
            options: options.clone(),
            driver: Arc::clone(driver),
            recording: Arc::clone(recording),
            publishers: publishers.clone(),
            restored: Mutex::default(),
            trials: Mutex::default(),
            late: Mutex::default(),
            waiting: Mutex::default(),
        }
    }

    fn new_trial(&self, server: Option<Server>) -> Trial {
        Trial {
            server,
            is_for_cursors: false,
            started_at: self.recording.clock.now(),
            newcomers: Mutex::default(),
            is_served: false.into(),
            end: CancellationToken::new(),
        }
    }

    /// Replaces the late joiners of these channels.
    pub fn add_late_joiners(&self, keys: impl Iterator<Item = Key>, is_for_cursors: bool) {
        let new = keys.map(|key| (Arc::new(Trial { is_for_cursors, ..self.new_trial(None) }), key));
        let new: Vec<_> = new.into_iter().collect();
        let mut late = self.late.lock();
        late.drain(..).for_each(|trial| trial.end.cancel());
        late.extend(new.iter().map(|(trial, _)| Arc::clone(trial)));
        *self.waiting.lock() = new;
    }

    /// Whether each channel has delivered to a late joiner, or has been silent long enough to miss `within`.
    pub fn have_late_joiners_received(&self, within: Duration) -> bool {
        self.late.lock().iter().all(|trial| {
            trial.is_served.load(Ordering::Relaxed)
                || self.subscribed_in(trial).iter().any(|one| self.is_overdue(one, within))
        })
    }

    /// Whether each channel has a late joiner that has received a message, or has a subscription.
    pub fn have_late_joiners_subscribed(&self) -> bool {
        self.late.lock().iter().all(|trial| {
            trial.is_served.load(Ordering::Relaxed) || !self.subscribed_in(trial).is_empty()
        })
    }

    fn is_overdue(&self, (key, status): &(Key, Status), within: Duration) -> bool {
        let limit = status.subscribed_at.map(|at| at + NEWCOMER_GRACE + within * 2);
        self.publishers.last_acknowledged(*key) >= limit
    }

    /// Schedules the trials of these nodes; of all servers, if there is none.
    pub fn add_restored(&self, nodes: &[NodeId]) {
        let is_restored = |server: &Server| {
            nodes.is_empty() || server.node.as_ref().is_some_and(|node| nodes.contains(node))
        };
        self.restored.lock().extend(self.driver.servers().into_iter().filter(is_restored));
    }

    /// The newcomers that have a subscription now, each with its channel.
    pub fn subscribed(&self) -> Vec<(Key, Status)> {
        let late = self.late.lock().clone();
        self.trials
            .lock()
            .values()
            .chain(&late)
            .flat_map(|trial| self.subscribed_in(trial))
            .collect()
    }

    fn subscribed_in(&self, trial: &Trial) -> Vec<(Key, Status)> {
        let numbers = trial.newcomers.lock().clone().into_iter();
        let all = numbers.map(|(key, number)| (key, self.recording.status(number)));
        all.filter(|(_, status)| status.subscribed_at.is_some()).collect()
    }

    /// Whether each server has delivered, accepts no newcomer, or has been silent long enough to miss `within`.
    pub fn are_done(&self, within: Duration) -> bool {
        let is_done = |trial: &Arc<Trial>| {
            trial.is_served.load(Ordering::Relaxed)
                || self.recording.clock.now() >= trial.started_at + self.options.timeout
                    && self.subscribed_in(trial).iter().all(|one| self.is_overdue(one, within))
        };
        // In this order, because a server moves from the first list to the second.
        let restored = self.restored.lock();
        restored.is_empty() && self.trials.lock().values().all(is_done)
    }

    /// Follows the servers, and runs their trials until it is cancelled.
    pub async fn run(self: Arc<Self>) {
        let mut known = self.driver.servers();
        let mut running = FuturesUnordered::new();
        let mut tick = interval(PERIOD);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                biased;
                _ = tick.tick() => {}
                Some(()) = running.next() => continue,
            }
            let servers = self.driver.servers();
            for trial in self.update_trials(&known, &servers) {
                let keys = 0..self.options.keys.min(NEWCOMERS_PER_SERVER);
                running.extend(keys.map(|key| self.join(Arc::clone(&trial), key)));
            }
            let waiting = std::mem::take(&mut *self.waiting.lock());
            running.extend(waiting.into_iter().map(|(trial, key)| self.join(trial, key)));
            known = servers;
        }
    }

    /// Ends the trials of servers that are gone, sends publishers to those that deliver, and returns the new trials.
    fn update_trials(&self, known: &[Server], servers: &[Server]) -> Vec<Arc<Trial>> {
        let known: HashSet<&str> = known.iter().map(|server| server.address.as_str()).collect();
        let mut restored = self.restored.lock();
        let mut trials = self.trials.lock();
        let is_new =
            |server: &Server| !known.contains(&*server.address) || restored.contains(server);
        trials.retain(|_, trial| {
            let stays = trial.server.iter().all(|own| servers.contains(own) && !is_new(own));
            if !stays {
                trial.end.cancel();
            }
            stays
        });
        let has_new_message = |(_, status): &(Key, Status)| {
            self.publishers.have_reached(status, status.subscribed_at.map(|at| at + NEWCOMER_GRACE))
        };
        let late = self.late.lock().clone();
        for trial in trials.values().chain(&late).filter(|t| !t.is_served.load(Ordering::Relaxed)) {
            if self.subscribed_in(trial).iter().any(has_new_message) {
                trial
                    .server
                    .iter()
                    .for_each(|own| self.publishers.share_with(&own.name, servers.len()));
                trial.is_served.store(true, Ordering::Relaxed);
                if trial.is_for_cursors {
                    trial.end.cancel();
                }
            }
        }
        // All clients return to a single server by themselves.
        let new = servers.iter().filter(|server| servers.len() > 1 && is_new(server));
        let new =
            new.map(|server| (server.name.clone(), Arc::new(self.new_trial(Some(server.clone())))));
        let new: BTreeMap<_, _> = new.into_iter().collect();
        trials.extend(new.clone());
        restored.clear();
        new.into_values().collect()
    }

    /// Sends one newcomer after another to a channel of the server, until the server has delivered.
    async fn join(&self, trial: Arc<Trial>, key: Key) {
        let Newcomers { options, recording, .. } = self;
        let mut backoff = options.backoff.min(options.max_backoff);
        let only_server = trial.server.as_ref().map(|server| server.name.clone());
        loop {
            let number = recording.add_subscriber(match only_server.clone() {
                Some(server) => Entry::Newcomer { key, server },
                None => Entry::Additional { key, role: Role::LateJoiner },
            });
            trial.newcomers.lock().insert(key, number);
            let mut member = match Member::new(&*self.driver, (number, key), options, recording) {
                Ok(member) => member,
                Err(error) => {
                    recording.inbox(number, key, options.heartbeat).end(error);
                    return;
                }
            };
            member.inbox.only_server.clone_from(&only_server);
            member.inbox.may_reconnect = false;
            member.inbox.has_comparable_cursors = trial.is_for_cursors;
            let mut has_subscribed = false;
            while !has_subscribed {
                let error = trial.end.run_until_cancelled(member.listen()).await;
                has_subscribed = recording.status(number).subscribed_at.is_some();
                member.inbox.end(error.unwrap_or_else(|| MessagingError::Superseded.into()));
                let pause = sleep(backoff.max(member.inbox.retry_after));
                trial.end.run_until_cancelled(pause).await;
                backoff = (backoff * 2).min(options.max_backoff);
                if trial.end.is_cancelled() || trial.is_served.load(Ordering::Relaxed) {
                    return;
                }
            }
        }
    }
}
