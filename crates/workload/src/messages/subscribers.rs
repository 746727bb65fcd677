//! Runs the subscribers: connects them, connects them again with a backoff, and drains them at the end.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::Options;
use super::attempt::{Member, START_INTERVAL};
use super::history::{fill_gaps, record_stored};
use super::newcomers::Newcomers;
use super::offline::{Absence, Device, Faults, come_and_go};
use super::publishers::Publishers;
use super::recording::Recording;
use super::remote::{Collector, RemoteSubscribers};
use crate::client::Driver;
use crate::client::subscriber::Status;
use crate::error::{GeneratorError, MessagingError};
use crate::{Clock, Error, Sink};
use firedrill_record::history::deliveries::{Entry, NEWCOMER_GRACE, Role};
use firedrill_record::history::{Key, Time};
use firedrill_record::inventory::NodeId;

/// The load starts without the remaining subscribers if no subscription is confirmed for this time. Some servers
/// answer only with the first message.
const QUIET: Duration = Duration::from_secs(3);
/// How long the subscriptions may take to reach the other nodes.
const SETTLE: Duration = Duration::from_millis(250);
const POLL: Duration = Duration::from_millis(50);

/// The subscribers of a drill. Dropping this value disconnects them, and records their last observations.
pub struct Subscribers {
    options: Options,
    recording: Arc<Recording>,
    publishers: Publishers,
    newcomers: Arc<Newcomers>,
    driver: Arc<dyn Driver>,
    absences: watch::Sender<Absence>,
    /// Whether the first late joiner has started.
    has_joiner: AtomicBool,
    /// Whether each subscriber has to receive a new message: in rooms, and if one has reached all devices of a user.
    reaches_all: AtomicBool,
    /// See [`Device::restored`].
    restored: Arc<Mutex<Vec<String>>>,
    tasks: JoinSet<()>,
    remote: Option<Arc<dyn RemoteSubscribers>>,
}

impl std::fmt::Debug for Subscribers {
    fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
        f.debug_struct("Subscribers").field("options", &self.options).finish_non_exhaustive()
    }
}

impl Subscribers {
    /// Starts all subscribers.
    pub fn start(
        options: &Options,
        driver: &Arc<dyn Driver>,
        sink: Arc<dyn Sink>,
        clock: Clock,
    ) -> Result<Subscribers, Error> {
        Subscribers::start_from(0, options, driver, sink, clock)
    }

    /// The same, with the regular subscribers in load generators.
    pub async fn start_with(
        remote: Arc<dyn RemoteSubscribers>,
        options: &Options,
        driver: &Arc<dyn Driver>,
        sink: Arc<dyn Sink>,
        clock: Clock,
    ) -> Result<Subscribers, Error> {
        // So the driver knows whose sessions it has to remove.
        drop(driver.subscriber(options.subscribers().saturating_sub(1), options.keys - 1)?);
        let mut all = Subscribers::start_from(options.online(), options, driver, sink, clock)?;
        let collector = Collector { recording: Arc::clone(&all.recording), each: options.each };
        let started = all.remote.insert(remote).start(options, collector).await;
        started.map_err(|error| Error::InGenerator(error.to_string()))?;
        Ok(all)
    }

    /// Starts the subscribers, except the regular ones with a number below `first`.
    fn start_from(
        first: u32,
        options: &Options,
        driver: &Arc<dyn Driver>,
        sink: Arc<dyn Sink>,
        clock: Clock,
    ) -> Result<Subscribers, Error> {
        let recording = Arc::new(Recording::new(options.keys, options.each, sink, clock));
        if options.is_direct {
            let offline_from = options.keys - options.offline.users;
            recording.flush(|_| Some(Entry::Direct { offline_from }));
        }
        let mut tasks = JoinSet::new();
        let restored = Arc::default();
        tasks.spawn(Arc::clone(&recording).run());
        let publishers = Publishers::new(Arc::clone(driver), clock);
        let absences = watch::Sender::default();
        let regular = (first..options.subscribers()).map(|number| (number, number / options.each));
        let offline = (0..options.keys * options.offline.each).map(|index| {
            let key = index / options.offline.each;
            let role = Role::Offline;
            (recording.add_subscriber(Entry::Additional { key, role }), key)
        });
        for (number, key) in regular.chain(offline) {
            let mut member = Member::new(&**driver, (number, key), options, &recording)?;
            if let Some(task) = fill_gaps(&mut member, key) {
                tasks.spawn(task);
            }
            let delay = START_INTERVAL * number;
            if number < options.online() {
                tasks.spawn(async move {
                    sleep(delay).await;
                    member.stay_subscribed().await;
                });
            } else {
                let device = options.is_direct.then(|| Device {
                    user: key,
                    all: key * options.each..(key + 1) * options.each,
                    restored: Arc::clone(&restored),
                });
                let absences = absences.subscribe();
                let task =
                    come_and_go(member, (options.offline, device), absences, publishers.clone());
                tasks.spawn(async move {
                    sleep(delay).await;
                    task.await;
                });
            }
        }
        let newcomers = Arc::new(Newcomers::new(options, driver, &recording, &publishers));
        if !options.is_direct {
            tasks.spawn(Arc::clone(&newcomers).run());
        }
        Ok(Subscribers {
            options: options.clone(),
            recording,
            publishers,
            newcomers,
            driver: Arc::clone(driver),
            absences,
            has_joiner: AtomicBool::new(false),
            reaches_all: AtomicBool::new(!options.is_direct),
            restored,
            tasks,
            remote: None,
        })
    }

    /// Lets the offline subscribers leave and return, and sends the late joiners. Call it several times a second.
    pub fn follow(&self, faults: Faults) {
        self.compare_devices();
        let before = *self.absences.borrow();
        let lead = self.options.offline.lead;
        let now = before.after(faults, self.recording.clock.now(), lead, |at| self.are_back(at));
        self.absences.send_if_modified(|absence| std::mem::replace(absence, now) != now);
        // A system may know only the numbers of the regular subscribers.
        let is_admitted = |key: &Key| {
            let Options { offline, .. } = &self.options;
            let number = self.options.subscribers() + key * offline.each;
            offline.each > 0 && self.recording.status(number).last_message.is_some()
        };
        if now.recovered_at != before.recovered_at {
            self.newcomers.add_late_joiners((0..self.options.keys).filter(is_admitted), false);
        } else if faults.healed_at.is_none()
            && !faults.is_any_active
            && is_admitted(&0)
            && !self.has_joiner.swap(true, Ordering::Relaxed)
        {
            self.newcomers.add_late_joiners(0..1, true);
        }
    }

    /// Notes whether the server sends a message to all devices of its recipient, or chooses one.
    fn compare_devices(&self) {
        if !self.reaches_all.load(Ordering::Relaxed) {
            let all = self.recording.observations.lock();
            let agree = |devices: &[Status]| {
                let first = devices[0].last_message;
                first.is_some() && devices.iter().all(|other| other.last_message == first)
            };
            let mut users = all.statuses.chunks(self.options.each as usize);
            self.reaches_all.store(users.any(agree), Ordering::Relaxed);
        }
    }

    /// Returns how much longer the load may have to continue after a heal: until the subscribers are back, the offline
    /// ones have returned, and new ones have tested the channels and the restored nodes. `None`: it need not.
    /// `are_served`: whether they have stopped missing messages.
    pub fn time_to_recover(
        &self,
        healed_at: Time,
        within: Duration,
        are_served: bool,
    ) -> Option<Duration> {
        let recovered_at = self.absences.borrow().recovered_at;
        let recovered_at = match recovered_at {
            Some(at) if at >= healed_at => at,
            // The offline subscribers return only after the others have recovered from this heal.
            _ => return self.time_left(healed_at, within),
        };
        let are_others_done =
            are_served && self.are_back(healed_at) && self.have_tested_nodes(within);
        let returned_at = recovered_at + self.options.offline.length.unwrap_or_default();
        let mut for_additional = self.time_left(returned_at, within);
        if for_additional.is_some() && self.are_additional_done(within) {
            for_additional = None;
        }
        if are_others_done {
            return for_additional;
        }
        self.time_left(healed_at, within).max(for_additional)
    }

    /// The rest of the time that subscribers have after `from`: `within`, and the longest reconnection. `None`: it is
    /// over.
    fn time_left(&self, from: Time, within: Duration) -> Option<Duration> {
        let deadline = from + within + self.options.longest_reconnection();
        let left = deadline.since(self.recording.clock.now());
        if left.is_zero() { None } else { Some(left) }
    }

    /// Whether the offline subscribers have returned, and the late joiners have received their messages.
    fn are_additional_done(&self, within: Duration) -> bool {
        let has_returned = |_, status: &Status| {
            self.is_refused(status) || self.publishers.have_reached(status, status.subscribed_at)
        };
        self.all_of(self.offline_numbers(), has_returned)
            && self.newcomers.have_late_joiners_received(within)
    }

    /// Sends new subscribers and publishers to the nodes of a fault that was healed; to all, if it names none. With
    /// direct messages, the offline users return there.
    pub fn test_restored(&self, nodes: &[NodeId]) {
        if !self.options.is_direct {
            return self.newcomers.add_restored(nodes);
        }
        let servers = self.driver.servers().into_iter();
        let restored = servers.filter(|one| one.node.as_ref().is_some_and(|n| nodes.contains(n)));
        *self.restored.lock() = restored.map(|server| server.name).collect();
    }

    /// Whether the restored and added nodes have served their new clients, or have had `within` for that.
    pub fn have_tested_nodes(&self, within: Duration) -> bool {
        self.newcomers.are_done(within) && !self.publishers.are_moving()
    }

    /// The driver for the workers of the load.
    pub fn publishers(&self) -> Arc<dyn Driver> {
        Arc::new(self.publishers.clone())
    }

    /// Returns when all are subscribed, or when no more subscriptions are confirmed. Returns whether any is.
    pub async fn wait_until_subscribed(&self) -> bool {
        let mut most = 0;
        let mut progress_at = Instant::now();
        while most < self.options.subscribers() as usize && progress_at.elapsed() < QUIET {
            sleep(POLL).await;
            let subscribed = self.recording.subscribed();
            if subscribed > most {
                most = subscribed;
                progress_at = Instant::now();
            }
        }
        sleep(SETTLE).await;
        most > 0
    }

    /// Whether this holds for each of these subscribers, with its channel. If the server chooses one device for a
    /// message, it suffices that it holds for one of each user.
    fn all_of(&self, numbers: Range<u32>, mut holds: impl FnMut(Key, &Status) -> bool) -> bool {
        let key = |number: u32| match number.checked_sub(self.options.subscribers()) {
            Some(index) => index / self.options.offline.each,
            None => number / self.options.each,
        };
        let size = self.group_size();
        let all = self.recording.observations.lock();
        numbers.step_by(size).all(|first| {
            all.statuses[first as usize..][..size].iter().any(|status| holds(key(first), status))
        })
    }

    /// The number of subscribers of which one has to receive a message.
    fn group_size(&self) -> usize {
        if self.reaches_all.load(Ordering::Relaxed) { 1 } else { self.options.each as usize }
    }

    fn offline_numbers(&self) -> Range<u32> {
        let Options { keys, offline, .. } = &self.options;
        self.options.online()..self.options.subscribers() + keys * offline.each
    }

    /// Whether the system does not know an offline subscriber, as it may not know any additional one.
    fn is_refused(&self, status: &Status) -> bool {
        !self.options.is_direct && status.last_message.is_none()
    }

    /// Describes why some subscribers cannot show how the system delivers: they have no message, or cannot resume.
    pub fn without_messages(&self) -> Option<Error> {
        self.compare_devices();
        let size = self.group_size();
        let all = self.recording.observations.lock();
        let statuses = &all.statuses[..self.recording.subscribers];
        let is_silent = |number: u32| {
            let group = &statuses[number as usize / size * size..][..size];
            group.iter().all(|status| status.last_message.is_none())
        };
        let silent = || (0..).zip(statuses).filter(|(number, _)| is_silent(*number));
        let Some((number, status)) = silent().next() else {
            return statuses.iter().find_map(|status| status.mistake.clone());
        };
        let key = number / self.options.each;
        let cause = match (status.subscribed_at, &status.last_error, &status.ignored) {
            (None, Some(error), _) => error.clone(),
            _ if self.publishers.last_acknowledged(key).is_none() => {
                MessagingError::NothingSent.into()
            }
            (None, None, _) => MessagingError::NotConfirmed(self.options.timeout).into(),
            (Some(_), _, ignored) => {
                let nothing = || MessagingError::NothingFound(ignored.clone()).into();
                status.mistake.clone().unwrap_or_else(nothing)
            }
        };
        let count = silent().count();
        let total = statuses.len();
        Some(MessagingError::Silent { count, total, number, key, cause: cause.into() }.into())
    }

    /// Whether each subscriber has received a message that was sent after this time, and after its last reconnection.
    pub fn are_back(&self, since: Time) -> bool {
        self.all_of(0..self.options.online(), |_, status| {
            self.publishers.have_reached(status, status.subscribed_at.max(Some(since)))
        })
    }

    /// How long [`Subscribers::drain`] takes at most.
    pub fn drain_limit(&self, within: Duration) -> Duration {
        self.options.longest_reconnection() + within * 2
    }

    /// Waits until each subscriber has had the time `least` for the last messages, both after now and after its
    /// reconnection. Those that lack the last message get more than `within`, to tell a late message from a lost one.
    pub async fn listen(&self, least: Duration, within: Duration) {
        let clock = self.recording.clock;
        let limit = clock.now() + self.drain_limit(within);
        self.absences.send_modify(|absence| *absence = absence.cancel());
        sleep(least).await;
        while clock.now() < limit && (!self.are_drained(least) || self.is_newcomer_waiting()) {
            sleep(POLL).await;
        }
    }

    /// Ends the drain, and reads the stored messages.
    pub async fn finish(mut self) -> Result<(), GeneratorError> {
        let at = self.recording.clock.now();
        self.disconnect().await?;
        self.record_driver_findings();
        record_stored(&*self.driver, self.options.keys, &self.recording).await;
        self.recording.flush(|lines| Some(Entry::Drained { at, lines }));
        Ok(())
    }

    /// The time after which a message counts as one of the last of its channel. A message that is sent just before
    /// the very last one can arrive after it.
    fn last_messages_at(&self, key: Key) -> Option<Time> {
        self.publishers.last_acknowledged(key).map(|at| at - SETTLE)
    }

    /// Whether a subscriber has been subscribed for `within`, has no open gap, and has one of the last messages.
    fn is_drained(&self, key: Key, status: &Status, within: Duration) -> bool {
        status.subscribed_at.is_some_and(|at| at + within <= self.recording.clock.now())
            && status.open_gaps == 0
            && self.publishers.have_reached(status, self.last_messages_at(key))
    }

    /// Whether all subscribers that the system knows are drained, and the late joiners have subscribed.
    fn are_drained(&self, within: Duration) -> bool {
        self.all_of(0..self.options.online(), |key, status| self.is_drained(key, status, within))
            && self.all_of(self.offline_numbers(), |key, status| {
                self.is_refused(status) || self.is_drained(key, status, within)
            })
            && self.newcomers.have_late_joiners_subscribed()
    }

    /// Whether a newcomer lacks the last messages, although it subscribed in time. A newcomer does not reconnect, but
    /// it may still have to notice that its connection is dead.
    fn is_newcomer_waiting(&self) -> bool {
        self.newcomers.subscribed().iter().any(|(key, status)| {
            !self.publishers.have_reached(status, self.last_messages_at(*key))
                && self.last_messages_at(*key) > status.subscribed_at.map(|at| at + NEWCOMER_GRACE)
        })
    }

    /// Records the acknowledged and the leaked messages that the driver has collected. It flushes even without any.
    fn record_driver_findings(&self) {
        let acknowledged =
            self.driver.subscriptions().map(|all| all.acknowledged()).unwrap_or_default();
        let entry =
            if acknowledged.is_empty() { None } else { Some(Entry::Acknowledged(acknowledged)) };
        self.recording.flush(|_| entry);

        let leaks = self.driver.subscriptions().map(|all| all.leaks()).unwrap_or_default();
        let entry = if leaks.is_empty() { None } else { Some(Entry::Leaks(leaks)) };
        self.recording.flush(|_| entry);
    }

    /// Ends all subscribers. Fails if observations of a generator are missing.
    pub async fn disconnect(&mut self) -> Result<(), GeneratorError> {
        self.tasks.shutdown().await;
        let Some(remote) = &self.remote else { return Ok(()) };
        remote.stop().await.inspect_err(|_| {
            let stall = Entry::Stall(remote.complete_until(), self.recording.clock.now());
            self.recording.flush(|_| Some(stall));
        })
    }
}

impl Drop for Subscribers {
    fn drop(&mut self) {
        self.recording.flush(|_| None);
    }
}
