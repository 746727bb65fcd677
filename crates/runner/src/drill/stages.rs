//! The order of a drill. Each stage runs inside the previous one, which cleans up after it even if it fails:
//!
//! ```text
//! run_stages      setup                                                                restore, teardown
//! with_nodes         start the nodes                                            search the stopped nodes
//! with_clients          prepare the clients                       final reads, invariants, cleanup
//! load_stage               steady state, faults (see `schedule`)
//! ```
//!
//! This module only creates the parts and calls them in order.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tokio::task::JoinHandle;

use super::calls::Calls;
use super::catch_up::CatchUp;
use super::cleanup::Cleanup;
use super::clients::Clients;
use super::commands::CommandRunner;
use super::context::Context;
use super::decryption;
use super::entries::Entries;
use super::final_reads::FinalReads;
use super::groups::{Systems, markers};
use super::health::Health;
use super::hooks::Hooks;
use super::invariants;
use super::live_checker::{self, Alarm};
use super::load_stage::{self, DrillParts};
use super::members::LatestPoll;
use super::monitor::Monitor;
use super::nodes::{self, NodeStates};
use super::protection::{self, Credentials, Reads, Search};
use super::reach::ReachTest;
use super::reconcile::Reconciler;
use super::starvation;
use super::subscribers::Audience;
use super::test_programs;
use super::timeline::planned_span;
use super::{MakeDriver, Options, Safety, close};
use crate::control::{Commands, Stop};
use crate::error::Abort;
use crate::events::{Bus, Subscriber};
use crate::record::Recorder;
use firedrill_core::event::{EventKind, Start};
use firedrill_core::wait;
use firedrill_core::wait::ReadyWait;
use firedrill_platform::Target;
use firedrill_record::history::file::HistoryError;
use firedrill_record::history::geography::GeographyFact;
use firedrill_record::history::run::Stage;
use firedrill_record::history::{End, Time};
use firedrill_record::inventory::Inventory;
use firedrill_scenario::Scenario;
use firedrill_scenario::ZoneLink;
use firedrill_workload::Clock;
use firedrill_workload::engine::Summary;

/// How long the target may take to shut down after a second Ctrl-C.
const HARD_STOP_LIMIT: Duration = Duration::from_secs(5);

/// A drill in progress, with the parts that exist from its start to its end.
pub(super) struct Drill {
    pub options: Options,
    pub context: Context,
    pub target: Arc<dyn Target>,
    pub safety: Safety,
    pub nodes: Arc<NodeStates>,
    monitor: Arc<Monitor>,
    /// Signals a violation that the live checker has found.
    alarm: Alarm,
    search: Search,
    /// Whether it ends as soon as its first fault could start.
    pub is_tryout: bool,
}

impl Drill {
    /// Runs the setup, the `work` with the nodes, and all stages after it. Returns why the drill ended early, and what
    /// could not be restored.
    pub async fn run_stages(
        &self,
        work: impl Future<Output = Result<(), Abort>>,
    ) -> (Option<Abort>, Vec<String>) {
        if let Some(scenario) = self.scenario() {
            test_programs::announce(&self.context, scenario);
        }
        let hooks = match self.announce_abort(self.register_hooks().await) {
            Ok(hooks) => hooks,
            Err(abort) => return (Some(abort), vec![]), // nothing was changed
        };
        let mut result = self.announce_abort(hooks.set_up().await);
        let mut left_behind = vec![];
        if result.is_ok() {
            result = work.await;
            if self.options.plan.decryption().is_some() {
                result = decryption::explain(&self.context, self.target.as_ref(), result).await;
            }
            result = self.announce_abort(result);
            left_behind = self.restore().await;
            self.search.search_output().await;
        }
        let torn_down = hooks.tear_down().await;
        if result.is_ok() {
            result = self.announce_abort(torn_down);
        }
        (result.err(), left_behind)
    }

    async fn register_hooks(&self) -> Result<Hooks<'_>, Abort> {
        self.reserve_files()?;
        Hooks::register(&self.context, &self.options.hooks, self.options.protection.as_ref()).await
    }

    /// Runs the stages that need the nodes. The caller shuts the nodes down.
    pub async fn with_nodes(
        &self,
        make_driver: MakeDriver,
        commands: &mut Commands,
    ) -> Result<(), Abort> {
        let inventory = self.start_nodes().await?;
        let systems = self.connect(&make_driver).await?;
        self.with_clients(&inventory, &systems, commands).await?;
        self.context.unless_stopped(self.search.search_stopped_nodes()).await
    }

    /// Prepares the clients, runs the load and the final reads, and removes the clients' data.
    pub async fn with_clients(
        &self,
        inventory: &Inventory,
        systems: &Systems,
        commands: &mut Commands,
    ) -> Result<(), Abort> {
        let Drill { context, options, .. } = self;
        let clients = Box::pin(self.create_clients(inventory, systems)).await?;
        let protection = options.protection.as_ref();
        let credentials = Credentials::register(context, protection, &systems.workload).await?;
        if let Err(abort) = clients.commands.initialize(&options.hooks.initialize).await {
            return Err(self.explain_by_death(abort).await);
        }

        let cleanup = Cleanup {
            context,
            checks: options.final_reads.cleanup.as_ref(),
            judgement: &options.final_reads.judgement,
        };
        cleanup.announce_data(systems).await;
        let preparation = clients.calls.unless_undecrypted(self.prepare_clients(systems));
        if let Err(abort) = context.unless_stopped(Box::pin(preparation)).await.flatten() {
            credentials.remove().await;
            let driver = systems.workload.driver.as_ref();
            if matches!(abort, Abort::ProgramMissesNodes) || driver.is_partly_prepared() {
                cleanup.remove_data(driver, Some(&abort)).await;
            }
            return Err(self.explain_by_death(abort).await);
        }
        cleanup.announce_data(systems).await; // an exec client names its data only now

        // The data is removed after an error, too.
        let result = tokio::select! {
            biased;
            result = Box::pin(self.load_and_read(&clients, inventory, commands)) => result,
            never = starvation::record(context, self.target.as_ref()) => match never {},
        };
        credentials.remove().await;
        for system in systems.with_clients().filter(|system| system.is_written()) {
            cleanup.remove_data(system.driver.as_ref(), result.as_ref().err()).await;
        }
        result
    }

    /// Adds to an error before the load that a node has died, which may be the reason.
    async fn explain_by_death(&self, abort: Abort) -> Abort {
        if matches!(abort, Abort::Interrupted) {
            return abort;
        }
        let ended: BTreeSet<_> = self.nodes.exits.lock().keys().cloned().collect();
        for node in &ended - &self.nodes.kept_down() {
            if let Some(failure) = self.target.failure(&node).await {
                return Abort::AfterDeath { node, failure, then: Box::new(abort) };
            }
        }
        abort
    }

    /// Observes the members while the load runs, lets the system come to rest, and reads its data.
    async fn load_and_read(
        &self,
        clients: &Clients<'_>,
        inventory: &Inventory,
        commands: &mut Commands,
    ) -> Result<(), Abort> {
        let context = &self.context;
        let systems = clients.systems;
        let invariants = &self.options.hooks.invariants;
        invariants::require(&clients.commands, invariants).await?;

        // These tasks run in the background.
        let rosters = systems.with_clients().map(|s| s.roster.watch(s.driver.clone()));
        let rosters = join_all(rosters).await;
        let _leaders: Vec<_> = systems.all().filter_map(|s| s.watch_leader(context)).collect();
        let (catch_up, members) = self.watch_members(systems);
        let markers: Vec<_> = systems.with_clients().filter_map(markers::write).collect();

        let mut healed = None;
        let parts = self.parts();
        let loaded = load_stage::run(&parts, clients, inventory, &members, commands, &mut healed);
        let loaded = Box::pin(loaded).await;

        // Each observer completes its record, even if the load has ended with an error.
        drop(markers);
        commands.reject_waiting();
        let loaded = clients.audience.drain(loaded.is_ok()).await.and(loaded);
        Box::pin(clients.calls.end(loaded.is_ok(), healed)).await;
        for system in systems.with_clients() {
            system.roster.record(&context.bus, system.client_group());
        }
        rosters.iter().for_each(JoinHandle::abort);
        let caught_up = match &loaded {
            Ok(Some(summary)) => catch_up.wait(healed, &summary.final_calls, &self.nodes),
            Ok(None) => catch_up.wait(healed, &[], &self.nodes),
            Err(_) => catch_up.wait(None, &[], &self.nodes),
        };
        let caught_up = caught_up.await;
        let summary = loaded?;
        caught_up?;

        self.read_data(clients, summary, healed).await?;
        invariants::record(&clients.commands, invariants, self.is_tryout).await?;
        self.set_links(&clients.reconciler, &[]).await?;
        if let Some(reason) = members.iter().find_map(|poll| poll.objection(None)) {
            return Err(Abort::StillDegraded(reason));
        }
        self.health().check()
    }

    /// Runs the final reads of the workload and of the groups, and searches the nodes.
    async fn read_data(
        &self,
        Clients { systems, reads, entries, .. }: &Clients<'_>,
        summary: Option<Summary>,
        healed: Option<Time>,
    ) -> Result<(), Abort> {
        let Drill { context, options, monitor, nodes, .. } = self;
        // Messages need no final reads, because the subscribers have read them.
        if let Some(mut summary) = summary
            && options.load.messaging.is_none()
        {
            if self.is_tryout {
                // One read is enough, but all queues are emptied.
                summary.final_calls.dedup_by(|later, _| later.is_read());
            }
            let workload = &options.record.header.workload;
            let options = &options.final_reads;
            let reads = FinalReads { context, options, workload, monitor, nodes, reads, entries };
            reads.run(&systems.workload, summary, healed).await?;
        }
        let groups = systems.with_clients().map(|system| markers::read(context, nodes, system));
        context.unless_stopped(join_all(groups)).await?;
        if !self.is_tryout {
            context.unless_stopped(Box::pin(self.search.search_running_nodes())).await?;
        }
        Ok(())
    }

    /// Starts the clock and the record.
    pub fn new(
        mut options: Options,
        target: Arc<dyn Target>,
        safety: Safety,
        stop: Stop,
        subscribers: Vec<Subscriber>,
    ) -> Result<Drill, HistoryError> {
        let clock = Clock::start();
        options.record.header.began = jiff::Timestamp::now().to_string();
        let bus = start_record(&options, clock, subscribers)?;

        let checker = options.load.live_checker.take();
        let (checker, alarm) = checker.map(|checker| live_checker::start(checker, clock)).unzip();
        let mut monitor = Monitor::new(bus.clone(), checker).with_regions(&options.groups.regions);
        monitor.exchanges = options.record.exchanges.clone();

        let context = Context {
            run: options.record.header.run.clone(),
            folder: options.record.folder.clone(),
            clock,
            bus,
            stop,
            journal: safety.journal.clone(),
            guard: safety.guard.clone(),
            decryption_failure: Default::default(),
        };
        let search = Search::new(context.clone(), target.clone(), options.protection.clone());
        Ok(Drill {
            options,
            context,
            target,
            safety,
            nodes: Arc::default(),
            monitor: Arc::new(monitor),
            alarm: alarm.unwrap_or_default(),
            search,
            is_tryout: false,
        })
    }

    /// Starts or finds the nodes, and the agents that the plan needs.
    pub async fn start_nodes(&self) -> Result<Inventory, Abort> {
        let context = &self.context;
        let target = self.target.as_ref();
        context.emit(EventKind::Stage(Stage::Startup));
        self.nodes.watch(context, target);
        context.journal(target.restores_start()).await?;
        target.keep_addresses(self.options.book.clone());
        let inventory = context.unless_stopped(target.start()).await?.map_err(Abort::failed)?;
        nodes::watch_client_path(context, target);

        // The agents start now, so that no injection has to wait for one.
        let mut upcoming = self.options.traffic.agents_for.clone();
        upcoming.extend(self.options.plan.upcoming());
        let agents = wait::announce("the agents of the faults".into(), target.prepare(upcoming));
        context.unless_stopped(agents).await?.map_err(Abort::failed)?;

        context.unless_stopped(self.record_images(&inventory)).await?;
        context.emit(EventKind::NodesReady(inventory.clone()));
        self.options.book.complete(&inventory);
        if let Some(scenario) = self.scenario() {
            for node in scenario.standbys(&inventory) {
                self.options.book.add_standby(&node, []);
            }
        }
        Ok(inventory)
    }

    /// Records which version of the system is drilled.
    async fn record_images(&self, inventory: &Inventory) {
        let Some(containers) = self.target.containers() else { return };
        let images =
            futures::future::join_all(inventory.ids().map(|id| containers.image(id))).await;
        for (node, image) in inventory.ids().zip(images) {
            if let Some(image) = image {
                self.context.emit(EventKind::Image(node.clone(), image));
            }
        }
    }

    /// Tests the workload's `url`, and creates the drivers.
    pub async fn connect(&self, make_driver: &MakeDriver) -> Result<Systems, Abort> {
        self.context.unless_stopped(self.reach().url()).await??;
        self.systems(make_driver)
    }

    pub fn systems(&self, make_driver: &MakeDriver) -> Result<Systems, Abort> {
        let Options { groups, plan, book, .. } = &self.options;
        Systems::new(&self.context, groups, (&self.target, &plan.inventory, book), make_driver)
    }

    /// Puts in place all that must see the first write.
    async fn create_clients<'a>(
        &'a self,
        inventory: &Inventory,
        systems: &'a Systems,
    ) -> Result<Clients<'a>, Abort> {
        let Drill { context, options, target, monitor, .. } = self;
        let reconciler = Reconciler::new(context, target.clone(), inventory, self.nodes.clone());
        if let Some(scenario) = self.scenario()
            && scenario.has_runbook()
        {
            reconciler
                .keep_standbys(scenario.standbys(inventory), scenario.target.is_created())
                .await?;
            self.nodes.record_standbys(context);
        }
        self.set_links(&reconciler, &options.plan.links).await?;

        // All values of this run contain the mark. It identifies them in calls and on disks.
        let mark = systems.workload.driver.mark().unwrap_or_else(|| protection::mark(&context.run));
        let calls = Calls::new(context, target.network(), monitor, self.scenario());
        calls.watch(&reconciler, options.plan.watched.clone(), mark.clone()).await?;
        let protection = options.protection.as_ref();
        if let Some(protection) = protection {
            protection.create_backup_folder()?;
        }
        self.search.begin(mark).await;

        let workload = (&systems.workload, &options.record.header.workload);
        let reads = Reads::new(context, protection, workload, monitor);
        let audience = Audience::new(context, options.load.messaging.as_ref());
        let entries = Entries::new(options.final_reads.entries, &systems.workload, inventory);
        Ok(Clients {
            systems,
            entries,
            reconciler,
            commands: self.commands(systems),
            audience,
            calls,
            reads,
        })
    }

    /// Replaces the distances between zones.
    async fn set_links(&self, reconciler: &Reconciler, links: &[ZoneLink]) -> Result<(), Abort> {
        let conditions = ZoneLink::conditions(links, &self.options.plan.inventory);
        let Some(change) = Box::pin(reconciler.set_distances(conditions)).await else {
            return Ok(());
        };
        self.context.emit(EventKind::Geography(GeographyFact::Links(change.clone())));
        match change.unproven {
            Some(reason) => Err(Abort::Links(reason)),
            None => Ok(()),
        }
    }

    /// Waits until the systems answer, and tests that an exec client reaches the nodes.
    async fn prepare_clients(&self, systems: &Systems) -> Result<(), Abort> {
        let timeout = self.scenario().map(Scenario::ready_timeout).unwrap_or_default();
        systems.prepare(ReadyWait { timeout, is_tryout: self.is_tryout }).await?;
        self.reach().program(systems.workload.driver.as_ref()).await
    }

    /// Starts to poll the members of each system. Also returns the polls that are a part of the steady state.
    fn watch_members(&self, systems: &Systems) -> (CatchUp<'_>, Vec<LatestPoll>) {
        let steady = self.scenario().map(|scenario| &scenario.steady_state);
        let wait = steady.filter(|steady| steady.members == Some(true)).map(|steady| steady.wait.0);
        let Options { record, groups, .. } = &self.options;
        let workload = &record.header.workload;
        let catch_up = CatchUp::start(&self.context, systems, workload, groups.redundancy, wait);
        let polls = if wait.is_some() { catch_up.latest() } else { vec![] };
        (catch_up, polls)
    }

    /// Shuts the nodes down. After a second Ctrl-C, waits only for [`HARD_STOP_LIMIT`]; the journal has the rest.
    async fn restore(&self) -> Vec<String> {
        self.context.emit(EventKind::Stage(Stage::Restore));
        let hard = async {
            self.context.stop.hard.cancelled().await;
            tokio::time::sleep(HARD_STOP_LIMIT).await;
        };
        tokio::select! {
            left = self.target.stop() => left,
            () = hard => vec![],
        }
    }

    /// Reverts what the journal still has, and ends the record with the result of [`Drill::run_stages`].
    pub fn end(self, (aborted, mut left_behind): (Option<Abort>, Vec<String>)) -> End {
        let Context { bus, stop, clock, .. } = &self.context;
        if aborted.is_none()
            && left_behind.is_empty()
            && let Some((journal, id)) = self.safety.journal.as_ref().zip(self.safety.copy_removal)
        {
            journal.done(id).unwrap_or_else(|error| tracing::warn!("{error}"));
        }
        // The journal tries its changes again, and only that result counts.
        let repeated = self.safety.journal.as_ref().map(|journal| journal.open_steps());
        let repeated = repeated.unwrap_or_default();
        left_behind.retain(|left| !repeated.iter().any(|step| left.starts_with(step)));
        left_behind.extend(close(self.safety, &stop.hard));
        let aborted = aborted.map(|abort| stop.describe(&abort));
        let end = End { at: clock.now(), aborted, left_behind };
        bus.emit_at(end.at, EventKind::Ended(end.clone()));
        end
    }

    /// Fails if this process may not open enough files for its subscribers.
    pub fn reserve_files(&self) -> Result<(), Abort> {
        let Options { load, record, plan, .. } = &self.options;
        let Some(messaging) = &load.messaging else { return Ok(()) };
        let workers = record.header.workload.workers;
        let nodes = plan.inventory.nodes().len();
        messaging.reserve_files(workers, nodes, load.generators.is_some())
    }

    fn announce_abort<T>(&self, result: Result<T, Abort>) -> Result<T, Abort> {
        let context = &self.context;
        result.inspect_err(|abort| context.emit(EventKind::Aborting(context.stop.describe(abort))))
    }

    fn scenario(&self) -> Option<&Scenario> {
        self.options.admission.as_ref().map(|prepared| &prepared.scenario)
    }

    fn parts(&self) -> DrillParts<'_> {
        let Drill { options, context, safety, nodes, monitor, alarm, search, .. } = self;
        DrillParts {
            options,
            context,
            target: self.target.as_ref(),
            safety,
            nodes,
            monitor,
            alarm,
            search,
            reach: self.reach(),
            health: self.health(),
            is_tryout: self.is_tryout,
        }
    }

    fn reach(&self) -> ReachTest<'_> {
        ReachTest { network: self.target.network(), options: &self.options.traffic }
    }

    pub fn commands<'a>(&'a self, systems: &'a Systems) -> CommandRunner<'a> {
        let backups = self.options.protection.as_ref().map(protection::Options::backups);
        let keeps_backup_stdout = self.scenario().is_some_and(Scenario::shows_logs);
        CommandRunner {
            context: &self.context,
            target: self.target.as_ref(),
            systems,
            scenario: self.scenario(),
            seed: self.options.plan.seed,
            backups,
            keeps_backup_stdout,
            ending: self.context.stop.soft.child_token(),
        }
    }

    pub fn health(&self) -> Health<'_> {
        Health {
            context: &self.context,
            target: self.target.as_ref(),
            nodes: &self.nodes,
            watchdog: self.safety.watchdog.as_ref(),
            generators: self.options.load.generators.as_deref(),
        }
    }
}

/// Creates the record, and writes the facts that are known before the drill. Returns the bus for all later events.
fn start_record(
    options: &Options,
    clock: Clock,
    subscribers: Vec<Subscriber>,
) -> Result<Arc<Bus>, HistoryError> {
    let Options { record, plan, groups, .. } = options;
    let start = Start {
        header: record.header.clone(),
        load: plan.certain_load(),
        ends_with_tests: plan.open_end.is_some(),
        faults: plan.certain_faults().iter().map(planned_span).collect(),
        notes: record.notes.clone(),
        groups: groups.all.iter().map(|group| group.record()).collect(),
        requests: record.requests.clone(),
    };
    let bus = Arc::new(Bus::new(clock, Recorder::create(&record.folder, &start)?, subscribers));
    bus.emit(EventKind::Started(Box::new(start)));
    if let Some(length) = record.tolerated_stall {
        bus.emit(EventKind::ToleratedStall(length));
    }
    let mut series = BTreeMap::<usize, Vec<u32>>::new();
    for fault in &plan.faults {
        if let Some(position) = fault.series {
            series.entry(position).or_default().push(fault.id);
        }
        if let Some(text) = fault.expect.clone() {
            bus.emit(EventKind::Hypothesis { id: fault.id, text });
        }
        if let Some(text) = fault.text.clone() {
            bus.emit(EventKind::FaultText { id: fault.id, text });
        }
    }
    for faults in series.into_values() {
        bus.emit(EventKind::Series(faults));
    }
    Ok(bus)
}
