//! Faults of resources: consuming or limiting CPU, memory and disks.
//!
//! Where possible, the names are those of Chaos Mesh's `StressChaos`. All of these faults stay within the node's own
//! limits, so that they do not affect its neighbours.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::de::{Deserializer, Error};
use serde::{Deserialize, Serialize};

use super::nodes::Nodes;
use super::selection::Selector;
use super::{Effect, names};
use crate::error::{FaultError, ValueError};
use firedrill_core::condition::{Condition, Disk, Life, Resources};
use firedrill_text::quantity::{Bytes, Cpus, Ratio, Throughput};

/// Consume CPU time within a node's own limits.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CpuStress {
    /// The affected nodes.
    pub nodes: Nodes,
    /// Number of busy threads, 1 to 1024.
    #[serde(deserialize_with = "deserialize_workers")]
    #[schemars(range(min = 1, max = 1024))]
    pub workers: u32,
    /// Percentage of the time that each thread is busy, above 0%. Default: 100%.
    #[serde(default = "full_load", deserialize_with = "deserialize_load")]
    pub load: Ratio,
}

fn full_load() -> Ratio {
    Ratio::ALL
}

fn deserialize_workers<'de, D: Deserializer<'de>>(d: D) -> Result<u32, D::Error> {
    match u32::deserialize(d)? {
        n @ 1..=1024 => Ok(n),
        n => Err(D::Error::custom(ValueError::WorkersOutOfRange(n))),
    }
}

fn deserialize_load<'de, D: Deserializer<'de>>(d: D) -> Result<Ratio, D::Error> {
    match Ratio::deserialize(d)? {
        Ratio::NONE => Err(D::Error::custom(ValueError::ZeroLoad)),
        load => Ok(load),
    }
}

/// Consume memory within a node's own limit. Set either `size` or `oom`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, try_from = "RawMemoryStress", into = "RawMemoryStress")]
pub struct MemoryStress {
    /// The affected nodes.
    pub nodes: Nodes,
    /// Amount of memory. `None`: the whole limit, so that the kernel kills the node.
    pub size: Option<Bytes>,
}

/// Consume memory within a node's own limit. Set either `size` or `oom`.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(rename = "MemoryStressFault", deny_unknown_fields)]
struct RawMemoryStress {
    /// The affected nodes.
    nodes: Nodes,
    /// Amount of memory. If memory runs out, the kernel kills the process that holds it first. Without a limit, this is
    /// the machine's memory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    size: Option<Bytes>,
    /// Fill the memory limit of the container until the kernel kills the application. Default: false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    oom: bool,
}

impl TryFrom<RawMemoryStress> for MemoryStress {
    type Error = ValueError;
    fn try_from(RawMemoryStress { nodes, size, oom }: RawMemoryStress) -> Result<Self, ValueError> {
        match (size, oom) {
            (None, false) => Err(ValueError::MissingMemorySize),
            (Some(_), true) => Err(ValueError::SizeWithOom),
            _ => Ok(MemoryStress { nodes, size }),
        }
    }
}

impl From<MemoryStress> for RawMemoryStress {
    fn from(MemoryStress { nodes, size }: MemoryStress) -> Self {
        RawMemoryStress { nodes, size, oom: size.is_none() }
    }
}

/// Reduce the number of CPUs of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CpuLimit {
    /// The affected nodes.
    pub nodes: Nodes,
    /// Maximum number of CPUs for all threads of the node together.
    pub cpus: Cpus,
}

/// Reduce the memory of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MemoryLimit {
    /// The affected nodes.
    pub nodes: Nodes,
    /// Maximum memory of the node. If the node uses more than this and the kernel cannot reclaim enough, the result
    /// depends on the cgroup version: with version 1, the kernel rejects the limit; with version 2, it kills
    /// processes of the node.
    pub limit: Bytes,
}

/// Limit the number of processes and threads of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ProcessLimit {
    /// The affected nodes.
    pub nodes: Nodes,
    /// Maximum number of processes and threads. If the node has more already, they stay, and it cannot start new ones.
    #[serde(deserialize_with = "deserialize_processes")]
    #[schemars(range(min = 1, max = 4194304))]
    pub processes: u32,
}

/// The kernel's own maximum is 4,194,304 (PID_MAX_LIMIT).
fn deserialize_processes<'de, D: Deserializer<'de>>(d: D) -> Result<u32, D::Error> {
    match u32::deserialize(d)? {
        n @ 1..=4_194_304 => Ok(n),
        n => Err(D::Error::custom(ValueError::ProcessesOutOfRange(n))),
    }
}

/// Slow down the disks of a node. Set at least one of `read` and `write`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, try_from = "RawIoThrottle", into = "RawIoThrottle")]
pub struct IoThrottle {
    /// The affected nodes.
    pub nodes: Nodes,
    /// Maximum read throughput of each disk.
    pub read: Option<Throughput>,
    /// Maximum write throughput of each disk.
    pub write: Option<Throughput>,
}

/// Slow down the disks of a node. Set at least one of `read` and `write`.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(rename = "IoThrottleFault", deny_unknown_fields)]
struct RawIoThrottle {
    /// The affected nodes.
    nodes: Nodes,
    /// Maximum read throughput of each disk. Default: no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    read: Option<Throughput>,
    /// Maximum write throughput of each disk. On machines with cgroup version 1, this only affects writes that bypass
    /// the page cache (O_DIRECT). Default: no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    write: Option<Throughput>,
}

impl TryFrom<RawIoThrottle> for IoThrottle {
    type Error = ValueError;
    fn try_from(raw: RawIoThrottle) -> Result<Self, ValueError> {
        let RawIoThrottle { nodes, read, write } = raw;
        match (read, write) {
            (None, None) => Err(ValueError::MissingThroughput),
            _ => Ok(IoThrottle { nodes, read, write }),
        }
    }
}

impl From<IoThrottle> for RawIoThrottle {
    fn from(spec: IoThrottle) -> Self {
        RawIoThrottle { nodes: spec.nodes, read: spec.read, write: spec.write }
    }
}

/// Fill a file system of a node, and keep it full.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, try_from = "RawDiskFull", into = "RawDiskFull")]
pub struct DiskFull {
    /// The affected nodes.
    pub nodes: Nodes,
    /// A folder on the file system, as the node sees it.
    pub path: String,
    /// Maximum amount of data to write.
    pub at_most: Bytes,
}

/// Fill a file system of a node, and keep it full.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(rename = "DiskFullFault", deny_unknown_fields)]
struct RawDiskFull {
    /// The affected nodes.
    nodes: Nodes,
    /// A folder on the file system, as the node sees it, such as /var/lib/etcd.
    path: String,
    /// Maximum amount of data to write. A file system with more free space is not changed, because others may be
    /// using it. Default: 1GiB.
    #[serde(default = "one_gibibyte")]
    at_most: Bytes,
}

fn one_gibibyte() -> Bytes {
    Bytes::mebibytes(1024)
}

impl TryFrom<RawDiskFull> for DiskFull {
    type Error = ValueError;
    fn try_from(raw: RawDiskFull) -> Result<Self, ValueError> {
        let RawDiskFull { nodes, path, at_most } = raw;
        Ok(DiskFull { nodes, path: absolute_folder(path)?, at_most })
    }
}

/// Checks the path of a folder of a node.
pub(super) fn absolute_folder(path: String) -> Result<String, ValueError> {
    if !path.starts_with('/') || path.split('/').any(|part| part == "..") {
        return Err(ValueError::InvalidDiskPath(path));
    }
    Ok(path)
}

impl From<DiskFull> for RawDiskFull {
    fn from(spec: DiskFull) -> Self {
        RawDiskFull { nodes: spec.nodes, path: spec.path, at_most: spec.at_most }
    }
}

/// A fault that affects each selected node separately.
pub(super) trait PerNodeFault {
    fn nodes(&self) -> &Nodes;
    /// Describes the fault's effect on these nodes.
    fn describe(&self, nodes: &str) -> String;
    fn condition(&self) -> Condition;

    fn effect(&self, selector: &mut Selector) -> Result<Effect, FaultError> {
        let victims = selector.choose(self.nodes())?;
        let what = self.describe(&names(selector.inventory, &victims));
        let condition = self.condition();
        let conditions = victims.iter().map(|node| (node.clone(), condition.clone())).collect();
        Ok(Effect { what, victims, conditions })
    }
}

fn resource_condition(load: Resources) -> Condition {
    Condition { load, ..Condition::default() }
}

impl PerNodeFault for CpuStress {
    fn nodes(&self) -> &Nodes {
        &self.nodes
    }
    fn describe(&self, nodes: &str) -> String {
        let threads = if self.workers == 1 { "thread" } else { "threads" };
        format!("stress {nodes} with {} {threads} at {}", self.workers, self.load)
    }
    fn condition(&self) -> Condition {
        let cpu_workers = self.workers;
        let cpu_share = self.load;
        resource_condition(Resources { cpu_workers, cpu_share, ..Resources::default() })
    }
}

impl PerNodeFault for MemoryStress {
    fn nodes(&self) -> &Nodes {
        &self.nodes
    }
    fn describe(&self, nodes: &str) -> String {
        match self.size {
            Some(size) => format!("hold {size} of the memory of {nodes}"),
            None => format!("fill the memory of {nodes} until the OOM kill"),
        }
    }
    fn condition(&self) -> Condition {
        if self.size.is_none() {
            return Condition {
                life: Life::Crashed,
                is_out_of_memory: true,
                ..Condition::default()
            };
        }
        resource_condition(Resources { memory: self.size, ..Resources::default() })
    }
}

impl PerNodeFault for CpuLimit {
    fn nodes(&self) -> &Nodes {
        &self.nodes
    }
    fn describe(&self, nodes: &str) -> String {
        format!("limit {nodes} to {} CPUs", self.cpus)
    }
    fn condition(&self) -> Condition {
        resource_condition(Resources { cpu_limit: Some(self.cpus), ..Resources::default() })
    }
}

impl PerNodeFault for MemoryLimit {
    fn nodes(&self) -> &Nodes {
        &self.nodes
    }
    fn describe(&self, nodes: &str) -> String {
        format!("limit {nodes} to {} of memory", self.limit)
    }
    fn condition(&self) -> Condition {
        resource_condition(Resources { memory_limit: Some(self.limit), ..Resources::default() })
    }
}

impl PerNodeFault for ProcessLimit {
    fn nodes(&self) -> &Nodes {
        &self.nodes
    }
    fn describe(&self, nodes: &str) -> String {
        format!("limit {nodes} to {} processes and threads", self.processes)
    }
    fn condition(&self) -> Condition {
        resource_condition(Resources {
            process_limit: Some(self.processes),
            ..Resources::default()
        })
    }
}

impl PerNodeFault for IoThrottle {
    fn nodes(&self) -> &Nodes {
        &self.nodes
    }
    fn describe(&self, nodes: &str) -> String {
        let limit = |what: &str, limit: Option<Throughput>| limit.map(|l| format!("{what} {l}"));
        let limits: Vec<String> = [limit("reading", self.read), limit("writing", self.write)]
            .into_iter()
            .flatten()
            .collect();
        format!("slow the disks of {nodes} to {}", limits.join(" and "))
    }
    fn condition(&self) -> Condition {
        resource_condition(Resources {
            read_limit: self.read,
            write_limit: self.write,
            ..Resources::default()
        })
    }
}

impl PerNodeFault for DiskFull {
    fn nodes(&self) -> &Nodes {
        &self.nodes
    }
    fn describe(&self, nodes: &str) -> String {
        format!("fill {} of {nodes}", self.path)
    }
    fn condition(&self) -> Condition {
        let disk = Disk { full: BTreeMap::from([(self.path.clone(), self.at_most)]) };
        Condition { disk, ..Condition::default() }
    }
}
