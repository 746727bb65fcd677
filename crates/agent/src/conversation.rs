//! The agent's side of the protocol: orders on standard input, answers on standard output, one JSON object per line.
//!
//! Invariant: every line gets an answer, even a malformed one, and a slow or missing reader never delays the expiry
//! of the lease.

use std::fmt::Display;
use std::time::Duration;

use futures::StreamExt;
use serde::{Deserialize, Serialize};
use tokio::io::AsyncWriteExt;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::{Instant, sleep_until};
use tokio_util::codec::{FramedRead, LinesCodec, LinesCodecError};

use crate::error::RequestError;
use crate::{AgentError, KernelOperation};
use firedrill_core::runtime;

/// Maximum line length in bytes: enough for a thousand links with several addresses each.
const LINE_MAX: usize = 1 << 20;

/// Why an agent exited.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ExitReason {
    /// Its input was closed.
    InputClosed,
    /// No line arrived within the lease.
    LeaseExpired,
    /// It received SIGTERM, or its output was closed.
    Terminated,
}

/// A line to an agent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request<Order> {
    /// Request ID, from 1; the answer repeats it.
    pub id: u64,
    /// The order to execute.
    pub order: Order,
}

/// A line from an agent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answer<Done> {
    /// ID of the request; 0 if the line had no readable ID.
    pub id: u64,
    /// The result, or an error message.
    pub result: Result<Done, String>,
}

/// Sends lines to the agent's output.
#[derive(Debug, Clone)]
pub(super) struct Responder(UnboundedSender<String>);

impl Responder {
    /// Queues one line.
    pub(super) fn send(&self, message: &impl Serialize) {
        if let Ok(line) = serde_json::to_string(message) {
            // Without a writer the agent is about to exit.
            let _ = self.0.send(line + "\n");
        }
    }

    /// Answers the request with this ID. An error crosses the wire as its message.
    pub(super) fn answer(&self, id: u64, result: Result<impl Serialize, impl Display>) {
        self.send(&Answer { id, result: result.map_err(|error| error.to_string()) });
    }

    pub(super) fn succeed(&self, id: u64, done: impl Serialize) {
        self.send(&Answer { id, result: Ok(done) });
    }

    pub(super) fn fail(&self, id: u64, error: impl Display) {
        self.answer(id, Err::<(), _>(error));
    }
}

/// Executes an agent's orders.
pub(super) trait OrderHandler {
    /// The orders it supports.
    type Order: for<'de> Deserialize<'de>;

    /// Executes an order and answers it, now or later. Must not block.
    fn execute(&mut self, id: u64, order: Self::Order, responder: &Responder);

    /// Returns when the next periodic task is due.
    fn due(&self) -> Option<Instant> {
        None
    }

    /// Runs the periodic tasks that are due.
    fn run_due_tasks(&mut self) {}

    /// Whether a SIGTERM has to wait. The end of the input and of the lease never do.
    fn ignores_sigterm(&self) -> bool {
        false
    }
}

/// Settings of the connection to an agent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SessionOptions {
    /// Maximum time without input before the agent exits.
    pub lease: Duration,
    /// The agent sends its hello only after the first line of input. Needed if the runner attaches to the stream
    /// after the agent started: it does not receive earlier output.
    pub hello_after_input: bool,
}

/// Minimum time to wait for the first line, if the agent waits for one.
const FIRST_LINE_TIMEOUT: Duration = Duration::from_secs(15);

/// Sends the hello, then executes orders until the input ends, the lease expires or SIGTERM arrives.
pub(super) async fn run_session<Node: OrderHandler>(
    options: SessionOptions,
    hello: &impl Serialize,
    node: &mut Node,
) -> Result<ExitReason, AgentError> {
    let SessionOptions { lease, hello_after_input } = options;

    let mut terminate =
        signal(SignalKind::terminate()).map_err(|e| KernelOperation::HandleSignals.error(e))?;
    let (responder, answers) = unbounded_channel();
    let responder = Responder(responder);
    let mut has_sent_hello = !hello_after_input;
    if has_sent_hello {
        responder.send(hello);
    }
    let mut writer = runtime::spawn(write(answers));
    let codec = LinesCodec::new_with_max_length(LINE_MAX);
    let mut lines = FramedRead::new(tokio::io::stdin(), codec);
    // Before the first line the agent holds no fault, and a busy cluster may take a while to report that it runs.
    let mut deadline =
        Instant::now() + if has_sent_hello { lease } else { lease.max(FIRST_LINE_TIMEOUT) };
    loop {
        let due = node.due();
        let line = tokio::select! {
            biased;
            _ = terminate.recv(), if !node.ignores_sigterm() => return Ok(ExitReason::Terminated),
            () = sleep_until(deadline) => return Ok(ExitReason::LeaseExpired),
            () = sleep_until(due.unwrap_or(deadline)), if due.is_some() => {
                node.run_due_tasks();
                continue;
            }
            _ = &mut writer => return Ok(ExitReason::Terminated),
            line = lines.next() => line,
        };
        deadline = Instant::now() + lease;
        match line {
            Some(Ok(_)) if !has_sent_hello => {
                has_sent_hello = true;
                responder.send(hello);
            }
            Some(Ok(line)) => match serde_json::from_str::<Request<Node::Order>>(&line) {
                Ok(Request { id, order }) => node.execute(id, order, &responder),
                Err(cause) => responder.fail(request_id(&line), RequestError::Invalid(cause)),
            },
            Some(Err(LinesCodecError::MaxLineLengthExceeded)) => {
                responder.fail(0, RequestError::TooLong(LINE_MAX));
                // After an error, the decoder returns `None` once and then continues.
                let _ = lines.next().await;
            }
            None | Some(Err(LinesCodecError::Io(_))) => return Ok(ExitReason::InputClosed),
        }
    }
}

/// Returns the ID of a malformed request; 0 if it has none.
fn request_id(line: &str) -> u64 {
    #[derive(Deserialize)]
    struct Id {
        id: u64,
    }
    serde_json::from_str::<Id>(line).map_or(0, |Id { id }| id)
}

async fn write(mut answers: UnboundedReceiver<String>) {
    let mut output = tokio::io::stdout();
    while let Some(line) = answers.recv().await {
        if output.write_all(line.as_bytes()).await.is_err() || output.flush().await.is_err() {
            return;
        }
    }
}
