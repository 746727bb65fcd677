//! A server for direct messages, whose users have two devices. Each fault closes all connections until a failover.

use std::collections::HashMap;
use std::convert::Infallible;
use std::sync::{Arc, Mutex};

use firedrill::workload::Error;
use firedrill::workload::client::subscriber::{Inbox, Subscriber};
use firedrill_record::history::{Call, Key, Message, Record, Reply};
use futures::future::BoxFuture;

use super::platform::{Behavior, Platform};
use super::{Schedule, stricter, truth_of_time};
use crate::simulator::dice::Dice;
use crate::simulator::drill::{self, Drill};
use crate::simulator::truth::{Reality, Truth};
use crate::simulator::{self, Millis, NEVER, Simulation};

const BACKOFF: Millis = 100.0;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Defect {
    /// It drops a message if no device of the recipient is connected.
    NoOfflineStorage,
    /// A crash erases the messages that wait.
    ForgetsAtCrash,
    /// It promises each message to every device, but only the first one that returns gets those that waited.
    SkipsDevice,
    /// During a fault, the next user gets a copy of each message.
    Leaks,
    /// A restarted gateway accepts devices, and discards their messages.
    DeafAfterRestart,
    SlowReconnect,
}

pub const DELIVERY_DEFECTS: [Defect; 5] = [
    Defect::NoOfflineStorage,
    Defect::ForgetsAtCrash,
    Defect::SkipsDevice,
    Defect::Leaks,
    Defect::DeafAfterRestart,
];

/// The devices that get a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Routing {
    /// Each has a queue of its own.
    Every,
    /// Those that are connected, or else the first one that returns.
    Connected,
    /// The first of these.
    First,
    /// These in turn.
    InTurn,
}

#[derive(Debug, Clone)]
pub struct Setup {
    defect: Option<Defect>,
    routing: Routing,
    failover: Millis,
    schedule: Schedule,
    users: u32,
    to: &'static str,
    reconnect_limit: Millis,
}

/// A message with its recipient, and the number of faults before it.
type Entry = (Key, Message, usize);

#[derive(Default)]
struct Device {
    user: Key,
    /// The number of faults before its connection, if it has one.
    connected_in: Option<usize>,
    queue: Vec<Entry>,
}

#[derive(Default)]
struct State {
    devices: Vec<Device>,
    waiting: HashMap<Key, Vec<Entry>>,
    sent: usize,
    leaked: usize,
}

struct Server {
    setup: Setup,
    state: Mutex<State>,
}

impl Server {
    fn has(&self, defect: Defect) -> bool {
        self.setup.defect == Some(defect)
    }

    fn route(&self, user: Key, entry: Entry, state: &mut State) {
        let routing = self.setup.routing;
        let all = state.devices.iter_mut().filter(|device| device.user == user);
        let mut targets: Vec<_> = all
            .filter(|device| routing == Routing::Every || device.connected_in == Some(entry.2))
            .collect();
        match routing {
            _ if targets.is_empty() && self.has(Defect::NoOfflineStorage) => {}
            _ if targets.is_empty() => state.waiting.entry(user).or_default().push(entry),
            Routing::Every | Routing::Connected => {
                targets.iter_mut().for_each(|device| device.queue.push(entry));
            }
            Routing::First => targets[0].queue.push(entry),
            Routing::InTurn => targets.remove(state.sent / 3 % targets.len()).queue.push(entry),
        }
    }
}

impl Behavior for Server {
    fn execute(&self, platform: &Platform, call: &Call, _: Millis) -> Reply {
        let Call::Append { key, message } = *call else { panic!("not a message: {call:?}") };
        let faults = platform.faults();
        let state = &mut *self.state.lock().unwrap();
        state.sent += 1;
        self.route(key, (key, message, faults.len()), state);
        if self.has(Defect::Leaks) && faults.last().is_some_and(|fault| fault.end == NEVER) {
            state.leaked += 1;
            self.route((key + 1) % self.setup.users, (key, message, faults.len()), state);
        }
        Reply::Done
    }

    fn subscriber(self: Arc<Self>, platform: &Platform, user: Key) -> Box<dyn Subscriber> {
        let mut state = self.state.lock().unwrap();
        state.devices.push(Device { user, ..Device::default() });
        let index = state.devices.len() - 1;
        let platform = platform.clone();
        Box::new(App { server: self.clone(), platform, index })
    }
}

struct App {
    server: Arc<Server>,
    platform: Platform,
    index: usize,
}

/// Closes the connection of a device when it is dropped.
struct Connection<'a>(&'a App);

impl Drop for Connection<'_> {
    fn drop(&mut self) {
        self.0.server.state.lock().unwrap().devices[self.0.index].connected_in = None;
    }
}

impl App {
    /// Connects unless it has, and takes the messages for this device.
    fn take(&self, epoch: usize) -> Vec<Entry> {
        let State { devices, waiting, .. } = &mut *self.server.state.lock().unwrap();
        let device = &mut devices[self.index];
        device.connected_in = Some(epoch);
        device.queue.extend(waiting.remove(&device.user).unwrap_or_default());
        let is_kept = |entry: &Entry| entry.2 == epoch || !self.server.has(Defect::ForgetsAtCrash);
        device.queue.drain(..).filter(is_kept).collect()
    }
}

impl Subscriber for App {
    fn listen<'a>(&'a mut self, inbox: &'a mut Inbox) -> BoxFuture<'a, Result<Infallible, Error>> {
        Box::pin(async move {
            let faults = self.platform.faults();
            let now = self.platform.now();
            let failover = self.server.setup.failover;
            if faults.last().is_some_and(|fault| now < fault.end.min(fault.start + failover)) {
                return Err(Error::NoNodes);
            }
            let is_deaf =
                self.server.has(Defect::DeafAfterRestart) && inbox.only_server().is_some();
            let _connection = Connection(self);
            inbox.confirm();
            while self.platform.faults().len() == faults.len() {
                // A deaf device empties its queue, too.
                for (key, message, _) in self.take(faults.len()) {
                    if !is_deaf {
                        inbox.deliver(key, message);
                    }
                }
                self.platform.changed.notified().await;
            }
            Err(Error::NoNodes)
        })
    }
}

impl Simulation for Setup {
    fn draw(seed: u64) -> Setup {
        let dice = &mut Dice::new(seed);
        let defect = dice
            .chance(0.5)
            .then(|| dice.pick(&[&DELIVERY_DEFECTS[..], &[Defect::SlowReconnect]].concat()));
        let routing = match defect {
            Some(Defect::SkipsDevice) => Routing::Connected,
            Some(Defect::NoOfflineStorage) => dice.pick(&[Routing::Connected, Routing::First]),
            _ => dice.pick(&[Routing::Every, Routing::Connected, Routing::First, Routing::InTurn]),
        };
        let is_every = routing == Routing::Every && dice.chance(0.7);
        let reconnect_limit = dice.between(500.0, 8_000.0);
        Setup {
            defect,
            routing,
            failover: match defect {
                Some(Defect::SlowReconnect) => dice.between(3_000.0, 15_000.0),
                _ => dice.between(50.0, 2_000.0),
            },
            schedule: Schedule::draw(dice, seed, 2, reconnect_limit),
            users: dice.pick(&[2, 3]),
            to: if is_every || defect == Some(Defect::SkipsDevice) {
                "every-device"
            } else {
                "any-device"
            },
            reconnect_limit,
        }
    }

    fn yaml(&self) -> String {
        let Setup { users, to, reconnect_limit, .. } = self;
        let workload = format!(
            "client: store, model: messages, conversations: direct, keys: {users}, \
             reconnect: {{backoff: {BACKOFF}ms, max_backoff: {BACKOFF}ms}}"
        );
        let checks = format!(
            "checks:\n  - delivery: {{to: {to}, guarantee: exactly-once, within: 2s}}\n  \
             - reconnect: {{within: {reconnect_limit}ms}}\n"
        );
        self.schedule.yaml(&workload, &checks)
    }

    fn defect(&self) -> Option<simulator::Defect> {
        self.defect.map(simulator::Defect::Devices)
    }

    fn run(&self) -> (Drill, Reality) {
        let server = Arc::new(Server { setup: self.clone(), state: Mutex::default() });
        let start = |options: &mut _| Platform::new(options, server.clone());
        let (drill, faults) =
            drill::run(&self.yaml(), self.schedule.interference, start, Platform::faults);
        let violations = match self.defect {
            Some(Defect::Leaks) => server.state.lock().unwrap().leaked,
            None | Some(Defect::SlowReconnect) => 0,
            Some(_) => 1,
        };
        // Only a new message shows that a user is back, and the users take turns at random.
        let delay = BACKOFF + 8_000.0 * f64::from(self.users) / self.schedule.rate;
        let mut reconnect = truth_of_time(self.failover, self.reconnect_limit, delay);
        reconnect.worst += BACKOFF;
        reconnect.is_clear &= self.schedule.shortest_fault() > self.reconnect_limit;
        self.schedule.require_time(&mut reconnect, delay);
        let truths = vec![
            ("delivery", Truth::of_count(violations, violations, 0)),
            ("reconnect", reconnect),
        ];
        (drill, self.schedule.reality(truths, format!("{self:?}\nfaults: {faults:?}")))
    }

    fn stricter(&self) -> Setup {
        Setup {
            to: "every-device",
            reconnect_limit: stricter(self.reconnect_limit),
            ..self.clone()
        }
    }

    fn worsen(&self, record: &mut Record, _: &[usize]) -> &'static str {
        super::blind_subscribers(record)
    }
}
