//! Runs a drill: starts the system and the workload, injects and heals the planned faults, measures their effects,
//! and writes the record. It does not check the results.
//!
//! Invariant: every injected fault is healed before the drill ends, or listed in [`End::left_behind`]. If the runner is
//! killed (SIGKILL), the watchdog heals instead.
//!
//! A sample shows the past, and says nothing about the time until the next one. So the drill continues until the checks
//! of probes have their samples (`observation`). Guards and the steady state decide before each fault whether it may
//! start (`readiness`).

mod actions;
mod admission;
mod calls;
mod cleanup;
mod commands;
mod deploys;
mod disks;
mod gates;
pub mod groups;
pub mod guard;
mod hooks;
pub mod live_checker;
mod members;
mod monitor;
mod nodes;
pub mod observation;
pub mod pace;
pub mod probe_guard;
pub mod probing;
pub mod protection;
mod readiness;
mod reconcile;
mod recovery;
mod samples;
pub mod scaling;
mod schedule;
mod stages;
mod stalls;
mod status;
pub mod subscribers;
mod timeline;
pub mod traffic;
pub(crate) mod tryout;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use crate::control::{Commands, Stop};
use crate::error::Abort;
use crate::events::{Bus, Subscriber};
use crate::journal::{Journal, Undo};
use crate::providers::Providers;
use crate::record::Recorder;
use crate::watchdog::Watchdog;
use firedrill_core::event::{EventKind, Start};
use firedrill_judge::{RunCheck, spec};
use firedrill_record::history::action::{Action, ActionKind};
use firedrill_record::history::file::HistoryError;
use firedrill_record::history::run::GroupRecord;
use firedrill_record::history::{End, Header, Time};
use firedrill_record::inventory::{AddressBook, NodeId};
use firedrill_record::quantity::Ratio;
use firedrill_scenario::Initialize;
use firedrill_scenario::plan::Plan;
use firedrill_target::Target;
use firedrill_target::provider::Prepared;
use firedrill_workload::client::{ClientError, Driver};
use firedrill_workload::messages::Subscribers;
use firedrill_workload::remote::RemoteLoad;
use firedrill_workload::{Clock, engine};
use guard::Guard;
use live_checker::{Alarm, LiveChecker};
use monitor::Monitor;
use observation::Awaited;
use probe_guard::ProbeGuard;
use probing::Probing;
use reconcile::CommandTargets;
use samples::Samples;

/// The options of a drill.
#[derive(Debug)]
pub struct Options {
    /// The run's folder, for the history.
    pub folder: PathBuf,
    /// The header of the record. The drill sets `began` when its clock starts.
    pub header: Header,
    /// The planned faults.
    pub plan: Plan,
    /// The scenario and its platform, against which further faults are admitted. `None`: they are rejected.
    pub admission: Option<Arc<Prepared>>,
    /// The scenario of backups, restores and the checks of data protection. `None`: there are none.
    pub protection: Option<protection::Options>,
    /// The book in which the drill keeps the nodes' addresses.
    pub book: AddressBook,
    /// Remarks for the record.
    pub notes: Vec<String>,
    /// The longest stall of the runner that the user accepts in a pass.
    pub tolerated_stall: Option<Duration>,
    /// The steady state that the system must reach before the first fault.
    pub steady: SteadyState,
    /// The conditions that abort the drill.
    pub guards: Vec<Guard>,
    /// The probes to sample during the load.
    pub probes: Vec<Probing>,
    /// The addresses on which alerts arrive.
    pub receivers: Vec<probing::Receiver>,
    /// The conditions of probes that abort the drill.
    pub probe_guards: Vec<ProbeGuard>,
    /// The probes that must meet their limits before the first fault.
    pub steady_probes: Vec<spec::Probe>,
    /// The checks of probes and alerts that the load waits for, like those of `recovery`.
    pub awaited: Vec<Awaited>,
    /// Commands to run before the nodes start.
    pub setup: Vec<Hook>,
    /// Commands to run after the nodes have started.
    pub initialize: Vec<Initialize>,
    /// The groups of nodes.
    pub groups: Vec<Arc<groups::Group>>,
    /// The group to which the workload connects. `None`: all nodes with the port `client`.
    pub workload_group: Option<String>,
    /// The names of the requests of the model `requests`.
    pub requests: Vec<String>,
    /// Commands to run after the nodes are shut down, even if the setup failed or never ran.
    pub teardown: Vec<Hook>,
    /// The clients' workload. `None`: the users are the load, and only probes observe the system.
    pub workload: Option<engine::Options>,
    /// The processes that run its clients. `None`: this one does.
    pub generators: Option<Arc<firedrill_workload::remote::Generators>>,
    /// How its rate changes. `None`: it is constant, and clients do not retry.
    pub pace: Option<pace::Options>,
    /// The groups whose sizes are observed.
    pub scaling: scaling::Options,
    /// How to find out whether the load reaches the nodes.
    pub traffic: traffic::Options,
    /// The subscribers, for the model `messages`.
    pub messaging: Option<subscribers::Messaging>,
    /// Pause before the final reads, in which the healed system settles.
    pub settle: Duration,
    /// How long after the last heal the final reads wait for missing writes, and the checks that count these.
    pub late_writes: Option<(Duration, Vec<RunCheck>)>,
    /// How long members may take to recover after a heal. If a check requires it, the drill polls the members' state,
    /// and waits up to this long after the last heal.
    pub redundancy: Option<Duration>,
    /// The `recovery` checks that the load waits for, if the system has not recovered by the end of the plan.
    pub recovery: Vec<spec::Recovery>,
    /// A checker that aborts the drill when it finds a violation.
    pub live_checker: Option<Box<dyn LiveChecker>>,
    /// The checks that must not fail for the clients' data to be removed at the end. `None`: it is not removed.
    pub cleanup: Option<Vec<RunCheck>>,
}

/// A command of the scenario.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hook {
    /// Program and arguments.
    pub argv: Vec<String>,
    /// Timeout.
    pub limit: Duration,
}

/// The steady state that the system must reach before the first fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SteadyState {
    /// The time window before the first fault in which operations are measured.
    pub window: Duration,
    /// The minimum ratio of successful operations to all operations.
    pub success: Ratio,
    /// The minimum ratio of returned operations to the target rate.
    pub rate: Ratio,
    /// How long the faults wait until the steady state holds.
    pub wait: Duration,
    /// Whether later faults wait for it, too.
    pub before_each: bool,
}

/// Mechanisms that heal even if the drill cannot. They are absent only in tests.
#[derive(Debug, Default)]
pub struct Safety {
    /// Records how to revert each change.
    pub journal: Option<Arc<Journal>>,
    /// Reverts the changes when the runner dies.
    pub watchdog: Option<Watchdog>,
    /// The firedrill binary, which starts the user's commands and kills them when the runner dies.
    pub guard: Option<PathBuf>,
    /// They revert the changes that remain in the journal.
    pub providers: Providers,
}

/// Creates the driver when the nodes' addresses are known. Clients look up addresses in the book for every new
/// connection.
pub type MakeDriver =
    Box<dyn Fn(&AddressBook) -> Result<Arc<dyn Driver>, ClientError> + Send + Sync>;

/// Runs a drill. Fails only if the record cannot be created; later errors are in [`End`].
pub async fn run(
    options: Options,
    target: Arc<dyn Target>,
    make_driver: MakeDriver,
    safety: Safety,
    commands: &mut Commands,
    subscribers: Vec<Subscriber>,
) -> Result<End, HistoryError> {
    let drill = Drill::new(options, target, safety, commands.stop.clone(), subscribers)?;
    let result = drill.run_stages(Box::pin(drill.with_nodes(make_driver, commands))).await;
    Ok(drill.end(result))
}

/// Reverts the remaining changes in the journal, and stops the watchdog. Returns what could not be reverted. The
/// watchdog keeps running to retry if a cluster was unavailable, or if a second Ctrl-C interrupted the user's
/// commands.
fn close(safety: Safety, hard: &CancellationToken) -> Vec<String> {
    let Safety { journal, watchdog, guard, providers } = safety;
    let finish = |journal: Arc<Journal>| journal.finish(&providers, guard, &|| hard.is_cancelled());
    let replayed = journal.map(finish).unwrap_or_default();
    let retries = hard.is_cancelled() || replayed.is_worth_retrying();
    let mut left = replayed.left;
    match watchdog {
        Some(watchdog) if !left.is_empty() && retries && !watchdog.is_lost() => {
            watchdog.hand_over();
            left.iter_mut().for_each(|left| left.push_str("; the watchdog tries again"));
        }
        Some(watchdog) => watchdog.dismiss(),
        None => {}
    }
    left
}

/// A drill in progress.
struct Drill {
    options: Options,
    target: Arc<dyn Target>,
    clock: Clock,
    bus: Arc<Bus>,
    monitor: Arc<Monitor>,
    safety: Safety,
    stop: Stop,
    /// Nodes that crashed by themselves and have not been restarted.
    dead: Arc<Mutex<BTreeSet<NodeId>>>,
    /// Completion time of the latest heal.
    healed: Mutex<Option<Time>>,
    /// Nodes that a custom fault may stop.
    command_targets: CommandTargets,
    /// Signals a violation found by the checker.
    alarm: Alarm,
    /// The samples of the probes.
    samples: Arc<Samples>,
    /// The subscribers, from just before the load until the drain.
    subscribers: Mutex<Option<Subscribers>>,
    protection: protection::State,
    disks: disks::State,
    deploys: deploys::State,
    calls: calls::State,
    /// The start of the current sample of the traffic. `None`: it is not measured.
    traffic_sample: tokio::sync::Mutex<Option<Time>>,
    /// The traffic so far, if a check waits for it.
    traffic: Mutex<firedrill_record::history::traffic::Traffic>,
    reserve: Arc<engine::Reserve>,
    /// The load generators, if they make the load.
    remote: OnceLock<Arc<RemoteLoad>>,
    pace: pace::State,
    scaling: scaling::State,
    /// The polls that are part of the steady state.
    steady_members: Mutex<Vec<members::LatestPoll>>,
    /// Whether it ends as soon as its first fault could start.
    is_tryout: bool,
}

impl Drill {
    /// Starts the clock and the record.
    fn new(
        mut options: Options,
        target: Arc<dyn Target>,
        safety: Safety,
        stop: Stop,
        subscribers: Vec<Subscriber>,
    ) -> Result<Drill, HistoryError> {
        let clock = Clock::start();
        options.header.began = jiff::Timestamp::now().to_string();
        let plan = &options.plan;
        let group = |group: &Arc<groups::Group>| {
            let client = group.client.as_ref().map(|client| client.name.into());
            GroupRecord::new(group.name.clone(), group.nodes.clone(), client)
        };
        let start = Start {
            header: options.header.clone(),
            load: plan.load,
            faults: plan.faults.iter().map(timeline::planned_span).collect(),
            notes: options.notes.clone(),
            groups: options.groups.iter().map(group).collect(),
            requests: options.requests.clone(),
        };
        let bus =
            Arc::new(Bus::new(clock, Recorder::create(&options.folder, &start)?, subscribers));
        bus.emit(EventKind::Started(Box::new(start)));
        options
            .tolerated_stall
            .into_iter()
            .for_each(|time| bus.emit(EventKind::ToleratedStall(time)));
        for fault in &options.plan.faults {
            let hypothesis = |text| EventKind::Hypothesis { id: fault.id, text };
            fault.expect.clone().into_iter().for_each(|text| bus.emit(hypothesis(text)));
        }
        let checker =
            options.live_checker.take().map(|checker| live_checker::start(checker, clock));
        let (checker, alarm) = checker.unzip();
        Ok(Drill {
            options,
            target,
            clock,
            monitor: Arc::new(Monitor::new(bus.clone(), checker)),
            bus,
            safety,
            stop,
            dead: Arc::default(),
            healed: Mutex::default(),
            command_targets: Arc::default(),
            alarm: alarm.unwrap_or_default(),
            samples: Arc::default(),
            subscribers: Mutex::default(),
            protection: Default::default(),
            disks: Default::default(),
            deploys: Default::default(),
            calls: Default::default(),
            traffic_sample: Default::default(),
            traffic: Mutex::default(),
            reserve: Arc::default(),
            remote: OnceLock::new(),
            pace: Default::default(),
            scaling: Default::default(),
            steady_members: Mutex::default(),
            is_tryout: false,
        })
    }

    /// Reverts what the journal still has, and ends the record with the result of [`Drill::run_stages`].
    fn end(self, (aborted, mut left_behind): (Option<Abort>, Vec<String>)) -> End {
        left_behind.extend(close(self.safety, &self.stop.hard));
        let aborted = aborted.map(|abort| self.stop.describe(&abort));
        let end = End { at: self.clock.now(), aborted, left_behind };
        self.bus.emit_at(end.at, EventKind::Ended(end.clone()));
        end
    }

    fn emit(&self, kind: EventKind) {
        self.bus.emit(kind);
    }

    fn record_action(&self, by: Option<&str>, kind: ActionKind) {
        self.emit(EventKind::Action(Action::new(self.clock.now(), by.map(String::from), kind)));
    }

    /// Records how to revert changes before they are made. Returns the IDs of their entries, if there is a journal.
    async fn journal(
        &self,
        changes: impl IntoIterator<Item = impl Into<Undo>>,
    ) -> Result<Vec<u32>, Abort> {
        let Some(journal) = &self.safety.journal else { return Ok(vec![]) };
        journal.record(changes.into_iter().map(Into::into).collect()).await.map_err(Abort::failed)
    }

    /// Fails if the drill cannot continue.
    fn check_health(&self) -> Result<(), Abort> {
        if self.safety.watchdog.as_ref().is_some_and(Watchdog::is_lost) {
            return Err(Abort::WatchdogLost);
        }
        if self.target.disks().is_some_and(|disks| disks.is_lost()) {
            return Err(Abort::DiskAgentLost);
        }
        self.options.generators.iter().try_for_each(|all| all.check()).map_err(Abort::failed)?;
        if let Some(reason) = self.target.stop_request() {
            self.stop.soft.cancel(); // also skips the remaining drills, as Ctrl-C does
            return Err(Abort::Requested(reason));
        }
        self.bus.record_failure().map_or(Ok(()), |reason| Err(Abort::RecordIncomplete(reason)))
    }

    /// Runs a future until it is done or the drill is stopped.
    async fn unless_stopped<T>(&self, future: impl Future<Output = T>) -> Result<T, Abort> {
        tokio::select! {
            biased;
            () = self.stop.soft.cancelled() => Err(Abort::Interrupted),
            output = future => Ok(output),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;
    use firedrill_target::restore_kubernetes::{Restore, What, Which};

    #[test]
    fn watchdog_retries_unavailable_clusters() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        std::fs::write(path("watchdog"), "#!/bin/sh\nexec cat\n").unwrap();
        std::fs::set_permissions(path("watchdog"), PermissionsExt::from_mode(0o700)).unwrap();
        let cluster = Which::default();
        let what = What::Machine("n1".into());
        let journal = Journal::create(folder.path(), "r").unwrap();
        let restore = Restore { cluster, run: "r".into(), runner: 0, what };
        journal.before(firedrill_target::Restore::from(restore).into()).unwrap();
        // If another test forks at this moment, the script is temporarily busy (ETXTBSY).
        let start = || Watchdog::start(&path("watchdog"), folder.path(), Duration::from_secs(9));
        let watchdog = std::iter::repeat_with(start).take(10_000).find_map(Result::ok);
        assert!(watchdog.is_some());
        let safety = Safety { journal: Some(Arc::new(journal)), watchdog, ..Safety::default() };
        let left = close(safety, &CancellationToken::new());
        assert!(left[0].contains("uncordon n1") && left[0].ends_with("tries again"), "{left:?}");
    }
}
