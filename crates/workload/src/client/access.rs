//! The model `access` for all clients: credentials that the drill creates, tries, and removes.
//!
//! Each use logs in anew. Clients of databases try the nodes in turn, because each node decides for itself.
//!
//! The released `Call` cannot get further variants, so these calls are recorded as those of registers.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use sha2::{Digest, Sha256};
use tokio::time::{Instant, sleep, timeout};

use super::health::Health;
use super::{Client, ClientError, Driver};
use crate::client::{Leadership, Replicas};
use crate::error::Error;
use firedrill_core::address_book::AddressBook;
use firedrill_core::wait::ReadyWait;
use firedrill_record::history::protection::AccessCall;
use firedrill_record::history::{Call, Key, MemberStatus, Members, Outcome, Process};
use firedrill_record::inventory::NodeId;

/// The number of the credential that is tried before the load.
const TRIAL: Key = 999_999;
/// The time limit of that trial.
const TRIAL_LIMIT: Duration = Duration::from_secs(15);

/// A credential of the drill. Its texts have only lower-case letters, digits and `_`.
#[derive(Clone)]
pub struct Credential {
    /// Unique among all runs.
    pub name: String,
    /// Random.
    pub password: String,
}

impl std::fmt::Debug for Credential {
    fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
        f.write_str(&self.name)
    }
}

/// The users of a database. Callers set the time limits.
pub trait Accounts: Send + Sync {
    /// Creates a user that may read the drill's data at most.
    fn grant<'a>(&'a self, user: &'a Credential) -> BoxFuture<'a, Outcome>;

    /// Removes a user. Succeeds if it does not exist.
    fn revoke<'a>(&'a self, user: &'a Credential) -> BoxFuture<'a, Outcome>;

    /// Whether a node accepts a request of this user. With `is_anonymous`, the request has no password.
    fn is_accepted<'a>(
        &'a self,
        node: &'a NodeId,
        user: &'a Credential,
        is_anonymous: bool,
    ) -> BoxFuture<'a, Result<bool, Error>>;

    /// Removes all users whose names begin with this prefix, on all nodes.
    fn remove_all<'a>(&'a self, prefix: &'a str) -> BoxFuture<'a, Result<(), Error>>;

    /// Whether a node has users. Sentinels do not.
    fn has_users(&self, _node: &NodeId) -> bool {
        true
    }
}

/// The beginning of the names of a run's credentials.
pub fn prefix(run: &str) -> String {
    format!("firedrill_{}_", digest(run, 12))
}

/// The first `length` hexadecimal digits of a text's hash.
pub fn digest(text: &str, length: usize) -> String {
    let digits = Sha256::digest(text).into_iter().flat_map(|byte| [byte >> 4, byte & 15]);
    digits.take(length).filter_map(|digit| char::from_digit(digit.into(), 16)).collect()
}

struct Shared {
    prefix: String,
    seed: u128,
    accounts: Option<Arc<dyn Accounts>>,
    nodes: Vec<NodeId>,
    timeout: Duration,
    turn: AtomicUsize,
    /// The credentials that may be valid.
    valid: Mutex<BTreeSet<Key>>,
}

impl Shared {
    fn credential(&self, key: Key) -> Credential {
        let key = if key == AccessCall::ANONYMOUS { TRIAL } else { key };
        let password = digest(&format!("{}/{key}", self.seed), 32);
        Credential { name: format!("{}{key}", self.prefix), password }
    }

    async fn try_at(&self, node: &NodeId, key: Key) -> Option<Outcome> {
        let accounts = self.accounts.as_ref().filter(|accounts| accounts.has_users(node))?;
        let user = self.credential(key);
        let answer =
            timeout(self.timeout, accounts.is_accepted(node, &user, key == AccessCall::ANONYMOUS));
        Some(match answer.await.unwrap_or(Err(Error::Timeout)) {
            Ok(is_accepted) => AccessCall::answer(is_accepted),
            Err(error) => Outcome::Fail(error.at_server(node).into()),
        })
    }
}

/// A driver whose calls are those of the model `access`.
pub struct WithAccess {
    inner: Arc<dyn Driver>,
    shared: Arc<Shared>,
    health: Arc<Health>,
}

impl std::fmt::Debug for WithAccess {
    fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
        f.write_str(&self.shared.prefix)
    }
}

impl WithAccess {
    /// Wraps the driver of the nodes in this book.
    pub fn new(
        inner: Arc<dyn Driver>,
        book: &AddressBook,
        run: &str,
        timeout: Duration,
    ) -> WithAccess {
        let nodes = book.serving("client");
        let accounts = inner.accounts();
        let valid = Mutex::default();
        let prefix = prefix(run);
        let seed = rand::random();
        let turn = AtomicUsize::new(0);
        let shared = Arc::new(Shared { prefix, seed, accounts, nodes, timeout, turn, valid });
        let probed = shared.clone();
        let probe = move |index: usize| -> BoxFuture<'static, bool> {
            let shared = probed.clone();
            Box::pin(async move {
                let outcome = shared.try_at(&shared.nodes[index], AccessCall::ANONYMOUS).await;
                outcome.is_some_and(|outcome| outcome.is_ok())
            })
        };
        WithAccess { inner, health: Health::new(shared.nodes.len(), Box::new(probe)), shared }
    }

    fn user(&self, inner: Option<Box<dyn Client>>) -> User {
        let shared = self.shared.clone();
        let health = self.health.clone();
        User { inner, shared, health, chosen: Mutex::default() }
    }

    /// Grants a credential and uses it, so that a wrong setting is not taken for lost access.
    async fn try_credential(&self) -> Result<(), Error> {
        let deadline = Instant::now() + TRIAL_LIMIT;
        let mut is_granted = false;
        loop {
            let call = if is_granted { AccessCall::Use(TRIAL) } else { AccessCall::Grant(TRIAL) };
            let why = match self.client(0).map_err(|e| e.error)?.invoke(&call.into()).await {
                outcome if outcome == AccessCall::answer(true) => return Ok(()),
                Outcome::Ok(_) if !std::mem::replace(&mut is_granted, true) => continue,
                Outcome::Ok(_) => "it is refused".into(),
                Outcome::Fail(why) | Outcome::Unknown(why) => why,
            };
            if Instant::now() >= deadline {
                return Err(Error::NewCredential { call: call.name(), why });
            }
            sleep(Duration::from_millis(200)).await;
        }
    }
}

impl Driver for WithAccess {
    fn client(&self, process: Process) -> Result<Box<dyn Client>, ClientError> {
        let inner =
            self.shared.accounts.is_none().then(|| self.inner.client(process)).transpose()?;
        Ok(Box::new(self.user(inner)))
    }

    fn prepare(&self, ready_wait: ReadyWait) -> BoxFuture<'_, Result<(), ClientError>> {
        Box::pin(async move {
            self.inner.prepare(ready_wait).await?;
            self.try_credential().await.map_err(|error| ClientError { client: "access", error })
        })
    }

    fn is_partly_prepared(&self) -> bool {
        self.inner.is_partly_prepared()
    }

    fn take_client_delay(&self) -> Option<Duration> {
        self.inner.take_client_delay()
    }

    fn data(&self) -> Option<String> {
        if self.shared.accounts.is_some() {
            return None;
        }
        self.inner.data()
    }

    fn remove_data(&self) -> BoxFuture<'_, Result<(), Error>> {
        self.inner.remove_data()
    }

    fn remove_credentials(&self, others: Option<Vec<Key>>) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            let Shared { accounts, prefix, valid, .. } = &*self.shared;
            if let Some(accounts) = accounts {
                return accounts.remove_all(prefix).await;
            }
            let is_own = others.is_none();
            valid
                .lock()
                .extend(others.into_iter().flat_map(|others| others.into_iter().chain([TRIAL])));
            let mut client = self.client(0).map_err(|e| e.error)?;
            let all = valid.lock().clone();
            for key in all {
                let (Outcome::Fail(why) | Outcome::Unknown(why)) =
                    client.invoke(&AccessCall::Revoke(key).into()).await
                else {
                    continue;
                };
                // The system may have lost it. Another process does not know its password, so it cannot try it.
                if !is_own
                    || client.invoke(&AccessCall::Use(key).into()).await
                        != AccessCall::answer(false)
                {
                    return Err(Error::external(why));
                }
            }
            Ok(())
        })
    }

    fn leadership(&self) -> Option<&dyn Leadership> {
        self.inner.leadership()
    }

    fn replicas(&self) -> Option<&dyn Replicas> {
        Some(self)
    }
}

impl Replicas for WithAccess {
    fn read_replica<'a>(
        &'a self,
        node: &'a NodeId,
        call: &'a Call,
    ) -> BoxFuture<'a, Option<Outcome>> {
        Box::pin(async {
            match self.inner.client_at(node) {
                None => self.shared.try_at(node, AccessCall::of(call)?.credential()).await,
                inner => Some(self.user(inner).invoke(call).await),
            }
        })
    }

    fn member_statuses(&self) -> BoxFuture<'_, Option<Vec<(NodeId, MemberStatus)>>> {
        Box::pin(self.inner.member_statuses())
    }

    fn members(&self) -> BoxFuture<'_, Option<Members>> {
        Box::pin(self.inner.members())
    }
}

struct User {
    /// The client of the system, if that has no [`Accounts`].
    inner: Option<Box<dyn Client>>,
    shared: Arc<Shared>,
    health: Arc<Health>,
    /// The index of the node for the next use, once it has been announced.
    chosen: Mutex<Option<usize>>,
}

impl User {
    fn choose(&self) -> usize {
        let Shared { accounts, nodes, turn, .. } = &*self.shared;
        let has_users =
            |index: usize| accounts.as_ref().is_some_and(|all| all.has_users(&nodes[index]));
        let next = || {
            self.health.choose(turn.fetch_add(1, Ordering::Relaxed) % nodes.len().max(1), has_users)
        };
        *self.chosen.lock().get_or_insert_with(next)
    }

    /// Sends a call through the client of the system, or else through its [`Accounts`]. `None`: no node can take it.
    async fn send(&mut self, call: AccessCall) -> Option<Outcome> {
        let user = self.shared.credential(call.credential());
        if let Some(client) = &mut self.inner {
            let is_anonymous = call.credential() == AccessCall::ANONYMOUS;
            let user = if is_anonymous { None } else { Some(&user) };
            return Some(client.access(call, user).await);
        }
        let change = match call {
            AccessCall::Grant(_) => self.shared.accounts.as_ref()?.grant(&user),
            AccessCall::Revoke(_) => self.shared.accounts.as_ref()?.revoke(&user),
            _ => return self.try_at_chosen_node(call.credential()).await,
        };
        let outcome = timeout(self.shared.timeout, change).await;
        Some(outcome.unwrap_or_else(|_| Outcome::Unknown(Error::Timeout.into())))
    }

    /// Tries a credential at the chosen node, and notes that node's health. The next use chooses anew.
    async fn try_at_chosen_node(&mut self, key: Key) -> Option<Outcome> {
        let index = self.choose();
        *self.chosen.lock() = None;
        let request = self.shared.try_at(self.shared.nodes.get(index)?, key);
        let is_ok = |outcome: &Option<Outcome>| outcome.iter().all(Outcome::is_ok);
        self.health.observe(index, request, is_ok).await
    }
}

impl Client for User {
    fn invoke<'a>(&'a mut self, call: &'a Call) -> BoxFuture<'a, Outcome> {
        Box::pin(async move {
            let Some(call) = AccessCall::of(call) else {
                return Outcome::Fail(Error::Unsupported.into());
            };
            let outcome =
                self.send(call).await.unwrap_or_else(|| Outcome::Fail(Error::NoNodes.into()));
            let mut valid = self.shared.valid.lock();
            let key = call.credential();
            match (call, &outcome) {
                (AccessCall::Grant(_), Outcome::Ok(_) | Outcome::Unknown(_)) => {
                    _ = valid.insert(key)
                }
                (AccessCall::Revoke(_), Outcome::Ok(_)) => _ = valid.remove(&key),
                _ if key != AccessCall::ANONYMOUS && outcome == AccessCall::answer(true) => {
                    _ = valid.insert(key)
                }
                _ => {}
            }
            outcome
        })
    }

    fn node(&self, call: &Call) -> Option<NodeId> {
        match &self.inner {
            Some(client) => client.node(call),
            None => call.is_read().then(|| self.shared.nodes.get(self.choose()).cloned())?,
        }
    }

    fn startup_allowance(&self) -> Duration {
        self.inner.as_ref().map_or(Duration::ZERO, |client| client.startup_allowance())
    }

    fn wait_until_started(&mut self) -> BoxFuture<'_, ()> {
        match &mut self.inner {
            Some(client) => client.wait_until_started(),
            None => Box::pin(std::future::ready(())),
        }
    }
}
