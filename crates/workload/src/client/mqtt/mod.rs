//! The `mqtt` client, for versions 3.1.1 and 5.
//!
//! A message is acknowledged by PUBACK (QoS 1) or by PUBCOMP (QoS 2). QoS 0 has no acknowledgement, so the answer to a
//! ping stands for it: the broker has then read the message.
//!
//! A subscriber with a kept session subscribes again only if the broker has lost that session. With QoS 2, it keeps the
//! identifiers of unreleased messages across connections, as the protocol requires for exactly-once delivery.

mod packets;
mod transport;

use std::collections::HashSet;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt, TryStreamExt};
use tokio::time::timeout;

use super::failure::{Failure, retry};
use super::subscriber::publisher::{Protocol, Publisher};
use super::subscriber::{Inbox, Route, Server, Subscriber, Texts};
use super::tls::{self, Tls, Trust};
use super::tls_stream::{Encryption, is_tls_expected};
use super::wire::{self, Wire};
use super::{Client, ClientError, Driver};
use crate::client::{RunState, Subscriptions};
use crate::error::{Error, MessagingError, Unready};
use firedrill_core::address_book::AddressBook;
use firedrill_core::secret::Secret;
use firedrill_core::wait::ReadyWait;
use firedrill_record::history::{Key, Message, Outcome, Process, Reply};
use packets::{Incoming, Outgoing};
use transport::Transport;

/// How long the brokers may take to start, and one of them to answer before the load.
const READY_TIMEOUT: Duration = Duration::from_secs(30);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// Publishers send no pings while they are idle. If a broker disconnects one, it connects again for its next message.
const PUBLISHER_KEEP_ALIVE: Duration = Duration::from_secs(60);
/// The number of sessions that are removed at the same time.
const REMOVALS: usize = 32;

/// How to use the brokers.
#[derive(Debug, Clone)]
pub struct Options {
    /// Whether to use version 5 instead of 3.1.1.
    pub is_version_5: bool,
    /// The quality of service, from 0 to 2.
    pub qos: u8,
    /// The topic of a channel, with `{run}` and `{key}`.
    pub topic: String,
    /// Whether the broker keeps the sessions of subscribers between their connections.
    pub keeps_session: bool,
    /// Whether a missing session announces a gap.
    pub announces_gaps: bool,
    /// The path of a WebSocket to connect over.
    pub websocket: Option<String>,
    /// The user name and the password.
    pub login: Option<(String, Option<Secret>)>,
    /// `None`: no TLS.
    pub tls: Option<Tls>,
}

/// The driver for MQTT brokers.
#[derive(Debug)]
pub struct Mqtt(Arc<Brokers>);

#[derive(Debug)]
struct Brokers {
    book: AddressBook,
    options: Options,
    encryption: Option<Encryption>,
    texts: Texts,
    timeout: Duration,
    subscribers: AtomicU32,
}

struct Connection {
    wire: Transport,
    is_version_5: bool,
}

impl Connection {
    async fn send(&mut self, packet: Outgoing<'_>) -> Result<(), Error> {
        self.wire.send(&packets::encode(packet, self.is_version_5)?).await
    }

    /// Cancel-safe.
    async fn next(&mut self) -> Result<Incoming, Error> {
        loop {
            match packets::decode(self.wire.input(), self.is_version_5)? {
                Some(packet) => return Ok(packet),
                None => self.wire.fill().await?,
            }
        }
    }
}

fn refused(what: &'static str, reason: String) -> Error {
    MessagingError::Refused { what, reason }.into()
}

fn client_error(error: Error) -> ClientError {
    ClientError { client: "mqtt", error }
}

impl Brokers {
    /// Connects as the client `name`. Also returns whether the broker has a session for it.
    async fn connect(
        &self,
        server: &Server,
        name: &str,
        is_kept: bool,
        keep_alive: Duration,
    ) -> Result<(Connection, bool), Failure> {
        let stream = wire::connect(&server.address).await?;
        let wire = Wire::new(stream, &server.address, self.encryption.as_ref()).await?;
        let wire = Transport::new(wire, &server.address, self.options.websocket.as_deref()).await?;
        let mut connection = Connection { wire, is_version_5: self.options.is_version_5 };
        let login = self.options.login.as_ref().map(|(user, password)| {
            (user.as_str(), password.as_ref().and_then(Secret::reveal).unwrap_or_default())
        });
        // Brokers must accept 23 letters and digits.
        let id = &format!("{}{name}", self.texts.run());
        let keep_alive = u16::try_from(keep_alive.as_secs()).unwrap_or(u16::MAX);
        connection.send(Outgoing::Connect { id, is_kept, keep_alive, login }).await?;
        match connection.next().await? {
            Incoming::Connected { has_session, refusal: None } => Ok((connection, has_session)),
            Incoming::Connected { refusal: Some(reason), .. } if reason.contains("Unavailable") => {
                Err(refused("the connection", reason).into())
            }
            Incoming::Connected { refusal: Some(reason), .. } => {
                Err(Failure::settings(refused("the login", reason)))
            }
            other => {
                Err(Error::UnexpectedResponse { request: "CONNECT", detail: format!("{other:?}") }
                    .into())
            }
        }
    }

    /// Connects without a session, which also removes an earlier one.
    async fn connect_once(&self, server: &Server, name: &str) -> Result<(), Failure> {
        let connected = timeout(ANSWER_TIMEOUT, self.connect(server, name, false, READY_TIMEOUT));
        connected.await.unwrap_or_else(|_| Err(Error::ResponseTimeout.into())).map(drop)
    }

    async fn check_servers(&self) -> Result<(), Failure> {
        let servers = Server::without_standbys(&self.book);
        servers.first().ok_or(Error::NoNodes)?;
        for server in &servers {
            let Err(mut failure) = self.connect_once(server, "ready").await else { continue };
            if self.encryption.is_none()
                && timeout(ANSWER_TIMEOUT, is_tls_expected(&server.address)).await == Ok(true)
            {
                failure = Failure::tls(Error::TlsMismatch(tls::EXPECTED.into()));
            }
            return Err(failure.at_server(&server.name));
        }
        Ok(())
    }
}

impl Mqtt {
    /// Returns a driver for the nodes of this book. Fails if the files for TLS cannot be used.
    pub fn new(
        book: &AddressBook,
        options: Options,
        timeout: Duration,
    ) -> Result<Mqtt, ClientError> {
        Mqtt::with_texts(book, options, timeout, Texts::random())
    }

    fn with_texts(
        book: &AddressBook,
        options: Options,
        timeout: Duration,
        texts: Texts,
    ) -> Result<Mqtt, ClientError> {
        let encryption = options.tls.as_ref().map(|tls| Encryption::new(tls, Trust::Name));
        let encryption = encryption.transpose().map_err(client_error)?;
        let book = book.clone();
        let subscribers = AtomicU32::new(0);
        Ok(Mqtt(Arc::new(Brokers { book, options, encryption, texts, timeout, subscribers })))
    }
}

impl Driver for Mqtt {
    fn mark(&self) -> Option<String> {
        Some(format!("{}m", self.0.texts.run()))
    }

    fn client(&self, process: Process) -> Result<Box<dyn Client>, ClientError> {
        let route = Route::new(&self.0.book, None, process);
        let protocol = Publishing { brokers: Arc::clone(&self.0), process };
        Ok(Box::new(Publisher::new(protocol, Some(route), self.0.timeout)))
    }

    fn prepare(&self, ready_wait: ReadyWait) -> BoxFuture<'_, Result<(), ClientError>> {
        let ready = retry(ready_wait, READY_TIMEOUT, Unready::Broker, || self.0.check_servers());
        Box::pin(async move { ready.await.map_err(client_error) })
    }

    fn data(&self) -> Option<String> {
        let Brokers { options, texts, .. } = &*self.0;
        options.keeps_session.then(|| format!("the sessions of the clients {}s*", texts.run()))
    }

    /// Asks each broker, because they may not share their sessions.
    fn remove_data(&self) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            for server in &Server::all(&self.0.book, None) {
                let numbers = futures::stream::iter(0..self.0.subscribers.load(Ordering::Relaxed));
                let remove = |number| async move {
                    self.0.connect_once(server, &format!("s{number}")).await
                };
                let removed = numbers.map(Ok).try_for_each_concurrent(REMOVALS, remove).await;
                removed.map_err(|failure| failure.at_server(&server.name).error)?;
            }
            Ok(())
        })
    }

    fn subscriptions(&self) -> Option<&dyn Subscriptions> {
        Some(self)
    }

    fn run_state(&self) -> Option<&dyn RunState> {
        Some(self)
    }
}

impl Subscriptions for Mqtt {
    fn servers(&self) -> Vec<Server> {
        Server::all(&self.0.book, None)
    }

    fn subscriber(&self, number: u32, key: Key) -> Result<Box<dyn Subscriber>, Error> {
        self.0.subscribers.fetch_max(number + 1, Ordering::Relaxed);
        let brokers = Arc::clone(&self.0);
        let route = Route::new(&self.0.book, None, number);
        let has_subscribed = false;
        let unreleased = HashSet::new();
        Ok(Box::new(Session { brokers, route, number, key, has_subscribed, unreleased }))
    }
}

impl RunState for Mqtt {
    fn state(&self) -> serde_json::Value {
        serde_json::json!(self.0.texts)
    }

    fn resume(&self, texts: serde_json::Value) -> Option<Result<Arc<dyn Driver>, ClientError>> {
        let own = &self.0;
        let texts = serde_json::from_value(texts).ok()?;
        Some(
            Mqtt::with_texts(&own.book, own.options.clone(), own.timeout, texts)
                .map(|driver| Arc::new(driver) as _),
        )
    }
}

struct Publishing {
    brokers: Arc<Brokers>,
    process: Process,
}

impl Protocol for Publishing {
    type Connection = Connection;

    async fn connect(&mut self, server: Option<&Server>, _: Key) -> Result<Connection, Error> {
        let server = server.ok_or(Error::NoNodes)?;
        let name = format!("p{}", self.process);
        let connected = self.brokers.connect(server, &name, false, PUBLISHER_KEEP_ALIVE).await;
        connected.map(|(connection, _)| connection).map_err(|failure| failure.error)
    }

    async fn refresh(&mut self, connection: &mut Connection) -> Result<(), Error> {
        while connection.next().now_or_never().transpose()?.is_some() {}
        Ok(())
    }

    async fn publish(
        &mut self,
        connection: &mut Connection,
        key: Key,
        message: Message,
    ) -> Result<Outcome, Error> {
        let Brokers { options, texts, .. } = &*self.brokers;
        let topic = &texts.channel(&options.topic, key);
        let text = &texts.publish(key, message);
        let qos = options.qos;
        let id = (message.sequence % u32::from(u16::MAX)) as u16 + 1;
        connection.send(Outgoing::Publish { topic, qos, id, text }).await?;
        if qos == 0 {
            connection.send(Outgoing::Ping).await?;
        }
        loop {
            match connection.next().await? {
                Incoming::Acknowledged { refusal: Some(reason) }
                | Incoming::Received { refusal: Some(reason) } => {
                    // A broker may have passed the message to some subscribers before such an error.
                    let is_uncertain = reason.ends_with("Error") || reason == "QuotaExceeded";
                    let error = refused("the message", reason);
                    return if is_uncertain { Err(error) } else { Ok(Outcome::Fail(error.into())) };
                }
                Incoming::Received { .. } => connection.send(Outgoing::Release(id)).await?,
                Incoming::Acknowledged { .. } | Incoming::Complete | Incoming::Pong => {
                    return Ok(Outcome::Ok(Reply::Done));
                }
                _ => {}
            }
        }
    }
}

/// A subscriber.
struct Session {
    brokers: Arc<Brokers>,
    route: Route,
    number: u32,
    key: Key,
    /// Whether the broker has confirmed the subscription in this session.
    has_subscribed: bool,
    /// The messages with QoS 2 that have arrived, and that the broker may send again.
    unreleased: HashSet<u16>,
}

impl Session {
    async fn run(&mut self, inbox: &mut Inbox) -> Result<Infallible, Error> {
        let server = self.route.choose(inbox)?;
        let brokers = Arc::clone(&self.brokers);
        let Brokers { options, texts, .. } = &*brokers;
        inbox.connect_to(&server.name);
        let name = format!("s{}", self.number);
        let keep_alive = inbox.heartbeat() * 2 + Duration::from_secs(1);
        let connected = brokers.connect(&server, &name, options.keeps_session, keep_alive).await;
        let (mut connection, has_session) = connected.map_err(|failure| failure.error)?;
        if options.keeps_session && options.qos > 0 {
            inbox.declare_resumable();
        }
        if !has_session {
            self.has_subscribed = false;
            self.unreleased.clear();
            if options.announces_gaps {
                inbox.announce_gap("no session");
            }
        }
        if self.has_subscribed {
            inbox.confirm();
        } else {
            let topic = &texts.channel(&options.topic, self.key);
            connection.send(Outgoing::Subscribe { topic, qos: options.qos }).await?;
        }
        loop {
            let answer = match inbox.next(connection.next()).await? {
                None => Outgoing::Ping,
                Some(Incoming::Subscribed { refusal: Some(reason) }) => {
                    return Err(refused("the subscription", reason));
                }
                Some(Incoming::Subscribed { refusal: None }) => {
                    self.has_subscribed = true;
                    inbox.confirm();
                    continue;
                }
                Some(Incoming::Publish { qos, id, payload }) => {
                    if qos < 2 || self.unreleased.insert(id) {
                        inbox.receive(texts, &String::from_utf8_lossy(&payload));
                    }
                    match qos {
                        0 => continue,
                        1 => Outgoing::Acknowledge(id),
                        _ => Outgoing::Received(id),
                    }
                }
                Some(Incoming::Release(id)) => {
                    self.unreleased.remove(&id);
                    Outgoing::Complete(id)
                }
                Some(_) => continue,
            };
            connection.send(answer).await?;
        }
    }
}

impl Subscriber for Session {
    fn listen<'a>(&'a mut self, inbox: &'a mut Inbox) -> BoxFuture<'a, Result<Infallible, Error>> {
        Box::pin(self.run(inbox))
    }
}
