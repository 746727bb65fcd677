//! What one run covers: the parts of its system, and the kinds of failure that the load felt at each.
//! [`runs::coverage`](crate::runs::coverage) combines that for many runs.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::Status;
use firedrill_judge::not_tested::was_felt;
use firedrill_record::history::run::{GroupRecord, NodeState, Run};
use firedrill_record::history::{FaultKind, FaultSpan};
use firedrill_record::inventory::NodeId;
use firedrill_record::shorten;

/// The label with which scenarios name their system.
const SYSTEM_LABEL: &str = "system";

/// What a run covers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Coverage {
    /// The name of the system.
    pub system: String,
    /// Its parts.
    pub parts: Vec<Part>,
}

/// A part of a system.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// Its kind.
    pub kind: PartKind,
    /// Its name.
    pub name: String,
    /// How a fault selects it.
    pub selector: String,
    /// The verdict of each kind of failure that the load felt there: `pass` or `fail`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub results: BTreeMap<String, Status>,
}

/// The kinds of parts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PartKind {
    /// A group of nodes, or a node without a group.
    Group,
    /// A zone, if there are several.
    Zone,
    /// An entry of `dependencies`.
    Dependency,
    /// The data as a whole.
    Data,
}

impl PartKind {
    /// The kinds of failure that apply, each with a fault of that kind. `PART` stands for the part's selector.
    pub(crate) fn failures(self) -> &'static [(&'static str, &'static str)] {
        match self {
            PartKind::Group => &[
                ("kill", "kill: {nodes: PART}"),
                ("partition", "partition: {isolate: PART, clients: true}"),
                ("pause", "pause: {nodes: PART}"),
                ("latency", "latency: {nodes: PART, latency: 200ms}"),
                ("restart", "restart: {nodes: PART}"),
                ("limits", "cpu-limit: {nodes: PART, cpus: 0.2}"),
                ("deploy", "deploy: {nodes: PART, VERSION}"),
            ],
            PartKind::Zone => &[
                ("loss", "datacenter-loss: {zone: PART, how: dark}"),
                ("partition", "datacenter-partition: {zone: PART}"),
            ],
            PartKind::Dependency => &[
                ("errors", "dependency: {to: PART, reset: true}"),
                ("latency", "dependency: {to: PART, latency: 5s}"),
            ],
            PartKind::Data => &[("restore", "restore-copy: {run: [COMMAND], into: TARGET}")],
        }
    }
}

/// The kind of failure that a fault is for a node. `None`: it has no column.
fn failure(run: &Run, fault: &FaultSpan, node: &NodeId) -> Option<&'static str> {
    use FaultKind::*;
    let is_cut_off = || {
        let mut own = run.changes.iter().filter(|c| c.fault == fault.id && c.node == *node);
        own.any(|change| change.state == Some(NodeState::CutOff))
    };
    Some(match fault.kind() {
        DatacenterLoss if is_cut_off() => "partition",
        Kill | Crash | PowerLoss | MachineOff | DatacenterLoss => "kill",
        Partition | Reject | MachineCut | DatacenterPartition => "partition",
        Pause => "pause",
        Latency | Loss | Bandwidth => "latency",
        Stop | Restart | RollingRestart | RolloutRestart | Evict | Drain => "restart",
        CpuStress | CpuLimit | MemoryStress | MemoryLimit | ProcessLimit | IoThrottle
        | DiskFull | DiskStall => "limits",
        Deploy => "deploy",
        _ => return None,
    })
}

/// What the run says about a fault. A failure at another fault says nothing about this one.
fn verdict(run_verdict: Status, failures: &[Option<u32>], fault: &FaultSpan) -> Option<Status> {
    fault.injected.as_ref().filter(|change| change.unproven.is_none())?;
    let is_own = |number: &Option<u32>| number.is_none_or(|n| n == fault.id + 1);
    match run_verdict {
        Status::Pass => Some(Status::Pass),
        _ => failures.iter().any(is_own).then_some(Status::Fail),
    }
}

/// The groups that are not a part of another one, and the other nodes, each with its name and its selector.
fn groups(run: &Run) -> Vec<(String, String, Vec<&NodeId>)> {
    let nodes = run.record.header.inventory.ids();
    if run.groups.is_empty() {
        return vec![("nodes".into(), "one".into(), nodes.collect())];
    }
    let is_inside = |group: &GroupRecord| {
        let mut larger = run.groups.iter().filter(|other| other.nodes.len() > group.nodes.len());
        larger.any(|other| group.nodes.iter().all(|node| other.nodes.contains(node)))
    };
    let whole = run.groups.iter().filter(|group| !group.nodes.is_empty() && !is_inside(group));
    let whole =
        whole.map(|g| (g.name.clone(), format!("{}/one", g.name), g.nodes.iter().collect()));
    let others = nodes.filter(|node| !run.groups.iter().any(|group| group.nodes.contains(node)));
    whole.chain(others.map(|node| (node.to_string(), node.to_string(), vec![node]))).collect()
}

impl Coverage {
    /// `failures`: the numbers of the faults that failed cases blame. `None` blames all.
    /// `location`: what the scenario says about the place of a running system. `dependencies`: their names.
    pub fn of(
        run_verdict: Status,
        failures: &[Option<u32>],
        run: &Run,
        location: &str,
        dependencies: &[&str],
    ) -> Coverage {
        let header = &run.record.header;
        // A failure shows that the load felt the fault.
        let is_felt =
            |fault: &FaultSpan, node| run_verdict != Status::Pass || was_felt(run, fault, node);
        let part =
            |kind, name: &str, selector: &str, met: &dyn Fn(&FaultSpan) -> Option<&'static str>| {
                let mut results = BTreeMap::new();
                for fault in &run.record.faults {
                    if run.record.was_repaired(fault.id) {
                        continue;
                    }
                    let Some((failure, verdict)) =
                        met(fault).zip(verdict(run_verdict, failures, fault))
                    else {
                        continue;
                    };
                    let worst = results.entry(failure.to_string()).or_insert(verdict);
                    *worst = verdict.max(*worst);
                }
                Part { kind, name: name.into(), selector: selector.into(), results }
            };
        let groups = groups(run);
        let mut parts = vec![];
        for (name, selector, nodes) in &groups {
            parts.push(part(PartKind::Group, name, selector, &|fault| {
                let node =
                    nodes.iter().find(|node| fault.nodes.contains(node) && is_felt(fault, node))?;
                failure(run, fault, node)
            }));
        }
        let zones = header.inventory.zones();
        if zones.len() > 1 {
            for zone in zones.iter() {
                let nodes: Vec<_> = header.inventory.in_zone(zone).collect();
                let is_spared = run.spared.iter().any(|spared| spared.zone == **zone);
                parts.push(part(PartKind::Zone, zone, zone, &|fault| {
                    let is_whole = nodes.iter().all(|node| fault.nodes.contains(node));
                    let node = nodes.iter().find(|node| is_whole && is_felt(fault, node))?;
                    match failure(run, fault, node)? {
                        "partition" if fault.kind() != FaultKind::DatacenterLoss => {
                            Some("partition")
                        }
                        "kill" | "partition" => (!is_spared).then_some("loss"),
                        _ => None,
                    }
                }));
            }
        }
        for name in dependencies {
            parts.push(part(PartKind::Dependency, name, name, &|fault| {
                let (rule, _) = run.calls.rules.get(&fault.id).filter(|(_, to)| to == name)?;
                run.calls.to(name).iter().find(|(_, call)| call.rules.contains(rule))?;
                Some(if fault.slows_calls() { "latency" } else { "errors" })
            }));
        }
        parts.push(part(PartKind::Data, "backups", "", &|fault| {
            fault.kind().is_restore().then_some("restore")
        }));
        let names: BTreeSet<_> = groups.iter().map(|(name, ..)| name).collect();
        let system = match header.labels.get(SYSTEM_LABEL) {
            Some(name) => name.clone(),
            None if !location.is_empty() => location.into(),
            None if run.groups.is_empty() => format!("{} nodes", header.workload.client),
            None => shorten::list(names, 8),
        };
        Coverage { system, parts }
    }
}
