//! The client of the embedded store.
//!
//! If a request gets no answer, the client repeats it, at another node if necessary, with the same client ID and
//! sequence number. A write therefore takes effect only once, however often it is sent. Invariant: the outcome is
//! `Fail` only if the operation cannot have happened: the store refused it, or no byte of it was ever sent.
//!
//! Each process starts at its own node, and switches only after a redirect or a missing answer. Reads and writes each
//! stay at the node that last answered them. If a node answers reads that it should hand to the leader, some clients
//! therefore keep using it, and the checks find the error.
//!
//! Clients share the idle connections to each node. A connection is reused only after its answer has arrived, so a
//! late answer is never mistaken for the answer to the next request.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, FutureExt, join_all};
use rand::RngExt;
use serde::de::DeserializeOwned;
use tokio::time::{Instant, timeout};

use firedrill_core::address_book::AddressBook;
use firedrill_core::wait;
use firedrill_record::history::{Call, Key, MemberStatus, Members, Outcome, Process};
use firedrill_record::inventory::NodeId;
use firedrill_store::protocol::{Accounts, Redirect, Request, Response, Status, Subscription};

use super::membership::{self, Identity};
use super::subscriber::{Route, Server, Subscriber};
use super::{Client, ClientError, Driver};
use crate::error::{Error, StoreError};

mod backoff;
mod connection;
mod members;
mod subscriber;

use crate::client::{Leadership, Replicas, RunState, Subscriptions};
use backoff::Backoff;
use connection::{Connection, Pool};
use firedrill_core::wait::ReadyWait;

/// The timeout for a node's status.
const STATUS_TIMEOUT: Duration = Duration::from_millis(300);
/// How long the store may take to start.
const READY_TIMEOUT: Duration = Duration::from_secs(30);
/// The delay after the first failed attempt of a request. It doubles with each further attempt.
const BACKOFF: Duration = Duration::from_millis(20);
/// The maximum delay after a node refused a request because of overload.
const OVERLOAD_BACKOFF: Duration = Duration::from_millis(50);
/// The minimum timeout of one attempt.
const MIN_ATTEMPT_TIMEOUT: Duration = Duration::from_millis(100);
/// The process number of the driver itself. Workers are numbered from 0.
const DRIVER: Process = Process::MAX;
/// The process number for the removal of the data.
const REMOVER: Process = Process::MAX - 1;

/// The driver for a cluster of store nodes.
#[derive(Debug, Clone)]
pub struct StoreDriver {
    cluster: Cluster,
    timeout: Duration,
    run: u32,
    accounts: Option<(u32, i64)>,
    has_channels: bool,
}

impl StoreDriver {
    /// Returns a driver for the nodes in this book, each at its port `client`, or else at its first port by name.
    /// `timeout` applies to each operation. `run` distinguishes the clients of this drill from those of other drills
    /// that used the same data folders. `accounts` is the number of bank accounts to open, and the balance of each.
    pub fn new(
        book: &AddressBook,
        timeout: Duration,
        run: u32,
        accounts: Option<(u32, i64)>,
    ) -> StoreDriver {
        let reachable =
            book.serving("client").into_iter().filter(|node| !book.endpoints(node).is_empty());
        let nodes: Arc<[NodeId]> = reachable.collect();
        let pools = nodes.iter().map(|_| Pool::default()).collect();
        let cluster = Cluster { nodes, pools, book: book.clone() };
        StoreDriver { cluster, timeout, run, accounts, has_channels: false }
    }

    /// Makes the clients publish their messages to channels, instead of appending them to logs.
    #[must_use]
    pub fn with_channels(self, has_channels: bool) -> StoreDriver {
        StoreDriver { has_channels, ..self }
    }

    fn connect(&self, process: Process) -> Result<StoreClient, ClientError> {
        if self.cluster.nodes.is_empty() {
            return Err(client_error(Error::NoNodes));
        }
        let index = usize::try_from(process).unwrap_or(0) % self.cluster.nodes.len();
        Ok(StoreClient {
            cluster: self.cluster.clone(),
            timeout: self.timeout,
            id: u64::from(self.run) << 32 | u64::from(process),
            seq: 0,
            routes: [index, index],
            has_channels: self.has_channels,
        })
    }

    /// Returns the status of each node, if it answers.
    async fn statuses(&self) -> Vec<Option<Status>> {
        let requests = self.cluster.nodes.iter().map(|node| async {
            let request = Request::Status { status: true };
            timeout(STATUS_TIMEOUT, self.cluster.request_once::<Status>(node, &request))
                .await
                .ok()?
                .ok()
        });
        join_all(requests).await
    }

    async fn wait_until_ready(&self) -> Result<(), ClientError> {
        let mut client = self.connect(DRIVER)?;
        // Opening no accounts is a write that changes nothing. Once it is committed, a leader works.
        let (accounts, balance) = self.accounts.unwrap_or((0, 0));
        let deadline = Instant::now() + READY_TIMEOUT;
        let mut last: Arc<str> = "no attempt was made".into();
        while Instant::now() < deadline {
            let open = Accounts { accounts, balance };
            match client.send(false, |client, seq| open_accounts(client, seq, open)).await {
                Outcome::Ok(_) => match client.invoke(&Call::Read { key: 0 }).await {
                    Outcome::Ok(_) => return Ok(()),
                    Outcome::Fail(reason) | Outcome::Unknown(reason) => last = reason,
                },
                Outcome::Fail(reason) | Outcome::Unknown(reason) => last = reason,
            }
            wait::report(&last);
            tokio::time::sleep(BACKOFF).await;
        }
        let nodes = self.cluster.nodes.len();
        Err(client_error(StoreError::NoLeader { limit: READY_TIMEOUT, last, nodes }))
    }
}

fn open_accounts(client: u64, seq: u64, open: Accounts) -> Request {
    Request::Open { client, seq, open, timeout_ms: None }
}

fn client_error(error: impl Into<Error>) -> ClientError {
    ClientError { client: "store", error: error.into() }
}

impl Driver for StoreDriver {
    fn client(&self, process: Process) -> Result<Box<dyn Client>, ClientError> {
        Ok(Box::new(self.connect(process)?))
    }

    fn prepare(&self, _: ReadyWait) -> BoxFuture<'_, Result<(), ClientError>> {
        self.wait_until_ready().boxed()
    }

    fn data(&self) -> Option<String> {
        Some(format!("the store's objects of drill {}", self.run))
    }

    fn remove_data(&self) -> BoxFuture<'_, Result<(), Error>> {
        async {
            let mut client = self.connect(REMOVER).map_err(|e| e.error)?;
            let request = |client, seq| Request::Remove { client, seq, remove: true };
            match client.send(false, request).await {
                Outcome::Ok(_) => Ok(()),
                Outcome::Fail(reason) | Outcome::Unknown(reason) => {
                    Err(StoreError::Removal(reason).into())
                }
            }
        }
        .boxed()
    }

    fn leadership(&self) -> Option<&dyn Leadership> {
        Some(self)
    }

    fn replicas(&self) -> Option<&dyn Replicas> {
        Some(self)
    }

    fn subscriptions(&self) -> Option<&dyn Subscriptions> {
        Some(self)
    }

    fn run_state(&self) -> Option<&dyn RunState> {
        Some(self)
    }
}

impl Leadership for StoreDriver {
    fn leader(&self) -> BoxFuture<'_, Option<NodeId>> {
        async { elected_leader(&self.statuses().await.into_iter().flatten().collect::<Vec<_>>()) }
            .boxed()
    }
}

impl Replicas for StoreDriver {
    fn read_replica<'a>(
        &'a self,
        node: &'a NodeId,
        call: &'a Call,
    ) -> BoxFuture<'a, Option<Outcome>> {
        async move {
            self.cluster.nodes.iter().find(|name| *name == node)?;
            let client = u64::from(self.run) << 32 | u64::from(DRIVER);
            let call = call.clone();
            let request =
                Request::Operation { client, seq: 0, call, local: true, timeout_ms: None };
            let response =
                timeout(self.timeout, self.cluster.request_once::<Response>(node, &request)).await;
            Some(match response {
                Ok(Ok(Response::Ok(reply))) => Outcome::Ok(reply),
                Ok(Ok(Response::Fail(reason))) => Outcome::Fail(reason.into()),
                Ok(Ok(other)) => Outcome::Unknown(format!("{node} answered {other:?}").into()),
                Ok(Err(error)) => Outcome::Unknown(format!("{node}: {error}").into()),
                Err(_) => Outcome::Unknown(format!("{node}: no answer in time").into()),
            })
        }
        .boxed()
    }

    fn member_statuses(&self) -> BoxFuture<'_, Option<Vec<(NodeId, MemberStatus)>>> {
        async { Some(members::check_members(&self.cluster).await) }.boxed()
    }

    fn members(&self) -> BoxFuture<'_, Option<Members>> {
        async {
            let all = self.cluster.book.nodes();
            let identify = |(node, status): (&NodeId, Option<Status>)| {
                let identity = status.map_or(Identity::Unknown, |status| {
                    let named = all.iter().find(|other| other.as_str() == status.name);
                    Identity::Server(Some(named.unwrap_or(node).clone()))
                });
                (node.clone(), identity)
            };
            let statuses = self.statuses().await;
            let responses: Vec<_> = self.cluster.nodes.iter().zip(statuses).map(identify).collect();
            // The store does not report its size. Its clients need a port of every member.
            Some(membership::members(&self.cluster.book, &responses, Some(1)))
        }
        .boxed()
    }
}

impl Subscriptions for StoreDriver {
    fn servers(&self) -> Vec<Server> {
        Server::all(&self.cluster.book, None)
    }

    fn subscriber(&self, number: u32, key: Key) -> Result<Box<dyn Subscriber>, Error> {
        let route = Route::new(&self.cluster.book, None, number);
        let client = u64::from(self.run) << 32;
        let subscription = Subscription { key, from: None };
        Ok(Box::new(subscriber::Listener { route, client, subscription }))
    }
}

impl RunState for StoreDriver {
    fn state(&self) -> serde_json::Value {
        self.run.into()
    }

    fn resume(&self, run: serde_json::Value) -> Option<Result<Arc<dyn Driver>, ClientError>> {
        Some(Ok(Arc::new(StoreDriver { run: serde_json::from_value(run).ok()?, ..self.clone() })))
    }
}

/// Returns the leader with the highest term. Within that term, returns the node that most nodes name.
fn elected_leader(statuses: &[Status]) -> Option<NodeId> {
    let named = |term: u64, name: &str| {
        statuses.iter().filter(|s| s.term == term && s.leader.as_deref() == Some(name)).count()
    };
    let candidates = statuses.iter().filter_map(|s| Some((s.term, s.leader.as_deref()?)));
    let best = candidates.max_by_key(|(term, name)| (*term, named(*term, name), *name));
    best.map(|(_, name)| NodeId::new(name))
}

/// The nodes and their addresses.
#[derive(Debug, Clone)]
struct Cluster {
    nodes: Arc<[NodeId]>,
    /// Idle connections to each node.
    pools: Arc<[Pool]>,
    book: AddressBook,
}

impl Cluster {
    /// Connects to a node at its current address.
    async fn connect(&self, node: &NodeId) -> std::io::Result<Connection> {
        let endpoints = self.book.endpoints(node);
        let address = endpoints.get("client").or_else(|| endpoints.values().next());
        let no_address = || std::io::Error::other(Error::UnknownAddress);
        Connection::open(address.ok_or_else(no_address)?).await
    }

    /// Sends one request over a new connection.
    async fn request_once<T: DeserializeOwned>(
        &self,
        node: &NodeId,
        request: &Request,
    ) -> std::io::Result<T> {
        let mut connection = self.connect(node).await?;
        connection.exchange(&line(request)?).await
    }
}

fn line(request: &Request) -> std::io::Result<Vec<u8>> {
    let mut line = serde_json::to_vec(request)?;
    line.push(b'\n');
    Ok(line)
}

/// The client of one process.
struct StoreClient {
    cluster: Cluster,
    timeout: Duration,
    id: u64,
    seq: u64,
    /// The indexes of the nodes to use first, for writes and for reads.
    routes: [usize; 2],
    has_channels: bool,
}

/// The result of one attempt.
enum Attempt {
    Answered(Response),
    /// No byte of the request was sent.
    Unsent(String),
    /// The request was sent, but no answer arrived.
    Lost(String),
}

impl Client for StoreClient {
    fn invoke<'a>(&'a mut self, call: &'a Call) -> BoxFuture<'a, Outcome> {
        let call = call.clone();
        let read = call.is_read();
        let has_channels = self.has_channels;
        let request = move |client, seq| {
            if has_channels {
                Request::Publish { client, seq, publish: call, timeout_ms: None }
            } else {
                Request::Operation { client, seq, call, local: false, timeout_ms: None }
            }
        };
        self.send(read, request).boxed()
    }

    fn prepare_resend(&mut self) -> bool {
        self.seq = self.seq.saturating_sub(1);
        true
    }

    fn node(&self, call: &Call) -> Option<NodeId> {
        let index = self.routes[usize::from(call.is_read())];
        self.cluster.nodes.get(index).cloned()
    }
}

impl StoreClient {
    /// Repeats a request until there is a definite answer or the timeout has passed.
    fn send(
        &mut self,
        read: bool,
        request: impl FnOnce(u64, u64) -> Request,
    ) -> impl Future<Output = Outcome> + Send {
        self.seq += 1;
        let request = request(self.id, self.seq);
        async move { self.send_with_retries(usize::from(read), request).await }
    }

    async fn send_with_retries(&mut self, route: usize, mut request: Request) -> Outcome {
        let deadline = Instant::now() + self.timeout;
        let mut sent = BTreeSet::new();
        let mut last = String::from("no node answered");
        let mut failed = None;
        let mut backoff = Backoff { deadline, next: BACKOFF };
        loop {
            let remaining = deadline.saturating_duration_since(Instant::now());
            if remaining.is_zero() {
                return self.timeout_outcome(&sent, &last);
            }
            let limit = (self.timeout / 3).max(MIN_ATTEMPT_TIMEOUT).min(remaining);
            let Some(target) = self.available(route) else {
                backoff.wait().await;
                continue;
            };
            self.switch_route(route, target);
            let pools = Arc::clone(&self.cluster.pools);
            let Some(permit) = pools[target].try_acquire() else {
                if sent.is_empty() {
                    last = format!("all connections to {} are in use", self.cluster.nodes[target]);
                }
                backoff.wait().await;
                continue;
            };
            request.set_timeout(limit);
            let line = match line(&request) {
                Ok(line) => line,
                Err(error) => {
                    return Outcome::Fail(format!("cannot serialise the request: {error}").into());
                }
            };
            let attempt = self.attempt(target, &line, limit).await;
            drop(permit);
            pools[target].record_result(route, self.is_helpful(route, &attempt));
            match attempt {
                Attempt::Answered(Response::Ok(reply)) => return Outcome::Ok(reply),
                Attempt::Answered(Response::Fail(reason)) => return Outcome::Fail(reason.into()),
                Attempt::Answered(Response::Overloaded(reason)) => {
                    let wait = OVERLOAD_BACKOFF.mul_f64(rand::rng().random_range(0.2..1.0));
                    tokio::time::sleep_until((Instant::now() + wait).min(deadline)).await;
                    // Another attempt may succeed after a short stall, but not during lasting overload. After an
                    // attempt without an answer, only an answer can show whether the request took effect.
                    let is_late =
                        deadline.saturating_duration_since(Instant::now()) < self.timeout / 2;
                    if is_late && sent.is_empty() {
                        let name = &self.cluster.nodes[target];
                        return Outcome::Fail(format!("{name}: {reason}").into());
                    }
                    last = reason;
                }
                Attempt::Answered(Response::NotLeader(redirect)) => {
                    last = "no leader is known".into();
                    match self.leader_index(&redirect).filter(|leader| Some(*leader) != failed) {
                        Some(leader) => self.switch_route(route, leader),
                        None => {
                            // The node that failed may have recovered, or may be the only one. A node that knows no
                            // leader is not the leader itself, even if other nodes still name it.
                            failed = redirect.leader.is_none().then_some(target);
                            self.switch_route(route, target + 1);
                            backoff.wait().await;
                        }
                    }
                }
                Attempt::Answered(Response::Unknown(reason)) | Attempt::Lost(reason) => {
                    sent.insert(target);
                    last = reason;
                    failed = Some(target);
                    self.switch_route(route, target + 1);
                    backoff.wait().await;
                }
                Attempt::Unsent(reason) => {
                    last = reason;
                    failed = Some(target);
                    self.switch_route(route, target + 1);
                    backoff.wait().await;
                }
            }
        }
    }

    async fn attempt(&self, index: usize, request: &[u8], limit: Duration) -> Attempt {
        let mut sent = false;
        let name = &self.cluster.nodes[index];
        let pool = &self.cluster.pools[index];
        let work = async {
            let mut connection = match pool.take() {
                Some(connection) => connection,
                None => self.cluster.connect(name).await?,
            };
            sent = true;
            let response = connection.exchange(request).await?;
            pool.put(connection);
            Ok::<_, std::io::Error>(response)
        };
        match timeout(limit, work).await {
            Ok(Ok(response)) => Attempt::Answered(response),
            Ok(Err(error)) if sent => Attempt::Lost(format!("{name}: {error}")),
            Ok(Err(error)) => Attempt::Unsent(format!("{name}: {error}")),
            Err(_) if sent => Attempt::Lost(format!("{name} did not answer")),
            Err(_) => Attempt::Unsent(format!("{name} did not accept a connection")),
        }
    }

    /// Returns the node to use: the one that the route names, or else the next one that can be used now.
    fn available(&self, route: usize) -> Option<usize> {
        let index = self.routes[route];
        let nodes = self.cluster.nodes.len();
        (index..index + nodes)
            .map(|index| index % nodes)
            .find(|index| self.cluster.pools[*index].admits(route))
    }

    /// Whether a node gave an answer, or named a leader that may give one.
    fn is_helpful(&self, route: usize, attempt: &Attempt) -> bool {
        match attempt {
            Attempt::Answered(Response::NotLeader(redirect)) => self
                .leader_index(redirect)
                .is_some_and(|leader| self.cluster.pools[leader].is_helpful(route)),
            Attempt::Answered(Response::Unknown(_)) | Attempt::Unsent(_) | Attempt::Lost(_) => {
                false
            }
            Attempt::Answered(_) => true,
        }
    }

    fn leader_index(&self, redirect: &Redirect) -> Option<usize> {
        let leader = redirect.leader.as_deref()?;
        self.cluster.nodes.iter().position(|name| name.as_str() == leader)
    }

    fn switch_route(&mut self, route: usize, index: usize) {
        self.routes[route] = index % self.cluster.nodes.len();
    }

    fn timeout_outcome(&self, sent: &BTreeSet<usize>, last: &str) -> Outcome {
        let after = humantime::format_duration(self.timeout);
        if sent.is_empty() {
            return Outcome::Fail(format!("never sent within {after}: {last}").into());
        }
        let names: Vec<&str> =
            sent.iter().map(|index| self.cluster.nodes[*index].as_str()).collect();
        Outcome::Unknown(
            format!("time-out after {after}; sent to {}; {last}", names.join(", ")).into(),
        )
    }
}

#[cfg(test)]
mod tests;
