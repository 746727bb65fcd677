//! The names of faults as a type. Records and plans keep them as text, so that each version opens the faults of others.

use serde::Deserialize;
use serde::de::value::{Error, StrDeserializer};

/// A fault of the catalogue, without its parameters. `firedrill list faults` describes each.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
#[allow(missing_docs)]
pub enum FaultKind {
    Kill,
    Crash,
    Stop,
    Pause,
    Restart,
    RollingRestart,
    Deploy,
    Partition,
    Latency,
    Bandwidth,
    Loss,
    Duplicate,
    Corrupt,
    Reorder,
    Reset,
    Reject,
    CpuStress,
    MemoryStress,
    CpuLimit,
    MemoryLimit,
    ProcessLimit,
    IoThrottle,
    DiskFull,
    PowerLoss,
    DiskStall,
    Damage,
    ClockSkew,
    Dns,
    Dependency,
    DatacenterLoss,
    DatacenterPartition,
    Evict,
    Cordon,
    Drain,
    Taint,
    MachineOff,
    MachineCut,
    Scale,
    RolloutRestart,
    Disaster,
    RestoreCopy,
    Surge,
    Switchover,
    Command,
    /// A `command` with `once`.
    Event,
    /// A name that this version does not know.
    Other,
}

impl FaultKind {
    /// The kind with this name, such as `datacenter-loss`.
    pub fn of(name: &str) -> FaultKind {
        FaultKind::deserialize(StrDeserializer::<Error>::new(name)).unwrap_or(FaultKind::Other)
    }

    /// Whether it restores a backup.
    pub fn is_restore(self) -> bool {
        matches!(self, Self::Disaster | Self::RestoreCopy)
    }

    /// Whether it splits the nodes into sides.
    pub fn is_partition(self) -> bool {
        matches!(self, Self::Partition | Self::DatacenterPartition)
    }

    /// Whether it ends processes, and does nothing else.
    pub fn ends_processes(self) -> bool {
        matches!(self, Self::Kill | Self::Stop | Self::Crash)
    }

    /// Whether the real event also ends by itself, as a restart does.
    pub fn includes_its_end(self) -> bool {
        let is_restart =
            matches!(self, Self::Restart | Self::RollingRestart | Self::RolloutRestart);
        is_restart || self.is_restore() || self == Self::Damage || !self.has_heal()
    }

    /// Whether firedrill ends it. Otherwise it has no length, and what it has changed stays.
    pub fn has_heal(self) -> bool {
        !matches!(self, Self::Switchover | Self::Event)
    }

    /// Whether it runs the user's own command, which may do anything.
    pub fn is_command(self) -> bool {
        matches!(self, Self::Command | Self::Event)
    }
}
