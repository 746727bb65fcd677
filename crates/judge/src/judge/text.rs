//! The sentences about a plan without a fault.

pub const BASELINE: &str = "the plan has no fault: this is a baseline";

pub const NO_FAULT: &str = "does not apply: the plan has no fault";

/// Follows the summary of a check that failed.
pub const NONE_INJECTED: &str = "; no fault was injected";

/// Follows the summary of a check that failed.
pub const OVERLOADED: &str = "; the machine was overloaded, see `enough work`";

/// Follows the summary of a check that failed.
pub const SATURATED: &str = "; firedrill itself was too slow, and dropped or delayed operations: \
                             lower `rate`, or stop other programs on its machine";

/// Follows the summary of a check that failed.
pub const CLIENT_SLOW: &str = "; the client program was too slow or had to be restarted: \
                               see firedrill's log, or lower `rate`";

/// Says that a check names a group that the run did not have.
pub fn unknown_group(name: &str) -> String {
    format!("the run has no group `{name}`")
}

pub const ONLY_STAGES: &str = "this check judges faults, and a stage of the rate is none; \
                               write the peak as the fault `surge`";
