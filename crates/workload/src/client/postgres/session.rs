//! Finds the servers, and opens sessions with them.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::future::join_all;
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_postgres::Config;

use super::Login;
use super::connection::{Session, error_message};
use super::encryption::{Access, SessionError};
use crate::client::failure::{Cause, Failure};
use crate::client::hedging::first_success;
use crate::error::{Error, PostgresError};
use firedrill_check::inventory::{AddressBook, NodeId};
use firedrill_core::runtime;
use firedrill_core::secret::Secret;

/// Splits an address. Returns `None` if it is not `host:port`.
pub(super) fn host_and_port(address: &str) -> Option<(&str, u16)> {
    let (host, port) = address.rsplit_once(':')?;
    Some((host.trim_start_matches('[').trim_end_matches(']'), port.parse().ok()?))
}

/// A node's server, and the login for it.
#[derive(Debug)]
pub(super) struct Server {
    pub(super) node: NodeId,
    access: Arc<Access>,
    /// Has the server's address, at the node's endpoint `client`.
    pub(super) book: AddressBook,
}

/// All servers.
#[derive(Debug)]
pub(super) struct Servers {
    all: Vec<Server>,
    /// The index of the server that last accepted writes. Out of range: none has yet.
    last_writable: AtomicUsize,
}

impl Servers {
    /// `nodes` must not be empty. Fails if a file of the TLS options cannot be used.
    pub(super) fn new(
        nodes: Vec<NodeId>,
        book: &AddressBook,
        login: &Login,
    ) -> Result<Servers, Error> {
        let mut config = Config::new();
        config.user(&login.user).dbname(&login.database).application_name("firedrill");
        // Without a password, the crate does not report that the server demands one.
        config.password(login.password.as_ref().and_then(Secret::reveal).unwrap_or_default());
        let access = Arc::new(Access::new(config, login.sslmode, &login.tls)?);
        let server = |node| Server { node, access: Arc::clone(&access), book: book.clone() };
        let all = nodes.into_iter().map(server).collect();
        Ok(Servers { all, last_writable: AtomicUsize::new(usize::MAX) })
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Server> {
        self.all.iter()
    }
    /// Converts a number to a server's index, modulo the number of servers.
    pub(super) fn wrap_index(&self, number: usize) -> usize {
        number.checked_rem(self.all.len()).unwrap_or(0)
    }
    pub(super) fn name(&self, index: usize) -> &NodeId {
        &self.all[self.wrap_index(index)].node
    }

    /// Finds a session that accepts writes, and returns it with the index of its server. Tries each server once, for
    /// at most `attempt_timeout`: first the one that last accepted writes, then the others, beginning with `first`. The
    /// error contains the index to try first next time. In that case, only logins have been sent.
    pub(super) async fn find_writable(
        &self,
        first: usize,
        attempt_timeout: Duration,
    ) -> Result<WritableSession, SearchError> {
        let last_writable = self.last_writable.load(Ordering::Relaxed);
        let all = (first..first + self.all.len()).map(|number| self.wrap_index(number));
        let preferred = self.all.get(last_writable).map(|_| last_writable).into_iter();
        let indexes = preferred.chain(all.filter(|index| *index != last_writable));
        let attempts = indexes.map(async |index| {
            let server = &self.all[index];
            match timeout(attempt_timeout, server.session(true)).await {
                Ok(Ok(session)) => Ok((index, session)),
                Ok(Err(failure)) => Err(failure.at_server(&server.node).error),
                Err(_) => Err(Error::ConnectTimeout.at_server(&server.node)),
            }
        });
        match first_success(attempts, Error::NoNodes).await {
            Ok((index, session)) => {
                self.last_writable.store(index, Ordering::Relaxed);
                Ok((index, session))
            }
            Err(last) => Err((
                self.wrap_index(first + 1),
                PostgresError::NoWritableServer(last.into()).into(),
            )),
        }
    }
}

impl Servers {
    /// Logs in to all servers. Returns the first failure that another attempt would not change.
    pub(super) async fn refusal(&self, attempt_timeout: Duration) -> Option<Failure> {
        let logins = self.all.iter().map(async |server| {
            let failure = timeout(attempt_timeout, server.session(false)).await.ok()?.err()?;
            let failure = match failure.cause {
                Cause::Settings => server.explain(failure, attempt_timeout).await,
                _ => failure,
            };
            Some(failure.at_server(&server.node)).filter(|failure| failure.cause != Cause::Server)
        });
        join_all(logins).await.into_iter().flatten().rev().max_by_key(|failure| failure.cause)
    }
}

/// The index of a server, and a session with it that accepts writes.
pub(super) type WritableSession = (usize, Session);
/// The index of the server to try first next time, and the reason for the failure.
pub(super) type SearchError = (usize, Error);

/// A search for a server that accepts writes. The search continues when an operation stops waiting for it. If each
/// operation started new logins, a busy server might never complete one.
pub(super) struct Search(JoinHandle<Result<WritableSession, SearchError>>);

impl Search {
    pub(super) fn begin(servers: Arc<Servers>, first: usize, attempt_timeout: Duration) -> Search {
        Search(runtime::spawn(async move { servers.find_writable(first, attempt_timeout).await }))
    }
    /// Returns `None` if the search has not finished by the deadline.
    pub(super) async fn wait(
        &mut self,
        deadline: Instant,
    ) -> Option<Result<WritableSession, SearchError>> {
        let done = timeout_at(deadline, &mut self.0).await.ok()?;
        Some(done.unwrap_or_else(|e| Err((0, PostgresError::SearchAborted(e.to_string()).into()))))
    }
}

impl Drop for Search {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl Server {
    /// Opens a session. `writable`: the server must accept writes.
    pub(super) async fn session(&self, writable: bool) -> Result<Session, Failure> {
        let address = self.book.endpoint(&self.node, "client").ok_or(Error::UnknownAddress)?;
        let (host, port) = host_and_port(&address).ok_or(PostgresError::InvalidAddress)?;
        let session = self.access.open(host, port).await.map_err(SessionError::into_failure)?;
        if writable
            && session.is_read_only().await.map_err(|e| Error::External(error_message(&e)))?
        {
            return Err(PostgresError::ReadOnly.into());
        }
        Ok(session)
    }

    /// Finds out whether the server refused a login only because it was not encrypted.
    async fn explain(&self, failure: Failure, limit: Duration) -> Failure {
        let needs_tls = async {
            let address = self.book.endpoint(&self.node, "client")?;
            let (host, port) = host_and_port(&address)?;
            Some(self.access.needs_tls(host, port).await)
        };
        match timeout(limit, needs_tls).await {
            Ok(Some(true)) => Failure::tls(PostgresError::TlsRequired),
            _ => failure,
        }
    }
}
