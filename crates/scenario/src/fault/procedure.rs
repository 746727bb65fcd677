//! How a drill carries out each kind of fault.

use super::{Deploy, Loss, Spec, Surge, Switchover};

/// What a drill does for a fault, in addition to applying its conditions.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Procedure<'a> {
    /// Nothing.
    Conditions,
    /// It changes the rate of the load.
    Surge(&'a Surge),
    /// It replaces the nodes in turn.
    Deploy(&'a Deploy),
    /// It works on the nodes' drives.
    Disk(&'a Spec),
    /// It restores a backup.
    Restore(&'a Spec),
    /// It runs the steps of a runbook.
    Switchover(&'a Switchover),
}

impl<'a> Procedure<'a> {
    /// The procedure of a fault. A plan does not keep the faults that are only conditions.
    pub fn of(spec: Option<&'a Spec>) -> Procedure<'a> {
        use Spec::*;
        let Some(spec) = spec else { return Procedure::Conditions };
        match spec {
            Spec::Surge(surge) => Procedure::Surge(surge),
            Spec::Switchover(switchover) => Procedure::Switchover(switchover),
            Spec::Deploy(deploy) => Procedure::Deploy(deploy),
            PowerLoss(_) | DiskStall(_) | Damage(_) => Procedure::Disk(spec),
            DatacenterLoss(loss) if loss.how == Some(self::Loss::Power) => Procedure::Disk(spec),
            Disaster(_) | RestoreCopy(_) => Procedure::Restore(spec),
            Kill(_)
            | Crash(_)
            | Stop(_)
            | Pause(_)
            | Restart(_)
            | RollingRestart(_)
            | Partition(_)
            | Latency(_)
            | Bandwidth(_)
            | Loss(_)
            | Duplicate(_)
            | Corrupt(_)
            | Reorder(_)
            | Reset(_)
            | Reject(_)
            | CpuStress(_)
            | MemoryStress(_)
            | CpuLimit(_)
            | MemoryLimit(_)
            | ProcessLimit(_)
            | IoThrottle(_)
            | DiskFull(_)
            | ClockSkew(_)
            | Dns(_)
            | Dependency(_)
            | DatacenterLoss(_)
            | DatacenterPartition(_)
            | Evict(_)
            | Cordon(_)
            | Drain(_)
            | Taint(_)
            | MachineOff(_)
            | MachineCut(_)
            | Scale(_)
            | RolloutRestart(_)
            | Command(_) => Procedure::Conditions,
        }
    }
}
