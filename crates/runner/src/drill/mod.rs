//! Runs a drill: starts the system and the workload, injects and heals the planned faults, measures their effects,
//! and writes the record. It does not check the results.
//!
//! Invariant: every injected fault is healed before the drill ends, or listed in [`End::left_behind`]. If the runner is
//! killed (SIGKILL), the watchdog heals instead.
//!
//! Start with `stages`, which has the order of a drill and connects its parts, and `schedule`, the loop that follows
//! the plan. Each other part owns its state, and gets the `context` and the few parts that it uses.
//!
//! | concern | parts |
//! |---|---|
//! | the plan, and people's changes of it | `timeline`, `actions`, `admission`, `status`, `early_heals` |
//! | whether a fault may start | `steady_state`, `readiness`, `gates`, `preflight`, `stalls`, the guards |
//! | injecting and healing | `faults`, `reconcile`, `deploys`, `disks`, [`protection`], [`pace`] |
//! | the clients | [`load`], [`subscribers`], `reach`, `monitor`, [`live_checker`], [`final_reads`], `cleanup` |
//! | observing the system | `nodes`, [`groups`], `members`, [`probing`], [`traffic`], `calls`, [`scaling`] |
//! | observing the machine | `starvation` |
//! | waiting for evidence | `extension`, `recovery`, [`observation`], `catch_up` |
//! | the user's commands | [`hooks`], `commands`, `step`, `runbook` |

mod actions;
mod admission;
mod calls;
mod catch_up;
mod cleanup;
mod clients;
mod commands;
mod context;
mod decryption;
mod deploys;
mod disks;
mod early_heals;
pub mod entries;
pub(crate) mod execution;
mod exit_trap;
mod extension;
mod faults;
pub mod final_reads;
#[cfg(test)]
mod fixture;
mod gates;
pub mod groups;
pub mod guard;
mod health;
pub mod hooks;
mod invariants;
pub mod live_checker;
pub mod load;
mod load_stage;
mod members;
mod monitor;
mod names;
mod nodes;
pub mod observation;
pub mod pace;
mod pause;
mod pods;
mod preflight;
pub mod probe_guard;
pub mod probing;
pub mod protection;
mod reach;
pub mod readiness;
mod receipts;
mod reconcile;
mod recovery;
mod repairs;
mod replicas;
mod runbook;
mod samples;
pub mod scaling;
mod schedule;
mod stages;
mod stalls;
mod starvation;
mod status;
mod steady_state;
mod step;
pub mod subscribers;
mod tail;
pub(crate) mod test_programs;
mod timeline;
pub mod traffic;
pub(crate) mod tryout;
mod whole_system;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tokio_util::sync::CancellationToken;

use crate::control::Commands;
use crate::events::Subscriber;
use crate::exchanges::Exchanges;
use crate::journal::Journal;
use crate::providers::Providers;
use crate::watchdog::Watchdog;
use firedrill_core::address_book::AddressBook;
use firedrill_platform::Target;
use firedrill_platform::provider::Prepared;
use firedrill_record::history::file::HistoryError;
use firedrill_record::history::{End, Header};
use firedrill_scenario::plan::Plan;
use firedrill_text::quantity::Ratio;
use firedrill_workload::client::{ClientError, Driver};
use stages::Drill;

/// The options of a drill. Each part gets only its own.
#[derive(Debug)]
pub struct Options {
    /// What the record says about the drill.
    pub record: RecordOptions,
    /// The planned faults.
    pub plan: Plan,
    /// The scenario and its platform, against which further faults are admitted. `None`: they are rejected.
    pub admission: Option<Arc<Prepared>>,
    /// The book in which the drill keeps the nodes' addresses.
    pub book: AddressBook,
    /// The user's commands.
    pub hooks: hooks::Options,
    /// The groups of nodes.
    pub groups: groups::Options,
    /// The clients.
    pub load: load::Options,
    /// The steady state and the guards.
    pub readiness: readiness::Options,
    /// The probes and alerts.
    pub probes: probing::Options,
    /// The scenario of backups, restores and the checks of data protection. `None`: there are none.
    pub protection: Option<protection::Options>,
    /// The groups whose sizes are observed.
    pub scaling: scaling::Options,
    /// How to find out whether the load reaches the nodes.
    pub traffic: traffic::Options,
    /// The reads after the load.
    pub final_reads: final_reads::Options,
}

/// The place and the first lines of a drill's record.
#[derive(Debug)]
pub struct RecordOptions {
    /// The run's folder.
    pub folder: PathBuf,
    /// The header. The drill sets `began` when its clock starts.
    pub header: Header,
    /// Remarks.
    pub notes: Vec<String>,
    /// The names of the requests of the model `requests`.
    pub requests: Vec<String>,
    /// The longest stall of the runner that the user accepts in a pass.
    pub tolerated_stall: Option<Duration>,
    /// Where the drill keeps the texts of its operations.
    pub exchanges: Exchanges,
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
    /// The change in the journal that removes a shared copy. It is dropped if the drill runs to its end.
    pub copy_removal: Option<u32>,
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
pub(crate) fn close(safety: Safety, hard: &CancellationToken) -> Vec<String> {
    let Safety { journal, watchdog, guard, providers, .. } = safety;
    let finish = |journal: Arc<Journal>| journal.finish(&providers, guard, &|| hard.is_cancelled());
    let replayed = journal.map(finish).unwrap_or_default();
    let retries =
        hard.is_cancelled() && replayed.has_open_changes() || replayed.is_worth_retrying();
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

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;
    use firedrill_platform::restore_kubernetes::{Restore, What, Which};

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
        journal.before(firedrill_platform::Restore::from(restore).into()).unwrap();
        // If another test forks at this moment, the script is temporarily busy (ETXTBSY).
        let start = || Watchdog::start(&path("watchdog"), folder.path(), Duration::from_secs(9));
        let watchdog = std::iter::repeat_with(start).take(10_000).find_map(Result::ok);
        assert!(watchdog.is_some());
        let safety = Safety { journal: Some(Arc::new(journal)), watchdog, ..Safety::default() };
        let left = close(safety, &CancellationToken::new());
        assert!(left[0].contains("uncordon n1") && left[0].ends_with("tries again"), "{left:?}");
    }
}
