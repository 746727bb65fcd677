//! The connection to the engine, and facts about its host.
//!
//! May use `error`.

pub(crate) mod engine;
pub(crate) mod engine_info;
pub(crate) mod host;
pub(crate) mod mentions;
#[cfg(test)]
pub(crate) mod mock;
pub(crate) mod ssh;
pub(crate) mod subnet;
pub(crate) mod used_resources;

/// The name prefix of Compose projects that firedrill creates.
pub const PROJECT_PREFIX: &str = "firedrill-";
