//! The nodes during a drill: their current pods, and the pods that controllers add.
//!
//! May use `objects`, `permissions`, `error`, `api` and `discovery`.

pub(crate) mod added_pods;
pub(crate) mod autoscalers;
pub(crate) mod context;
pub(crate) mod execute;
pub(crate) mod group_sizes;
pub(crate) mod held_pod;
pub(crate) mod member;
pub(crate) mod member_zone;
pub(crate) mod pod_counts;
pub(crate) mod surge_pods;
