//! Finds the primary, and connects to it.

use std::collections::BTreeMap;
use std::time::Duration;

use ::redis::{cmd, from_redis_value};
use futures::future::join_all;
use tokio::time::{Instant, timeout, timeout_at};

use super::Options;
use super::connect::{Connection, Link, Role, SENTINEL_LOGIN, SERVER_LOGIN};
use super::slots::{Cluster, slot};
use crate::client::addresses::{self, Destination};
use crate::client::answer_times::AnswerTimes;
use crate::client::failure::{Cause, Failure};
use crate::client::hedging::{collect_responses, first_success};
use crate::client::tls;
use crate::client::tls_stream::{self, Encryption};
use crate::error::{Error, RedisClientError};
use firedrill_core::address_book::AddressBook;
use firedrill_record::inventory::NodeId;

/// The name of a server's endpoint.
pub(super) const SERVER: &str = "client";
/// The name of a Sentinel's endpoint. A node may have both endpoints and run only one of the two.
pub(super) const SENTINEL: &str = "sentinel";

/// The timeout for a node to show whether it uses TLS.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// A server that a Sentinel or a member of a cluster announces.
#[derive(Debug)]
pub(super) struct Announced {
    address: String,
    /// `None`: the address belongs to no node.
    server: Option<Destination>,
}

impl Announced {
    pub(super) fn node(&self) -> Option<&NodeId> {
        self.server.as_ref().map(|server| &server.node)
    }
    /// The node's name, or else the announced address.
    pub(super) fn name(&self) -> &str {
        self.node().map_or(self.address.as_str(), NodeId::as_str)
    }
    /// Returns the address for clients. Fails for a server that is not a node, because it may be another system.
    pub(super) fn client_address(self) -> Result<String, Failure> {
        match self.server {
            Some(Destination { node, address }) => {
                address.ok_or_else(|| RedisClientError::NoClientAddress(node).into())
            }
            None => Err(Failure::settings(RedisClientError::PrimaryIsNoNode(self.address))),
        }
    }
}

/// The nodes' addresses, and the settings to connect to them.
#[derive(Debug)]
pub(super) struct Directory {
    pub(super) nodes: Vec<NodeId>,
    pub(super) book: AddressBook,
    pub(super) options: Options,
    /// `None`: connections are not encrypted.
    pub(super) encryption: Option<Encryption>,
    pub(super) cluster: Cluster,
    pub(super) demotions: crate::client::demotions::Demotions,
    pub(super) server_times: AnswerTimes,
    pub(super) sentinel_times: AnswerTimes,
}

impl Directory {
    /// Returns the nodes that have this port, with their current addresses.
    pub(super) fn endpoints(&self, port: &str) -> Vec<(&NodeId, String)> {
        let current_address = |node| Some((node, self.book.endpoint(node, port)?));
        self.nodes.iter().filter_map(current_address).collect()
    }
    pub(super) fn server_at(&self, address: &str) -> Option<NodeId> {
        self.book.owner(SERVER, address)
    }
    /// Finds the server that other nodes call `host:port`.
    pub(super) async fn resolve(&self, host: &str, port: u16) -> Announced {
        let server = addresses::resolve_announced(&self.book, host, port).await;
        Announced { address: format!("{host}:{port}"), server }
    }

    /// Connects to a server, regardless of its role.
    pub(super) async fn dial(&self, address: &str) -> Result<Link, Failure> {
        let tls = self.encryption.as_ref();
        let login = &self.options.login;
        let connection = Connection::open(address, tls, login, SERVER_LOGIN).await?;
        let node = self.server_at(address);
        Ok(Link { node, address: address.to_string(), connection })
    }

    /// Connects to the primary. `turn` selects the node to ask for it first. On an error, only queries have been
    /// sent.
    pub(super) async fn primary(&self, turn: usize, deadline: Instant) -> Result<Link, Failure> {
        let named = if self.endpoints(SENTINEL).is_empty() {
            self.find_by_role(turn, deadline).await?
        } else {
            self.find_by_sentinel(turn, deadline).await?.client_address()?
        };
        let name = || self.server_at(&named).map_or(named.clone(), |node| node.to_string());
        let mut link = self.dial(&named).await.map_err(|failure| failure.at_server(name()))?;
        // Sentinel or the server may not know about a failover yet (Redis, "Guidelines for Redis clients with support
        // for Sentinel", step 3).
        match link.role().await.map_err(|failure| failure.at_server(name()))? {
            Role::Primary(_) => Ok(link),
            role => {
                let error = RedisClientError::SentinelIsOutdated { role: format!("{role:?}") };
                Err(Failure::from(error).at_server(name()))
            }
        }
    }

    async fn find_by_sentinel(&self, turn: usize, deadline: Instant) -> Result<Announced, Failure> {
        let sentinels = rotate(self.endpoints(SENTINEL).into_iter(), turn);
        let requests = sentinels.map(async |(node, address)| {
            let primary = timeout_at(deadline, self.query_sentinel(&address)).await;
            let primary = primary.unwrap_or_else(|_| Err(RedisClientError::SentinelTimeout.into()));
            primary.map_err(|failure| failure.at_server(node))
        });
        let named = first_success(requests, RedisClientError::NoSentinels.into()).await;
        named.map_err(|last: Failure| {
            let error = RedisClientError::NoPrimaryFromSentinels(last.error.into()).into();
            Failure { error, ..last }
        })
    }

    async fn find_by_role(&self, turn: usize, deadline: Instant) -> Result<String, Failure> {
        let servers = self.endpoints(SERVER);
        let requests = servers.iter().map(async |(_, address)| {
            let role = async { self.dial(address).await?.role().await };
            timeout_at(deadline, role)
                .await
                .unwrap_or_else(|_| Err(RedisClientError::NoResponse.into()))
        });
        // Collect all primaries instead of using the first to answer, because an application prefers servers by their
        // order in its list.
        let is_primary = |role: &Result<Role, Failure>| matches!(role, Ok(Role::Primary(_)));
        let roles = collect_responses(requests, is_primary).await;
        let responses = servers.into_iter().zip(roles);
        let mut last = Failure::from(RedisClientError::NoAttempt);
        for ((node, address), role) in rotate(responses, turn) {
            match role.unwrap_or_else(|| Err(RedisClientError::NoResponse.into())) {
                Ok(Role::Primary(_)) => return Ok(address),
                Ok(role) => {
                    let node = node.clone();
                    let role = format!("{role:?}");
                    last = RedisClientError::NotPrimary { node, role }.into();
                }
                Err(failure) => last = failure.at_server(node),
            }
        }
        Err(Failure { error: RedisClientError::NoPrimary(last.error.into()).into(), ..last })
    }

    /// Returns the primary according to this Sentinel.
    pub(super) async fn query_sentinel(&self, address: &str) -> Result<Announced, Failure> {
        let tls = self.encryption.as_ref();
        let login = &self.options.sentinel;
        let mut connection = Connection::open(address, tls, login, SENTINEL_LOGIN).await?;
        let mut command = cmd("SENTINEL");
        command.arg("get-master-addr-by-name").arg(&self.options.master);
        let response = connection.query(&command, SENTINEL_LOGIN).await?;
        let response: Option<(String, u16)> = from_redis_value(response).map_err(|e| {
            Error::UnexpectedResponse { request: "get-master-addr-by-name", detail: e.to_string() }
        })?;
        let (host, port) = response.ok_or_else(|| {
            Failure::settings(RedisClientError::NotMonitored(self.options.master.clone()))
        })?;
        Ok(self.resolve(&host, port).await)
    }

    /// Whether a node stores data. If not, it is only a Sentinel or a proxy.
    pub(super) async fn holds_data(&self, node: &NodeId) -> Result<bool, Failure> {
        let mut last = Failure::from(RedisClientError::NoEndpoint);
        if let Some(address) = self.book.endpoint(node, SERVER) {
            match self.identify(node, &address).await {
                Ok((role, server)) => {
                    return Ok(role != Role::Sentinel && server.as_ref() == Some(node));
                }
                Err(failure) => last = failure,
            }
        }
        match self.book.endpoint(node, SENTINEL) {
            Some(address) if last.cause == Cause::Server => {
                self.query_sentinel(&address).await.map(|_| false)
            }
            _ => Err(last),
        }
    }

    /// Finds out whether a node did not answer because only one side uses TLS.
    pub(super) async fn explain(&self, node: &NodeId, failure: Failure) -> Failure {
        if failure.cause != Cause::Server {
            return failure;
        }
        let addresses = [SERVER, SENTINEL].map(|port| self.book.endpoint(node, port));
        for address in addresses.iter().flatten() {
            let (result, reason) = match self.encryption {
                None => {
                    let reason = tls::EXPECTED;
                    (timeout(PROBE_TIMEOUT, tls_stream::is_tls_expected(address)).await, reason)
                }
                Some(_) => (
                    timeout(PROBE_TIMEOUT, Connection::responds_without_tls(address)).await,
                    tls::NOT_USED,
                ),
            };
            if result == Ok(true) {
                return Failure::tls(Error::TlsMismatch(reason.into()));
            }
        }
        failure
    }

    /// Returns the server that most of the answering Sentinels name. In a cluster, returns the primary that stores key
    /// 0. In other systems without Sentinels, returns the primary with the most replicas.
    pub(super) async fn leader(&self, limit: Duration) -> Option<NodeId> {
        let named = self.endpoints(SENTINEL).into_iter().map(|(node, address)| async move {
            self.sentinel_times.ask(node, limit, self.query_sentinel(&address)).await.ok()?.ok()
        });
        let named: Vec<Announced> = join_all(named).await.into_iter().flatten().collect();
        if !named.is_empty() {
            let names: Vec<String> = named.iter().map(|named| named.name().into()).collect();
            let name = majority(&names)?;
            return named.iter().find(|named| named.name() == name)?.node().cloned();
        }
        if self.cluster.is_known() {
            return self.fetch_cluster_view(limit).await.owner(slot(0))?.node.clone();
        }
        primary_with_most_replicas(&self.roles(limit).await)
    }

    /// Returns the servers that are primaries. `None`: this is a cluster.
    pub(super) async fn primaries(&self, limit: Duration) -> Option<Vec<NodeId>> {
        if self.cluster.is_known() {
            return None;
        }
        let roles = self.roles(limit).await.into_iter();
        Some(
            roles
                .filter(|(_, role)| matches!(role, Role::Primary(_)))
                .map(|(node, _)| node)
                .collect(),
        )
    }

    async fn roles(&self, limit: Duration) -> Vec<(NodeId, Role)> {
        let roles = self.endpoints(SERVER).into_iter().map(|(node, address)| async move {
            let identity = self.server_times.ask(node, limit, self.identify(node, &address)).await;
            let (role, server) = identity.ok()?.ok()?;
            Some((server?, role))
        });
        // A server may have answered through its proxies too.
        let roles: BTreeMap<_, _> = join_all(roles).await.into_iter().flatten().collect();
        roles.into_iter().collect()
    }
}

/// Returns the name that more than half of the entries have.
pub(super) fn majority(named: &[String]) -> Option<&str> {
    let mut votes = BTreeMap::<&str, usize>::new();
    named.iter().for_each(|name| *votes.entry(name).or_default() += 1);
    votes.into_iter().find(|(_, n)| 2 * n > named.len()).map(|(name, _)| name)
}

/// Returns the primary with the most replicas. `None`: no server is a primary, or two have the same number.
pub(super) fn primary_with_most_replicas(roles: &[(NodeId, Role)]) -> Option<NodeId> {
    let followed = |(node, role): &(NodeId, Role)| match role {
        Role::Primary(replicas) => Some((*replicas, node.clone())),
        _ => None,
    };
    let mut primaries: Vec<_> = roles.iter().filter_map(followed).collect();
    primaries.sort();
    let (most, node) = primaries.pop()?;
    primaries.last().is_none_or(|(next, _)| *next < most).then_some(node)
}

/// Returns all elements, beginning with the one at index `turn`, modulo their number.
fn rotate<T>(all: impl Iterator<Item = T> + Clone, turn: usize) -> impl Iterator<Item = T> {
    let count = all.clone().count();
    let first = turn.checked_rem(count).unwrap_or(0);
    all.cycle().skip(first).take(count)
}
