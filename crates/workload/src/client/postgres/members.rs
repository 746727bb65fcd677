//! Determines the state of the servers from their recovery status and their position in the write-ahead log (WAL).
//!
//! A replica is [`MemberStatus::Full`] if it receives the log by streaming (a WAL receiver runs), and keeps up with
//! replaying the primary's log. A second server that accepts writes is behind, because it should follow the primary.
//! Replicas that are fed only from an archive are not supported, and are reported as receiving no log.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use tokio_postgres::Row;
use tokio_postgres::error::SqlState;

use super::connection::{Session, error_message};
use super::encryption::Access;
use super::{Postgres, newest_primary};
use crate::Error;
use crate::client::addresses::server_behind;
use crate::client::catch_up::await_catch_up;
use crate::client::membership::{Identity, members};
use crate::client::sql;
use firedrill_record::history::{MemberStatus, Members};
use firedrill_record::inventory::NodeId;

type Server = sql::Server<Access>;

/// The timeout for a server's status, including the login.
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the position in the log, the timeline that a primary writes, whether a replica receives the log, and on
/// which timeline. Any role can see that a WAL receiver exists, but not its state. The last columns are the address at
/// which the server received the connection, the number of its standbys, and whether the replay is paused.
const STATUS_QUERY: &str = "SELECT pg_is_in_recovery(), \
    (CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END \
        - '0/0'::pg_lsn)::bigint, \
    CASE WHEN pg_is_in_recovery() THEN NULL \
        ELSE substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8) END, \
    EXISTS (SELECT FROM pg_stat_wal_receiver), \
    (SELECT received_tli FROM pg_stat_wal_receiver), inet_server_addr(), inet_server_port(), \
    (SELECT count(*) FROM pg_stat_replication JOIN pg_stat_activity USING (pid) \
        WHERE datid IS NULL), \
    CASE WHEN pg_is_in_recovery() THEN pg_is_wal_replay_paused() ELSE false END";

/// Has the same columns, but only the role and the address, for services such as Aurora that hide their log.
const ROLE_QUERY: &str = "SELECT pg_is_in_recovery(), NULL::bigint, '0'::text, false, NULL::int, \
    inet_server_addr(), inet_server_port(), 0::bigint, false";

/// A server's report about itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Status {
    /// The node of the server. It is another one if a proxy was asked. `None`: the server is not a node.
    pub(super) server: Option<NodeId>,
    /// The number of standbys that receive its log.
    standbys: usize,
    /// The position up to which it has written or replayed the log, in bytes.
    lsn: u64,
    /// The timeline that it writes. `None`: it is a replica.
    pub(super) timeline: Option<u32>,
    /// Whether a replica receives the log.
    is_receiving: bool,
    /// Whether a replica has stopped replaying the log. Its position shows that only while the primary writes.
    is_paused: bool,
    /// The timeline that a replica receives, if the role may see it.
    received_timeline: Option<u32>,
    /// The server's reason, if it tells only its role.
    log_refusal: Option<String>,
}

/// Whether a server would answer the same query with this error again.
fn is_refusal(error: &tokio_postgres::Error) -> bool {
    let Some(error) = error.as_db_error() else { return false };
    // Class 42 has missing permissions, functions and views.
    *error.code() == SqlState::FEATURE_NOT_SUPPORTED
        || error.code().code().starts_with("42")
        || error.message().contains("wal_level")
}

impl Server {
    /// Asks for as much as the server tells. A refused query is not repeated, because it would fill the server's log.
    async fn status_row(&self, session: &Session) -> Result<Row, Error> {
        let failed = |error| Error::External(error_message(&error));
        if self.connector.log_refusal.get().is_none() {
            match session.client.query_typed_one(STATUS_QUERY, &[]).await {
                Err(error) if is_refusal(&error) => {
                    self.connector.log_refusal.get_or_init(|| error_message(&error));
                }
                row => return row.map_err(failed),
            }
        }
        let row = session.client.query_typed_one(ROLE_QUERY, &[]).await;
        if let Err(error) = &row
            && is_refusal(error)
        {
            let message = format!("{}: {}", self.node, error_message(error));
            self.connector.role_refusal.get_or_init(|| message);
        }
        row.map_err(failed)
    }

    /// Returns the status of the server that answers a session with this node.
    pub(super) async fn status(&self, session: &Session) -> Result<Status, Error> {
        let row = self.status_row(session).await?;
        let read = || {
            let replica: bool = row.try_get(0)?;
            let lsn: Option<i64> = row.try_get(1)?;
            let timeline: Option<String> = row.try_get(2)?;
            let timeline = timeline.and_then(|t| u32::from_str_radix(&t, 16).ok());
            let host: Option<IpAddr> = row.try_get(5)?;
            let port: Option<i32> = row.try_get(6)?;
            let listener = host.zip(port.and_then(|port| u16::try_from(port).ok()));
            Ok::<_, tokio_postgres::Error>(Status {
                server: server_behind(&self.book, &self.node, listener.map(SocketAddr::from)),
                standbys: row.try_get::<_, i64>(7)?.try_into().unwrap_or(0),
                lsn: lsn.and_then(|lsn| u64::try_from(lsn).ok()).unwrap_or(0),
                timeline: if replica { None } else { timeline },
                log_refusal: self.connector.log_refusal.get().cloned(),
                is_receiving: row.try_get(3)?,
                is_paused: row.try_get(8)?,
                received_timeline: row
                    .try_get::<_, Option<i32>>(4)?
                    .and_then(|t| t.try_into().ok()),
            })
        };
        read().map_err(|e| Error::UnexpectedResponse {
            request: "a status query",
            detail: error_message(&e),
        })
    }
}

async fn status(server: &Server) -> Result<Status, Error> {
    status_within(server, STATUS_TIMEOUT).await
}

/// `near_limit`: the time limit for a server at no distance.
pub(super) async fn status_within(server: &Server, near_limit: Duration) -> Result<Status, Error> {
    let request = async {
        let session = server.session(false).await.map_err(|failure| failure.error)?;
        server.status(&session).await
    };
    server.times.ask(&server.node, near_limit, request).await.flatten()
}

impl Postgres {
    /// Returns the membership of the nodes.
    pub(super) async fn identify_members(&self) -> Option<Members> {
        let statuses = join_all(self.servers.all().map(status)).await;
        let primaries = statuses.iter().flatten().filter(|status| status.timeline.is_some());
        let size = primaries.map(|primary| 1 + primary.standbys).max();
        let identify = |(server, status): (&Server, Result<Status, Error>)| {
            let identity =
                status.map_or(Identity::Unknown, |status| Identity::Server(status.server));
            (server.node.clone(), identity)
        };
        let responses: Vec<_> = self.servers.all().zip(statuses).map(identify).collect();
        Some(members(&self.servers.all().next()?.book, &responses, size))
    }

    /// Returns the state of each server.
    pub(super) async fn check_members(&self) -> Vec<(NodeId, MemberStatus)> {
        let responses = join_all(self.servers.all().map(status)).await;
        let leader = find_leader(&responses);
        let statuses = self.servers.all().zip(&responses).map(|(server, response)| async move {
            (server.node.clone(), check_member(server, response, leader).await)
        });
        join_all(statuses).await
    }
}

/// Returns the node and the status of the primary with the newest timeline. `None`: there is no single one.
fn find_leader(responses: &[Result<Status, Error>]) -> Option<(&NodeId, &Status)> {
    let mut primaries = vec![];
    let mut timelines = vec![];
    for status in responses.iter().flatten() {
        if let Some(timeline) = status.timeline
            && let Some(node) = &status.server
        {
            primaries.push((node, status));
            timelines.push((timeline, node.clone()));
        }
    }
    let leader = newest_primary(timelines)?;
    primaries.into_iter().find(|(node, _)| **node == leader)
}

/// Returns the state of a server, after it has had time to reach the leader's position.
async fn check_member(
    server: &Server,
    response: &Result<Status, Error>,
    leader: Option<(&NodeId, &Status)>,
) -> MemberStatus {
    let lsn = match position(&server.node, response, leader) {
        Ok(lsn) => lsn,
        Err(member_status) => return member_status,
    };
    let goal = leader.map_or(lsn, |(_, primary)| primary.lsn);
    let refresh = || -> BoxFuture<'_, Result<u64, MemberStatus>> {
        Box::pin(async move { position(&server.node, &status(server).await, leader) })
    };
    await_catch_up(goal, lsn, "bytes of the log", refresh).await
}

/// Returns a server's position in the log, or its state if it has another problem.
fn position(
    node: &NodeId,
    response: &Result<Status, Error>,
    leader: Option<(&NodeId, &Status)>,
) -> Result<u64, MemberStatus> {
    let status = response.as_ref().map_err(|e| MemberStatus::Absent(e.to_string()))?;
    if status.server.as_ref() != Some(node) {
        return Err(MemberStatus::Unknown("another server answers at its port `client`".into()));
    }
    let behind = |reason: String| Err(MemberStatus::Behind(reason));
    let Some((leader, primary)) = leader else {
        return behind("there is no single primary".into());
    };
    if let Some(refusal) = &status.log_refusal
        && status.timeline.is_none()
    {
        return Err(MemberStatus::Unknown(format!("the server hides its log: {refusal}")));
    }
    let outdated =
        status.received_timeline.zip(primary.timeline).filter(|(followed, new)| followed < new);
    match status.timeline {
        Some(_) if leader == node => Ok(status.lsn),
        Some(_) => behind(format!("it accepts writes like a primary, but the primary is {leader}")),
        None if status.is_paused => behind("its replay of the log is paused".into()),
        None if !status.is_receiving => {
            behind("it receives no log from the primary: no WAL receiver is running".into())
        }
        None => match outdated {
            Some((followed, new)) => behind(format!(
                "it follows timeline {followed}, but {leader} writes timeline {new}"
            )),
            None => Ok(status.lsn),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PRIMARY: Status = Status {
        server: None,
        standbys: 1,
        lsn: 5,
        timeline: Some(3),
        is_receiving: false,
        is_paused: false,
        received_timeline: None,
        log_refusal: None,
    };
    const REPLICA: Status = Status {
        server: None,
        standbys: 0,
        lsn: 4,
        timeline: None,
        is_receiving: true,
        is_paused: false,
        received_timeline: Some(3),
        log_refusal: None,
    };

    /// Returns the result for p2.
    fn position_of(status: Result<Status, Error>, leader: Option<&str>) -> Result<u64, String> {
        let leader = leader.map(NodeId::new);
        let primary = PRIMARY;
        let leader = leader.as_ref().map(|leader| (leader, &primary));
        let status = status.map(|status| Status { server: Some("p2".into()), ..status });
        position(&"p2".into(), &status, leader).map_err(|s| s.describe())
    }

    #[test]
    fn healthy_servers_report_their_position() {
        assert_eq!(position_of(Ok(PRIMARY), Some("p2")), Ok(5));
        assert_eq!(position_of(Ok(REPLICA), Some("p1")), Ok(4));
        assert_eq!(
            position_of(Ok(Status { received_timeline: None, ..REPLICA }), Some("p1")),
            Ok(4)
        );
    }

    #[test]
    fn problem_of_a_server_is_reported() {
        let second = "behind: it accepts writes like a primary, but the primary is p1";
        assert_eq!(position_of(Ok(PRIMARY), Some("p1")), Err(second.into()));
        let paused = position_of(Ok(Status { is_paused: true, ..REPLICA }), Some("p1"));
        assert_eq!(paused, Err("behind: its replay of the log is paused".into()));
        let disconnected = Status { is_receiving: false, received_timeline: None, ..REPLICA };
        let not_receiving =
            "behind: it receives no log from the primary: no WAL receiver is running";
        assert_eq!(position_of(Ok(disconnected), Some("p1")), Err(not_receiving.into()));
        let old = Status { received_timeline: Some(2), ..REPLICA };
        let old_timeline = "behind: it follows timeline 2, but p1 writes timeline 3";
        assert_eq!(position_of(Ok(old), Some("p1")), Err(old_timeline.into()));
        assert_eq!(
            position_of(Ok(REPLICA), None),
            Err("behind: there is no single primary".into())
        );
        let starting = Err(Error::external("57P03 the database system is starting up"));
        let expected = "absent: 57P03 the database system is starting up";
        assert_eq!(position_of(starting, Some("p1")), Err(expected.into()));
    }
}
