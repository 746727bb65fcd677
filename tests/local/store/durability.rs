//! Tests that acknowledged data survives kills and partitions.

use std::io::Write;
use std::net::TcpStream;
use std::time::Duration;

use firedrill::store::protocol::{Response, Status};
use firedrill_record::history::{Call, Outcome, Reply};

use super::cluster::{Cluster, until};

pub const NOTHING: [i64; 0] = [];

/// Inserts `count` elements, and returns the acknowledged ones.
pub async fn insert(cluster: &Cluster, process: u32, count: i64) -> Vec<i64> {
    let mut client = cluster.client(process);
    let mut acknowledged = vec![];
    for n in 0..count {
        let element = i64::from(process) * 10_000 + n;
        if client.invoke(&Call::Insert { key: 1, element }).await == Outcome::Ok(Reply::Done) {
            acknowledged.push(element);
        }
    }
    acknowledged
}

pub fn missing(acknowledged: &[i64], seen: &[i64]) -> Vec<i64> {
    acknowledged.iter().filter(|element| !seen.contains(element)).copied().collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn killed_leader_is_replaced_without_data_loss() {
    let cluster = Cluster::start(3, &[]).await;
    let mut acknowledged = insert(&cluster, 1, 50).await;
    assert_eq!(acknowledged.len(), 50);
    let first = cluster.leader().await;
    cluster.kill(first);
    let second = cluster.leader_among(&cluster.others(first)).await;
    assert_ne!(first, second);
    acknowledged.extend(insert(&cluster, 2, 50).await);
    assert_eq!(acknowledged.len(), 100, "the client finds its way around the dead node");
    assert_eq!(missing(&acknowledged, &cluster.elements(1).await), NOTHING);
    cluster.spawn(first);
    cluster.kill(second);
    assert_eq!(missing(&acknowledged, &cluster.elements(1).await), NOTHING);
}

#[tokio::test(flavor = "multi_thread")]
async fn data_survives_killing_all_nodes() {
    let cluster = Cluster::start(3, &[]).await;
    let acknowledged = insert(&cluster, 1, 50).await;
    cluster.kill_all();
    (0..3).for_each(|node| cluster.spawn(node));
    cluster.ready().await;
    assert_eq!(missing(&acknowledged, &cluster.elements(1).await), NOTHING);
    assert_eq!(acknowledged.len(), 50);
}

#[tokio::test(flavor = "multi_thread")]
async fn five_nodes_survive_two_kills_and_an_isolated_pair() {
    let cluster = Cluster::start(5, &[]).await;
    let mut acknowledged = insert(&cluster, 1, 20).await;
    let leader = cluster.leader().await;
    let second = cluster.others(leader)[0];
    cluster.kill(leader);
    cluster.kill(second);
    acknowledged.extend(insert(&cluster, 2, 20).await);
    cluster.spawn(leader);
    cluster.spawn(second);
    let leader = cluster.leader().await;
    cluster.net.isolate(&[leader, cluster.others(leader)[0]]);
    acknowledged.extend(insert(&cluster, 3, 20).await);
    cluster.net.heal();
    assert_eq!(missing(&acknowledged, &cluster.elements(1).await), NOTHING);
    assert_eq!(acknowledged.len(), 60);
}

#[tokio::test(flavor = "multi_thread")]
async fn isolated_leader_answers_neither_reads_nor_writes() {
    let cluster = Cluster::start(3, &[]).await;
    let leader = cluster.leader().await;
    cluster.net.isolate(&[leader]);
    let write = cluster.request(leader, 7, 1, Call::Write { key: 1, value: 1 });
    // On a busy machine, the node may have lost its leadership directly before.
    let refused =
        |answer: &_| matches!(answer, Some(Response::Unknown(_) | Response::NotLeader(_)));
    assert!(refused(&write), "{write:?}");
    let read = cluster.request(leader, 7, 2, Call::Read { key: 1 });
    assert!(matches!(read, Some(Response::NotLeader(_))), "{read:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn isolated_follower_returns_without_an_election() {
    let cluster = Cluster::start(3, &[]).await;
    let leader = cluster.leader().await;
    let term = cluster.status(leader).unwrap().term;
    cluster.net.isolate(&[cluster.others(leader)[0]]);
    let follower = cluster.others(leader)[0];
    tokio::time::sleep(Duration::from_secs(3)).await; // long enough for several election timeouts
    // An isolated follower must not increase its term, because a higher term would depose the leader. The other nodes
    // may still elect a new leader on a busy machine, without this follower.
    assert!(cluster.status(follower).unwrap().term <= term);
    cluster.net.heal();
    let follows = || {
        let led = cluster.status(leader);
        let after = cluster.status(follower);
        let Some((led, after)) = led.zip(after) else { return false };
        after.leader.is_some() && (after.leader, after.term) == (led.leader, led.term)
    };
    until("it follows whom the others follow", follows).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_behind_a_slow_link_continues_to_serve() {
    let cluster = Cluster::start(3, &[]).await;
    let leader = cluster.leader().await;
    // A round trip of 200 ms is shorter than the timeout of calls between nodes.
    cluster.net.slow(leader, Duration::from_millis(100));
    tokio::time::sleep(Duration::from_secs(1)).await;
    let acknowledged = insert(&cluster, 1, 5).await;
    assert_eq!(acknowledged.len(), 5);
    assert_eq!(missing(&acknowledged, &cluster.elements(1).await), NOTHING);
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_that_receives_nothing_is_replaced() {
    let cluster = Cluster::start(3, &[]).await;
    let leader = cluster.leader().await;
    cluster.net.drop_incoming(leader);
    // This write gives the leader an entry to send, which it repeats until the others confirm it.
    let mut client = TcpStream::connect(cluster.client_address(leader)).unwrap();
    client
        .write_all(b"{\"client\":7,\"seq\":1,\"call\":{\"f\":\"write\",\"key\":1,\"value\":1}}\n")
        .unwrap();
    cluster.leader_among(&cluster.others(leader)).await;
    assert_eq!(insert(&cluster, 1, 5).await.len(), 5);
    cluster.net.heal();
    assert_eq!(insert(&cluster, 2, 5).await.len(), 5);
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_that_sends_nothing_is_replaced() {
    let cluster = Cluster::start(3, &[]).await;
    let leader = cluster.leader().await;
    cluster.net.drop_outgoing(leader);
    cluster.leader_among(&cluster.others(leader)).await;
    assert_eq!(insert(&cluster, 1, 5).await.len(), 5);
    cluster.net.heal();
    assert_eq!(insert(&cluster, 2, 5).await.len(), 5);
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_that_gets_no_answer_in_time_is_replaced() {
    let cluster = Cluster::start(3, &[]).await;
    let leader = cluster.leader().await;
    cluster.net.slow(leader, Duration::from_millis(400));
    cluster.leader_among(&cluster.others(leader)).await;
    assert_eq!(insert(&cluster, 1, 5).await.len(), 5);
}

#[tokio::test(flavor = "multi_thread")]
async fn lagging_follower_catches_up_over_a_narrow_link() {
    let cluster = Cluster::start(3, &[]).await;
    let leader = cluster.leader().await;
    let follower = cluster.others(leader)[0];
    cluster.kill(follower);
    let acknowledged = insert(&cluster, 1, 400).await;
    assert_eq!(acknowledged.len(), 400);
    // A call of maximum size takes longer than its timeout on this link.
    cluster.net.narrow(follower, 50_000);
    cluster.spawn(follower);
    let behind = |status: Option<Status>| status.and_then(|s| s.applied).unwrap_or(0) < 400;
    until("it has caught up", || !behind(cluster.status(follower))).await;
}
