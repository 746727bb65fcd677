//! Runs a drill: starts the system and the workload, injects and heals the planned faults, measures their effects,
//! and writes the record. It does not check the results.
//!
//! Invariant: every injected fault is healed before [`run`] returns, or listed in [`Ended::left_behind`]. If the
//! runner is killed (SIGKILL), the watchdog heals instead.

pub mod cleanup;
pub mod event;
pub mod guard;
mod hooks;
pub mod journal;
pub mod live_checker;
mod members;
mod monitor;
pub mod observation;
pub mod origin;
pub mod probe_guard;
pub mod probing;
mod readiness;
mod reconcile;
mod recovery;
mod samples;
mod schedule;
mod stages;
mod timeline;
pub mod watchdog;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::mpsc::UnboundedSender;
use tokio_util::sync::CancellationToken;

use event::{Event, Stamped};
use firedrill_check::check::spec;
use firedrill_check::history::file::{HistoryError, Writer};
use firedrill_check::history::{End, Header, Time};
use firedrill_check::inventory::{AddressBook, NodeId};
use firedrill_check::quantity::Ratio;
use firedrill_core::secret::scrub_bytes;
use firedrill_scenario::plan::Plan;
use firedrill_target::Target;
use firedrill_workload::client::{ClientError, Driver};
use firedrill_workload::{Clock, engine};
use guard::Guard;
use journal::Journal;
use live_checker::{Alarm, LiveChecker};
use monitor::Monitor;
use observation::Awaited;
use probe_guard::ProbeGuard;
use probing::Probing;
use reconcile::Commanded;
use samples::Samples;
use watchdog::Watchdog;

/// The options of a drill.
#[derive(Debug)]
pub struct Options {
    /// The run's folder, for the history.
    pub folder: PathBuf,
    /// The header of the record. The drill sets `began` when its clock starts.
    pub header: Header,
    /// The planned faults.
    pub plan: Plan,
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
    pub setup: Vec<Command>,
    /// Commands to run after the nodes are shut down, even if the setup failed or never ran.
    pub teardown: Vec<Command>,
    /// The clients' workload. `None`: the users are the load, and only probes observe the system.
    pub workload: Option<engine::Options>,
    /// Pause before the final reads, in which the healed system settles.
    pub settle: Duration,
    /// How long members may take to recover after a heal. If a check requires it, the drill polls the members' state,
    /// and waits up to this long after the last heal.
    pub redundancy: Option<Duration>,
    /// The `recovery` checks that the load waits for, if the system has not recovered by the end of the plan.
    pub recovery: Vec<spec::Recovery>,
    /// A checker that aborts the drill when it finds a violation.
    pub live_checker: Option<Box<dyn LiveChecker>>,
    /// Decides whether to remove the clients' data at the end. `None`: it is not removed.
    pub cleanup: Option<cleanup::Cleanup>,
}

/// A command of the scenario.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Command {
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

/// Mechanisms that heal even if the drill cannot. All of them are only absent in tests.
#[derive(Debug, Default)]
pub struct Safety {
    /// Records how to revert each change.
    pub journal: Option<Arc<Journal>>,
    /// Reverts the changes when the runner dies.
    pub watchdog: Option<Watchdog>,
    /// The firedrill binary, which starts the user's commands and kills them when the runner dies.
    pub guard: Option<PathBuf>,
}

/// Signals for ending a drill early.
#[derive(Debug, Clone, Default)]
pub struct Stop {
    /// Inject no more faults, heal, and report.
    pub soft: CancellationToken,
    /// Stop waiting for anything. Implies `soft`.
    pub hard: CancellationToken,
}

/// The outcome of a drill.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ended {
    /// Why the drill ended before its plan was complete. `None`: it was complete.
    pub aborted: Option<String>,
    /// What could not be restored, each with the command that restores it.
    pub left_behind: Vec<String>,
}

/// Creates the driver when the nodes' addresses are known. Clients look up addresses in the book for every new
/// connection.
pub type MakeDriver = Box<dyn FnOnce(&AddressBook) -> Result<Arc<dyn Driver>, ClientError> + Send>;

/// Runs a drill. Fails only if the history cannot be created; later errors are in [`Ended`].
pub async fn run(
    mut options: Options,
    target: Arc<dyn Target>,
    make_driver: MakeDriver,
    safety: Safety,
    stop: Stop,
    events: UnboundedSender<Stamped>,
) -> Result<Ended, HistoryError> {
    let clock = Clock::start();
    options.header.began = jiff::Timestamp::now().to_string();
    let path = options.folder.join(HISTORY_FILE);
    let writer = Arc::new(Writer::create_filtered(&path, &options.header, scrub_bytes)?);
    let posted =
        options.live_checker.take().map(|live_checker| live_checker::post(live_checker, clock));
    let (looking, alarm) = posted.map_or((None, Alarm::default()), |(s, a)| (Some(s), a));
    let monitor = Arc::new(Monitor::new(writer.clone(), clock, looking));
    let hard = stop.hard.clone();
    let (dead, healed) = Default::default();
    let drill = Drill {
        options,
        target,
        clock,
        writer,
        monitor,
        safety,
        stop,
        events,
        dead,
        healed,
        commanded: Default::default(),
        roster: Arc::default(),
        alarm,
        samples: Arc::default(),
    };
    let (aborted, mut left_behind) = drill.go(make_driver).await;
    let Drill { safety, writer, clock, events, .. } = drill;
    left_behind.extend(close(safety, &hard));
    let end = End { at: clock.now(), aborted: aborted.clone(), left_behind: left_behind.clone() };
    writer.end(&end);
    let ended = Event::Ended { left_behind: left_behind.clone() };
    let _ = events.send(Stamped { at: clock.now(), event: ended }); // nobody may be watching
    Ok(Ended { aborted, left_behind })
}

/// The history's file name in a run's folder during the drill.
pub const HISTORY_FILE: &str = "history.jsonl";

/// Reverts the remaining changes in the journal, and stops the watchdog. Returns what could not be reverted. The
/// watchdog keeps running to retry if a cluster was unavailable, or if a second Ctrl-C interrupted the user's
/// commands.
fn close(safety: Safety, hard: &CancellationToken) -> Vec<String> {
    let guard = safety.guard;
    let finish = |journal: Arc<Journal>| journal.finish(guard, &|| hard.is_cancelled());
    let finished = safety.journal.map(finish).unwrap_or_default();
    let later = hard.is_cancelled() || finished.may_come();
    let mut left = finished.left;
    match safety.watchdog {
        Some(sidecar) if !left.is_empty() && later && !sidecar.lost() => {
            sidecar.leave_to_it();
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
    writer: Arc<Writer>,
    monitor: Arc<Monitor>,
    safety: Safety,
    stop: Stop,
    events: UnboundedSender<Stamped>,
    /// Nodes that crashed by themselves and have not been restarted.
    dead: Arc<Mutex<BTreeSet<NodeId>>>,
    /// Completion time of the latest heal.
    healed: Mutex<Option<Time>>,
    /// Nodes that a custom fault may stop.
    commanded: Commanded,
    /// Which nodes are members of the system.
    roster: Arc<members::Roster>,
    /// Signals a violation found by the checker.
    alarm: Alarm,
    /// The samples of the probes.
    samples: Arc<Samples>,
}

impl Drill {
    fn tell(&self, event: Event) {
        let _ = self.events.send(Stamped { at: self.clock.now(), event }); // nobody may be watching
    }

    /// Why the drill cannot continue, if so.
    fn broken(&self) -> Option<String> {
        if self.safety.watchdog.as_ref().is_some_and(Watchdog::lost) {
            return Some("the watchdog died, and may already have reverted the faults".into());
        }
        if let Some(why) = self.target.stop_request() {
            self.stop.soft.cancel(); // also skips the remaining drills, as Ctrl-C does
            return Some(why);
        }
        self.writer.failure().map(|e| format!("cannot write the history: {e}"))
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
        let nobody = "{clusters: [{name: c, cluster: {server: 'http://127.0.0.1:1'}}], users: [{name: u, user: {}}], \
                      contexts: [{name: x, context: {cluster: c, user: u}}], current-context: x}";
        std::fs::write(path("kubeconfig"), nobody).unwrap();
        let cluster = Which { kubeconfig: Some(path("kubeconfig")), ..Which::default() };
        let what = What::Machine("n1".into());
        let journal = Journal::create(folder.path(), "r").unwrap();
        let restore = Restore { cluster, run: "r".into(), runner: 0, what };
        journal.before(firedrill_target::Restore::from(restore).into()).unwrap();
        // If another test forks at this moment, the script is temporarily busy (ETXTBSY).
        let start = || Watchdog::start(&path("watchdog"), folder.path(), Duration::from_secs(9));
        let watchdog = std::iter::repeat_with(start).take(10_000).find_map(Result::ok);
        assert!(watchdog.is_some());
        let safety = Safety { journal: Some(Arc::new(journal)), watchdog, guard: None };
        let left = close(safety, &CancellationToken::new());
        assert!(left[0].contains("uncordon n1") && left[0].ends_with("tries again"), "{left:?}");
    }
}
