//! What the clients of SQL databases share: the servers, and the search for one that accepts writes.
//!
//! A process tries one node after another until it finds a session that accepts writes. It keeps this session until the
//! session breaks or becomes read-only, and then continues with the next node.

mod logins;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout, timeout_at};

use super::demotions::Demotions;
use super::failure::{Cause, Failure};
use super::hedging::first_success;
use super::ssl_mode::SslMode;
use super::tls::{Tls, Trust};
use crate::client::answer_times::{ANSWER_LIMIT, AnswerTimes};
use crate::error::{Error, SqlError};
use firedrill_core::address_book::AddressBook;
use firedrill_core::runtime;
use firedrill_record::history::{Outcome, Process};
use firedrill_record::inventory::NodeId;
use logins::{Login, Logins};

/// How long `prepare` waits for a server that accepts writes.
pub(super) const PREPARE_TIMEOUT: Duration = Duration::from_secs(60);

/// Logs in to the servers of one kind of database.
pub(super) trait Connector: Send + Sync + 'static {
    /// A session with one server.
    type Session: Send + 'static;

    /// Opens a session. `writable`: the server must accept writes.
    fn connect(
        &self,
        host: &str,
        port: u16,
        writable: bool,
    ) -> impl Future<Output = Result<Self::Session, Failure>> + Send;

    /// Returns the reason for a refused login, if further attempts reveal more than the server's message.
    fn explain(&self, _host: &str, _port: u16) -> impl Future<Output = Option<Failure>> + Send {
        std::future::ready(None)
    }
}

/// Like libpq, every mode verifies the authority if there is a file for it.
pub(super) fn trust(mode: SslMode, tls: &Tls) -> Trust {
    match mode {
        SslMode::VerifyFull => Trust::Name,
        SslMode::VerifyCa => Trust::Authority,
        _ if tls.ca.is_some() => Trust::Authority,
        _ => Trust::Anything,
    }
}

/// Splits an address. Returns `None` if it is not `host:port`.
pub(super) fn host_and_port(address: &str) -> Option<(&str, u16)> {
    let (host, port) = address.rsplit_once(':')?;
    Some((host.trim_start_matches('[').trim_end_matches(']'), port.parse().ok()?))
}

/// A node's server, and the login for it.
#[derive(Debug)]
pub(super) struct Server<C> {
    pub(super) node: NodeId,
    pub(super) connector: Arc<C>,
    /// Has the server's address, at the node's endpoint `client`.
    pub(super) book: AddressBook,
    /// Shared by all servers.
    pub(super) times: Arc<AnswerTimes>,
    logins: Logins,
    demotions: Demotions,
}

impl<C: Connector> Server<C> {
    /// Opens a session. `writable`: the server must accept writes.
    pub(super) async fn session(&self, writable: bool) -> Result<C::Session, Failure> {
        let address = self.book.endpoint(&self.node, "client").ok_or(Error::UnknownAddress)?;
        let (host, port) = host_and_port(&address).ok_or(SqlError::InvalidAddress)?;
        self.connector.connect(host, port, writable).await
    }

    async fn explain(&self, failure: Failure, limit: Duration) -> Failure {
        let reason = async {
            let address = self.book.endpoint(&self.node, "client")?;
            let (host, port) = host_and_port(&address)?;
            self.connector.explain(host, port).await
        };
        timeout(limit, reason).await.ok().flatten().unwrap_or(failure)
    }
}

/// All servers.
#[derive(Debug)]
pub(super) struct Servers<C> {
    all: Vec<Arc<Server<C>>>,
    /// The index of the server that last accepted writes. Out of range: none has yet.
    last_writable: AtomicUsize,
    pub(super) times: Arc<AnswerTimes>,
}

/// The index of a server and a session with it that accepts writes, or else the index of the server to try first next
/// time and the reason for the failure.
type SearchResult<S> = Result<(usize, S), (usize, Error)>;

/// The logins of a process that continue after their timeout, by the index of their server.
type SlowLogins<S> = Mutex<BTreeMap<usize, Login<S>>>;

impl<C: Connector> Servers<C> {
    /// Returns the servers at the nodes' endpoints `client`. Fails if there are none, or if one is not `host:port`.
    pub(super) fn new(book: &AddressBook, connector: C) -> Result<Servers<C>, Error> {
        let connector = Arc::new(connector);
        let mut all = vec![];
        let times = Arc::<AnswerTimes>::default();
        for node in book.serving("client") {
            let mut endpoints = book.endpoints(&node);
            let Some(address) = endpoints.remove("client") else {
                let endpoints = endpoints.into_keys().collect();
                return Err(Error::MissingEndpoint { node, endpoints });
            };
            if host_and_port(&address).is_none() {
                return Err(SqlError::InvalidEndpoint { node, address }.into());
            }
            let connector = Arc::clone(&connector);
            let book = book.clone();
            all.push(Arc::new(Server {
                node,
                connector,
                book,
                times: times.clone(),
                logins: Logins::new(),
                demotions: Demotions::default(),
            }));
        }
        if all.is_empty() {
            return Err(Error::NoNodes);
        }
        Ok(Servers { all, times, last_writable: AtomicUsize::new(usize::MAX) })
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Server<C>> {
        self.all.iter().map(Arc::as_ref)
    }
    /// Returns the server that last accepted writes.
    pub(super) fn last_writable(&self) -> Option<&Server<C>> {
        self.all().nth(self.last_writable.load(Ordering::Relaxed))
    }
    /// Converts a number to a server's index, modulo the number of servers.
    fn wrap_index(&self, number: usize) -> usize {
        number.checked_rem(self.all.len()).unwrap_or(0)
    }

    /// Finds a session that accepts writes. Tries each server once, for at most `attempt_timeout`: first the one that
    /// last accepted writes, then the others, beginning with `first`. After an error, only logins have been sent.
    pub(super) async fn find_writable(
        &self,
        first: usize,
        attempt_timeout: Duration,
    ) -> SearchResult<C::Session> {
        self.search(first, attempt_timeout, &SlowLogins::default()).await
    }

    async fn search(
        &self,
        first: usize,
        attempt_timeout: Duration,
        slow: &SlowLogins<C::Session>,
    ) -> SearchResult<C::Session> {
        let last_writable = self.last_writable.load(Ordering::Relaxed);
        let all = (first..first + self.all.len()).map(|number| self.wrap_index(number));
        let preferred = self.all.get(last_writable).map(|_| last_writable).into_iter();
        let indexes = preferred.chain(all.filter(|index| *index != last_writable));
        let attempts = indexes.map(|index| self.attempt(index, attempt_timeout, slow));
        match first_success(attempts, Error::NoNodes).await {
            Ok((index, session)) => {
                slow.lock().clear();
                self.last_writable.store(index, Ordering::Relaxed);
                Ok((index, session))
            }
            Err(last) => {
                Err((self.wrap_index(first + 1), SqlError::NoWritableServer(last.into()).into()))
            }
        }
    }

    async fn attempt(
        &self,
        index: usize,
        limit: Duration,
        slow: &SlowLogins<C::Session>,
    ) -> Result<(usize, C::Session), Error> {
        let server = &self.all[index];
        let mut login = slow.lock().remove(&index);
        let own = Arc::clone(server);
        let connect = Box::pin(async move { own.session(true).await });
        let session = server.logins.attempt(&mut login, connect, limit).await;
        slow.lock().extend(login.map(|login| (index, login)));
        session.map(|session| (index, session)).map_err(|e| e.at_server(&server.node).error)
    }

    /// Finds a session that accepts writes, before the load. The failure says whether another attempt may succeed.
    pub(super) async fn first_session(&self) -> Result<C::Session, Failure> {
        let attempt_timeout = ANSWER_LIMIT;
        // Check the certificates of all servers, because each may become the primary.
        let logins = self.all().map(|server| Self::refusal(server, attempt_timeout));
        let refusals = join_all(logins).await.into_iter().flatten();
        let refusal = refusals.rev().max_by_key(|failure| failure.cause);
        if let Some(failure) = refusal.clone().filter(|failure| failure.cause == Cause::Tls) {
            return Err(failure);
        }
        let found = self.find_writable(0, attempt_timeout).await;
        found.map(|(_, session)| session).map_err(|(_, error)| refusal.unwrap_or(error.into()))
    }

    /// The error of a server that refuses the login.
    pub(super) async fn refused_login(&self) -> Option<Error> {
        let logins = self.all().map(|server| Self::refusal(server, ANSWER_LIMIT));
        let failure = join_all(logins).await.into_iter().flatten().next()?;
        Some(failure.error)
    }

    /// Logs in to a server. Returns the failure if another attempt would not change it.
    async fn refusal(server: &Server<C>, limit: Duration) -> Option<Failure> {
        let failure = timeout(limit, server.session(true)).await.ok()?.err()?;
        let failure = match failure.cause {
            Cause::Settings => server.explain(failure, limit).await,
            _ => failure,
        };
        Some(failure.at_server(&server.node)).filter(|failure| failure.cause != Cause::Server)
    }
}

/// Keeps the session of one process between its calls.
pub(super) struct SessionSlot<C: Connector> {
    servers: Arc<Servers<C>>,
    attempt_timeout: Duration,
    /// The index of the session's server, or of the server to try first.
    current: usize,
    /// A session that accepts writes and has no pending answer.
    session: Option<C::Session>,
    /// The demotions of its server when it was opened.
    demotions: u64,
    /// The search for a server, until a session is open. It continues when an operation stops waiting for it. If each
    /// operation started new logins, a busy server might never complete one.
    search: Option<JoinHandle<SearchResult<C::Session>>>,
    slow: Arc<SlowLogins<C::Session>>,
}

impl<C: Connector> SessionSlot<C> {
    /// `attempt_timeout` limits the login at one server.
    pub(super) fn new(
        servers: &Arc<Servers<C>>,
        process: Process,
        attempt_timeout: Duration,
    ) -> SessionSlot<C> {
        let (servers, current) = (Arc::clone(servers), servers.wrap_index(process as usize));
        let slow = Arc::default();
        SessionSlot {
            servers,
            attempt_timeout,
            current,
            session: None,
            demotions: 0,
            search: None,
            slow,
        }
    }

    /// The node of the session, or the one to try first.
    pub(super) fn node(&self) -> &NodeId {
        if self.session.is_none()
            && let Some(preferred) = self.servers.last_writable()
        {
            return &preferred.node;
        }
        &self.servers.all[self.current].node
    }

    /// Takes the session, or finds a new one if it has become useless. After an error, no call has been sent.
    pub(super) async fn take(
        &mut self,
        deadline: Instant,
        is_closed: fn(&mut C::Session) -> bool,
    ) -> Result<C::Session, Error> {
        if let Some(mut session) = self.session.take()
            && self.demotions == self.servers.all[self.current].demotions.count()
            && !is_closed(&mut session)
        {
            return Ok(session);
        }
        // The search of an earlier operation may have failed long ago.
        if self.search.is_some()
            && let Ok(session) = self.await_search(deadline).await
        {
            return Ok(session);
        }
        self.await_search(deadline).await
    }

    /// Waits for the search, which it starts if there is none.
    async fn await_search(&mut self, deadline: Instant) -> Result<C::Session, Error> {
        let search = self.search.get_or_insert_with(|| {
            let servers = Arc::clone(&self.servers);
            let first = self.current;
            let attempt_timeout = self.attempt_timeout;
            let slow = Arc::clone(&self.slow);
            runtime::spawn(async move { servers.search(first, attempt_timeout, &slow).await })
        });
        let found = timeout_at(deadline, search).await.map_err(|_| SqlError::SearchTimeout)?;
        self.search = None;
        let (current, found) = match found.map_err(|e| SqlError::SearchAborted(e.to_string()))? {
            Ok((current, session)) => (current, Ok(session)),
            Err((current, error)) => (current, Err(error)),
        };
        self.current = current;
        self.demotions = self.servers.all[current].demotions.count();
        found
    }

    /// Returns a function that makes all processes leave the server of this call.
    pub(super) fn on_read_only(&self) -> impl Fn() + use<C> {
        let server = Arc::clone(&self.servers.all[self.current]);
        let count = self.demotions;
        move || server.demotions.report(count)
    }

    /// Ends a call, and adds the server's name to its outcome. `session` is `None` if it cannot be used again.
    pub(super) fn finish(&mut self, outcome: Outcome, session: Option<C::Session>) -> Outcome {
        let name = &self.servers.all[self.current].node;
        let outcome = match outcome {
            Outcome::Ok(reply) => Outcome::Ok(reply),
            Outcome::Fail(reason) => Outcome::Fail(format!("{name}: {reason}").into()),
            Outcome::Unknown(reason) => Outcome::Unknown(format!("{name}: {reason}").into()),
        };
        self.session = session;
        if self.session.is_none() {
            self.current = self.servers.wrap_index(self.current + 1);
        }
        outcome
    }
}

impl<C: Connector> Drop for SessionSlot<C> {
    fn drop(&mut self) {
        self.search.iter().for_each(JoinHandle::abort);
    }
}
