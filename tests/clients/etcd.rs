//! Tests the etcd client against real etcd processes on loopback. Skipped with a message if etcd is not installed.

use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use firedrill::inventory::{Inventory, Node, NodeId};
use firedrill::secret::Secret;
use firedrill::workload::client::etcd::Etcd;
use firedrill::workload::client::{Client, Driver};
use firedrill::workload::client::{Leadership, Replicas};
use firedrill::workload::generate::Mix;
use firedrill::workload::{Clock, Model, Sink, engine, final_reads};
use firedrill_core::address_book::AddressBook;
use firedrill_core::wait::ReadyWait;
use firedrill_record::history::file::Invocation;
use firedrill_record::history::{Call, Membership, Message, Outcome, Reply, Stage, Step, Time};
use firedrill_testkit::{ports, signals};
use rustix::process::Signal;
use tempfile::TempDir;

/// An etcd cluster; killed on drop, also after a panic.
struct Cluster {
    members: Vec<Child>,
    inventory: Inventory,
    _data: TempDir,
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for member in &mut self.members {
            let _ = member.kill();
            let _ = member.wait();
        }
    }
}

impl Cluster {
    /// Returns `None` and prints a message if etcd is not installed.
    fn start(size: usize) -> Option<Cluster> {
        Cluster::with(size, &[])
    }

    /// Starts members with additional arguments.
    fn with(size: usize, arguments: &[&str]) -> Option<Cluster> {
        if Command::new("etcd").arg("--version").stdout(Stdio::null()).status().is_err() {
            println!("skipped: etcd is not installed");
            return None;
        }
        let data = TempDir::new().unwrap();
        let ports = ports::several(2 * size);
        let peer = |i: usize| format!("http://127.0.0.1:{}", ports[size + i]);
        let all: Vec<_> = (0..size).map(|i| format!("n{}={}", i + 1, peer(i))).collect();
        let mut members = vec![];
        let mut nodes = vec![];
        for (i, port) in ports.iter().take(size).enumerate() {
            let name = format!("n{}", i + 1);
            let client = format!("http://127.0.0.1:{port}");
            let flags = [
                ("--name", name.clone()),
                ("--data-dir", data.path().join(&name).display().to_string()),
                ("--listen-client-urls", client.clone()),
                ("--advertise-client-urls", client),
                ("--listen-peer-urls", peer(i)),
                ("--initial-advertise-peer-urls", peer(i)),
                ("--initial-cluster", all.join(",")),
            ];
            let mut command = Command::new("etcd");
            for (flag, value) in flags {
                command.arg(flag).arg(value);
            }
            let quiet = command.args(arguments).stdout(Stdio::null()).stderr(Stdio::null());
            members.push(quiet.spawn().unwrap());
            let endpoints = [("client".to_string(), format!("127.0.0.1:{port}"))].into();
            nodes.push(Node { id: name.as_str().into(), zone: "a".into(), endpoints });
        }
        Some(Cluster { members, inventory: Inventory::new(nodes), _data: data })
    }

    fn driver(&self, model: Model, timeout: Duration) -> Etcd {
        Etcd::new(&(&self.inventory).into(), model, 5, timeout, "test").unwrap()
    }

    /// Returns after the member has exited.
    fn kill(&mut self, node: &NodeId) {
        let place = self.inventory.ids().position(|id| id == node).unwrap();
        self.members[place].kill().unwrap();
        self.members[place].wait().unwrap();
    }

    fn signal(&self, node: &NodeId, signal: Signal) {
        let place = self.inventory.ids().position(|id| id == node).unwrap();
        signals::send(&self.members[place], signal);
    }
}

const READ: Call = Call::Read { key: 0 };
const SECOND: Duration = Duration::from_secs(1);

async fn ok(client: &mut Box<dyn Client>, call: Call) -> Reply {
    match client.invoke(&call).await {
        Outcome::Ok(reply) => reply,
        other => panic!("{call:?}: {other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_model_works_with_a_real_etcd() {
    let Some(cluster) = Cluster::start(1) else { return };
    let driver = cluster.driver(Model::Bank, 10 * SECOND);
    driver.prepare(ReadyWait::default()).await.unwrap();
    driver.prepare(ReadyWait::default()).await.expect("preparing twice changes nothing");
    let mut c = driver.client(0).unwrap();

    assert_eq!(ok(&mut c, Call::Read { key: 1 }).await, Reply::Value(None));
    assert_eq!(ok(&mut c, Call::Cas { key: 1, from: 0, to: 9 }).await, Reply::Swapped(false));
    assert_eq!(ok(&mut c, Call::Write { key: 1, value: -5 }).await, Reply::Done);
    assert_eq!(ok(&mut c, Call::Cas { key: 1, from: -5, to: 7 }).await, Reply::Swapped(true));
    assert_eq!(ok(&mut c, Call::Cas { key: 1, from: -5, to: 8 }).await, Reply::Swapped(false));
    assert_eq!(ok(&mut c, Call::Read { key: 1 }).await, Reply::Value(Some(7)));

    assert_eq!(ok(&mut c, Call::Total { key: 1 }).await, Reply::Value(Some(0)));
    assert_eq!(ok(&mut c, Call::Add { key: 1, delta: 5 }).await, Reply::Done);
    assert_eq!(ok(&mut c, Call::Add { key: 1, delta: -2 }).await, Reply::Done);
    assert_eq!(ok(&mut c, Call::Total { key: 1 }).await, Reply::Value(Some(3)));

    assert_eq!(ok(&mut c, Call::Elements { key: 1 }).await, Reply::Values(vec![]));
    assert_eq!(ok(&mut c, Call::Insert { key: 1, element: 4 }).await, Reply::Done);
    assert_eq!(ok(&mut c, Call::Elements { key: 1 }).await, Reply::Values(vec![4]));

    assert_eq!(ok(&mut c, Call::Dequeue { key: 1 }).await, Reply::Value(None));
    assert_eq!(ok(&mut c, Call::Enqueue { key: 1, element: 1 }).await, Reply::Done);
    assert_eq!(ok(&mut c, Call::Enqueue { key: 1, element: 2 }).await, Reply::Done);
    assert_eq!(ok(&mut c, Call::Dequeue { key: 1 }).await, Reply::Value(Some(1)));

    let message = |sequence| Message { sender: 3, sequence };
    for sequence in 0..12 {
        let append = Call::Append { key: 1, message: message(sequence) };
        assert_eq!(ok(&mut c, append).await, Reply::Offset(u64::from(sequence)));
    }
    let tail = Reply::Messages([message(10), message(11)].into());
    assert_eq!(ok(&mut c, Call::ReadLog { key: 1, from: 10 }).await, tail);
    assert_eq!(
        ok(&mut c, Call::ReadLog { key: 1, from: 12 }).await,
        Reply::Messages(Box::default())
    );
    assert_eq!(
        ok(&mut c, Call::ReadLog { key: 0, from: 0 }).await,
        Reply::Messages(Box::default())
    );

    assert_eq!(ok(&mut c, Call::Transfer { from: 0, to: 4, amount: 30 }).await, Reply::Done);
    let overdraft = c.invoke(&Call::Transfer { from: 0, to: 1, amount: 71 }).await;
    assert_eq!(overdraft, Outcome::Ok(Reply::Swapped(false)));
    let balances =
        Reply::Balances(Box::new([(0, 70), (1, 100), (2, 100), (3, 100), (4, 130)].into()));
    assert_eq!(ok(&mut c, Call::Balances).await, balances);

    let append = |key, value| Step::Append { key, value };
    let steps = [append(1, 1), Step::Read { key: 1 }, append(2, 1), append(1, 2)];
    let reply = Reply::Txn([None, Some(vec![1]), None, None].into());
    assert_eq!(ok(&mut c, Call::Txn { steps: steps.into() }).await, reply);
    let steps = [Step::Read { key: 1 }, Step::Read { key: 2 }, Step::Read { key: 3 }];
    let reply = Reply::Txn([Some(vec![1, 2]), Some(vec![1]), Some(vec![])].into());
    assert_eq!(ok(&mut c, Call::Txn { steps: steps.into() }).await, reply);

    let replica = driver.read_replica(&"n1".into(), &Call::Read { key: 1 }).await;
    assert_eq!(replica, Some(Outcome::Ok(Reply::Value(Some(7)))));
    assert_eq!(driver.read_replica(&"n1".into(), &Call::Dequeue { key: 1 }).await, None);

    // Another run, with a proxy that answers as n1 does.
    let address = cluster.inventory.nodes()[0].endpoints["client"].clone();
    let book = ["balancer", "n1"].map(|node| (node.into(), address.clone())).into_iter().collect();
    let other = Etcd::new(&book, Model::Register, 5, 10 * SECOND, "test2").unwrap();
    assert_eq!(leader_other_than(&other, None).await.as_str(), "n1");
    let members: Vec<_> = other.members().await.unwrap().into_values().collect();
    assert_eq!(members, [Membership::Outsider, Membership::Replica]);

    let mut other = other.client(0).unwrap();
    ok(&mut other, Call::Write { key: 1, value: 3 }).await;
    driver.remove_data().await.unwrap();
    assert_eq!(ok(&mut c, Call::Read { key: 1 }).await, Reply::Value(None));
    assert_eq!(ok(&mut c, Call::Balances).await, Reply::Balances(Box::default()));
    assert_eq!(ok(&mut other, Call::Read { key: 1 }).await, Reply::Value(Some(3)));
}

#[tokio::test(flavor = "multi_thread")]
async fn no_operation_fails_because_its_token_is_stale() {
    let folder = TempDir::new().unwrap();
    let shell = |script: &str| {
        let out = Command::new("sh").args(["-ec", script]).current_dir(&folder).output().unwrap();
        assert!(out.status.success(), "{out:?}");
    };
    shell("openssl genrsa -out key 2048; openssl rsa -in key -pubout -out public");
    let keys = folder.path().display();
    let jwt = format!("jwt,pub-key={keys}/public,priv-key={keys}/key,sign-method=RS256,ttl=3s");
    let Some(cluster) = Cluster::with(1, &["--auth-token", &jwt, "--bcrypt-cost", "4"]) else {
        return;
    };
    let driver = cluster.driver(Model::Counter, 20 * SECOND);
    driver.prepare(ReadyWait::default()).await.unwrap();
    let address = &cluster.inventory.nodes()[0].endpoints["client"];
    let request = format!(
        "ask() {{ curl -sSf --noproxy '*' -H \"Authorization: $3\" http://{address}/v3/auth/$1 -d \"$2\"; }}
        root='{{\"name\": \"root\", \"password\": \"secret\"}}'\n"
    );
    let grant =
        r#"ask role/add '{"name": "root"}'; ask user/grant '{"user": "root", "role": "root"}'"#;
    shell(&format!("{request}ask user/add \"$root\"; {grant}; ask enable '{{}}'"));
    let driver = driver.with_access(Some(("root".into(), Secret::literal("secret"))), None);
    let mut client = driver.unwrap().client(0).unwrap();
    let add = || Call::Add { key: 0, delta: 1 };
    ok(&mut client, add()).await;

    let token = r#"token=$(ask authenticate "$root" | sed 's/.*"token":"\([^"]*\)".*/\1/')"#;
    let user = r#"ask user/add '{"name": "other", "password": "x"}' "$token""#;
    shell(&format!("{request}{token}; {user}"));
    ok(&mut client, add()).await;
    tokio::time::sleep(4 * SECOND).await; // the token expires
    ok(&mut client, add()).await;
    assert_eq!(ok(&mut client, Call::Total { key: 0 }).await, Reply::Value(Some(3)));
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_transactions_lose_no_update() {
    let Some(cluster) = Cluster::start(1) else { return };
    let driver = cluster.driver(Model::Counter, 20 * SECOND);
    driver.prepare(ReadyWait::default()).await.unwrap();
    let adding = (0..4).map(|process| {
        let mut client = driver.client(process).unwrap();
        tokio::spawn(async move {
            for _ in 0..25 {
                ok(&mut client, Call::Add { key: 0, delta: 1 }).await;
            }
        })
    });
    for added in adding.collect::<Vec<_>>() {
        added.await.unwrap();
    }
    let mut client = driver.client(9).unwrap();
    assert_eq!(ok(&mut client, Call::Total { key: 0 }).await, Reply::Value(Some(100)));
}

#[tokio::test(flavor = "multi_thread")]
async fn frozen_member_makes_writes_unknown_and_reads_fail() {
    let Some(cluster) = Cluster::start(1) else { return };
    let driver = cluster.driver(Model::Register, 3 * SECOND);
    driver.prepare(ReadyWait::default()).await.unwrap();
    let mut client = driver.client(0).unwrap();
    ok(&mut client, Call::Write { key: 0, value: 1 }).await;
    cluster.signal(&"n1".into(), Signal::STOP);
    let write = client.invoke(&Call::Write { key: 0, value: 2 }).await;
    let read = client.invoke(&Call::Read { key: 0 }).await;
    cluster.signal(&"n1".into(), Signal::CONT);
    assert_eq!(write, Outcome::Unknown("n1: time-out".into()));
    assert_eq!(read, Outcome::Fail("n1: time-out".into()));
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_of_a_killed_leader_fail_and_a_new_leader_is_elected() {
    let Some(mut cluster) = Cluster::start(3) else { return };
    let driver = cluster.driver(Model::Register, 2 * SECOND);
    driver.prepare(ReadyWait::default()).await.unwrap();
    let first = leader_other_than(&driver, None).await;
    let place = cluster.inventory.ids().position(|id| *id == first).unwrap();
    let mut client = driver.client(place as u32).unwrap();
    assert_eq!(client.node(&READ), Some(first.clone()), "clients are spread over the members");

    cluster.kill(&first);
    let mut refused = 0;
    for value in 0..3 {
        match client.invoke(&Call::Write { key: 0, value }).await {
            Outcome::Fail(reason) => {
                assert!(reason.contains("no connection"), "{reason}");
                refused += 1;
            }
            Outcome::Unknown(_) => {}
            Outcome::Ok(_) => break,
        }
    }
    assert!(refused >= 1, "nobody listens any more: that is definite");
    assert_ne!(client.node(&READ), Some(first.clone()), "the client goes on with another member");

    let second = leader_other_than(&driver, Some(&first)).await;
    let mut client = driver.client((place + 1) as u32).unwrap();
    ok(&mut client, Call::Write { key: 0, value: 77 }).await;
    // The member that accepted the write has already applied it. Others may apply it slightly later.
    let started_at = std::time::Instant::now();
    loop {
        let replica = driver.read_replica(&second, &Call::Read { key: 0 }).await;
        if replica == Some(Outcome::Ok(Reply::Value(Some(77)))) {
            break;
        }
        assert!(started_at.elapsed() < 30 * SECOND, "{replica:?}");
        tokio::time::sleep(SECOND / 100).await;
    }
    let dead = driver.read_replica(&first, &Call::Read { key: 0 }).await;
    assert!(matches!(dead, Some(Outcome::Fail(_))), "{dead:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn frozen_or_killed_member_is_absent_until_it_has_caught_up() {
    let Some(mut cluster) = Cluster::start(3) else { return };
    let driver = cluster.driver(Model::Register, 10 * SECOND);
    driver.prepare(ReadyWait::default()).await.unwrap();
    member_statuses(&driver, ["full", "full", "full"]).await;
    let leader = leader_other_than(&driver, None).await;
    let place = cluster.inventory.ids().position(|id| *id != leader).unwrap();
    let follower = cluster.inventory.ids().nth(place).unwrap().clone();

    cluster.signal(&follower, Signal::STOP);
    let mut expected = ["full"; 3];
    expected[place] = "absent: time-out";
    member_statuses(&driver, expected).await;
    let mut client = driver
        .client(cluster.inventory.ids().position(|id| *id == leader).unwrap() as u32)
        .unwrap();
    for value in 0..300 {
        ok(&mut client, Call::Write { key: 0, value }).await;
    }
    cluster.signal(&follower, Signal::CONT);
    member_statuses(&driver, ["full"; 3]).await;
    let replica = driver.read_replica(&follower, &Call::Read { key: 0 }).await;
    assert_eq!(replica, Some(Outcome::Ok(Reply::Value(Some(299)))), "full is caught up");

    cluster.kill(&follower);
    expected[place] = "absent: no connection: Connection refused (os error 111)";
    member_statuses(&driver, expected).await;
}

/// Waits until the members report these states.
async fn member_statuses(driver: &Etcd, expected: [&str; 3]) {
    let mut output = vec![];
    for _ in 0..100 {
        let statuses = driver.member_statuses().await.unwrap();
        output = statuses
            .into_iter()
            .map(|(_, member_status)| member_status.describe())
            .collect::<Vec<_>>();
        if output == expected {
            return;
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    panic!("the members say {output:?}, not {expected:?}");
}

async fn leader_other_than(driver: &Etcd, old: Option<&NodeId>) -> NodeId {
    for _ in 0..300 {
        match driver.leader().await {
            Some(leader) if Some(&leader) != old => return leader,
            _ => tokio::time::sleep(Duration::from_millis(200)).await,
        }
    }
    panic!("no leader within a minute");
}

#[derive(Default)]
struct Recorder(Mutex<Vec<(Invocation, Option<Outcome>)>>);

impl Sink for Recorder {
    fn invoked(&self, start: Invocation) -> u64 {
        let mut book = self.0.lock().unwrap();
        book.push((start, None));
        book.len() as u64 - 1
    }
    fn returned(&self, id: u64, _: Time, _: Time, outcome: Outcome) {
        self.0.lock().unwrap()[id as usize].1 = Some(outcome);
    }
    fn dropped(&self, _: Time) {}
}

#[tokio::test(flavor = "multi_thread")]
async fn all_members_return_the_same_data_after_the_load() {
    let Some(cluster) = Cluster::start(3) else { return };
    for model in [Model::Register, Model::Log, Model::ListAppend] {
        let driver = Arc::new(cluster.driver(model, 2 * SECOND));
        driver.prepare(ReadyWait::default()).await.unwrap();
        let book = Arc::new(Recorder::default());
        let clock = Clock::start();
        let options = engine::Options {
            regular_workers: None,
            model,
            mix: Mix::for_model(model),
            keys: 5,
            seed: 1,
            rate: "50/s".parse().unwrap(),
            workers: 20,
            timeout: 2 * SECOND,
            from: Time::ZERO,
            until: Time::ZERO + 2 * SECOND,
        };
        let run = engine::run(options, driver.clone(), book.clone(), clock, Default::default());
        let load = run.await;
        assert_eq!(load.started + load.dropped, 100, "{load:?}");
        assert!(load.ok > 0, "{load:?}"); // the number depends on the load of the machine
        let reads = final_reads::Options {
            interval: Duration::ZERO,
            nodes: cluster.inventory.ids().cloned().collect(),
            calls: load.final_calls.clone(),
            process: load.next_process,
            timeout: 2 * SECOND,
            deadline: clock.now() + 20 * SECOND,
        };
        let calls = load.final_calls.len() as u64;
        let read = final_reads::run(reads, driver, book.clone(), clock).await;
        assert_eq!((read.answered, read.replicas), (calls, 3 * calls), "{read:?}");
        let book = book.0.lock().unwrap();
        for (start, outcome) in book.iter().filter(|(s, _)| s.stage == Stage::Final) {
            let same = book.iter().filter(|(s, _)| s.call == start.call);
            let replicas: Vec<_> = same.filter(|(s, _)| s.stage == Stage::Replica).collect();
            let last = |node: &NodeId| {
                let is_at_node = |s: &Invocation| s.node.as_ref() == Some(node);
                replicas.iter().rfind(|(s, _)| is_at_node(s)).map(|(_, o)| o)
            };
            for node in cluster.inventory.ids() {
                assert_eq!(last(node), Some(outcome), "{model}: {:?} at {node}", start.call);
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn member_is_found_at_its_new_address() {
    let Some(cluster) = Cluster::start(1) else { return };
    let n1 = NodeId::new("n1");
    let closed = ports::address().to_string();
    let book: AddressBook = [(n1.clone(), closed)].into_iter().collect();
    let driver = Etcd::new(&book, Model::Register, 5, 10 * SECOND, "test").unwrap();
    let mut client = driver.client(0).unwrap();
    let write = Call::Write { key: 0, value: 7 };
    assert!(matches!(client.invoke(&write).await, Outcome::Fail(_)), "nobody listens there");
    assert_eq!(driver.leader().await, None);
    book.write(&n1, cluster.inventory.get("n1").unwrap().endpoints.clone());
    driver.prepare(ReadyWait::default()).await.unwrap();
    assert_eq!(ok(&mut client, write).await, Reply::Done);
    assert_eq!(leader_other_than(&driver, None).await, n1);
    let replica = driver.read_replica(&n1, &Call::Read { key: 0 }).await;
    assert_eq!(replica, Some(Outcome::Ok(Reply::Value(Some(7)))));
}
