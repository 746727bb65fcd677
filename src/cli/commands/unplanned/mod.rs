//! The commands that need no scenario file. Each makes a scenario from its arguments, and so has the safety of a drill.

pub mod inject;
pub mod nodes;
pub mod serve;
mod setup;
mod traffic;
