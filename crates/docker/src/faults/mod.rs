//! Applies the faults that need more than a signal or the network agent, with one module for each family.
//!
//! May use `error`, `api`, `agents`, `compose`, `discovery`, `cleanup` and `nodes`.

pub(crate) mod crash;
pub(crate) mod disks;
mod pre_start;
pub(crate) mod resources;
pub(crate) mod versions;
