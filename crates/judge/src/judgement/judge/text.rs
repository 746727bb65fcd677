//! The sentences about a plan without a fault.

pub const BASELINE: &str = "the plan has no fault: this is a baseline";

pub const NO_FAULT: &str = "does not apply: the plan has no fault";

pub const ONLY_STAGES: &str = "this check judges faults, and a stage of the rate is none; \
                               write the peak as the fault `surge`";
