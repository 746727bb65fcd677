//! Creates the target from a scenario, and checks that it can run the plan.
//!
//! May use `error`, `api`, `image`, `agents`, `compose`, `discovery`, `cleanup`, `clients`, `nodes`, `faults` and
//! `drill`.

pub(crate) mod provider;
pub(crate) mod supported_faults;
pub(crate) mod survey;
