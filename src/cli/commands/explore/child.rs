//! A trial as a process of its own, so that it has its own log, and its checks delay no other trial.
//!
//! The parent writes one byte to ask for a stop, and a second one for a stop without waiting. The end of the input also
//! stops the trial, so none outlives its search.

use std::io::{Read, Write};
use std::path::Path;
use std::process::Stdio;

use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

use super::error::Stop;
use crate::cli::args::RunArgs;
use crate::cli::args::explore::ExploreArgs;
use crate::cli::commands::run::launch::Launch;
use crate::cli::commands::run::signals;
use crate::cli::exit::Exit;
use crate::cli::logs::Logs;
use crate::cli::{CliError, terminal};
use firedrill_core::runtime::Runtime;
use firedrill_report::RunReport;
use firedrill_runner::consent::Programs;
use firedrill_runner::{Command, Commands, Event, EventKind};

/// The output of the child.
#[derive(Serialize, Deserialize)]
pub struct Answer {
    pub report: RunReport,
    /// Whether a signal, the stop switch or the end of a window has ended the run.
    pub is_stopped: bool,
}

/// What the child prints on a line of its own when its nodes have started.
const STARTED: &str = "started";

/// The command that runs a trial with these further overrides.
pub fn command(
    args: &ExploreArgs,
    set: &[(String, String)],
    seed: u64,
    out: &Path,
) -> tokio::process::Command {
    let ExploreArgs { variation, permit, .. } = args;
    let mut command = tokio::process::Command::new(crate::cli::current_binary());
    firedrill_agent::open_files::pass_on(command.as_std_mut());
    command
        .args(["trial", "--quiet", "--seed", &seed.to_string(), "--out"])
        .arg(Path::new(".").join(out));
    command
        .args(variation.set.iter().chain(set).map(|(path, value)| format!("--set={path}={value}")));
    command.args(variation.target.map(|kind| format!("--target={}", kind.name())));
    command.args(variation.config.iter().flat_map(|file| [Path::new("--config"), file]));
    command.args(permit.arguments());
    command.arg("--").args(&args.scenario);
    // In its own group, so that Ctrl-C reaches it only once.
    command.process_group(0).stdin(Stdio::piped()).stdout(Stdio::piped());
    command
}

/// Runs the command to its end, and passes the commands to stop on. Drops `starting` when the nodes have started.
pub async fn supervise<T>(
    mut command: tokio::process::Command,
    commands: &Commands,
    starting: T,
) -> Result<Answer, Stop> {
    let mut child = command.spawn().map_err(|error| Stop::NoResult(error.to_string()))?;
    let input = child.stdin.take();
    let output = child.stdout.take();
    let mut starting = Some(starting);
    let forward = async {
        let mut input = input?;
        commands.stopped().await;
        let _ = input.write_u8(b'\n').await;
        commands.stopped_now().await;
        let _ = input.write_u8(b'\n').await;
        std::future::pending().await
    };
    let read = async {
        let mut lines = BufReader::new(output?).lines();
        loop {
            match lines.next_line().await.ok()??.as_str() {
                STARTED => drop(starting.take()),
                line => return serde_json::from_str(line).ok(),
            }
        }
    };
    let answer: Option<Answer> = tokio::select! {
        answer = read => answer,
        none = forward => none,
    };
    let status =
        child.wait().await.map_or_else(|error| error.to_string(), |status| status.to_string());
    answer.ok_or(Stop::NoResult(status))
}

/// The child: runs a drill as `run` does, except that it notifies no receiver, and locks all nodes.
pub fn run(args: &RunArgs, logs: &Logs) -> Result<Exit, CliError> {
    let (controller, mut commands) = firedrill_runner::channel();
    let stopper = controller.clone();
    std::thread::spawn(move || {
        let has_byte = || std::io::stdin().read_exact(&mut [0]).is_ok();
        has_byte();
        stopper.send(Command::Stop);
        has_byte().then(|| stopper.send(Command::StopNow))
    });
    let runner = crate::cli::runner();
    let report = match runner.prepare(
        &args.scenarios[0],
        &args.variation.overrides(),
        &Programs::allowed(true),
    ) {
        Err(invalid) => RunReport::aborted("", &invalid.file, &invalid.to_string()),
        Ok(mut drill) => {
            drill.scenario.notify.clear();
            drill.is_trial = true;
            let launch = Launch {
                runner: &runner,
                drill: &drill,
                controller: &controller,
                out: &args.out,
                permit: &args.permit,
                metrics: None,
                notes: vec![],
                ui: None,
                prints_token: false,
                is_open_ended: false,
                takes_any_fault: true,
                generators: None,
                is_strict: false,
                agents_for: Default::default(),
                show: terminal::Show::Nothing,
                logs,
            };
            let announce = |event: &Event| {
                if matches!(event.kind, EventKind::NodesReady(_)) {
                    print_line(STARTED);
                }
            };
            let runtime = Runtime::multi_thread()?;
            runtime.block_on(async { signals::forward_to(controller.clone(), false) })?;
            runtime
                .block_on(launch.run(&mut commands, vec![Box::new(announce)], async |_, _| ()))?
                .0
        }
    };
    let answer = Answer { report: report.scrubbed(), is_stopped: controller.is_stopped() };
    print_line(&serde_json::to_string(&answer).map_err(CliError::failed)?);
    Ok(Exit::Pass)
}

/// Without redaction, which could break the JSON. An error means that the parent is gone.
fn print_line(line: &str) {
    let _ = writeln!(std::io::stdout(), "{line}");
}
