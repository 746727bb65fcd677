//! Time limits for questions about a server's role or state. They follow the server's distance, because a login takes
//! up to a dozen round trips. One long limit for all would let a dead server delay each search for the leader.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use crate::Error;
use firedrill_record::inventory::NodeId;

/// The longest limit, and that of a server's first question: 16 round trips to the other side of the world.
pub const ANSWER_LIMIT: Duration = Duration::from_secs(5);

/// How many times its fastest answer a server may take. Some questions need more round trips than others.
const DISTANCE_FACTOR: u32 = 3;

/// How long each server of a system takes to answer.
#[derive(Debug, Default)]
pub struct AnswerTimes(Mutex<BTreeMap<NodeId, Server>>);

#[derive(Debug, Default)]
struct Server {
    /// The time of its fastest answer.
    fastest: Option<Duration>,
    /// Whether its latest question has timed out.
    is_silent: bool,
}

impl AnswerTimes {
    /// Asks a node. `near_limit`: the limit for a node at no distance. The outer error is the time-out.
    pub async fn ask<T, E>(
        &self,
        node: &NodeId,
        near_limit: Duration,
        question: impl Future<Output = Result<T, E>>,
    ) -> Result<Result<T, E>, Error> {
        let limit = self.limit(node, near_limit);
        let started_at = Instant::now();
        let answer = timeout(limit, question).await;

        let mut servers = self.0.lock();
        let server = servers.entry(node.clone()).or_default();
        server.is_silent = answer.is_err();
        if matches!(answer, Ok(Ok(_))) {
            server.fastest = Some(started_at.elapsed().min(server.fastest.unwrap_or(limit)));
        }
        answer.map_err(|_| Error::StatusTimeout(limit))
    }

    /// The nodes that have answered before, but whose latest question has timed out.
    pub fn silent_nodes(&self) -> BTreeSet<NodeId> {
        let servers = self.0.lock();
        let silent = servers.iter().filter(|(_, one)| one.is_silent && one.fastest.is_some());
        silent.map(|(node, _)| node.clone()).collect()
    }

    fn limit(&self, node: &NodeId, near_limit: Duration) -> Duration {
        let servers = self.0.lock();
        let fastest = match servers.get(node) {
            // A node that has never answered counts as being as far as the farthest one.
            Some(Server { fastest: None, is_silent: true }) => {
                servers.values().filter_map(|other| other.fastest).max()
            }
            Some(server) => server.fastest,
            None => None,
        };
        let Some(fastest) = fastest else { return ANSWER_LIMIT };
        (near_limit + fastest * DISTANCE_FACTOR).min(ANSWER_LIMIT)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn limit_follows_the_distance_of_each_node() {
        let times = AnswerTimes::default();
        let time_of = async |node: &str, millis| {
            let started_at = Instant::now();
            let answer = async {
                tokio::time::sleep(Duration::from_millis(millis)).await;
                Ok::<_, ()>(())
            };
            let _ = times.ask(&node.into(), Duration::from_millis(500), answer).await;
            started_at.elapsed().as_millis()
        };
        assert_eq!([time_of("near", 1).await, time_of("far", 900).await], [1, 900]);
        assert_eq!([time_of("near", 1500).await, time_of("far", 1500).await], [503, 1500]);
        assert_eq!([time_of("off", 9000).await, time_of("off", 9000).await], [5000, 3200]);
        assert_eq!(times.silent_nodes(), ["near".into()].into());
    }
}
