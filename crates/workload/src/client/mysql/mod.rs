//! The `mysql` client: MySQL or MariaDB, alone, with replicas, or as a Galera cluster.
//!
//! A process [searches](super::sql) for a session with a primary. A replica read uses a session with that node. The
//! leader and the members need no [`Driver::prepare`], and asking for them changes nothing in the database.
//!
//! The data is in the tables `firedrill_*`, each with a column `run`. Reads are not balanced among the servers.

mod errors;
mod login;
mod members;
mod objects;
mod position;
mod protocol;
mod status;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use tokio::time::{Instant, timeout, timeout_at};

use super::catch_up::await_catch_up;
use super::failure::{Failure, retry};
use super::sql::{PREPARE_TIMEOUT, Server, Servers, SessionSlot};
use super::ssl_mode::SslMode;
use super::tls::Tls;
use super::{Client, ClientError, Driver};
use crate::Model;
use crate::client::answer_times::ANSWER_LIMIT;
use crate::client::{Leadership, Replicas};
use crate::error::{Error, Unready};
use firedrill_core::address_book::AddressBook;
use firedrill_core::secret::Secret;
use firedrill_core::wait::ReadyWait;
use firedrill_record::history::{Call, MemberStatus, Members, Outcome, Process};
use firedrill_record::inventory::NodeId;
use login::Access;
pub use login::log_in;
use members::{Report, Topology};
use objects::Objects;
use status::Status;

/// The timeout for a server's status, including the login.
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);

/// The timeout for creating the tables, and up to a million accounts.
const CREATE_TIMEOUT: Duration = Duration::from_secs(30);

/// The login for MySQL or MariaDB.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Login {
    /// The user.
    pub user: String,
    /// The password, if the user needs one.
    pub password: Option<Secret>,
    /// The database for the tables. It is created if it is missing.
    pub database: String,
    /// When to use TLS, and what to verify.
    pub sslmode: SslMode,
    /// The certificates for TLS.
    pub tls: Tls,
}

impl Default for Login {
    fn default() -> Login {
        let user = "root".into();
        let database = "firedrill".into();
        Login { user, password: None, database, sslmode: SslMode::Prefer, tls: Tls::default() }
    }
}

/// The driver for MySQL and MariaDB.
#[derive(Debug, Clone)]
pub struct Mysql {
    servers: Arc<Servers<Access>>,
    book: AddressBook,
    objects: Arc<Objects>,
    /// Where the data is, for users.
    data: String,
    accounts: u32,
    timeout: Duration,
}

impl Mysql {
    /// Returns a driver for the nodes in this book, each at its endpoint `client`. `run` separates the data of
    /// different runs. `keys` is the number of bank accounts. Fails if a node has no such endpoint.
    pub fn new(
        book: &AddressBook,
        login: Login,
        model: Model,
        keys: u32,
        timeout: Duration,
        run: &str,
    ) -> Result<Mysql, ClientError> {
        let database = &login.database;
        let objects = Arc::new(Objects::new(database, run));
        let data = format!("the rows with the run `{run}` in the tables `{database}.firedrill_*`");
        let access = Access::new(login, book.serving("client").len() > 1);
        let servers = access.and_then(|access| Servers::new(book, access)).map_err(client_error)?;
        let accounts = if model == Model::Bank { keys.max(2) } else { 0 };
        Ok(Mysql { servers: servers.into(), book: book.clone(), objects, data, accounts, timeout })
    }

    /// Makes it store the elements of sets as texts that a search can find.
    #[must_use]
    pub fn with_labels(mut self, has_labels: bool) -> Mysql {
        Arc::make_mut(&mut self.objects).has_labels = has_labels;
        self
    }

    async fn topology(&self) -> Topology {
        let in_use = self.servers.last_writable().map(|server| server.node.clone());
        Topology::new(join_all(self.servers.all().map(report)).await, in_use)
    }

    async fn create_tables(&self) -> Result<(), Failure> {
        self.topology().await.check_single_primary().map_err(Failure::settings)?;
        let mut session = self.servers.first_session().await?;
        let created = timeout(CREATE_TIMEOUT, self.objects.create(&mut session, self.accounts));
        created.await.unwrap_or_else(|_| Err(Error::ResponseTimeout.into()))
    }
}

fn client_error(error: Error) -> ClientError {
    ClientError { client: "mysql", error }
}

async fn report(server: &Server<Access>) -> Report {
    let request = async {
        let mut session = server.session(false).await.map_err(|failure| failure.error)?;
        Status::read(&mut session).await
    };
    let status = server.times.ask(&server.node, STATUS_TIMEOUT, request).await.flatten();
    Report::new(&server.book, &server.node, status)
}

/// Returns the state of a server, after it had time to reach the primary's position in `topology`.
async fn member_status(
    topology: &Topology,
    server: &Server<Access>,
    first: &Report,
) -> MemberStatus {
    let (goal, unit) = match topology.lag(first) {
        Ok(lag) => lag,
        Err(member_status) => return member_status,
    };
    let progress = || -> BoxFuture<'_, Result<u64, MemberStatus>> {
        Box::pin(async move { Ok(goal.saturating_sub(topology.lag(&report(server).await)?.0)) })
    };
    await_catch_up(goal, 0, unit, progress).await
}

impl Driver for Mysql {
    fn client(&self, process: Process) -> Result<Box<dyn Client>, ClientError> {
        let slot = SessionSlot::new(&self.servers, process, self.timeout);
        Ok(Box::new(Connection { slot, objects: Arc::clone(&self.objects), timeout: self.timeout }))
    }

    fn prepare(&self, ready_wait: ReadyWait) -> BoxFuture<'_, Result<(), ClientError>> {
        Box::pin(async move {
            let ready =
                retry(ready_wait, PREPARE_TIMEOUT, Unready::Sql, || self.create_tables()).await;
            ready.map_err(client_error)
        })
    }

    fn refused_login(&self) -> BoxFuture<'_, Option<ClientError>> {
        Box::pin(async { self.servers.refused_login().await.map(client_error) })
    }

    fn data(&self) -> Option<String> {
        Some(self.data.clone())
    }

    fn remove_data(&self) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async {
            let found = self.servers.find_writable(0, ANSWER_LIMIT).await;
            let (_, mut session) = found.map_err(|(_, error)| error)?;
            self.objects.remove(&mut session).await
        })
    }

    fn leadership(&self) -> Option<&dyn Leadership> {
        Some(self)
    }

    fn replicas(&self) -> Option<&dyn Replicas> {
        Some(self)
    }
}

impl Leadership for Mysql {
    fn leader(&self) -> BoxFuture<'_, Option<NodeId>> {
        Box::pin(async { self.topology().await.leader() })
    }

    fn silent_nodes(&self) -> std::collections::BTreeSet<NodeId> {
        self.servers.times.silent_nodes()
    }

    fn primaries(&self) -> BoxFuture<'_, Option<Vec<NodeId>>> {
        Box::pin(async { Some(self.topology().await.primary_nodes()) })
    }
}

impl Replicas for Mysql {
    fn read_replica<'a>(
        &'a self,
        node: &'a NodeId,
        call: &'a Call,
    ) -> BoxFuture<'a, Option<Outcome>> {
        Box::pin(async move {
            let server = self.servers.all().find(|s| s.node == *node && call.is_read())?;
            let deadline = Instant::now() + self.timeout;
            let open = async {
                let mut session = server.session(false).await.map_err(|failure| failure.error)?;
                let status = Status::read(&mut session).await?;
                session.is_of_replica = status.role.channels.iter().flatten().next().is_some();
                // A proxy has no replica.
                Ok(Report::new(&self.book, node, Ok(status)).is_direct().then_some(session))
            };
            Some(match timeout_at(deadline, open).await.unwrap_or(Err(Error::Timeout)) {
                Ok(session) => self.objects.execute_call(session?, call, deadline, || ()).await.0,
                Err(error) => Outcome::Fail(error.at_server(node).into()),
            })
        })
    }

    fn member_statuses(&self) -> BoxFuture<'_, Option<Vec<(NodeId, MemberStatus)>>> {
        Box::pin(async {
            let topology = self.topology().await;
            let servers = self.servers.all().zip(&topology.reports);
            let statuses = servers.map(|(server, first)| member_status(&topology, server, first));
            let nodes = self.servers.all().map(|server| server.node.clone()).collect::<Vec<_>>();
            Some(nodes.into_iter().zip(join_all(statuses).await).collect())
        })
    }

    fn members(&self) -> BoxFuture<'_, Option<Members>> {
        Box::pin(async { Some(self.topology().await.members(&self.book)) })
    }
}

/// The connection of one process.
struct Connection {
    slot: SessionSlot<Access>,
    objects: Arc<Objects>,
    timeout: Duration,
}

impl Client for Connection {
    fn invoke<'a>(&'a mut self, call: &'a Call) -> BoxFuture<'a, Outcome> {
        let deadline = Instant::now() + self.timeout;
        Box::pin(async move {
            let session = match self.slot.take(deadline, protocol::Session::is_closed).await {
                Ok(session) => session,
                Err(error) => return Outcome::Fail(error.into()), // nothing was sent
            };
            let on_read_only = self.slot.on_read_only();
            let (outcome, session) =
                self.objects.execute_call(session, call, deadline, on_read_only).await;
            self.slot.finish(outcome, session)
        })
    }
    fn node(&self, _call: &Call) -> Option<NodeId> {
        Some(self.slot.node().clone())
    }
}
