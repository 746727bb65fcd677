//! The command line: parses arguments, calls the runner, and prints. Only this module accesses the terminal.

pub mod args;
mod commands;
pub mod cron;
mod display;
mod error;
pub mod exit;
mod limits;
mod steering;
pub mod terminal;

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches};

pub use self::args::internal as inner_args;
use self::args::{Cli, Command};
pub use self::commands::check::subprocess as limited;
use self::commands::{
    baseline, check, compare, completions, guard, heal, history, list, new, new_from, notify, plan,
    prune, report, run, schema, store, watchdog,
};
pub use self::display::{live, logs};
pub use self::error::{CliError, UsageError};
use self::exit::Exit;
use firedrill_platform::TargetError;
use firedrill_runner::Runner;
use firedrill_scenario::TargetKind;

/// Runs the program with the process's arguments. Invalid arguments end the process with exit code 2.
pub fn main() -> ExitCode {
    firedrill_host::open_files::raise();
    firedrill_core::secret::remember_environment();
    firedrill_runner::operator::set_commit(env!("FIREDRILL_COMMIT"));
    let command = args::help::with_groups(Cli::command());
    let matches =
        command.get_matches_from(args::program::to_override(std::env::args_os().collect()));
    let cli = Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    let logs = logs::init(cli.verbosity);
    match dispatch(cli, &logs) {
        Ok(exit) => exit.into(),
        Err(error) => {
            error.print();
            error.exit().into()
        }
    }
}

fn dispatch(cli: Cli, logs: &logs::Logs) -> Result<Exit, CliError> {
    match cli.command {
        #[cfg(feature = "kubernetes")]
        Command::Run(args) if args.in_cluster => run::in_cluster::run(&args, cli.verbosity),
        Command::Run(args) if !args.in_cluster => run::run(args, cli.verbosity, logs),
        Command::Explore(args) => commands::explore::explore(&args, cli.verbosity),
        Command::Child(args) => run::child::run(&args, cli.verbosity, logs),
        Command::Inject(args) => commands::unplanned::inject::inject(args, cli.verbosity, logs),
        Command::Nodes(args) => commands::unplanned::nodes::nodes(&args, cli.verbosity, logs),
        Command::Serve(args) => commands::unplanned::serve::serve(args, cli.verbosity, logs),
        Command::Schedule(args) => commands::schedule::schedule(&args),
        Command::Due(args) => Ok(commands::schedule::due(&args, cli.verbosity)),
        Command::Halt(args) => commands::halt::halt(&args),
        Command::Resume(args) => commands::halt::resume(&args),
        Command::Status(args) => commands::halt::status(&args),
        Command::Plan(args) => plan::plan(args),
        Command::Try(args) => commands::tryout::try_out(&args, cli.verbosity),
        Command::Check(args) => {
            check::subprocess::in_child().unwrap_or_else(|| check::check(args, cli.verbosity))
        }
        Command::Explain { code } => commands::explain::explain(code.as_deref()),
        Command::Report(args) => report::report(args),
        Command::History(args) => history::history(args),
        Command::Compare(args) => compare::compare(args),
        Command::Baseline(args) => baseline::baseline(args),
        Command::Prune(args) => prune::prune(args),
        #[cfg(feature = "kubernetes")]
        Command::Fetch(args) => history::cluster::fetch(args),
        Command::Notify(args) => notify::notify(args),
        Command::Heal(args) => heal::heal(args),
        Command::Schema(args) => schema::schema(&args),
        Command::List(args) => list::list(args),
        Command::New(args) if !args.from.is_empty() => new_from::new_from(&args),
        Command::New(args) if new::is_folder(&args.file) => {
            Err(UsageError::Expected("a file; a suite in a folder needs --from").into())
        }
        Command::New(args) if args.api.is_some() => commands::new_api::new_external(&args),
        Command::New(args) => new::new(args),
        #[cfg(feature = "docker")]
        Command::Image(args) => commands::image::image(args),
        #[cfg(not(feature = "docker"))]
        Command::Image(_) => Err(not_built(TargetKind::Docker)),
        #[cfg(feature = "kubernetes")]
        Command::Manifests(args) => commands::manifests::manifests(args),
        Command::Completions(args) => completions::completions(args),
        Command::Store(passed) => store::store(passed.args),
        Command::Guard(passed) => guard::guard(passed.args),
        Command::Reaper { mark } => Ok(guard::reaper(&mark)),
        Command::RemoveLeftovers { file } => watchdog::remove_leftovers(&file),
        Command::Watchdog(passed) => Ok(watchdog::watchdog(passed.args)),
        #[cfg(feature = "agents")]
        Command::OfAgent(command) => commands::agent::run(command),
        #[cfg(feature = "kubernetes")]
        Command::InPod(command) => commands::in_pod::run(command),
        #[cfg(not(feature = "kubernetes"))]
        Command::Manifests(_) | Command::Fetch(_) => Err(not_built(TargetKind::Kubernetes)),
        Command::Run(_) => Err(not_built(TargetKind::Kubernetes)),
    }
}

fn not_built(kind: TargetKind) -> CliError {
    CliError::invalid(TargetError::NotBuilt(kind))
}

fn runner() -> Runner {
    crate::runner(current_binary())
}

/// Path of the running program. If an upgrade has replaced the file, this is `/proc/self/exe`, which the kernel still
/// resolves to the original.
fn current_binary() -> PathBuf {
    let binary = std::env::current_exe().ok().filter(|path| path.exists());
    binary.unwrap_or_else(|| "/proc/self/exe".into())
}

/// Prepends a program name, for a subcommand that parses its own arguments.
fn with_name(name: &str, args: Vec<OsString>) -> Vec<OsString> {
    std::iter::once(OsString::from(name)).chain(args).collect()
}
