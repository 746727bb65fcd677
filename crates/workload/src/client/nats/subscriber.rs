//! The subscribers of NATS.
//!
//! With JetStream, each is a push consumer. By default it is an ordered consumer, as in the official clients: each
//! connection creates a new one after the last message, and ends if the consumer skips a number or stops its
//! heartbeats. A durable consumer keeps its position in the cluster, and acknowledges each message.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::Cluster;
use super::connection::{Connection, Delivery, Incoming, new_inbox, parse_answer};
use crate::client::subscriber::{Inbox, Route, Subscriber};
use crate::error::{Error, MessagingError};
use firedrill_record::history::Key;

/// The interval of an idle consumer's heartbeats, and how long they may be missing.
const IDLE_HEARTBEAT: Duration = Duration::from_millis(500);
const SILENCE_LIMIT: Duration = Duration::from_secs(2);
/// How long the cluster keeps a consumer without its subscriber.
const ORDERED_LIFETIME: Duration = Duration::from_secs(5);
const DURABLE_LIFETIME: Duration = Duration::from_secs(3600);

pub(super) struct Subscription {
    cluster: Arc<Cluster>,
    route: Route,
    number: u32,
    key: Key,
    /// The position of the last message in the stream.
    cursor: Option<u64>,
}

/// The state of an ordered consumer.
struct Ordered {
    /// The number of messages that it has delivered.
    delivered: u64,
    last_contact: Instant,
}

fn nanoseconds(time: Duration) -> u64 {
    time.as_nanos() as u64
}

/// The configuration that makes a consumer an ordered one.
pub(super) fn ordered_consumer() -> Value {
    json!({
        "ack_policy": "none", "max_deliver": 1, "num_replicas": 1, "mem_storage": true,
        "flow_control": true, "idle_heartbeat": nanoseconds(IDLE_HEARTBEAT),
        "inactive_threshold": nanoseconds(ORDERED_LIFETIME),
    })
}

impl Subscription {
    pub(super) fn new(cluster: Arc<Cluster>, number: u32, key: Key) -> Subscription {
        let route = Route::new(&cluster.book, None, number);
        Subscription { cluster, route, number, key, cursor: None }
    }

    /// Asks for a consumer. Returns the subject of the answer.
    async fn create_consumer(
        &self,
        connection: &mut Connection,
        ack_wait: Option<Duration>,
    ) -> Result<String, Error> {
        let stream = self.cluster.stream();
        let name = self.cluster.consumer(self.number);
        let mut config = json!({
            "filter_subject": self.cluster.subject(self.key), "deliver_policy": "new",
        });
        let (action, target, fields) = match ack_wait {
            Some(wait) => (
                format!("DURABLE.CREATE.{stream}.{name}"),
                format!("_INBOX.{name}"),
                json!({
                    "durable_name": name, "ack_policy": "explicit", "ack_wait": nanoseconds(wait),
                    "inactive_threshold": nanoseconds(DURABLE_LIFETIME),
                }),
            ),
            None => (format!("CREATE.{stream}"), new_inbox(), ordered_consumer()),
        };
        if let Value::Object(fields) = fields {
            fields.into_iter().for_each(|(name, value)| config[name] = value);
        }
        if let Some(cursor) = self.cursor
            && ack_wait.is_none()
        {
            config["deliver_policy"] = "by_start_sequence".into();
            config["opt_start_seq"] = (cursor + 1).into();
        }
        connection.send(&format!("SUB {target} messages")).await?;
        config["deliver_subject"] = target.into();
        let request = json!({"stream_name": stream, "config": config}).to_string();
        connection.send_request(&format!("$JS.API.CONSUMER.{action}"), &request).await
    }

    /// Handles a message of an ordered consumer. Returns whether it is a message of the stream.
    fn follow(&mut self, ordered: &mut Ordered, message: &Delivery) -> Result<bool, Error> {
        ordered.last_contact = Instant::now();
        let skipped = Err(MessagingError::Consumer("skipped a message").into());
        if let Some(status) = message.status() {
            let delivered = message.header("Nats-Last-Consumer").and_then(|n| n.parse().ok());
            return match status {
                100 if delivered.is_some_and(|count: u64| count != ordered.delivered) => skipped,
                100 => Ok(false),
                _ => Err(MessagingError::Consumer("has ended").into()),
            };
        }
        let number = |at| number_in_reply(message, at);
        if number(6) != Some(ordered.delivered + 1) {
            return skipped;
        }
        ordered.delivered += 1;
        self.cursor = number(5);
        Ok(true)
    }

    async fn run(&mut self, inbox: &mut Inbox) -> Result<Infallible, Error> {
        let server = self.route.choose(inbox)?;
        let cluster = Arc::clone(&self.cluster);
        inbox.connect_to(&server.name);
        let mut connection = cluster.connect(&server).await.map_err(|failure| failure.error)?;
        let mut answers = None;
        let mut ordered = None;
        match &cluster.options.jetstream {
            Some(jetstream) => {
                answers = Some(self.create_consumer(&mut connection, jetstream.ack_wait).await?);
                let first = Ordered { delivered: 0, last_contact: Instant::now() };
                ordered = jetstream.ack_wait.is_none().then_some(first);
                inbox.declare_resumable();
            }
            None => {
                connection.send(&format!("SUB {} 1\r\nPING", cluster.subject(self.key))).await?
            }
        }
        let leaving = inbox.leaving();
        let mut has_left = false;
        loop {
            let deadline = ordered.as_ref().map(|ordered| ordered.last_contact + SILENCE_LIMIT);
            let read = async {
                let Some(deadline) = deadline else { return connection.next().await };
                let read = tokio::time::timeout_at(deadline, connection.next()).await;
                read.unwrap_or_else(|_| Err(MessagingError::Consumer("sends no heartbeats").into()))
            };
            let incoming = tokio::select! {
                biased;
                () = leaving.cancelled(), if !has_left => {
                    connection.send("UNSUB messages\r\nPING").await?;
                    has_left = true;
                    continue;
                }
                incoming = inbox.next(read) => incoming?,
            };
            let message = match incoming {
                Some(Incoming::Pong) if has_left => return Err(MessagingError::Closed.into()),
                Some(Incoming::Message(message)) => message,
                other => {
                    match other {
                        None => connection.send("PING").await?,
                        Some(Incoming::Ping) => connection.send("PONG").await?,
                        Some(Incoming::Pong) if answers.is_none() => inbox.confirm(),
                        Some(_) => {}
                    }
                    continue;
                }
            };
            if Some(&message.subject) == answers.as_ref() {
                let consumer = parse_answer(&message)?;
                self.cursor = self.cursor.or(consumer["delivered"]["stream_seq"].as_u64());
                inbox.confirm();
                continue;
            }
            let is_message = match &mut ordered {
                Some(ordered) => self.follow(ordered, &message)?,
                None => message.status().is_none(),
            };
            if is_message {
                inbox.receive(&cluster.texts, &String::from_utf8_lossy(&message.payload));
                inbox.end_batch(number_in_reply(&message, 5).map(|at| at.to_string()).as_deref());
            }
            // An empty answer acknowledges a durable consumer's message, and continues an ordered consumer's flow.
            let needs_answer = answers.is_some() && is_message == ordered.is_none();
            let subject = message.reply.as_deref().or(message.header("Nats-Consumer-Stalled"));
            if needs_answer && let Some(subject) = subject {
                connection.publish(subject, "").await?;
            }
        }
    }
}

/// A part of `$JS.ACK.STREAM.CONSUMER.COUNT.POSITION.NUMBER.TIME.PENDING`. Newer servers add two names at the start.
fn number_in_reply(message: &Delivery, at: usize) -> Option<u64> {
    let parts: Vec<_> = message.reply.iter().flat_map(|reply| reply.split('.')).collect();
    parts.get(if parts.len() > 9 { at + 2 } else { at })?.parse().ok()
}

impl Subscriber for Subscription {
    /// A message that is on its way to a durable consumer would otherwise come again only after `ack_wait`.
    fn leaves_by_itself(&self) -> bool {
        true
    }

    fn listen<'a>(&'a mut self, inbox: &'a mut Inbox) -> BoxFuture<'a, Result<Infallible, Error>> {
        Box::pin(self.run(inbox))
    }
}
