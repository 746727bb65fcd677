//! Determines the state of the servers from their recovery status and their position in the write-ahead log (WAL).
//!
//! A replica is [`Standing::Full`] if it receives the log by streaming (a WAL receiver runs), and keeps up with
//! replaying the primary's log. A second server that accepts writes is behind, because it should follow the primary.
//! Replicas that are fed only from an archive are not supported, and are reported as receiving no log.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use tokio::time::timeout;

use super::connection::{Session, said};
use super::session::Server;
use super::{Postgres, newest};
use crate::client::addresses::server_behind;
use crate::client::membership::{Identity, members};
use crate::client::progress::keeps_up;
use firedrill_check::history::{Members, Standing};
use firedrill_check::inventory::NodeId;

/// The timeout for a server's status, including the login.
const STATUS: Duration = Duration::from_secs(2);

/// Returns the position in the log, the timeline that a primary writes, whether a replica receives the log, and on
/// which timeline. Any role can see that a WAL receiver exists, but not its state. The last columns are the address at
/// which the server received the connection, and the number of its standbys.
const QUESTION: &str = "SELECT pg_is_in_recovery(), \
    (CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END \
        - '0/0'::pg_lsn)::bigint, \
    CASE WHEN pg_is_in_recovery() THEN NULL \
        ELSE substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8) END, \
    EXISTS (SELECT FROM pg_stat_wal_receiver), \
    (SELECT received_tli FROM pg_stat_wal_receiver), inet_server_addr(), inet_server_port(), \
    (SELECT count(*) FROM pg_stat_replication JOIN pg_stat_activity USING (pid) \
        WHERE datid IS NULL)";

/// A server's report about itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Status {
    /// The node of the server. It is another one if a proxy was asked. `None`: the server is not a node.
    pub(super) server: Option<NodeId>,
    /// The number of standbys that receive its log.
    standbys: usize,
    /// The position up to which it has written or replayed the log, in bytes.
    at: u64,
    /// The timeline that it writes. `None`: it is a replica.
    pub(super) timeline: Option<u32>,
    /// Whether a replica receives the log.
    receives: bool,
    /// The timeline that a replica receives, if the role may see it.
    received: Option<u32>,
}

impl Server {
    /// Returns the status of the server that answers a session with this node.
    pub(super) async fn status(&self, session: &Session) -> Result<Status, String> {
        let row = session.client.query_typed_one(QUESTION, &[]).await.map_err(|e| said(&e))?;
        let read = || {
            let (replica, at): (bool, Option<i64>) = (row.try_get(0)?, row.try_get(1)?);
            let timeline: Option<String> = row.try_get(2)?;
            let timeline = timeline.and_then(|t| u32::from_str_radix(&t, 16).ok());
            let (host, port): (Option<IpAddr>, Option<i32>) = (row.try_get(5)?, row.try_get(6)?);
            let listener = host.zip(port.and_then(|port| u16::try_from(port).ok()));
            Ok::<_, tokio_postgres::Error>(Status {
                server: server_behind(&self.book, &self.node, listener.map(SocketAddr::from)),
                standbys: row.try_get::<_, i64>(7)?.try_into().unwrap_or(0),
                at: at.and_then(|at| u64::try_from(at).ok()).unwrap_or(0),
                timeline: timeline.filter(|_| !replica),
                receives: row.try_get(3)?,
                received: row.try_get::<_, Option<i32>>(4)?.and_then(|t| t.try_into().ok()),
            })
        };
        read().map_err(|e| format!("unexpected response to a status query: {}", said(&e)))
    }
}

pub(super) async fn status(server: &Server) -> Result<Status, String> {
    let asked = async {
        let session = server.session(false).await.map_err(|failure| failure.why)?;
        server.status(&session).await
    };
    let late = || Err(format!("no answer within {} s", STATUS.as_secs()));
    timeout(STATUS, asked).await.unwrap_or_else(|_| late())
}

impl Postgres {
    /// Returns the membership of the nodes.
    pub(super) async fn identify_members(&self) -> Option<Members> {
        let statuses = join_all(self.servers.all().map(status)).await;
        let primaries = statuses.iter().flatten().filter(|status| status.timeline.is_some());
        let size = primaries.map(|primary| 1 + primary.standbys).max();
        let identify = |(server, status): (&Server, Result<Status, String>)| {
            let identity = status.map_or(Identity::Unknown, |own| Identity::Server(own.server));
            (server.node.clone(), identity)
        };
        let answers: Vec<_> = self.servers.all().zip(statuses).map(identify).collect();
        Some(members(&self.servers.all().next()?.book, &answers, size))
    }

    /// Returns the state of each server.
    pub(super) async fn ask_members(&self) -> Vec<(NodeId, Standing)> {
        let answers = join_all(self.servers.all().map(status)).await;
        let primaries = || answers.iter().flatten().filter(|status| status.timeline.is_some());
        let timelines = primaries().filter_map(|status| status.timeline.zip(status.server.clone()));
        let leader = newest(timelines.collect());
        let leader = leader.as_ref().zip(primaries().find(|status| status.server == leader));
        let goal = leader.map(|(_, status)| status.at);
        let standings = self.servers.all().zip(&answers).map(|(server, answer)| async move {
            let at = match position(&server.node, answer, leader) {
                Ok(at) => at,
                Err(standing) => return (server.node.clone(), standing),
            };
            let again = || -> BoxFuture<'_, Result<u64, Standing>> {
                Box::pin(async move { position(&server.node, &status(server).await, leader) })
            };
            let standing = keeps_up(goal.unwrap_or(at), at, "bytes of the log", again).await;
            (server.node.clone(), standing)
        });
        join_all(standings).await
    }
}

/// Returns a server's position in the log, or its state if it has another problem.
fn position(
    node: &NodeId,
    answer: &Result<Status, String>,
    leader: Option<(&NodeId, &Status)>,
) -> Result<u64, Standing> {
    let status = answer.as_ref().map_err(|why| Standing::Absent(why.clone()))?;
    if status.server.as_ref() != Some(node) {
        return Err(Standing::Unknown("another server answers at its port `client`".into()));
    }
    let behind = |why: String| Err(Standing::Behind(why));
    let Some((leader, primary)) = leader else {
        return behind("there is no single primary".into());
    };
    let strays = status.received.zip(primary.timeline).filter(|(own, new)| own < new);
    match status.timeline {
        Some(_) if leader == node => Ok(status.at),
        Some(_) => behind(format!("it accepts writes like a primary, but the primary is {leader}")),
        None if !status.receives => {
            behind("it receives no log from the primary: no WAL receiver is running".into())
        }
        None => match strays {
            Some((own, new)) => {
                behind(format!("it follows timeline {own}, but {leader} writes timeline {new}"))
            }
            None => Ok(status.at),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PRIMARY: Status = Status {
        server: None,
        standbys: 1,
        at: 5,
        timeline: Some(3),
        receives: false,
        received: None,
    };
    const REPLICA: Status = Status {
        server: None,
        standbys: 0,
        at: 4,
        timeline: None,
        receives: true,
        received: Some(3),
    };

    /// Returns the result for p2.
    fn of(status: Result<Status, String>, leader: Option<&str>) -> Result<u64, String> {
        let leader = leader.map(NodeId::new);
        let primary = PRIMARY;
        let leader = leader.as_ref().map(|leader| (leader, &primary));
        let status = status.map(|status| Status { server: Some("p2".into()), ..status });
        position(&"p2".into(), &status, leader).map_err(|s| s.words())
    }

    #[test]
    fn healthy_servers_report_their_position() {
        assert_eq!(of(Ok(PRIMARY), Some("p2")), Ok(5));
        assert_eq!(of(Ok(REPLICA), Some("p1")), Ok(4));
        assert_eq!(of(Ok(Status { received: None, ..REPLICA }), Some("p1")), Ok(4));
    }

    #[test]
    fn problem_of_a_server_is_reported() {
        let second = "behind: it accepts writes like a primary, but the primary is p1";
        assert_eq!(of(Ok(PRIMARY), Some("p1")), Err(second.into()));
        let alone = Status { receives: false, received: None, ..REPLICA };
        let deaf = "behind: it receives no log from the primary: no WAL receiver is running";
        assert_eq!(of(Ok(alone), Some("p1")), Err(deaf.into()));
        let old = Status { received: Some(2), ..REPLICA };
        let strays = "behind: it follows timeline 2, but p1 writes timeline 3";
        assert_eq!(of(Ok(old), Some("p1")), Err(strays.into()));
        assert_eq!(of(Ok(REPLICA), None), Err("behind: there is no single primary".into()));
        let gone = Err("57P03 the database system is starting up".into());
        let said = "absent: 57P03 the database system is starting up";
        assert_eq!(of(gone, Some("p1")), Err(said.into()));
    }
}
