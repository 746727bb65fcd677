//! Gateways in front of a message broker. Each fault closes all subscriptions. Subscribers can connect again after a
//! failover or the heal, and resume after their last message. By themselves, they never return to a restarted gateway.

use std::collections::HashSet;
use std::convert::Infallible;
use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use firedrill::inventory::NodeId;
use firedrill::workload::Error;
use firedrill::workload::client::subscriber::{History, Inbox, Subscriber};
use firedrill_record::history::deliveries::{Listing, Stored};
use firedrill_record::history::{Call, Key, Message, Record, Reply};
use futures::future::BoxFuture;

use super::platform::{Behavior, Platform};
use super::{Schedule, stricter, truth_of_time};
use crate::simulator::dice::Dice;
use crate::simulator::drill::{self, Drill, Interference};
use crate::simulator::truth::{Reality, Truth};
use crate::simulator::{self, Millis, NEVER, Simulation};

/// The time between two attempts to connect.
const BACKOFF: Millis = 100.0;
/// The time from the failover until a stall begins.
const STALL_DELAY: Millis = 1_000.0;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Defect {
    /// A returning subscriber does not get the messages that it missed.
    Loses,
    /// It gets its last message again.
    Duplicates,
    /// It gets the missed messages in reverse order.
    Reorders,
    /// A restarted gateway accepts subscribers, and sends them no new message.
    DeafAfterRestart,
    /// A crash erases the stored messages, which the subscribers that are online have already read.
    ForgetsAtCrash,
    /// The history lacks the messages from the time of a fault, although subscribers get them.
    LosesHistory,
    /// The history on the normal path is complete, but that of a gateway lacks them.
    LosesLocalHistory,
    /// The history has them twice.
    RepeatsHistory,
    /// After a fault, only the subscribers from before it can connect.
    LocksOutNewUsers,
    /// After a crash, the IDs of the messages start again at 1.
    ReusesIds,
    /// During a fault, a message reaches every second subscriber, and its publisher gets no answer.
    SplitsRoom,
    /// It stores a message again if its publisher sends it again.
    KeepsCopies,
    SlowReconnect,
    /// Subscribers can connect only after the heal.
    NeverReconnects,
    /// Subscribers connect again, but a little later they receive nothing until the heal.
    StallsUntilHeal,
}

pub const DELIVERY_DEFECTS: [Defect; 12] = [
    Defect::Loses,
    Defect::Duplicates,
    Defect::Reorders,
    Defect::DeafAfterRestart,
    Defect::ForgetsAtCrash,
    Defect::LosesHistory,
    Defect::LocksOutNewUsers,
    Defect::ReusesIds,
    Defect::SplitsRoom,
    Defect::KeepsCopies,
    Defect::LosesLocalHistory,
    Defect::RepeatsHistory,
];
const HISTORY_DEFECTS: [Defect; 3] =
    [Defect::LosesHistory, Defect::LosesLocalHistory, Defect::RepeatsHistory];
pub const RECONNECT_DEFECTS: [Defect; 3] =
    [Defect::SlowReconnect, Defect::NeverReconnects, Defect::StallsUntilHeal];

#[derive(Debug, Clone)]
pub struct Setup {
    defect: Option<Defect>,
    failover: Millis,
    schedule: Schedule,
    channels: u32,
    /// `None`: subscribers have no cursor.
    cursors: Option<Cursors>,
    has_history: bool,
    /// Whether it announces a gap instead of replaying more than one message.
    announces_gaps: bool,
    /// Whether the first answer to each message is lost during a fault, and publishers send it again.
    resends: bool,
    order: &'static str,
    guarantee: &'static str,
    delivery_limit: Millis,
    reconnect_limit: Millis,
}

/// What the cursor of a message counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Cursors {
    OfChannel,
    OfConnection,
}

#[derive(Clone, Copy)]
struct Entry {
    id: usize,
    /// The number of faults before it.
    epoch: usize,
    is_in_fault: bool,
    key: Key,
    message: Message,
    sent_at: Millis,
    acknowledged_at: Millis,
}

/// How often the broker has wronged a subscriber.
#[derive(Debug, Default, Clone, Copy)]
struct Damage {
    duplicated: usize,
    /// Messages that have overtaken an acknowledged one of their publisher.
    reordered: usize,
    /// Messages that only some subscribers get.
    partial: usize,
}

struct Broker {
    setup: Setup,
    log: Mutex<Vec<Entry>>,
    damage: Mutex<Damage>,
    /// The messages whose answer is still to be lost.
    unanswered: Mutex<HashSet<Message>>,
    connections: AtomicUsize,
}

struct Connection {
    broker: Arc<Broker>,
    platform: Platform,
    key: Key,
    /// The position in the broker's log.
    cursor: usize,
    last: Option<Entry>,
    is_odd: bool,
}

impl Behavior for Broker {
    fn execute(&self, platform: &Platform, call: &Call, sent_at: Millis) -> Reply {
        let Call::Append { key, message } = *call else { panic!("not a message: {call:?}") };
        let faults = platform.faults();
        let mut log = self.log.lock().unwrap();
        let epoch = faults.len();
        let is_in_fault = faults.last().is_some_and(|fault| fault.end == NEVER);
        let is_split = is_in_fault && self.has(Defect::SplitsRoom);
        self.damage.lock().unwrap().partial += usize::from(is_split);
        if log.iter().any(|entry| entry.message == message) {
            if !self.has(Defect::KeepsCopies) {
                return Reply::Done;
            }
            self.damage.lock().unwrap().duplicated += 1;
        } else if is_split || is_in_fault && self.setup.resends {
            self.unanswered.lock().unwrap().insert(message);
        }
        let is_counted = |entry: &&Entry| {
            entry.key == key && (entry.epoch == epoch || !self.has(Defect::ReusesIds))
        };
        let id = log.iter().filter(is_counted).count() + 1;
        let acknowledged_at = platform.now();
        log.push(Entry { id, epoch, is_in_fault, key, message, sent_at, acknowledged_at });
        Reply::Done
    }

    fn loses_answer(&self, call: &Call) -> bool {
        matches!(call, Call::Append { message, .. } if self.unanswered.lock().unwrap().remove(message))
    }

    fn subscriber(self: Arc<Self>, platform: &Platform, key: Key) -> Box<dyn Subscriber> {
        let platform = platform.clone();
        let is_odd = self.connections.fetch_add(1, Ordering::Relaxed) % 2 == 1;
        let cursor = self.log.lock().unwrap().len();
        Box::new(Connection { broker: self, platform, key, cursor, last: None, is_odd })
    }

    fn history(self: Arc<Self>, node: Option<&NodeId>) -> Option<Box<dyn History>> {
        let is_local = node.is_some() && self.has(Defect::LosesLocalHistory);
        let loses = is_local || self.has(Defect::LosesHistory);
        self.setup.has_history.then(|| Box::new(Archive { broker: self, loses }) as _)
    }
}

impl Broker {
    fn has(&self, defect: Defect) -> bool {
        self.setup.defect == Some(defect)
    }
}

struct Archive {
    broker: Arc<Broker>,
    loses: bool,
}

impl History for Archive {
    fn read(&mut self, key: Key, _: bool) -> BoxFuture<'_, Result<Listing, Error>> {
        let log = self.broker.log.lock().unwrap();
        let copies = |entry: &Entry| {
            if entry.is_in_fault && self.loses {
                0
            } else if entry.is_in_fault && self.broker.has(Defect::RepeatsHistory) {
                2
            } else {
                1
            }
        };
        let own = log.iter().filter(|entry| entry.key == key);
        let stored =
            Stored::All(own.flat_map(|entry| vec![entry.message; copies(entry)]).collect());
        Box::pin(async move { Ok(Listing::new(key, stored)) })
    }
}

impl Connection {
    fn take_new_entries(&mut self) -> Vec<Entry> {
        let log = self.broker.log.lock().unwrap();
        let from = std::mem::replace(&mut self.cursor, log.len());
        let is_split = self.is_odd && self.broker.has(Defect::SplitsRoom);
        let is_visible = |entry: &&Entry| entry.key == self.key && !(is_split && entry.is_in_fault);
        log[from..].iter().filter(is_visible).copied().collect()
    }

    /// Returns the messages for a subscriber that has just connected.
    fn resume(&mut self) -> Vec<Entry> {
        let mut missed = self.take_new_entries();
        let mut damage = self.broker.damage.lock().unwrap();
        match (self.broker.setup.defect, self.last) {
            (Some(Defect::Loses), Some(_)) => missed.clear(),
            (Some(Defect::ForgetsAtCrash), _) => {
                missed.retain(|entry| entry.epoch == self.platform.faults().len())
            }
            (Some(Defect::Duplicates), Some(last)) => {
                damage.duplicated += 1;
                missed.insert(0, last);
            }
            (Some(Defect::Reorders), Some(_)) => {
                let follows = |a: &Entry, b: &Entry| {
                    a.message.sender == b.message.sender && a.acknowledged_at <= b.sent_at
                };
                let overtakes = |b: &&Entry| missed.iter().any(|a| follows(a, b));
                damage.reordered += missed.iter().filter(overtakes).count();
                missed.reverse();
            }
            _ => {}
        }
        missed
    }
}

impl Subscriber for Connection {
    fn listen<'a>(&'a mut self, inbox: &'a mut Inbox) -> BoxFuture<'a, Result<Infallible, Error>> {
        Box::pin(async move {
            let faults = self.platform.faults();
            let now = self.platform.now();
            let failover = self.broker.setup.failover;
            if faults.last().is_some_and(|fault| now < fault.end.min(fault.start + failover)) {
                return Err(Error::NoNodes);
            }
            if self.broker.has(Defect::LocksOutNewUsers)
                && self.last.is_none()
                && !faults.is_empty()
            {
                return Err(Error::NoNodes);
            }
            if self.broker.has(Defect::LosesLocalHistory) {
                // Only the history of a node in use counts.
                inbox.connect_to("n1");
            }
            inbox.confirm();
            let is_deaf = self.broker.setup.defect == Some(Defect::DeafAfterRestart)
                && inbox.only_server().is_some();
            let mut entries = self.resume();
            let mut count = 0;
            if self.broker.setup.announces_gaps && entries.len() > 1 {
                entries.clear();
                inbox.announce_gap("trimmed");
            }
            loop {
                for entry in entries {
                    inbox.deliver(entry.key, entry.message);
                    self.last = Some(entry);
                    count += 1;
                    let cursor = |kind| if kind == Cursors::OfChannel { entry.id } else { count };
                    inbox.end_batch(
                        self.broker.setup.cursors.map(|kind| cursor(kind).to_string()).as_deref(),
                    );
                }
                self.platform.changed.notified().await;
                if self.platform.faults().len() > faults.len() {
                    return Err(Error::NoNodes);
                }
                let is_stalled = self.platform.faults().last().is_some_and(|fault| {
                    self.broker.setup.stall(fault).contains(&self.platform.now())
                });
                entries = if is_stalled || is_deaf { vec![] } else { self.take_new_entries() };
            }
        })
    }

    fn history(&mut self) -> Option<Box<dyn History>> {
        self.broker.clone().history(None)
    }
}

impl Setup {
    fn stall(&self, fault: &Range<Millis>) -> Range<Millis> {
        let stalls = self.defect == Some(Defect::StallsUntilHeal);
        (if stalls { fault.start + self.failover + STALL_DELAY } else { NEVER })..fault.end
    }
}

impl Simulation for Setup {
    fn draw(seed: u64) -> Setup {
        let dice = &mut Dice::new(seed);
        let defects = [&DELIVERY_DEFECTS[..], &RECONNECT_DEFECTS].concat();
        let defect = dice.chance(0.55).then(|| dice.pick(&defects));
        let reconnect_limit = dice.between(500.0, 8_000.0);
        let is = |other| defect == Some(other);
        Setup {
            defect,
            cursors: match defect {
                None => Some(dice.pick(&[Cursors::OfChannel, Cursors::OfConnection])),
                Some(Defect::Loses) if dice.chance(0.5) => None,
                _ => Some(Cursors::OfChannel),
            },
            has_history: HISTORY_DEFECTS.into_iter().any(is)
                || defect.is_none() && dice.chance(0.5),
            announces_gaps: (is(Defect::LosesHistory) || defect.is_none()) && dice.chance(0.3),
            resends: is(Defect::KeepsCopies) || defect.is_none() && dice.chance(0.3),
            order: if is(Defect::SplitsRoom) || defect.is_none() && dice.chance(0.3) {
                "total"
            } else {
                "publisher"
            },
            failover: match defect {
                Some(Defect::NeverReconnects) => NEVER,
                Some(Defect::SlowReconnect) => dice.between(3_000.0, 15_000.0),
                _ => dice.between(50.0, 2_000.0),
            },
            schedule: Schedule::draw(dice, seed, 2, reconnect_limit),
            channels: dice.pick(&[1, 2]),
            guarantee: dice.pick(&["at-least-once", "at-most-once", "exactly-once"]),
            delivery_limit: dice.between(200.0, 5_000.0),
            reconnect_limit,
        }
    }

    fn yaml(&self) -> String {
        let retries = if self.resends { "retries: {max: 2, resend: true}, " } else { "" };
        let Setup { channels, order, guarantee, delivery_limit, reconnect_limit, .. } = self;
        let workload = format!(
            "client: store, model: messages, keys: {channels}, subscribers: 2, {retries}\
             reconnect: {{backoff: {BACKOFF}ms, max_backoff: {BACKOFF}ms}}"
        );
        let gaps = if self.has_history { "" } else { ", announced_gaps: 1000" };
        let checks = format!(
            "checks:\n  - delivery: {{guarantee: {guarantee}, order: {order}, within: {delivery_limit}ms{gaps}}}\n  \
             - reconnect: {{within: {reconnect_limit}ms}}\n"
        );
        self.schedule.yaml(&workload, &checks)
    }

    fn defect(&self) -> Option<simulator::Defect> {
        self.defect.map(simulator::Defect::Broker)
    }

    fn run(&self) -> (Drill, Reality) {
        let (log, damage, unanswered, connections) = Default::default();
        let broker = Arc::new(Broker { setup: self.clone(), log, damage, unanswered, connections });
        let start = |options: &mut _| Platform::new(options, broker.clone());
        let (drill, faults) =
            drill::run(&self.yaml(), self.schedule.interference, start, Platform::faults);
        let damage = *broker.damage.lock().unwrap();
        let is_deaf = broker.has(Defect::DeafAfterRestart) || broker.has(Defect::LocksOutNewUsers);
        let log = broker.log.lock().unwrap().clone();
        let has = |is_selected: fn(&Entry) -> bool| log.iter().any(is_selected);
        // Each fault should expose the first two, whether or not a subscriber was away at the right time.
        let loses = broker.has(Defect::Loses)
            || broker.has(Defect::ForgetsAtCrash)
            || (broker.has(Defect::LosesHistory) || broker.has(Defect::LosesLocalHistory))
                && has(|entry| entry.is_in_fault);
        let repeats = broker.has(Defect::RepeatsHistory) && has(|entry| entry.is_in_fault);
        let violations = damage.reordered
            + usize::from(is_deaf || broker.has(Defect::ReusesIds) && has(|entry| entry.epoch > 0))
            + if self.guarantee == "at-most-once" {
                0
            } else {
                usize::from(loses) + damage.partial
            }
            + if self.guarantee == "at-least-once" {
                0
            } else {
                damage.duplicated + usize::from(repeats)
            };
        // Only a new message shows that a subscriber is back, and the channels take turns at random.
        let pause = 8_000.0 * f64::from(self.channels) / self.schedule.rate;
        let mut reconnect = truth_of_time(self.failover, self.reconnect_limit, BACKOFF + pause);
        reconnect.worst += if is_deaf || broker.has(Defect::SplitsRoom) { NEVER } else { BACKOFF };
        for stall in faults.iter().map(|fault| self.stall(fault)).filter(|stall| !stall.is_empty())
        {
            let hidden = match self.schedule.interference {
                Some(Interference::EarlyHeal { .. }) => NEVER,
                // A longer stall of the runner must prevent a pass.
                Some(Interference::RunnerStall { length, .. }) if length < 2_000.0 => length,
                Some(Interference::ShortStalls { length, .. }) => length,
                _ => 0.0,
            };
            let is_visible = stall.end - stall.start > 600.0 + pause + hidden;
            reconnect.worst = NEVER;
            reconnect.best = if is_visible { NEVER } else { reconnect.best };
        }
        reconnect.is_clear &= self.schedule.shortest_fault() > self.reconnect_limit;
        self.schedule.require_time(&mut reconnect, BACKOFF + pause);
        let late = usize::from(self.defect == Some(Defect::StallsUntilHeal));
        let truths = vec![
            ("delivery", Truth::of_count(violations, violations + late, 0)),
            ("reconnect", reconnect),
        ];
        let description = format!("{self:?}\nfaults: {faults:?}\n{damage:?}");
        let reality = self.schedule.reality(truths, description);
        (drill, reality)
    }

    fn stricter(&self) -> Setup {
        Setup {
            guarantee: "exactly-once",
            delivery_limit: stricter(self.delivery_limit),
            reconnect_limit: stricter(self.reconnect_limit),
            ..self.clone()
        }
    }

    fn worsen(&self, record: &mut Record, _: &[usize]) -> &'static str {
        super::blind_subscribers(record)
    }
}
