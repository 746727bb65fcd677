//! `firedrill guard`: starts a node or a command of the user so that it dies with the runner.

use std::ffi::OsString;

use crate::cli::CliError;
use crate::cli::exit::Exit;

/// Replaces this process with the program. Returns only on failure.
pub fn guard(args: Vec<OsString>) -> Result<Exit, CliError> {
    Err(CliError::failed(firedrill_agent::process::guard(args)))
}
