//! The `redis` client: a Redis primary with replicas. It finds the primary as applications do: through Sentinel if
//! nodes have an endpoint `sentinel`, or else by the roles that the servers report. In a cluster, each key has its own
//! primary.
//!
//! A process keeps its connection until the connection breaks or the server reports that it is not a primary any
//! more. Only then does the process look for the primary again. Most client libraries work this way, which is why
//! writes are lost when a primary is cut off.
//!
//! The client connects only to nodes, whichever address a Sentinel or a cluster announces. It does not retry. All of
//! its data is under `firedrill:RUN:`.

mod accounts;
mod cluster;
mod connect;
mod directory;
mod identity;
mod members;
mod objects;
mod slots;
#[cfg(test)]
mod tests;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ::redis::cmd;
use futures::future::{BoxFuture, join_all};
use tokio::time::{Instant, timeout, timeout_at};

use super::failure::{Cause, Failure, retry};
use super::tls::{Tls, Trust};
use super::tls_stream::Encryption;
use super::{Client, ClientError, Driver};
use crate::client::answer_times::ANSWER_LIMIT;
use crate::client::{Leadership, Replicas};
use crate::error::{Error, RedisClientError, Unready};
use cluster::Links;
use connect::{Link, SERVER_LOGIN};
use directory::{Directory, SENTINEL, SERVER};
use firedrill_core::address_book::AddressBook;
use firedrill_core::secret::Secret;
use firedrill_core::wait::ReadyWait;
use firedrill_record::history::{Call, MemberStatus, Members, Outcome, Process};
use firedrill_record::inventory::NodeId;
use objects::Objects;
use slots::{Cluster, slot};

const NAME: &str = "redis";

/// How long `prepare` waits for a primary, and for every node to report its role.
const PREPARE_TIMEOUT: Duration = Duration::from_secs(30);

/// The timeout for a node to report its role.
const STATUS_TIMEOUT: Duration = Duration::from_millis(500);

/// The maximum number of keys that one command removes.
const DELETE_BATCH: usize = 500;

/// The settings to connect to servers and Sentinels.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Options {
    /// The name under which the Sentinels monitor the primary.
    pub master: String,
    /// The login for the servers.
    pub login: Login,
    /// The login for the Sentinels.
    pub sentinel: Login,
    /// TLS for servers and Sentinels. `None`: without TLS.
    pub tls: Option<Tls>,
}

impl Default for Options {
    fn default() -> Options {
        let (login, sentinel) = Default::default();
        Options { master: "mymaster".into(), login, sentinel, tls: None }
    }
}

/// A login for Redis. By default, the client does not log in.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Login {
    /// The user, if it differs from Redis's default user.
    pub username: Option<String>,
    /// The password.
    pub password: Option<Secret>,
}

/// The driver for Redis.
#[derive(Debug, Clone)]
pub struct Redis {
    directory: Arc<Directory>,
    objects: Objects,
    timeout: Duration,
    /// The nodes that store data. The others are Sentinels or proxies. Set by `prepare`.
    servers: Arc<OnceLock<BTreeSet<NodeId>>>,
}

impl Redis {
    /// Returns a driver for the nodes in this book, with servers at the endpoint `client` and Sentinels at
    /// `sentinel`. A node may have both endpoints and run only one of the two. `run` separates the data of different
    /// runs. Fails if no node can be a server.
    pub fn new(
        book: &AddressBook,
        options: Options,
        timeout: Duration,
        run: &str,
    ) -> Result<Redis, ClientError> {
        let mut nodes = book.nodes();
        let has_port = |node: &NodeId| {
            [SERVER, SENTINEL].iter().any(|port| book.endpoint(node, port).is_some())
        };
        if nodes.iter().any(has_port) {
            nodes.retain(has_port);
        }
        for node in &nodes {
            let endpoints = book.endpoints(node);
            if ![SERVER, SENTINEL].iter().any(|port| endpoints.contains_key(*port)) {
                let node = node.clone();
                let endpoints = endpoints.into_keys().collect();
                return Err(client_error(RedisClientError::MissingEndpoint { node, endpoints }));
            }
        }
        if nodes.iter().all(|node| book.endpoint(node, SERVER).is_none()) {
            return Err(client_error(RedisClientError::NoServers));
        }
        let has_sentinel = nodes.iter().any(|node| book.endpoint(node, SENTINEL).is_some());
        if options.sentinel != Login::default() && !has_sentinel {
            return Err(client_error(RedisClientError::UnusedSentinelLogin));
        }
        let tls = options.tls.as_ref().map(|tls| Encryption::new(tls, Trust::Name));
        let encryption = tls.transpose().map_err(client_error)?;
        let book = book.clone();
        let cluster = Cluster::default();
        let directory = Directory {
            nodes,
            book,
            options,
            encryption,
            cluster,
            demotions: Default::default(),
            server_times: Default::default(),
            sentinel_times: Default::default(),
        };
        Ok(Redis {
            directory: Arc::new(directory),
            objects: Objects::new(run),
            timeout,
            servers: Arc::default(),
        })
    }

    fn connection(&self, process: Process) -> Connection {
        Connection {
            directory: Arc::clone(&self.directory),
            objects: self.objects.clone(),
            timeout: self.timeout,
            turn: process as usize,
            last_primary: None,
            link: None,
            demotions: 0,
            links: Links::default(),
        }
    }

    /// Finds out which nodes are servers, and whether they form a cluster. Fails if a node does not report its role, or
    /// if no primary answers.
    async fn discover(&self) -> Result<(), Failure> {
        let kinds = self.directory.nodes.iter().map(|node| async move {
            let kind = timeout(ANSWER_LIMIT, self.directory.holds_data(node)).await;
            let failure = match kind.unwrap_or_else(|_| Err(Error::ResponseTimeout.into())) {
                Ok(holds_data) => return Ok((node.clone(), holds_data)),
                Err(_) if self.directory.book.is_standby(node) => return Ok((node.clone(), true)),
                Err(failure) => self.directory.explain(node, failure).await,
            };
            Err(match failure.cause {
                Cause::Server => {
                    let node = node.clone();
                    let error = failure.error.into();
                    RedisClientError::RoleUnavailable { node, error }.into()
                }
                _ => failure.at_server(node),
            })
        });
        let (kinds, failures): (Vec<_>, Vec<_>) =
            join_all(kinds).await.into_iter().partition(Result::is_ok);
        let worst = failures.into_iter().filter_map(Result::err).rev();
        let worst = worst.max_by_key(|failure| failure.cause);
        if let Some(failure) = worst {
            return Err(failure);
        }
        if self.directory.endpoints(SENTINEL).is_empty() {
            match self.directory.update_cluster().await {
                0 => {}
                slots => return Err(RedisClientError::UnservedSlots(slots).into()),
            }
            self.directory.check_primaries().await?;
            self.directory.check_single_primary(2 * STATUS_TIMEOUT).await?;
        }
        let read = async {
            let mut link = self.primary(slot(0)).await?;
            let read = link.connection.query(&self.objects.read(0), SERVER_LOGIN).await;
            read.map_err(|failure| failure.at_server(link.name()))
        };
        timeout(self.timeout, read).await.unwrap_or_else(|_| Err(Error::ResponseTimeout.into()))?;
        let servers = kinds.into_iter().flatten().filter(|(_, holds_data)| *holds_data);
        // Already set if `prepare` has run before. The nodes' roles have not changed since.
        let _ = self.servers.set(servers.map(|(node, _)| node).collect());
        Ok(())
    }

    /// Deletes the keys that clients may have written. This needs no search among the user's keys.
    async fn delete_keys(&self) -> Result<(), Failure> {
        let is_cluster = self.directory.cluster.is_known();
        if is_cluster {
            self.directory.update_cluster().await;
        }
        // In a cluster, all keys of a command must have the same slot.
        let mut slots = BTreeMap::<u16, Vec<String>>::new();
        for (key, name) in self.objects.written() {
            slots.entry(if is_cluster { slot(key) } else { 0 }).or_default().push(name);
        }
        let view = self.directory.cluster.view();
        let mut links = BTreeMap::new();
        for (slot, names) in slots {
            let link = match links.entry(view.owner_id(slot)) {
                Entry::Occupied(link) => link.into_mut(),
                Entry::Vacant(link) => link.insert(self.primary(slot).await?),
            };
            for names in names.chunks(DELETE_BATCH) {
                let deleted = link.send(cmd("DEL").arg(names)).await;
                deleted.map_err(|e| {
                    Error::External(connect::error_message(&e)).at_server(link.name())
                })?;
            }
        }
        Ok(())
    }

    /// Connects to the primary, or in a cluster to that of this slot.
    async fn primary(&self, slot: u16) -> Result<Link, Failure> {
        if self.directory.cluster.is_known() {
            self.directory.primary_of_slot(slot).await
        } else {
            self.directory.primary(0, Instant::now() + self.timeout).await
        }
    }
}

fn client_error(error: impl Into<Error>) -> ClientError {
    ClientError { client: NAME, error: error.into() }
}

impl Redis {
    /// Makes it store the elements of sets as texts that a search can find.
    #[must_use]
    pub fn with_labels(mut self, has_labels: bool) -> Redis {
        self.objects.has_labels = has_labels;
        self
    }
}

impl Driver for Redis {
    fn client(&self, process: Process) -> Result<Box<dyn Client>, ClientError> {
        Ok(Box::new(self.connection(process)))
    }

    fn prepare(&self, ready_wait: ReadyWait) -> BoxFuture<'_, Result<(), ClientError>> {
        Box::pin(async move {
            retry(ready_wait, PREPARE_TIMEOUT, Unready::Redis, || self.discover())
                .await
                .map_err(client_error)
        })
    }

    fn accounts(&self) -> Option<Arc<dyn super::access::Accounts>> {
        Some(Arc::new(self.clone()))
    }

    fn data(&self) -> Option<String> {
        Some(format!("the keys `{}:*`", self.objects.prefix))
    }

    fn remove_data(&self) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async { self.delete_keys().await.map_err(|failure| failure.error) })
    }

    fn leadership(&self) -> Option<&dyn Leadership> {
        Some(self)
    }

    fn replicas(&self) -> Option<&dyn Replicas> {
        Some(self)
    }
}

impl Leadership for Redis {
    fn leader(&self) -> BoxFuture<'_, Option<NodeId>> {
        Box::pin(self.directory.leader(STATUS_TIMEOUT))
    }

    fn silent_nodes(&self) -> std::collections::BTreeSet<NodeId> {
        self.directory.server_times.silent_nodes()
    }

    fn primaries(&self) -> BoxFuture<'_, Option<Vec<NodeId>>> {
        Box::pin(self.directory.primaries(STATUS_TIMEOUT))
    }
}

impl Replicas for Redis {
    fn read_replica<'a>(
        &'a self,
        node: &'a NodeId,
        call: &'a Call,
    ) -> BoxFuture<'a, Option<Outcome>> {
        Box::pin(async move {
            if !call.is_read() || self.servers.get().is_some_and(|all| !all.contains(node)) {
                return None;
            }
            let address = self.directory.book.endpoint(node, SERVER)?;
            let read = async {
                let mut link = self.directory.dial(&address).await?;
                if self.directory.cluster.is_known() {
                    // Otherwise replicas redirect all commands to their primary.
                    link.connection.query(&cmd("READONLY"), SERVER_LOGIN).await?;
                }
                Ok::<_, Failure>(self.objects.execute(&mut link, call).await)
            };
            Some(match timeout(self.timeout, read).await {
                // A node of a cluster that does not store the key sends clients to its primary.
                Ok(Ok(result)) if result.redirection.is_some() => {
                    self.connection(0).invoke(call).await
                }
                Ok(Ok(result)) => result.outcome,
                Ok(Err(failure)) => Outcome::Fail(failure.at_server(node).error.into()),
                Err(_) => Outcome::Fail(format!("{node}: time-out").into()),
            })
        })
    }

    fn member_statuses(&self) -> BoxFuture<'_, Option<Vec<(NodeId, MemberStatus)>>> {
        Box::pin(async { Some(self.check_members().await) })
    }

    fn members(&self) -> BoxFuture<'_, Option<Members>> {
        Box::pin(async {
            let servers = self.servers.get()?;
            let sentinels =
                self.directory.endpoints(SENTINEL).into_iter().map(|(node, _)| node.clone());
            let sentinels: Vec<_> = sentinels.filter(|node| !servers.contains(node)).collect();
            Some(self.directory.members(2 * STATUS_TIMEOUT, &sentinels).await)
        })
    }
}

/// The connection of one process.
struct Connection {
    directory: Arc<Directory>,
    objects: Objects,
    timeout: Duration,
    /// Selects the node to ask first for the primary, modulo the number of nodes.
    turn: usize,
    /// The primary that was used last.
    last_primary: Option<NodeId>,
    /// A connection to the primary without a pending answer.
    link: Option<Link>,
    /// The demotions before the last call.
    demotions: u64,
    /// The connections to the primaries of a cluster.
    links: Links,
}

impl Connection {
    async fn execute(&mut self, call: &Call, deadline: Instant) -> Outcome {
        if self.directory.cluster.is_known() {
            return self.links.execute(&self.directory, &self.objects, call, deadline).await;
        }
        let before = std::mem::replace(&mut self.demotions, self.directory.demotions.count());
        self.link.take_if(|_| before != self.demotions);
        // A command that is written to a closed connection would have an unknown outcome, although no server received
        // it.
        let mut link = match self.link.take().filter(Link::is_open) {
            Some(link) => link,
            None => {
                let found = self.directory.primary(self.turn, deadline);
                let timed_out = |_| Err(RedisClientError::SearchTimeout.into());
                match timeout_at(deadline, found).await.unwrap_or_else(timed_out) {
                    Ok(link) => link,
                    Err(failure) => {
                        self.turn += 1; // nothing was sent
                        return Outcome::Fail(failure.error.into());
                    }
                }
            }
        };
        self.last_primary.clone_from(&link.node);
        match timeout_at(deadline, self.objects.execute(&mut link, call)).await {
            Ok(result) => {
                if result.is_read_only {
                    self.directory.demotions.report(self.demotions);
                }
                if result.is_link_usable {
                    self.link = Some(link);
                } else {
                    self.turn += 1;
                }
                result.outcome
            }
            Err(_) => {
                self.turn += 1;
                let reason = format!("{}: time-out", link.name()).into();
                if call.is_read() { Outcome::Fail(reason) } else { Outcome::Unknown(reason) }
            }
        }
    }
}

impl Client for Connection {
    fn invoke<'a>(&'a mut self, call: &'a Call) -> BoxFuture<'a, Outcome> {
        let deadline = Instant::now() + self.timeout;
        Box::pin(self.execute(call, deadline))
    }
    fn node(&self, call: &Call) -> Option<NodeId> {
        if self.directory.cluster.is_known() {
            self.directory.cluster.node(Objects::key(call))
        } else {
            self.last_primary.clone()
        }
    }
}
