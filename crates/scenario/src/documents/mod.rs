//! The documents other than a whole scenario: the configuration file, an outline, a request, and the schemas.
//!
//! May use `error`, `values`, `yaml`, `workload`, `fault`, `source` and `sections`.

pub(crate) mod config;
pub(crate) mod outline;
mod partial_schema;
pub(crate) mod request;
pub(crate) mod schema;
