//! Creates the target from a scenario, and checks that it can run the plan.
//!
//! May use `objects`, `permissions`, `error`, `api`, `discovery`, `changes`, `nodes`, `agents`, `cleanup`, `clients`,
//! `faults`, `relays` and `drill`.

pub mod provider;
pub(crate) mod survey;
