//! The cases and checks that belong to one family of faults: deploys, disks, dependencies, pods, runbooks and surges.
//!
//! May use `spec`, `times`, `claims`, `traffic`, `delivery`, `drill` and `scope`.

pub mod calls;
pub mod deploys;
pub(crate) mod disks;
pub(crate) mod pods;
pub mod runbooks;
pub mod scaling;
