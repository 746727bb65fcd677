//! Tests the redis client with real clusters of six servers. Skipped with a message if they are not installed.
#![cfg(feature = "redis")]

use std::process::Command;

use crate::redis_servers::{Extra, Group, SECOND, member_statuses, ok};
use firedrill::inventory::Inventory;
use firedrill::workload::client::Driver;
use firedrill::workload::client::redis::{Options, Redis};
use firedrill::workload::client::{Leadership, Replicas};
use firedrill_core::wait::ReadyWait;
use firedrill_record::history::{Call, Outcome, Reply};
use firedrill_testkit::Home;
use tempfile::TempDir;

/// Starts r1, r2 and r3 with a third of the slots each, and their replicas r4, r5 and r6.
fn cluster(program: &str) -> Option<Group> {
    let servers = "cluster-enabled yes\ncluster-node-timeout 3000";
    let extra = Extra { program, servers, ..Extra::default() };
    let group = Group::with(6, 0, TempDir::new().unwrap(), &extra)?;
    group.ports.keys().for_each(|node| group.wait_until(node, "PING", &["PONG"]));
    let mut create = Command::new("redis-cli");
    create
        .args(["--cluster", "create"])
        .args(group.ports.values().map(|p| format!("127.0.0.1:{p}")));
    let created = create.args(["--cluster-replicas", "1", "--cluster-yes"]).output().unwrap();
    assert!(created.status.success(), "{}", String::from_utf8_lossy(&created.stdout));
    // Each server decides on its own that the cluster is complete.
    group
        .ports
        .keys()
        .for_each(|node| group.wait_until(node, "CLUSTER INFO", &["cluster_state:ok"]));
    Some(group)
}

async fn use_cluster(program: &str) {
    let Some(mut group) = cluster(program) else { return };
    let driver = group.driver(5 * SECOND);
    driver.prepare(ReadyWait::default()).await.unwrap();
    member_statuses(&driver, "r1 full, r2 full, r3 full, r4 full, r5 full, r6 full").await;
    let mut client = driver.client(0).unwrap();
    for key in 0..10 {
        ok(&mut client, Call::Write { key, value: 1 }).await;
        assert_eq!(ok(&mut client, Call::Cas { key, from: 1, to: 2 }).await, Reply::Swapped(true));
    }
    // The slots of the keys 0, 1 and 3 are 13907, 9842 and 1584.
    let nodes = [0, 1, 3].map(|key| client.node(&Call::Read { key }).unwrap().to_string());
    assert_eq!(nodes, ["r3", "r2", "r1"]);

    // Nodes without the key redirect the client.
    let reply = Some(Outcome::Ok(Reply::Value(Some(2))));
    for node in ["r1", "r2", "r3"] {
        assert_eq!(
            driver.read_replica(&node.into(), &Call::Read { key: 0 }).await,
            reply,
            "{node}"
        );
    }

    move_slot(&group, &mut client).await;

    assert_eq!(driver.leader().await, Some("r3".into()));
    driver.remove_data().await.unwrap();
    avoid_stranger(&group).await;
    for node in ["r1", "r2", "r3"] {
        assert_eq!(group.send(node, "DBSIZE").unwrap(), ":0\r\n", "{node}");
    }
    group.kill("r3");
    let write = Call::Write { key: 0, value: 3 };
    let mut attempts = 0;
    while !client.invoke(&write).await.is_ok() {
        attempts += 1;
        assert!(attempts < 600, "no replica takes over");
        tokio::time::sleep(SECOND / 10).await;
    }
    assert!(attempts > 0);
    let leader = driver.leader().await.unwrap();
    assert_eq!(client.node(&write), Some(leader.clone()));
    assert!(["r4", "r5", "r6"].contains(&leader.as_str()), "{leader}");
    let gone = "r3 absent: no connection: Connection refused (os error 111)";
    member_statuses(&driver, &format!("r1 full, r2 full, {gone}, r4 full, r5 full, r6 full")).await;
}

/// A client for which r2 is not a node does not follow the cluster there.
async fn avoid_stranger(group: &Group) {
    let nodes = group.inventory().nodes().to_vec().into_iter();
    let nodes = Inventory::new(nodes.filter(|node| node.id.as_str() != "r2").collect());
    let driver = Redis::new(&(&nodes).into(), Options::default(), 5 * SECOND, "test").unwrap();
    let reason = driver.prepare(ReadyWait::default()).await.unwrap_err().error.to_string();
    assert!(reason.contains("so firedrill sends nothing to it"), "{reason}");
    let write = driver.client(0).unwrap().invoke(&Call::Write { key: 1, value: 1 }).await;
    assert!(
        matches!(&write, Outcome::Fail(reason) if reason.contains("sends nothing")),
        "{write:?}"
    );
}

/// Moves the slot of key 3 from r1 to r2, while a client uses it.
async fn move_slot(group: &Group, client: &mut Box<dyn firedrill::workload::client::Client>) {
    let id = |node: &str| group.send(node, "CLUSTER MYID").unwrap()[5..45].to_string();
    let r1 = id("r1");
    let r2 = id("r2");
    let send = |node: &str, command: &str| {
        let answer = group.send(node, command).unwrap();
        assert!(answer.starts_with("+OK"), "{command}: {answer}");
    };
    send("r2", &format!("CLUSTER SETSLOT 1584 IMPORTING {r1}"));
    send("r1", &format!("CLUSTER SETSLOT 1584 MIGRATING {r2}"));
    // r1 has the register, but not the set, which it leaves to r2 (`ASK`).
    assert_eq!(ok(client, Call::Read { key: 3 }).await, Reply::Value(Some(2)));
    ok(client, Call::Insert { key: 3, element: 5 }).await;
    assert_eq!(ok(client, Call::Elements { key: 3 }).await, Reply::Values(vec![5]));
    assert_eq!(client.node(&Call::Read { key: 3 }), Some("r1".into()));
    let port = group.ports["r2"];
    send(
        "r1",
        &format!("MIGRATE 127.0.0.1 {port} \"\" 0 60000 KEYS firedrill:test:register:{{3}}"),
    );
    ["r2", "r1"].iter().for_each(|node| send(node, &format!("CLUSTER SETSLOT 1584 NODE {r2}")));
    // r1 redirects the client for good (`MOVED`).
    assert_eq!(ok(client, Call::Read { key: 3 }).await, Reply::Value(Some(2)));
    assert_eq!(client.node(&Call::Read { key: 3 }), Some("r2".into()));
}

#[tokio::test(flavor = "multi_thread")]
async fn client_follows_redis_cluster() {
    use_cluster("redis-server").await;
}

/// Runs a node of a cluster. The first one creates the cluster when all are up.
const NODE: &str = r#"#!/bin/sh
# node.sh DATA INDEX LISTEN_HOST LISTEN_PORT LISTEN_BUS_PORT HOST PORT BUS_PORT PEERS
cd "$1" || exit
if [ "$2" = 1 ] && [ ! -e created ]; then
	(until redis-cli --cluster create $(echo "$9" | tr , ' ') --cluster-replicas 1 --cluster-yes; do sleep 0.5; done
	: >created) >create.log 2>&1 &
fi
exec redis-server --bind "$3" --port "$4" --cluster-port "$5" --save '' --cluster-enabled yes \
	--cluster-node-timeout 3000 --cluster-announce-ip "$6" --cluster-announce-port "$7" \
	--cluster-announce-bus-port "$8" --repl-diskless-sync-delay 0
"#;

mod long {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn client_follows_valkey_cluster() {
        use_cluster("valkey-server").await;
    }

    /// A replica takes over from the killed primary, which then becomes a replica.
    #[test]
    fn cluster_passes_a_drill() {
        if Command::new("redis-server").arg("--version").output().is_err() {
            println!("skipped: redis-server is not installed");
            return;
        }
        let home = Home::new();
        let program = home.write("node.sh", NODE).display().to_string();
        home.write(
            "s.yaml",
            &format!(
                "name: cluster
target:
  local:
    nodes: {{r1: a, r2: b, r3: c, r4: a, r5: b, r6: c}}
    command: [sh, {program}, '{{data}}', '{{index}}', '{{listen.client.host}}', '{{listen.client.port}}',
      '{{listen.bus.port}}', '{{address.client.host}}', '{{address.client.port}}', '{{address.bus.port}}', '{{peers}}']
    peers: '{{address.client.host}}:{{address.client.port}}'
    ports: [client, bus]
    ready: {{timeout: 80s}}
workload: {{client: redis, model: register, rate: 50/s, workers: 20}}
faults: [{{at: 6s, for: 12s, inject: {{kill: {{nodes: leader}}}}}}]
checks: [{{recovery: {{within: 60s}}}}, {{redundancy: {{within: 60s}}}}, convergence]
recover: 6s
"
            ),
        );
        home.run("run s.yaml").expect(0, &["r3 leads", "kill r3", "PASS"]);
    }
}
