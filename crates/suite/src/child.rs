//! A drill as a process of its own, so that it has its own log, and its checks delay no other drill. This module has
//! both ends of the protocol.
//!
//! The parent writes one byte to ask for a stop, and a second one for a stop without waiting. The end of the input also
//! stops the drill, so none outlives its parent. The child writes each message as a line that begins with the record
//! separator, as in RFC 7464. Its other lines are ordinary output.

use std::io::{Read, Write};
use std::process::Stdio;

use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::{ChildStdin, ChildStdout};

use firedrill_report::RunReport;
use firedrill_runner::{Command, Controller, Event, EventKind, Subscriber};

const SEPARATOR: char = '\u{1e}';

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

#[derive(Serialize, Deserialize)]
enum Message {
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

/// Runs a child to its end, and passes the commands to stop on. Drops `starting` when its nodes have started. `Err`:
/// how the process has ended without a result.
pub(crate) async fn supervise<T>(
    mut command: tokio::process::Command,
    controller: Controller,
    starting: T,
) -> Result<Outcome, String> {
    // In its own group, so that Ctrl-C reaches it only once.
    command.process_group(0).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut child = command.spawn().map_err(|error| error.to_string())?;
    let outcome = tokio::select! {
        outcome = receive(child.stdout.take(), starting) => outcome,
        () = forward_stops(child.stdin.take(), &controller) => None,
    };
    let status = child.wait().await.map_err(|error| error.to_string())?;
    outcome.ok_or_else(|| status.to_string())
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

async fn receive<T>(stdout: Option<ChildStdout>, starting: T) -> Option<Outcome> {
    let mut lines = BufReader::new(stdout?).lines();
    let mut starting = Some(starting);
    let mut output = String::new();
    loop {
        let line = lines.next_line().await.ok()??;
        match line.strip_prefix(SEPARATOR).and_then(|json| serde_json::from_str(json).ok()) {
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
