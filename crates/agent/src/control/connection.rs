//! The runner's connection to an agent: the same firedrill executable, attached to a node's namespaces. The agent
//! exits when its stream ends, which reverts its faults.

use std::collections::HashMap;
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::{Stream, StreamExt};
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::conversation::{Answer, Request};
use crate::error::ControlError;
use firedrill_core::runtime;

/// Label of an agent's container or pod, with the name of its node.
pub const NODE_LABEL: &str = "firedrill.node";
/// Timeout for an agent's hello. A cluster node that is busy may take more than 10 s to start a container's process and
/// to connect its streams.
const HELLO_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for an answer, in addition to the duration of the order.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// Number of heartbeats per lease.
const HEARTBEATS_PER_LEASE: u32 = 4;

/// The protocol of one kind of agent.
pub trait Protocol: 'static {
    /// The agent's first line: its version of firedrill, or an object that has it in `version`.
    type Hello: DeserializeOwned + Send + Sync;
    /// The orders it supports.
    type Order: Serialize + Send;
    /// The results of its orders.
    type Done: DeserializeOwned + Send;

    /// Returns an order that only renews the lease.
    fn heartbeat() -> Self::Order;
    /// Returns how long an order may take.
    fn max_duration(order: &Self::Order) -> Duration;
}

type ResultSender<S> = oneshot::Sender<Result<<S as Protocol>::Done, String>>;

/// The input stream of an agent.
pub type Input = Pin<Box<dyn AsyncWrite + Send>>;

/// The output of an agent, line by line. An error is either an error message from the agent or a failure of the
/// stream.
pub type Lines = Pin<Box<dyn Stream<Item = Result<String, String>> + Send>>;

/// A connection to a running agent. The agent exits when this value is dropped.
pub struct AgentConnection<S: Protocol> {
    /// The agent's hello.
    pub hello: S::Hello,
    orders: mpsc::UnboundedSender<(S::Order, ResultSender<S>)>,
    /// Cancelled when the agent is gone, for any reason.
    pub gone: CancellationToken,
    lease: Duration,
    contact: Arc<Mutex<Contact>>,
}

/// The last time at which the agent is known to have received a message, and the time at which its stream ended, if
/// it has. An answer counts as of the time of its request, because a stalled stream may deliver answers late.
struct Contact {
    last: Instant,
    ended_at: Option<Instant>,
}

impl<S: Protocol> std::fmt::Debug for AgentConnection<S> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Attached").field("gone", &self.gone.is_cancelled()).finish_non_exhaustive()
    }
}

impl<S: Protocol> AgentConnection<S> {
    /// Waits for the agent's hello and starts the connection, which sends several heartbeats per `lease`.
    pub async fn handshake(
        mut lines: Lines,
        input: Input,
        lease: Duration,
    ) -> Result<AgentConnection<S>, ControlError> {
        let first = timeout(HELLO_TIMEOUT, lines.next()).await;
        let first = first.map_err(|_| ControlError::NoHello(HELLO_TIMEOUT))?;
        let first = first.ok_or(ControlError::ExitedImmediately)?.map_err(ControlError::Remote)?;
        let hello = parse_hello(first)?;
        let (orders, requests) = mpsc::unbounded_channel();
        let gone = CancellationToken::new();
        let contact = Arc::new(Mutex::new(Contact { last: Instant::now(), ended_at: None }));
        let heartbeat = lease / HEARTBEATS_PER_LEASE;
        let session = Session::<S> { input, lines, requests, heartbeat, contact: contact.clone() };
        runtime::spawn(session.run(gone.clone()));
        Ok(AgentConnection { hello, orders, gone, lease, contact })
    }

    /// Returns how long the agent received no message, if that exceeded its lease: the agent then reverted its
    /// faults.
    pub fn silence(&self) -> Option<Duration> {
        let Contact { last, ended_at } = *self.contact.lock();
        let silence = ended_at.unwrap_or_else(Instant::now).saturating_duration_since(last);
        (silence > self.lease).then_some(silence)
    }

    /// Sends an order, and waits for the result.
    pub async fn request(&self, order: S::Order) -> Result<S::Done, ControlError> {
        let time_limit = ANSWER_TIMEOUT + S::max_duration(&order);
        let (answer, receiver) = oneshot::channel();

        self.orders.send((order, answer)).map_err(|_| ControlError::Disconnected)?;
        match timeout(time_limit, receiver).await {
            Ok(Ok(result)) => result.map_err(ControlError::Remote),
            Ok(Err(_)) => Err(ControlError::Disconnected),
            Err(_) => Err(ControlError::Timeout(time_limit)),
        }
    }
}

/// Reads an agent's first line. Compares the versions first, because the other fields may differ between them.
fn parse_hello<H: DeserializeOwned>(line: String) -> Result<H, ControlError> {
    let value: serde_json::Value = serde_json::from_str(&line).unwrap_or_default();
    if let Some(found) = value.get("version").unwrap_or(&value).as_str()
        && found != super::VERSION
    {
        let found = found.to_string();
        return Err(ControlError::VersionMismatch { found, expected: super::VERSION });
    }
    serde_json::from_str(&line).map_err(|cause| ControlError::InvalidHello { line, cause })
}

/// Splits a stream into lines, wherever its parts begin and end. Errors are passed on.
pub fn lines<P: AsRef<[u8]> + 'static>(
    parts: impl Stream<Item = Result<P, String>> + Send + 'static,
) -> Lines {
    let complete_lines = |buffer: &mut Vec<u8>, part: Result<P, String>| {
        let lines = match part {
            Ok(part) => {
                buffer.extend_from_slice(part.as_ref());
                let end = buffer.iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1);
                let rest = buffer.split_off(end);
                let lines = std::mem::replace(buffer, rest);
                let text = String::from_utf8_lossy(&lines);
                text.lines().map(|line| Ok(line.to_string())).collect()
            }
            Err(cause) => vec![Err(cause)],
        };
        std::future::ready(Some(futures::stream::iter(lines)))
    };
    Box::pin(parts.scan(Vec::new(), complete_lines).flatten())
}

/// The task that exchanges messages with an agent.
struct Session<S: Protocol> {
    input: Input,
    lines: Lines,
    requests: mpsc::UnboundedReceiver<(S::Order, ResultSender<S>)>,
    heartbeat: Duration,
    contact: Arc<Mutex<Contact>>,
}

impl<S: Protocol> Session<S> {
    async fn run(mut self, gone: CancellationToken) {
        let _gone = gone.drop_guard();
        self.exchange().await;
        self.contact.lock().ended_at = Some(Instant::now());
    }

    /// Records that the agent was alive when it received this request.
    fn record_contact(&self, sent_at: Instant) {
        let mut contact = self.contact.lock();
        contact.last = contact.last.max(sent_at);
    }

    /// Runs until the agent or all callers are gone. Requests without an answer are then dropped.
    async fn exchange(&mut self) {
        let mut pending: HashMap<u64, (Instant, Option<ResultSender<S>>)> = HashMap::new();
        let mut heartbeat = tokio::time::interval(self.heartbeat);
        let mut last_id = 0;
        loop {
            let (order, answer) = tokio::select! {
                request = self.requests.recv() => match request {
                    Some((order, answer)) => (order, Some(answer)),
                    None => return,
                },
                line = self.lines.next() => match line {
                    Some(Ok(line)) => {
                        match serde_json::from_str::<Answer<S::Done>>(&line) {
                            Ok(Answer { id, result }) => {
                                let Some((sent_at, answer)) = pending.remove(&id) else { continue };
                                self.record_contact(sent_at);
                                // Heartbeats have no caller.
                                drop(answer.map(|answer| answer.send(result)));
                            }
                            Err(e) => tracing::warn!(
                                "invalid message from an agent, {line:?}: {e}"),
                        }
                        continue;
                    }
                    Some(Err(cause)) => {
                        tracing::warn!("an agent reports an error: {cause}");
                        continue;
                    }
                    None => return,
                },
                _ = heartbeat.tick() => (S::heartbeat(), None),
            };
            last_id += 1;
            pending.insert(last_id, (Instant::now(), answer));
            let Ok(mut line) = serde_json::to_vec(&Request { id: last_id, order }) else {
                continue;
            };
            line.push(b'\n');
            let write = async {
                self.input.write_all(&line).await?;
                self.input.flush().await
            };
            if write.await.is_err() {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn lines_are_split_independently_of_parts() {
        let parts = ["one\ntwo\nth", "ree\n", "", "four", "\n"].map(Ok);
        let lines: Vec<_> = lines(futures::stream::iter(parts)).collect().await;
        let lines: Vec<String> = lines.into_iter().map(Result::unwrap).collect();
        assert_eq!(lines, ["one", "two", "three", "four"]);
    }

    struct TestProtocol;

    impl Protocol for TestProtocol {
        type Hello = String;
        type Order = ();
        type Done = ();

        fn heartbeat() {}
        fn max_duration((): &()) -> Duration {
            Duration::ZERO
        }
    }

    #[test]
    fn agent_of_another_version_is_refused_with_the_remedy() {
        let parse = parse_hello::<String>;
        assert!(parse(format!("{:?}", crate::control::VERSION)).is_ok());
        for line in [r#""0.1.4""#, r#"{"version": "0.1.4", "other": 1}"#, r#""9.0.0""#] {
            let error = parse(line.into()).unwrap_err().to_string();
            assert!(error.contains("firedrill image --tag"), "{error}");
        }
    }

    #[tokio::test]
    async fn delayed_answer_is_no_sign_of_life() {
        let lease = Duration::from_millis(20);
        let (agent, lines) = mpsc::unbounded_channel();
        let lines =
            futures::stream::unfold(lines, async |mut lines| Some((lines.recv().await?, lines)));
        agent.send(Ok(format!("{:?}", env!("CARGO_PKG_VERSION")))).unwrap();
        let input = Box::pin(tokio::io::sink());
        let connection = AgentConnection::<TestProtocol>::handshake(Box::pin(lines), input, lease)
            .await
            .unwrap();
        tokio::time::sleep(lease * 3).await;
        agent.send(Ok(r#"{"id": 1, "result": {"Ok": null}}"#.into())).unwrap();
        drop(agent);
        connection.gone.cancelled().await;
        assert!(connection.silence().is_some_and(|silence| silence > lease * 2));
    }
}
