//! Runs the user's commands: setup, teardown and custom faults. A command is an argument list, never a shell line.
//!
//! Each command runs in its own process group. The terminal's Ctrl-C does not reach it, and firedrill kills the whole
//! group when the command times out or its caller is dropped. A guarded command also dies with the runner; the
//! journal then reverts what it had started.

use std::fs::File;
use std::io::Read;
use std::os::unix::fs::FileExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use rustix::fs::FallocateFlags;
use rustix::process::{Pid, Signal, kill_process_group};

use crate::LaunchError;
pub use crate::error::CommandError;
use crate::open_files::with_reserve;
use crate::process::{self, Reaper};
use firedrill_text::shell::shell_quote;

/// Timeout of a heal command.
pub const HEAL_LIMIT: Duration = Duration::from_secs(30);

/// How many bytes of a command's output are kept.
pub const TAIL_BYTES: usize = 2_000;

/// The maximum size of the output of a command whose output is its result.
const OUTPUT_MAX: u64 = 1 << 20;

/// How long the rest of an ended command's output may take. A child of the command may keep the pipe open.
const DRAIN_LIMIT: Duration = Duration::from_secs(1);

/// Formats a command for a shell, quoting arguments where necessary.
pub fn quote(argv: &[String]) -> String {
    argv.iter().map(|word| shell_quote(word)).collect::<Vec<_>>().join(" ")
}

/// The environment in which a command runs.
#[derive(Debug, Clone, Default)]
pub struct CommandEnv {
    /// Working directory. `None`: firedrill's own.
    pub folder: Option<PathBuf>,
    /// ID of the run. It is set in the command's environment, so that the drill's cleanup also ends processes that
    /// the command started. `RUN/ID` marks only this command.
    pub run: Option<String>,
    /// The firedrill binary, which starts the command and kills it when firedrill dies for any reason. Unless `run`
    /// is that of the whole run, the processes of an unfinished command end with it. `None`: the command
    /// outlives firedrill.
    pub guard: Option<PathBuf>,
    /// Further environment variables.
    pub variables: Vec<(String, std::ffi::OsString)>,
    /// Gets all output while the command runs. Its result then has none.
    pub sink: Option<Arc<dyn OutputSink>>,
}

/// Takes the output of a running command.
pub trait OutputSink: std::fmt::Debug + Send + Sync {
    /// Takes the next bytes of standard output or standard error. The command waits meanwhile.
    fn write(&self, bytes: &[u8]);
}

/// The end of what a command has written.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Output {
    /// To standard output.
    pub stdout: String,
    /// To standard error.
    pub stderr: String,
}

impl Output {
    /// Takes the ends of standard output and standard error.
    pub fn of(streams: [&[u8]; 2]) -> Output {
        let [stdout, stderr] = streams.map(|bytes| {
            String::from_utf8_lossy(&bytes[bytes.len().saturating_sub(TAIL_BYTES)..]).trim().into()
        });
        Output { stdout, stderr }
    }

    /// Both streams, one after the other.
    pub fn text(&self) -> String {
        format!("{}\n{}", self.stdout, self.stderr).trim().into()
    }
}

/// Runs a command to completion on a blocking thread. Dropping the future kills the command's process group.
pub async fn run(argv: Vec<String>, limit: Duration, env: CommandEnv) -> Result<(), CommandError> {
    run_with_output(argv, limit, env).await.map(drop)
}

/// Like [`run`], and returns the end of the command's output, however long that is.
pub async fn run_with_output(
    argv: Vec<String>,
    limit: Duration,
    env: CommandEnv,
) -> Result<Output, CommandError> {
    run_on_thread(argv, limit, env, u64::MAX).await
}

/// Like [`run`], and returns the end of what the command wrote to standard output. The command may write 1 MiB.
pub async fn output(
    argv: Vec<String>,
    limit: Duration,
    env: CommandEnv,
) -> Result<String, CommandError> {
    Ok(run_on_thread(argv, limit, env, OUTPUT_MAX).await?.stdout)
}

async fn run_on_thread(
    argv: Vec<String>,
    limit: Duration,
    env: CommandEnv,
    output_max: u64,
) -> Result<Output, CommandError> {
    let command = quote(&argv);
    let guard = CancelOnDrop::default();
    let is_cancelled = guard.0.clone();
    let task = tokio::task::spawn_blocking(move || {
        output_blocking(&argv, limit, &env, output_max, &|| is_cancelled.load(Ordering::Relaxed))
    });
    task.await.unwrap_or_else(|e| Err(CommandError::Start { command, cause: LaunchError::Task(e) }))
}

/// Sets its flag when dropped, to tell the blocking thread that the caller is gone.
#[derive(Default)]
struct CancelOnDrop(Arc<AtomicBool>);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Like [`run`], but for callers without an async runtime, such as the watchdog. Kills the command as soon as
/// `is_cancelled` returns true.
pub fn run_blocking(
    argv: &[String],
    limit: Duration,
    env: &CommandEnv,
    is_cancelled: &dyn Fn() -> bool,
) -> Result<(), CommandError> {
    output_blocking(argv, limit, env, u64::MAX, is_cancelled).map(drop)
}

/// Runs a command on this thread, and returns the end of its output. Kills its process group after `limit`, after more
/// than `output_max` bytes of output, or as soon as `is_cancelled` returns true.
fn output_blocking(
    argv: &[String],
    limit: Duration,
    env: &CommandEnv,
    output_max: u64,
    is_cancelled: &dyn Fn() -> bool,
) -> Result<Output, CommandError> {
    let command = quote(argv);
    if is_cancelled() {
        return Err(CommandError::Cancelled { command });
    }
    let start_error = |cause| CommandError::Start { command: command.clone(), cause };
    let system_error = |cause| start_error(LaunchError::System(cause));
    // A file instead of a pipe, because a daemon that the command leaves behind may keep it open forever.
    let file = || with_reserve(unnamed_file).map_err(system_error);
    let output = file()?;
    let errors = file()?;
    let copy =
        |file: &File| with_reserve(|| file.try_clone()).map(Stdio::from).map_err(system_error);
    let mut launcher = build_command(argv, env.guard.as_deref()).map_err(start_error)?;
    launcher.stdin(Stdio::null()).stdout(copy(&output)?).stderr(copy(&errors)?).process_group(0);
    let drained = match &env.sink {
        Some(sink) => Some(pipe_output(&mut launcher, Arc::clone(sink)).map_err(system_error)?),
        None => None,
    };
    let mark = process_mark(env);
    let reaper = start_reaper(env, mark.as_deref()).map_err(system_error)?;
    launcher.envs(env.variables.iter().cloned());
    if let Some(mark) = mark {
        launcher.env(process::RUN, mark);
    }
    if let Some(folder) = &env.folder {
        launcher.current_dir(folder);
    }

    // A guarded child dies with the thread that spawned it, so this thread waits for it.
    let mut child = with_reserve(move || launcher.spawn()).map_err(system_error)?;
    let deadline = Instant::now() + limit;
    let mut pause = Duration::from_millis(1);
    let status = loop {
        let status = child.try_wait();
        if free_all_but_tail(&output) + free_all_but_tail(&errors) > output_max {
            if matches!(status, Ok(None)) {
                kill(&mut child);
            }
            return Err(CommandError::TooMuchOutput { command, limit: output_max });
        }
        match status {
            Ok(Some(status)) => break status,
            Ok(None) if Instant::now() >= deadline => {
                kill(&mut child);
                return Err(CommandError::TimedOut {
                    command,
                    limit,
                    tail: read_tails([output, errors]).text(),
                });
            }
            Ok(None) if is_cancelled() => {
                kill(&mut child);
                return Err(CommandError::Cancelled { command });
            }
            Ok(None) => std::thread::sleep(pause),
            Err(e) => return Err(system_error(e)),
        }
        pause = (pause * 2).min(Duration::from_millis(50));
    };
    if let Some(drained) = drained {
        let _ = drained.recv_timeout(DRAIN_LIMIT);
    }
    if let Some(reaper) = reaper {
        reaper.dismiss();
    }
    if status.success() {
        Ok(read_tails([output, errors]))
    } else {
        Err(CommandError::Failed { command, status, tail: read_tails([output, errors]).text() })
    }
}

/// Returns the mark by which the processes of a command are found. A guarded command outside a run gets a random one.
fn process_mark(env: &CommandEnv) -> Option<String> {
    if env.run.is_none() && env.guard.is_some() {
        return Some(format!("command/{:016x}", rand::random::<u64>()));
    }
    env.run.clone()
}

/// Starts a reaper for the processes of a guarded command, if no other command has its mark.
fn start_reaper(env: &CommandEnv, mark: Option<&str>) -> std::io::Result<Option<Reaper>> {
    let (Some(guard), Some(mark)) = (env.guard.as_deref(), mark) else { return Ok(None) };
    let marks_whole_run = !mark.contains('/');
    if marks_whole_run {
        return Ok(None);
    }
    with_reserve(|| Reaper::start(guard, mark)).map(Some)
}

/// Leads both streams of a command to a sink. The returned channel closes at the end of the output.
fn pipe_output(
    command: &mut Command,
    sink: Arc<dyn OutputSink>,
) -> std::io::Result<mpsc::Receiver<()>> {
    let (mut reader, writer) = with_reserve(std::io::pipe)?;
    command.stdout(writer.try_clone()?).stderr(writer);
    let (sender, drained) = mpsc::channel();
    std::thread::Builder::new().name("command-output".into()).spawn(move || {
        let mut buffer = [0; 8_192];
        while let Ok(length @ 1..) = reader.read(&mut buffer) {
            sink.write(&buffer[..length]);
        }
        drop(sender);
    })?;
    Ok(drained)
}

fn build_command(argv: &[String], guard: Option<&Path>) -> Result<Command, LaunchError> {
    match (argv, guard) {
        ([], _) => Err(LaunchError::EmptyCommand),
        (argv, Some(guard)) => process::guarded(guard, argv),
        ([program, arguments @ ..], None) => {
            let mut command = Command::new(program);
            command.args(arguments);
            Ok(command)
        }
    }
}

fn kill(child: &mut std::process::Child) {
    if let Some(group) = Pid::from_raw(child.id().cast_signed()) {
        let _ = kill_process_group(group, Signal::KILL); // it may have exited already
    }
    let _ = child.wait();
}

fn unnamed_file() -> std::io::Result<File> {
    let flags = rustix::fs::MemfdFlags::CLOEXEC;
    Ok(rustix::fs::memfd_create("firedrill-command", flags)?.into())
}

/// Frees the memory of the output that [`read_tail`] does not read. Returns the length of the file.
fn free_all_but_tail(file: &File) -> u64 {
    let length = file.metadata().map_or(0, |metadata| metadata.len());
    let flags = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
    // This fails if there is nothing to free.
    let _ = rustix::fs::fallocate(file, flags, 0, length.saturating_sub(TAIL_BYTES as u64));
    length
}

/// The end of a file.
fn read_tail(file: File) -> String {
    let mut text = [0; TAIL_BYTES];
    let from = free_all_but_tail(&file).saturating_sub(TAIL_BYTES as u64);
    // If the output cannot be read, nothing is shown.
    let length = file.read_at(&mut text, from).unwrap_or(0);
    String::from_utf8_lossy(&text[..length]).trim().to_string()
}

fn read_tails(files: [File; 2]) -> Output {
    let [stdout, stderr] = files.map(read_tail);
    Output { stdout, stderr }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sh(script: &str, limit_ms: u64) -> Result<(), CommandError> {
        let argv = ["sh", "-c", script].map(String::from);
        run_blocking(&argv, Duration::from_millis(limit_ms), &CommandEnv::default(), &|| false)
    }

    #[test]
    fn failure_reports_exit_code_and_output() {
        sh("true", 5_000).unwrap();
        let error = sh("echo no such tenant >&2; exit 7", 5_000).unwrap_err().to_string();
        assert!(error.contains("exit code 7") && error.contains("no such tenant"), "{error}");
    }

    #[test]
    fn missing_program_is_reported() {
        let argv = ["/no/such/command".to_string()];
        let error = run_blocking(&argv, HEAL_LIMIT, &CommandEnv::default(), &|| false);
        let error = error.unwrap_err().to_string();
        assert!(error.contains("`/no/such/command` could not be started"), "{error}");
    }

    #[test]
    fn timeout_kills_process_group() {
        let started_at = Instant::now();
        let error = sh("sleep 60 & sleep 60", 50).unwrap_err();
        assert!(matches!(error, CommandError::TimedOut { .. }), "{error}");
        assert!(started_at.elapsed() < Duration::from_secs(30));
    }
    #[test]
    fn command_is_quoted_for_shell() {
        let argv = ["sh", "-c", "echo 'a b' > $HOME/x", "", "--to=/etc/x"].map(String::from);
        assert_eq!(quote(&argv), r"sh -c 'echo '\''a b'\'' > $HOME/x' '' --to=/etc/x");
    }

    #[tokio::test]
    async fn dropping_the_future_kills_the_command() {
        let folder = tempfile::tempdir().unwrap();
        let alive = folder.path().join("alive");
        let path = folder.path().display().to_string();
        let script = format!("touch {path}/alive; sleep 0.5; touch {path}/too-late; sleep 60");
        let command =
            run(["sh", "-c", &script].map(String::from).into(), HEAL_LIMIT, CommandEnv::default());
        tokio::select! {
            ended = command => panic!("{ended:?}"),
            () = async {
                while !alive.exists() {
                    tokio::time::sleep(Duration::from_millis(5)).await;
                }
            } => {}
        }
        tokio::time::sleep(Duration::from_millis(800)).await;
        assert!(!folder.path().join("too-late").exists());
    }
}
