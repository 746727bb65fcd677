//! The target of a running drill: starts its parts, proves conditions, and records the evidence.
//!
//! May use `objects`, `permissions`, `error`, `api`, `discovery`, `changes`, `nodes`, `agents`, `cleanup`, `clients`,
//! `faults` and `relays`.

pub(crate) mod detection_times;
pub(crate) mod event_objects;
pub(crate) mod events;
#[cfg(test)]
pub(crate) mod fake;
pub(crate) mod logs;
pub(crate) mod placements;
pub(crate) mod pod_watch;
pub(crate) mod prove;
pub(crate) mod running_target;
pub(crate) mod spared;
pub(crate) mod target;
