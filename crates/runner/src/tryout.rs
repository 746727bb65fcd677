//! Tries the clients and the probes of a scenario on its system, without a fault: `firedrill try`.
//!
//! It has a permit, a journal and a watchdog like a run. Its folder is in a hidden one, so the history omits it.

mod operations;

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tokio_util::sync::CancellationToken;

use crate::control::{Commands, Stop, channel};
use crate::drill::tryout::{Host, host};
use crate::error::{Abort, Error};
use crate::events::{Subscriber, subscribe};
use crate::journal::log_redaction;
use crate::{RunOptions, Runner, assemble, drill, folder};
use firedrill_host::tree;
use firedrill_judge::traffic::{reached_groups, unreached_warnings};
use firedrill_platform::provider::{Prepared, RunPaths};
use firedrill_record::history::Record;
use firedrill_record::history::deliveries::Stored;
use firedrill_record::history::run::HISTORY_FILE;

pub use crate::drill::tryout::GroupLeader;

/// The folder for tryouts in that of the runs.
pub const FOLDER: &str = ".try";
/// The limits of the load's length. Three samples of the traffic tell a load from health checks.
const LOAD_MIN: Duration = Duration::from_millis(3500);
const LOAD_MAX: Duration = Duration::from_secs(30);

/// A running system on which a scenario can be tried.
pub struct Tryout<'a> {
    host: Host<'a>,
    paths: &'a RunPaths,
    stop: &'a Stop,
}

/// What a successful attempt has found out.
#[derive(Debug)]
pub struct Findings {
    /// The leaders that the scenario can find.
    pub leaders: Vec<GroupLeader>,
    /// Whether the load has reached each group. `None`: its traffic is not measured.
    pub reached: Vec<(String, Option<bool>)>,
    /// Why the drill would not pass with this load.
    pub warnings: Vec<String>,
    /// The number of operations that succeeded.
    pub successes: usize,
    /// The number of all operations.
    pub operations: usize,
}

/// How a tryout has ended.
#[derive(Debug, Default)]
pub struct TryoutEnd {
    /// Why the system did not start, or its teardown failed.
    pub error: Option<String>,
    /// What could not be restored.
    pub left_behind: Vec<String>,
    /// The folder with the nodes' logs, until the next tryout.
    pub logs: Option<PathBuf>,
}

impl Runner {
    /// Starts or finds the system of a scenario, passes it to `work`, and restores it. `work` must return after
    /// [`crate::Command::Stop`].
    pub async fn try_out(
        &self,
        prepared: &Prepared,
        mut options: RunOptions<'_>,
        commands: &Commands,
        work: impl AsyncFnOnce(Tryout),
    ) -> TryoutEnd {
        let failed = |error| TryoutEnd { error: Some(error), ..TryoutEnd::default() };
        if let Err(error) = folder::create_out(&options.out) {
            return failed(error.to_string());
        }
        options.out.push(FOLDER);
        let notifier = crate::notify::Notifier::for_scenario(prepared);
        let (permit, paths) = match self.admit(prepared, &mut options, commands, &notifier).await {
            Ok(admitted) => admitted,
            Err(reason) => return failed(reason),
        };
        permit.registration.attach(&paths.folder);
        let stop = &commands.stop;
        let end = CancellationToken::new();
        let (_, faults) = subscribe(|_| false);
        let hosting = async {
            let _ends = end.drop_guard_ref();
            let target = prepared.platform.create(prepared, &paths)?;
            let drill = assemble::options(prepared, &paths)?;
            let safety = self.safety(prepared, &paths, &permit.registration).await?;
            let driver = assemble::driver(prepared, &paths.run);
            let work = async |host: Host<'_>| work(Tryout { host, paths: &paths, stop }).await;
            Ok::<_, Error>(
                host(drill, target, driver, safety, stop.clone(), options.subscribers, work)
                    .await?,
            )
        };
        let supervision = stop.hard.run_until_cancelled(permit.supervise(stop, faults, &end));
        let (hosted, _) = tokio::join!(Box::pin(hosting), supervision);
        stop.hard.run_until_cancelled(permit.registration.release()).await;
        let mut end = hosted.map_or_else(
            |error| failed(error.to_string()),
            |end| TryoutEnd { error: end.aborted, left_behind: end.left_behind, logs: None },
        );
        end.logs = keep_logs(&paths.folder);
        // Otherwise the watchdog or `firedrill heal` needs the journal.
        if end.left_behind.is_empty() && !stop.hard.is_cancelled() {
            tree::remove(&paths.folder).map(drop).unwrap_or_else(|error| tracing::warn!("{error}"));
        }
        end
    }
}

/// Replaces the logs of the last tryout with those in this folder.
fn keep_logs(folder: &Path) -> Option<PathBuf> {
    let kept = folder.with_file_name("logs");
    log_redaction::redact_logs(folder);
    tree::remove(&kept).ok()?;
    fs::rename(folder.join("nodes"), &kept).ok().map(|()| kept)
}

/// Whether a scenario can be tried on the system that another one has started, without a new question.
pub fn is_same_system(a: &Prepared, b: &Prepared) -> bool {
    let [a, b] = [a, b].map(|Prepared { scenario: s, plan, platform, .. }| {
        // On Kubernetes, these decide which pods get the load.
        let entry = (s.workload.as_ref().map(|load| &load.group), s.workload_port(&[]));
        let commands = (&s.setup, &s.initialize, &s.teardown);
        (&s.target, platform.describe(), &plan.inventory, s.numbered_ports(), entry, commands)
    });
    a == b
}

impl Tryout<'_> {
    /// Does what a drill does before its first fault, and cleans up. It ends early if `cancel` does. The error says why
    /// a drill could not start.
    pub async fn attempt(
        &self,
        prepared: &Prepared,
        subscriber: Subscriber,
        cancel: impl Future,
    ) -> Result<Findings, String> {
        let (_, mut commands) = channel();
        let soft = self.stop.soft.child_token();
        commands.stop = Stop { soft: soft.clone(), ..self.stop.clone() };
        let mut attempt = Box::pin(self.run(prepared, subscriber, &mut commands));
        let result = tokio::select! {
            result = &mut attempt => result,
            _ = cancel => {
                soft.cancel();
                attempt.await
            }
        };
        result.map_err(|abort| self.stop.describe(&abort))
    }

    async fn run(
        &self,
        prepared: &Prepared,
        subscriber: Subscriber,
        commands: &mut Commands,
    ) -> Result<Findings, Abort> {
        let paths = folder::create(prepared, None, &self.paths.folder, &self.paths.binary)
            .map_err(Abort::failed)?;
        // With a new name, the clients get new data.
        let run = crate::journal::attempt_of(&self.paths.run);
        let paths = RunPaths { run, data: self.paths.data.clone(), ..paths };
        let mut options =
            assemble::options_with(prepared, &paths, self.host.book()).map_err(Abort::failed)?;
        shorten(&mut options, prepared);
        let subscribers = vec![subscriber, operations::show(&prepared.scenario)];
        let driver = assemble::driver(prepared, &paths.run);
        let leaders = self.host.attempt(options, driver, subscribers, commands).await?;
        let run = Record::read(&paths.folder.join(HISTORY_FILE)).map_err(Abort::failed)?;
        let mut histories = run.subscriptions.iter().flat_map(|all| &all.stored);
        if let Some(error) = histories.find_map(|history| match &history.stored {
            Stored::Unreadable(error) => Some(error),
            _ => None,
        }) {
            return Err(Abort::failed(Error::UnreadableHistory(error.clone())));
        }
        let operations = &run.operations;
        Ok(Findings {
            leaders,
            reached: if operations.is_empty() { vec![] } else { reached_groups(&run) },
            warnings: unreached_warnings(&run),
            successes: operations.iter().filter(|operation| operation.outcome.is_ok()).count(),
            operations: operations.len(),
        })
    }
}

/// Removes the faults, the backups, and all that only checks need.
fn shorten(options: &mut drill::Options, prepared: &Prepared) {
    let mut short = prepared.clone();
    let scenario = &mut short.scenario;
    (scenario.faults, scenario.on_demand, scenario.backup) = Default::default();
    scenario.improvise = Default::default();
    scenario.tests.iter_mut().for_each(|test| test.value.repeat = false);
    // Only this check makes clients send `remove`.
    scenario.checks.retain(|check| check.name() == "erasure");
    scenario.default_checks.clear();
    // Each request is sent once before any is repeated.
    let seconds = (options.record.requests.len() + 1) as f64
        / options.record.header.workload.rate.per_second();
    let for_requests = if options.load.workload.is_some() {
        Duration::try_from_secs_f64(seconds).unwrap_or_default()
    } else {
        Duration::ZERO
    };
    options.plan.load = for_requests.clamp(LOAD_MIN, LOAD_MAX).max(options.readiness.steady.window);
    options.plan.open_end = None;
    (options.plan.faults, options.plan.watched, options.hooks.initialize) = Default::default();
    options.load.live_checker = None;
    options.final_reads.settle = Duration::ZERO;
    options.final_reads.cleanup.iter_mut().for_each(Vec::clear);
    options.load.messaging.iter_mut().for_each(|messaging| messaging.within = Duration::ZERO);
    // So the traffic without the load is measured, too.
    options.traffic.required.get_or_insert_default();
    let short = Arc::new(short);
    options.protection.iter_mut().for_each(|protection| protection.prepared = short.clone());
    options.admission = Some(short);
}
