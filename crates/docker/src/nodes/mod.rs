//! The nodes during a drill: their current containers, their data and logs, and the containers that are added.
//!
//! May use `error`, `api`, `agents`, `compose`, `discovery`, `cleanup` and `clients`.

pub(crate) mod added;
pub(crate) mod bypass;
pub(crate) mod container_files;
pub(crate) mod crash_loop;
mod endpoints;
pub(crate) mod events;
pub(crate) mod execute;
pub(crate) mod logs;
pub(crate) mod member;
pub(crate) mod ready;
pub(crate) mod replacement;
pub(crate) mod running;
pub(crate) mod scaling;
pub(crate) mod starvation;
pub(crate) mod storage;
pub(crate) mod taken_addresses;
