//! The defects of the simulated store, and the checks that must find them.

use firedrill::check::Spec;
use firedrill::check::protection::ProtectionCheck;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Defect {
    /// Service returns only with the old leader.
    NeverFailsOver,
    /// A failover takes many seconds.
    SlowFailover,
    /// When a member goes away, the leader answers nothing for a while.
    Stalls,
    /// A new leader lacks the latest acknowledged writes.
    LosesWrites,
    /// While a member is away, reads miss the writes since it left.
    StaleReads,
    /// A returning follower never catches up.
    NeverRejoins,
    /// A returning follower reports that it has caught up, but lacks the writes that it missed.
    SkipsMissedWrites,
}

impl Defect {
    pub const ALL: [Defect; 7] = [
        Defect::NeverFailsOver,
        Defect::SlowFailover,
        Defect::Stalls,
        Defect::LosesWrites,
        Defect::StaleReads,
        Defect::NeverRejoins,
        Defect::SkipsMissedWrites,
    ];
}

/// Returns the defects that a check of the store exists to find. There is no wildcard, so that a new check needs an
/// entry.
pub fn found_by(check: &Spec) -> &'static [Defect] {
    const NOT_SIMULATED_YET: &[Defect] = &[];
    match check {
        Spec::Recovery(_) | Spec::Availability(_) => {
            &[Defect::NeverFailsOver, Defect::SlowFailover, Defect::Stalls]
        }
        Spec::Latency(_) => &[Defect::Stalls],
        Spec::LostWrites(_) => &[Defect::LosesWrites],
        Spec::Set | Spec::Linearizable => &[Defect::LosesWrites, Defect::StaleReads],
        Spec::Convergence => &[Defect::NeverRejoins, Defect::SkipsMissedWrites],
        Spec::Redundancy(_) => &[Defect::NeverRejoins],
        Spec::Counter
        | Spec::QueueOf(_)
        | Spec::Log
        | Spec::Bank
        | Spec::Sessions(_)
        | Spec::ListAppend
        | Spec::Exec(_)
        | Spec::NodeDeaths(_) => NOT_SIMULATED_YET,
        Spec::Probe(_) | Spec::Alert(_) => unreachable!("the store has no monitoring"),
    }
}

/// Like [`found_by`], for the checks of data protection.
pub fn found_by_protection(check: &ProtectionCheck) -> &'static [Defect] {
    match check.name() {
        "data-loss" | "erasure" | "revocation" | "no-plaintext" => &[],
        name => panic!("{name} needs a defect"),
    }
}
