//! `firedrill completions`: prints shell completions.

use clap::CommandFactory;

use crate::cli::args::{Cli, CompletionsArgs};
use crate::cli::exit::Exit;
use crate::cli::{CliError, terminal};

pub fn completions(args: CompletionsArgs) -> Result<Exit, CliError> {
    let mut script = vec![];
    clap_complete::generate(args.shell, &mut Cli::command(), "firedrill", &mut script);
    terminal::data(&String::from_utf8_lossy(&script))?;
    Ok(Exit::Pass)
}
