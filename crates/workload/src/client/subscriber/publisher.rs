//! A publisher that keeps a connection, for any protocol.
//!
//! Invariant: a call sends its message at most once. It fails only if it was not sent, or if the server refused it.

use std::time::Duration;

use futures::future::BoxFuture;
use tokio::time::{Instant, timeout, timeout_at};

use super::{Route, Server};
use crate::Error;
use crate::client::Client;
use firedrill_record::history::{Call, Key, Message, Outcome};
use firedrill_record::inventory::NodeId;

/// How long a publisher tries the server that has closed its idle connection.
const SAME_SERVER_LIMIT: Duration = Duration::from_millis(250);

/// How to publish with a protocol.
pub trait Protocol: Send + 'static {
    /// An open connection.
    type Connection: Send;
    /// Connects and logs in. `server`: `None` if the publisher has no route.
    fn connect(
        &mut self,
        server: Option<&Server>,
        key: Key,
    ) -> impl Future<Output = Result<Self::Connection, Error>> + Send;
    /// Handles the input since the last message, without waiting. Fails if the connection has ended.
    fn refresh(
        &mut self,
        connection: &mut Self::Connection,
    ) -> impl Future<Output = Result<(), Error>> + Send;
    /// Sends a message, and waits for the server's answer. After an error, the outcome is unknown.
    fn publish(
        &mut self,
        connection: &mut Self::Connection,
        key: Key,
        message: Message,
    ) -> impl Future<Output = Result<Outcome, Error>> + Send;
}

/// The client of one publisher.
pub struct Publisher<P: Protocol> {
    protocol: P,
    /// `None`: it uses a common URL.
    route: Option<Route>,
    timeout: Duration,
    server: Option<Server>,
    connection: Option<P::Connection>,
}

impl<P: Protocol> Publisher<P> {
    pub fn new(protocol: P, route: Option<Route>, timeout: Duration) -> Publisher<P> {
        Publisher { protocol, route, timeout, server: None, connection: None }
    }

    async fn open(&mut self, key: Key) -> Result<P::Connection, Error> {
        if let Some(mut connection) = self.connection.take() {
            if self.protocol.refresh(&mut connection).await.is_ok() {
                return Ok(connection);
            }
            // An idle publisher answers no ping, so its server may be healthy, and the next one down.
            if let Some(server) = &self.server
                && let Ok(Ok(connection)) =
                    timeout(SAME_SERVER_LIMIT, self.protocol.connect(Some(server), key)).await
            {
                return Ok(connection);
            }
        }
        loop {
            self.server = self.route.as_mut().map(Route::advance).transpose()?;
            let result = self.protocol.connect(self.server.as_ref(), key).await;
            if !result.as_ref().is_err_and(Error::is_unreachable) {
                self.route.iter_mut().for_each(Route::restart);
            }
            if !self.route.as_ref().is_some_and(Route::has_further_entry) {
                return result;
            }
        }
    }

    fn locate(&self, error: Error) -> Error {
        match &self.server {
            Some(server) => error.at_server(&server.name),
            None => error,
        }
    }

    async fn publish(&mut self, key: Key, message: Message) -> Outcome {
        let deadline = Instant::now() + self.timeout;
        let opened = timeout_at(deadline, self.open(key)).await;
        let mut connection = match opened.unwrap_or(Err(Error::ConnectTimeout)) {
            Ok(connection) => connection,
            Err(error) => return Outcome::Fail(self.locate(error).into()),
        };
        let answer =
            timeout_at(deadline, self.protocol.publish(&mut connection, key, message)).await;
        match answer.unwrap_or(Err(Error::Timeout)) {
            Ok(outcome) => {
                self.connection = Some(connection);
                outcome
            }
            Err(error) => Outcome::Unknown(self.locate(error).into()),
        }
    }
}

impl<P: Protocol> Client for Publisher<P> {
    fn invoke<'a>(&'a mut self, call: &'a Call) -> BoxFuture<'a, Outcome> {
        Box::pin(async move {
            match *call {
                Call::Append { key, message } => self.publish(key, message).await,
                _ => Outcome::Fail(format!("not a message: {call:?}").into()),
            }
        })
    }

    fn prepare_resend(&mut self) -> bool {
        true
    }

    fn prefer(&mut self, server: &str) {
        self.route.iter_mut().for_each(|route| route.prefer(server));
    }

    fn node(&self, _: &Call) -> Option<NodeId> {
        match self.connection {
            Some(_) => self.server.as_ref()?.node.clone(),
            None => self.route.as_ref()?.peek()?.node,
        }
    }
}
