//! Runs checks in a child process if the address space is limited (`ulimit -v`). An allocation that exceeds the limit
//! aborts a process immediately, so that only the parent can report it.

use std::os::unix::process::ExitStatusExt;
use std::panic;
use std::process::{self, Command};

use rustix::process::{Resource, getrlimit};

use crate::cli::CliError;
use crate::cli::exit::Exit;
use firedrill_text::quantity::Bytes;

/// The environment variable that marks the child.
const CHILD: &str = "FIREDRILL_LIMITED";
/// The signal that `abort` raises.
const SIGABRT: i32 = 6;

/// How a panic names the error of a thread that could not start (EAGAIN). In the child, this means that there is no
/// memory for its stack.
const NO_THREAD: &str = "WouldBlock";

/// Makes a missing thread abort the process, as a failed allocation does.
fn abort_without_threads() {
    let default_hook = panic::take_hook();
    panic::set_hook(Box::new(move |info| {
        if info.to_string().contains(NO_THREAD) { process::abort() } else { default_hook(info) }
    }));
}

/// Runs this command line again in a child if the address space is limited. `None`: there is no limit, or this
/// process is the child.
pub fn in_child() -> Option<Result<Exit, CliError>> {
    let limit = getrlimit(Resource::As).current?;
    if std::env::var_os(CHILD).is_some() {
        abort_without_threads();
        return None;
    }
    let child = Command::new(crate::cli::current_binary())
        .args(std::env::args_os().skip(1))
        .env(CHILD, "1")
        .env("RUST_BACKTRACE", "0")
        .status();
    Some(match child {
        Ok(status) => match status.code().and_then(|code| u8::try_from(code).ok()) {
            Some(code) => Ok(Exit::of_code(code).unwrap_or(Exit::Inconclusive)),
            None if status.signal() == Some(SIGABRT) => {
                Err(CliError::OutOfMemory(Bytes::of(limit)))
            }
            None => Err(CliError::ChecksEnded(status)),
        },
        Err(e) => Err(CliError::of("cannot start the process that runs the checks", e)),
    })
}
