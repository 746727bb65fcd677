//! The target and the clients of a service. The platform records when a node was down; each system derives its
//! behaviour from these periods.

use std::ops::Range;
use std::sync::{Arc, Mutex};

use firedrill::condition::{Condition, Life};
use firedrill::drill::Options;
use firedrill::history::scaling::GroupSize;
use firedrill::history::{Call, Key, Outcome, Process, Reply};
use firedrill::inventory::{Inventory, NodeId};
use firedrill::target::{Notice, Proof, Target, TargetError};
use firedrill::workload::Error;
use firedrill::workload::client::subscriber::Subscriber;
use firedrill::workload::client::{Client, ClientError, Driver};
use futures::future::BoxFuture;
use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, sleep};

use crate::simulator::{Millis, NEVER, duration};

/// The time that an order needs to reach a node.
const ORDER_DELAY: Millis = 2.0;

/// What distinguishes a system from a service that only answers.
pub trait Behavior: Send + Sync {
    /// The duration of a request.
    fn latency(&self) -> Millis {
        5.0
    }

    fn execute(&self, _: &Platform, call: &Call, _sent_at: Millis) -> Reply {
        match call {
            Call::Elements { .. } => Reply::Values(vec![]),
            _ => Reply::Done,
        }
    }

    fn subscriber(self: Arc<Self>, _: &Platform, _: Key) -> Box<dyn Subscriber> {
        panic!("the system has no subscribers")
    }

    fn size(&self, _: &Platform) -> Option<GroupSize> {
        None
    }
}

#[derive(Clone)]
pub struct Platform {
    started_at: Instant,
    inventory: Arc<Inventory>,
    behavior: Arc<dyn Behavior>,
    faults: Arc<Mutex<Vec<Range<Millis>>>>,
    /// Notified after each order and each request.
    pub changed: Arc<Notify>,
}

impl Platform {
    /// Its clock starts now, as that of the drill must.
    pub fn new(options: &Options, behavior: Arc<dyn Behavior>) -> Platform {
        let (started_at, inventory) = (Instant::now(), Arc::new(options.plan.inventory.clone()));
        Platform {
            started_at,
            inventory,
            behavior,
            faults: Arc::default(),
            changed: Arc::default(),
        }
    }

    pub fn now(&self) -> Millis {
        self.started_at.elapsed().as_millis() as Millis
    }

    /// The periods so far in which a node was down. The current one never ends.
    pub fn faults(&self) -> Vec<Range<Millis>> {
        self.faults.lock().unwrap().clone()
    }
}

impl Target for Platform {
    fn inventory(&self) -> Inventory {
        (*self.inventory).clone()
    }

    fn start(&self) -> BoxFuture<'_, Result<Inventory, TargetError>> {
        Box::pin(async { Ok(self.inventory()) })
    }

    fn notices(&self) -> mpsc::UnboundedReceiver<Notice> {
        mpsc::unbounded_channel().1
    }

    fn apply<'a>(
        &'a self,
        _: &'a NodeId,
        condition: &'a Condition,
    ) -> BoxFuture<'a, Result<(), TargetError>> {
        Box::pin(async move {
            sleep(duration(ORDER_DELAY)).await;
            let mut faults = self.faults.lock().unwrap();
            let current = faults.last_mut().filter(|fault| fault.end == NEVER);
            match (current, condition.life == Life::Running) {
                (Some(fault), true) => fault.end = self.now(),
                (None, false) => faults.push(self.now()..NEVER),
                _ => {}
            }
            self.changed.notify_waiters();
            Ok(())
        })
    }

    fn prove<'a>(&'a self, _: &'a NodeId) -> BoxFuture<'a, Proof> {
        Box::pin(async {
            Proof { measured: vec!["simulated".into()], unproven: None, lapses: vec![] }
        })
    }

    fn group_sizes<'a>(
        &'a self,
        _: &'a [String],
    ) -> BoxFuture<'a, Result<Vec<GroupSize>, TargetError>> {
        Box::pin(async { Ok(Vec::from_iter(self.behavior.size(self))) })
    }

    fn stop(&self) -> BoxFuture<'_, Vec<String>> {
        Box::pin(async { vec![] })
    }
}

impl Client for Platform {
    fn invoke<'a>(&'a mut self, call: &'a Call) -> BoxFuture<'a, Outcome> {
        Box::pin(async move {
            let sent_at = self.now();
            sleep(duration(self.behavior.latency())).await;
            let reply = self.behavior.execute(self, call, sent_at);
            self.changed.notify_waiters();
            Outcome::Ok(reply)
        })
    }

    fn node(&self, _: &Call) -> Option<NodeId> {
        None
    }
}

impl Driver for Platform {
    fn client(&self, _: Process) -> Result<Box<dyn Client>, ClientError> {
        Ok(Box::new(self.clone()))
    }

    fn subscriber(&self, _: u32, key: Key) -> Result<Box<dyn Subscriber>, Error> {
        Ok(self.behavior.clone().subscriber(self, key))
    }

    fn prepare(&self) -> BoxFuture<'_, Result<(), ClientError>> {
        Box::pin(async { Ok(()) })
    }

    fn leader(&self) -> BoxFuture<'_, Option<NodeId>> {
        Box::pin(async { None })
    }

    fn read_replica<'a>(&'a self, _: &'a NodeId, _: &'a Call) -> BoxFuture<'a, Option<Outcome>> {
        Box::pin(async { None })
    }
}
