//! The command line. Only this module prints or accesses the terminal. Each subcommand has its own file; `args`
//! defines their arguments.

mod abilities;
mod access;
#[cfg(feature = "agents")]
mod agents;
mod alerts;
pub mod args;
mod assemble;
mod bounded;
mod check;
mod check_args;
#[cfg(feature = "kubernetes")]
mod cluster;
#[cfg(not(feature = "kubernetes"))]
#[path = "without_kubernetes.rs"]
mod cluster;
mod completions;
mod config;
mod confirm;
mod consent;
#[cfg(feature = "docker")]
mod containers;
#[cfg(not(feature = "docker"))]
#[path = "without_docker.rs"]
mod containers;
mod endpoint;
pub mod exit;
mod explained;
mod heal;
mod histories;
#[cfg(feature = "docker")]
mod image;
#[cfg(feature = "kubernetes")]
mod in_cluster;
#[cfg(feature = "kubernetes")]
mod in_pod;
mod inner;
pub mod inner_args;
mod inputs;
mod judged;
pub mod limited;
mod lines;
mod list;
pub mod live;
pub mod logs;
#[cfg(feature = "kubernetes")]
mod manifests;
mod new;
mod notify;
mod outbox;
mod output;
mod places;
mod plan;
mod prepared;
mod probes;
mod programs;
#[cfg(feature = "kubernetes")]
mod reached;
mod refusal;
mod requirements;
mod run;
mod schema;
mod secrets;
mod shown;
mod signals;
pub mod terminal;
mod traffic;
mod view;
mod watchdog;

use std::process::ExitCode;

use clap::Parser;

use self::args::{Cli, Command};
#[cfg(not(feature = "kubernetes"))]
use self::cluster::{drill_within, manifests};
use self::exit::Exit;
use self::logs::Logs;
#[cfg(feature = "kubernetes")]
use self::{in_cluster::run as drill_within, manifests::manifests};

use firedrill_core::runtime::StartError;

/// Why a subcommand failed. Determines the exit code.
#[derive(Debug, thiserror::Error)]
pub enum CliError {
    /// The user's input is invalid.
    #[error("{0}")]
    Invalid(String),
    /// The environment caused the failure.
    #[error("{0}")]
    Failed(String),
    /// A file cannot be written.
    #[error("cannot write {path}: {source}")]
    Write {
        /// The file.
        path: String,
        /// The system's error message.
        source: std::io::Error,
    },
    /// Standard output cannot be written.
    #[error(transparent)]
    Output(#[from] terminal::OutputError),
    /// A report cannot be rendered.
    #[error(transparent)]
    Report(#[from] firedrill_report::ReportError),
}

impl From<StartError> for CliError {
    fn from(error: StartError) -> CliError {
        CliError::Failed(error.to_string())
    }
}

impl CliError {
    fn write(path: &std::path::Path, source: std::io::Error) -> CliError {
        CliError::Write { path: path.display().to_string(), source }
    }
    fn exit(&self) -> Exit {
        match self {
            CliError::Invalid(_) => Exit::Invalid,
            _ => Exit::Inconclusive,
        }
    }
}

/// Runs the program with the process's arguments. Invalid arguments end the process with exit code 2.
pub fn main() -> ExitCode {
    let cli = Cli::parse();
    let logs = logs::init(cli.verbosity);
    match dispatch(cli, &logs) {
        Ok(exit) => exit.into(),
        Err(error) => {
            tell(&error);
            error.exit().into()
        }
    }
}

fn tell(error: &CliError) {
    let style = anstyle::AnsiColor::Red.on_default().bold();
    let said = firedrill_report::plain(&error.to_string());
    terminal::say(&format!("{style}error{style:#}: {said}"));
}

/// Prints the error, if any, and returns the worse of the two outcomes.
fn worst(exit: Exit, error: Option<CliError>) -> Exit {
    let Some(error) = error else { return exit };
    tell(&error);
    Exit::merge([exit, error.exit()])
}

fn dispatch(cli: Cli, logs: &Logs) -> Result<Exit, CliError> {
    match cli.command {
        Command::Run(args) if args.in_cluster => drill_within(&args, cli.verbosity),
        Command::Run(args) => run::run(args, cli.verbosity, logs),
        Command::Plan(args) => plan::plan(args),
        Command::Check(args) => {
            limited::in_child().unwrap_or_else(|| check::check(args, cli.verbosity))
        }
        Command::Heal(args) => heal::heal(args),
        Command::Schema(args) => schema::schema(&args),
        Command::List(args) => list::list(args),
        Command::New(args) => new::new(args),
        Command::Image(args) => containers::image(args),
        Command::Manifests(args) => manifests(args),
        Command::Completions(args) => completions::completions(args),
        Command::Store(passed) => inner::store(passed.args),
        Command::Guard(passed) => inner::guard(passed.args),
        Command::Watchdog(passed) => watchdog::watchdog(passed.args),
        #[cfg(feature = "agents")]
        Command::OfAgent(command) => agents::run(command),
        #[cfg(feature = "kubernetes")]
        Command::InPod(command) => in_pod::run(command),
    }
}

/// Path of the running program. If an upgrade has replaced the file, this is `/proc/self/exe`, which the kernel still
/// resolves to the original.
fn own_binary() -> std::path::PathBuf {
    let binary = std::env::current_exe().ok().filter(|path| path.exists());
    binary.unwrap_or_else(|| "/proc/self/exe".into())
}
