//! Finds the servers, and opens sessions with them.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::future::join_all;
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_postgres::Config;

use super::super::attempts::first_success;
use super::super::failure::{Cause, Failure};
use super::Login;
use super::connection::{Session, said};
use super::encryption::{Access, Refused};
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
    known: AtomicUsize,
}

impl Servers {
    /// `nodes` must not be empty. Fails if a file of the TLS options cannot be used.
    pub(super) fn new(
        nodes: Vec<NodeId>,
        book: &AddressBook,
        login: &Login,
    ) -> Result<Servers, String> {
        let mut config = Config::new();
        config.user(&login.user).dbname(&login.database).application_name("firedrill");
        // Without a password, the crate does not report that the server demands one.
        config.password(login.password.as_ref().and_then(Secret::reveal).unwrap_or_default());
        let access = Arc::new(Access::new(config, login.sslmode, &login.tls)?);
        let server = |node| Server { node, access: Arc::clone(&access), book: book.clone() };
        let all = nodes.into_iter().map(server).collect();
        Ok(Servers { all, known: AtomicUsize::new(usize::MAX) })
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Server> {
        self.all.iter()
    }
    /// Converts a number to a server's index, modulo the number of servers.
    pub(super) fn place(&self, number: usize) -> usize {
        number.checked_rem(self.all.len()).unwrap_or(0)
    }
    pub(super) fn name(&self, place: usize) -> &NodeId {
        &self.all[self.place(place)].node
    }

    /// Finds a session that accepts writes, and returns it with the index of its server. Tries each server once, for
    /// at most `each`: first the one that last accepted writes, then the others, beginning with `first`. The error
    /// contains the index to try first next time. In that case, only logins have been sent.
    pub(super) async fn writable(&self, first: usize, each: Duration) -> Result<Found, Missed> {
        let known = self.known.load(Ordering::Relaxed);
        let all = (first..first + self.all.len()).map(|number| self.place(number));
        let known_first = self.all.get(known).map(|_| known).into_iter();
        let places = known_first.chain(all.filter(|place| *place != known));
        let attempts = places.map(async |place| {
            let server = &self.all[place];
            match timeout(each, server.session(true)).await {
                Ok(Ok(session)) => Ok((place, session)),
                Ok(Err(failure)) => Err(failure.at(&server.node).why),
                Err(_) => Err(format!("{}: no connection in time", server.node)),
            }
        });
        match first_success(attempts, String::new()).await {
            Ok((place, session)) => {
                self.known.store(place, Ordering::Relaxed);
                Ok((place, session))
            }
            Err(last) => Err((
                self.place(first + 1),
                format!("no server accepts writes; the last error: {last}"),
            )),
        }
    }
}

impl Servers {
    /// Logs in to all servers. Returns the first failure that another attempt would not change.
    pub(super) async fn refusal(&self, each: Duration) -> Option<Failure> {
        let asked = self.all.iter().map(async |server| {
            let failure = timeout(each, server.session(false)).await.ok()?.err()?;
            let failure = match failure.cause {
                Cause::Settings => server.explain(failure, each).await,
                _ => failure,
            };
            Some(failure.at(&server.node)).filter(|failure| failure.cause != Cause::Server)
        });
        join_all(asked).await.into_iter().flatten().rev().max_by_key(|failure| failure.cause)
    }
}

/// The index of a server, and a session with it that accepts writes.
pub(super) type Found = (usize, Session);
/// The index of the server to try first next time, and the reason for the failure.
pub(super) type Missed = (usize, String);

/// A search for a server that accepts writes. The search continues when an operation stops waiting for it. If each
/// operation started new logins, a busy server might never complete one.
pub(super) struct Search(JoinHandle<Result<Found, Missed>>);

impl Search {
    pub(super) fn begin(servers: Arc<Servers>, first: usize, each: Duration) -> Search {
        Search(runtime::spawn(async move { servers.writable(first, each).await }))
    }
    /// Returns `None` if the search has not finished by the deadline.
    pub(super) async fn wait(&mut self, deadline: Instant) -> Option<Result<Found, Missed>> {
        let done = timeout_at(deadline, &mut self.0).await.ok()?;
        Some(done.unwrap_or_else(|e| {
            Err((0, format!("the search for a primary ended unexpectedly: {e}")))
        }))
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
        let address = self.book.endpoint(&self.node, "client").ok_or("its address is unknown")?;
        let (host, port) = host_and_port(&address).ok_or("its address is not host:port")?;
        let session = self.access.open(host, port).await.map_err(Refused::failure)?;
        if writable && session.is_read_only().await.map_err(|e| said(&e))? {
            return Err("database does not allow writes".into());
        }
        Ok(session)
    }

    /// Finds out whether the server refused a login only because it was not encrypted.
    async fn explain(&self, failure: Failure, patience: Duration) -> Failure {
        let needs_tls = async {
            let address = self.book.endpoint(&self.node, "client")?;
            let (host, port) = host_and_port(&address)?;
            Some(self.access.needs_tls(host, port).await)
        };
        match timeout(patience, needs_tls).await {
            Ok(Some(true)) => Failure::tls(
                "the server refuses connections without TLS; remove `sslmode: disable`".into(),
            ),
            _ => failure,
        }
    }
}
