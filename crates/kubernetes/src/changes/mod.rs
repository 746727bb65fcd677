//! Changes objects that several pods share, Kubernetes nodes and controllers, and marks them for their restore.
//!
//! May use `objects`, `error`, `api` and `discovery`.

pub(crate) mod controller;
pub(crate) mod machines;
pub(crate) mod ownership;
pub(crate) mod release_fields;
pub(crate) mod revisions;
pub(crate) mod setting;
pub(crate) mod shared_change;
