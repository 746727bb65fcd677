//! Runs the stages of a drill in order: setup, node startup, load with faults, final reads, node shutdown, teardown.
//! If a stage fails, the drill ends early, but all changes are still reverted.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::{OptionFuture, join_all, try_join_all};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use super::groups::{LEADER_PERIOD, System, Systems};
use super::members::Watch;
use super::reconcile::Reconciler;
use super::{Drill, MakeDriver, tryout};
use crate::control::Commands;
use crate::error::Abort;
use firedrill_core::event::EventKind;
use firedrill_core::{runtime, wait};
use firedrill_judge::{Budget, Code, judge_all};
use firedrill_record::history::run::{HISTORY_FILE, Run, Stage};
use firedrill_record::history::{Call, Header, LoadSpan, Membership, Time};
use firedrill_record::inventory::Inventory;
use firedrill_workload::remote::RemoteLoad;
use firedrill_workload::{Sink, engine, final_reads};

/// How long to wait for a leader before the final reads start without one.
const LEADER_LIMIT: Duration = Duration::from_secs(10);
/// Time limit for the final reads. Missing reads are recorded as unknown, and the checks report them.
const FINAL_READS_LIMIT: Duration = Duration::from_secs(60);
/// How long the target may take to shut down after a second Ctrl-C.
const HARD_STOP_LIMIT: Duration = Duration::from_secs(5);

/// The workload has no end time of its own. It ends with the plan.
const NEVER: Time = Time(u64::MAX);

impl Drill {
    /// Runs the setup, the `work` with the nodes, and all stages after it. Returns why the drill ended early, and what
    /// could not be restored.
    pub(super) async fn run_stages(
        &self,
        work: impl Future<Output = Result<(), Abort>>,
    ) -> (Option<Abort>, Vec<String>) {
        let teardown = async {
            self.reserve_files()?;
            self.journal_teardown().await
        };
        let teardown = match self.announce_abort(teardown.await) {
            Ok(teardown) => teardown,
            Err(abort) => return (Some(abort), vec![]), // nothing was changed
        };
        let mut result = self.announce_abort(self.set_up().await);
        let mut left_behind = vec![];
        if result.is_ok() {
            result = self.announce_abort(work.await);
            self.emit(EventKind::Stage(Stage::Restore));
            left_behind = self.restore().await;
            self.search_output().await;
        }
        let torn_down = self.tear_down(&teardown).await;
        (result.and_then(|()| self.announce_abort(torn_down)).err(), left_behind)
    }

    fn announce_abort<T>(&self, result: Result<T, Abort>) -> Result<T, Abort> {
        result.inspect_err(|abort| self.emit(EventKind::Aborting(self.stop.describe(abort))))
    }

    /// Runs the stages that need the nodes. The caller shuts the nodes down.
    pub(super) async fn with_nodes(
        &self,
        make_driver: MakeDriver,
        commands: &mut Commands,
    ) -> Result<(), Abort> {
        let inventory = self.start_nodes().await?;
        self.unless_stopped(self.test_url()).await??;
        let systems = self.systems(&self.options.book, &make_driver)?;
        self.with_clients(&inventory, &systems, commands).await?;
        self.unless_stopped(self.search_stopped_nodes()).await
    }

    /// Starts or finds the nodes, and the agents that the plan needs.
    pub(super) async fn start_nodes(&self) -> Result<Inventory, Abort> {
        self.emit(EventKind::Stage(Stage::Startup));
        self.watch_notices();
        self.journal(self.target.restores_start()).await?;
        let book = self.options.book.clone();
        self.target.keep_addresses(book.clone());
        let inventory = self.unless_stopped(self.target.start()).await?.map_err(Abort::failed)?;
        self.watch_client_path();
        let mut upcoming = self.options.traffic.agents_for.clone();
        upcoming.extend(self.options.plan.upcoming());
        let agents =
            wait::announce("the agents of the faults".into(), self.target.prepare(upcoming));
        self.unless_stopped(agents).await?.map_err(Abort::failed)?;
        self.emit(EventKind::NodesReady(inventory.clone()));
        book.complete(&inventory);
        Ok(inventory)
    }

    /// Prepares the clients, runs the load and the final reads, and removes the clients' data.
    pub(super) async fn with_clients(
        &self,
        inventory: &Inventory,
        systems: &Systems,
        commands: &mut Commands,
    ) -> Result<(), Abort> {
        let (journal, guard) = (self.safety.journal.clone(), self.safety.guard.clone());
        let (target, run) = (self.target.clone(), self.options.header.run.clone());
        let mut reconciler = Reconciler::new(target, inventory, self.clock, journal, run, guard);
        reconciler.command_targets = self.command_targets.clone();
        reconciler.excused = self.disks.excused.clone();
        Box::pin(self.watch_calls(&reconciler, systems.workload.driver.as_ref())).await?;
        let credentials = self.prepare_protection(systems).await?;
        self.initialize(systems).await?;
        self.announce_data(systems).await;
        let prepare = async {
            let timeout =
                self.options.admission.as_ref().map(|drill| drill.scenario.ready_timeout());
            wait::with_ready_timeout(timeout.unwrap_or_default(), systems.prepare()).await?;
            self.test_program(systems.workload.driver.as_ref()).await
        };
        if let Err(abort) = self.unless_stopped(prepare).await.flatten() {
            self.remove_credentials(systems, credentials).await;
            let is_prepared = matches!(abort, Abort::ProgramMissesNodes);
            if is_prepared || systems.workload.driver.is_partly_prepared() {
                self.clean_up(systems.workload.driver.as_ref(), Some(&abort)).await;
            }
            return Err(abort);
        }
        self.announce_data(systems).await; // an exec client names its data only now
        let clients = || systems.all().filter(|system| system.has_client());
        let rosters = join_all(clients().map(|s| s.roster.watch(s.driver.clone()))).await;
        let leaders: Vec<_> = systems.all().filter_map(|s| self.watch_leader(s)).collect();
        let members: Vec<_> = clients().filter_map(|s| self.watch_members(s)).collect();
        let markers: Vec<_> = clients().filter_map(System::write_markers).collect();
        let loaded = self.load(reconciler, inventory, systems, commands).await;
        drop(markers);
        commands.reject_waiting();
        let drained = self.drain(loaded.is_ok()).await;
        let loaded = drained.and(loaded);
        Box::pin(self.end_calls(loaded.is_ok())).await;
        clients().for_each(|system| system.roster.record(&self.bus, system.client_group()));
        rosters.iter().for_each(JoinHandle::abort);
        if !members.is_empty() && loaded.is_ok() && self.healed.lock().is_some() {
            self.emit(EventKind::Stage(Stage::CatchUp));
        }
        let final_calls = loaded.iter().flatten().flat_map(|summary| &summary.final_calls);
        let final_calls = Vec::from_iter(final_calls.filter(|call| call.is_read()).cloned());
        members.iter().for_each(|(watch, _)| watch.end_load(&final_calls));
        let waits = members.into_iter().map(|m| self.wait_for_members(m, loaded.is_ok()));
        let recovered = try_join_all(waits).await;
        let read = async {
            // The subscribers have read all messages.
            let mut summary = loaded?.filter(|_| self.options.messaging.is_none());
            if let Some(engine::Summary { final_calls, .. }) =
                summary.as_mut().filter(|_| self.is_tryout)
            {
                // One read is enough, but all queues are emptied.
                final_calls.dedup_by(|later, _| later.is_read());
            }
            recovered?;
            OptionFuture::from(summary.map(|s| self.final_reads(&systems.workload, s)))
                .await
                .transpose()?;
            self.unless_stopped(join_all(clients().map(|s| self.read_markers(s)))).await?;
            if !self.is_tryout {
                self.unless_stopped(Box::pin(self.search_running_nodes())).await?;
            }
            let degraded = self.steady_members.lock().iter().find_map(|poll| poll.objection(None));
            degraded.map_or_else(|| self.check_health(), |why| Err(Abort::StillDegraded(why)))
        };
        let read = read.await;
        drop(leaders);
        self.remove_credentials(systems, credentials).await;
        for system in clients().filter(|system| system.is_written()) {
            self.clean_up(system.driver.as_ref(), read.as_ref().err()).await;
        }
        read
    }

    /// Polls the members of a system for a check or the steady state. Also returns how long they may take to recover.
    fn watch_members(&self, system: &System) -> Option<(Watch, Duration)> {
        let within = system.group.as_ref().map_or(self.options.redundancy, |g| g.redundancy);
        let steady = self.options.admission.as_ref().map(|drill| &drill.scenario.steady_state);
        let wait = steady.filter(|steady| steady.members == Some(true)).map(|steady| steady.wait.0);
        let within = within.or(wait)?;
        // If some nodes have ports, the ones without are not members.
        let (_, mut nodes) = system.book.read();
        if nodes.values().any(|endpoints| !endpoints.is_empty()) {
            nodes.retain(|_, endpoints| !endpoints.is_empty());
        }
        let (roster, driver) = (system.roster.clone(), system.driver.clone());
        let Header { workload, .. } = &self.options.header;
        let reads = match (&system.group, workload.model.as_str()) {
            (Some(_), _) => Vec::from_iter(system.marker_key().map(|key| Call::Elements { key })),
            (None, "set") => (0..workload.keys).map(|key| Call::Elements { key }).collect(),
            (None, "log") => (0..workload.keys).map(|key| Call::ReadLog { key, from: 0 }).collect(),
            (None, "register") => (0..workload.keys).map(|key| Call::Read { key }).collect(),
            (None, "counter") => (0..workload.keys).map(|key| Call::Total { key }).collect(),
            (None, "bank") => vec![Call::Balances],
            _ => vec![],
        };
        let (nodes, group) = (nodes.into_keys().collect(), system.name().map(String::from));
        let watch = Watch::start(nodes, roster, driver, self.bus.clone(), group, reads);
        self.steady_members.lock().extend(wait.map(|_| watch.latest()));
        Some((watch, within))
    }

    /// Waits until all members have recovered after the last heal, at most as long as the checks permit. No
    /// workload runs during this time, so that the duration does not affect other measurements.
    async fn wait_for_members(
        &self,
        (mut watch, within): (Watch, Duration),
        wait: bool,
    ) -> Result<(), Abort> {
        let healed = *self.healed.lock();
        let Some(healed) = healed.filter(|_| wait) else {
            tokio::select! {
                biased;
                () = self.stop.hard.cancelled() => {}
                _ = watch.end() => {}
            }
            return Ok(());
        };
        let limit = healed + within;
        if !watch.has_recovered(healed) && self.clock.now() < limit {
            self.emit(EventKind::WaitingForMembers { limit: limit.since(self.clock.now()) });
        }
        self.unless_stopped(watch.wait_for_recovery(healed, limit)).await?;
        let lost = !watch.has_recovered(healed);
        let absent = watch.end().await;
        if lost {
            // They would not answer the final reads either.
            self.dead.lock().extend(absent);
        }
        Ok(())
    }

    /// Runs the workload, if there is one, and the planned faults. All faults are healed when it returns, even after an
    /// error.
    async fn load(
        &self,
        reconciler: Reconciler,
        inventory: &Inventory,
        systems: &Systems,
        commands: &mut Commands,
    ) -> Result<Option<engine::Summary>, Abort> {
        let clock = self.clock;
        let end_of_load = CancellationToken::new();
        let System { driver, book, .. } = &systems.workload;
        let remote = self.options.generators.clone().map(|all| {
            RemoteLoad::start(all, driver.clone(), book.clone(), &self.options.header.run, clock)
        });
        let remote = self.unless_stopped(OptionFuture::from(remote)).await?;
        let remote = remote.transpose().map_err(Abort::failed)?;
        let driver = self.subscribe(driver, remote.clone()).await?;
        // Publishers stay in the runner.
        let remote_load = remote.clone().filter(|_| self.options.messaging.is_none());
        if let Some((remote, options)) = remote_load.zip(self.options.workload.as_ref()) {
            self.unless_stopped(remote.prepare(options)).await?.map_err(Abort::failed)?;
            self.remote.get_or_init(|| remote);
        }
        let local = self.options.workload.as_ref().filter(|_| self.remote.get().is_none());
        let workers =
            OptionFuture::from(local.map(|options| engine::Workers::start(options, driver)));
        let workers = self.unless_stopped(workers).await?;
        self.prepare_probes(&end_of_load).await?;
        self.unless_stopped(self.sync_disks()).await??;
        self.count_nodes(false).await.map_err(Abort::failed)?;
        let is_measured = self.unless_stopped(self.start_counting()).await?;
        let mut counts_from = clock.now();
        self.bus.emit_at(counts_from, EventKind::Stage(Stage::Load));
        self.emit(EventKind::LoadStarted(LoadSpan { began: counts_from, ended: None }));
        self.start_probes(&end_of_load);
        let work = self.options.workload.clone().and_then(|options| {
            let options = engine::Options { from: counts_from, until: NEVER, ..options };
            let (sink, pace, stop) =
                (self.sink(), self.start_pace(counts_from), end_of_load.clone());
            let Some(workers) = workers else {
                return Some(runtime::spawn(
                    self.remote.get()?.clone().run(options, pace, sink, stop),
                ));
            };
            let workers = workers.with_pace(pace).with_reserve(self.reserve.clone());
            Some(runtime::spawn(engine::run_with(workers, options, sink, clock, stop)))
        });
        let schedule = async {
            let scheduled = match self.is_tryout {
                true => {
                    self.unless_stopped(tryout::await_steady_state(self, systems)).await.flatten()
                }
                false => {
                    self.schedule(&reconciler, systems, inventory, &mut counts_from, commands).await
                }
            };
            end_of_load.cancel();
            self.record_guards(counts_from);
            self.emit(EventKind::LoadEnded(LoadSpan {
                began: counts_from,
                ended: Some(clock.now()),
            }));
            self.review_restarts(&reconciler).await;
            self.review_versions(&reconciler, None).await;
            scheduled
        };
        let protection = self.stop.hard.run_until_cancelled(self.protect(systems, &end_of_load));
        let sizes = self.stop.hard.run_until_cancelled(self.follow_sizes(&end_of_load));
        let traffic = self.follow_traffic(is_measured, &end_of_load);
        let traffic = Box::pin(self.stop.hard.run_until_cancelled(traffic));
        let calls = Box::pin(self.stop.hard.run_until_cancelled(self.follow_calls(&end_of_load)));
        let (scheduled, ..) =
            tokio::join!(biased; schedule, Box::pin(protection), Box::pin(sizes), traffic, calls);
        let ended = tokio::select! {
            biased;
            () = self.stop.hard.cancelled() => Err(Abort::Interrupted),
            ended = OptionFuture::from(work) => {
                ended.transpose().map_err(Abort::Workload)
            }
        };
        remote.iter().for_each(|remote| self.emit(EventKind::Note(remote.note())));
        let resends = self.options.pace.as_ref().is_some_and(|pace| pace.retries.resend);
        if let (Ok(Some(summary)), true) = (&ended, resends) {
            self.emit(EventKind::Note(match summary.resent {
                0 => "no write of unknown outcome was sent again, so the system got no copy to \
                    drop; `pause` or `latency` causes such writes"
                    .into(),
                count => format!("writes of unknown outcome that were sent again: {count}"),
            }));
        }
        // A generator may have been lost while the last operations were in flight.
        let is_complete = self.options.generators.iter().try_for_each(|all| all.check());
        scheduled.and(is_complete.map_err(Abort::failed)).and(ended)
    }

    async fn final_reads(
        &self,
        System { driver, roster, book, .. }: &System,
        summary: engine::Summary,
    ) -> Result<(), Abort> {
        self.emit(EventKind::Stage(Stage::FinalReads));
        let healed = self.healed.lock().unwrap_or(self.clock.now());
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
            let dead = self.dead.lock().clone();
            let nodes = book.serving("client").into_iter();
            let nodes = nodes.filter(|id| roster.of(id).is_none_or(|m| m == Membership::Replica));
            let is_down = !dead.is_empty() && book.read().1.keys().all(|id| dead.contains(id));
            let options = final_reads::Options {
                nodes: nodes.filter(|id| !dead.contains(id)).collect(),
                calls: summary.final_calls,
                process: summary.next_process,
                timeout: self.options.header.workload.timeout.0,
                interval: Duration::from_secs(1)
                    .div_f64(self.options.header.workload.rate.per_second()),
                deadline: self.clock.now() + if is_down { LEADER_LIMIT } else { FINAL_READS_LIMIT },
            };
            let reads = options.calls.len() * (1 + options.nodes.len());
            self.emit(EventKind::FinalReads { reads });
            let sink = self.monitor.clone() as Arc<dyn Sink>;
            let writes = self.monitor.acknowledged();
            let are_missing = || self.has_lost_writes().boxed();
            let late = self.options.late_writes.as_ref().map(|(wait, _)| final_reads::LateWrites {
                until: healed + *wait,
                are_missing: &are_missing,
            });
            let read = final_reads::run_expecting(
                options,
                &writes,
                late,
                driver.clone(),
                sink,
                self.clock,
            );
            let flaw = read.await.flaw;
            self.read_nodes(driver, book).await;
            flaw
        };
        let read = wait::announce("the final reads".into(), read);
        self.unless_stopped(read).await?.map_or(Ok(()), |flaw| Err(Abort::failed(flaw)))
    }

    /// Whether a check of lost writes fails on the record so far.
    async fn has_lost_writes(&self) -> bool {
        let Some((_, checks)) = self.options.late_writes.clone() else { return false };
        let history = self.options.folder.join(HISTORY_FILE);
        let judge = move || {
            let cases =
                judge_all(&Run::read(&history).ok()?, &checks, Budget::default(), &|_| None).cases;
            let mut codes = cases
                .iter()
                .filter(|case| case.name.starts_with("lost-writes"))
                .map(|case| case.finding.code);
            codes.find(|code| matches!(code, Code::LostWrite | Code::QueueNotDrained))
        };
        matches!(tokio::task::spawn_blocking(judge).await, Ok(Some(_)))
    }

    /// Shuts the nodes down. After a second Ctrl-C, waits only for [`HARD_STOP_LIMIT`]; the journal has the rest.
    async fn restore(&self) -> Vec<String> {
        let hard = async {
            self.stop.hard.cancelled().await;
            tokio::time::sleep(HARD_STOP_LIMIT).await;
        };
        tokio::select! {
            left = self.target.stop() => left,
            () = hard => vec![],
        }
    }
}
