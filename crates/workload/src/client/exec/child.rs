//! A child process of the `exec` client. It reads one request per line, and writes one answer per line.
//!
//! Invariant: dropping this value kills the child and its process group. The child's environment has the run's ID
//! (`FIREDRILL_RUN`), so that the watchdog finds processes that a killed runner left behind.

use std::collections::BTreeMap;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use rustix::io::ioctl_fionread;
use rustix::process::{
    Pid, Signal, WaitId, WaitIdOptions, WaitIdStatus, kill_process_group, waitid,
};
use tokio::io::AsyncWriteExt;
use tokio::process::{Child as Process, ChildStderr, ChildStdin, ChildStdout, Command};
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tokio_util::codec::{FramedRead, LinesCodec};

use super::protocol::{Request, Response};
use crate::error::ExecError;
use firedrill_core::address_book::AddressBook;
use firedrill_core::secret::Secret;
use firedrill_core::{runtime, transcript};
use firedrill_text::shorten;

/// The maximum length of an answer, in bytes.
const MAX_LINE_LENGTH: usize = 64 << 20;

/// How much longer the first answer may take, because the program may prepare itself after it has read the greeting.
const STARTUP_ALLOWANCE: Duration = Duration::from_secs(5);

/// The delay between two checks whether the program has started.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// How long a process outside the child's group may keep its standard error open.
const STDERR_TIMEOUT: Duration = Duration::from_secs(1);

/// How many lines of a child's standard error the transcript shows.
const SHOWN_LINES: usize = 40;

/// Why a request has no response.
#[derive(Debug)]
pub(super) struct NoResponse {
    pub(super) error: ExecError,
    /// Whether the child may have read the request.
    pub(super) was_sent: bool,
}

/// The nodes' addresses. The child receives them in its greeting, and again with the next request after a change.
#[derive(Debug)]
pub(super) struct AddressUpdates {
    pub(super) book: AddressBook,
    /// The edition of the address book that the child received last.
    pub(super) sent_edition: u64,
}

impl AddressUpdates {
    /// Returns the request as a line, with the addresses if they have changed.
    pub(super) fn encode(&mut self, request: &Request<'_>, id: u64) -> String {
        if self.book.edition() == self.sent_edition {
            return request.line(id, None);
        }
        let (edition, endpoints) = self.book.read();
        self.sent_edition = edition;
        request.line(id, Some(&endpoints))
    }
}

/// A child process that answers requests, one at a time unless a multiplexer takes it over.
#[derive(Debug)]
pub(super) struct Child {
    process: Process,
    pub(super) input: ChildStdin,
    pub(super) output: FramedRead<ChildStdout, LinesCodec>,
    /// The part of the greeting that did not fit into the pipe.
    greeting: Vec<u8>,
    pub(super) updates: AddressUpdates,
    pub(super) last_id: u64,
    /// Why the child can answer no more requests.
    broken: Option<ExecError>,
    /// The task that reads its standard error, and returns the line that most likely names an error.
    stderr: Option<JoinHandle<Option<String>>>,
}

impl Child {
    /// Starts `command`, and sends it `greeting`. The error names the command.
    pub(super) fn start(
        command: &[String],
        env: &BTreeMap<String, Secret>,
        greeting: String,
        updates: AddressUpdates,
        run: &str,
        label: &str,
    ) -> Result<Child, ExecError> {
        let [program, arguments @ ..] = command else {
            return Err(ExecError::EmptyCommand);
        };
        if tokio::runtime::Handle::try_current().is_err() {
            return Err(ExecError::NoRuntime);
        }
        let mut process = Command::new(program)
            .args(arguments)
            .envs(env.iter().filter_map(|(name, value)| Some((name, value.reveal()?))))
            .env("FIREDRILL_RUN", run)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .process_group(0)
            .kill_on_drop(true)
            .spawn()
            .map_err(|e| ExecError::Start { program: program.clone(), error: Arc::new(e) })?;
        let (Some(input), Some(output), Some(stderr)) =
            (process.stdin.take(), process.stdout.take(), process.stderr.take())
        else {
            return Err(ExecError::NoPipes { program: program.clone() });
        };
        // The pipe does not block. After an error, the first request reports that the child has ended.
        let sent = rustix::io::write(&input, greeting.as_bytes()).unwrap_or(0);
        let greeting = greeting.into_bytes().split_off(sent);
        let stderr = Some(runtime::spawn(forward_stderr(stderr, label.to_string())));
        let output = FramedRead::new(output, LinesCodec::new_with_max_length(MAX_LINE_LENGTH));
        Ok(Child { process, input, output, greeting, updates, last_id: 0, broken: None, stderr })
    }

    /// Kills the child, and returns the line of its standard error that most likely says why it has failed.
    pub(super) async fn last_error_line(mut self) -> Option<String> {
        let stderr = self.stderr.take()?;
        drop(self);
        tokio::time::timeout(STDERR_TIMEOUT, stderr).await.ok()?.ok()?
    }

    /// How much longer the next answer may take, because the program may still be starting.
    pub(super) fn startup_allowance(&self) -> Duration {
        match self.last_id {
            0 => STARTUP_ALLOWANCE,
            _ => Duration::ZERO,
        }
    }

    /// Returns when the program has read the greeting, because it has then started, or when it has ended.
    pub(super) async fn wait_until_started(&mut self) {
        // Data in the pipe has not been read yet. (pipe(7): FIONREAD, at either end)
        while ioctl_fionread(&self.input).is_ok_and(|unread| unread > 0) && self.status().is_none()
        {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Whether the child can answer no more requests.
    pub(super) fn is_broken(&self) -> bool {
        self.broken.is_some()
    }

    /// Sends a request. After a missing answer, the child cannot be used again, because its next answer might belong
    /// to the earlier request. The same applies if the returned future is dropped before its end.
    pub(super) async fn send(
        &mut self,
        request: &Request<'_>,
        limit: Duration,
    ) -> Result<Response, NoResponse> {
        if let Some(error) = &self.broken {
            return Err(NoResponse { error: error.clone(), was_sent: false });
        }
        let limit = limit + self.startup_allowance();
        self.broken = Some(ExecError::EarlierTimeout);
        self.last_id += 1;
        let exchange = self.exchange(request);
        let response = match tokio::time::timeout_at(Instant::now() + limit, exchange).await {
            Ok(response) => response,
            Err(_) => Err(ExecError::Timeout(limit)),
        };
        self.broken = response.as_ref().err().cloned();
        response.map_err(|error| NoResponse { error, was_sent: true })
    }

    async fn exchange(&mut self, request: &Request<'_>) -> Result<Response, ExecError> {
        let mut text = std::mem::take(&mut self.greeting);
        text.extend(self.updates.encode(request, self.last_id).bytes());
        if self.input.write_all(&text).await.is_err() {
            return Err(self.exit_reason().await);
        }
        match self.output.next().await {
            Some(Ok(line)) => Response::parse(&line, self.last_id, request),
            Some(Err(e)) => Err(ExecError::Read(e.to_string())),
            None => Err(self.exit_reason().await),
        }
    }

    /// Returns the status of a child that has ended. Does not reap it, so that its process group's ID is not reused.
    fn status(&self) -> Option<WaitIdStatus> {
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        waitid(WaitId::Pid(self.pid()?), options).ok().flatten()
    }

    /// Describes how the child ended.
    pub(super) async fn exit_reason(&self) -> ExecError {
        for _ in 0..20 {
            if let Some(status) = self.status() {
                return match (status.exit_status(), status.terminating_signal()) {
                    (Some(code), _) => ExecError::Exited(code),
                    (_, Some(signal)) => ExecError::Killed(signal),
                    _ => ExecError::Ended,
                };
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        ExecError::ClosedOutput
    }

    fn pid(&self) -> Option<Pid> {
        // `None` after the process has been reaped, because another process may then have the same PID.
        self.process.id().and_then(|id| Pid::from_raw(id.cast_signed()))
    }
}

impl Drop for Child {
    fn drop(&mut self) {
        if let Some(group) = self.pid() {
            let _ = kill_process_group(group, Signal::KILL); // it may have exited already
        }
    }
}

/// Copies the child's standard error to the log and the transcript. Returns its last line that names an error, or else
/// its last line. Indented lines belong to a stack trace.
async fn forward_stderr(stderr: ChildStderr, label: String) -> Option<String> {
    let mut lines = FramedRead::new(stderr, LinesCodec::new_with_max_length(8 << 10)).enumerate();
    let mut cause = (false, None);
    while let Some((index, line)) = lines.next().await {
        let line = line.unwrap_or_else(|error| format!("(lost a log line: {error})"));
        tracing::info!(client = %label, "{line}");
        // Each worker of version 1 has a child, and they all write the same.
        if index < SHOWN_LINES && transcript::claim(&format!("exec ! {index}"), &line) {
            transcript::print([format!("exec ! {}", transcript::mask(&line))]);
        }
        let is_error = line.to_lowercase().contains("error");
        if line.starts_with(|c: char| !c.is_whitespace()) && (is_error || !cause.0) {
            cause = (is_error, Some(line));
        }
    }
    cause.1.map(|line| shorten::text(&transcript::mask(&line), 200))
}
