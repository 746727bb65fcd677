//! Tests the redis client with real servers and Sentinels on loopback. Skipped with a message if they are not
//! installed.
#![cfg(feature = "redis")]

use std::io::{Read, Write};
use std::net::TcpListener;
use std::time::Duration;

use crate::redis_servers::{Group, SECOND, member_statuses, ok};
use firedrill::inventory::NodeId;
use firedrill::workload::client::Driver;
use firedrill::workload::client::redis::{Options, Redis};
use firedrill::workload::client::{Leadership, Replicas};
use firedrill_core::address_book::AddressBook;
use firedrill_core::wait::ReadyWait;
use firedrill_record::history::{Call, Message, Outcome, Reply};
use firedrill_testkit::ports;
use rustix::process::Signal;

#[tokio::test(flavor = "multi_thread")]
async fn unrelated_primaries_are_refused() {
    let (Some(cache), Some(sessions)) = (Group::start(1, 0), Group::start(1, 0)) else { return };
    let address = |group: &Group| {
        let book = AddressBook::from(&group.inventory());
        book.endpoint(&book.nodes()[0], "client").unwrap()
    };
    let book: AddressBook =
        [(NodeId::new("cache"), address(&cache)), (NodeId::new("sessions"), address(&sessions))]
            .into_iter()
            .collect();
    let driver = Redis::new(&book, Options::default(), SECOND, "run").unwrap();
    let reason = driver.prepare(ReadyWait::default()).await.unwrap_err().to_string();
    assert!(reason.contains("cache and sessions are separate primaries"), "{reason}");
}

#[tokio::test(flavor = "multi_thread")]
async fn every_model_works_with_a_real_redis() {
    let Some(group) = Group::start(1, 0) else { return };
    let driver = group.driver(SECOND);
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
    assert_eq!(ok(&mut c, Call::Insert { key: 1, element: 40 }).await, Reply::Done);
    assert_eq!(ok(&mut c, Call::Insert { key: 1, element: 5 }).await, Reply::Done);
    assert_eq!(ok(&mut c, Call::Elements { key: 1 }).await, Reply::Values(vec![5, 40]));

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

    let other = c.invoke(&Call::Balances).await;
    assert!(matches!(other, Outcome::Fail(_)), "{other:?}");
    assert_eq!(driver.leader().await, Some("r1".into()));
    let replica = driver.read_replica(&"r1".into(), &Call::Read { key: 1 }).await;
    assert_eq!(replica, Some(Outcome::Ok(Reply::Value(Some(7)))));
    assert_eq!(driver.read_replica(&"r1".into(), &Call::Dequeue { key: 1 }).await, None);

    group.send("r1", "SET firedrill:test2:register:{1} 1").unwrap();
    driver.remove_data().await.unwrap();
    assert_eq!(
        group.send("r1", "KEYS *").unwrap(),
        "*1\r\n$28\r\nfiredrill:test2:register:{1}\r\n"
    );
}

/// The Sentinel monitors r1, which belongs to the user.
#[tokio::test(flavor = "multi_thread")]
async fn announced_server_that_is_no_node_receives_nothing() {
    let (Some(users), Some(drilled)) = (Group::start(1, 1), Group::start(1, 0)) else { return };
    users.wait_until("s1", "PING", &["PONG"]);
    let book = AddressBook::from(&drilled.inventory());
    let sentinel = format!("127.0.0.1:{}", users.ports["s1"]);
    book.write(&"s1".into(), [("sentinel".to_string(), sentinel)].into());
    let driver = Redis::new(&book, Options::default(), 10 * SECOND, "test").unwrap();
    let reason = driver.prepare(ReadyWait::default()).await.unwrap_err().error.to_string();
    let port = users.ports["r1"];
    assert!(reason.contains(&format!("127.0.0.1:{port} is neither an address nor")), "{reason}");
    let write = driver.client(0).unwrap().invoke(&Call::Write { key: 0, value: 1 }).await;
    assert!(matches!(write, Outcome::Fail(_)), "{write:?}");
    assert_eq!(driver.leader().await, None);
    let commands = users.send("r1", "INFO commandstats").unwrap();
    assert!(!["_role:", "_get:", "_set:"].iter().any(|c| commands.contains(c)), "{commands}");
}

#[tokio::test(flavor = "multi_thread")]
async fn frozen_server_makes_writes_unknown_and_reads_fail() {
    let Some(group) = Group::start(1, 0) else { return };
    let driver = group.driver(SECOND);
    driver.prepare(ReadyWait::default()).await.unwrap();
    let mut writer = driver.client(0).unwrap();
    let mut reader = driver.client(1).unwrap();
    ok(&mut writer, Call::Write { key: 0, value: 1 }).await;
    ok(&mut reader, Call::Read { key: 0 }).await;
    group.signal("r1", Signal::STOP);
    let write = writer.invoke(&Call::Write { key: 0, value: 2 }).await;
    let read = reader.invoke(&Call::Read { key: 0 }).await;
    let unsent = driver.client(2).unwrap().invoke(&Call::Write { key: 0, value: 3 }).await;
    group.signal("r1", Signal::CONT);
    assert_eq!(write, Outcome::Unknown("r1: time-out".into()));
    assert_eq!(read, Outcome::Fail("r1: time-out".into()));
    assert!(
        matches!(unsent, Outcome::Fail(_)),
        "who has no connection has sent nothing: {unsent:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn new_client_waits_its_whole_timeout_for_a_frozen_server() {
    let Some(group) = Group::start(1, 0) else { return };
    let driver = group.driver(10 * SECOND);
    driver.prepare(ReadyWait::default()).await.unwrap();
    group.signal("r1", Signal::STOP);
    let resume = async {
        tokio::time::sleep(6 * SECOND).await;
        group.signal("r1", Signal::CONT);
    };
    tokio::join!(async { ok(&mut driver.client(0).unwrap(), Call::Read { key: 0 }).await }, resume);
}

#[tokio::test(flavor = "multi_thread")]
async fn client_leaves_a_demoted_primary() {
    let Some(group) = Group::start(2, 0) else { return };
    group.wait_until("r2", "INFO replication", &["master_link_status:up"]);
    let driver = group.driver(2 * SECOND);
    driver.prepare(ReadyWait::default()).await.unwrap();
    let mut client = driver.client(1).unwrap();
    ok(&mut client, Call::Write { key: 0, value: 1 }).await;
    assert_eq!(client.node(&Call::Read { key: 0 }), Some("r1".into()));
    let mut idle = driver.client(2).unwrap();
    ok(&mut idle, Call::Write { key: 1, value: 1 }).await;

    member_statuses(&driver, "r1 full, r2 full").await;
    group.send("r2", "REPLICAOF NO ONE").unwrap();
    let nobody = "behind: there is no single reachable primary";
    member_statuses(&driver, &format!("r1 {nobody}, r2 {nobody}")).await;
    group.send("r1", &format!("REPLICAOF 127.0.0.1 {}", group.ports["r2"])).unwrap();
    let refused = client.invoke(&Call::Write { key: 0, value: 2 }).await;
    assert!(
        matches!(&refused, Outcome::Fail(reason) if reason.contains("READONLY")),
        "{refused:?}"
    );
    ok(&mut idle, Call::Write { key: 1, value: 2 }).await;
    ok(&mut client, Call::Write { key: 0, value: 3 }).await;
    assert_eq!(client.node(&Call::Read { key: 0 }), Some("r2".into()));
    assert_eq!(driver.leader().await, Some("r2".into()));
    member_statuses(&driver, "r1 full, r2 full").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sentinel_reports_the_new_primary_after_a_kill() {
    let Some(mut group) = Group::start(2, 3) else { return };
    for sentinel in ["s1", "s2", "s3"] {
        group.wait_until(sentinel, "INFO sentinel", &["slaves=1,sentinels=3"]);
    }
    group.wait_until("r2", "INFO replication", &["master_link_status:up"]);
    let driver = group.driver(2 * SECOND);
    driver.prepare(ReadyWait::default()).await.unwrap();
    assert_eq!(driver.leader().await, Some("r1".into()));
    let read = Call::Read { key: 0 };
    assert_eq!(driver.read_replica(&"s1".into(), &read).await, None, "a Sentinel holds no data");
    member_statuses(&driver, "r1 full, r2 full, s1 full, s2 full, s3 full").await;
    let mut client = driver.client(0).unwrap();
    ok(&mut client, Call::Write { key: 0, value: 1 }).await;

    group.kill("r1");
    let mut refused = 0;
    let answered = loop {
        match client.invoke(&Call::Write { key: 0, value: 2 }).await {
            Outcome::Ok(_) => break true,
            Outcome::Unknown(_) if refused == 0 => client = driver.client(5).unwrap(),
            Outcome::Fail(_) if refused < 600 => {
                refused += 1;
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
            other => panic!("{other:?} after {refused}"),
        }
    };
    assert!(answered && refused >= 1, "nobody listens any more: that is definite");
    assert_eq!(client.node(&read), Some("r2".into()));
    for _ in 0..100 {
        if driver.leader().await == Some(NodeId::new("r2")) {
            let replica = driver.read_replica(&"r2".into(), &read).await;
            assert_eq!(replica, Some(Outcome::Ok(Reply::Value(Some(2)))));
            let dead = driver.read_replica(&"r1".into(), &read).await;
            assert!(matches!(dead, Some(Outcome::Fail(_))), "{dead:?}");
            let gone = "no connection: Connection refused (os error 111)";
            let expected = format!("r1 absent: {gone}, r2 full, s1 full, s2 full, s3 full");
            return member_statuses(&driver, &expected).await;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    panic!("no majority of the Sentinels names r2");
}

#[tokio::test(flavor = "multi_thread")]
async fn unknown_master_name_is_reported_with_a_remedy() {
    let Some(group) = Group::start(1, 1) else { return };
    group.wait_until("s1", "PING", &["PONG"]);
    let options = Options { master: "other".into(), ..Options::default() };
    let driver = Redis::new(&(&group.inventory()).into(), options, SECOND, "test").unwrap();
    let failed = driver.client(0).unwrap().invoke(&Call::Write { key: 0, value: 1 }).await;
    let Outcome::Fail(reason) = failed else { panic!("{failed:?}") };
    assert!(
        reason.contains("Sentinel does not monitor `other`: set `client: {redis: {master: NAME}}`"),
        "{reason}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn moved_servers_and_sentinels_are_found() {
    let Some(group) = Group::start(1, 1) else { return };
    for node in ["r1", "s1"] {
        group.wait_until(node, "PING", &["PONG"]);
    }
    let inventory = group.inventory();
    let book = AddressBook::default();
    for node in inventory.nodes() {
        let closed = |name: &String| (name.clone(), ports::address().to_string());
        book.write(&node.id, node.endpoints.keys().map(closed).collect());
    }
    let options = Options::default();
    let driver = Redis::new(&book, options, SECOND, "test").unwrap();
    let mut client = driver.client(0).unwrap();
    let write = Call::Write { key: 0, value: 7 };
    assert!(matches!(client.invoke(&write).await, Outcome::Fail(_)), "nobody listens there");
    for node in inventory.nodes() {
        book.write(&node.id, node.endpoints.clone());
    }
    assert_eq!(ok(&mut client, write.clone()).await, Reply::Done);
    assert_eq!(client.node(&write), Some("r1".into()));
    let replica = driver.read_replica(&"r1".into(), &Call::Read { key: 0 }).await;
    assert_eq!(replica, Some(Outcome::Ok(Reply::Value(Some(7)))));
}

/// In a Compose project, only the project's own containers can resolve this name.
#[tokio::test(flavor = "multi_thread")]
async fn primary_given_by_its_node_name_is_found() {
    let Some(group) = Group::start(1, 0) else { return };
    group.wait_until("r1", "PING", &["PONG"]);
    let sentinel = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = sentinel.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        for stream in sentinel.incoming().map_while(Result::ok) {
            std::thread::spawn(move || {
                let mut stream = stream;
                let mut request = [0; 4096];
                while let Ok(length @ 1..) = stream.read(&mut request) {
                    // The client library sends other commands first, such as CLIENT SETINFO.
                    let request = String::from_utf8_lossy(&request[..length]).into_owned();
                    let answer = if request.contains("get-master-addr-by-name") {
                        "*2\r\n$2\r\nr1\r\n$4\r\n6379\r\n"
                    } else {
                        "+OK\r\n"
                    };
                    stream.write_all(answer.as_bytes()).unwrap();
                }
            });
        }
    });
    let book = AddressBook::from(&group.inventory());
    book.write(&"s1".into(), [("sentinel".to_string(), address)].into());
    let options = Options::default();
    let driver = Redis::new(&book, options, SECOND, "test").unwrap();
    let mut client = driver.client(0).unwrap();
    let write = Call::Write { key: 0, value: 7 };
    assert_eq!(ok(&mut client, write.clone()).await, Reply::Done);
    assert_eq!(client.node(&write), Some("r1".into()));
    assert_eq!(driver.leader().await, Some("r1".into()));
}
