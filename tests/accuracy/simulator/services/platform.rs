//! The target and the clients of a service. The platform records when a node was down; each system derives its
//! behaviour from these periods.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use firedrill::agent::calls::Report;
use firedrill::agent::disks::protocol::{Done, Order, Processes};
use firedrill::agent::folders::Examined;
use firedrill::agent::plaintext::{Goal, Marks, Scan};
use firedrill::condition::{Condition, Life};
use firedrill::drill::Options;
use firedrill::inventory::{Inventory, NodeId};
use firedrill::scenario::Variable;
use firedrill::target::disks::Disks;
use firedrill::target::versions::RunningVersion;
use firedrill::target::{Notice, Proof, Storage, Target, TargetError};
use firedrill::workload::Error;
use firedrill::workload::client::subscriber::{History, Server, Subscriber};
use firedrill::workload::client::{Client, ClientError, Driver};
use firedrill_record::history::NodeEventKind;
use firedrill_record::history::calls::CallFact;
use firedrill_record::history::logins::Logins;
use firedrill_record::history::scaling::GroupSize;
use firedrill_record::history::traffic::Reading;
use firedrill_record::history::{Call, Key, Outcome, Process, Reply, Time};
use futures::future::BoxFuture;
use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, sleep};

use crate::simulator::{Millis, NEVER, duration};
use firedrill_core::wait::ReadyWait;
use firedrill_host::command::Output;
use firedrill_platform::{Containers, Network, NodeCommand, Versions};
use firedrill_workload::client::{Leadership, Subscriptions};

/// The time that an order needs to reach a node.
const ORDER_DELAY: Millis = 2.0;

/// The text that the values of the clients have in files.
pub const MARK: &str = "fd5f3a9c41e0v";

/// What distinguishes a system from a service that only answers.
pub trait Behavior: Send + Sync {
    /// The duration of a request.
    fn latency(&self) -> Millis {
        5.0
    }

    fn execute(&self, platform: &Platform, call: &Call, _sent_at: Millis) -> Reply {
        let mut sets = platform.sets.lock().unwrap();
        match call {
            Call::Elements { key } => Reply::Values(sets.entry(*key).or_default().clone()),
            Call::Insert { key, element } => {
                sets.entry(*key).or_default().push(*element);
                Reply::Done
            }
            _ => Reply::Done,
        }
    }

    fn subscriber(self: Arc<Self>, _: &Platform, _: Key) -> Box<dyn Subscriber> {
        panic!("the system has no subscribers")
    }

    /// Its history on the normal path, or at a node.
    fn history(self: Arc<Self>, _: Option<&NodeId>) -> Option<Box<dyn History>> {
        None
    }

    /// Whether the answer to a call that it has just executed is lost.
    fn loses_answer(&self, _: &Call) -> bool {
        false
    }

    /// The latency and the outcome at the node with this position, if each has its own users.
    fn answer_at(&self, _node: usize, _: &Call, _now: Millis) -> Option<(Millis, Outcome)> {
        None
    }

    fn is_served_during_faults(&self) -> bool {
        true
    }

    /// Learns the new condition of a node.
    fn change(&self, _node: &NodeId, _: &Condition, _now: Millis) {}

    /// When a node is ready after its last change. `None`: never.
    fn ready_at(&self, _: &NodeId) -> Option<Millis> {
        Some(0.0)
    }

    fn version(&self, _: &NodeId) -> Option<RunningVersion> {
        None
    }

    /// Whether it answers a request that arrives now.
    fn serves(&self, _now: Millis) -> bool {
        true
    }

    /// Its traffic since the previous call.
    fn traffic(&self, _now: Millis) -> Option<Reading> {
        None
    }

    /// The events of its nodes since the previous call. `None`: it never has any.
    fn node_events(&self, _now: Millis) -> Option<Vec<(NodeId, NodeEventKind)>> {
        None
    }

    /// The logins of its users so far. `None`: they have none.
    fn logins(&self, _now: Millis) -> Option<Logins> {
        None
    }

    /// The facts about its calls to dependencies since the previous call.
    fn calls(&self, _now: Millis) -> Vec<CallFact> {
        vec![]
    }

    /// The duration of a command in a node.
    fn command_time(&self) -> Millis {
        0.0
    }

    /// Starts a command in a node. `name` is its first argument.
    fn start_command(&self, _name: &str, _at: Millis) {}

    /// Completes it.
    fn finish_command(&self, _name: &str, _started_at: Millis) {}

    /// The exit code of a command that ends now.
    fn exit_code(&self, _now: Millis) -> i64 {
        0
    }

    fn reads_by_id(&self) -> bool {
        false
    }

    /// The content of a node's data file.
    fn data_file(&self) -> String {
        "encrypted".into()
    }

    /// The content of its log file, if it has one.
    fn log_file(&self) -> String {
        String::new()
    }

    fn size(&self, _: &Platform) -> Option<GroupSize> {
        None
    }

    fn leader(&self) -> Option<NodeId> {
        None
    }

    /// The share of the time that its nodes lose to other programs. `None`: that is not measured.
    fn starved_share(&self, _now: Millis) -> Option<f64> {
        None
    }

    fn has_disks(&self) -> bool {
        false
    }

    /// Carries out an order of the disk agent.
    fn order_disks(&self, _: Order, _now: Millis) -> Done {
        Done::Nothing
    }
}

#[derive(Clone)]
pub struct Platform {
    started_at: Instant,
    /// As a client: the position of its node.
    home: usize,
    inventory: Arc<Inventory>,
    behavior: Arc<dyn Behavior>,
    faults: Arc<Mutex<Vec<Range<Millis>>>>,
    /// The data of a system that has none of its own.
    sets: Arc<Mutex<BTreeMap<Key, Vec<i64>>>>,
    /// When its starvation was last measured.
    measured_at: Arc<Mutex<Option<Millis>>>,
    /// Notified after each order and each request.
    pub changed: Arc<Notify>,
}

impl Platform {
    /// Its clock starts now, as that of the drill must.
    pub fn new(options: &Options, behavior: Arc<dyn Behavior>) -> Platform {
        let started_at = Instant::now();
        let inventory = Arc::new(options.plan.inventory.clone());
        Platform {
            started_at,
            inventory,
            behavior,
            home: 0,
            faults: Arc::default(),
            sets: Arc::default(),
            measured_at: Arc::default(),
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
        let (sender, receiver) = mpsc::unbounded_channel();
        let platform = self.clone();
        tokio::spawn(async move {
            while let Some(events) = platform.behavior.node_events(platform.now()) {
                for (node, kind) in events {
                    let _ = sender.send(Notice { at: Instant::now(), node, kind, exit: None });
                }
                sleep(duration(50.0)).await;
            }
        });
        receiver
    }

    fn apply<'a>(
        &'a self,
        node: &'a NodeId,
        condition: &'a Condition,
    ) -> BoxFuture<'a, Result<(), TargetError>> {
        Box::pin(async move {
            sleep(duration(ORDER_DELAY)).await;
            self.behavior.change(node, condition, self.now());
            let ready_at =
                self.behavior.ready_at(node).ok_or(TargetError::of_node(node, "not ready"))?;
            if ready_at > self.now() {
                sleep(duration(ready_at - self.now())).await;
            }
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

    fn failure<'a>(&'a self, node: &'a NodeId) -> BoxFuture<'a, Option<String>> {
        Box::pin(async { self.behavior.ready_at(node).is_none().then(|| "it ended".into()) })
    }

    fn starvation(&self) -> BoxFuture<'_, Option<Duration>> {
        let now = self.now();
        let previous = self.measured_at.lock().unwrap().replace(now).unwrap_or(now);
        let lost = self.behavior.starved_share(now).map(|share| duration((now - previous) * share));
        Box::pin(async move { lost })
    }

    fn storage(&self) -> Option<&dyn Storage> {
        Some(self)
    }

    fn disks(&self) -> Option<&dyn Disks> {
        self.behavior.has_disks().then_some(self)
    }

    fn stop(&self) -> BoxFuture<'_, Vec<String>> {
        Box::pin(async { vec![] })
    }

    fn network(&self) -> Option<&dyn Network> {
        Some(self)
    }

    fn versions(&self) -> Option<&dyn Versions> {
        Some(self)
    }

    fn containers(&self) -> Option<&dyn Containers> {
        Some(self)
    }
}

impl Network for Platform {
    fn traffic(&self) -> BoxFuture<'_, Option<Reading>> {
        Box::pin(async { self.behavior.traffic(self.now()) })
    }

    fn calls(&self, _: bool) -> BoxFuture<'_, Vec<Report>> {
        let facts = self.behavior.calls(self.now());
        Box::pin(async {
            vec![Report { node: NodeId::new("api"), origin: self.started_at, facts }]
        })
    }
}

impl Versions for Platform {
    fn version<'a>(&'a self, node: &'a NodeId) -> BoxFuture<'a, Option<RunningVersion>> {
        Box::pin(async { self.behavior.version(node) })
    }
}

impl Containers for Platform {
    fn group_sizes<'a>(
        &'a self,
        _: &'a [String],
    ) -> BoxFuture<'a, Result<Vec<GroupSize>, TargetError>> {
        Box::pin(async { Ok(self.behavior.size(self).into_iter().collect::<Vec<_>>()) })
    }

    fn execute<'a>(
        &'a self,
        node: &'a NodeId,
        command: NodeCommand,
    ) -> BoxFuture<'a, Result<Output, TargetError>> {
        Box::pin(async move {
            let NodeCommand { argv, input, .. } = command;
            if input.is_some() {
                return Err(TargetError::of_node(node, "it has no shell"));
            }
            let started_at = self.now();
            self.behavior.start_command(&argv[1], started_at);
            sleep(duration(self.behavior.command_time())).await;
            self.behavior.finish_command(&argv[1], started_at);
            let node = node.clone();
            let why = "it failed".into();
            let output = String::new();
            match self.behavior.exit_code(self.now()) {
                0 => Ok(Output::default()),
                code => Err(TargetError::Exited { node, why, code, output }),
            }
        })
    }
}

impl Disks for Platform {
    fn request(&self, order: Order) -> BoxFuture<'_, Result<Done, TargetError>> {
        Box::pin(async { Ok(self.behavior.order_disks(order, self.now())) })
    }

    fn is_lost(&self) -> bool {
        false
    }

    fn processes(&self, _: &NodeId) -> Result<Processes, TargetError> {
        Ok(Processes::OfRun("simulated".into()))
    }
}

impl Storage for Platform {
    fn placeholder<'a>(
        &'a self,
        _: &'a NodeId,
        _: &'a Variable,
        _: bool,
    ) -> BoxFuture<'a, Result<Option<String>, TargetError>> {
        Box::pin(async { Ok(None) })
    }

    fn examine<'a>(
        &'a self,
        _: &'a NodeId,
        marks: &'a Marks,
        _: Option<&'a [String]>,
    ) -> BoxFuture<'a, Result<Examined, TargetError>> {
        let content = match marks.goal() {
            Goal::LogFiles(_) => self.behavior.log_file(),
            _ => self.behavior.data_file(),
        };
        let mut scan = Scan::default();
        scan.search(marks, "file", &mut content.as_bytes());
        Box::pin(async { Ok(Examined { scan, proofs: vec!["simulated".into()] }) })
    }

    fn search_links<'a>(&'a self, _: &'a Marks) -> BoxFuture<'a, Scan> {
        Box::pin(async { Scan::default() })
    }

    fn execute_stopped<'a>(
        &'a self,
        node: &'a NodeId,
        command: NodeCommand,
    ) -> Option<BoxFuture<'a, Result<Output, TargetError>>> {
        Some(Containers::execute(self, node, command))
    }
}

impl Client for Platform {
    fn invoke<'a>(&'a mut self, call: &'a Call) -> BoxFuture<'a, Outcome> {
        Box::pin(async move {
            let sent_at = self.now();
            if let Some((latency, outcome)) = self.behavior.answer_at(self.home, call, sent_at) {
                sleep(duration(latency)).await;
                return outcome;
            }
            sleep(duration(self.behavior.latency())).await;
            let is_down = self.faults().last().is_some_and(|fault| fault.end == NEVER);
            if is_down && !self.behavior.is_served_during_faults()
                || !self.behavior.serves(self.now())
            {
                return Outcome::Fail("connection refused".into());
            }
            let reply = self.behavior.execute(self, call, sent_at);
            self.changed.notify_waiters();
            if self.behavior.loses_answer(call) {
                Outcome::Unknown("time-out".into())
            } else {
                Outcome::Ok(reply)
            }
        })
    }

    fn node(&self, _: &Call) -> Option<NodeId> {
        None
    }
}

impl Driver for Platform {
    fn logins(&self, _: Time) -> Option<Logins> {
        self.behavior.logins(self.now())
    }

    fn client(&self, process: Process) -> Result<Box<dyn Client>, ClientError> {
        Ok(Box::new(Platform {
            home: process as usize % self.inventory.nodes().len(),
            ..self.clone()
        }))
    }

    fn read_at<'a>(&'a self, node: &'a NodeId, call: &'a Call) -> BoxFuture<'a, Option<Outcome>> {
        let position = self.inventory.ids().position(|id| id == node);
        Box::pin(async move { Some(self.behavior.answer_at(position?, call, self.now())?.1) })
    }

    fn reads_by_id(&self) -> bool {
        self.behavior.reads_by_id()
    }

    fn mark(&self) -> Option<String> {
        Some(MARK.into())
    }

    fn prepare(&self, _: ReadyWait) -> BoxFuture<'_, Result<(), ClientError>> {
        Box::pin(async { Ok(()) })
    }

    fn leadership(&self) -> Option<&dyn Leadership> {
        Some(self)
    }

    fn subscriptions(&self) -> Option<&dyn Subscriptions> {
        Some(self)
    }
}

impl Leadership for Platform {
    fn leader(&self) -> BoxFuture<'_, Option<NodeId>> {
        Box::pin(async { self.behavior.leader() })
    }
}

impl Subscriptions for Platform {
    fn servers(&self) -> Vec<Server> {
        let server = |node: &NodeId| Server {
            name: node.to_string(),
            node: Some(node.clone()),
            address: node.to_string(),
        };
        self.inventory.ids().map(server).collect()
    }

    fn subscriber(&self, _: u32, key: Key) -> Result<Box<dyn Subscriber>, Error> {
        Ok(self.behavior.clone().subscriber(self, key))
    }

    fn history(&self) -> Option<Box<dyn History>> {
        self.behavior.clone().history(None)
    }

    fn histories(&self) -> Vec<(NodeId, Box<dyn History>)> {
        let at = |node: &NodeId| Some((node.clone(), self.behavior.clone().history(Some(node))?));
        self.inventory.ids().filter_map(at).collect()
    }
}
