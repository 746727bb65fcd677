//! Faults of a node's processors, memory and disks: load that competes with the node within its own limits, and lower
//! limits.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use firedrill_text::quantity::{Bytes, Cpus, Ratio, Throughput};

/// Load that competes with a node, and limits of the node. The default has neither load nor limits.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Resources {
    /// Number of competing compute threads within the node's limits; 0 means none.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub cpu_workers: u32,
    /// Share of time during which each thread computes.
    #[serde(default, skip_serializing_if = "is_none")]
    pub cpu_share: Ratio,
    /// Memory that a competing process holds within the node's limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory: Option<Bytes>,
    /// Maximum number of processors for all threads of the node together; `None` keeps the original limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cpu_limit: Option<Cpus>,
    /// Maximum memory; `None` keeps the original limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory_limit: Option<Bytes>,
    /// Maximum number of processes and threads; `None` keeps the original limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub process_limit: Option<u32>,
    /// Maximum read throughput per disk; `None` keeps the original limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read_limit: Option<Throughput>,
    /// Maximum write throughput per disk; `None` keeps the original limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub write_limit: Option<Throughput>,
}

fn is_zero(workers: &u32) -> bool {
    *workers == 0
}

fn is_none(share: &Ratio) -> bool {
    share.fraction() == 0.0
}

impl Resources {
    /// Returns true if no fault is set.
    pub fn is_healthy(&self) -> bool {
        *self == Resources::default()
    }

    /// The limits that are set, by name.
    pub fn limits(&self) -> Vec<Limit> {
        // Without `..`: a new field must be sorted in here.
        let Resources {
            cpu_workers: _,
            cpu_share: _,
            memory: _,
            cpu_limit,
            memory_limit,
            process_limit,
            read_limit,
            write_limit,
        } = self;
        let all = [
            (Limit::Cpu, cpu_limit.is_some()),
            (Limit::Memory, memory_limit.is_some()),
            (Limit::Processes, process_limit.is_some()),
            (Limit::Reads, read_limit.is_some()),
            (Limit::Writes, write_limit.is_some()),
        ];
        all.into_iter().filter(|(_, is_set)| *is_set).map(|(limit, _)| limit).collect()
    }

    /// Returns true if any limit is set.
    pub fn has_limits(&self) -> bool {
        !self.limits().is_empty()
    }

    /// Combines both sides. In each field the stronger fault applies: the larger load, the smaller limit.
    #[must_use]
    pub fn join(self, other: Resources) -> Resources {
        Resources {
            cpu_workers: self.cpu_workers.max(other.cpu_workers),
            cpu_share: self.cpu_share.max(other.cpu_share),
            memory: self.memory.max(other.memory),
            cpu_limit: smaller(self.cpu_limit, other.cpu_limit),
            memory_limit: smaller(self.memory_limit, other.memory_limit),
            process_limit: smaller(self.process_limit, other.process_limit),
            read_limit: smaller(self.read_limit, other.read_limit),
            write_limit: smaller(self.write_limit, other.write_limit),
        }
    }
}

/// A limit of a node's resources.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Limit {
    /// Processors.
    Cpu,
    /// Memory.
    Memory,
    /// Processes and threads.
    Processes,
    /// Read throughput of the disks.
    Reads,
    /// Write throughput of the disks.
    Writes,
}

/// Returns the stricter of two limits; `None` is unlimited.
pub(super) fn smaller<T: Ord>(a: Option<T>, b: Option<T>) -> Option<T> {
    match (a, b) {
        (Some(a), Some(b)) => Some(a.min(b)),
        (a, b) => a.or(b),
    }
}

/// Faults of a node's file systems. The default is none.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Disk {
    /// File systems to keep full, each given by a folder on it as the node sees it, with the maximum number of bytes
    /// to fill. A file system with more free space is left unchanged, and the fault counts as not proven.
    pub full: BTreeMap<String, Bytes>,
}

impl Disk {
    /// Returns true if no fault is set.
    pub fn is_healthy(&self) -> bool {
        self.full.is_empty()
    }

    /// Combines the faults of both sides. For the same folder, the larger maximum applies.
    #[must_use]
    pub fn join(mut self, other: Disk) -> Disk {
        for (folder, at_most) in other.full {
            let known = self.full.entry(folder).or_insert(at_most);
            *known = at_most.max(*known);
        }
        self
    }
}
