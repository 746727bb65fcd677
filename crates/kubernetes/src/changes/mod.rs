//! Changes Kubernetes nodes, controllers and the images of pods, and marks them for their restore.
//!
//! May use `objects`, `error`, `api` and `discovery`.

pub(crate) mod controller;
pub(crate) mod cpu_limit;
pub(crate) mod images;
pub(crate) mod machines;
pub(crate) mod ownership;
pub(crate) mod release_fields;
pub(crate) mod revisions;
pub(crate) mod setting;
pub(crate) mod shared_change;
