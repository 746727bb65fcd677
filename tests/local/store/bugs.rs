//! Tests that each bug of the embedded store causes the error that its name describes, and that the error does not
//! occur without it.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use firedrill::store::protocol::Response;
use firedrill_record::history::{Call, Message, Outcome, Reply};

use super::cluster::{Cluster, persist, until};
use super::durability::{NOTHING, insert, missing};

const OK: Option<Response> = Some(Response::Ok(Reply::Done));

fn value(value: i64) -> Option<Response> {
    Some(Response::Ok(Reply::Value(Some(value))))
}

#[tokio::test(flavor = "multi_thread")]
async fn stale_reads_isolated_follower_returns_an_old_value() {
    for (bugs, stale) in [(&["stale-reads"][..], true), (&[], false)] {
        let cluster = Cluster::start(3, bugs).await;
        let mut client = cluster.client(1);
        persist(&mut *client, Call::Write { key: 1, value: 1 }).await;
        let leader = cluster.leader().await;
        let follower = cluster.others(leader)[0];
        let read = |seq| cluster.request(follower, 7, seq, Call::Read { key: 1 });
        let mut seq = 0;
        until("it has heard of the first write", || {
            seq += 1;
            !stale || read(seq) == value(1)
        })
        .await;
        cluster.net.isolate(&[follower]);
        persist(&mut *client, Call::Write { key: 1, value: 2 }).await;
        let answer = read(1_000_000);
        if stale {
            assert_eq!(answer, value(1))
        } else {
            assert!(matches!(answer, Some(Response::NotLeader(_))), "{answer:?}")
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn early_ack_isolated_leader_loses_acknowledged_writes() {
    for (bugs, early) in [(&["early-ack"][..], true), (&[], false)] {
        let cluster = Cluster::start(3, bugs).await;
        let mut acknowledged = insert(&cluster, 1, 5).await;
        let leader = cluster.leader().await;
        cluster.net.isolate(&[leader]);
        let answer = cluster.request(leader, 7, 1, Call::Insert { key: 1, element: 1 });
        assert_eq!(answer == OK, early, "{answer:?}");
        if early {
            acknowledged.push(1);
        }
        cluster.leader_among(&cluster.others(leader)).await;
        cluster.kill(leader);
        let lost = missing(&acknowledged, &cluster.elements(1).await);
        // The leader's last acknowledged writes may be lost as well, because it did not wait for their replication.
        assert_eq!(lost.contains(&1), early);
        assert!(early || lost.is_empty(), "{lost:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn early_ack_is_invisible_without_faults() {
    let cluster = Cluster::start(3, &["early-ack"]).await;
    let mut client = cluster.client(1);
    for n in 0..50 {
        persist(&mut *client, Call::Write { key: 1, value: n }).await;
        let read = persist(&mut *client, Call::Read { key: 1 }).await;
        assert_eq!(read, Reply::Value(Some(n)));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_fsync_killing_all_nodes_loses_the_last_writes() {
    let cluster = Cluster::start(3, &["lost-fsync"]).await;
    let again = async || {
        cluster.kill_all();
        (0..3).for_each(|node| cluster.spawn(node));
        cluster.ready().await;
    };
    // Nodes write their files at intervals. A kill directly after that loses nothing, but this does not happen each
    // time.
    let mut lost = false;
    for process in 1..=10 {
        let acknowledged = insert(&cluster, process, 100).await;
        again().await;
        lost = missing(&acknowledged, &cluster.elements(1).await) != NOTHING;
        if lost {
            break;
        }
    }
    assert!(lost, "ten kills of all lost nothing");
    // The nodes continue to work, and keep the data that they had time to write.
    let acknowledged = insert(&cluster, 20, 10).await;
    assert_eq!(acknowledged.len(), 10);
    let last = format!("\"element\":{}", acknowledged[9]);
    let written = |node| {
        let log = cluster.folder.path().join(format!("n{node}/log"));
        std::fs::read(log).is_ok_and(|log| String::from_utf8_lossy(&log).contains(&last))
    };
    until("every file has the last element", || (1..=3).all(written)).await;
    again().await;
    assert_eq!(missing(&acknowledged, &cluster.elements(1).await), NOTHING);
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_fsync_node_follows_a_majority_that_lost_applied_writes() {
    // With `stale-reads`, each node answers from its own data.
    let cluster = Cluster::start(3, &["lost-fsync", "stale-reads"]).await;
    let mut seq = 0;
    let mut read = |key| {
        assert_eq!(cluster.died(), []);
        seq += 1;
        cluster.request(0, 7, seq, Call::Read { key })
    };
    let majority = [1, 2];
    until("all nodes have started", || majority.iter().all(|n| cluster.status(*n).is_some())).await;
    let log = |node: usize| cluster.folder.path().join(format!("n{}/log", node + 1));
    let earlier = majority.map(|node| (node, std::fs::read(log(node)).unwrap()));
    insert(&cluster, 1, 20).await;
    persist(&mut *cluster.client(2), Call::Write { key: 2, value: 1 }).await;
    until("n1 has applied the write", || read(2) == value(1)).await;

    cluster.pause(0, true);
    majority.into_iter().for_each(|node| cluster.kill(node));
    for (node, bytes) in earlier {
        std::fs::write(log(node), bytes).unwrap();
        cluster.spawn(node);
    }
    cluster.request_until_ok(&majority, 8, 1, Call::Write { key: 3, value: 2 }).await;
    cluster.pause(0, false);
    until("n1 follows the new leader", || read(3) == value(2)).await;
    until("n1 has lost the write, too", || read(2) == Some(Response::Ok(Reply::Value(None)))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn duplicate_append_adds_a_retried_message_twice() {
    for (bugs, twice) in [(&["duplicate-append"][..], true), (&[], false)] {
        let cluster = Cluster::start(3, bugs).await;
        let message = Message { sender: 7, sequence: 0 };
        for _ in 0..2 {
            let (_, answer) = cluster
                .request_until_ok(&cluster.all(), 7, 1, Call::Append { key: 1, message })
                .await;
            assert!(matches!(answer, Response::Ok(Reply::Offset(_))), "{answer:?}");
        }
        let log = persist(&mut *cluster.client(1), Call::ReadLog { key: 1, from: 0 }).await;
        let Reply::Messages(log) = log else { panic!("{log:?}") };
        assert!(log.iter().all(|found| *found == message), "{log:?}");
        // A busy machine may cause more than one retry.
        assert_eq!(log.len() >= 2, twice, "with {bugs:?}: {log:?}");
        assert!(!log.is_empty());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn retry_after_a_leader_crash_takes_effect_once() {
    let cluster = Cluster::start(3, &[]).await;
    let add = || Call::Add { key: 1, delta: 1 };
    let (leader, answer) = cluster.request_until_ok(&cluster.all(), 7, 1, add()).await;
    assert_eq!(Some(answer), OK);
    cluster.kill(leader);
    let (_, answer) = cluster.request_until_ok(&cluster.others(leader), 7, 1, add()).await;
    assert_eq!(Some(answer), OK);
    let total = persist(&mut *cluster.client(1), Call::Total { key: 1 }).await;
    assert_eq!(total, Reply::Value(Some(1)));
}

/// Two clients transfer money while a third one reads all balances. Returns the sums that the third one saw.
async fn sums(bugs: &[&'static str], enough: impl Fn(&BTreeMap<i64, u32>) -> bool) -> Vec<i64> {
    let cluster = Cluster::start(3, bugs).await;
    let stop = Instant::now() + Duration::from_secs(20);
    let movers = [1, 2].map(|process| {
        let mut client = cluster.client(process);
        tokio::spawn(async move {
            for n in 0..=u32::MAX {
                let (from, to) = (n % 5, (n + process) % 5);
                client.invoke(&Call::Transfer { from, to, amount: 1 }).await;
            }
        })
    });
    let mut client = cluster.client(3);
    let mut seen = BTreeMap::new();
    while Instant::now() < stop && !enough(&seen) {
        if let Outcome::Ok(Reply::Balances(all)) = client.invoke(&Call::Balances).await {
            *seen.entry(all.values().sum()).or_default() += 1;
        }
    }
    movers.iter().for_each(|mover| mover.abort());
    seen.into_keys().collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn dirty_transactions_reader_sees_a_partial_transfer() {
    let dirty = sums(&["dirty-transactions"], |seen| seen.keys().any(|sum| *sum != 500)).await;
    assert!(dirty.iter().any(|sum| *sum < 500), "{dirty:?}");
    let clean = sums(&[], |seen| seen.values().sum::<u32>() >= 300).await;
    assert_eq!(clean, [500]);
}

#[tokio::test(flavor = "multi_thread")]
async fn split_brain_writes_of_the_old_leader_are_lost() {
    let cluster = Cluster::start(3, &["split-brain"]).await;
    let mut client = cluster.client(1);
    persist(&mut *client, Call::Write { key: 1, value: 1 }).await;
    let old = cluster.leader().await;
    cluster.net.isolate(&[old]);
    let others = cluster.others(old);
    let write = Call::Write { key: 1, value: 2 };
    assert_eq!(Some(cluster.request_until_ok(&others, 8, 1, write).await.1), OK);
    let read = |node, seq| cluster.request(node, 9, seq, Call::Read { key: 1 });
    assert_eq!(read(old, 1), value(1), "the old leader reads its own state");
    assert_eq!(cluster.request(old, 10, 1, Call::Insert { key: 1, element: 5 }), OK);
    let old_leader_read = cluster.request(old, 9, 2, Call::Elements { key: 1 });
    assert_eq!(
        old_leader_read,
        Some(Response::Ok(Reply::Values(vec![5]))),
        "and what it wrote alone"
    );
    let new = cluster.request_until_ok(&others, 9, 3, Call::Read { key: 1 }).await.1;
    assert_eq!(Some(new), value(2));
    cluster.net.heal();
    let follows = || cluster.status(old).is_some_and(|status| status.role == "follower");
    until("the old leader gives way", follows).await;
    assert_eq!(cluster.elements(1).await, NOTHING, "the acknowledged write is gone");
    let now = cluster.request_until_ok(&cluster.all(), 9, 4, Call::Read { key: 1 }).await.1;
    assert_eq!(Some(now), value(2));
}
