//! A child process of the `exec` client. It reads one question per line, and writes one answer per line.
//!
//! Invariant: dropping this value kills the child and its process group. The child's environment has the run's ID
//! (`FIREDRILL_RUN`), so that the watchdog finds processes that a killed runner left behind.

use std::collections::BTreeMap;
use std::process::Stdio;
use std::time::Duration;

use futures::StreamExt;
use rustix::io::ioctl_fionread;
use rustix::process::{
    Pid, Signal, WaitId, WaitIdOptions, WaitIdStatus, kill_process_group, waitid,
};
use tokio::io::AsyncWriteExt;
use tokio::process::{Child as Process, ChildStderr, ChildStdin, ChildStdout, Command};
use tokio::time::Instant;
use tokio_util::codec::{FramedRead, LinesCodec};

use super::protocol::{Answer, Question};
use firedrill_check::inventory::AddressBook;
use firedrill_core::runtime;
use firedrill_core::secret::Secret;

/// The maximum length of an answer, in bytes.
const LONGEST_LINE: usize = 64 << 20;

/// How much longer the first answer may take, because the program may prepare itself after it has read the greeting.
const START: Duration = Duration::from_secs(5);

/// The delay between two checks whether the program has started.
const LOOK: Duration = Duration::from_millis(5);

/// Why a question has no answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Lost {
    pub(super) why: String,
    /// Whether the child may have read the question.
    pub(super) asked: bool,
}

/// The nodes' addresses. The child receives them in its greeting, and again with the next question after a change.
#[derive(Debug)]
pub(super) struct News {
    pub(super) book: AddressBook,
    /// The edition of the address book that the child received last.
    pub(super) told: u64,
}

impl News {
    fn question(&mut self, question: &Question<'_>, id: u64) -> String {
        if self.book.edition() == self.told {
            return question.line(id, None);
        }
        let (edition, endpoints) = self.book.read();
        self.told = edition;
        question.line(id, Some(&endpoints))
    }
}

/// A child process that answers questions, one at a time.
#[derive(Debug)]
pub(super) struct Child {
    process: Process,
    input: ChildStdin,
    output: FramedRead<ChildStdout, LinesCodec>,
    /// The part of the greeting that did not fit into the pipe.
    greeting: Vec<u8>,
    news: News,
    last_id: u64,
    /// Why the child can answer no more questions.
    broken: Option<String>,
}

impl Child {
    /// Starts `command`, and sends it `greeting`. The error names the command.
    pub(super) fn start(
        command: &[String],
        env: &BTreeMap<String, Secret>,
        greeting: String,
        news: News,
        run: &str,
        label: &str,
    ) -> Result<Child, String> {
        let [program, arguments @ ..] = command else {
            return Err("the command is empty: give a program and its arguments".to_string());
        };
        if tokio::runtime::Handle::try_current().is_err() {
            return Err("a child process can only be started in the async runtime".to_string());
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
            .map_err(|e| cannot_start(program, &e))?;
        let (Some(input), Some(output), Some(errors)) =
            (process.stdin.take(), process.stdout.take(), process.stderr.take())
        else {
            return Err(format!("`{program}` has no standard input, output or error"));
        };
        // The pipe does not block. After an error, the first question reports that the child has ended.
        let sent = rustix::io::write(&input, greeting.as_bytes()).unwrap_or(0);
        let greeting = greeting.into_bytes().split_off(sent);
        runtime::spawn(log(errors, label.to_string()));
        let output = FramedRead::new(output, LinesCodec::new_with_max_length(LONGEST_LINE));
        Ok(Child { process, input, output, greeting, news, last_id: 0, broken: None })
    }

    /// How much longer the next answer may take, because the program may still be starting.
    pub(super) fn starting(&self) -> Duration {
        match self.last_id {
            0 => START,
            _ => Duration::ZERO,
        }
    }

    /// Returns when the program has read the greeting, because it has then started, or when it has ended.
    pub(super) async fn started(&mut self) {
        // Data in the pipe has not been read yet. (pipe(7): FIONREAD, at either end)
        while ioctl_fionread(&self.input).is_ok_and(|unread| unread > 0) && self.status().is_none()
        {
            tokio::time::sleep(LOOK).await;
        }
    }

    /// Whether the child can answer no more questions.
    pub(super) fn is_broken(&self) -> bool {
        self.broken.is_some()
    }

    /// Asks a question. After a missing answer, the child cannot be used again, because its next answer might belong
    /// to the earlier question. The same applies if the returned future is dropped before its end.
    pub(super) async fn ask(
        &mut self,
        question: &Question<'_>,
        patience: Duration,
    ) -> Result<Answer, Lost> {
        if let Some(why) = &self.broken {
            return Err(Lost { why: why.clone(), asked: false });
        }
        let patience = patience + self.starting();
        self.broken = Some("an earlier request timed out".to_string());
        self.last_id += 1;
        let exchange = self.exchange(question);
        let answer = match tokio::time::timeout_at(Instant::now() + patience, exchange).await {
            Ok(answer) => answer,
            Err(_) => Err(format!("no answer within {}", humantime::format_duration(patience))),
        };
        self.broken = answer.as_ref().err().cloned();
        answer.map_err(|why| Lost { why, asked: true })
    }

    async fn exchange(&mut self, question: &Question<'_>) -> Result<Answer, String> {
        let mut text = std::mem::take(&mut self.greeting);
        text.extend(self.news.question(question, self.last_id).bytes());
        if self.input.write_all(&text).await.is_err() {
            return Err(self.end().await);
        }
        match self.output.next().await {
            Some(Ok(line)) => Answer::parse(&line, self.last_id, question),
            Some(Err(e)) => Err(format!("cannot read the response: {e}")),
            None => Err(self.end().await),
        }
    }

    /// Returns the status of a child that has ended. Does not reap it, so that its process group's ID is not reused.
    fn status(&self) -> Option<WaitIdStatus> {
        let look = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        waitid(WaitId::Pid(self.pid()?), look).ok().flatten()
    }

    /// Describes how the child ended.
    async fn end(&self) -> String {
        for _ in 0..20 {
            if let Some(status) = self.status() {
                return match (status.exit_status(), status.terminating_signal()) {
                    (Some(code), _) => format!("the client exited with code {code}"),
                    (_, Some(signal)) => format!("the client was killed by signal {signal}"),
                    _ => "the client ended".to_string(),
                };
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        "the client closed its standard output".to_string()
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

fn cannot_start(program: &str, e: &std::io::Error) -> String {
    let remedy = match e.kind() {
        std::io::ErrorKind::NotFound => "; is it installed, and in PATH or given with its path?",
        std::io::ErrorKind::PermissionDenied => "; is it executable?",
        _ => "",
    };
    format!("cannot start `{program}`: {e}{remedy}")
}

/// Copies the child's standard error to the log.
async fn log(errors: ChildStderr, label: String) {
    let mut lines = FramedRead::new(errors, LinesCodec::new_with_max_length(8 << 10));
    while let Some(line) = lines.next().await {
        match line {
            Ok(line) => tracing::info!(client = %label, "{line}"),
            Err(e) => tracing::info!(client = %label, "(lost a log line: {e})"),
        }
    }
}
