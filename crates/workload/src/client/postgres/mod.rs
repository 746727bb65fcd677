//! The `postgres` client: a single or replicated PostgreSQL, through its native protocol.
//!
//! A process [searches](super::sql) for a session that accepts writes (`target_session_attrs=read-write`). A replica
//! read uses a session with that node.
//!
//! The data is in the schema `firedrill`, with a column `run` in each table. Reads are not balanced among the servers.

mod accounts;
mod connection;
mod encryption;
mod members;
mod objects;
mod rules;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use tokio::time::{Instant, timeout_at};

use super::failure::{Failure, retry};
use super::sql::{PREPARE_TIMEOUT, Servers, SessionSlot};
use super::ssl_mode::SslMode;
use super::tls::Tls;
use super::{Client, ClientError, Driver};
use crate::Model;
use crate::client::answer_times::ANSWER_LIMIT;
use crate::client::{Leadership, Replicas};
use crate::error::{Error, Unready};
use encryption::Access;
use firedrill_core::address_book::AddressBook;
use firedrill_core::secret::Secret;
use firedrill_core::wait::ReadyWait;
use firedrill_record::history::{Call, MemberStatus, Members, Outcome, Process};
use firedrill_record::inventory::NodeId;
use objects::Objects;
pub use rules::read_rules;

const NAME: &str = "postgres";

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
        let user = "postgres".into();
        let database = "postgres".into();
        let sslmode = SslMode::Prefer;
        let tls = Tls::default();
        Login { user, password: None, database, sslmode, tls }
    }
}

/// The driver for PostgreSQL.
#[derive(Debug, Clone)]
pub struct Postgres {
    servers: Arc<Servers<Access>>,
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
        let servers = Access::new(&login).and_then(|access| Servers::new(book, access));
        let servers = Arc::new(servers.map_err(client_error)?);
        Ok(Postgres { servers, objects: Objects::new(run), model, keys, timeout })
    }

    /// Makes it store the elements of sets as texts that a search can find.
    #[must_use]
    pub fn with_labels(mut self, has_labels: bool) -> Postgres {
        self.objects.has_labels = has_labels;
        self
    }

    async fn create_schema(&self) -> Result<(), Failure> {
        let deadline = Instant::now() + self.timeout.max(Duration::from_secs(5));
        if self.model == Model::Access {
            return self.servers.first_session().await.map(drop);
        }
        let accounts = if self.model == Model::Bank { self.keys.max(2) } else { 0 };
        let session = self.servers.first_session().await?;
        let opened = timeout_at(deadline, self.objects.create(&session, accounts)).await;
        opened.unwrap_or_else(|_| Err(Error::ResponseTimeout.into()))
    }
}

fn client_error(error: impl Into<Error>) -> ClientError {
    ClientError { client: NAME, error: error.into() }
}

impl Driver for Postgres {
    fn client(&self, process: Process) -> Result<Box<dyn Client>, ClientError> {
        let slot = SessionSlot::new(&self.servers, process, self.timeout);
        Ok(Box::new(Connection { slot, objects: self.objects.clone(), timeout: self.timeout }))
    }

    fn prepare(&self, ready_wait: ReadyWait) -> BoxFuture<'_, Result<(), ClientError>> {
        Box::pin(async move {
            let ready =
                retry(ready_wait, PREPARE_TIMEOUT, Unready::Sql, || self.create_schema()).await;
            ready.map_err(client_error)
        })
    }

    fn accounts(&self) -> Option<Arc<dyn super::access::Accounts>> {
        Some(Arc::new(self.clone()))
    }

    fn refused_login(&self) -> BoxFuture<'_, Option<ClientError>> {
        Box::pin(async { self.servers.refused_login().await.map(client_error) })
    }

    fn data(&self) -> Option<String> {
        Some(format!("the rows with the run `{}` in the schema `firedrill`", self.objects.run))
    }

    fn remove_data(&self) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async {
            let found = self.servers.find_writable(0, ANSWER_LIMIT).await;
            let (_, session) = found.map_err(|(_, error)| error)?;
            self.objects.remove(&session).await.map_err(|failure| failure.error)
        })
    }

    fn leadership(&self) -> Option<&dyn Leadership> {
        Some(self)
    }

    fn replicas(&self) -> Option<&dyn Replicas> {
        Some(self)
    }
}

impl Postgres {
    /// The primaries, each with its timeline.
    async fn timelines(&self) -> Vec<(u32, NodeId)> {
        let requests = self.servers.all().map(|server| async {
            let status = members::status_within(server, STATUS_TIMEOUT).await.ok()?;
            status.timeline.zip(status.server)
        });
        join_all(requests).await.into_iter().flatten().collect()
    }
}

impl Leadership for Postgres {
    fn leader(&self) -> BoxFuture<'_, Option<NodeId>> {
        Box::pin(async { newest_primary(self.timelines().await) })
    }

    fn refusal(&self) -> Option<String> {
        self.servers.all().next()?.connector.role_refusal.get().cloned()
    }

    fn silent_nodes(&self) -> std::collections::BTreeSet<NodeId> {
        self.servers.times.silent_nodes()
    }

    fn primaries(&self) -> BoxFuture<'_, Option<Vec<NodeId>>> {
        Box::pin(async { Some(self.timelines().await.into_iter().map(|(_, node)| node).collect()) })
    }
}

impl Replicas for Postgres {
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
                Ok::<_, Failure>(if server.status(&session).await?.server.as_ref() == Some(node) {
                    Some(self.objects.execute_call(&session, call, deadline).await)
                } else {
                    None
                })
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
    slot: SessionSlot<Access>,
    objects: Objects,
    timeout: Duration,
}

impl Connection {
    async fn execute_call(&mut self, call: &Call, deadline: Instant) -> Outcome {
        let session = match self.slot.take(deadline, |session| session.client.is_closed()).await {
            Ok(session) => session,
            Err(error) => return Outcome::Fail(error.into()), // nothing was sent
        };
        let (outcome, session) =
            match timeout_at(deadline, self.objects.execute_call(&session, call, deadline)).await {
                Ok(result) => {
                    result.is_read_only.then(self.slot.on_read_only());
                    (result.outcome, result.is_session_usable.then_some(session))
                }
                Err(_) if call.is_read() => (Outcome::Fail("time-out".into()), None),
                Err(_) => (Outcome::Unknown("time-out".into()), None),
            };
        self.slot.finish(outcome, session)
    }
}

impl Client for Connection {
    fn invoke<'a>(&'a mut self, call: &'a Call) -> BoxFuture<'a, Outcome> {
        let deadline = Instant::now() + self.timeout;
        Box::pin(self.execute_call(call, deadline))
    }
    fn node(&self, _call: &Call) -> Option<NodeId> {
        Some(self.slot.node().clone())
    }
}
