//! A simulated system whose outage is known exactly: it starts when the fault is applied, and follows a script. It
//! runs in virtual time.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use firedrill::condition::{Condition, Life};
use firedrill::inventory::{Inventory, Node, NodeId};
use firedrill::target::{Notice, Proof, Target, TargetError};
use firedrill::workload::client::{Client, ClientError, Driver};
use firedrill_core::wait::ReadyWait;
use firedrill_record::history::{Call, Outcome, Process, Reply};
use firedrill_workload::client::{Leadership, Replicas};
use futures::future::BoxFuture;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};

/// The behaviour of the system during the outage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailureMode {
    /// It does not answer.
    Silent,
    /// It refuses immediately.
    FailFast,
    /// It answers after this delay.
    Slow(Duration),
}

/// The times of the outage, relative to the injection, and the system's behaviour.
#[derive(Debug, Clone)]
pub struct Script {
    /// Start and end of each part of the outage.
    pub out: Vec<(Duration, Duration)>,
    /// The behaviour during the outage.
    pub failure_mode: FailureMode,
    /// The duration of an operation outside the outage.
    pub service: Duration,
    /// How long the system refuses all operations after the first one.
    pub cold: Duration,
}

impl Script {
    /// A single outage that starts with the injection.
    pub fn once(failure_mode: FailureMode, length: Duration) -> Script {
        let service = Duration::from_millis(2);
        let cold = Duration::ZERO;
        Script { out: vec![(Duration::ZERO, length)], failure_mode, service, cold }
    }
}

/// A simulated system with sets of values. The fault turns the outage on.
pub struct System {
    pub script: Script,
    /// How many acknowledged writes it loses when the fault is injected.
    pub forgets: usize,
    first_request_at: Mutex<Option<Instant>>,
    injected: Mutex<Option<Instant>>,
    data: Mutex<BTreeMap<u32, Vec<i64>>>,
    notices: Mutex<Option<mpsc::UnboundedSender<Notice>>>,
}

impl System {
    pub fn new(script: Script, forgets: usize) -> Arc<System> {
        Arc::new(System {
            script,
            forgets,
            first_request_at: Mutex::default(),
            injected: Mutex::default(),
            data: Mutex::default(),
            notices: Mutex::default(),
        })
    }

    fn is_cold(&self) -> bool {
        let mut first = self.first_request_at.lock().unwrap();
        first.get_or_insert_with(Instant::now).elapsed() < self.script.cold
    }

    /// Whether an operation that arrives now falls into the outage.
    fn is_out(&self) -> bool {
        let Some(injected) = *self.injected.lock().unwrap() else { return false };
        let since = injected.elapsed();
        self.script.out.iter().any(|(from, to)| *from <= since && since < *to)
    }

    /// Executes an operation on a set.
    fn answer(&self, call: &Call) -> Reply {
        let mut data = self.data.lock().unwrap();
        match call {
            Call::Insert { key, element } => {
                data.entry(*key).or_default().push(*element);
                Reply::Done
            }
            Call::Elements { key } => Reply::Values(data.get(key).cloned().unwrap_or_default()),
            other => panic!("the scripted system knows sets only, not {other:?}"),
        }
    }

    fn forget(&self) {
        let mut data = self.data.lock().unwrap();
        let mut left = self.forgets;
        for elements in data.values_mut() {
            let n = left.min(elements.len());
            elements.truncate(elements.len() - n);
            left -= n;
        }
        assert_eq!(left, 0, "there was not enough to forget");
    }
}

/// The target for the simulated system. Only killing a node has an effect.
pub struct ScriptedTarget(pub Arc<System>);

pub fn inventory() -> Inventory {
    let node = |id: &str| Node { id: id.into(), zone: "dc1".into(), endpoints: BTreeMap::new() };
    Inventory::new(["n1", "n2", "n3"].map(node).to_vec())
}

impl Target for ScriptedTarget {
    fn inventory(&self) -> Inventory {
        inventory()
    }
    fn start(&self) -> BoxFuture<'_, Result<Inventory, TargetError>> {
        Box::pin(async { Ok(inventory()) })
    }
    fn notices(&self) -> mpsc::UnboundedReceiver<Notice> {
        let (sender, receiver) = mpsc::unbounded_channel();
        *self.0.notices.lock().unwrap() = Some(sender);
        receiver
    }
    fn apply<'a>(
        &'a self,
        _: &'a NodeId,
        condition: &'a Condition,
    ) -> BoxFuture<'a, Result<(), TargetError>> {
        Box::pin(async move {
            if condition.life == Life::Killed {
                // Simulates the delay of the order and of its answer.
                sleep(Duration::from_millis(2)).await;
                *self.0.injected.lock().unwrap() = Some(Instant::now());
                self.0.forget();
                sleep(Duration::from_millis(1)).await;
            }
            Ok(())
        })
    }
    fn prove<'a>(&'a self, _: &'a NodeId) -> BoxFuture<'a, Proof> {
        Box::pin(async {
            sleep(Duration::from_millis(5)).await;
            Proof { measured: vec!["the switch is thrown".into()], unproven: None, lapses: vec![] }
        })
    }
    fn stop(&self) -> BoxFuture<'_, Vec<String>> {
        self.0.notices.lock().unwrap().take();
        Box::pin(async { vec![] })
    }
}

pub struct ScriptedDriver {
    pub system: Arc<System>,
    pub timeout: Duration,
}

struct ScriptedClient {
    system: Arc<System>,
    timeout: Duration,
}

impl Client for ScriptedClient {
    fn invoke<'a>(&'a mut self, call: &'a Call) -> BoxFuture<'a, Outcome> {
        Box::pin(async move {
            let answered = timeout(self.timeout, async {
                let half = self.system.script.service / 2;
                sleep(half).await;
                if self.system.is_cold() {
                    return Outcome::Fail("not ready".into());
                }
                if self.system.is_out() {
                    match self.system.script.failure_mode {
                        FailureMode::Silent => std::future::pending::<()>().await,
                        FailureMode::FailFast => return Outcome::Fail("refused".into()),
                        FailureMode::Slow(extra) => sleep(extra).await,
                    }
                }
                let reply = self.system.answer(call);
                sleep(half).await;
                Outcome::Ok(reply)
            });
            answered.await.unwrap_or_else(|_| Outcome::Unknown("time-out".into()))
        })
    }
    fn node(&self, _call: &Call) -> Option<NodeId> {
        None
    }
}

impl Driver for ScriptedDriver {
    fn client(&self, _: Process) -> Result<Box<dyn Client>, ClientError> {
        Ok(Box::new(ScriptedClient { system: self.system.clone(), timeout: self.timeout }))
    }

    fn prepare(&self, _: ReadyWait) -> BoxFuture<'_, Result<(), ClientError>> {
        Box::pin(async { Ok(()) })
    }

    fn leadership(&self) -> Option<&dyn Leadership> {
        Some(self)
    }

    fn replicas(&self) -> Option<&dyn Replicas> {
        Some(self)
    }
}

impl Leadership for ScriptedDriver {
    fn leader(&self) -> BoxFuture<'_, Option<NodeId>> {
        Box::pin(async { Some("n1".into()) })
    }
}

impl Replicas for ScriptedDriver {
    fn read_replica<'a>(&'a self, _: &'a NodeId, call: &'a Call) -> BoxFuture<'a, Option<Outcome>> {
        Box::pin(async move { Some(Outcome::Ok(self.system.answer(call))) })
    }
}
