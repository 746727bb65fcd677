//! Message gateways that a deploy replaces. A replacement closes the subscriptions of its node. A subscriber then
//! tries the next gateway, which replays what it has missed.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use firedrill::condition::Condition;
use firedrill::inventory::NodeId;
use firedrill::target::versions::RunningVersion;
use firedrill::workload::Error;
use firedrill::workload::client::subscriber::{Inbox, Subscriber};
use firedrill_record::history::{Call, Key, Message, Record, Reply};
use futures::future::BoxFuture;

use super::platform::{Behavior, Platform};
use crate::simulator::dice::Dice;
use crate::simulator::drill::{self, Drill};
use crate::simulator::truth::{Reality, Truth};
use crate::simulator::{self, Millis, Simulation};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Defect {
    /// The new version accepts subscribers and sends them nothing. They catch up after the rollback.
    Silent,
    /// The new version accepts only publishers.
    RefusesSubscribers,
}

#[derive(Debug, Clone)]
pub struct Setup {
    seed: u64,
    defect: Option<Defect>,
    is_canary: bool,
    pause: Millis,
}

struct Gateways {
    defect: Option<Defect>,
    log: Mutex<Vec<(Key, Message)>>,
    /// Whether each node has the new version.
    versions: Mutex<BTreeMap<String, bool>>,
    connections: AtomicUsize,
}

impl Gateways {
    fn is_new(&self, node: &str) -> bool {
        self.versions.lock().unwrap().get(node) == Some(&true)
    }
}

impl Behavior for Gateways {
    fn execute(&self, _: &Platform, call: &Call, _: Millis) -> Reply {
        let Call::Append { key, message } = *call else { panic!("not a message: {call:?}") };
        self.log.lock().unwrap().push((key, message));
        Reply::Done
    }

    fn change(&self, node: &NodeId, condition: &Condition, _: Millis) {
        self.versions.lock().unwrap().insert(node.to_string(), !condition.version.is_original());
    }

    fn version(&self, node: &NodeId) -> Option<RunningVersion> {
        let is_deployed = self.is_new(node.as_str());
        let name = format!("version {}", 1 + u8::from(is_deployed));
        Some(RunningVersion { fingerprint: name.clone(), name, is_deployed })
    }

    fn subscriber(self: Arc<Self>, platform: &Platform, key: Key) -> Box<dyn Subscriber> {
        let cursor = self.log.lock().unwrap().len();
        Box::new(Connection { gateways: self, platform: platform.clone(), key, cursor })
    }
}

struct Connection {
    gateways: Arc<Gateways>,
    platform: Platform,
    key: Key,
    /// The position in the log.
    cursor: usize,
}

impl Subscriber for Connection {
    fn listen<'a>(&'a mut self, inbox: &'a mut Inbox) -> BoxFuture<'a, Result<Infallible, Error>> {
        Box::pin(async move {
            let gateways = &self.gateways;
            let next =
                || format!("n{}", gateways.connections.fetch_add(1, Ordering::Relaxed) % 3 + 1);
            let node = inbox.only_server().map_or_else(next, String::from);
            let is_new = gateways.is_new(&node);
            let defect = if is_new { gateways.defect } else { None };
            if defect == Some(Defect::RefusesSubscribers) {
                return Err(Error::NoNodes);
            }
            inbox.connect_to(&node);
            inbox.confirm();
            while gateways.is_new(&node) == is_new {
                if defect.is_none() {
                    let entries = gateways.log.lock().unwrap()[self.cursor..].to_vec();
                    for (key, message) in entries {
                        self.cursor += 1;
                        if key == self.key {
                            inbox.deliver(key, message);
                            inbox.end_batch(Some(&self.cursor.to_string()));
                        }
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
        Setup {
            seed,
            defect: dice.pick(&[None, Some(Defect::Silent), Some(Defect::RefusesSubscribers)]),
            is_canary: dice.chance(0.5),
            pause: dice.between(1_500.0, 3_000.0),
        }
    }

    fn yaml(&self) -> String {
        let Setup { seed, pause, .. } = self;
        let nodes = if self.is_canary { "n1" } else { "all" };
        format!(
            "name: simulated\nseed: {seed}\ntarget: {{local: {{zones: {{dc1: 3}}}}}}\nrecover: 6s\n\
             workload: {{client: store, model: messages, rate: 10/s, keys: 1, subscribers: 3, \
             reconnect: {{backoff: 100ms, max_backoff: 100ms}}}}\n\
             faults: [{{at: 4s, for: 20s, inject: {{deploy: {{nodes: {nodes}, env: {{V: '2'}}, pause: {pause}ms}}}}}}]\n\
             checks: [{{delivery: {{within: 2s}}}}]\n"
        )
    }

    fn defect(&self) -> Option<simulator::Defect> {
        self.defect.map(simulator::Defect::Gateways)
    }

    fn run(&self) -> (Drill, Reality) {
        let (log, versions, connections) = Default::default();
        let gateways = Arc::new(Gateways { defect: self.defect, log, versions, connections });
        let start = |options: &mut _| Platform::new(options, gateways);
        let (drill, ()) = drill::run(&self.yaml(), None, start, |_| ());
        let violations = self.defect.iter().len();
        let truths = vec![("delivery", Truth::of_count(violations, violations, 0))];
        // Subscribers get their messages after the rollback. Only `reconnect` would limit that time.
        let is_well_designed = self.defect != Some(Defect::RefusesSubscribers);
        (drill, Reality { truths, is_well_designed, description: format!("{self:?}") })
    }

    fn stricter(&self) -> Setup {
        self.clone()
    }

    fn worsen(&self, record: &mut Record, _: &[usize]) -> &'static str {
        super::blind_subscribers(record)
    }
}
