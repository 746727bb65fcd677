//! Runs firedrill in a terminal, and types answers.

use std::io::Write;
use std::process::{Command, Stdio};

use super::{Home, RunningProcess};

/// Starts firedrill in a new terminal. `stderr` returns the terminal's contents.
pub fn in_terminal(home: &Home, arguments: &str) -> RunningProcess {
    let plain = home.command(arguments);
    let mut command = Command::new("sh");
    // `script` creates the terminal and forwards its own input to it.
    command.args(["-c", "exec script --quiet --return --command \"$0\" /dev/null >&2"]);
    command.arg(format!("{} {arguments}", plain.get_program().display()));
    for (name, value) in plain.get_envs() {
        match value {
            Some(value) => command.env(name, value),
            None => command.env_remove(name),
        };
    }
    // The live view would ask for the cursor position, which nothing in this terminal answers.
    command.env("TERM", "dumb").current_dir(home.path(".")).stdin(Stdio::piped());
    home.start_command(command)
}

pub fn answer(process: &mut RunningProcess, text: &str) {
    process.child.stdin.as_mut().unwrap().write_all(text.as_bytes()).unwrap();
}
