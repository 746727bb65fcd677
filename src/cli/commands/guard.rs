//! `firedrill guard` and `reaper`: make a node or a command of the user die with the runner.

use std::ffi::OsString;

use crate::cli::CliError;
use crate::cli::exit::Exit;

/// Replaces this process with the program. Returns only on failure.
pub fn guard(args: Vec<OsString>) -> Result<Exit, CliError> {
    Err(CliError::failed(firedrill_host::process::guard(args)))
}

/// Kills the processes with this mark when the input ends.
pub fn reaper(mark: &str) -> Exit {
    firedrill_host::process::reap_at_end_of_input(mark);
    Exit::Pass
}
