//! Tells servers, Sentinels and proxies apart. A proxy passes on the role of its server, so the server is asked at
//! which address it received the connection.

use std::collections::BTreeSet;
use std::time::Duration;

use ::redis::{cmd, from_redis_value};
use futures::future::join_all;

use super::connect::{Link, Role};
use super::directory::{Directory, SERVER};
use crate::client::addresses::server_behind;
use crate::client::failure::Failure;
use crate::client::membership::{Identity, members};
use crate::error::{Error, RedisClientError};
use firedrill_record::history::{Members, Membership};
use firedrill_record::inventory::NodeId;

impl Directory {
    /// Returns the role of the server that answers at a node's address, and the server's own node.
    pub(super) async fn identify(
        &self,
        node: &NodeId,
        address: &str,
    ) -> Result<(Role, Option<NodeId>), Failure> {
        let mut link = self.dial(address).await?;
        let role = link.role().await?;
        Ok((role, self.server_of(node, &mut link).await?))
    }

    /// Returns the node of the server that answers a connection to `node`. If the server refuses `CLIENT INFO`, as
    /// Redis before 6.2 does, that is `node`.
    pub(super) async fn server_of(
        &self,
        node: &NodeId,
        link: &mut Link,
    ) -> Result<Option<NodeId>, Failure> {
        let info: String = match link.send(cmd("CLIENT").arg("INFO")).await {
            Ok(info) => from_redis_value(info).unwrap_or_default(),
            Err(refusal) if refusal.code().is_some() => String::new(),
            Err(e) => return Err(Error::external(e).into()),
        };
        let listener = info.split_whitespace().find_map(|field| field.strip_prefix("laddr="));
        Ok(server_behind(&self.book, node, listener.and_then(|address| address.parse().ok())))
    }

    /// Fails if several servers are primaries, although they are not a cluster. Clients would take one of these
    /// unrelated databases for the replacement of another.
    pub(super) async fn check_single_primary(&self, limit: Duration) -> Result<(), Failure> {
        let primaries = self.endpoints(SERVER).into_iter().map(async |(node, address)| {
            let (role, server) = self
                .server_times
                .ask(node, limit, self.identify(node, &address))
                .await
                .ok()?
                .ok()?;
            match role {
                Role::Primary(_) => server.map(|node| node.to_string()),
                _ => None,
            }
        });
        let primaries: BTreeSet<String> = join_all(primaries).await.into_iter().flatten().collect();
        if primaries.len() < 2 || self.cluster.is_known() {
            return Ok(());
        }
        Err(Failure::settings(RedisClientError::SeparatePrimaries(
            primaries.into_iter().collect::<Vec<_>>(),
        )))
    }

    /// Returns the membership of the nodes. Each has `limit` to answer. `sentinels`: the nodes that run
    /// only a Sentinel.
    pub(super) async fn members(&self, limit: Duration, sentinels: &[NodeId]) -> Members {
        let requests = self.nodes.iter().map(|node| async move {
            let response = async {
                let address = self.book.endpoint(node, SERVER)?;
                self.server_times.ask(node, limit, self.identify(node, &address)).await.ok()?.ok()
            };
            (node.clone(), response.await)
        });
        let mut identities = vec![];
        let mut witnesses = vec![];
        let mut size = None;
        for (node, response) in join_all(requests).await {
            match response {
                Some((Role::Sentinel, _)) => witnesses.push(node),
                Some((role, server)) => {
                    if let Role::Primary(replicas) = role {
                        size = size.max(Some(1 + replicas));
                    }
                    identities.push((node, Identity::Server(server)));
                }
                None if sentinels.contains(&node) => witnesses.push(node),
                None => identities.push((node, Identity::Unknown)),
            }
        }
        let size = size.map(|size| size.max(self.cluster.view().members.len()));
        let mut members = members(&self.book, &identities, size);
        for node in witnesses {
            // Its server may have answered through a proxy.
            if members.get(&node) != Some(&Membership::Replica) {
                members.insert(node, Membership::Witness);
            }
        }
        members
    }
}
