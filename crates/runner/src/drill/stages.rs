//! Runs the stages of a drill in order: setup, node startup, load with faults, final reads, node shutdown, teardown.
//! If a stage fails, the drill ends early, but all changes are still reverted.

use std::sync::Arc;
use std::time::Duration;

use futures::future::OptionFuture;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use super::event::{Began, Event, Planned, Stamped};
use super::members::{Told, Watch};
use super::reconcile::Reconciler;
use super::timeline::planned_span;
use super::{Drill, MakeDriver};
use firedrill_check::history::{LoadSpan, Membership, NodeEvent, NodeEventKind, Time};
use firedrill_check::inventory::{AddressBook, Inventory, NodeId};
use firedrill_core::runtime;
use firedrill_scenario::plan::PlannedFault;
use firedrill_workload::client::Driver;
use firedrill_workload::{Sink, engine, final_reads};

/// How long to wait for a leader before the final reads start without one.
const LEADER_LIMIT: Duration = Duration::from_secs(10);
/// How often to query the leader.
const LEADER_PERIOD: Duration = Duration::from_millis(500);
/// Time limit for the final reads. Missing reads are recorded as unknown, and the checks report them.
const FINAL_READS_LIMIT: Duration = Duration::from_secs(60);
/// How long the target may take to shut down after a second Ctrl-C.
const HARD_STOP_LIMIT: Duration = Duration::from_secs(5);

/// The workload has no end time of its own. It ends with the plan.
const FAR: Time = Time(u64::MAX);

/// The reason in reports after Ctrl-C or SIGTERM.
pub const INTERRUPTED: &str = "interrupted";

/// Whether a command may have ended a node in this way. A crash has another exit code or signal. `is_named`: the fault
/// names the node, so the command may also have killed it or deleted its pod.
fn looks_requested(how: &str, is_named: bool) -> bool {
    let is_killed = || how == "signal 9" || how.starts_with("pod ") && how.ends_with(" is gone");
    ["exit code 0", "exit code 143", "signal 15"].contains(&how) || is_named && is_killed()
}

impl Drill {
    /// Runs all stages. Returns why the drill ended early, and what could not be restored.
    pub(super) async fn go(&self, make_driver: MakeDriver) -> (Option<String>, Vec<String>) {
        self.tell(Event::Began(Box::new(self.began())));
        for span in self.options.plan.faults.iter().map(planned_span) {
            self.writer.fault(&span);
        }
        let teardown = match self.journal_teardown() {
            Ok(teardown) => teardown,
            Err(why) => {
                self.tell(Event::Aborting(why.clone()));
                return (Some(why), vec![]); // no fault was injected
            }
        };
        let set_up = self.set_up().await;
        let mut left_behind = vec![];
        let drilled = match set_up {
            Ok(()) => {
                let drilled = self.with_nodes(make_driver).await;
                self.tell_abort(&drilled);
                self.tell(Event::Stopping);
                left_behind = self.take_down().await;
                drilled
            }
            failed => {
                self.tell_abort(&failed);
                failed
            }
        };
        let torn_down = self.tear_down(&teardown).await;
        if drilled.is_ok() {
            self.tell_abort(&torn_down);
        }
        (drilled.and(torn_down).err(), left_behind)
    }

    fn tell_abort(&self, ended: &Result<(), String>) {
        if let Err(why) = ended {
            self.tell(Event::Aborting(why.clone()));
        }
    }

    fn began(&self) -> Began {
        let plan = &self.options.plan;
        let planned = |fault: &PlannedFault| Planned {
            id: fault.id,
            fault: fault.fault.clone(),
            what: planned_span(fault).what,
            at: fault.at,
            length: fault.length,
        };
        Began {
            run: self.options.header.run.clone(),
            scenario: plan.scenario.clone(),
            seed: plan.seed,
            target: plan.target.clone(),
            inventory: plan.inventory.clone(),
            real_traffic: self.options.workload.is_none(),
            load: plan.load,
            faults: plan.faults.iter().map(planned).collect(),
        }
    }

    /// Runs the stages that need the nodes. The caller shuts the nodes down.
    async fn with_nodes(&self, make_driver: MakeDriver) -> Result<(), String> {
        self.watch_notices();
        if let Some(journal) = &self.safety.journal {
            for restore in self.target.restores_start() {
                journal.before(restore.into()).map_err(|e| e.to_string())?;
            }
        }
        let book = AddressBook::default();
        self.target.keep_addresses(book.clone());
        let inventory = tokio::select! {
            biased;
            () = self.stop.soft.cancelled() => return Err(INTERRUPTED.into()),
            started = self.target.start() => started.map_err(|e| e.to_string())?,
        };
        tokio::select! {
            biased;
            () = self.stop.soft.cancelled() => return Err(INTERRUPTED.into()),
            ready = self.target.prepare(self.options.plan.upcoming()) => {
                ready.map_err(|e| e.to_string())?;
            }
        }
        self.tell(Event::NodesReady(inventory.clone()));
        book.complete(&inventory);
        let driver = make_driver(&book).map_err(|e| e.to_string())?;
        tokio::select! {
            biased;
            () = self.stop.soft.cancelled() => return Err(INTERRUPTED.into()),
            ready = driver.prepare() => ready.map_err(|e| e.to_string())?,
        }
        let roster = self.roster.watch(driver.clone()).await;
        let leaders = self.watch_leader(driver.clone());
        let members =
            self.options.redundancy.map(|_| self.watch_members(&inventory, driver.clone()));
        let loaded = self.load(&inventory, driver.clone()).await;
        self.roster.record(&self.writer, self.clock.now());
        roster.abort();
        let back = self.members_back(members, loaded.is_ok()).await;
        let read = match loaded.and_then(|summary| back.map(|()| summary)) {
            Ok(Some(summary)) => self.final_reads(&inventory, driver.clone(), summary).await,
            Ok(None) => self.broken().map_or(Ok(()), Err),
            Err(why) => Err(why),
        };
        leaders.abort();
        self.clean_up(driver.as_ref(), read.clone().err()).await;
        read
    }

    fn watch_members(&self, inventory: &Inventory, driver: Arc<dyn Driver>) -> Watch {
        let (writer, events, clock) = (self.writer.clone(), self.events.clone(), self.clock);
        // If some nodes have ports, the ones without are not members.
        let nodes = inventory.nodes().iter();
        let reached = nodes.clone().filter(|node| !node.endpoints.is_empty());
        let count = reached.clone().count();
        let nodes = match count {
            0 => nodes.map(|node| node.id.clone()).collect(),
            _ => reached.map(|node| node.id.clone()).collect(),
        };
        Watch::begin(nodes, self.roster.clone(), driver, Told { writer, events, clock })
    }

    /// Waits until all members have recovered after the last heal, at most as long as the checks permit. Returns
    /// immediately if no check requires it. No workload runs during this time, so that the duration does not affect
    /// other measurements.
    async fn members_back(&self, watch: Option<Watch>, wait: bool) -> Result<(), String> {
        let Some(mut watch) = watch else { return Ok(()) };
        let healed = *self.healed.lock().unwrap_or_else(|p| p.into_inner());
        let Some(healed) = healed.filter(|_| wait) else {
            tokio::select! {
                biased;
                () = self.stop.hard.cancelled() => {}
                _ = watch.end() => {}
            }
            return Ok(());
        };
        let limit = healed + self.options.redundancy.unwrap_or_default();
        if !watch.is_back(healed) && self.clock.now() < limit {
            self.tell(Event::MembersAwaited { limit: limit.since(self.clock.now()) });
        }
        tokio::select! {
            biased;
            () = self.stop.soft.cancelled() => return Err(INTERRUPTED.into()),
            () = watch.back(healed, limit) => {}
        }
        let lost = !watch.is_back(healed);
        let absent = watch.end().await;
        if lost {
            // They would not answer the final reads either.
            self.dead.lock().unwrap_or_else(|p| p.into_inner()).extend(absent);
        }
        Ok(())
    }

    /// Runs the workload, if there is one, and the planned faults. All faults are healed when it returns, even after an
    /// error.
    async fn load(
        &self,
        inventory: &Inventory,
        driver: Arc<dyn Driver>,
    ) -> Result<Option<engine::Summary>, String> {
        let (target, clock) = (self.target.clone(), self.clock);
        let (journal, guard) = (self.safety.journal.clone(), self.safety.guard.clone());
        let run = self.options.header.run.clone();
        let mut reconciler = Reconciler::new(target, inventory, clock, journal, run, guard);
        reconciler.commanded = self.commanded.clone();
        let end_of_load = CancellationToken::new();
        let start = |options| engine::Workers::start(options, driver.clone());
        let workers = tokio::select! {
            biased;
            () = self.stop.soft.cancelled() => return Err(INTERRUPTED.into()),
            workers = OptionFuture::from(self.options.workload.as_ref().map(start)) => workers,
        };
        self.prepare_probes(&end_of_load).await?;
        let mut began = clock.now();
        self.writer.load(LoadSpan { began, ended: None });
        self.tell(Event::LoadBegan);
        self.start_probes(&end_of_load);
        let work = self.options.workload.clone().zip(workers).map(|(options, workers)| {
            let options = engine::Options { from: began, until: FAR, ..options };
            let sink = self.monitor.clone() as Arc<dyn Sink>;
            runtime::spawn(engine::run_with(workers, options, sink, clock, end_of_load.clone()))
        });
        let scheduled = self.schedule(&reconciler, driver.as_ref(), inventory, &mut began).await;
        end_of_load.cancel();
        self.record_guards(began);
        self.writer.load(LoadSpan { began, ended: Some(clock.now()) });
        self.tell(Event::LoadEnded);
        let ended = tokio::select! {
            biased;
            () = self.stop.hard.cancelled() => Err(INTERRUPTED.into()),
            ended = OptionFuture::from(work) => {
                ended.transpose().map_err(|e| format!("the workload failed: {e}"))
            }
        };
        scheduled.and(ended)
    }

    async fn final_reads(
        &self,
        inventory: &Inventory,
        driver: Arc<dyn Driver>,
        summary: engine::Summary,
    ) -> Result<(), String> {
        let read = async {
            let deadline = self.clock.now() + LEADER_LIMIT;
            while driver.leader().await.is_none()
                && driver.knows_leader()
                && self.clock.now() < deadline
            {
                tokio::time::sleep(LEADER_PERIOD / 5).await;
            }
            tokio::time::sleep(self.options.settle).await;
            // Skip crashed nodes, because each read from them would time out.
            let dead = self.dead.lock().unwrap_or_else(|p| p.into_inner()).clone();
            let nodes = AddressBook::from(inventory).serving("client").into_iter();
            let nodes =
                nodes.filter(|id| self.roster.of(id).is_none_or(|m| m == Membership::Replica));
            let options = final_reads::Options {
                nodes: nodes.filter(|id| !dead.contains(id)).collect(),
                calls: summary.final_calls,
                process: summary.next_process,
                timeout: self.options.header.workload.timeout.0,
                deadline: self.clock.now() + FINAL_READS_LIMIT,
            };
            let reads = options.calls.len() * (1 + options.nodes.len());
            self.tell(Event::FinalReads { reads });
            let sink = self.monitor.clone() as Arc<dyn Sink>;
            final_reads::run(options, driver, sink, self.clock).await;
        };
        tokio::select! {
            biased;
            () = self.stop.soft.cancelled() => Err(INTERRUPTED.into()),
            () = read => self.broken().map_or(Ok(()), Err),
        }
    }

    /// Shuts the nodes down. After a second Ctrl-C, waits only for [`HARD_STOP_LIMIT`]; the journal has the rest.
    async fn take_down(&self) -> Vec<String> {
        let hard = async {
            self.stop.hard.cancelled().await;
            tokio::time::sleep(HARD_STOP_LIMIT).await;
        };
        tokio::select! {
            left = self.target.stop() => left,
            () = hard => vec![],
        }
    }

    /// Records the events of the nodes' processes until the target stops sending them.
    fn watch_notices(&self) {
        let mut notices = self.target.notices();
        let (writer, events, clock) = (self.writer.clone(), self.events.clone(), self.clock);
        let (dead, commanded) = (self.dead.clone(), self.commanded.clone());
        let is_requested = move |node: &NodeId, how: &str| {
            let commanded = commanded.lock().unwrap_or_else(|p| p.into_inner());
            let by = |nodes: &Vec<NodeId>| {
                let is_named = nodes.contains(node);
                (is_named || nodes.is_empty()) && looks_requested(how, is_named)
            };
            commanded.values().any(by)
        };
        runtime::spawn(async move {
            while let Some(mut notice) = notices.recv().await {
                let at = clock.at(notice.at);
                if let NodeEventKind::Died(how) = &notice.kind
                    && is_requested(&notice.node, how)
                {
                    notice.kind = NodeEventKind::Ended(how.clone());
                }
                let mut dead = dead.lock().unwrap_or_else(|p| p.into_inner());
                match notice.kind {
                    NodeEventKind::Died(_) => drop(dead.insert(notice.node.clone())),
                    NodeEventKind::Started => drop(dead.remove(&notice.node)),
                    _ => {}
                }
                drop(dead);
                let event = NodeEvent { at, node: notice.node, kind: notice.kind };
                writer.node(&event);
                let _ = events.send(Stamped { at, event: Event::Node(event) });
            }
        });
    }

    /// Records every change of the leader.
    fn watch_leader(&self, driver: Arc<dyn Driver>) -> JoinHandle<()> {
        let (writer, events, clock) = (self.writer.clone(), self.events.clone(), self.clock);
        runtime::spawn(async move {
            let mut known = None;
            loop {
                let leader = driver.leader().await;
                if let Some(node) = leader.clone().filter(|_| leader != known) {
                    let event = NodeEvent { at: clock.now(), node, kind: NodeEventKind::Leads };
                    writer.node(&event);
                    let _ = events.send(Stamped { at: event.at, event: Event::Node(event) });
                    known = leader;
                }
                tokio::time::sleep(LEADER_PERIOD).await;
            }
        })
    }
}
