//! Determines the state of servers and Sentinels, from each server's `INFO replication` and the primary that each
//! Sentinel names.
//!
//! A replica is [`Standing::Full`] if its link to the primary is up and in sync, it has the primary's replication ID,
//! and it keeps up with the primary's offset. A node that is only a Sentinel is full if it names the same primary as
//! most Sentinels. If a node runs both, only its server is checked. In a cluster, a node is also full if it is a
//! primary that serves slots, and replicas are compared with their own primary.

use std::collections::BTreeMap;
use std::time::Duration;

use ::redis::{cmd, from_redis_value};
use futures::future::{BoxFuture, join_all};
use tokio::time::timeout;

use super::Redis;
use super::connect::SERVER_LOGIN;
use super::primary::{Directory, SENTINEL, SERVER};
use crate::client::failure::Failure;
use crate::client::progress::keeps_up;
use firedrill_check::history::Standing;
use firedrill_check::inventory::NodeId;

/// The timeout for a node's status. It allows for a busy machine.
const STATUS: Duration = Duration::from_secs(1);

/// The fields of a server's `INFO replication`.
type Info = BTreeMap<String, String>;

/// The primary that a server should follow, or itself. `Err`: why it is unknown.
type Primary = Result<(NodeId, Info), String>;

impl Redis {
    /// Returns the state of each node.
    pub(super) async fn ask_members(&self) -> Vec<(NodeId, Standing)> {
        let leader = self.directory.leader(STATUS).await;
        let nodes = &self.directory.nodes;
        let holds_data =
            |node: &NodeId| self.servers.get().is_none_or(|servers| servers.contains(node));
        let answers = join_all(nodes.iter().map(|node| async {
            let address = self.directory.book.endpoint(node, SERVER);
            let address = address.filter(|_| holds_data(node))?;
            let answer = self.directory.info(&address).await;
            Some((address, answer))
        }));
        let answers = answers.await;
        let info_of = |primary: &NodeId| {
            let answer = nodes.iter().zip(&answers).find(|(node, _)| *node == primary)?.1;
            let info = answer.as_ref()?.1.as_ref().ok()?;
            (info.get("role")? == "master").then(|| (primary.clone(), info.clone()))
        };
        let cluster = match self.directory.cluster.is_known() {
            true => Some(self.directory.survey_cluster(STATUS).await),
            false => None,
        };
        let single = leader.as_ref().and_then(info_of);
        let single = single.ok_or("the Sentinels do not agree on a reachable primary".to_string());
        let primary = |node: &NodeId| match &cluster {
            None => single.clone(),
            Some(view) => {
                let primary = view.primary_of(node)?;
                info_of(&primary).ok_or_else(|| format!("its primary {primary} does not answer"))
            }
        };
        let leader = leader.as_ref();
        let standings = nodes.iter().zip(&answers).map(|(node, answer)| {
            let primary = primary(node);
            async move {
                let standing = match answer {
                    Some((address, answer)) => self.server_stands(address, answer, &primary).await,
                    None => self.sentinel_stands(node, leader).await,
                };
                (node.clone(), standing)
            }
        });
        join_all(standings).await
    }

    async fn server_stands(
        &self,
        address: &str,
        answer: &Result<Info, String>,
        primary: &Primary,
    ) -> Standing {
        let offset = match position(answer, primary) {
            Ok(offset) => offset,
            Err(standing) => return standing,
        };
        let goal = primary.as_ref().ok().and_then(|(_, info)| number(info, "master_repl_offset"));
        let again = || -> BoxFuture<'_, Result<u64, Standing>> {
            Box::pin(async move { position(&self.directory.info(address).await, primary) })
        };
        keeps_up(goal.unwrap_or(0), offset, "bytes of the replication stream", again).await
    }

    async fn sentinel_stands(&self, node: &NodeId, leader: Option<&NodeId>) -> Standing {
        let Some(address) = self.directory.book.endpoint(node, SENTINEL) else {
            return Standing::Absent("it is neither a server nor a Sentinel".into());
        };
        match timeout(STATUS, self.directory.ask_sentinel(&address)).await {
            Err(_) => Standing::Absent("its Sentinel did not answer in time".into()),
            Ok(Err(failure)) => Standing::Absent(failure.why),
            Ok(Ok(named)) => match (named.node(), leader) {
                (_, None) => Standing::Behind("the Sentinels do not agree on a primary".into()),
                (own, most) if own == most => Standing::Full,
                _ => {
                    Standing::Behind(format!("its Sentinel names {} as the primary", named.name()))
                }
            },
        }
    }
}

impl Directory {
    async fn info(&self, address: &str) -> Result<Info, String> {
        let asked = async {
            let mut question = cmd("INFO");
            question.arg("replication");
            let mut link = self.dial(address).await?;
            let answer = link.connection.ask(&question, SERVER_LOGIN).await?;
            from_redis_value::<String>(answer)
                .map_err(|e| format!("unexpected response to INFO: {e}").into())
        };
        let late = || Err(format!("no answer within {} s", STATUS.as_secs()).into());
        let answer: Result<_, Failure> = timeout(STATUS, asked).await.unwrap_or_else(|_| late());
        answer.map(|text| read(&text)).map_err(|failure| failure.why)
    }
}

fn read(text: &str) -> Info {
    let pairs = text.lines().filter_map(|line| line.trim().split_once(':'));
    pairs.map(|(name, value)| (name.to_string(), value.to_string())).collect()
}

fn number(info: &Info, name: &str) -> Option<u64> {
    info.get(name)?.parse().ok()
}

/// Returns the offset up to which a server has the primary's stream, or its state if it has another problem.
fn position(answer: &Result<Info, String>, primary: &Primary) -> Result<u64, Standing> {
    let info = answer.as_ref().map_err(|why| Standing::Absent(why.clone()))?;
    let get = |name: &str| info.get(name).map_or("", String::as_str);
    let behind = |why: String| Err(Standing::Behind(why));
    let (leader, primary) = primary.as_ref().map_err(|why| Standing::Behind(why.clone()))?;
    if get("role") == "master" {
        return match get("master_replid") == primary.get("master_replid").map_or("", |id| id) {
            true => Ok(number(info, "master_repl_offset").unwrap_or(0)),
            false => behind(format!("it acts as a primary, but the primary is {leader}")),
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

    fn of(text: &str) -> Result<u64, String> {
        let primary = Ok((NodeId::new("r1"), read(PRIMARY)));
        position(&Ok(read(text)), &primary).map_err(|s| s.words())
    }

    #[test]
    fn healthy_servers_report_their_offset() {
        assert_eq!(of(PRIMARY), Ok(90));
        assert_eq!(of(REPLICA), Ok(88));
    }

    #[test]
    fn problem_of_a_server_is_reported() {
        let wrong = |from: &str, to: &str| of(&REPLICA.replace(from, to)).unwrap_err();
        let down = wrong("link_status:up", "link_status:down");
        assert_eq!(down, "behind: its link to the primary is down");
        let copying = wrong("in_progress:0", "in_progress:1");
        assert_eq!(copying, "behind: it is receiving a full copy of the primary's data");
        let astray = wrong("replid:aa", "replid:bb");
        assert_eq!(astray, "behind: it does not replicate r1, but another primary");
        let second = of(&PRIMARY.replace("replid:aa", "replid:bb")).unwrap_err();
        assert_eq!(second, "behind: it acts as a primary, but the primary is r1");
        let unknown = Err("the primary is unknown".to_string());
        let alone = position(&Ok(read(REPLICA)), &unknown).unwrap_err();
        assert_eq!(alone, Standing::Behind("the primary is unknown".into()));
        let gone = position(&Err("no connection".into()), &unknown).unwrap_err();
        assert_eq!(gone, Standing::Absent("no connection".into()));
    }
}
