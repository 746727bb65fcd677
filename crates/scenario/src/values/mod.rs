//! The values that several sections share, each with its syntax and its limits.
//!
//! May use `error`.

pub(crate) mod address;
pub(crate) mod argv;
pub(crate) mod bounds;
pub(crate) mod braces;
pub(crate) mod host;
pub(crate) mod json;
pub mod name;
pub(crate) mod node_references;
pub(crate) mod placeholders;
pub(crate) mod status;
pub(crate) mod tls;
