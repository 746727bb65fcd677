//! The `etcd` client: etcd v3 (3.4 and later) through its JSON gateway, for all models.
//!
//! Each process uses one member, chosen by the process number, over its own connection. While that member does not
//! answer, the process uses the next one. Reads are linearizable. A replica read is a serializable read in etcd.
//!
//! All written data is under `firedrill/RUN/`.

mod accounts;
mod exchange;
mod gateway;
mod identity;
mod login;
mod members;
mod objects;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use tokio::time::Instant;

use super::failure::{Failure, retry};
use super::health::Health;
use super::tls::{self, Tls};
use super::{Client, ClientError, Driver};
use crate::Model;
use crate::client::{Leadership, Replicas};
use crate::error::{Error, EtcdError, Unready};
use firedrill_core::address_book::AddressBook;
use firedrill_core::secret::Secret;
use firedrill_core::wait::ReadyWait;
use firedrill_record::history::{self, Call, MemberStatus, Outcome, Process};
use firedrill_record::inventory::NodeId;
use gateway::{Access, Gateway, Members, revision_equals};
use login::Login;
use objects::Objects;

const NAME: &str = "etcd";

/// How long `prepare` waits for etcd to answer.
const PREPARE_TIMEOUT: Duration = Duration::from_secs(30);

/// Adds a remedy to an error.
type Remedy = fn(Box<Error>) -> EtcdError;

/// etcd's messages of refusals that another attempt does not change. Its codes do not distinguish them.
const REFUSALS: [(&str, Remedy); 4] = [
    ("authentication failed", EtcdError::WrongCredentials),
    ("user name is empty", EtcdError::LoginRequired),
    ("permission denied", EtcdError::PermissionDenied),
    ("CommonName", EtcdError::CommonName),
];

/// The timeout of a health probe.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// The timeout for a member to name the leader.
const STATUS_TIMEOUT: Duration = Duration::from_millis(500);

/// The timeout for a member to remove the data of a run.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(5);

/// The driver for etcd.
#[derive(Debug, Clone)]
pub struct Etcd {
    times: Arc<super::answer_times::AnswerTimes>,
    members: Arc<Members>,
    objects: Objects,
    model: Model,
    keys: u32,
    timeout: Duration,
    known_ids: members::KnownIds,
    owners: identity::Owners,
    /// The health of the members, shared by all clients.
    health: Arc<Health>,
}

impl Etcd {
    /// Returns a driver for the members in this book, each at its endpoint `client`. `run` separates the data of
    /// different runs. `keys` is the number of bank accounts. Fails if a member has no such endpoint.
    pub fn new(
        book: &AddressBook,
        model: Model,
        keys: u32,
        timeout: Duration,
        run: &str,
    ) -> Result<Etcd, ClientError> {
        let nodes = book.serving("client");
        for node in &nodes {
            let endpoints = book.endpoints(node).into_keys().collect::<Vec<_>>();
            if !endpoints.iter().any(|name| name == "client") {
                return Err(client_error(Error::MissingEndpoint { node: node.clone(), endpoints }));
            }
        }
        if nodes.is_empty() {
            return Err(client_error(Error::NoNodes));
        }
        let tls = tls::plain().map_err(client_error)?;
        let access = Access { scheme: "http", tls, login: None };
        let members = Arc::new(Members { nodes, book: book.clone(), access });
        let objects = Objects::new(run);
        let known_ids = Default::default();
        let health = health(&members, objects.clone());
        Ok(Etcd {
            times: Arc::default(),
            members,
            objects,
            model,
            keys,
            timeout,
            known_ids,
            owners: Default::default(),
            health,
        })
    }

    /// Logs in with this user and password, and uses TLS with these options.
    pub fn with_access(
        self,
        login: Option<(String, Secret)>,
        tls: Option<&Tls>,
    ) -> Result<Etcd, ClientError> {
        let login = login.map(Login::new);
        let access = match tls {
            Some(tls) => {
                let tls = tls.config().map_err(client_error)?;
                Access { scheme: "https", tls, login }
            }
            None => Access { login, ..self.members.access.clone() },
        };
        let Members { nodes, book, .. } = &*self.members;
        let members = Arc::new(Members { nodes: nodes.clone(), book: book.clone(), access });
        let health = health(&members, self.objects.clone());
        Ok(Etcd { members, health, ..self })
    }

    fn gateway(&self, first: usize) -> Result<Gateway, ClientError> {
        Gateway::new(Arc::clone(&self.members), first, self.timeout).map_err(client_error)
    }

    /// Finds out why a member does not answer as expected.
    async fn explain(&self, index: usize, error: Error) -> Failure {
        let Members { nodes, book, access } = &*self.members;
        let address = book.endpoint(&nodes[index], "client");
        let url = address.map(|address| format!("{}://{address}/health", access.scheme));
        match tls::wrong_scheme(url.as_deref()).await {
            Some(reason) => {
                Failure::tls(Error::TlsMismatch(reason.into())).at_server(&nodes[index])
            }
            None => classify(error),
        }
    }

    /// Opens the bank accounts that do not exist yet. For other models, only reads a key to check that etcd answers.
    async fn open_accounts(&self, etcd: &mut Gateway) -> Result<(), Error> {
        let deadline = || Instant::now() + self.timeout.max(Duration::from_secs(1));
        let any_key = [self.objects.account(0)];
        etcd.snapshot(&any_key, false, deadline()).await.map_err(|e| e.error)?;
        let accounts = if self.model == Model::Bank { self.keys.max(2) } else { 0 };
        for account in 0..accounts {
            let name = self.objects.account(account);
            let absent = vec![revision_equals(&name, 0)];
            let put = [(name, Model::OPENING_BALANCE.to_string())];
            etcd.commit(absent, &put, deadline()).await.map_err(|e| e.error)?;
        }
        Ok(())
    }
}

/// Adds the remedy for a refusal that another attempt does not change.
fn classify(error: Error) -> Failure {
    let message = error.to_string();
    match REFUSALS.iter().find(|(refusal, _)| message.contains(refusal)) {
        Some((_, remedy)) => Failure::settings(remedy(error.into())),
        None if matches!(error.without_context(), Error::CertificateRejected(_)) => {
            Failure::tls(error)
        }
        // etcd's message, whose code is that of other errors too.
        None if message.contains("authentication is not enabled") => {
            EtcdError::AuthenticationDisabled(error.into()).into()
        }
        None => error.into(),
    }
}

fn client_error(error: impl Into<Error>) -> ClientError {
    ClientError { client: NAME, error: error.into() }
}

/// Probes a member with a linearizable read, which needs a majority, as the clients' own requests do.
fn health(members: &Arc<Members>, objects: Objects) -> Arc<Health> {
    let nodes = members.nodes.len();
    let members = Arc::clone(members);
    let probe = move |index| -> BoxFuture<'static, bool> {
        let gateway = Gateway::new(Arc::clone(&members), index, PROBE_TIMEOUT);
        let any_key = [objects.account(0)];
        Box::pin(async move {
            let Ok(mut etcd) = gateway else { return false };
            etcd.snapshot(&any_key, false, Instant::now() + PROBE_TIMEOUT).await.is_ok()
        })
    };
    Health::new(nodes, Box::new(probe))
}

impl Etcd {
    /// Makes it store the elements of sets as texts that a search can find.
    #[must_use]
    pub fn with_labels(mut self, has_labels: bool) -> Etcd {
        self.objects.has_labels = has_labels;
        self
    }
}

impl Driver for Etcd {
    fn client(&self, process: Process) -> Result<Box<dyn Client>, ClientError> {
        let etcd = self.gateway(process as usize)?;
        let objects = self.objects.clone();
        let health = Arc::clone(&self.health);
        let home = process as usize % self.members.nodes.len();
        Ok(Box::new(Connection { etcd, objects, timeout: self.timeout, home, health }))
    }

    fn prepare(&self, ready_wait: ReadyWait) -> BoxFuture<'_, Result<(), ClientError>> {
        Box::pin(async move {
            let next = AtomicUsize::new(0);
            let attempt = || async {
                let first = next.fetch_add(1, Ordering::Relaxed) % self.members.nodes.len();
                let mut etcd = self.gateway(first).map_err(|e| e.error)?;
                match self.open_accounts(&mut etcd).await {
                    Ok(()) => Ok(()),
                    Err(error) => Err(self.explain(first, error).await),
                }
            };
            retry(ready_wait, PREPARE_TIMEOUT, Unready::Etcd, attempt).await.map_err(client_error)
        })
    }

    fn accounts(&self) -> Option<Arc<dyn super::access::Accounts>> {
        Some(Arc::new(self.clone()))
    }

    fn data(&self) -> Option<String> {
        Some(format!("the keys with the prefix `{}/`", self.objects.prefix))
    }

    fn remove_data(&self) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async {
            let mut etcd = self.gateway(0).map_err(|e| e.error)?;
            let mut deleted = Ok(());
            // After an error, the gateway continues with the next member.
            for _ in &self.members.nodes {
                deleted = etcd.delete(&self.objects.prefix, Instant::now() + REMOVAL_TIMEOUT).await;
                if deleted.is_ok() {
                    break;
                }
            }
            deleted.map_err(|failure| failure.error)
        })
    }

    fn leadership(&self) -> Option<&dyn Leadership> {
        Some(self)
    }

    fn replicas(&self) -> Option<&dyn Replicas> {
        Some(self)
    }
}

impl Leadership for Etcd {
    fn leader(&self) -> BoxFuture<'_, Option<NodeId>> {
        Box::pin(async move {
            let requests =
                (0..self.members.nodes.len()).map(|index| self.status(index, STATUS_TIMEOUT));
            self.leader_of(&join_all(requests).await).await.map(|(_, node)| node)
        })
    }
}

impl Replicas for Etcd {
    fn read_replica<'a>(
        &'a self,
        node: &'a NodeId,
        call: &'a Call,
    ) -> BoxFuture<'a, Option<Outcome>> {
        Box::pin(async move {
            let deadline = Instant::now() + self.timeout;
            let index = self.members.nodes.iter().position(|id| id == node)?;
            let mut etcd = match self.gateway(index) {
                Ok(etcd) => etcd,
                Err(e) => return Some(Outcome::Fail(e.error.into())),
            };
            let read = self.objects.read(&mut etcd, call, true, deadline).await?;
            Some(read.map_or_else(|failure| Outcome::Fail(failure.error.into()), Outcome::Ok))
        })
    }

    fn member_statuses(&self) -> BoxFuture<'_, Option<Vec<(NodeId, MemberStatus)>>> {
        Box::pin(async { Some(self.check_members().await) })
    }

    fn members(&self) -> BoxFuture<'_, Option<history::Members>> {
        Box::pin(async { Some(self.identify_members().await) })
    }
}

/// The connection of one process.
struct Connection {
    etcd: Gateway,
    objects: Objects,
    timeout: Duration,
    /// The member to use while it answers.
    home: usize,
    health: Arc<Health>,
}

impl Connection {
    /// Returns the index of the member for the next request.
    fn next_member(&self) -> usize {
        self.health.choose(self.home, |index| self.etcd.is_open(index))
    }
}

impl Client for Connection {
    fn invoke<'a>(&'a mut self, call: &'a Call) -> BoxFuture<'a, Outcome> {
        let deadline = Instant::now() + self.timeout;
        let index = self.next_member();
        self.etcd.switch_to(index);
        let response = self.objects.execute(&mut self.etcd, call, deadline);
        Box::pin(self.health.observe(index, response, Outcome::is_ok))
    }
    fn node(&self, _call: &Call) -> Option<NodeId> {
        self.etcd.node_at(self.next_member()).cloned()
    }
}
