//! What one run covers: the parts of its system, and the kinds of failure that the load felt at each.
//! [`runs::coverage`](crate::runs::coverage) combines that for many runs.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::Status;
use firedrill_judge::not_tested::was_felt;
use firedrill_record::history::run::{GroupRecord, NodeState};
use firedrill_record::history::{FaultKind, FaultMark, FaultSpan, Record};
use firedrill_record::inventory::NodeId;
use firedrill_text::shorten;

/// The label with which scenarios name their system.
pub const SYSTEM_LABEL: &str = "system";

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
fn failure(record: &Record, fault: &FaultSpan, node: &NodeId) -> Option<&'static str> {
    use FaultKind::*;
    let is_cut_off = || {
        let mut own = record.changes.iter().filter(|c| c.fault == fault.id && c.node == *node);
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
fn groups(record: &Record) -> Vec<(String, String, Vec<&NodeId>)> {
    let nodes = record.header.inventory.ids();
    if record.groups.is_empty() {
        return vec![("nodes".into(), "one".into(), nodes.collect())];
    }
    let is_inside = |group: &GroupRecord| {
        let mut larger = record.groups.iter().filter(|other| other.nodes.len() > group.nodes.len());
        larger.any(|other| group.nodes.iter().all(|node| other.nodes.contains(node)))
    };
    let whole = record.groups.iter().filter(|group| !group.nodes.is_empty() && !is_inside(group));
    let whole =
        whole.map(|g| (g.name.clone(), format!("{}/one", g.name), g.nodes.iter().collect()));
    let others = nodes.filter(|node| !record.groups.iter().any(|group| group.nodes.contains(node)));
    whole.chain(others.map(|node| (node.to_string(), node.to_string(), vec![node]))).collect()
}

/// The kind of failure that a fault is for a dependency. `None`: it affected no call to it.
fn dependency_failure(record: &Record, fault: &FaultSpan, name: &str) -> Option<&'static str> {
    let (rule, dependency) = record.calls.rules.get(&fault.id)?;
    if dependency != name
        || !record.calls.to(name).iter().any(|(_, call)| call.rules.contains(rule))
    {
        return None;
    }
    Some(if record.calls.slow_faults.contains(&fault.id) { "latency" } else { "errors" })
}

/// A run with its result. See [`Coverage::of`].
struct JudgedRun<'a> {
    run: &'a Record,
    verdict: Status,
    failures: &'a [Option<u32>],
}

impl JudgedRun<'_> {
    /// A part with the worst verdict of each kind of failure. `failure_of` returns the kind that a fault is for it.
    fn part(
        &self,
        kind: PartKind,
        name: &str,
        selector: &str,
        failure_of: impl Fn(&FaultSpan) -> Option<&'static str>,
    ) -> Part {
        let record = &self.run;
        let mut results = BTreeMap::new();
        for fault in &record.faults {
            if record.is_marked(fault.id, FaultMark::Repaired) {
                continue;
            }
            let Some(failure) = failure_of(fault) else { continue };
            let Some(verdict) = verdict(self.verdict, self.failures, fault) else { continue };
            let worst = results.entry(failure.to_string()).or_insert(verdict);
            *worst = verdict.max(*worst);
        }
        Part { kind, name: name.into(), selector: selector.into(), results }
    }

    /// The kind of failure that a fault is for the first of `nodes` at which the load felt it.
    fn felt_failure(&self, fault: &FaultSpan, nodes: &[&NodeId]) -> Option<&'static str> {
        for &node in nodes {
            // A failure shows that the load felt the fault.
            if fault.nodes.contains(node)
                && (self.verdict != Status::Pass || was_felt(self.run, fault, node))
            {
                return failure(self.run, fault, node);
            }
        }
        None
    }

    /// A zone as a part. Only faults of all its nodes count, and no loss counts that spared something in the zone.
    fn zone_part(&self, zone: &str) -> Part {
        let nodes: Vec<_> = self.run.header.inventory.in_zone(zone).collect();
        let is_spared = self.run.spared.iter().any(|spared| spared.zone == zone);
        self.part(PartKind::Zone, zone, zone, |fault| {
            if !nodes.iter().all(|node| fault.nodes.contains(node)) {
                return None;
            }
            match self.felt_failure(fault, &nodes)? {
                "partition" if fault.kind() != FaultKind::DatacenterLoss => Some("partition"),
                "kill" | "partition" if !is_spared => Some("loss"),
                _ => None,
            }
        })
    }
}

impl Coverage {
    /// `failures`: the numbers of the faults that failed cases blame. `None` blames all.
    /// `location`: what the scenario says about the place of a running system. `dependencies`: their names.
    pub fn of(
        run_verdict: Status,
        failures: &[Option<u32>],
        run: &Record,
        location: &str,
        dependencies: &[&str],
    ) -> Coverage {
        let header = &run.header;
        let judged = JudgedRun { run, verdict: run_verdict, failures };
        let groups = groups(run);
        let mut parts = vec![];
        for (name, selector, nodes) in &groups {
            let failure_of = |fault: &FaultSpan| judged.felt_failure(fault, nodes);
            parts.push(judged.part(PartKind::Group, name, selector, failure_of));
        }
        let zones = header.inventory.zones();
        if zones.len() > 1 {
            parts.extend(zones.iter().map(|zone| judged.zone_part(zone)));
        }
        for name in dependencies {
            let failure_of = |fault: &FaultSpan| dependency_failure(run, fault, name);
            parts.push(judged.part(PartKind::Dependency, name, name, failure_of));
        }
        let failure_of = |fault: &FaultSpan| fault.kind().is_restore().then_some("restore");
        parts.push(judged.part(PartKind::Data, "backups", "", failure_of));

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
