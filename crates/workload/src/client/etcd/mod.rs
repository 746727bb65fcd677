//! The `etcd` client: etcd v3 (3.4 and later) through its JSON gateway, for all models.
//!
//! Each process uses one member, chosen by the process number, over its own connection. While that member does not
//! answer, the process uses the next one. Reads are linearizable. A replica read is a serializable read in etcd.
//!
//! All written data is under `firedrill/RUN/`.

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
use firedrill_check::history::{self, Call, Outcome, Process, Standing};
use firedrill_check::inventory::{AddressBook, NodeId};
use firedrill_core::secret::Secret;
use gateway::{Access, Gateway, Members, unchanged};
use login::Login;
use objects::Objects;

const NAME: &str = "etcd";

/// How long `prepare` waits for etcd to answer.
const PREPARE: Duration = Duration::from_secs(30);

/// Refusals that another attempt does not change, with their remedies.
const REFUSALS: [(&str, &str); 4] = [
    ("authentication failed", "check `username` and `password`"),
    ("user name is empty", "etcd has users: set `username` and `password`"),
    (
        "permission denied",
        "the user must be allowed to read and write keys that begin with `firedrill/`",
    ),
    (
        "CommonName",
        "etcd with users refuses this client certificate over its JSON gateway: set `username`, \
         `password`, and a `cert` without a common name",
    ),
];

/// The timeout of a health probe.
const PROBE: Duration = Duration::from_secs(1);

/// The timeout for a member to name the leader.
const STATUS: Duration = Duration::from_millis(500);

/// The timeout for a member to remove the data of a run.
const REMOVAL: Duration = Duration::from_secs(5);

/// The driver for etcd.
#[derive(Debug, Clone)]
pub struct Etcd {
    members: Arc<Members>,
    objects: Objects,
    model: Model,
    keys: u32,
    timeout: Duration,
    known: members::Known,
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
            let known = book.endpoints(node).into_keys().collect::<Vec<_>>();
            if !known.iter().any(|name| name == "client") {
                let known = if known.is_empty() { "none".to_string() } else { known.join(", ") };
                let what = "has no endpoint `client`";
                return Err(error(format!("node {node} {what} (it has: {known})")));
            }
        }
        if nodes.is_empty() {
            return Err(error("no node to connect to".into()));
        }
        let tls = tls::plain().map_err(|e| error(e.to_string()))?;
        let access = Access { scheme: "http", tls, login: None };
        let members = Arc::new(Members { nodes, book: book.clone(), access });
        let (objects, known) = (Objects::new(run), Default::default());
        let health = health(&members, objects.clone());
        Ok(Etcd {
            members,
            objects,
            model,
            keys,
            timeout,
            known,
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
            Some(tls) => Access {
                scheme: "https",
                tls: tls.config().map_err(|e| error(e.to_string()))?,
                login,
            },
            None => Access { login, ..self.members.access.clone() },
        };
        let Members { nodes, book, .. } = &*self.members;
        let members = Arc::new(Members { nodes: nodes.clone(), book: book.clone(), access });
        let health = health(&members, self.objects.clone());
        Ok(Etcd { members, health, ..self })
    }

    fn gateway(&self, first: usize) -> Result<Gateway, ClientError> {
        Gateway::new(Arc::clone(&self.members), first, self.timeout).map_err(error)
    }

    /// Finds out why a member does not answer as expected.
    async fn explain(&self, place: usize, why: String) -> Failure {
        let Members { nodes, book, access } = &*self.members;
        let address = book.endpoint(&nodes[place], "client");
        let url = address.map(|address| format!("{}://{address}/health", access.scheme));
        match tls::wrong_scheme(url.as_deref()).await {
            Some(why) => Failure::tls(why.into()).at(&nodes[place]),
            None => classify(why),
        }
    }

    /// Opens the bank accounts that do not exist yet. For other models, only reads a key to check that etcd answers.
    async fn open(&self, etcd: &mut Gateway) -> Result<(), String> {
        let deadline = || Instant::now() + self.timeout.max(Duration::from_secs(1));
        let any = [self.objects.account(0)];
        etcd.snapshot(&any, false, deadline()).await.map_err(|t| t.why)?;
        let accounts = if self.model == Model::Bank { self.keys.max(2) } else { 0 };
        for account in 0..accounts {
            let name = self.objects.account(account);
            let absent = vec![unchanged(&name, 0)];
            let put = [(name, Model::OPENING_BALANCE.to_string())];
            etcd.commit(absent, &put, deadline()).await.map_err(|t| t.why)?;
        }
        Ok(())
    }
}

/// Adds the remedy for a refusal that another attempt does not change.
fn classify(why: String) -> Failure {
    match REFUSALS.iter().find(|(refusal, _)| why.contains(refusal)) {
        Some((_, remedy)) => Failure::settings(format!("{why}; {remedy}")),
        None if why.contains(tls::REJECTED) => Failure::tls(why),
        None if why.contains("authentication is not enabled") => {
            format!("{why}; remove `username`, or enable authentication").into()
        }
        None => why.into(),
    }
}

fn error(why: String) -> ClientError {
    ClientError { client: NAME, why }
}

/// Probes a member with a linearizable read, which needs a majority, as the clients' own requests do.
fn health(members: &Arc<Members>, objects: Objects) -> Arc<Health> {
    let nodes = members.nodes.len();
    let members = Arc::clone(members);
    let probe = move |place| -> BoxFuture<'static, bool> {
        let gateway = Gateway::new(Arc::clone(&members), place, PROBE);
        let any = [objects.account(0)];
        Box::pin(async move {
            let Ok(mut etcd) = gateway else { return false };
            etcd.snapshot(&any, false, Instant::now() + PROBE).await.is_ok()
        })
    };
    Health::new(nodes, Box::new(probe))
}

impl Driver for Etcd {
    fn client(&self, process: Process) -> Result<Box<dyn Client>, ClientError> {
        let etcd = self.gateway(process as usize)?;
        let (objects, health) = (self.objects.clone(), Arc::clone(&self.health));
        let home = process as usize % self.members.nodes.len();
        Ok(Box::new(Connection { etcd, objects, timeout: self.timeout, home, health }))
    }

    fn prepare(&self) -> BoxFuture<'_, Result<(), ClientError>> {
        Box::pin(async {
            let next = AtomicUsize::new(0);
            let attempt = || async {
                let first = next.fetch_add(1, Ordering::Relaxed) % self.members.nodes.len();
                let mut etcd = self.gateway(first).map_err(|e| e.why)?;
                match self.open(&mut etcd).await {
                    Ok(()) => Ok(()),
                    Err(why) => Err(self.explain(first, why).await),
                }
            };
            retry(PREPARE, "etcd was not ready", attempt).await.map_err(error)
        })
    }

    fn leader(&self) -> BoxFuture<'_, Option<NodeId>> {
        Box::pin(async move {
            let asked = (0..self.members.nodes.len()).map(|place| self.status(place, STATUS));
            self.leader_of(&join_all(asked).await).await.map(|(_, node)| node)
        })
    }

    fn read_replica<'a>(
        &'a self,
        node: &'a NodeId,
        call: &'a Call,
    ) -> BoxFuture<'a, Option<Outcome>> {
        Box::pin(async move {
            let deadline = Instant::now() + self.timeout;
            let place = self.members.nodes.iter().position(|id| id == node)?;
            let mut etcd = match self.gateway(place) {
                Ok(etcd) => etcd,
                Err(e) => return Some(Outcome::Fail(e.why.into())),
            };
            let read = self.objects.read(&mut etcd, call, true, deadline).await?;
            Some(read.map_or_else(|trouble| Outcome::Fail(trouble.why.into()), Outcome::Ok))
        })
    }

    fn standings(&self) -> BoxFuture<'_, Option<Vec<(NodeId, Standing)>>> {
        Box::pin(async { Some(self.ask_members().await) })
    }

    fn members(&self) -> BoxFuture<'_, Option<history::Members>> {
        Box::pin(async { Some(self.identify_members().await) })
    }

    fn data(&self) -> Option<String> {
        Some(format!("the keys with the prefix `{}/`", self.objects.prefix))
    }

    fn remove_data(&self) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async {
            let mut etcd = self.gateway(0).map_err(|e| e.why)?;
            let mut deleted = Ok(());
            // After an error, the gateway continues with the next member.
            for _ in &self.members.nodes {
                deleted = etcd.delete(&self.objects.prefix, Instant::now() + REMOVAL).await;
                if deleted.is_ok() {
                    break;
                }
            }
            deleted.map_err(|trouble| trouble.why)
        })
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
    /// The member that it asks next.
    fn place(&self) -> usize {
        self.health.choose(self.home, |place| self.etcd.is_open(place))
    }
}

impl Client for Connection {
    fn invoke<'a>(&'a mut self, call: &'a Call) -> BoxFuture<'a, Outcome> {
        let deadline = Instant::now() + self.timeout;
        let place = self.place();
        self.etcd.turn_to(place);
        let answer = self.objects.ask(&mut self.etcd, call, deadline);
        Box::pin(self.health.observe(place, answer, Outcome::is_ok))
    }
    fn node(&self, _call: &Call) -> Option<NodeId> {
        self.etcd.at(self.place()).cloned()
    }
}
