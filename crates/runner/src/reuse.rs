//! Decides which drills of a suite may use the same copy of their system, one after another.
//!
//! Invariant: a drill gets a used copy only if each earlier one has passed, and could change nothing but the clients'
//! data and the roles of the nodes.

use firedrill_core::model::Model;
use firedrill_platform::provider::Prepared;
use firedrill_record::history::FaultKind;
use firedrill_report::{RunReport, Status};
use firedrill_scenario::{ClientSpec, Scenario};

/// Whether a drill can take a shared copy, and leaves it as it was.
pub fn can_share_copy(drill: &Prepared) -> bool {
    let is_supported = drill.platform.sharing().is_some_and(|all| all.can_share_copy(drill));
    is_supported
        && drill.has_own_system()
        && drill.generators.is_empty()
        && drill.plan.faults.iter().all(|fault| leaves_no_trace(fault.kind()))
        && drill.plan.upcoming().values().all(|condition| !condition.recreate)
        && !may_change_system(&drill.scenario)
        && !needs_fresh_data(&drill.scenario)
}

/// Whether a fault is completely over with its heal. The others change the nodes, their files or their timestamps.
fn leaves_no_trace(fault: FaultKind) -> bool {
    use FaultKind::*;
    matches!(
        fault,
        Kill | Crash
            | Stop
            | Pause
            | Restart
            | RollingRestart
            | Partition
            | Latency
            | Bandwidth
            | Loss
            | Duplicate
            | Corrupt
            | Reorder
            | Reset
            | Reject
            | CpuStress
            | MemoryStress
            | CpuLimit
            | MemoryLimit
            | ProcessLimit
            | IoThrottle
            | Dns
            | Dependency
            | DatacenterLoss
            | DatacenterPartition
            | Surge
    )
}

/// Whether the user's own commands or people take part, or the number of nodes changes.
fn may_change_system(scenario: &Scenario) -> bool {
    !scenario.setup.is_empty()
        || !scenario.teardown.is_empty()
        || !scenario.tests.is_empty()
        || scenario.has_runbook()
        || scenario.has_backups()
        || scenario.takes_requests()
        || scenario.observes_sizes()
}

/// Whether the data of an earlier drill could change a verdict, because nothing tells it from that of this one.
fn needs_fresh_data(scenario: &Scenario) -> bool {
    let uses_store = scenario.all_clients().any(|(_, one)| matches!(one.value, ClientSpec::Store));
    uses_store
        || scenario.workload.as_ref().is_some_and(|workload| workload.model == Model::Access)
        || scenario.has_check("no-plaintext")
        || scenario.has_check("erasure")
}

/// Whether two drills that [can share a copy](can_share_copy) would start the same one.
pub fn have_same_copy(a: &Prepared, b: &Prepared) -> bool {
    let is_same_target = match (&a.scenario.target.value, &b.scenario.target.value) {
        (firedrill_scenario::Target::Docker(a), firedrill_scenario::Target::Docker(b)) => {
            a.starts_same_copy(b)
        }
        _ => false,
    };
    let files = |drill: &Prepared| -> Vec<_> {
        drill.platform.files().iter().map(|file| file.canonicalize().ok()).collect()
    };
    is_same_target && files(a) == files(b) && a.scenario.initialize == b.scenario.initialize
}

/// Whether the next drill may use the copy on which a drill had this result.
pub fn leaves_copy_intact(report: &RunReport) -> bool {
    report.verdict == Status::Pass
        && report.left_behind.is_empty()
        && report.dead_nodes.is_empty()
        && report.not_back.is_empty()
}

/// Removes the shared copy of a drill, if it has one. If that fails, the copy's owner tries again, and reports it.
pub(crate) async fn remove_copy(drill: &Prepared) {
    let Some(copy) = drill.copy.clone() else { return };
    let platform = drill.platform.clone();
    let remove = move || platform.sharing().map(|sharing| sharing.remove_copy(&copy.name));
    if let Ok(Some(Err(error))) = tokio::task::spawn_blocking(remove).await {
        tracing::debug!("cannot remove the shared copy: {error}");
    }
}
