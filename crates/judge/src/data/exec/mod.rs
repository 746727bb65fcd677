//! Runs a user's program as a check. The program reads the lines of the history from standard input and writes one
//! JSON object to standard output. No other check has side effects.
//!
//! If the program cannot start, fails, returns an invalid answer or times out, the result is inconclusive and shows
//! the end of its standard error. The program runs in its own process group, which is killed at the timeout and
//! reaped, so that no process is left.

mod text;

use std::io::{Read, Write};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process_group, waitid};
use serde::Deserialize;

use crate::{Check, Code, Finding, Verdict, spec};
use firedrill_record::history::{Record, file};
use firedrill_text::quantity::Span;

/// Runs the configured program on the history.
#[derive(Debug)]
pub struct Exec(pub spec::Exec);

/// The maximum length of an answer, in bytes.
const MAX_ANSWER_BYTES: u64 = 1 << 20;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Answer {
    verdict: Verdict,
    summary: String,
    #[serde(default)]
    evidence: Vec<String>,
    #[serde(default)]
    figures: std::collections::BTreeMap<String, f64>,
}

impl Check for Exec {
    fn name(&self) -> &'static str {
        "exec"
    }

    fn check(&self, record: &Record) -> Finding {
        match self.run(record) {
            Ok(answer) => {
                let code = match answer.verdict {
                    Verdict::Pass => Code::Ok,
                    _ => Code::Other,
                };
                Finding {
                    verdict: answer.verdict,
                    evidence: answer.evidence,
                    figures: answer.figures,
                    ..Finding::new(code, answer.summary)
                }
            }
            Err(failure) => {
                let program = self.0.command.first().map_or("", String::as_str);
                Finding::new(Code::CheckProgramFailed, text::failed(program, &failure.cause))
                    .with_evidence(text::stderr_tail(&failure.stderr))
            }
        }
    }
}

/// A program that gave no verdict.
struct ProgramFailure {
    cause: FailureCause,
    /// What it wrote to its standard error.
    stderr: String,
}

/// Why a program gave no verdict.
enum FailureCause {
    /// The check has no command.
    NoCommand,
    /// It cannot be started.
    NotStarted(std::io::Error),
    /// The kernel does not return its status.
    NoStatus(std::io::Error),
    /// It did not exit within this time and was killed.
    TimedOut(Span),
    /// It exited with a status other than 0, or a signal ended it.
    Ended(ExitStatus),
    /// Its output is not an answer.
    Invalid(serde_json::Error),
}

impl Exec {
    fn run(&self, record: &Record) -> Result<Answer, ProgramFailure> {
        let without_stderr = |cause| ProgramFailure { cause, stderr: String::new() };
        let Some((program, arguments)) = self.0.command.split_first() else {
            return Err(without_stderr(FailureCause::NoCommand));
        };
        let mut child = Command::new(program)
            .args(arguments)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .process_group(0)
            .spawn()
            .map_err(|e| without_stderr(FailureCause::NotStarted(e)))?;
        let stdout = child.stdout.take().map(collect);
        let stderr = child.stderr.take().map(collect);
        let stdin = child.stdin.take();
        let deadline = Instant::now() + self.0.timeout.0;
        let status = std::thread::scope(|scope| {
            scope.spawn(move || {
                // A program may close its input before it has read everything.
                if let Some(mut stdin) = stdin {
                    let _ = file::write_lines(record, &mut stdin).and_then(|()| stdin.flush());
                }
            });
            wait(&mut child, deadline)
        });
        let output = |r: Option<Receiver<String>>| {
            r.and_then(|r| r.recv_timeout(Duration::from_secs(2)).ok()).unwrap_or_default()
        };
        let stdout = output(stdout);
        let stderr = output(stderr);
        let answer = match status {
            Ok(None) => Err(FailureCause::TimedOut(self.0.timeout)),
            Err(e) => Err(FailureCause::NoStatus(e)),
            Ok(Some(status)) if !status.success() => Err(FailureCause::Ended(status)),
            Ok(Some(_)) => serde_json::from_str(stdout.trim()).map_err(FailureCause::Invalid),
        };
        answer.map_err(|cause| ProgramFailure { cause, stderr })
    }
}

fn collect(mut pipe: impl Read + Send + 'static) -> Receiver<String> {
    let (sender, receiver) = channel();
    std::thread::spawn(move || {
        let mut bytes = vec![];
        let _ = pipe.by_ref().take(MAX_ANSWER_BYTES).read_to_end(&mut bytes);
        let _ = sender.send(String::from_utf8_lossy(&bytes).into_owned());
        let _ = std::io::copy(&mut pipe, &mut std::io::sink());
    });
    receiver
}

/// Waits until the child exits and returns its status, or `None` if the deadline passes first. Kills the process
/// group before it reaps the child, because the kernel could otherwise reuse the process ID.
fn wait(child: &mut Child, deadline: Instant) -> std::io::Result<Option<ExitStatus>> {
    let has_exited = loop {
        if has_ended(child)? {
            break true;
        }
        if Instant::now() >= deadline {
            break false;
        }
        std::thread::sleep(Duration::from_millis(5));
    };
    if let Some(group) = pid(child) {
        let _ = kill_process_group(group, Signal::KILL);
    }
    child.wait().map(|status| has_exited.then_some(status))
}

fn pid(child: &Child) -> Option<Pid> {
    i32::try_from(child.id()).ok().and_then(Pid::from_raw)
}

/// Whether the child has exited. Does not reap it.
fn has_ended(child: &Child) -> std::io::Result<bool> {
    let Some(pid) = pid(child) else { return Ok(true) };
    let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
    Ok(waitid(WaitId::Pid(pid), options)?.is_some())
}
