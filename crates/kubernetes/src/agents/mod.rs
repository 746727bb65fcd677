//! Starts agents in pods, and finds out what the cluster lets them do.
//!
//! May use `objects`, `permissions`, `error`, `api` and `nodes`.

pub(crate) mod admission;
pub(crate) mod agent;
pub(crate) mod blockers;
pub(crate) mod capabilities;
pub(crate) mod mesh;
pub(crate) mod pod_agents;
pub(crate) mod pod_resources;
pub(crate) mod retries;
pub(crate) mod shaping_probe;
