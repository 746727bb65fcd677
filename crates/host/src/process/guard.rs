//! The guard: the first program in each node process and user command. It ties its own life to that of the runner,
//! and then executes the command. It also leaves the runner's session, so that Ctrl-C in a terminal does not reach
//! it, unless it already has a process group of its own.
//!
//! The death signal arrives when the *thread* that started the guard ends (prctl(2)). Start guards from a thread that
//! lives as long as the run; see [`super::Spawner`]. The node's children do not inherit the signal. The runner kills
//! them with the node; if the runner is dead, the watchdog does so with [`super::reap`]. A command that changes its
//! user (`sudo`) loses the signal.
//!
//! The guard also marks each process that has a run ID in its environment, in a way that the process cannot undo
//! (`mark`). Setup and teardown commands have IDs of their own: the daemons that they start belong to the user.

use std::ffi::OsString;
use std::io;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use rustix::process::{Signal, getppid, set_parent_process_death_signal, setsid};

use super::{GENERATOR_TOKEN, NODE, RUN, RUNNER, mark};
use crate::{LaunchError, open_files};

/// The variable that makes the guard stay in the runner's session.
const KEEPS_TERMINAL: &str = "FIREDRILL_GUARD_KEEPS_TERMINAL";

/// Returns a command that runs `argv` under the guard. `binary` is the firedrill executable. Reports an invalid
/// program name before it starts a guard.
pub fn guarded(binary: &Path, argv: &[String]) -> Result<Command, LaunchError> {
    find_program(argv.first().map(String::as_str).unwrap_or_default())?;
    let mut command = Command::new(binary);
    command.args(["guard", "--"]).args(argv).env(RUNNER, std::process::id().to_string());
    open_files::pass_on(command.env_remove(GENERATOR_TOKEN));
    Ok(command)
}

/// Like [`guarded`], for a program that keeps the runner's terminal.
pub fn guarded_in_terminal(binary: &Path, program: &str) -> Result<Command, LaunchError> {
    let mut command = guarded(binary, &[program.into()])?;
    command.env(KEEPS_TERMINAL, "1");
    Ok(command)
}

/// Checks the program before a guard is started for it.
fn find_program(program: &str) -> Result<(), LaunchError> {
    if program.is_empty() {
        return Err(LaunchError::EmptyProgram);
    }
    if program.contains('/') {
        return if Path::new(program).is_file() { Ok(()) } else { Err(LaunchError::NoSuchFile) };
    }
    which::which(program).map(drop).map_err(|_| LaunchError::NotInPath)
}

/// Executes `args` (program and arguments, without a leading `--`) under the guard. Returns only on an error.
pub fn guard(args: Vec<OsString>) -> io::Error {
    match prepare() {
        Ok(()) => (),
        Err(cause) => return cause,
    }
    let Some((program, rest)) = args.split_first() else {
        return io::Error::new(io::ErrorKind::InvalidInput, "no command to run");
    };
    open_files::restore();
    let mut command = Command::new(program);
    for name in [RUNNER, KEEPS_TERMINAL, open_files::USER_LIMIT_VARIABLE] {
        command.env_remove(name);
    }
    let cause = command.args(rest).exec();
    io::Error::new(cause.kind(), format!("cannot run `{}`: {cause}", program.to_string_lossy()))
}

fn prepare() -> io::Result<()> {
    set_parent_process_death_signal(Some(Signal::KILL))?;
    // The runner may have died before the call above; then the signal never arrives.
    let parent = getppid().map_or(0, |pid| pid.as_raw_nonzero().get());
    let runner = std::env::var(RUNNER).ok().and_then(|pid| pid.parse::<i32>().ok());
    match runner {
        Some(runner) if runner == parent => (),
        Some(runner) => {
            return Err(io::Error::other(format!("the runner, process {runner}, is gone")));
        }
        None => {
            return Err(io::Error::new(
                io::ErrorKind::InvalidInput,
                format!("{RUNNER} is not set: this command is only for firedrill's own use"),
            ));
        }
    }
    // A process group leader cannot start a session. It does not need one, because Ctrl-C signals process groups.
    if std::env::var_os(KEEPS_TERMINAL).is_none() {
        let _ = setsid();
    }
    if let Ok(run) = std::env::var(RUN) {
        // If the mark cannot be set, the environment still identifies the process.
        let _ = mark::set(&run, &std::env::var(NODE).unwrap_or_default());
    }
    Ok(())
}
