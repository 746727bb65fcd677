//! A drill in a process of its own, for `run --jobs` and `explore`: the command that starts it, and its main function.

use std::path::Path;

use super::launch::Launch;
use super::{attempts, signals};
use crate::cli::args::run::{ChildArgs, RunArgs};
use crate::cli::args::steering::PermitArgs;
use crate::cli::args::{Variation, Verbosity};
use crate::cli::exit::Exit;
use crate::cli::logs::Logs;
use crate::cli::{CliError, terminal};
use firedrill_core::runtime::Runtime;
use firedrill_report::RunReport;
use firedrill_runner::consent::Programs;
use firedrill_runner::{Commands, Controller, Overrides, Prepared, not_run};
use firedrill_suite::child;

/// The command that runs a scenario. `variation` must have a seed. The caller may add options of `run`.
pub fn command(
    file: &Path,
    variation: &Variation,
    permit: &PermitArgs,
    out: &Path,
) -> tokio::process::Command {
    let mut command = tokio::process::Command::new(crate::cli::current_binary());
    firedrill_host::open_files::pass_on(command.as_std_mut());
    command.arg("child").arg(as_argument(file)).arg("--out").arg(as_argument(out));
    command.args(variation.arguments()).args(permit.arguments());
    command
}

/// The path in a form that cannot be taken for an option.
fn as_argument(path: &Path) -> std::path::PathBuf {
    let is_option = path.as_os_str().as_encoded_bytes().starts_with(b"-");
    if is_option { Path::new(".").join(path) } else { path.into() }
}

/// Runs one drill, and sends its result to the parent, which has printed the warnings and asked the user.
pub fn run(args: &ChildArgs, verbosity: Verbosity, logs: &Logs) -> Result<Exit, CliError> {
    let (controller, mut commands) = firedrill_runner::channel();
    child::obey_parent(controller.clone());
    let overrides = Overrides { copy: args.copy.clone(), ..args.run.variation.overrides() };
    let prepared = crate::cli::runner().prepare_repetition(
        &args.run.scenarios[0],
        &overrides,
        &Programs::allowed(true),
        overrides.seed.unwrap_or_default(),
    );
    let report = match prepared {
        Ok(mut drill) => {
            if args.trial {
                drill.scenario.notify.clear();
                drill.is_trial = true;
            }
            run_drill(&drill, &args.run, &controller, &mut commands, verbosity, logs)?
        }
        Err(invalid) => RunReport::aborted("", &invalid.file, &invalid.to_string()),
    };
    child::send_result(report, controller.is_stopped());
    Ok(Exit::Pass)
}

fn run_drill(
    drill: &Prepared,
    args: &RunArgs,
    controller: &Controller,
    commands: &mut Commands,
    verbosity: Verbosity,
    logs: &Logs,
) -> Result<RunReport, CliError> {
    let runtime = Runtime::multi_thread()?;
    runtime.block_on(async { signals::forward_to(controller.clone(), false) })?;
    let runner = crate::cli::runner();
    let launch = Launch {
        // A trial locks all nodes.
        takes_any_fault: drill.is_trial,
        ..Launch::of_run(args, &runner, drill, controller, terminal::show(verbosity), logs)
    };
    let subscribers = || vec![child::announce_folder(args.out.clone()), child::announce_start()];
    let result = runtime.block_on(attempts::run(launch, subscribers, args, commands, verbosity));
    Ok(result.unwrap_or_else(|error| not_run(drill, &error.to_string())))
}
