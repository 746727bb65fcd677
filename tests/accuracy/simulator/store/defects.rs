//! The defects of the simulated store, and the checks that must find them.

use firedrill::check::Spec;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Defect {
    /// Service returns only with the old leader.
    NeverFailsOver,
    /// A failover takes many seconds.
    SlowFailover,
    /// While a member is away, the gateways still send one request in 10 or 40 to it.
    KeepsDeadBackend,
    /// When a member goes away, the leader answers nothing for a while.
    Stalls,
    /// A new leader lacks the latest acknowledged writes.
    LosesWrites,
    /// While a member is away, reads miss the writes since it left.
    StaleReads,
    /// A new leader answers reads from old data for a moment.
    StaleAfterFailover,
    /// The cache misses the invalidations during a fault and for a while after it. It serves the old value until a
    /// later write invalidates it.
    StaleCache,
    /// A returning follower never catches up.
    NeverRejoins,
    /// A returning follower reports that it has caught up, but lacks the writes that it missed.
    SkipsMissedWrites,
    /// A new leader has only one half of the latest transfer.
    TearsTransfers,
    /// When a member gets a fault, the process of another one crashes, and is restarted at once.
    Crashes,
}

impl Defect {
    /// The defects that a store of any model can have.
    pub const ALL: [Defect; 9] = [
        Defect::KeepsDeadBackend,
        Defect::NeverFailsOver,
        Defect::SlowFailover,
        Defect::Stalls,
        Defect::LosesWrites,
        Defect::StaleReads,
        Defect::NeverRejoins,
        Defect::SkipsMissedWrites,
        Defect::Crashes,
    ];
}

/// Returns the defects that a check of the store exists to find. There is no wildcard, so that a new check needs an
/// entry.
pub fn found_by(check: &Spec) -> &'static [Defect] {
    match check {
        Spec::Recovery(_) | Spec::Availability(_) => &[
            Defect::NeverFailsOver,
            Defect::SlowFailover,
            Defect::KeepsDeadBackend,
            Defect::Stalls,
        ],
        Spec::Latency(_) => &[Defect::Stalls],
        Spec::LostWrites(_) | Spec::Queue(_) => &[Defect::LosesWrites],
        Spec::Bank => &[Defect::TearsTransfers],
        Spec::NodeDeaths(_) => &[Defect::Crashes],
        Spec::Set | Spec::Linearizable | Spec::Counter | Spec::Log | Spec::Sessions(_) => &[
            Defect::LosesWrites,
            Defect::StaleReads,
            Defect::StaleAfterFailover,
            Defect::StaleCache,
        ],
        Spec::ListAppend => &[Defect::LosesWrites, Defect::StaleReads],
        Spec::Convergence(_) => &[Defect::NeverRejoins, Defect::SkipsMissedWrites],
        Spec::Redundancy(_) => &[Defect::NeverRejoins, Defect::SkipsMissedWrites],
        Spec::Exec(_) => unreachable!("a program of the user gives this verdict"),
        Spec::Probe(_) | Spec::Alert(_) => unreachable!("the store has no monitoring"),
        _ => panic!("{} needs a defect", check.name()),
    }
}
