//! Determines the state of servers and Sentinels, from each server's `INFO replication` and the primary that each
//! Sentinel names.
//!
//! A replica is [`MemberStatus::Full`] if its link to the primary is up and in sync, it has the primary's replication
//! ID, and it keeps up with the primary's offset. A node that is only a Sentinel is full if it names the same primary
//! as most Sentinels. If a node runs both, only its server is checked. In a cluster, a node is also full if it is a
//! primary that serves slots, and replicas are compared with their own primary.

use std::collections::BTreeMap;
use std::time::Duration;

use ::redis::{cmd, from_redis_value};
use futures::future::{BoxFuture, join_all};

use super::Redis;
use super::connect::SERVER_LOGIN;
use super::directory::{Directory, SENTINEL, SERVER};
use crate::client::catch_up::await_catch_up;
use crate::client::failure::Failure;
use crate::error::{Error, RedisClientError};
use firedrill_record::history::MemberStatus;
use firedrill_record::inventory::NodeId;

/// The timeout for a node's status. It allows for a busy machine.
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);

/// The fields of a server's `INFO replication`.
type Info = BTreeMap<String, String>;

/// The primary that a server should follow, or itself. `Err`: why it is unknown.
type Primary = Result<(NodeId, Info), RedisClientError>;

/// How a server has answered `INFO replication`.
struct ServerResponse {
    address: String,
    info: Result<Info, Error>,
}

impl Redis {
    /// Returns the state of each node.
    pub(super) async fn check_members(&self) -> Vec<(NodeId, MemberStatus)> {
        let leader = self.directory.leader(STATUS_TIMEOUT).await;
        let nodes = &self.directory.nodes;
        let queries = join_all(nodes.iter().map(|node| self.query_server(node)));
        let responses = queries.await;
        let cluster = if self.directory.cluster.is_known() {
            Some(self.directory.fetch_cluster_view(STATUS_TIMEOUT).await)
        } else {
            None
        };

        let single_primary: Primary = leader
            .as_ref()
            .and_then(|leader| confirm_primary(leader, nodes, &responses))
            .ok_or(RedisClientError::NoSinglePrimary);
        let mut checks = vec![];
        for (node, response) in nodes.iter().zip(&responses) {
            let primary = match &cluster {
                None => single_primary.clone(),
                Some(view) => view.primary_of(node).and_then(|primary| {
                    confirm_primary(&primary, nodes, &responses)
                        .ok_or(RedisClientError::UnreachablePrimary(primary))
                }),
            };
            checks.push(self.check_member(node, response.as_ref(), primary, leader.as_ref()));
        }
        join_all(checks).await
    }

    /// Asks the server of a node for its replication state. `None`: the node has no server.
    async fn query_server(&self, node: &NodeId) -> Option<ServerResponse> {
        if self.servers.get().is_some_and(|servers| !servers.contains(node)) {
            return None;
        }
        let address = self.directory.book.endpoint(node, SERVER)?;
        let info = self.directory.info(node, &address).await;
        Some(ServerResponse { address, info })
    }

    /// Checks the server of a node, or its Sentinel if it has no server.
    async fn check_member(
        &self,
        node: &NodeId,
        response: Option<&ServerResponse>,
        primary: Primary,
        leader: Option<&NodeId>,
    ) -> (NodeId, MemberStatus) {
        let member_status = match response {
            Some(ServerResponse { address, info }) => {
                self.check_server(node, address, info, &primary).await
            }
            None => self.check_sentinel(node, leader).await,
        };
        (node.clone(), member_status)
    }

    async fn check_server(
        &self,
        node: &NodeId,
        address: &str,
        response: &Result<Info, Error>,
        primary: &Primary,
    ) -> MemberStatus {
        let offset = match position(response, primary) {
            Ok(offset) => offset,
            Err(member_status) => return member_status,
        };
        let goal = primary.as_ref().ok().and_then(|(_, info)| number(info, "master_repl_offset"));
        let refresh = || -> BoxFuture<'_, Result<u64, MemberStatus>> {
            Box::pin(async move { position(&self.directory.info(node, address).await, primary) })
        };
        await_catch_up(goal.unwrap_or(0), offset, "bytes of the replication stream", refresh).await
    }

    async fn check_sentinel(&self, node: &NodeId, leader: Option<&NodeId>) -> MemberStatus {
        let Some(address) = self.directory.book.endpoint(node, SENTINEL) else {
            return MemberStatus::Absent("it is neither a server nor a Sentinel".into());
        };
        let question = self.directory.query_sentinel(&address);
        match self.directory.sentinel_times.ask(node, STATUS_TIMEOUT, question).await {
            Err(_) => MemberStatus::Absent("its Sentinel did not answer in time".into()),
            Ok(Err(failure)) => MemberStatus::Absent(failure.error.to_string()),
            Ok(Ok(named)) => match (named.node(), leader) {
                (_, None) => MemberStatus::Behind("the Sentinels do not agree on a primary".into()),
                (node, _) if node == leader => MemberStatus::Full,
                _ => MemberStatus::Behind(format!(
                    "its Sentinel names {} as the primary",
                    named.name()
                )),
            },
        }
    }
}

impl Directory {
    async fn info(&self, node: &NodeId, address: &str) -> Result<Info, Error> {
        let request = async {
            let mut command = cmd("INFO");
            command.arg("replication");
            let mut link = self.dial(address).await?;
            let response = link.connection.query(&command, SERVER_LOGIN).await?;
            from_redis_value::<String>(response).map_err(|e| {
                Error::UnexpectedResponse { request: "INFO", detail: e.to_string() }.into()
            })
        };
        let response: Result<_, Failure> =
            self.server_times.ask(node, STATUS_TIMEOUT, request).await?;
        response.map(|text| parse_info(&text)).map_err(|failure| failure.error)
    }
}

/// Returns a node with its `INFO`, if it has answered as a primary. `responses` are in the order of `nodes`.
fn confirm_primary(
    primary: &NodeId,
    nodes: &[NodeId],
    responses: &[Option<ServerResponse>],
) -> Option<(NodeId, Info)> {
    let index = nodes.iter().position(|node| node == primary)?;
    let response = responses[index].as_ref()?;
    let info = response.info.as_ref().ok()?;
    if info.get("role")? != "master" {
        return None;
    }
    Some((primary.clone(), info.clone()))
}

fn parse_info(text: &str) -> Info {
    let pairs = text.lines().filter_map(|line| line.trim().split_once(':'));
    pairs.map(|(name, value)| (name.to_string(), value.to_string())).collect()
}

fn number(info: &Info, name: &str) -> Option<u64> {
    info.get(name)?.parse().ok()
}

/// Returns the offset up to which a server has the primary's stream, or its state if it has another problem.
fn position(response: &Result<Info, Error>, primary: &Primary) -> Result<u64, MemberStatus> {
    let info = response.as_ref().map_err(|e| MemberStatus::Absent(e.to_string()))?;
    let get = |name: &str| info.get(name).map_or("", String::as_str);
    let behind = |reason: String| Err(MemberStatus::Behind(reason));
    let (leader, primary) = primary.as_ref().map_err(|e| MemberStatus::Behind(e.to_string()))?;
    if get("role") == "master" {
        return if get("master_replid") == primary.get("master_replid").map_or("", |id| id) {
            Ok(number(info, "master_repl_offset").unwrap_or(0))
        } else {
            behind(format!("it acts as a primary, but the primary is {leader}"))
        };
    }
    if get("master_sync_in_progress") == "1" {
        return behind("it is receiving a full copy of the primary's data".into());
    }
    if get("master_link_status") != "up" {
        return behind(format!("its link to the primary is {}", get("master_link_status")));
    }
    if get("master_replid") != primary.get("master_replid").map_or("", |id| id) {
        return behind(format!("it does not replicate {leader}, but another primary"));
    }
    Ok(number(info, "slave_repl_offset").unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    const PRIMARY: &str = "# Replication\r\nrole:master\r\nconnected_slaves:2\r\n\
        master_replid:aa\r\nmaster_repl_offset:90\r\n";
    const REPLICA: &str = "# Replication\r\nrole:slave\r\nmaster_host:10.0.0.1\r\n\
        master_link_status:up\r\nmaster_sync_in_progress:0\r\nslave_repl_offset:88\r\n\
        master_replid:aa\r\n";

    fn position_of(text: &str) -> Result<u64, String> {
        let primary = Ok((NodeId::new("r1"), parse_info(PRIMARY)));
        position(&Ok(parse_info(text)), &primary).map_err(|s| s.describe())
    }

    #[test]
    fn healthy_servers_report_their_offset() {
        assert_eq!(position_of(PRIMARY), Ok(90));
        assert_eq!(position_of(REPLICA), Ok(88));
    }

    #[test]
    fn problem_of_a_server_is_reported() {
        let problem_with =
            |from: &str, to: &str| position_of(&REPLICA.replace(from, to)).unwrap_err();
        let down = problem_with("link_status:up", "link_status:down");
        assert_eq!(down, "behind: its link to the primary is down");
        let copying = problem_with("in_progress:0", "in_progress:1");
        assert_eq!(copying, "behind: it is receiving a full copy of the primary's data");
        let other_primary = problem_with("replid:aa", "replid:bb");
        assert_eq!(other_primary, "behind: it does not replicate r1, but another primary");
        let second = position_of(&PRIMARY.replace("replid:aa", "replid:bb")).unwrap_err();
        assert_eq!(second, "behind: it acts as a primary, but the primary is r1");
        let unknown = Err(RedisClientError::UnknownPrimary);
        let without_primary = position(&Ok(parse_info(REPLICA)), &unknown).unwrap_err();
        assert_eq!(without_primary, MemberStatus::Behind("its primary does not answer".into()));
        let absent = position(&Err(Error::external("no connection")), &unknown).unwrap_err();
        assert_eq!(absent, MemberStatus::Absent("no connection".into()));
    }
}
