//! The `nats` client, with and without JetStream.
//!
//! With JetStream, the stream acknowledges each message. Core NATS has no acknowledgement, so the answer to a ping
//! stands for it, as in the official clients' `flush`.
//!
//! Clients connect only to the nodes, and ignore the addresses that servers announce.

mod connection;
mod history;
mod subscriber;

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, join_all};
use serde_json::{Value, json};
use tokio::time::{Instant, timeout};

use super::failure::{Failure, retry};
use super::subscriber::publisher::{Protocol, Publisher};
use super::subscriber::{History, Route, Server, Subscriber, Texts};
use super::tls::{Tls, Trust};
use super::tls_stream::Encryption;
use super::{Client, ClientError, Driver};
use crate::client::{Leadership, RunState, Subscriptions};
use crate::error::{Error, MessagingError, Unready};
pub use connection::Login;
use connection::{Connection, Incoming, new_inbox};
use firedrill_core::address_book::AddressBook;
use firedrill_core::wait::ReadyWait;
use firedrill_record::history::{Key, Message, Outcome, Process, Reply};
use firedrill_record::inventory::NodeId;
use subscriber::Subscription;

/// How long the cluster may take to start, and a server to answer outside the load.
const READY_TIMEOUT: Duration = Duration::from_secs(30);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
const LEADER_TIMEOUT: Duration = Duration::from_millis(500);

/// How to use the cluster.
#[derive(Debug, Clone)]
pub struct Options {
    /// The subject of a channel, with `{run}` and `{key}`.
    pub subject: String,
    /// Whether messages have the ID by which JetStream drops copies.
    pub sends_ids: bool,
    /// `None`: core NATS.
    pub jetstream: Option<JetStream>,
    /// How to log in.
    pub login: Login,
    /// `None`: no TLS.
    pub tls: Option<Tls>,
}

/// How to use JetStream.
#[derive(Debug, Clone)]
pub struct JetStream {
    /// An existing stream. `None`: the run creates its own.
    pub stream: Option<String>,
    /// The replicas of that stream. `None`: one for each server, but at most three.
    pub replicas: Option<u32>,
    /// Whether that stream is in memory, and not in files.
    pub is_in_memory: bool,
    /// The time after which durable consumers deliver a message again. `None`: consumers are ordered.
    pub ack_wait: Option<Duration>,
}

/// The driver for a NATS cluster.
#[derive(Debug)]
pub struct Nats(Arc<Cluster>);

#[derive(Debug)]
struct Cluster {
    book: AddressBook,
    options: Options,
    encryption: Option<Encryption>,
    texts: Texts,
    keys: u32,
    timeout: Duration,
    subscribers: AtomicU32,
    may_have_stream: AtomicBool,
    is_tls_first: OnceLock<bool>,
    times: super::answer_times::AnswerTimes,
    /// When the load could begin, if the stream keeps messages that consumers have read.
    stores_since: OnceLock<Instant>,
}

fn client_error(error: Error) -> ClientError {
    ClientError { client: "nats", error }
}

impl Cluster {
    fn subject(&self, key: Key) -> String {
        self.texts.channel(&self.options.subject, key)
    }

    fn stream(&self) -> String {
        let existing = self.options.jetstream.as_ref().and_then(|js| js.stream.clone());
        existing.unwrap_or_else(|| format!("firedrill_{}", self.texts.run()))
    }

    fn consumer(&self, number: u32) -> String {
        format!("{}s{number}", self.texts.run())
    }

    async fn connect(&self, server: &Server) -> Result<Connection, Failure> {
        Connection::open(
            &server.address,
            &self.options.login,
            self.encryption.as_ref(),
            &self.is_tls_first,
        )
        .await
    }

    /// Sends a request to JetStream over a new connection. Also returns the server's own name.
    async fn request(
        &self,
        server: &Server,
        api: &str,
        body: &str,
    ) -> Result<(String, Value), Failure> {
        let exchange = async {
            let mut connection = self.connect(server).await?;
            let answer = connection.request(&format!("$JS.API.{api}"), body).await?;
            Ok((connection.server, answer))
        };
        let answer = timeout(ANSWER_TIMEOUT, exchange).await;
        let answer = answer.unwrap_or_else(|_| Err(Failure::from(Error::ResponseTimeout)));
        answer.map_err(|failure| failure.at_server(&server.name))
    }

    /// Succeeds if each server passes messages to all others, so that no message is lost while the cluster forms.
    async fn check_routes(&self, servers: &[Server]) -> Result<(), Failure> {
        let subject = new_inbox();
        let mut connections = vec![];
        for server in servers {
            let connected = timeout(ANSWER_TIMEOUT, self.connect(server)).await;
            let connected = connected.unwrap_or_else(|_| Err(Error::ResponseTimeout.into()));
            let mut connection = connected.map_err(|failure| failure.at_server(&server.name))?;
            connection.send(&format!("SUB {subject} 1")).await?;
            connections.push(connection);
        }
        tokio::time::sleep(ANSWER_TIMEOUT / 20).await;
        for (index, from) in servers.iter().enumerate() {
            connections[index].publish(&subject, "").await?;
            for (connection, to) in connections.iter_mut().zip(servers) {
                let arrival = async {
                    while !matches!(connection.next_answering_pings().await?, Incoming::Message(_))
                    {
                    }
                    Ok::<_, Error>(())
                };
                let no_route =
                    |_| MessagingError::NoRoute { from: from.name.clone(), to: to.name.clone() };
                timeout(ANSWER_TIMEOUT / 4, arrival).await.map_err(no_route)??;
            }
        }
        Ok(())
    }

    async fn prepare(&self) -> Result<(), Failure> {
        let servers = Server::without_standbys(&self.book);
        let first = servers.first().ok_or(Error::NoNodes)?;
        self.check_routes(&servers).await?;
        let Some(jetstream) = &self.options.jetstream else { return Ok(()) };
        let name = self.stream();
        if jetstream.stream.is_none() {
            let config = json!({
                "name": name,
                "subjects": (0..self.keys).map(|key| self.subject(key)).collect::<Vec<_>>(),
                "num_replicas": jetstream.replicas.unwrap_or(servers.len().min(3) as u32),
                "storage": if jetstream.is_in_memory { "memory" } else { "file" },
            });
            self.may_have_stream.store(true, Ordering::Relaxed);
            self.request(first, &format!("STREAM.CREATE.{name}"), &config.to_string()).await?;
        }
        let (_, info) = self.request(first, &format!("STREAM.INFO.{name}"), "").await?;
        if info["config"]["retention"] == "limits" {
            self.stores_since.get_or_init(Instant::now);
        }
        Ok(())
    }

    /// The requests that remove the run's stream, or its durable consumers.
    fn removals(&self) -> Vec<String> {
        let stream = self.stream();
        match &self.options.jetstream {
            Some(JetStream { stream: None, .. }) => vec![format!("STREAM.DELETE.{stream}")],
            Some(JetStream { ack_wait: Some(_), .. }) => {
                (0..self.subscribers.load(Ordering::Relaxed))
                    .map(|number| format!("CONSUMER.DELETE.{stream}.{}", self.consumer(number)))
                    .collect()
            }
            _ => vec![],
        }
    }
}

impl Nats {
    /// Returns a driver for the nodes of this book. Fails if the files for TLS cannot be used.
    pub fn new(
        book: &AddressBook,
        options: Options,
        keys: u32,
        timeout: Duration,
    ) -> Result<Nats, ClientError> {
        Nats::with_texts(book, options, keys, timeout, Texts::random())
    }

    fn with_texts(
        book: &AddressBook,
        options: Options,
        keys: u32,
        timeout: Duration,
        texts: Texts,
    ) -> Result<Nats, ClientError> {
        let encryption = options.tls.as_ref().map(|tls| Encryption::new(tls, Trust::Name));
        Ok(Nats(Arc::new(Cluster {
            book: book.clone(),
            encryption: encryption.transpose().map_err(client_error)?,
            options,
            texts,
            keys,
            timeout,
            subscribers: AtomicU32::new(0),
            may_have_stream: AtomicBool::new(false),
            is_tls_first: OnceLock::new(),
            times: Default::default(),
            stores_since: OnceLock::new(),
        })))
    }
}

impl Driver for Nats {
    fn mark(&self) -> Option<String> {
        Some(format!("{}m", self.0.texts.run()))
    }

    fn client(&self, process: Process) -> Result<Box<dyn Client>, ClientError> {
        let route = Route::new(&self.0.book, None, process);
        Ok(Box::new(Publisher::new(Arc::clone(&self.0), Some(route), self.0.timeout)))
    }

    fn prepare(&self, ready_wait: ReadyWait) -> BoxFuture<'_, Result<(), ClientError>> {
        let ready = retry(ready_wait, READY_TIMEOUT, Unready::Broker, || self.0.prepare());
        Box::pin(async move { ready.await.map_err(client_error) })
    }

    fn is_partly_prepared(&self) -> bool {
        self.0.may_have_stream.load(Ordering::Relaxed)
    }

    fn data(&self) -> Option<String> {
        let stream = self.0.stream();
        match self.0.options.jetstream.as_ref()? {
            JetStream { stream: None, .. } => Some(format!("the stream {stream}")),
            JetStream { ack_wait, .. } => {
                ack_wait.map(|_| format!("the consumers {}s* of {stream}", self.0.texts.run()))
            }
        }
    }

    fn remove_data(&self) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async {
            let server = Route::new(&self.0.book, None, rand::random()).advance()?;
            for api in self.0.removals() {
                match self.0.request(&server, &api, "").await {
                    Err(failure) if !failure.error.to_string().ends_with("not found") => {
                        return Err(failure.error);
                    }
                    _ => {}
                }
            }
            Ok(())
        })
    }

    fn leadership(&self) -> Option<&dyn Leadership> {
        self.0.options.jetstream.is_some().then_some(self)
    }

    fn subscriptions(&self) -> Option<&dyn Subscriptions> {
        Some(self)
    }

    fn run_state(&self) -> Option<&dyn RunState> {
        Some(self)
    }
}

impl Leadership for Nats {
    /// The leader of the stream.
    fn leader(&self) -> BoxFuture<'_, Option<NodeId>> {
        Box::pin(async {
            self.0.options.jetstream.as_ref()?;
            let api = format!("STREAM.INFO.{}", self.0.stream());
            let servers = Server::all(&self.0.book.direct(), None);
            let asked = servers.iter().map(|server| async {
                let question = self.0.request(server, &api, "");
                self.0.times.ask(&NodeId::new(&server.name), LEADER_TIMEOUT, question).await
            });
            let answers = join_all(asked).await.into_iter().zip(&servers);
            let mut leaders = answers.filter_map(|(answer, server)| {
                let (name, info) = answer.ok()?.ok()?;
                (info["cluster"]["leader"] == name || servers.len() == 1).then_some(server)
            });
            let leader = leaders.next()?;
            // During a partition, two servers may each report that they are the leader.
            if leaders.next().is_some() {
                return None;
            }
            leader.node.clone()
        })
    }
}

impl Subscriptions for Nats {
    fn servers(&self) -> Vec<Server> {
        Server::all(&self.0.book, None)
    }

    fn subscriber(&self, number: u32, key: Key) -> Result<Box<dyn Subscriber>, Error> {
        self.0.subscribers.fetch_max(number + 1, Ordering::Relaxed);
        Ok(Box::new(Subscription::new(Arc::clone(&self.0), number, key)))
    }

    fn history(&self) -> Option<Box<dyn History>> {
        let route = Route::new(&self.0.book, None, 0);
        let since = *self.0.stores_since.get()?;
        Some(Box::new(history::Reader { cluster: Arc::clone(&self.0), route, since }))
    }
}

impl RunState for Nats {
    fn state(&self) -> serde_json::Value {
        serde_json::json!(self.0.texts)
    }

    fn resume(&self, texts: serde_json::Value) -> Option<Result<Arc<dyn Driver>, ClientError>> {
        let own = &self.0;
        let texts = serde_json::from_value(texts).ok()?;
        Some(
            Nats::with_texts(&own.book, own.options.clone(), own.keys, own.timeout, texts)
                .map(|driver| Arc::new(driver) as _),
        )
    }
}

impl Protocol for Arc<Cluster> {
    type Connection = Connection;

    async fn connect(&mut self, server: Option<&Server>, _: Key) -> Result<Connection, Error> {
        Cluster::connect(self, server.ok_or(Error::NoNodes)?).await.map_err(|failure| failure.error)
    }

    async fn refresh(&mut self, connection: &mut Connection) -> Result<(), Error> {
        while let Some(incoming) = connection.next().now_or_never().transpose()? {
            if matches!(incoming, Incoming::Ping) {
                connection.send("PONG").await?;
            }
        }
        Ok(())
    }

    async fn publish(
        &mut self,
        connection: &mut Connection,
        key: Key,
        message: Message,
    ) -> Result<Outcome, Error> {
        let subject = self.subject(key);
        let text = self.texts.publish(key, message);
        if self.options.jetstream.is_none() {
            connection.publish(&subject, &text).await?;
            return connection.flush().await.map(|()| Outcome::Ok(Reply::Done));
        }
        let answer = if self.options.sends_ids {
            connection.publish_once(&subject, &text).await
        } else {
            connection.request(&subject, &text).await
        };
        match answer {
            Ok(_) => Ok(Outcome::Ok(Reply::Done)),
            Err(error @ Error::Messaging(MessagingError::NoResponders)) => {
                Ok(Outcome::Fail(error.into()))
            }
            Err(error) => Err(error),
        }
    }
}
