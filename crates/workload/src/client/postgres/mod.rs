//! The `postgres` client: a single or replicated PostgreSQL, through its native protocol.
//!
//! A process tries one node after another until it finds a session that accepts writes
//! (`target_session_attrs=read-write`). It keeps this session until the session breaks or becomes read-only, and then
//! continues with the next node. A replica read uses a session with that node.
//!
//! The data is in the schema `firedrill`, with a column `run` in each table. Reads are not balanced among the servers.

mod connection;
mod encryption;
mod members;
mod objects;
mod session;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use tokio::time::{Instant, timeout, timeout_at};

use super::failure::{Cause, Failure, retry};
use super::ssl_mode::SslMode;
use super::tls::Tls;
use super::{Client, ClientError, Driver};
use crate::Model;
use crate::error::{Error, PostgresError, Unready};
use connection::Session;
use firedrill_check::history::{Call, MemberStatus, Members, Outcome, Process};
use firedrill_check::inventory::{AddressBook, NodeId};
use firedrill_core::secret::Secret;
use objects::Objects;
use session::{Search, Servers, host_and_port};

const NAME: &str = "postgres";

/// How long `prepare` waits for a server that accepts writes.
const PREPARE_TIMEOUT: Duration = Duration::from_secs(60);

/// The timeout for a server to report whether it is in recovery.
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);

/// The login for PostgreSQL.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Login {
    /// The role. It must own the schema `firedrill`, or be allowed to create it.
    pub user: String,
    /// The password, if the role needs one.
    pub password: Option<Secret>,
    /// The database.
    pub database: String,
    /// When to use TLS, and what to verify.
    pub sslmode: SslMode,
    /// The certificates for TLS.
    pub tls: Tls,
}

impl Default for Login {
    fn default() -> Login {
        let (user, database) = ("postgres".into(), "postgres".into());
        let (sslmode, tls) = (SslMode::Prefer, Tls::default());
        Login { user, password: None, database, sslmode, tls }
    }
}

/// The driver for PostgreSQL.
#[derive(Debug, Clone)]
pub struct Postgres {
    servers: Arc<Servers>,
    objects: Objects,
    model: Model,
    keys: u32,
    timeout: Duration,
}

impl Postgres {
    /// Returns a driver for the nodes in this book, each at its endpoint `client`. `run` separates the data of
    /// different runs. `keys` is the number of bank accounts. Fails if a node has no such endpoint.
    pub fn new(
        book: &AddressBook,
        login: Login,
        model: Model,
        keys: u32,
        timeout: Duration,
        run: &str,
    ) -> Result<Postgres, ClientError> {
        let nodes = book.serving("client");
        for node in &nodes {
            let endpoints = book.endpoints(node);
            let Some(address) = endpoints.get("client") else {
                let (node, endpoints) = (node.clone(), endpoints.into_keys().collect());
                return Err(client_error(Error::MissingEndpoint { node, endpoints }));
            };
            host_and_port(address).ok_or_else(|| {
                let (node, address) = (node.clone(), address.clone());
                client_error(PostgresError::InvalidEndpoint { node, address })
            })?;
        }
        if nodes.is_empty() {
            return Err(client_error(Error::NoNodes));
        }
        let servers = Arc::new(Servers::new(nodes, book, &login).map_err(client_error)?);
        Ok(Postgres { servers, objects: Objects::new(run), model, keys, timeout })
    }

    fn connection(&self, process: Process) -> Connection {
        Connection {
            servers: Arc::clone(&self.servers),
            objects: self.objects.clone(),
            timeout: self.timeout,
            current: self.servers.wrap_index(process as usize),
            session: None,
            search: None,
        }
    }

    async fn create_schema(&self) -> Result<(), Failure> {
        let deadline = Instant::now() + self.timeout.max(Duration::from_secs(5));
        let accounts = if self.model == Model::Bank { self.keys.max(2) } else { 0 };
        let attempt_timeout = Duration::from_secs(2);
        // Check the certificates of all servers, because each may become the primary.
        let refusal = self.servers.refusal(attempt_timeout).await;
        if let Some(failure) = refusal.clone().filter(|failure| failure.cause == Cause::Tls) {
            return Err(failure);
        }
        let found = self.servers.find_writable(0, attempt_timeout).await;
        let (_, session) = found.map_err(|(_, error)| refusal.unwrap_or(error.into()))?;
        let opened = timeout_at(deadline, self.objects.create(&session, accounts)).await;
        opened.unwrap_or_else(|_| Err(Error::ResponseTimeout.into()))
    }
}

fn client_error(error: impl Into<Error>) -> ClientError {
    ClientError { client: NAME, error: error.into() }
}

impl Driver for Postgres {
    fn client(&self, process: Process) -> Result<Box<dyn Client>, ClientError> {
        Ok(Box::new(self.connection(process)))
    }

    fn prepare(&self) -> BoxFuture<'_, Result<(), ClientError>> {
        Box::pin(async {
            let ready = retry(PREPARE_TIMEOUT, Unready::Postgres, || self.create_schema()).await;
            ready.map_err(client_error)
        })
    }

    fn leader(&self) -> BoxFuture<'_, Option<NodeId>> {
        Box::pin(async {
            let requests = self.servers.all().map(|server| async {
                let status = timeout(STATUS_TIMEOUT, members::status(server)).await.ok()?.ok()?;
                status.timeline.zip(status.server)
            });
            newest_primary(join_all(requests).await.into_iter().flatten().collect())
        })
    }

    fn read_replica<'a>(
        &'a self,
        node: &'a NodeId,
        call: &'a Call,
    ) -> BoxFuture<'a, Option<Outcome>> {
        Box::pin(async move {
            let server = self.servers.all().find(|server| server.node == *node)?;
            if !call.is_read() {
                return None;
            }
            let deadline = Instant::now() + self.timeout;
            let read = async {
                let session = server.session(false).await?;
                // A proxy has no replica.
                Ok::<_, Failure>(
                    match server.status(&session).await?.server.as_ref() == Some(node) {
                        true => Some(self.objects.execute_call(&session, call, deadline).await),
                        false => None,
                    },
                )
            };
            Some(match timeout_at(deadline, read).await {
                Ok(Ok(result)) => result?.outcome,
                Ok(Err(failure)) => Outcome::Fail(failure.at_server(node).error.into()),
                Err(_) => Outcome::Fail(format!("{node}: time-out").into()),
            })
        })
    }

    fn member_statuses(&self) -> BoxFuture<'_, Option<Vec<(NodeId, MemberStatus)>>> {
        Box::pin(async { Some(self.check_members().await) })
    }

    fn members(&self) -> BoxFuture<'_, Option<Members>> {
        Box::pin(self.identify_members())
    }

    fn data(&self) -> Option<String> {
        Some(format!("the rows with the run `{}` in the schema `firedrill`", self.objects.run))
    }

    fn remove_data(&self) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async {
            let found = self.servers.find_writable(0, Duration::from_secs(2)).await;
            let (_, session) = found.map_err(|(_, error)| error)?;
            self.objects.remove(&session).await.map_err(|failure| failure.error)
        })
    }
}

/// Returns the primary with the newest timeline, because an old primary that was cut off still considers itself the
/// primary. `None`: no server is a primary, or two have the same timeline.
fn newest_primary(mut primaries: Vec<(u32, NodeId)>) -> Option<NodeId> {
    primaries.sort();
    primaries.dedup(); // a server may have answered through its proxies too
    let (timeline, node) = primaries.pop()?;
    primaries.last().is_none_or(|(before, _)| *before < timeline).then_some(node)
}

/// The connection of one process.
struct Connection {
    servers: Arc<Servers>,
    objects: Objects,
    timeout: Duration,
    /// The index of the session's server, or of the server to try first.
    current: usize,
    /// A session that accepts writes and has no pending answer.
    session: Option<Session>,
    /// The search for a server, until a session is open.
    search: Option<Search>,
}

impl Connection {
    /// Returns a new session that accepts writes. If none is found by the deadline, the search continues for the next
    /// call.
    async fn find_session(&mut self, deadline: Instant) -> Result<Session, Error> {
        let (current, attempt_timeout) = (self.current, self.timeout / 2);
        let begin = || Search::begin(Arc::clone(&self.servers), current, attempt_timeout);
        let search = self.search.get_or_insert_with(begin);
        let Some(found) = search.wait(deadline).await else {
            return Err(PostgresError::SearchTimeout.into());
        };
        self.search = None;
        let (current, found) = match found {
            Ok((current, session)) => (current, Ok(session)),
            Err((current, error)) => (current, Err(error)),
        };
        self.current = current;
        found
    }

    async fn execute_call(&mut self, call: &Call, deadline: Instant) -> Outcome {
        // Discard a session that broke while it was idle. No call was sent on it.
        let session = match self.session.take().filter(|session| !session.client.is_closed()) {
            Some(session) => session,
            None => match self.find_session(deadline).await {
                Ok(session) => session,
                Err(error) => return Outcome::Fail(error.into()), // nothing was sent
            },
        };
        let name = self.servers.name(self.current);
        let (outcome, session) =
            match timeout_at(deadline, self.objects.execute_call(&session, call, deadline)).await {
                Ok(result) => (result.outcome, result.is_session_usable.then_some(session)),
                Err(_) if call.is_read() => (Outcome::Fail("time-out".into()), None),
                Err(_) => (Outcome::Unknown("time-out".into()), None),
            };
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

impl Client for Connection {
    fn invoke<'a>(&'a mut self, call: &'a Call) -> BoxFuture<'a, Outcome> {
        let deadline = Instant::now() + self.timeout;
        Box::pin(self.execute_call(call, deadline))
    }
    fn node(&self, _call: &Call) -> Option<NodeId> {
        Some(self.servers.name(self.current).clone())
    }
}
