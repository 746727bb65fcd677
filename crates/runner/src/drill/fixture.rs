//! A scripted target, and the other things that the tests of a drill's parts need.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::future::{BoxFuture, FutureExt, ready};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::mpsc;

use super::MakeDriver;
use super::commands::CommandRunner;
use super::context::Context;
use super::groups::{self, Systems};
use super::monitor::Monitor;
use super::reconcile::Reconciler;
use super::traffic::{self, TrafficRecorder};
use firedrill_agent::calls::Report;
use firedrill_agent::disks::protocol::{Done, Order, Processes};
use firedrill_agent::folders::Examined;
use firedrill_agent::plaintext::{Marks, Scan};
use firedrill_core::address_book::AddressBook;
use firedrill_core::condition::{Condition, Life};
use firedrill_core::event::{Event, EventKind};
use firedrill_platform::disks::Disks;
use firedrill_platform::versions::{RolloutError, RunningVersion};
use firedrill_platform::{
    ClientNotice, Network, Notice, Orchestrator, Proof, Storage, Target, TargetError, Versions,
};
use firedrill_record::history::traffic::Reading;
use firedrill_record::inventory::{Inventory, Node, NodeId};
use firedrill_scenario::Variable;
use firedrill_scenario::fault::Effect;
use firedrill_workload::client::none::NoClients;

/// The surroundings of a part, with the nodes `a`, `b` and `c`.
pub(super) struct Fixture {
    pub context: Context,
    pub target: Arc<Scripted>,
    pub monitor: Arc<Monitor>,
    book: AddressBook,
    traffic: traffic::Options,
    events: Arc<Mutex<Vec<EventKind>>>,
    _folder: tempfile::TempDir,
}

impl Fixture {
    pub fn new() -> Fixture {
        let folder = tempfile::tempdir().unwrap();
        let events = Arc::new(Mutex::new(vec![]));
        let all = events.clone();
        let subscriber = Box::new(move |event: &Event| all.lock().push(event.kind.clone()));
        let bus = Arc::new(crate::events::tests::bus(folder.path(), vec![subscriber]));
        let monitor = Arc::new(Monitor::new(bus.clone(), None));
        let clock = bus.clock;
        let (stop, journal, guard, target, traffic) = Default::default();
        let run = "r".into();
        let path = folder.path().into();
        let context = Context {
            run,
            folder: path,
            clock,
            bus,
            stop,
            journal,
            guard,
            decryption_failure: Default::default(),
        };
        let book = ["a", "b", "c"].map(|id| (id.into(), format!("{id}:1"))).into_iter().collect();
        Fixture { context, target, monitor, book, traffic, events, _folder: folder }
    }

    /// The events since the last call.
    pub fn events(&self) -> Vec<EventKind> {
        std::mem::take(&mut self.events.lock())
    }

    pub fn reconciler(&self) -> Reconciler {
        Reconciler::new(
            &self.context,
            self.target.clone(),
            &self.target.inventory(),
            Arc::default(),
        )
    }

    pub fn systems(&self, groups: &groups::Options) -> Systems {
        let target: Arc<dyn Target> = self.target.clone();
        let driver: MakeDriver = Box::new(|_| Ok(Arc::new(NoClients)));
        Systems::new(&self.context, groups, (&target, &target.inventory(), &self.book), &driver)
            .unwrap()
    }

    pub fn commands<'a>(&'a self, systems: &'a Systems) -> CommandRunner<'a> {
        CommandRunner {
            scenario: None,
            ending: Default::default(),
            context: &self.context,
            target: &*self.target,
            systems,
            seed: 0,
            backups: None,
            keeps_backup_stdout: false,
        }
    }

    pub fn traffic(&self) -> TrafficRecorder<'_> {
        TrafficRecorder::new(&self.context, &*self.target, &self.traffic, &self.book)
    }
}

/// A fault that makes the same change to the conditions of these nodes.
pub(super) fn effect(nodes: &[&str], change: impl FnOnce(&mut Condition)) -> Effect {
    let mut condition = Condition::default();
    change(&mut condition);
    let victims: Vec<_> = nodes.iter().copied().map(NodeId::from).collect();
    let conditions = victims.iter().map(|node| (node.clone(), condition.clone())).collect();
    Effect { what: "fault".into(), victims, conditions }
}

/// A target on which all succeeds at once, except for the failures in its state.
#[derive(Default)]
pub(super) struct Scripted(Mutex<State>);

#[derive(Default)]
pub(super) struct State {
    /// A life that it applies only in part.
    pub refuses: Option<Life>,
    /// A node that does not start with a new version.
    pub rejects_new_version: Option<NodeId>,
    /// How many cuts of the power the kernel disturbs.
    pub disturbed_cuts: u32,
    /// Whether it has a controller, which has removed node `b`.
    pub has_controller: bool,
    /// The nodes whose data it has destroyed.
    pub destroyed: Vec<NodeId>,
    applied: Vec<(NodeId, Condition)>,
}

impl Scripted {
    pub fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }

    fn conditions(&self, node: &str) -> Vec<Condition> {
        let all = self.state().applied.clone().into_iter();
        all.filter(|(id, _)| id.as_str() == node).map(|(_, condition)| condition).collect()
    }

    /// The life of a node in each change.
    pub fn lives(&self, node: &str) -> Vec<Life> {
        self.conditions(node).iter().map(|condition| condition.life).collect()
    }

    fn is_deployed(&self, node: &NodeId) -> bool {
        self.conditions(node.as_str()).pop().is_some_and(|last| !last.version.is_original())
    }

    fn is_down(&self, node: &NodeId) -> bool {
        self.is_deployed(node) && self.state().rejects_new_version.as_ref() == Some(node)
    }
}

impl Target for Scripted {
    fn inventory(&self) -> Inventory {
        let node = |id: &str| Node { id: id.into(), zone: "z".into(), endpoints: BTreeMap::new() };
        Inventory::new(["a", "b", "c"].map(node).into())
    }
    fn start(&self) -> BoxFuture<'_, Result<Inventory, TargetError>> {
        ready(Ok(self.inventory())).boxed()
    }
    fn notices(&self) -> mpsc::UnboundedReceiver<Notice> {
        mpsc::unbounded_channel().1
    }
    fn apply<'a>(
        &'a self,
        node: &'a NodeId,
        condition: &'a Condition,
    ) -> BoxFuture<'a, Result<(), TargetError>> {
        self.state().applied.push((node.clone(), condition.clone()));
        let fails = self.is_down(node) || self.state().refuses == Some(condition.life);
        ready(if fails {
            Err(TargetError::of_node(node, "the second half failed"))
        } else {
            Ok(())
        })
        .boxed()
    }
    fn prove<'a>(&'a self, _: &'a NodeId) -> BoxFuture<'a, Proof> {
        ready(Proof::of(vec![], vec![])).boxed()
    }
    fn failure<'a>(&'a self, node: &'a NodeId) -> BoxFuture<'a, Option<String>> {
        ready(self.is_down(node).then(|| "exit code 1".into())).boxed()
    }
    fn stop(&self) -> BoxFuture<'_, Vec<String>> {
        ready(vec![]).boxed()
    }
    fn storage(&self) -> Option<&dyn Storage> {
        Some(self)
    }
    fn disks(&self) -> Option<&dyn Disks> {
        Some(self)
    }
    fn network(&self) -> Option<&dyn Network> {
        Some(self)
    }
    fn versions(&self) -> Option<&dyn Versions> {
        Some(self)
    }
    fn orchestrator(&self) -> Option<&dyn Orchestrator> {
        self.state().has_controller.then_some(self)
    }
}

impl Storage for Scripted {
    fn placeholder<'a>(
        &'a self,
        _: &'a NodeId,
        _: &'a Variable,
        _: bool,
    ) -> BoxFuture<'a, Result<Option<String>, TargetError>> {
        ready(Ok(None)).boxed()
    }
    fn examine<'a>(
        &'a self,
        node: &'a NodeId,
        _: &'a Marks,
        destroys: Option<&'a [String]>,
    ) -> BoxFuture<'a, Result<Examined, TargetError>> {
        self.state().destroyed.extend(destroys.map(|_| node.clone()));
        ready(Ok(Examined::default())).boxed()
    }
    fn search_links<'a>(&'a self, _: &'a Marks) -> BoxFuture<'a, Scan> {
        ready(Scan::default()).boxed()
    }
}

impl Disks for Scripted {
    fn request(&self, order: Order) -> BoxFuture<'_, Result<Done, TargetError>> {
        let mut state = self.state();
        let done = match order {
            Order::Cut(..) if state.disturbed_cuts > 0 => {
                state.disturbed_cuts -= 1;
                Done::Writes(1)
            }
            Order::Cut(..) => Done::Cut { after: Default::default() },
            Order::Replace(_) => Done::Replaced { files: vec![], proofs: vec![] },
            _ => Done::Writes(0),
        };
        ready(Ok(done)).boxed()
    }
    fn is_lost(&self) -> bool {
        false
    }
    fn processes(&self, _: &NodeId) -> Result<Processes, TargetError> {
        Ok(Processes::OfRun("r".into()))
    }
}

impl Network for Scripted {
    fn traffic(&self) -> BoxFuture<'_, Option<Reading>> {
        ready(Some(Reading::default())).boxed()
    }
    fn calls(&self, _: bool) -> BoxFuture<'_, Vec<Report>> {
        ready(vec![]).boxed()
    }
}

impl Versions for Scripted {
    fn version<'a>(&'a self, node: &'a NodeId) -> BoxFuture<'a, Option<RunningVersion>> {
        let is_deployed = self.is_deployed(node);
        let name = String::from(if is_deployed { "new" } else { "old" });
        ready(Some(RunningVersion { fingerprint: name.clone(), name, is_deployed })).boxed()
    }
}

impl Orchestrator for Scripted {
    fn await_rollout<'a>(&'a self, _: &'a NodeId) -> BoxFuture<'a, Result<(), RolloutError>> {
        ready(Ok(())).boxed()
    }
    fn zones(&self) -> BTreeMap<NodeId, String> {
        BTreeMap::new()
    }
    fn pod_names(&self) -> BTreeMap<NodeId, String> {
        BTreeMap::new()
    }
    fn labelled(&self, _: &[NodeId], _: &str) -> Result<Vec<NodeId>, TargetError> {
        Ok(vec![])
    }
    fn lease_holder<'a>(
        &'a self,
        _: &'a NodeId,
        _: &'a str,
    ) -> BoxFuture<'a, Result<String, TargetError>> {
        ready(Ok(String::new())).boxed()
    }
    fn absent_nodes(&self) -> Vec<NodeId> {
        vec!["b".into()]
    }
    fn client_notices(&self) -> Option<mpsc::UnboundedReceiver<ClientNotice>> {
        None
    }
    fn stop_request(&self) -> Option<String> {
        None
    }
    fn observe(&self, _: &Event) {}
}
