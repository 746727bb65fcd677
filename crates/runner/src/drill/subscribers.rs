//! The subscribers' part in a drill: they connect before the load, must all receive before the first fault, can keep
//! the load running until they are back, and are drained after it.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rustix::process::{Resource, Rlimit, setrlimit};

use super::context::Context;
use super::monitor::Monitor;
use super::reach::ReachTest;
use super::timeline::Timeline;
use crate::error::Abort;
use firedrill_core::event::EventKind;
use firedrill_host::open_files;
use firedrill_judge::delivery::DeliveryCheck;
use firedrill_record::history::run::Stage;
use firedrill_record::history::{Record, Time};
use firedrill_record::inventory::NodeId;
use firedrill_workload::client::Driver;
use firedrill_workload::messages::{self, NEWCOMERS_PER_SERVER, Subscribers};
use firedrill_workload::remote::RemoteLoad;

/// The files that a drill needs in addition to those of its clients.
const OTHER_FILES: u64 = 256;

/// The shortest pause before the record is judged again, while messages are missing.
const PENDING_PAUSE: Duration = Duration::from_secs(1);

/// The options for the model `messages`.
#[derive(Debug, Clone)]
pub struct Messaging {
    /// How the subscribers behave.
    pub subscribers: messages::Options,
    /// The minimum duration of the drain.
    pub drain_min: Duration,
    /// The time that the scenario allows for a message.
    pub within: Duration,
    /// The longest limit of a check, for which the load may continue after the last heal. `None`: it does not.
    pub extension: Option<Duration>,
    /// The checks `delivery` that allow no loss. The drain continues while one of them misses messages.
    pub checks: Vec<DeliveryCheck>,
    /// Whether the connections pass through a proxy in this process, which needs two more files for each.
    pub is_proxied: bool,
}

impl Messaging {
    /// Makes sure that firedrill and local nodes may open a file for each subscriber.
    pub(super) fn reserve_files(
        &self,
        workers: u32,
        nodes: usize,
        has_generators: bool,
    ) -> Result<(), Abort> {
        let Messaging { subscribers, is_proxied, .. } = self;
        let publishers = workers.max(subscribers.keys * 3);
        let newcomers = nodes as u32 * NEWCOMERS_PER_SERVER;
        let additional = newcomers + subscribers.keys * (subscribers.offline.each + 1);
        let is_remote = has_generators && !is_proxied;
        let regular = if is_remote { 0 } else { subscribers.subscribers() };
        let connections = u64::from(regular + publishers + additional);
        let needed = connections * if *is_proxied { 3 } else { 1 } + OTHER_FILES;
        let limit = open_files::maximum();
        if needed > limit {
            // Only a privileged process may raise the hard limit.
            let subscribers = subscribers.subscribers();
            let maximum = Some(needed * 2);
            setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })
                .map_err(|_| Abort::TooFewFiles { subscribers, needed, limit })?;
        }
        open_files::raise();
        open_files::raise_for_programs(needed);
        Ok(())
    }
}

/// The subscribers of a drill. Other models than `messages` have none.
pub(super) struct Audience<'a> {
    context: &'a Context,
    messaging: Option<&'a Messaging>,
    /// They exist from just before the load until the drain.
    subscribers: Mutex<Option<Subscribers>>,
}

impl<'a> Audience<'a> {
    pub fn new(context: &'a Context, messaging: Option<&'a Messaging>) -> Audience<'a> {
        Audience { context, messaging, subscribers: Mutex::default() }
    }

    /// Starts the subscribers, if the model has some, and returns the driver for the workers.
    pub async fn subscribe(
        &self,
        driver: &Arc<dyn Driver>,
        remote: Option<Arc<RemoteLoad>>,
        sink: Arc<Monitor>,
        reach: &ReachTest<'_>,
    ) -> Result<Arc<dyn Driver>, Abort> {
        let Some(messaging) = self.messaging else { return Ok(Arc::clone(driver)) };
        let options = &messaging.subscribers;
        self.context.unless_stopped(reach.before_subscriptions()).await?;
        let started = match remote {
            Some(remote) => {
                self.context
                    .unless_stopped(Subscribers::start_with(
                        remote,
                        options,
                        driver,
                        sink,
                        self.context.clock,
                    ))
                    .await?
            }
            None => Subscribers::start(options, driver, sink, self.context.clock),
        };
        let subscribers = started.map_err(Abort::failed)?;
        if self.context.unless_stopped(subscribers.wait_until_subscribed()).await? {
            self.context.unless_stopped(reach.after_subscriptions()).await??;
        }
        Ok(self.subscribers.lock().insert(subscribers).publishers())
    }

    /// Describes the subscribers that have received nothing yet.
    pub fn without_messages(&self) -> Option<firedrill_workload::Error> {
        self.subscribers.lock().as_ref()?.without_messages()
    }

    /// Sends new subscribers and publishers to the nodes of a fault that was healed.
    pub fn test_restored(&self, nodes: &[NodeId]) {
        self.subscribers.lock().iter().for_each(|subscribers| subscribers.test_restored(nodes));
    }

    /// Lets subscribers go offline before the next fault, and return or join after the recovery.
    pub fn follow(&self, timeline: &Timeline) {
        if let Some(subscribers) = &*self.subscribers.lock() {
            subscribers.follow(messages::Faults {
                next_at: timeline.next_fault().map(|(at, _)| at),
                is_any_active: timeline.active().next().is_some(),
                healed_at: timeline.last_heal(),
            });
        }
    }

    /// Returns how much longer the load may have to continue after the last heal, for the subscribers.
    /// `are_served`: whether they have stopped missing messages.
    pub fn time_to_reconnect(&self, healed: Time, are_served: bool) -> Option<Duration> {
        let within = self.messaging?.extension?;
        self.subscribers.lock().as_ref()?.time_to_recover(healed, within, are_served)
    }

    /// Disconnects the subscribers. After a complete load, they first receive the last messages.
    pub async fn drain(&self, is_complete: bool) -> Result<(), Abort> {
        let subscribers = self.subscribers.lock().take();
        let Some((mut subscribers, messaging)) = subscribers.zip(self.messaging) else {
            return Ok(());
        };
        if !is_complete {
            // The drill already has a reason for its end.
            let _ = self.context.stop.hard.run_until_cancelled(subscribers.disconnect()).await;
            return Ok(());
        }
        let Messaging { drain_min, within, .. } = *messaging;
        let limit = subscribers.drain_limit(within);
        self.context.emit(EventKind::Stage(Stage::Drain));
        self.context.emit(EventKind::Draining { within: drain_min, limit });
        let drain = async {
            subscribers.listen(drain_min, within).await;
            for check in &messaging.checks {
                self.await_missing_messages(check).await;
            }
            subscribers.finish().await
        };
        self.context.unless_stopped(drain).await?.map_err(Abort::failed)
    }

    /// Waits while a check misses messages whose time is not over.
    async fn await_missing_messages(&self, check: &DeliveryCheck) {
        // The time of a message pauses while its subscriber is disconnected.
        let deadline = self.context.now() + check.within.0 * 2;
        let mut is_announced = false;
        loop {
            let started_at = self.context.now();
            if started_at >= deadline || !self.has_pending_messages(check).await {
                return;
            }
            if !is_announced {
                is_announced = true;
                let what = "acknowledged messages are missing".into();
                self.context.emit(EventKind::NotBackYet { what, remaining: check.within.0 });
            }
            // A large record must leave the subscribers time to receive.
            tokio::time::sleep(PENDING_PAUSE.max(self.context.now().since(started_at))).await;
        }
    }

    /// Whether messages may still arrive that a check misses. A record that cannot be read may have some.
    async fn has_pending_messages(&self, check: &DeliveryCheck) -> bool {
        let history = self.context.history();
        let check = check.clone();
        let now = self.context.now();
        let judge = move || Some(check.awaits_messages(&Record::read(&history).ok()?, now));
        tokio::task::spawn_blocking(judge).await.ok().flatten().unwrap_or(true)
    }
}
