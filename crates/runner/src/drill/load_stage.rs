//! The stage of a drill in which the load runs, the schedule injects the faults, and the observers measure.

use std::sync::Arc;

use futures::future::join;
use tokio_util::sync::CancellationToken;

use super::admission::Admission;
use super::clients::Clients;
use super::context::Context;
use super::deploys::Deploys;
use super::disks::{DiskFaults, Writes};
use super::early_heals::EarlyHeals;
use super::extension::{self, Extension};
use super::faults::{Faults, Observers};
use super::groups::{System, Systems};
use super::health::Health;
use super::live_checker::Alarm;
use super::load::Load;
use super::members::LatestPoll;
use super::monitor::Monitor;
use super::names;
use super::nodes::NodeStates;
use super::pace::LoadRate;
use super::pods::Pods;
use super::preflight::Preflight;
use super::probing::Probes;
use super::protection::{self, Backups, Restores, Search};
use super::reach::ReachTest;
use super::readiness::Readiness;
use super::repairs::Repairs;
use super::replicas::Replicas;
use super::runbook::{self, PrimaryCount, Runbooks};
use super::scaling::Sizes;
use super::schedule::Schedule;
use super::stalls::Stalls;
use super::steady_state::SteadyGate;
use super::test_programs::TestPrograms;
use super::timeline::Timeline;
use super::traffic::TrafficRecorder;
use super::whole_system::{self, WholeSystem};
use super::{Options, Safety};
use crate::control::Commands;
use crate::error::Abort;
use firedrill_core::event::EventKind;
use firedrill_platform::Target;
use firedrill_record::history::geography::GeographyFact;
use firedrill_record::history::run::Stage;
use firedrill_record::history::{LoadSpan, Time};
use firedrill_record::inventory::Inventory;
use firedrill_scenario::{Ready, Scenario};
use firedrill_workload::Sink;
use firedrill_workload::engine::Summary;

/// The parts that exist for the whole drill.
pub(super) struct DrillParts<'a> {
    pub options: &'a Options,
    pub context: &'a Context,
    pub target: &'a dyn Target,
    pub safety: &'a Safety,
    pub nodes: &'a Arc<NodeStates>,
    pub monitor: &'a Arc<Monitor>,
    pub alarm: &'a Alarm,
    pub search: &'a Search,
    pub reach: ReachTest<'a>,
    pub health: Health<'a>,
    pub is_tryout: bool,
}

/// Runs the workload, if there is one, and the planned faults. All faults are healed when it returns, even after an
/// error, and `healed` has the time of the last heal.
pub(super) async fn run(
    drill: &DrillParts<'_>,
    clients: &Clients<'_>,
    inventory: &Inventory,
    members: &[LatestPoll],
    commands: &mut Commands,
    healed: &mut Option<Time>,
) -> Result<Option<Summary>, Abort> {
    let DrillParts { context, options, monitor, .. } = *drill;
    let Clients { systems, reconciler, audience, .. } = clients;

    let runbooks = Runbooks::new(&clients.commands, reconciler, options.admission.as_deref());
    context.unless_stopped(runbooks.find_programs()).await??;
    for fault in options.plan.certain_faults() {
        runbook::announce(context, fault);
    }
    let subscribers = (audience, monitor, &drill.reach);
    let mut load = Load::prepare(context, &options.load, &systems.workload, subscribers).await?;
    let (stage, disks) = LoadStage::prepare(drill, clients, commands.has_program).await?;

    let (start, rate) = stage.start(&mut load);
    let readiness = Readiness {
        options: &options.readiness,
        has_clients: options.load.workload.is_some(),
        monitor,
        rate: &rate,
        samples: &stage.probes.samples,
        members,
    };
    let faults = stage.faults(inventory, disks, runbooks, &load, &rate);
    let schedule = async {
        let mut timeline = Timeline::new(&options.plan, start);
        let whole_system = stage.whole_system(inventory);
        let waits = (&readiness, &whole_system);
        let result = stage.follow_plan(&mut timeline, &faults, waits, commands).await;
        whole_system.record_failing_nodes();
        stage.end_load(&timeline, &readiness);
        *healed = timeline.last_heal();
        stage.review_faults(&timeline, &faults, &whole_system, result).await
    };
    let (result, ()) = tokio::join!(biased; schedule, stage.observe(&faults.runbooks));

    let summary = load.finish().await;
    let driver = &systems.workload.driver;
    for note in driver.notes() {
        context.emit(EventKind::Note(note));
    }
    for node in driver.avoided_nodes() {
        context.emit(EventKind::Geography(GeographyFact::Avoided(node)));
    }
    if let Some(logins) = driver.logins(context.now()) {
        context.emit(EventKind::Logins(logins));
    }
    result.and(summary)
}

/// The systems whose replicas `back-to-normal` judges: those that a built-in client can ask, unless `redundancy` does
/// so. A runbook or a disaster may leave replicas for people to rebuild.
fn systems_with_replicas<'a>(drill: &DrillParts, systems: &'a Systems) -> Vec<&'a System> {
    let options = drill.options;
    let Some(prepared) = &options.admission else { return vec![] };
    let scenario = &prepared.scenario;
    if options.traffic.back_to_normal.is_none() || scenario.has_runbook() || scenario.has_disaster()
    {
        return vec![];
    }
    let is_judged = |system: &&System| {
        let (client, redundancy) = match &system.group {
            Some(group) => (group.client.as_ref().map(|client| client.name), group.redundancy),
            None => (Some(&*options.record.header.workload.client), options.groups.redundancy),
        };
        client != Some("exec") && redundancy.is_none() && system.book.nodes().len() > 1
    };
    systems.with_clients().filter(is_judged).collect()
}

/// The parts that run next to the load.
struct LoadStage<'a> {
    drill: &'a DrillParts<'a>,
    clients: &'a Clients<'a>,
    probes: Probes<'a>,
    sizes: Sizes<'a>,
    traffic: TrafficRecorder<'a>,
    is_traffic_measured: bool,
    tests: TestPrograms<'a>,
    backups: Backups<'a>,
    primaries: PrimaryCount<'a>,
    replicas: Replicas<'a>,
    /// Ends the load and all observers.
    end: CancellationToken,
}

impl<'a> LoadStage<'a> {
    /// Takes the first measurements, and syncs the disks. `is_served`: the user runs a program of their own.
    async fn prepare(
        drill: &'a DrillParts<'a>,
        clients: &'a Clients<'a>,
        is_served: bool,
    ) -> Result<(LoadStage<'a>, DiskFaults<'a>), Abort> {
        let DrillParts { context, options, monitor, nodes, search, .. } = *drill;
        let target = drill.target;
        let has_clients = options.load.workload.is_some();
        let end = CancellationToken::new();

        let probes = Probes::new(context, &options.probes);
        probes.prepare(&options.readiness.probe_limits(), &end).await?;
        let workload = &options.record.header.workload;
        let writes = Writes { monitor, workload, exist: has_clients, marks: search.marks() };
        let disks = DiskFaults::new(context, target, &clients.reconciler, writes);
        context.unless_stopped(disks.sync()).await??;
        let sizes = Sizes::new(context, target.containers(), &options.scaling);
        sizes.count(false).await.map_err(Abort::failed)?;
        let traffic = TrafficRecorder::new(context, target, &options.traffic, &options.book);
        let counting = traffic.start_counting(has_clients);
        let is_traffic_measured = context.unless_stopped(counting).await?;
        let prepared = options.admission.as_deref();
        let stage = LoadStage {
            drill,
            clients,
            probes,
            sizes,
            traffic,
            is_traffic_measured,
            tests: TestPrograms::new(&clients.commands, prepared, nodes, is_served)?,
            backups: Backups::new(options.protection.as_ref(), &clients.commands, search),
            primaries: PrimaryCount::new(context, clients.systems),
            replicas: Replicas::new(context, systems_with_replicas(drill, clients.systems)),
            end,
        };
        Ok((stage, disks))
    }

    /// Starts the probes and the load. Returns the time of the start, and the rate.
    fn start(&self, load: &mut Load) -> (Time, LoadRate<'a>) {
        let DrillParts { context, options, monitor, .. } = *self.drill;
        let start = context.now();
        context.bus.emit_at(start, EventKind::Stage(Stage::Load));
        context.emit(EventKind::LoadStarted(LoadSpan { began: start, ended: None }));
        self.probes.start(&self.end);
        let constant = options.record.header.workload.rate;
        let mut rate = LoadRate::new(context, monitor, load.source.remote(), constant);
        if let Some(pace) = &options.load.pace {
            rate.start(pace, start);
        }
        let sink: Arc<dyn Sink> = match &self.clients.reads.ledger {
            Some(ledger) => ledger.clone(),
            None => monitor.clone(),
        };
        load.start(start, rate.pace.clone(), sink, self.end.clone());
        (start, rate)
    }

    /// Connects the parts that carry faults out.
    fn faults(
        &'a self,
        inventory: &'a Inventory,
        disks: DiskFaults<'a>,
        runbooks: Runbooks<'a>,
        load: &Load,
        rate: &'a LoadRate<'a>,
    ) -> Faults<'a> {
        let LoadStage { probes, traffic, backups, primaries, .. } = self;
        let DrillParts { context, options, target, safety, search, .. } = *self.drill;
        let Clients { systems, reconciler, commands, audience, calls, reads, .. } = self.clients;
        let prepared = options.admission.as_deref();
        let source = load.source.clone();
        Faults {
            context,
            reconciler,
            systems,
            inventory,
            deploys: Deploys::new(commands, reconciler, traffic, audience),
            disks,
            runbooks,
            pods: Pods { context, reconciler, traffic, cluster: target.orchestrator(), prepared },
            restores: Restores::new(reconciler, backups, reads, &safety.providers),
            reads,
            rate,
            observers: Observers { source, audience, probes, traffic, calls, search, primaries },
        }
    }

    fn whole_system(&'a self, inventory: &'a Inventory) -> WholeSystem<'a> {
        let DrillParts { context, options, nodes, monitor, .. } = *self.drill;
        let scenario = options.admission.as_ref().map(|prepared| &prepared.scenario);
        WholeSystem {
            context,
            nodes,
            traffic: &self.traffic,
            systems: self.clients.systems,
            monitor,
            groups: options.groups.all.iter().map(|group| group.record()).collect(),
            inventory,
            ready_timeout: scenario.map_or(Ready::default().timeout.0, Scenario::ready_timeout),
            lost_links: Default::default(),
        }
    }

    /// Runs the schedule. A tryout only waits for the steady state.
    async fn follow_plan(
        &self,
        timeline: &mut Timeline,
        faults: &Faults<'_>,
        (readiness, whole_system): (&Readiness<'_>, &WholeSystem<'_>),
        commands: &mut Commands,
    ) -> Result<(), Abort> {
        let LoadStage { drill, probes, sizes, traffic, tests, .. } = self;
        let DrillParts { context, options, nodes, health, .. } = **drill;
        let audience = &self.clients.audience;
        let driver = self.clients.systems.workload.driver.as_ref();
        let steady = &SteadyGate { context, readiness, audience, driver, nodes };
        if drill.is_tryout {
            tests.requests.close();
            let tryout = context.unless_stopped(steady.try_out(&options.plan, health, tests));
            return tokio::select! {
                result = tryout => result?,
                abort = super::decryption::await_failure(context) => Err(abort),
            };
        }
        let prepared = options.admission.as_ref();
        let admission = &Admission { context, prepared, target: drill.target, readiness };
        let monitor = readiness.has_clients.then_some(readiness.monitor);
        let stalls = Stalls::new(context, monitor, timeline.origin());
        let state = extension::State::new(readiness);
        let schedule = Schedule {
            context,
            timeline,
            faults,
            changes: Default::default(),
            admission,
            steady,
            wait: Default::default(),
            preflight: Preflight::new(context, options.protection.as_ref()),
            stalls,
            extension: Extension {
                context,
                readiness,
                audience,
                probes,
                sizes,
                traffic,
                whole_system,
                driver,
                state,
            },
            health,
            tests,
            pause: Default::default(),
            repairs: Repairs::new(context, drill.target, nodes),
            early_heals: EarlyHeals::new(context, readiness, prepared.map(|one| &one.scenario)),
        };
        schedule.run(commands, drill.alarm).await
    }

    /// Ends the load, the user's programs and the observers.
    fn end_load(&self, timeline: &Timeline, readiness: &Readiness) {
        let context = self.drill.context;
        self.tests.requests.close();
        self.clients.commands.ending.cancel();
        self.end.cancel();
        let began = timeline.counts_from();
        readiness.record_guards(context, began);
        context.emit(EventKind::LoadEnded(LoadSpan { began, ended: Some(context.now()) }));
    }

    /// Records the state that the faults have left. `result` is that of the schedule.
    async fn review_faults(
        &self,
        timeline: &Timeline,
        faults: &Faults<'_>,
        whole_system: &WholeSystem<'_>,
        result: Result<(), Abort>,
    ) -> Result<(), Abort> {
        let context = self.drill.context;
        // A default adds nothing to a service that is still down, and must not make that failure take longer.
        let check = self.traffic.back_to_normal().filter(|_| !whole_system.is_service_down());
        faults.review().await;
        context.stop.hard.run_until_cancelled(Box::pin(faults.runbooks.note_end())).await;
        if !matches!(result, Err(Abort::Interrupted)) {
            let spans = timeline.all_spans();
            let reviews =
                join(faults.pods.review(&spans), whole_system.record_crash_loops(timeline));
            context.stop.soft.run_until_cancelled(Box::pin(reviews)).await;
        }
        if result.is_ok() && timeline.last_heal().is_some() {
            let scenario = self.drill.options.admission.as_ref().map(|prepared| &prepared.scenario);
            let within = scenario.map(Scenario::time_to_step_down).unwrap_or_default();
            context.unless_stopped(self.primaries.count_at_end(&faults.runbooks, within)).await?;
        }
        if result.is_ok()
            && let Some(check) = check
            && let Some(heal) = whole_system::last_heal(timeline)
        {
            let (systems, nodes) = (self.clients.systems, self.drill.nodes);
            let wait = self.replicas.wait(systems, nodes, check.origin(heal), check.within.0);
            context.unless_stopped(wait).await?;
        }
        result
    }

    /// Runs the observers until the load has ended. A second Ctrl-C cancels them.
    async fn observe(&self, runbooks: &Runbooks<'_>) {
        let DrillParts { context, options, monitor, search, .. } = *self.drill;
        let Clients { reconciler, calls, reads, entries, .. } = self.clients;
        let end = &self.end;
        let hard = &context.stop.hard;
        let protection = async {
            protection::follow(&self.backups, reads, search, end).await;
            self.probes.record_tls_limits();
        };
        let before_faults =
            self.primaries.has_faults.run_until_cancelled(self.replicas.find_healthy());
        let traffic = self.traffic.follow(self.is_traffic_measured, end);
        tokio::join!(
            biased;
            Box::pin(hard.run_until_cancelled(self.tests.run())),
            Box::pin(hard.run_until_cancelled(protection)),
            Box::pin(hard.run_until_cancelled(self.sizes.follow(end))),
            Box::pin(hard.run_until_cancelled(traffic)),
            Box::pin(hard.run_until_cancelled(calls.follow(end))),
            Box::pin(hard.run_until_cancelled(runbooks.follow_leaders(end))),
            Box::pin(end.run_until_cancelled(self.primaries.count_at_start())),
            Box::pin(end.run_until_cancelled(before_faults)),
            Box::pin(end.run_until_cancelled(entries.compare(monitor, reconciler))),
            Box::pin(end.run_until_cancelled(names::follow(context, &options.load.names))),
        );
    }
}
