//! The reaper: a process that kills the processes of one command if the runner dies before the command has ended.
//!
//! It is for commands whose processes are no part of the run, such as `heal`, which may start a service. The reaper
//! reads a pipe from the runner, so it needs neither the journal nor the watchdog.

use std::io::{self, Read};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use super::reap;

/// How long the processes may take to end.
const TIME_LIMIT: Duration = Duration::from_secs(5);

/// A running reaper. Dropping it kills the marked processes.
#[derive(Debug)]
pub struct Reaper(Child);

impl Reaper {
    /// Starts a reaper for the processes with this mark. `binary` is the firedrill executable.
    pub fn start(binary: &Path, mark: &str) -> io::Result<Reaper> {
        let mut command = Command::new(binary);
        command.args(["reaper", "--", mark]).process_group(0);
        command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        command.spawn().map(Reaper)
    }

    /// Ends the reaper, and leaves the marked processes running.
    pub fn dismiss(mut self) {
        let _ = self.0.kill();
    }
}

impl Drop for Reaper {
    fn drop(&mut self) {
        let _ = self.0.wait(); // closes the pipe first
    }
}

/// The work of the reaper's process.
pub fn reap_at_end_of_input(mark: &str) {
    let _ = io::stdin().read_to_end(&mut vec![]);
    reap(mark, TIME_LIMIT);
}
