//! `firedrill serve`: a drill without a plan, whose faults come from the API, optionally while a command runs.

use std::ffi::OsString;
use std::os::unix::process::ExitStatusExt;
use std::time::Duration;

use rustix::process::{Pid, Signal};
use tokio::process::Command;

use super::setup::{self, Drill};
use crate::cli::args::Verbosity;
use crate::cli::args::steering::ServeArgs;
use crate::cli::display::logs::Logs;
use crate::cli::exit::Exit;
use crate::cli::steering::{Server, Session};
use crate::cli::terminal::Show;
use crate::cli::{CliError, UsageError, terminal};
use firedrill_host::process::{Reaper, Roster};
use firedrill_record::history::action::ActionKind;
use firedrill_record::inventory::NodeId;

/// How long the command may take to end after SIGTERM.
const STOP_LIMIT: Duration = Duration::from_secs(10);

pub fn serve(args: ServeArgs, verbosity: Verbosity, logs: &Logs) -> Result<Exit, CliError> {
    let has_command = !args.command.is_empty();
    let drill = Drill {
        args: &args.drill,
        until: Some(if has_command { "the command ends" } else { "Ctrl-C" }),
        ends_by_signal: !has_command,
        listen: Some(&args.listen),
        prints_token: !has_command,
        // The terminal belongs to the command.
        show: if verbosity.quiet || has_command && verbosity.verbose == 0 {
            Show::Nothing
        } else {
            Show::Lines
        },
        verbosity,
        logs,
    };
    let companion = async |session: &Session, server: Option<&Server>| {
        let ((program, arguments), server) = args.command.split_first().zip(server)?;
        session.wait_for(|state| state.load_start.is_some()).await.then_some(())?;
        let code = run_command(program, arguments, session, server).await;
        session.record_expired_faults().await;
        let _ = session.act(ActionKind::Finish, "firedrill").await;
        code.transpose()
    };
    let ended = drill.run(setup::scenario("serve", &args.drill.nodes, None), vec![], companion)?;
    let Some((report, code)) = ended else { return Ok(Exit::Invalid) };
    terminal::say(setup::result(&report, verbosity).trim_end());
    match (setup::exit(&report), code) {
        (Exit::NotRestored, _) => Ok(Exit::NotRestored),
        (_, Some(Err(error))) => Err(error),
        (_, Some(Ok(code))) if code != 0 => std::process::exit(code),
        (exit, _) => Ok(exit),
    }
}

/// Returns the exit code as a shell does. `None`: the drill was aborted, so the command was stopped.
async fn run_command(
    program: &OsString,
    arguments: &[OsString],
    session: &Session,
    server: &Server,
) -> Result<Option<i32>, CliError> {
    let cannot =
        |source| UsageError::CannotRun { program: program.to_string_lossy().into(), source };
    let binary = crate::cli::current_binary();
    let name = program.to_string_lossy();
    let guarded = firedrill_host::process::guarded_in_terminal(&binary, &name);
    let mut command =
        Command::from(guarded.map_err(|e| cannot(std::io::Error::other(e.to_string())))?);
    // It kills the command's processes when it is dropped, or when firedrill dies.
    let mark = format!("serve/{:016x}", rand::random::<u64>());
    let _reaper = Reaper::start(&binary, &mark).map_err(cannot)?;
    command
        .args(arguments)
        .envs(session.addresses())
        .env(firedrill_host::process::RUN, &mark)
        .env("FIREDRILL_URL", server.url())
        .env("FIREDRILL_TOKEN", server.control_token());
    let mut child = command.kill_on_drop(true).spawn().map_err(cannot)?;
    tokio::select! {
        biased;
        status = child.wait() => return Ok(Some(status.map_err(cannot).map(exit_code)?)),
        is_aborting = session.wait_for(|state| state.is_aborting) => {
            // If a person has finished the drill, the command still decides the result.
            if !is_aborting {
                return Ok(Some(child.wait().await.map_err(cannot).map(exit_code)?));
            }
        }
    }
    if let Some(pid) = child.id().and_then(|id| Pid::from_raw(id as i32)) {
        // It shares the terminal's process group, so its children are found one by one.
        let node = NodeId::new("command");
        let roster = Roster::new(server.control_token(), std::slice::from_ref(&node));
        roster.add(pid, &node);
        roster.members_of(&node).iter().for_each(|member| member.signal(Signal::TERM));
        terminal::say("the drill has ended early, so its command is stopped");
    }
    let _ = tokio::time::timeout(STOP_LIMIT, child.wait()).await;
    Ok(None)
}

fn exit_code(status: std::process::ExitStatus) -> i32 {
    status.code().unwrap_or(128 + status.signal().unwrap_or_default())
}
