//! Determines the state of etcd's members from each member's status and the leader's member list.
//!
//! A member is [`MemberStatus::Full`] if it reports no errors (an alarm is one), follows the same leader as most
//! members, is listed under its own ID, is not a learner, and keeps up with the leader's applied index. A member that
//! returns without its data has a new ID. It is judged by that ID, and its old ID must not remain in the list.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::Etcd;
use super::gateway::Gateway;
use crate::Error;
use crate::client::answer_times::ANSWER_LIMIT;
use crate::client::catch_up::await_catch_up;
use firedrill_record::history::MemberStatus;
use firedrill_record::inventory::NodeId;

/// The timeout for a member's status. It allows for a busy machine.
pub(super) const STATUS_TIMEOUT: Duration = Duration::from_secs(1);

/// A member's report about itself.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Status {
    /// The member's ID.
    pub(super) id: String,
    /// The ID of the leader that it follows.
    pub(super) leader: Option<String>,
    /// The ID of its cluster.
    cluster: String,
    /// The index of the last entry that it applied.
    applied: u64,
    is_learner: bool,
    /// The errors that it reports, as its own messages.
    errors: Vec<String>,
}

impl Status {
    /// Parses an answer to `maintenance/status`. Returns `None` if it is not one.
    pub(super) fn parse(response: &Value) -> Option<Status> {
        let id = |value: &Value| value.as_str().filter(|id| *id != "0").map(str::to_string);
        let errors = response["errors"].as_array().into_iter().flatten();
        Some(Status {
            id: id(&response["header"]["member_id"])?,
            leader: id(&response["leader"]),
            cluster: id(&response["header"]["cluster_id"]).unwrap_or_default(),
            // The gateway writes 64-bit numbers as strings, and omits zeros.
            applied: response["raftAppliedIndex"]
                .as_str()
                .and_then(|n| n.parse().ok())
                .unwrap_or(0),
            is_learner: response["isLearner"].as_bool().unwrap_or(false),
            errors: errors.filter_map(Value::as_str).map(String::from).collect(),
        })
    }
}

/// The IDs with which the nodes have answered so far.
pub(super) type KnownIds = Arc<Mutex<BTreeMap<String, NodeId>>>;

impl Etcd {
    /// Returns a member's status, or why there is none.
    pub(super) async fn status(&self, index: usize, limit: Duration) -> Result<Status, Error> {
        let mut etcd = self.gateway(index).map_err(|e| e.error)?;
        let body = json!({});
        let question = etcd.post("maintenance/status", &body, Instant::now() + 2 * ANSWER_LIMIT);
        let result = self
            .times
            .ask(&self.members.nodes[index], limit, question)
            .await
            .map_err(|_| Error::Timeout)?;
        // The caller names the member itself.
        let response = result.map_err(|failure| match failure.error {
            Error::AtServer { error, .. } => *error,
            error => error,
        })?;
        Status::parse(&response).ok_or_else(|| Error::UnexpectedResponse {
            request: "a status request",
            detail: response.to_string(),
        })
    }

    /// Returns this member's list of members, or `None` if it does not answer.
    pub(super) async fn list_members(&self, index: usize) -> Option<Vec<Value>> {
        let mut etcd: Gateway = self.gateway(index).ok()?;
        let deadline = Instant::now() + STATUS_TIMEOUT;
        let response = etcd.post("cluster/member/list", &json!({}), deadline).await.ok()?;
        response["members"].as_array().cloned()
    }

    /// Returns the IDs in this member's list of members, or `None` if it does not answer.
    async fn list_member_ids(&self, index: usize) -> Option<Vec<String>> {
        let listed = self.list_members(index).await?;
        Some(listed.iter().filter_map(|member| member["ID"].as_str()).map(String::from).collect())
    }

    /// Returns the index of the first node that has answered with the leader's ID.
    async fn leader_index(&self, responses: &[Result<Status, Error>]) -> Option<usize> {
        let (id, _) = self.leader_of(responses).await?;
        responses.iter().position(|response| response.as_ref().is_ok_and(|status| status.id == id))
    }

    /// Returns the state of each member.
    pub(super) async fn check_members(&self) -> Vec<(NodeId, MemberStatus)> {
        let nodes = &self.members.nodes;
        let responses =
            join_all((0..nodes.len()).map(|index| self.status(index, STATUS_TIMEOUT))).await;
        let leader_index = self.leader_index(&responses).await;
        let listed = match leader_index {
            Some(index) => self.list_member_ids(index).await,
            None => None,
        };

        // A proxy has no ID of its own: it answers with that of another node.
        let mut proxies = vec![];
        let mut known_ids = self.known_ids.lock().clone();
        for (node, status) in nodes.iter().zip(&responses) {
            let Ok(Status { id, .. }) = status else { continue };
            let owner = self.node_of(id, &responses).await;
            if owner.is_some_and(|owner| owner != *node) {
                proxies.push(node);
            } else {
                known_ids.insert(id.clone(), node.clone());
            }
        }
        *self.known_ids.lock() = known_ids.clone();

        let leader = leader_index.and_then(|index| responses[index].as_ref().ok());
        let round = Round { leader, listed: listed.as_deref(), known_ids: &known_ids };
        let statuses = nodes.iter().enumerate().map(|(index, node)| {
            let status = responses[index].clone();
            let round = &round;
            let is_proxy = proxies.contains(&node);
            async move {
                let member_status = if is_proxy {
                    MemberStatus::Unknown("another member answers at its port `client`".into())
                } else {
                    self.check_member(index, node, status, round).await
                };
                (node.clone(), member_status)
            }
        });
        join_all(statuses).await
    }

    async fn check_member(
        &self,
        index: usize,
        node: &NodeId,
        status: Result<Status, Error>,
        round: &Round<'_>,
    ) -> MemberStatus {
        let applied = match round.position(node, &status) {
            Ok(applied) => applied,
            Err(member_status) => return member_status,
        };
        let goal = round.leader.map_or(applied, |leader| leader.applied);
        let refresh = || -> BoxFuture<'_, Result<u64, MemberStatus>> {
            Box::pin(async move { round.position(node, &self.status(index, STATUS_TIMEOUT).await) })
        };
        await_catch_up(goal, applied, "log entries", refresh).await
    }
}

/// The results of one round of requests that concern all members.
pub(super) struct Round<'a> {
    /// The leader's status. `None`: no member leads.
    leader: Option<&'a Status>,
    /// The IDs that the leader lists. `None`: it did not answer.
    listed: Option<&'a [String]>,
    /// All IDs that the nodes have had.
    known_ids: &'a BTreeMap<String, NodeId>,
}

impl Round<'_> {
    /// Returns how far a member has applied the log, or its state if it has another problem.
    fn position(&self, node: &NodeId, status: &Result<Status, Error>) -> Result<u64, MemberStatus> {
        let status = match status {
            Ok(status) => status,
            Err(error) => return Err(MemberStatus::Absent(self.explain_absence(node, error))),
        };
        match self.find_problem(node, status) {
            Some(member_status) => Err(member_status),
            None => Ok(status.applied),
        }
    }

    /// Explains why a member is absent. A member that does not answer may also have been removed from the list.
    fn explain_absence(&self, node: &NodeId, error: &Error) -> String {
        let node_ids: Vec<_> = self.known_ids.iter().filter(|(_, owner)| *owner == node).collect();
        let is_removed = |ids: &[String]| {
            !node_ids.is_empty() && node_ids.iter().all(|(id, _)| !ids.contains(id))
        };
        if self.listed.is_some_and(is_removed) {
            format!("{error}; it is no longer in the member list")
        } else {
            error.to_string()
        }
    }

    fn find_problem(&self, node: &NodeId, status: &Status) -> Option<MemberStatus> {
        let behind = |reason: String| Some(MemberStatus::Behind(reason));
        // Report the member's own errors first, because they also include `etcdserver: no leader`.
        if !status.errors.is_empty() {
            return behind(format!("it reports {}", status.errors.join(", ")));
        }
        let Some(followed) = &status.leader else { return behind("it has no leader".into()) };
        let Some(leader) = self.leader else {
            return behind("the leader of the majority does not answer".into());
        };
        if status.cluster != leader.cluster {
            return Some(MemberStatus::Absent("it is a member of another cluster".into()));
        }
        if *followed != leader.id {
            return behind("it follows another leader than the majority".into());
        }
        if let Some(listed) = self.listed {
            if !listed.contains(&status.id) {
                let reason = format!("its ID {} is not in the member list", hex(&status.id));
                return Some(MemberStatus::Absent(reason));
            }
            let former = |(id, owner): &(&String, &NodeId)| {
                *owner == node && **id != status.id && listed.contains(id)
            };
            if let Some((id, _)) = self.known_ids.iter().find(former) {
                let reason =
                    "it returned with a new ID, and its former ID is still in the member list";
                return behind(format!("{reason} ({})", hex(id)));
            }
        }
        status.is_learner.then(|| MemberStatus::Behind("it is a learner, which cannot vote".into()))
    }
}

/// Formats an ID as etcdctl does.
fn hex(id: &str) -> String {
    id.parse::<u64>().map_or_else(|_| id.to_string(), |id| format!("{id:x}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(id: &str, leader: Option<&str>) -> Status {
        let leader = leader.map(String::from);
        let [id, cluster] = [id, "7"].map(String::from);
        Status { id, leader, cluster, applied: 40, ..Status::default() }
    }

    /// Returns the result for n2, whose ID was 2, while member 1 leads and has this list of members.
    fn position(
        status_result: Result<Status, Error>,
        listed: &[&str],
    ) -> Result<u64, MemberStatus> {
        let leader = status("1", Some("1"));
        let listed: Vec<String> = listed.iter().map(|id| id.to_string()).collect();
        let known_ids =
            [("1".to_string(), "n1".into()), ("2".to_string(), NodeId::new("n2"))].into();
        let round = Round { leader: Some(&leader), listed: Some(&listed), known_ids: &known_ids };
        round.position(&"n2".into(), &status_result)
    }

    fn describe_problem(status_result: Result<Status, Error>, listed: &[&str]) -> String {
        position(status_result, listed).unwrap_err().describe()
    }

    #[test]
    fn healthy_follower_reports_its_position() {
        assert_eq!(position(Ok(status("2", Some("1"))), &["1", "2"]), Ok(40));
    }

    #[test]
    fn problem_of_a_member_is_reported() {
        let follower = || status("2", Some("1"));
        let both = ["1", "2"];
        let alarm = Status { errors: vec!["alarm:NOSPACE".into()], ..follower() };
        assert_eq!(describe_problem(Ok(alarm), &both), "behind: it reports alarm:NOSPACE");
        assert_eq!(describe_problem(Ok(status("2", None)), &both), "behind: it has no leader");
        let other_leader = describe_problem(Ok(status("2", Some("2"))), &both);
        assert_eq!(other_leader, "behind: it follows another leader than the majority");
        let learner = Status { is_learner: true, ..follower() };
        assert_eq!(
            describe_problem(Ok(learner), &both),
            "behind: it is a learner, which cannot vote"
        );
        let elsewhere = Status { cluster: "8".into(), ..follower() };
        assert_eq!(
            describe_problem(Ok(elsewhere), &both),
            "absent: it is a member of another cluster"
        );
    }

    #[test]
    fn member_id_must_match_the_leaders_list() {
        let new = || Ok(status("31", Some("1")));
        let unlisted = "absent: its ID 1f is not in the member list";
        assert_eq!(describe_problem(new(), &["1", "2"]), unlisted);
        let still_listed = "behind: it returned with a new ID, and its former ID is still in the \
                            member list (2)";
        assert_eq!(describe_problem(new(), &["1", "2", "31"]), still_listed);
        assert_eq!(position(new(), &["1", "31"]), Ok(40));
        let refused = || Err(Error::external("no connection"));
        assert_eq!(describe_problem(refused(), &["1", "2"]), "absent: no connection");
        let removed = "absent: no connection; it is no longer in the member list";
        assert_eq!(describe_problem(refused(), &["1"]), removed);
    }

    #[test]
    fn status_is_parsed_from_gateway_json() {
        let response = json!({
            "header": {"cluster_id": "7", "member_id": "2", "revision": "1", "raft_term": "3"},
            "version": "3.4.23", "leader": "1", "raftIndex": "41", "raftAppliedIndex": "40",
        });
        assert_eq!(Status::parse(&response), Some(status("2", Some("1"))));
        assert_eq!(Status::parse(&json!({"error": "not found"})), None);
    }
}
