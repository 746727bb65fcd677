//! Determines the state of etcd's members from each member's status and the leader's member list.
//!
//! A member is [`Standing::Full`] if it reports no errors (an alarm is one), follows the same leader as most members,
//! is listed under its own ID, is not a learner, and keeps up with the leader's applied index. A member that returns
//! without its data has a new ID. It is judged by that ID, and its old ID must not remain in the list.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::Etcd;
use super::gateway::Gateway;
use crate::client::progress::keeps_up;
use firedrill_check::history::Standing;
use firedrill_check::inventory::NodeId;

/// The timeout for a member's status. It allows for a busy machine.
pub(super) const STATUS: Duration = Duration::from_secs(1);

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
    learner: bool,
    /// The errors that it reports, in its own words.
    errors: Vec<String>,
}

impl Status {
    /// Parses an answer to `maintenance/status`. Returns `None` if it is not one.
    pub(super) fn read(answer: &Value) -> Option<Status> {
        let id = |value: &Value| value.as_str().filter(|id| *id != "0").map(str::to_string);
        let errors = answer["errors"].as_array().into_iter().flatten();
        Some(Status {
            id: id(&answer["header"]["member_id"])?,
            leader: id(&answer["leader"]),
            cluster: id(&answer["header"]["cluster_id"]).unwrap_or_default(),
            // The gateway writes 64-bit numbers as strings, and omits zeros.
            applied: answer["raftAppliedIndex"].as_str().and_then(|n| n.parse().ok()).unwrap_or(0),
            learner: answer["isLearner"].as_bool().unwrap_or(false),
            errors: errors.filter_map(Value::as_str).map(String::from).collect(),
        })
    }
}

/// The IDs with which the nodes have answered so far.
pub(super) type Known = Arc<Mutex<BTreeMap<String, NodeId>>>;

impl Etcd {
    /// Returns a member's status, or why there is none.
    pub(super) async fn status(&self, place: usize, limit: Duration) -> Result<Status, String> {
        let mut etcd = self.gateway(place).map_err(|e| e.why)?;
        let deadline = Instant::now() + limit;
        let asked = etcd.post("maintenance/status", &json!({}), deadline).await;
        let answer = asked.map_err(|trouble| self.unnamed(place, trouble.why))?;
        Status::read(&answer)
            .ok_or_else(|| format!("unexpected response to a status request: {answer}"))
    }

    /// Removes the member's name from the beginning of a gateway error, because the result already names the member.
    fn unnamed(&self, place: usize, why: String) -> String {
        let name = self.members.nodes.get(place).map(|node| format!("{node}: "));
        let bare = name.and_then(|name| why.strip_prefix(&name).map(String::from));
        bare.unwrap_or(why)
    }

    /// Returns this member's list of members, or `None` if it does not answer.
    pub(super) async fn list(&self, place: usize) -> Option<Vec<Value>> {
        let mut etcd: Gateway = self.gateway(place).ok()?;
        let deadline = Instant::now() + STATUS;
        let answer = etcd.post("cluster/member/list", &json!({}), deadline).await.ok()?;
        answer["members"].as_array().cloned()
    }

    /// Returns the state of each member.
    pub(super) async fn ask_members(&self) -> Vec<(NodeId, Standing)> {
        let nodes = &self.members.nodes;
        let all = 0..nodes.len();
        let answers = join_all(all.map(|place| self.status(place, STATUS))).await;
        let leader = self.leader_of(&answers).await.map(|(id, _)| id);
        let leads = |own: &Status| Some(&own.id) == leader.as_ref();
        let place = answers.iter().position(|answer| answer.as_ref().is_ok_and(leads));
        let listed = match place {
            Some(place) => self.list(place).await,
            None => None,
        };
        let id = |member: &Value| member["ID"].as_str().map(String::from);
        let listed: Option<Vec<_>> = listed.map(|listed| listed.iter().filter_map(id).collect());
        let mut proxies = vec![];
        let mut known = self.known.lock().unwrap_or_else(|p| p.into_inner()).clone();
        for (node, status) in nodes.iter().zip(&answers) {
            // A proxy has no ID of its own.
            let Ok(Status { id, .. }) = status else { continue };
            let owner = self.node_of(id, &answers).await;
            match owner.filter(|owner| owner != node) {
                Some(_) => proxies.push(node),
                None => drop(known.insert(id.clone(), node.clone())),
            }
        }
        *self.known.lock().unwrap_or_else(|p| p.into_inner()) = known.clone();
        let goal = place.and_then(|place| answers[place].clone().ok());
        let round = Round { leader: goal.as_ref(), listed: listed.as_deref(), known: &known };
        let standings = nodes.iter().enumerate().map(|(place, node)| {
            let (status, round) = (answers[place].clone(), &round);
            let is_proxy = proxies.contains(&node);
            async move {
                let standing = match is_proxy {
                    true => Standing::Unknown("another member answers at its port `client`".into()),
                    false => self.stands(place, node, status, round).await,
                };
                (node.clone(), standing)
            }
        });
        join_all(standings).await
    }

    async fn stands(
        &self,
        place: usize,
        node: &NodeId,
        status: Result<Status, String>,
        round: &Round<'_>,
    ) -> Standing {
        let applied = match round.position(node, &status) {
            Ok(applied) => applied,
            Err(standing) => return standing,
        };
        let goal = round.leader.map_or(applied, |leader| leader.applied);
        let again = || -> BoxFuture<'_, Result<u64, Standing>> {
            Box::pin(async move { round.position(node, &self.status(place, STATUS).await) })
        };
        keeps_up(goal, applied, "log entries", again).await
    }
}

/// The results of one round of requests that concern all members.
pub(super) struct Round<'a> {
    /// The leader's status. `None`: no member leads.
    leader: Option<&'a Status>,
    /// The IDs that the leader lists. `None`: it did not answer.
    listed: Option<&'a [String]>,
    /// All IDs that the nodes have had.
    known: &'a BTreeMap<String, NodeId>,
}

impl Round<'_> {
    /// Returns how far a member has applied the log, or its state if it has another problem.
    fn position(&self, node: &NodeId, status: &Result<Status, String>) -> Result<u64, Standing> {
        let status = match status {
            Ok(status) => status,
            Err(why) => return Err(Standing::Absent(self.absent(node, why))),
        };
        match self.trouble(node, status) {
            Some(standing) => Err(standing),
            None => Ok(status.applied),
        }
    }

    /// Explains why a member is absent. A member that does not answer may also have been removed from the list.
    fn absent(&self, node: &NodeId, why: &str) -> String {
        let own: Vec<_> = self.known.iter().filter(|(_, of)| *of == node).collect();
        let gone = |ids: &[String]| !own.is_empty() && own.iter().all(|(id, _)| !ids.contains(id));
        match self.listed.is_some_and(gone) {
            true => format!("{why}; it is no longer in the member list"),
            false => why.to_string(),
        }
    }

    fn trouble(&self, node: &NodeId, status: &Status) -> Option<Standing> {
        let behind = |why: String| Some(Standing::Behind(why));
        // Report the member's own errors first, because they also include `etcdserver: no leader`.
        if !status.errors.is_empty() {
            return behind(format!("it reports {}", status.errors.join(", ")));
        }
        let Some(follows) = &status.leader else { return behind("it has no leader".into()) };
        let Some(leader) = self.leader else {
            return behind("the leader of the majority does not answer".into());
        };
        if status.cluster != leader.cluster {
            return Some(Standing::Absent("it is a member of another cluster".into()));
        }
        if *follows != leader.id {
            return behind("it follows another leader than the majority".into());
        }
        if let Some(listed) = self.listed {
            if !listed.contains(&status.id) {
                let why = format!("its ID {} is not in the member list", hex(&status.id));
                return Some(Standing::Absent(why));
            }
            let former = |(id, of): &(&String, &NodeId)| {
                *of == node && **id != status.id && listed.contains(id)
            };
            if let Some((id, _)) = self.known.iter().find(former) {
                let why =
                    "it returned with a new ID, and its former ID is still in the member list";
                return behind(format!("{why} ({})", hex(id)));
            }
        }
        status.learner.then(|| Standing::Behind("it is a learner, which cannot vote".into()))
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
    fn stands(says: Result<Status, String>, listed: &[&str]) -> Result<u64, Standing> {
        let leader = status("1", Some("1"));
        let listed: Vec<String> = listed.iter().map(|id| id.to_string()).collect();
        let known = [("1".to_string(), "n1".into()), ("2".to_string(), NodeId::new("n2"))].into();
        let round = Round { leader: Some(&leader), listed: Some(&listed), known: &known };
        round.position(&"n2".into(), &says)
    }

    fn wrong(says: Result<Status, String>, listed: &[&str]) -> String {
        stands(says, listed).unwrap_err().words()
    }

    #[test]
    fn healthy_follower_reports_its_position() {
        assert_eq!(stands(Ok(status("2", Some("1"))), &["1", "2"]), Ok(40));
    }

    #[test]
    fn problem_of_a_member_is_reported() {
        let follower = || status("2", Some("1"));
        let both = ["1", "2"];
        let alarm = Status { errors: vec!["alarm:NOSPACE".into()], ..follower() };
        assert_eq!(wrong(Ok(alarm), &both), "behind: it reports alarm:NOSPACE");
        assert_eq!(wrong(Ok(status("2", None)), &both), "behind: it has no leader");
        let astray = wrong(Ok(status("2", Some("2"))), &both);
        assert_eq!(astray, "behind: it follows another leader than the majority");
        let learner = Status { learner: true, ..follower() };
        assert_eq!(wrong(Ok(learner), &both), "behind: it is a learner, which cannot vote");
        let elsewhere = Status { cluster: "8".into(), ..follower() };
        assert_eq!(wrong(Ok(elsewhere), &both), "absent: it is a member of another cluster");
    }

    #[test]
    fn member_id_must_match_the_leaders_list() {
        let new = || Ok(status("31", Some("1")));
        let unlisted = "absent: its ID 1f is not in the member list";
        assert_eq!(wrong(new(), &["1", "2"]), unlisted);
        let counted = "behind: it returned with a new ID, and its former ID is still in the member \
                       list (2)";
        assert_eq!(wrong(new(), &["1", "2", "31"]), counted);
        assert_eq!(stands(new(), &["1", "31"]), Ok(40));
        let refused = || Err("no connection".to_string());
        assert_eq!(wrong(refused(), &["1", "2"]), "absent: no connection");
        let gone = "absent: no connection; it is no longer in the member list";
        assert_eq!(wrong(refused(), &["1"]), gone);
    }

    #[test]
    fn status_is_parsed_from_gateway_json() {
        let answer = json!({
            "header": {"cluster_id": "7", "member_id": "2", "revision": "1", "raft_term": "3"},
            "version": "3.4.23", "leader": "1", "raftIndex": "41", "raftAppliedIndex": "40",
        });
        assert_eq!(Status::read(&answer), Some(status("2", Some("1"))));
        assert_eq!(Status::read(&json!({"error": "not found"})), None);
    }
}
