//! A drill as a process of its own, so that it has its own log, and its checks delay no other drill. This module has
//! both ends of the protocol.
//!
//! The parent writes one byte to ask for a stop, and a second one for a stop without waiting. The end of the input also
//! stops the drill, so none outlives its parent. The child writes each message as a line that begins with the record
//! separator, as in RFC 7464. Its other lines are ordinary output.

use std::io::{Read, Write};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::{ChildStdin, ChildStdout};

use firedrill_report::RunReport;
use firedrill_runner::reports::{self, JSON_FILE};
use firedrill_runner::{Command, Controller, Event, EventKind, Subscriber, watchdog};

const SEPARATOR: char = '\u{1e}';
/// How often the parent looks whether the watchdog of a dead child has reported.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// How a drill has ended.
#[derive(Debug, Clone)]
pub struct Outcome {
    /// Its report.
    pub report: RunReport,
    /// Whether a signal, the stop switch or the end of a window has ended it.
    pub is_stopped: bool,
    /// Whether its nodes have started.
    pub had_nodes: bool,
    /// What its process has written to standard output, such as the results of earlier attempts.
    pub output: String,
}

/// A child that has ended without a result.
#[derive(Debug)]
pub struct Death {
    /// How its process has ended.
    pub status: String,
    /// The result in its run's folder after the watchdog's heal. `None`: the drill had not started.
    pub report: Option<Box<RunReport>>,
}

#[derive(Serialize, Deserialize)]
enum Message {
    /// A drill starts in this folder. Its watchdog runs.
    RunStarted(PathBuf),
    NodesStarted,
    Ended {
        report: Box<RunReport>,
        is_stopped: bool,
        /// The two parts of a report that its JSON omits.
        reasons: Vec<(String, u64)>,
        examples: Vec<Vec<String>>,
    },
}

/// In the child: turns the parent's bytes into commands.
pub fn obey_parent(controller: Controller) {
    std::thread::spawn(move || {
        let has_byte = || std::io::stdin().read_exact(&mut [0]).is_ok();
        has_byte();
        controller.send(Command::Stop);
        if has_byte() {
            controller.send(Command::StopNow);
        }
    });
}

/// In the child: tells the parent the folder of each run in `out`, before the drill changes anything.
pub fn announce_folder(out: PathBuf) -> Subscriber {
    Box::new(move |event: &Event| {
        if let EventKind::Started(start) = &event.kind {
            send(&Message::RunStarted(out.join(&start.header.run)));
        }
    })
}

/// In the child: tells the parent when the nodes have started.
pub fn announce_start() -> Subscriber {
    on_start(|| send(&Message::NodesStarted))
}

/// A subscriber that calls `notify` when the nodes of its drill have started.
pub fn on_start(notify: impl Fn() + Send + Sync + 'static) -> Subscriber {
    Box::new(move |event: &Event| {
        if matches!(event.kind, EventKind::NodesReady(_)) {
            notify();
        }
    })
}

/// In the child: sends the result.
pub fn send_result(report: RunReport, is_stopped: bool) {
    let report = report.scrubbed();
    let reasons = report.operations.iter().flat_map(|all| all.reasons.clone()).collect();
    let examples = report.cases.iter().map(|case| case.example.clone()).collect();
    send(&Message::Ended { report: Box::new(report), is_stopped, reasons, examples });
}

/// Does not redact, which could break the JSON. An error means that the parent is gone.
fn send(message: &Message) {
    if let Ok(json) = serde_json::to_string(message) {
        let _ = writeln!(std::io::stdout(), "{SEPARATOR}{json}");
    }
}

/// Runs a child to its end, and passes the commands to stop on. Drops `starting` when its nodes have started.
pub(crate) async fn supervise<T>(
    mut command: tokio::process::Command,
    controller: Controller,
    starting: T,
) -> Result<Outcome, Death> {
    // In its own group, so that Ctrl-C reaches it only once.
    command.process_group(0).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut child =
        command.spawn().map_err(|error| Death { status: error.to_string(), report: None })?;
    let mut folder = None;
    let outcome = tokio::select! {
        outcome = receive(child.stdout.take(), starting, &mut folder) => outcome,
        () = forward_stops(child.stdin.take(), &controller) => None,
    };
    let status = child.wait().await.map_or_else(|e| e.to_string(), |status| status.to_string());
    if let Some(outcome) = outcome {
        return Ok(outcome);
    }
    let Some(folder) = folder else { return Err(Death { status, report: None }) };
    tokio::select! {
        () = wait_for_watchdog(&folder) => {}
        () = controller.stopped_now() => {}
    }
    Err(Death { status, report: Some(Box::new(reports::result(&folder))) })
}

/// Only the watchdog's report says whether the faults of a dead child are gone.
async fn wait_for_watchdog(folder: &Path) {
    while watchdog::is_running(folder) && !folder.join(JSON_FILE).exists() {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Never returns.
async fn forward_stops(input: Option<ChildStdin>, controller: &Controller) {
    let Some(mut input) = input else { return std::future::pending().await };
    controller.stopped().await;
    let _ = input.write_u8(b'\n').await;
    controller.stopped_now().await;
    let _ = input.write_u8(b'\n').await;
    std::future::pending().await
}

/// Reads the messages up to the result. `folder` gets that of the latest run.
async fn receive<T>(
    stdout: Option<ChildStdout>,
    starting: T,
    folder: &mut Option<PathBuf>,
) -> Option<Outcome> {
    let mut lines = BufReader::new(stdout?).lines();
    let mut starting = Some(starting);
    let mut output = String::new();
    loop {
        let line = lines.next_line().await.ok()??;
        match line.strip_prefix(SEPARATOR).and_then(|json| serde_json::from_str(json).ok()) {
            Some(Message::RunStarted(path)) => *folder = Some(path),
            Some(Message::NodesStarted) => drop(starting.take()),
            Some(Message::Ended { mut report, is_stopped, reasons, examples }) => {
                if let Some(operations) = &mut report.operations {
                    operations.reasons = reasons;
                }
                for (case, example) in report.cases.iter_mut().zip(examples) {
                    case.example = example;
                }
                let had_nodes = starting.is_none();
                return Some(Outcome { report: *report, is_stopped, had_nodes, output });
            }
            None => output += &format!("{line}\n"),
        }
    }
}
