//! Lists what a drill that passed could not have seen by its nature, such as errors that are rarer than its operations.
//!
//! Invariant: an entry never replaces a verdict. If the record would look the same for a system that misses a
//! requirement, the check is inconclusive instead.

pub(crate) mod caches;
mod messages;
#[cfg(test)]
mod tests;
mod text;
mod traffic;

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::Deserialize;

use crate::data::entries;
use crate::data::protection::ProtectionCheck;
use crate::delivery::{DeliveryGuarantee, MessageCheck};
use crate::drill::test_programs;
use crate::faults::deploys;
use crate::faults::disks;
use crate::faults::pods;
use crate::spec::{self, When};
use crate::times::analysis::Analysis;
use crate::{Case, CaseKind, Code, Judgement, RunCheck, ScopedCheck, Spec, Verdict};
use firedrill_record::history::protection::Observation;
use firedrill_record::history::run::{NodeState, Run};
use firedrill_record::history::traffic::Traffic;
use firedrill_record::history::{Call, FaultSpan, NodeEventKind, Outcome, Time, spared};

pub use traffic::was_felt;

/// Something that a drill can leave untested.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum NotTestedCode {
    /// An availability or a percentile allows errors or delays that are rarer than the drill's operations.
    TooFewOperations,
    /// A killed process keeps the page cache, so writes that were never synced to disk survive.
    UnsyncedWrites,
    /// The time of a restore holds only for the size of its data.
    RestoreSize,
    /// A single backup does not show how much data the schedule of backups can lose.
    BackupSchedule,
    /// An addition of unknown outcome can replace a single lost one in a total.
    UnknownOutcomes,
    /// The links of a network fault had no traffic at that time.
    IdleLink,
    /// No query met a DNS fault.
    NoDnsQueries,
    /// Nothing used a node before its fault, or after the heal.
    UnusedNode,
    /// The traffic of some nodes could not be measured.
    UnmeasuredTraffic,
    /// firedrill imitated a Kubernetes Service, so the cluster did not route the clients.
    ServicePath,
    /// No message waited for an offline subscriber when a fault began.
    OfflineUsers,
    /// Subscribers tried again after an answer at which a browser's `EventSource` gives up.
    EventSource,
    /// A probe `tls` could ask for only one user, or for only some paths.
    PartOfTls,
    /// No check has read the data of a damaged node.
    UnreadDamage,
    /// A deploy has replaced the nodes with the version that they already ran.
    SameVersion,
    /// Reads went on while a whole group that writes need was down, so they may come from a cache.
    CachedReads,
    /// The loss of a zone has not ended something there that the nodes use, because it is not a node.
    SparedDependency,
    /// An entry served no reads at the end, or did not share its data before the first fault.
    UnreadEntry,
    /// firedrill's balancer kept the clients away from a node that answered with errors.
    AvoidedNode,
    /// A name changed its address, and the clients followed sooner than real users would.
    DnsCache,
    /// Writes were read by id, so duplicates and objects without an acknowledged write stayed unseen.
    NoList,
    /// Callers saw their connections close, because a loss named no `how` or a site no `gateways`.
    SilentLoss,
    /// A fault with a failover has neither hit nor moved a leader.
    UnmovedLeader,
    /// A program of `tests` has met no fault, or may not have used the system during one.
    TestWithoutFault,
    /// The agent's image is of 0.1.2 or earlier, whose cuts end connections sooner than real ones.
    OldAgent,
    /// A silent pod was deleted or became not ready sooner than on a machine that has died.
    MachineLoss,
    /// A drain has left pods on its Kubernetes node that a real one would evict.
    SparedNeighbour,
    /// A node has used io_uring or AIO, which the stall of a running container does not reach.
    AsyncIo,
}

impl NotTestedCode {
    /// Returns the name in reports and scenarios: `unsynced-writes`.
    pub fn name(self) -> &'static str {
        match self {
            NotTestedCode::TooFewOperations => "too-few-operations",
            NotTestedCode::UnsyncedWrites => "unsynced-writes",
            NotTestedCode::RestoreSize => "restore-size",
            NotTestedCode::BackupSchedule => "backup-schedule",
            NotTestedCode::UnknownOutcomes => "unknown-outcomes",
            NotTestedCode::IdleLink => "idle-link",
            NotTestedCode::NoDnsQueries => "no-dns-queries",
            NotTestedCode::UnusedNode => "unused-node",
            NotTestedCode::UnmeasuredTraffic => "unmeasured-traffic",
            NotTestedCode::ServicePath => "service-path",
            NotTestedCode::OfflineUsers => "offline-users",
            NotTestedCode::EventSource => "event-source",
            NotTestedCode::PartOfTls => "part-of-tls",
            NotTestedCode::UnreadDamage => "unread-damage",
            NotTestedCode::SameVersion => "same-version",
            NotTestedCode::CachedReads => "cached-reads",
            NotTestedCode::SparedDependency => "spared-dependency",
            NotTestedCode::UnreadEntry => "unread-entry",
            NotTestedCode::AvoidedNode => "avoided-node",
            NotTestedCode::DnsCache => "dns-cache",
            NotTestedCode::NoList => "no-list",
            NotTestedCode::SilentLoss => "silent-loss",
            NotTestedCode::UnmovedLeader => "unmoved-leader",
            NotTestedCode::TestWithoutFault => "test-without-fault",
            NotTestedCode::OldAgent => "old-agent",
            NotTestedCode::MachineLoss => "machine-loss",
            NotTestedCode::SparedNeighbour => "spared-neighbour",
            NotTestedCode::AsyncIo => "async-io",
        }
    }
}

/// Something that a run has not tested.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct NotTested {
    /// Its kind.
    pub code: NotTestedCode,
    /// One sentence with the facts of this run.
    pub summary: String,
}

/// Lists what a run has not tested, with at most one entry for each code. `judgement` is the result of these `checks`.
/// The list is empty unless the run passed.
pub fn list(
    run: &Run,
    analysis: &Analysis,
    checks: &[RunCheck],
    judgement: &Judgement,
) -> Vec<NotTested> {
    if judgement.verdict != Verdict::Pass {
        return vec![];
    }
    let cases = judgement.cases.iter().filter(|case| case.kind == CaseKind::Check);
    let applied = checks.iter().zip(cases);
    let passed: Vec<Passed> =
        applied.filter(|(_, case)| case.finding.code != Code::NotApplicable).collect();
    let all = [
        (NotTestedCode::TooFewOperations, too_few_operations(run, analysis, &passed)),
        (NotTestedCode::UnsyncedWrites, unsynced_writes(run, &passed)),
        (NotTestedCode::AsyncIo, async_io(run)),
        (NotTestedCode::RestoreSize, restore_size(run, &passed)),
        (NotTestedCode::BackupSchedule, backup_schedule(run, &passed)),
        (NotTestedCode::UnknownOutcomes, unknown_outcomes(run, &passed)),
        (NotTestedCode::PartOfTls, part_of_tls(run)),
        (
            NotTestedCode::UnreadEntry,
            text::unread_entries(entries::unread(run), &run.geography.separate),
        ),
        (NotTestedCode::AvoidedNode, text::avoided(&run.geography.avoided)),
        (NotTestedCode::DnsCache, text::moved_names(&run.geography.moved_names)),
        (NotTestedCode::UnreadDamage, unread_damage(run, &passed)),
        (NotTestedCode::SameVersion, same_version(run)),
        (NotTestedCode::SilentLoss, silent_loss(run)),
        (NotTestedCode::OldAgent, old_agent(run)),
        (NotTestedCode::MachineLoss, pods::not_imitated(run, checks.iter().any(needs_durability))),
        (NotTestedCode::SparedNeighbour, pods::spared_by_drains(run)),
        (NotTestedCode::UnmovedLeader, unmoved_leader(run)),
        (NotTestedCode::TestWithoutFault, test_programs::not_tested(run)),
        (
            NotTestedCode::NoList,
            passed
                .iter()
                .any(|(check, _)| run.reads_by_id() && needs_durability(check))
                .then(|| text::NO_LIST.into()),
        ),
        (
            NotTestedCode::CachedReads,
            passed
                .iter()
                .find(|(check, _)| needs_durability(check))
                .and_then(|_| caches::cached_reads(run, analysis)),
        ),
        (NotTestedCode::ServicePath, run.service_imitated.as_deref().map(text::service_path)),
        (NotTestedCode::SparedDependency, spared::describe(&run.spared).map(text::spared)),
    ];
    let all = all
        .into_iter()
        .chain(traffic::not_tested(run, analysis))
        .chain(messages::not_tested(run, &passed));
    all.filter_map(|(code, text)| Some(NotTested { code, summary: text? })).collect()
}

/// A check that passed, with its result.
type Passed<'a> = (&'a RunCheck, &'a Case);

/// A limit that was judged from too few operations.
struct Shortfall<'a> {
    /// The name of the check.
    check: &'a str,
    /// `p999` or `99.99%`.
    limit: String,
    operations: u64,
    /// The number of operations of which the limit allows one to miss it.
    required: u64,
}

fn unmoved_leader(run: &Run) -> Option<String> {
    run.record.faults.iter().find_map(|fault| {
        let systems = run.runbooks.leaders.get(&fault.id)?;
        let time = fault.injected.as_ref()?.issued..fault.healed.as_ref()?.issued;
        let mut leaders = systems.iter().flat_map(|system| &system.nodes);
        let is_hit = leaders.any(|leader| fault.nodes.contains(leader));
        let mut changes = run.record.nodes.iter().filter(|one| one.kind == NodeEventKind::Leads);
        if is_hit || changes.any(|change| time.contains(&change.at)) {
            return None;
        }
        let system = systems.first()?;
        Some(text::unmoved_leader(fault, system.group.as_deref(), system.nodes.first()?))
    })
}

fn too_few_operations(run: &Run, analysis: &Analysis, passed: &[Passed]) -> Option<String> {
    let all = passed.iter().filter_map(|(check, case)| {
        let check = check.as_record()?;
        let (limit, required, when) = match &check.spec {
            Spec::Availability(spec) => {
                // 100% allows no error, so no number of operations would be enough.
                let allowed = Some(1.0 - spec.at_least.fraction()).filter(|share| *share > 0.0)?;
                (spec.at_least.to_string(), (1.0 / allowed).round() as u64, spec.when)
            }
            Spec::Latency(spec) => {
                let (name, required) = highest_percentile(spec)?;
                (name.to_string(), required, spec.when)
            }
            _ => return None,
        };
        let operations = match case.finding.figures.get("latency_operations") {
            Some(count) => *count as u64,
            None => count_operations(run, analysis, check, when)?,
        };
        let check = case.name.as_str();
        (operations < required).then_some(Shortfall { check, limit, operations, required })
    });
    let all: Vec<Shortfall> = all.collect();
    (!all.is_empty()).then(|| text::too_few_operations(&all))
}

/// The highest percentile that has a limit, with the number of operations below which it is just the maximum.
fn highest_percentile(spec: &spec::Latency) -> Option<(&'static str, u64)> {
    let all = [("p999", 1000, spec.p999), ("p99", 100, spec.p99), ("p90", 10, spec.p90)];
    all.into_iter().find_map(|(name, required, limit)| limit.map(|_| (name, required)))
}

/// Counts the operations of a check's scope in a phase.
fn count_operations(
    run: &Run,
    analysis: &Analysis,
    check: &ScopedCheck,
    when: When,
) -> Option<u64> {
    let phases = analysis.phases();
    let part = check.scope.select(run).ok()?;
    let of_part = part.as_ref().map(Analysis::new);
    let load = of_part.as_ref().unwrap_or(analysis).load.as_ref()?;
    Some(load.points.iter().filter(|point| phases.is_in_phase(point.at(), when)).count() as u64)
}

fn async_io(run: &Run) -> Option<String> {
    let nodes = disks::nodes_with_async_io(run);
    (!nodes.is_empty()).then(|| disks::text::async_io(nodes))
}

fn unsynced_writes(run: &Run, passed: &[Passed]) -> Option<String> {
    let has_node_down = |fault: &FaultSpan| {
        let mut changes = run.changes.iter().filter(|change| change.fault == fault.id);
        changes.any(|change| change.state == Some(NodeState::Down))
    };
    passed.iter().find(|(check, _)| needs_durability(check))?;
    if disks::hides_failed_syncs(run) {
        return Some(disks::text::FAILED_SYNCS.into());
    }
    let cuts = injected(run).filter_map(|(fault, _)| disks::tests_syncs(run, fault));
    if let Some(is_tested) = cuts.max() {
        return (!is_tested).then(|| disks::text::NO_RECENT_WRITE.into());
    }
    let (kill, _) = injected(run).find(|(fault, _)| match fault.fault.as_str() {
        "kill" | "crash" => true,
        "datacenter-loss" | "memory-stress" => has_node_down(fault),
        _ => false,
    })?;
    Some(text::unsynced_writes(kill))
}

fn unread_damage(run: &Run, passed: &[Passed]) -> Option<String> {
    let nodes = disks::unread_nodes(run, passed.iter().any(|(check, _)| needs_durability(check)));
    (!nodes.is_empty()).then(|| disks::text::unread(nodes))
}

fn silent_loss(run: &Run) -> Option<String> {
    let Traffic { killed_by_default, reset_for_clients, reset_by_host, .. } = &run.traffic;
    let describe = |ids: &BTreeSet<u32>, text: fn(&[&FaultSpan]) -> String| {
        let mut faults = Vec::from_iter(injected(run).map(|(fault, _)| fault));
        faults.retain(|fault| ids.contains(&fault.id));
        (!faults.is_empty()).then(|| text(&faults))
    };
    describe(killed_by_default, text::silent_loss)
        .or_else(|| describe(reset_for_clients, text::reset_for_clients))
        .or_else(|| describe(reset_by_host, text::reset_by_host))
}

fn old_agent(run: &Run) -> Option<String> {
    let mut faults = Vec::from_iter(injected(run).map(|(fault, _)| fault));
    faults.retain(|fault| run.traffic.by_old_agents.contains(&fault.id));
    (!faults.is_empty()).then(|| text::old_agent(&faults))
}

fn same_version(run: &Run) -> Option<String> {
    let same = deploys::Deploy::all(run).filter(deploys::Deploy::is_same_version);
    let faults = Vec::from_iter(same.map(|deploy| deploy.fault));
    (!faults.is_empty()).then(|| deploys::text::same_version(&faults))
}

/// Whether a check fails if the system forgets an acknowledged write.
fn needs_durability(check: &RunCheck) -> bool {
    match check {
        RunCheck::Record(check) => matches!(
            check.spec,
            Spec::Linearizable
                | Spec::Counter
                | Spec::Set
                | Spec::QueueOf(spec::Queue {
                    delivery: spec::Delivery::ExactlyOnce | spec::Delivery::AtLeastOnce
                })
                | Spec::Log
                | Spec::Bank
                | Spec::Sessions(_)
                | Spec::ListAppend
                | Spec::LostWrites(_)
        ),
        RunCheck::Messages(MessageCheck::Delivery(check), _) => {
            check.guarantee != DeliveryGuarantee::AtMostOnce
        }
        RunCheck::Protection(check, _) => !matches!(check, ProtectionCheck::NoPlaintext(_)),
        _ => false,
    }
}

fn restore_size(run: &Run, passed: &[Passed]) -> Option<String> {
    let is_timed = |fault: &FaultSpan| {
        let is_named = |name: &String| {
            name.eq_ignore_ascii_case(&fault.fault) || *name == fault.number().to_string()
        };
        passed.iter().filter_map(|(check, _)| check.as_record()).any(|check| match &check.spec {
            Spec::Recovery(rule) => rule.fault.as_ref().is_none_or(is_named),
            _ => false,
        })
    };
    let (_, at) = restores(run).filter(|(fault, _)| is_timed(fault)).last()?;
    let bytes = backups(run).filter(|(ended_at, _)| *ended_at <= at).last().map(|(_, size)| size);
    Some(text::restore_size(bytes.filter(|bytes| *bytes > 0)))
}

fn backup_schedule(run: &Run, passed: &[Passed]) -> Option<String> {
    let is_judged = passed
        .iter()
        .any(|(check, _)| matches!(check, RunCheck::Protection(ProtectionCheck::DataLoss(_), _)));
    let sizes: Vec<u64> = backups(run).map(|(_, size)| size).collect();
    let repeated = sizes.windows(2).filter(|pair| pair[0] == pair[1] && pair[0] > 0).count();
    match sizes.len() {
        _ if !is_judged || restores(run).next().is_none() => None,
        1 => Some(text::BACKUP_SCHEDULE.into()),
        count => (repeated > 0).then(|| text::repeated_backups(repeated, count)),
    }
}

fn unknown_outcomes(run: &Run, passed: &[Passed]) -> Option<String> {
    passed.iter().find(|(check, _)| needs_durability(check))?;
    let additions = run.record.operations.iter().filter(|o| matches!(o.call, Call::Add { .. }));
    let count = additions.filter(|o| matches!(o.outcome, Outcome::Unknown(_))).count();
    (count > 0).then(|| text::unknown_additions(count))
}

fn part_of_tls(run: &Run) -> Option<String> {
    let mut all: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for observation in &run.protection {
        if let Observation::TlsLimit { node, limit, .. } = observation {
            all.entry(limit).or_default().insert(node);
        }
    }
    let parts =
        Vec::from_iter(all.into_iter().map(|(limit, nodes)| text::part_of_tls(limit, nodes)));
    (!parts.is_empty()).then(|| parts.join("; "))
}

/// The injected faults, each with the start of its injection.
fn injected(run: &Run) -> impl Iterator<Item = (&FaultSpan, Time)> {
    run.record.faults.iter().filter_map(|fault| Some((fault, fault.injected.as_ref()?.issued)))
}

/// The injected faults that restore a backup.
fn restores(run: &Run) -> impl Iterator<Item = (&FaultSpan, Time)> {
    injected(run).filter(|(fault, _)| fault.kind().is_restore())
}

/// The backups that succeeded, each with its end and the size of the files that it changed.
fn backups(run: &Run) -> impl Iterator<Item = (Time, u64)> {
    run.protection.iter().filter_map(|observation| match observation {
        Observation::Backup { to, error: None, files, .. } => {
            Some((*to, files.iter().fold(0, |sum: u64, (_, bytes)| sum.saturating_add(*bytes))))
        }
        _ => None,
    })
}
