//! Gateways in front of a message broker. Each fault closes all subscriptions. Subscribers can connect again after a
//! failover or the heal, and resume after their last message. By themselves, they never return to a restarted gateway.

use std::convert::Infallible;
use std::ops::Range;
use std::sync::{Arc, Mutex};

use firedrill::history::run::Run;
use firedrill::history::{Call, Key, Message, Reply};
use firedrill::workload::Error;
use firedrill::workload::client::subscriber::{Inbox, Subscriber};
use futures::future::BoxFuture;

use super::platform::{Behavior, Platform};
use super::{Schedule, stricter, truth_of_time};
use crate::simulator::dice::Dice;
use crate::simulator::drill::{self, Drill};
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
    SlowReconnect,
    /// Subscribers can connect only after the heal.
    NeverReconnects,
    /// Subscribers connect again, but a little later they receive nothing until the heal.
    StallsUntilHeal,
}

pub const DELIVERY_DEFECTS: [Defect; 4] =
    [Defect::Loses, Defect::Duplicates, Defect::Reorders, Defect::DeafAfterRestart];
pub const RECONNECT_DEFECTS: [Defect; 3] =
    [Defect::SlowReconnect, Defect::NeverReconnects, Defect::StallsUntilHeal];

#[derive(Debug, Clone)]
pub struct Setup {
    defect: Option<Defect>,
    failover: Millis,
    schedule: Schedule,
    channels: u32,
    guarantee: &'static str,
    delivery_limit: Millis,
    reconnect_limit: Millis,
}

#[derive(Clone, Copy)]
struct Entry {
    key: Key,
    message: Message,
    sent_at: Millis,
    acknowledged_at: Millis,
}

/// How often the broker has wronged a subscriber.
#[derive(Debug, Default, Clone, Copy)]
struct Damage {
    lost: usize,
    duplicated: usize,
    /// Messages that have overtaken an acknowledged one of their publisher.
    reordered: usize,
}

struct Broker {
    setup: Setup,
    log: Mutex<Vec<Entry>>,
    damage: Mutex<Damage>,
}

struct Connection {
    broker: Arc<Broker>,
    platform: Platform,
    key: Key,
    /// The position in the broker's log.
    cursor: usize,
    last: Option<Entry>,
}

impl Behavior for Broker {
    fn execute(&self, platform: &Platform, call: &Call, sent_at: Millis) -> Reply {
        let Call::Append { key, message } = *call else { panic!("not a message: {call:?}") };
        let entry = Entry { key, message, sent_at, acknowledged_at: platform.now() };
        self.log.lock().unwrap().push(entry);
        Reply::Done
    }

    fn subscriber(self: Arc<Self>, platform: &Platform, key: Key) -> Box<dyn Subscriber> {
        let platform = platform.clone();
        Box::new(Connection { broker: self, platform, key, cursor: 0, last: None })
    }
}

impl Connection {
    fn take_new_entries(&mut self) -> Vec<Entry> {
        let log = self.broker.log.lock().unwrap();
        let from = std::mem::replace(&mut self.cursor, log.len());
        log[from..].iter().filter(|entry| entry.key == self.key).copied().collect()
    }

    /// Returns the messages for a subscriber that has just connected.
    fn resume(&mut self) -> Vec<Entry> {
        let mut missed = self.take_new_entries();
        let mut damage = self.broker.damage.lock().unwrap();
        match (self.broker.setup.defect, self.last) {
            (Some(Defect::Loses), Some(_)) => damage.lost += std::mem::take(&mut missed).len(),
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
            let (faults, now) = (self.platform.faults(), self.platform.now());
            let failover = self.broker.setup.failover;
            if faults.last().is_some_and(|fault| now < fault.end.min(fault.start + failover)) {
                return Err(Error::NoNodes);
            }
            inbox.confirm();
            let is_deaf = self.broker.setup.defect == Some(Defect::DeafAfterRestart)
                && inbox.only_server().is_some();
            let mut entries = self.resume();
            loop {
                for entry in entries {
                    inbox.deliver(entry.key, entry.message);
                    self.last = Some(entry);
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
        let defect = dice.chance(0.6).then(|| dice.pick(&defects));
        let reconnect_limit = dice.between(500.0, 8_000.0);
        Setup {
            defect,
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
        let Setup { channels, guarantee, delivery_limit, reconnect_limit, .. } = self;
        let workload = format!(
            "client: store, model: messages, keys: {channels}, subscribers: 2, \
             reconnect: {{backoff: {BACKOFF}ms, max_backoff: {BACKOFF}ms}}"
        );
        let checks = format!(
            "checks:\n  - delivery: {{guarantee: {guarantee}, within: {delivery_limit}ms}}\n  \
             - reconnect: {{within: {reconnect_limit}ms}}\n"
        );
        self.schedule.yaml(&workload, &checks)
    }

    fn defect(&self) -> Option<simulator::Defect> {
        self.defect.map(simulator::Defect::Broker)
    }

    fn run(&self) -> (Drill, Reality) {
        let (log, damage) = Default::default();
        let broker = Arc::new(Broker { setup: self.clone(), log, damage });
        let start = |options: &mut _| Platform::new(options, broker.clone());
        let (drill, faults) =
            drill::run(&self.yaml(), self.schedule.interference, start, Platform::faults);
        let damage = *broker.damage.lock().unwrap();
        let is_deaf = self.defect == Some(Defect::DeafAfterRestart);
        let violations = damage.reordered
            + usize::from(is_deaf)
            + if self.guarantee == "at-most-once" { 0 } else { damage.lost }
            + if self.guarantee == "at-least-once" { 0 } else { damage.duplicated };
        // Only a new message shows that a subscriber is back, and the channels take turns at random.
        let pause = 8_000.0 * f64::from(self.channels) / self.schedule.rate;
        let mut reconnect = truth_of_time(self.failover, self.reconnect_limit, BACKOFF + pause);
        reconnect.worst += if is_deaf { NEVER } else { BACKOFF };
        for stall in faults.iter().map(|fault| self.stall(fault)).filter(|stall| !stall.is_empty())
        {
            let is_visible =
                stall.end - stall.start > 600.0 + pause && self.schedule.interference.is_none();
            reconnect.worst = NEVER;
            reconnect.best = if is_visible { NEVER } else { reconnect.best };
        }
        let late = usize::from(self.defect == Some(Defect::StallsUntilHeal));
        let truths = vec![
            ("delivery", Truth::of_count(violations, violations + late, 0)),
            ("reconnect", reconnect),
        ];
        let description = format!("{self:?}\nfaults: {faults:?}\n{damage:?}");
        let reality = self.schedule.reality(&drill, truths, description);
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

    fn worsen(&self, run: &mut Run, _: &[usize]) -> &'static str {
        let injected_at = run.record.faults[0].injected.as_ref().unwrap().issued;
        for subscriber in &mut run.subscriptions.as_mut().unwrap().subscribers {
            subscriber.events.retain(|(at, _)| *at < injected_at);
            subscriber.deliveries.retain(|delivery| delivery.at < injected_at);
        }
        "subscribers that go blind"
    }
}
