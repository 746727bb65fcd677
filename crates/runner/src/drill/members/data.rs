//! Compares the drill's data on members that report that they have caught up. A replica that filters changes reaches
//! the leader's position without them.
//!
//! Invariant: under load, only a value that another member has had for [`MAX_LAG`] counts as missing, and a value that
//! can change counts only if it has stood still for that time while it differed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use futures::{StreamExt, stream};
use tokio::time::{Instant, sleep, timeout};

use firedrill_record::history::{Call, MemberStatus, Outcome, Reply};
use firedrill_record::inventory::NodeId;
use firedrill_workload::client::{Driver, MAX_LAG, MEMBER_STATUS_TIMEOUT};

/// How long a poll after the load may compare, and how many reads at a time.
const TIME_MAX: Duration = Duration::from_secs(30);
const CONCURRENCY: usize = 4;
/// The same time under load, where the next poll must follow soon.
const TIME_MAX_UNDER_LOAD: Duration = Duration::from_secs(2);

/// The reads to compare.
#[derive(Debug, Clone, Default)]
pub(super) struct Reads {
    pub calls: Vec<Call>,
    /// Whether no client writes any more.
    pub is_quiet: bool,
}

/// The state of the comparisons of one system.
#[derive(Debug, Default)]
pub(super) struct Comparison {
    turn: usize,
    /// Whether the members were equal after the load.
    is_done: bool,
    /// A read on which the members differed in the previous poll, and how.
    different: Option<(Call, Lacking)>,
}

type Lacking = BTreeMap<NodeId, MemberStatus>;
type Answers = BTreeMap<NodeId, Result<Reply, String>>;

/// The values of a collection. `None`: the reply is a value that can change.
fn values(reply: &Reply) -> Option<BTreeSet<(u64, i64)>> {
    Some(match reply {
        Reply::Values(all) => all.iter().map(|element| (0, *element)).collect(),
        Reply::Messages(all) => {
            all.iter().map(|one| (one.sender.into(), one.sequence.into())).collect()
        }
        Reply::Txn(lists) => {
            let lists = lists.iter().flatten().zip(0..);
            lists.flat_map(|(list, at)| list.iter().map(move |value| (at, *value))).collect()
        }
        _ => return None,
    })
}

async fn read(driver: &dyn Driver, nodes: &[NodeId], call: &Call) -> Answers {
    let read = async |node: &NodeId| {
        let answer =
            match timeout(MEMBER_STATUS_TIMEOUT, driver.read_replica(node, call)).await.ok()?? {
                Outcome::Ok(reply) => Ok(reply),
                Outcome::Fail(why) | Outcome::Unknown(why) => Err(why.to_string()),
            };
        Some((node.clone(), answer))
    };
    join_all(nodes.iter().map(read)).await.into_iter().flatten().collect()
}

/// The members whose answers lack what another one has in both rounds, or differ from those of `leader`.
fn differences(first: &Answers, now: &Answers, leader: Option<&NodeId>, is_quiet: bool) -> Lacking {
    let lasting = now.iter().filter_map(|(node, answer)| {
        let before = first.get(node)?.as_ref().ok()?;
        let reply = answer.as_ref().ok()?;
        let values = values(before).zip(values(reply)).map(|(before, now)| &before & &now);
        (values.is_some() || !is_quiet || before == reply).then_some((node, reply, values))
    });
    let lasting: Vec<_> = lasting.into_iter().collect();
    let status = |node, answer: &Result<Reply, String>| {
        let reply = match answer {
            Ok(reply) => reply,
            Err(why) => {
                let why = format!("the drill's data cannot be read there: {why}");
                return (is_quiet && !lasting.is_empty()).then_some(MemberStatus::Unknown(why));
            }
        };
        let own = values(reply).unwrap_or_default();
        lasting.iter().find_map(|(other, expected, values)| {
            let why = match values.as_ref().map(|all| all.difference(&own).count()) {
                Some(0) => return None,
                Some(count) => format!("lacks {count} of the drill's values that {other} has"),
                None if reply == *expected || leader.is_some_and(|leader| leader != *other) => {
                    return None;
                }
                None if !is_quiet && first.get(node) != Some(answer) => return None,
                None => format!("has other values of the drill than {other}"),
            };
            Some(MemberStatus::Behind(format!("it reports that it has caught up, but {why}")))
        })
    };
    now.iter().filter_map(|(node, answer)| Some((node.clone(), status(node, answer)?))).collect()
}

/// Also returns whether all members have answered.
async fn compare(
    driver: &dyn Driver,
    nodes: &[NodeId],
    call: &Call,
    is_quiet: bool,
) -> (Lacking, bool) {
    let first = read(driver, nodes, call).await;
    let deadline = Instant::now() + MAX_LAG;
    let mut now = first.clone();
    let mut found = differences(&first, &now, None, is_quiet);
    while !found.is_empty() {
        let is_last = Instant::now() >= deadline;
        let leader = if is_last { driver.leader().await } else { None };
        now = read(driver, nodes, call).await;
        found = differences(&first, &now, leader.as_ref(), is_quiet);
        if is_last || found.is_empty() {
            break;
        }
        sleep(MAX_LAG / 4).await;
    }
    (found, now.values().flatten().count() == nodes.len())
}

impl Comparison {
    /// Returns the members that lack data. Under load, members that `were_full` are compared in one collection or a few
    /// values in turn.
    pub async fn poll(
        &mut self,
        driver: &dyn Driver,
        nodes: &[NodeId],
        reads: &Reads,
        were_full: bool,
    ) -> Lacking {
        let Reads { calls, is_quiet } = reads;
        if let Some((call, before)) = self.different.take() {
            let (found, is_complete) = compare(driver, nodes, &call, *is_quiet).await;
            // A missing answer does not show that the member has received the data.
            let found = if found.is_empty() && !is_complete && !is_quiet { before } else { found };
            if !found.is_empty() {
                return self.different.insert((call, found)).1.clone();
            }
        }
        let chosen: Vec<Call> = if nodes.len() < 2 || calls.is_empty() || self.is_done {
            vec![]
        } else if *is_quiet {
            calls.clone()
        } else {
            let is_collection = matches!(calls[0], Call::Elements { .. } | Call::ReadLog { .. });
            let few = if is_collection { 1 } else { CONCURRENCY.min(calls.len()) };
            let count = if were_full { few } else { calls.len() };
            self.turn = (self.turn + count) % calls.len();
            calls.iter().cycle().skip(self.turn).take(count).cloned().collect()
        };
        let results = stream::iter(chosen)
            .map(|call| async move { (compare(driver, nodes, &call, *is_quiet).await.0, call) })
            .buffered(CONCURRENCY);
        let limit = if *is_quiet { TIME_MAX } else { TIME_MAX_UNDER_LOAD };
        let mut results = Box::pin(results.take_until(sleep(limit)));
        while let Some((found, call)) = results.next().await {
            if !found.is_empty() {
                return self.different.insert((call, found)).1.clone();
            }
        }
        self.is_done = *is_quiet;
        BTreeMap::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn under_load_a_value_must_stand_still_to_be_behind() {
        let answers = |values: [i64; 2]| {
            let replies = values.map(|value| Ok(Reply::Value(Some(value))));
            ["a", "b"].map(NodeId::from).into_iter().zip(replies).collect::<Answers>()
        };
        let behind = |first, now| {
            let found = differences(&answers(first), &answers(now), Some(&"a".into()), false);
            found.keys().map(NodeId::as_str).collect::<String>()
        };
        assert_eq!(behind([2, 1], [3, 1]), "b");
        assert_eq!(behind([2, 1], [2, 1]), "b");
        assert_eq!(behind([2, 1], [3, 2]), "");
        assert_eq!(behind([2, 1], [2, 2]), "");
    }
}
