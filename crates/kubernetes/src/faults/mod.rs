//! Applies the faults, with one module for each family.
//!
//! May use `objects`, `permissions`, `error`, `api`, `discovery`, `changes`, `nodes`, `agents`, `cleanup` and
//! `clients`.

pub(crate) mod added_pods;
pub(crate) mod cluster;
pub(crate) mod confinement;
pub(crate) mod cpu_limit;
pub(crate) mod fences;
pub(crate) mod image_probe;
pub(crate) mod lifecycle;
pub(crate) mod lost_machine;
pub(crate) mod lost_pod_review;
pub(crate) mod lost_zones;
pub(crate) mod masquerade;
pub(crate) mod network;
pub(crate) mod resources;
pub(crate) mod service_traffic;
pub(crate) mod termination;
pub(crate) mod versions;
