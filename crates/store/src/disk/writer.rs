//! The thread that writes to disk. It processes jobs in order, and synchronizes all waiting jobs together.

use std::fs::File;
use std::io::{Error, ErrorKind, Write};
use std::path::PathBuf;
use std::sync::mpsc;
use std::time::{Duration, Instant};

use openraft::storage::IOFlushed;
use tokio::sync::oneshot;

use crate::raft::{TypeConfig, Vote};

use super::vote;

/// How long the bug `lost-fsync` keeps entries in memory.
const DEFERRED_SYNC_INTERVAL: Duration = Duration::from_secs(1);

/// Data to write to disk.
pub(super) enum Job {
    /// Lines for the log file.
    Append { lines: Vec<u8>, done: Completion, urgent: bool },
    /// A vote.
    Vote { vote: Vote, done: Completion },
}

/// The receiver of the result.
pub(super) enum Completion {
    Flushed(IOFlushed<TypeConfig>),
    Reply(oneshot::Sender<std::io::Result<()>>),
}

impl Completion {
    fn complete(self, result: std::io::Result<()>) {
        match self {
            Completion::Flushed(callback) => callback.io_completed(result),
            // The receiver may be gone if the node is shutting down.
            Completion::Reply(sender) => drop(sender.send(result)),
        }
    }
}

/// The state of the thread.
pub(super) struct Writer {
    pub(super) file: File,
    pub(super) vote: PathBuf,
    pub(super) mode: SyncMode,
}

/// When the log is synchronized.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SyncMode {
    /// Before each acknowledgement.
    Always,
    /// With the bug `lost-fsync`.
    Deferred,
    /// With the bug `no-fsync`.
    Never,
}

/// Starts the thread. When the sender is dropped, the thread writes all remaining data and ends.
pub(super) fn start(
    writer: Writer,
) -> std::io::Result<(mpsc::Sender<Job>, std::thread::JoinHandle<()>)> {
    let (sender, jobs) = mpsc::channel();
    let thread =
        std::thread::Builder::new().name("disk".into()).spawn(move || match writer.mode {
            SyncMode::Deferred => writer.run_deferred(&jobs),
            SyncMode::Always | SyncMode::Never => writer.run(&jobs),
        })?;
    Ok((sender, thread))
}

impl Writer {
    fn run(mut self, jobs: &mpsc::Receiver<Job>) {
        let mut failure = None;
        while let Ok(first) = jobs.recv() {
            let mut lines = vec![];
            let mut waiting = vec![];
            let mut next = Some(first);
            let mut pending_vote = None;
            while let Some(job) = next.take() {
                match job {
                    Job::Append { lines: more, done, .. } => {
                        lines.extend_from_slice(&more);
                        waiting.push(done);
                        next = jobs.try_recv().ok();
                    }
                    // Keep jobs in order: write the lines that precede the vote first.
                    Job::Vote { vote, done } => pending_vote = Some((vote, done)),
                }
            }
            let result = self.flush(&mut lines, &mut failure);
            waiting.into_iter().for_each(|done| done.complete(clone_result(&result)));
            if let Some((vote, done)) = pending_vote {
                done.complete(result.and_then(|()| vote::write(&self.vote, &vote)));
            }
        }
    }

    /// The bug `lost-fsync`: reports success while the data is only in memory.
    fn run_deferred(mut self, jobs: &mpsc::Receiver<Job>) {
        let mut lines = vec![];
        let mut failure = None;
        let mut flushed = Instant::now();
        loop {
            let wait = DEFERRED_SYNC_INTERVAL.saturating_sub(flushed.elapsed());
            match jobs.recv_timeout(wait) {
                Ok(Job::Append { lines: more, done, urgent }) => {
                    lines.extend_from_slice(&more);
                    let result = if urgent { self.flush(&mut lines, &mut failure) } else { Ok(()) };
                    done.complete(result);
                }
                Ok(Job::Vote { vote, done }) => done.complete(vote::write(&self.vote, &vote)),
                Err(mpsc::RecvTimeoutError::Timeout) => {
                    if let Err(error) = self.flush(&mut lines, &mut failure) {
                        tracing::error!(%error, "the log cannot be written");
                    }
                    flushed = Instant::now();
                }
                Err(mpsc::RecvTimeoutError::Disconnected) => {
                    if let Err(error) = self.flush(&mut lines, &mut failure) {
                        tracing::error!(%error, "the log cannot be written");
                    }
                    return;
                }
            }
        }
    }

    /// Writes and synchronizes the lines. After an error it writes nothing more, because data after an incomplete
    /// record would corrupt the file.
    fn flush(
        &mut self,
        lines: &mut Vec<u8>,
        failure: &mut Option<ErrorKind>,
    ) -> std::io::Result<()> {
        if let Some(kind) = *failure {
            return Err(kind.into());
        }
        if lines.is_empty() {
            return Ok(());
        }
        let mut result = self.file.write_all(lines);
        if self.mode != SyncMode::Never {
            result = result.and_then(|()| self.file.sync_data());
        }
        *failure = result.as_ref().err().map(Error::kind);
        lines.clear();
        result
    }
}

fn clone_result(result: &std::io::Result<()>) -> std::io::Result<()> {
    match result {
        Ok(()) => Ok(()),
        Err(e) => Err(Error::new(e.kind(), e.to_string())),
    }
}
