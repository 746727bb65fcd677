//! Determines the state of the embedded store's nodes from the status of each.
//!
//! A node is [`MemberStatus::Full`] if it follows the leader of the newest term in that term, and keeps up with the
//! entries that the leader has applied. The store's members are fixed, so no member list is checked.

use std::io;
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use tokio::time::timeout;

use super::{Cluster, elected_leader};
use crate::client::catch_up::await_catch_up;
use crate::error::{Error, StoreError};
use firedrill_record::history::MemberStatus;
use firedrill_record::inventory::NodeId;
use firedrill_store::protocol::{Request, Status};

/// The timeout for a node's status. It allows for a busy machine.
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns the state of each node.
pub(super) async fn check_members(cluster: &Cluster) -> Vec<(NodeId, MemberStatus)> {
    let responses = join_all(cluster.nodes.iter().map(|node| status(cluster, node))).await;
    let reports: Vec<Status> = responses.iter().flatten().cloned().collect();
    let leader_status = elected_leader(&reports).and_then(|leader| {
        reports.iter().find(|s| s.name == leader.as_str() && s.leader.as_deref() == Some(&s.name))
    });
    let statuses = cluster.nodes.iter().zip(responses).map(|(node, response)| async move {
        let applied = match position(leader_status, &response) {
            Ok(applied) => applied,
            Err(member_status) => return (node.clone(), member_status),
        };
        let goal = leader_status.and_then(|leader| leader.applied).unwrap_or(0);
        let refresh = || -> BoxFuture<'_, Result<u64, MemberStatus>> {
            Box::pin(async move { position(leader_status, &status(cluster, node).await) })
        };
        (node.clone(), await_catch_up(goal, applied, "log entries", refresh).await)
    });
    join_all(statuses).await
}

async fn status(cluster: &Cluster, node: &NodeId) -> Result<Status, Error> {
    let request = Request::Status { status: true };
    match timeout(STATUS_TIMEOUT, cluster.request_once::<Status>(node, &request)).await {
        Ok(Ok(status)) => Ok(status),
        Ok(Err(error)) if error.kind() == io::ErrorKind::UnexpectedEof => {
            Err(StoreError::ConnectionClosed.into())
        }
        Ok(Err(error)) => Err(Error::NoConnection(Error::external(error).into())),
        Err(_) => Err(Error::StatusTimeout(STATUS_TIMEOUT)),
    }
}

/// Returns how far a node has applied the log, or its state if it has another problem.
fn position(
    leader: Option<&Status>,
    response: &Result<Status, Error>,
) -> Result<u64, MemberStatus> {
    let status = response.as_ref().map_err(|e| MemberStatus::Absent(e.to_string()))?;
    let behind = |reason: String| Err(MemberStatus::Behind(reason));
    let Some(followed) = &status.leader else {
        return behind(format!("it has no leader, and is a {}", status.role));
    };
    let Some(leader) = leader else { return behind("no node is the leader".into()) };
    if status.term < leader.term || *followed != leader.name {
        let term = status.term;
        let new = leader.term;
        let name = &leader.name;
        return behind(format!(
            "it follows {followed} in term {term}, but {name} leads in term {new}"
        ));
    }
    match status.role.as_str() {
        "leader" | "follower" => Ok(status.applied.unwrap_or(0)),
        role => behind(format!("it is a {role}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(name: &str, role: &str, leader: Option<&str>, term: u64) -> Status {
        let leader = leader.map(String::from);
        let [name, role] = [name, role].map(String::from);
        Status { name, role, leader, term, applied: Some(9), last_log: Some(9) }
    }

    fn describe_problem(response: Result<Status, Error>) -> String {
        let leader = status("n1", "leader", Some("n1"), 4);
        position(Some(&leader), &response).unwrap_err().describe()
    }

    #[test]
    fn healthy_nodes_report_their_position() {
        let leader = status("n1", "leader", Some("n1"), 4);
        let follower = status("n2", "follower", Some("n1"), 4);
        assert_eq!(position(Some(&leader), &Ok(follower)), Ok(9));
        assert_eq!(position(Some(&leader), &Ok(leader.clone())), Ok(9));
    }

    #[test]
    fn problem_of_a_node_is_reported() {
        let candidate = status("n2", "candidate", None, 4);
        assert_eq!(describe_problem(Ok(candidate)), "behind: it has no leader, and is a candidate");
        let old = status("n2", "follower", Some("n3"), 3);
        let reason = "behind: it follows n3 in term 3, but n1 leads in term 4";
        assert_eq!(describe_problem(Ok(old)), reason);
        let learner = status("n2", "learner", Some("n1"), 4);
        assert_eq!(describe_problem(Ok(learner)), "behind: it is a learner");
        assert_eq!(
            describe_problem(Err(Error::external("no connection"))),
            "absent: no connection"
        );
        let leaderless = position(None, &Ok(status("n2", "follower", Some("n1"), 4)));
        assert_eq!(leaderless, Err(MemberStatus::Behind("no node is the leader".into())));
    }
}
