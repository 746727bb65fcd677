//! The processes, commands, files and sockets of the machine on which firedrill runs.
//!
//! | module | content |
//! |---|---|
//! | [`process`] | starts, finds, signals and measures the processes of nodes |
//! | [`command`] | runs the user's commands, and ends them with all their children |
//! | [`mysql`] | ends port checks so that MySQL does not block their address |
//! | [`open_files`] | raises the limit of open files, and keeps a reserve for heals |
//! | [`tree`] | deletes trees of files, without following links or entering mounts |
//! | [`sockets`] | reads the kernel's table of TCP sockets |

pub mod command;
mod error;
pub mod mysql;
pub mod open_files;
pub mod process;
pub mod sockets;
pub mod tree;

pub use error::{LaunchError, ProcessError, StuckState};
