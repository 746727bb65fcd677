//! Runs a command of Compose that can take long. It ends when the drill stops waiting, or when it shows no progress.

use std::io::{self, BufRead, BufReader};
use std::process::{Command, Output, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process_group};
use tokio_util::sync::CancellationToken;

use crate::error::Error;
use firedrill_core::wait::{self, Reason};

/// How long a command may print nothing, unless `ready.timeout` is longer. Pulls and builds print their steps.
const QUIET_LIMIT: Duration = Duration::from_secs(600);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long the engine may take to complete the requests of a command that was killed.
const SETTLE_TIME: Duration = Duration::from_secs(1);

/// What a command shares with the task that waits for it.
#[derive(Debug)]
pub(crate) struct Progress {
    reason: Reason,
    abandoned: CancellationToken,
    pub quiet_limit: Duration,
}

impl Progress {
    /// Does blocking work, and shows the user that the drill waits for `subject`. Dropping the future ends the work.
    pub async fn wait_for(
        subject: String,
        ready_timeout: Duration,
        work: impl FnOnce(&Progress) -> Result<(), Error> + Send + 'static,
    ) -> Result<(), Error> {
        let abandoned = CancellationToken::new();
        let _guard = abandoned.clone().drop_guard();
        let quiet_limit = QUIET_LIMIT.max(ready_timeout);
        let run = async move {
            let progress = Progress { reason: Reason::current(), abandoned, quiet_limit };
            tokio::task::spawn_blocking(move || work(&progress)).await?
        };
        wait::announce(subject, run).await
    }

    /// Runs a command that leads a process group, and passes on each line of its output. The result has both streams as
    /// its standard error.
    pub fn run(&self, command: &mut Command) -> io::Result<Output> {
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
        let (sender, lines) = mpsc::channel();
        forward_lines(child.stdout.take(), sender.clone());
        forward_lines(child.stderr.take(), sender);

        let mut text = String::new();
        let mut last_line_at = Instant::now();
        while !self.abandoned.is_cancelled() && last_line_at.elapsed() < self.quiet_limit {
            match lines.recv_timeout(POLL_INTERVAL) {
                Ok(line) => {
                    self.reason.set(&line);
                    text += &(line + "\n");
                    last_line_at = Instant::now();
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => {
                    return Ok(Output {
                        status: child.wait()?,
                        stdout: vec![],
                        stderr: text.into(),
                    });
                }
            }
        }
        kill_process_group(Pid::from_child(&child), Signal::KILL)?;
        child.wait()?;
        thread::sleep(SETTLE_TIME);
        Err(io::ErrorKind::TimedOut.into())
    }
}

fn forward_lines(pipe: Option<impl io::Read + Send + 'static>, sender: mpsc::Sender<String>) {
    thread::spawn(move || {
        let lines = pipe.into_iter().flat_map(|pipe| BufReader::new(pipe).split(b'\n'));
        for line in lines.map_while(Result::ok).filter(|line| !line.trim_ascii().is_empty()) {
            let _ = sender.send(String::from_utf8_lossy(line.trim_ascii()).into_owned());
        }
    });
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::CommandExt;

    use super::*;

    fn run(script: &str, quiet_limit: Duration) -> io::Result<Output> {
        let (reason, abandoned) = Default::default();
        let progress = Progress { reason, abandoned, quiet_limit };
        progress.run(Command::new("sh").args(["-c", script]).process_group(0))
    }

    #[test]
    fn command_without_progress_is_ended() {
        let output = run("echo pulled; exit 3", QUIET_LIMIT).unwrap();
        assert_eq!((output.status.code(), &output.stderr[..]), (Some(3), &b"pulled\n"[..]));
        let error = run("sleep 1000", POLL_INTERVAL).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
    }
}
