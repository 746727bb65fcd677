//! Redis Cluster: where to send a command.
//!
//! All clients share one view of the cluster. A redirection (`MOVED`) corrects a single slot. After a failure, the view
//! is read again in the background, while operations continue with the old one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ::redis::{cmd, from_redis_value};
use tokio::time::{Instant, timeout_at};

use super::connect::{Link, SERVER_LOGIN};
use super::directory::{Directory, SERVER};
use super::objects::{CallResult, Objects};
use super::slots::{Member, Redirection, View, slot};
use crate::client::failure::Failure;
use crate::client::hedging::collect_responses;
use crate::error::{Error, RedisClientError};
use firedrill_core::runtime;
use firedrill_record::history::{Call, Outcome};
use firedrill_record::inventory::NodeId;

/// The maximum number of redirections of a command.
const MAX_REDIRECTIONS: usize = 5;

/// The timeout for nodes to report their view.
const VIEW_TIMEOUT: Duration = Duration::from_secs(1);

impl Directory {
    /// Asks all servers for their view of the cluster. Returns an empty view if none is in a cluster.
    pub(super) async fn fetch_cluster_view(&self, limit: Duration) -> View {
        let servers = self.endpoints(SERVER);
        let requests = servers.iter().map(async |(node, address)| {
            let request = async {
                let mut command = cmd("CLUSTER");
                command.arg("NODES");
                let mut link = self.dial(address).await?;
                let response = link.connection.query(&command, SERVER_LOGIN).await?;
                let response = from_redis_value::<String>(response).map_err(Error::external)?;
                let server = self.server_of(node, &mut link).await?;
                Ok::<_, Failure>((server.ok_or(RedisClientError::ServerIsNoNode)?, response))
            };
            self.server_times.ask(node, limit, request).await.ok()?.ok()
        });
        let responses = collect_responses(requests, Option::is_some).await;
        let mut view = View::default();
        // A server may have answered through its proxies too.
        for (node, response) in
            responses.into_iter().flatten().flatten().collect::<BTreeMap<_, _>>()
        {
            view.add(&node, &response);
        }
        // Members that did not answer keep their IDs.
        let known = self.cluster.view();
        for (id, member) in view.members.iter_mut().filter(|(_, member)| member.node.is_none()) {
            let previous = known.members.get(id).and_then(|member| member.node.clone());
            let by_address = || member.names.iter().find_map(|name| self.server_at(name));
            member.node = previous.or_else(by_address);
        }
        view
    }

    /// Reads the view again. Returns the number of slots that no node serves.
    pub(super) async fn update_cluster(&self) -> usize {
        let view = self.fetch_cluster_view(VIEW_TIMEOUT).await;
        if view.members.is_empty() {
            return 0;
        }
        let unserved = view.unserved();
        self.cluster.change(|known| *known = view);
        unserved
    }

    /// Reads the view again in the background, unless this is already happening.
    fn refresh_cluster_in_background(self: &Arc<Self>) {
        let directory = Arc::clone(self);
        runtime::spawn(async move {
            if let Ok(_guard) = directory.cluster.refresh_lock.try_lock() {
                directory.update_cluster().await;
            }
        });
    }

    /// Connects to the node that serves a slot.
    pub(super) async fn primary_of_slot(&self, slot: u16) -> Result<Link, Failure> {
        let owner =
            self.cluster.view().owner(slot).cloned().ok_or(RedisClientError::UnservedKey)?;
        self.dial(&self.client_address(&owner).await?).await
    }

    /// Fails if clients cannot use a member that serves slots.
    pub(super) async fn check_primaries(&self) -> Result<(), Failure> {
        let view = self.cluster.view();
        for (_, member) in view.members.iter().filter(|(id, _)| view.serves(id)) {
            self.client_address(member).await?;
        }
        Ok(())
    }

    /// Returns the address at which clients reach a member. Fails if the member is not a node.
    async fn client_address(&self, member: &Member) -> Result<String, Failure> {
        let mut address = Err(Error::UnknownAddress.into());
        if let Some(endpoint) =
            member.node.as_ref().and_then(|node| self.book.endpoint(node, SERVER))
        {
            return Ok(endpoint);
        }
        for (host, port) in member.names.iter().filter_map(|name| name.rsplit_once(':')) {
            if let (Err(_), Ok(port)) = (&address, port.parse()) {
                address = self.resolve(host, port).await.client_address();
            }
        }
        address
    }
}

/// The connections of one process to the nodes of a cluster, by address.
#[derive(Default)]
pub(super) struct Links(BTreeMap<String, Link>);

impl Links {
    /// Sends a call to the node that serves its key, and follows redirections.
    pub(super) async fn execute(
        &mut self,
        directory: &Arc<Directory>,
        objects: &Objects,
        call: &Call,
        deadline: Instant,
    ) -> Outcome {
        let key = slot(Objects::key(call));
        let mut member = directory.cluster.view().owner(key).cloned();
        let mut is_temporary = false;
        for _ in 0..=MAX_REDIRECTIONS {
            let Some(to) = &member else {
                directory.refresh_cluster_in_background();
                return Outcome::Fail(format!("no node serves the hash slot {key}").into());
            };
            let link = timeout_at(deadline, self.link(directory, to, is_temporary)).await;
            let mut link = match link.unwrap_or_else(|_| Err(Error::ConnectTimeout.into())) {
                Ok(link) => link,
                Err(failure) => {
                    directory.refresh_cluster_in_background();
                    let node = to.node.as_ref().map(NodeId::as_str);
                    let name = node.or(to.names.first().map(String::as_str)).unwrap_or("unknown");
                    return Outcome::Fail(failure.at_server(name).error.into()); // nothing was sent
                }
            };
            let Ok(response) = timeout_at(deadline, objects.execute(&mut link, call)).await else {
                directory.refresh_cluster_in_background();
                let reason = format!("{}: time-out", link.name()).into();
                return if call.is_read() {
                    Outcome::Fail(reason)
                } else {
                    Outcome::Unknown(reason)
                };
            };
            let CallResult { outcome, is_link_usable, redirection, .. } = response;
            let from = link.address.clone();
            if is_link_usable || redirection.is_some() {
                self.0.insert(from.clone(), link);
            }
            let Some(redirection) = redirection else {
                if !is_link_usable {
                    directory.refresh_cluster_in_background();
                }
                return outcome;
            };
            member = Some(directory.follow(&redirection, &from));
            is_temporary = redirection.is_temporary;
        }
        Outcome::Fail(format!("more than {MAX_REDIRECTIONS} redirections").into())
    }

    /// Returns a connection that is ready for a command.
    async fn link(
        &mut self,
        directory: &Directory,
        to: &Member,
        is_temporary: bool,
    ) -> Result<Link, Failure> {
        let address = directory.client_address(to).await?;
        let mut link = match self.0.remove(&address).filter(Link::is_open) {
            Some(link) => link,
            None => directory.dial(&address).await?,
        };
        if is_temporary {
            link.connection.query(&cmd("ASKING"), SERVER_LOGIN).await?;
        }
        Ok(link)
    }
}

impl Directory {
    /// Returns the member to which a server at the address `from` redirects a command.
    fn follow(&self, redirection: &Redirection, from: &str) -> Member {
        let Redirection { address, slot, is_temporary } = redirection;
        let address = match address.strip_prefix(':') {
            Some(port) => {
                format!("{}:{port}", from.rsplit_once(':').map_or(from, |(host, _)| host))
            }
            None => address.clone(),
        };
        if !is_temporary {
            self.cluster.change(|view| view.move_slot(*slot, &address));
        }
        let unknown = || Member { names: vec![address.clone()], ..Member::default() };
        self.cluster.view().member_at(&address).cloned().unwrap_or_else(unknown)
    }
}
