//! Finds the containers that are the nodes, and the services of a project.
//!
//! May use `error`, `api` and `compose`.

pub(crate) mod components;
pub(crate) mod discover;
