//! Tests the exec client with child processes that work correctly and with ones that fail.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use firedrill::inventory::{Endpoints, Inventory, Node, NodeId};
use firedrill::workload::Model;
use firedrill::workload::client::exec::{Exec, Options};
use firedrill::workload::client::{Client, Driver};
use firedrill::workload::client::{Leadership, Replicas};
use firedrill_core::address_book::AddressBook;
use firedrill_core::wait::ReadyWait;
use firedrill_record::history::{Call, MemberStatus, Membership, Outcome, Reply};
use firedrill_testkit::ports;
use serde_json::{Value, json};

const READ: Call = Call::Read { key: 1 };

fn driver(command: &[&str], inventory: Inventory) -> Exec {
    driver_with_long_timeout(command, inventory, Duration::from_secs(1))
}

fn driver_with_long_timeout(command: &[&str], inventory: Inventory, timeout: Duration) -> Exec {
    Exec::new(Options {
        command: command.iter().map(ToString::to_string).collect(),
        book: (&inventory).into(),
        model: Model::Register,
        keys: 5,
        timeout,
        run: "exec-test".into(),
    })
}

/// A child process that is a shell script. In `each_question`, `$i` is the ID of the request and `$line` its text.
fn shell(each_question: &str) -> Exec {
    let script =
        format!("read -r hello; i=0; while read -r line; do i=$((i+1)); {each_question}; done");
    driver(&["sh", "-c", &script], Inventory::default())
}

fn answering(reply: &str) -> Exec {
    shell(&format!(r#"echo '{{"id":'$i',{reply}}}'"#))
}

async fn read_outcome(driver: &Exec) -> Outcome {
    driver.client(0).unwrap().invoke(&READ).await
}

#[tokio::test]
async fn answer_of_the_child_is_the_outcome() {
    let ok = Outcome::Ok(Reply::Value(Some(7)));
    assert_eq!(read_outcome(&answering(r#""ok":{"value":7}"#)).await, ok);
    let fail = Outcome::Fail("no quorum".into());
    assert_eq!(read_outcome(&answering(r#""fail":"no quorum""#)).await, fail);
    let unknown = Outcome::Unknown("reset".into());
    assert_eq!(read_outcome(&answering(r#""unknown":"reset""#)).await, unknown);
}

#[tokio::test]
async fn child_names_the_members_and_removes_its_data_only_if_it_offers_to() {
    let plain = answering(r#""ok":"done""#);
    plain.prepare(ReadyWait::default()).await.unwrap();
    assert_eq!((plain.members().await, plain.data()), (None, None));
    let outsider = answering(r#""ok":"done","members":["n9"]"#)
        .prepare(ReadyWait::default())
        .await
        .unwrap_err();
    assert!(outsider.to_string().contains("names `n9` in `members`"), "{outsider}");

    let script = r#"read -r hello; read -r prepare
        echo '{"id":1,"ok":"done","members":["db"],"cleanup":true}'
        read -r line; case $line in *cleanup*) echo '{"id":2,"fail":"read-only"}';; esac"#;
    let node = |id: &str| Node { id: id.into(), zone: "a".into(), endpoints: Endpoints::new() };
    let driver = driver(&["sh", "-c", script], Inventory::new(vec![node("db"), node("web")]));
    driver.prepare(ReadyWait::default()).await.unwrap();
    let members: Vec<_> = driver.members().await.unwrap().into_values().collect();
    assert_eq!(members, [Membership::Replica, Membership::Outsider]);
    assert!(driver.data().is_some());
    assert_eq!(driver.remove_data().await.unwrap_err().to_string(), "read-only");
}

#[tokio::test]
async fn one_child_answers_many_calls() {
    let driver = answering(r#""ok":{"value":7}"#);
    let mut client = driver.client(0).unwrap();
    for _ in 0..50 {
        assert_eq!(client.invoke(&READ).await, Outcome::Ok(Reply::Value(Some(7))));
    }
}

#[tokio::test]
async fn failing_child_makes_the_outcome_unknown_and_is_not_used_again() {
    for (each_question, expected) in [
        ("echo nonsense", "invalid response"),
        (r#"echo '{"id":99,"ok":{"value":7}}'"#, "response to request 99, expected 1"),
        (r#"echo '{"id":1,"ok":"done"}'"#, "does not match the request"),
        ("exit 3", "the client exited with code 3"),
        ("kill -TERM $$", "the client was killed by signal 15"),
        ("sleep 20", "no answer within 6s 100ms"),
    ] {
        let driver = shell(each_question);
        let mut client = driver.client(0).unwrap();
        let outcome = client.invoke(&READ).await;
        match &outcome {
            Outcome::Unknown(reason) => {
                assert!(reason.contains(expected), "{each_question}: {reason}")
            }
            other => panic!("{each_question}: {other:?}"),
        }
        let next = client.invoke(&READ).await;
        assert!(matches!(next, Outcome::Fail(_)), "never sent, so it failed: {next:?}");
    }
}

#[tokio::test]
async fn late_answer_is_not_used_for_the_next_call() {
    let driver = shell(r#"sleep 0.2; echo '{"id":'$i',"ok":{"value":7}}'"#);
    let mut client = driver.client(0).unwrap();
    let given_up = tokio::time::timeout(Duration::from_millis(20), client.invoke(&READ)).await;
    assert!(given_up.is_err());
    let next = client.invoke(&READ).await;
    assert_eq!(next, Outcome::Fail("an earlier request timed out".into()));
}

#[tokio::test]
async fn missing_command_is_reported_before_the_load() {
    let driver = driver(&["no-such-command-at-all"], Inventory::default());
    let output = driver.prepare(ReadyWait::default()).await.unwrap_err().to_string();
    assert!(output.starts_with("client `exec`: cannot start `no-such-command-at-all`"), "{output}");
    assert!(output.contains("PATH"), "{output}");
}

#[tokio::test]
async fn child_that_exits_immediately_is_reported_before_the_load() {
    let driver = driver(&["sh", "-c", "exit 4"], Inventory::default());
    let output = driver.prepare(ReadyWait::default()).await.unwrap_err().to_string();
    assert!(output.contains("exited with code 4") && output.contains("`sh -c exit 4`"), "{output}");
}

#[tokio::test]
async fn requests_about_the_system_are_optional() {
    let n1 = NodeId::new("n1");
    let knows_nothing = answering(r#""unsupported":true"#);
    knows_nothing.prepare(ReadyWait::default()).await.unwrap();
    assert_eq!(knows_nothing.leader().await, None);
    assert_eq!(knows_nothing.leader().await, None);
    assert_eq!(knows_nothing.read_replica(&n1, &READ).await, None);

    assert_eq!(answering(r#""leader":"n1""#).leader().await, Some(n1.clone()));
    assert_eq!(answering(r#""leader":null"#).leader().await, None);
    let replica = answering(r#""ok":{"value":null}"#).read_replica(&n1, &READ).await;
    assert_eq!(replica, Some(Outcome::Ok(Reply::Value(None))));
}

#[tokio::test]
async fn member_states_come_from_the_child_or_are_unknown() {
    let node = |id: &str| Node { id: id.into(), zone: "a".into(), endpoints: Default::default() };
    let inventory = Inventory::new(["n1", "n2"].map(node).to_vec());
    let answering_with = |answer: &str| {
        let script = format!("read -r hello; while read -r line; do {answer}; done");
        driver(&["sh", "-c", &script], inventory.clone())
    };
    let unknown = |reason: &str| MemberStatus::Unknown(reason.into());
    let old = answering_with(r#"echo '{"id":1,"unsupported":true}'"#);
    assert_eq!((old.member_statuses().await, old.member_statuses().await), (None, None));
    let knows_one =
        answering_with(r#"echo '{"id":1,"standings":{"n1":{"behind":"3 entries to go"}}}'"#);
    let behind = MemberStatus::Behind("3 entries to go".into());
    let silent = unknown("the client did not report its state");
    let expected = vec![("n1".into(), behind), ("n2".into(), silent)];
    assert_eq!(knows_one.member_statuses().await, Some(expected));
    let ended = unknown("cannot read the members' states: the client exited with code 3");
    let expected = vec![("n1".into(), ended.clone()), ("n2".into(), ended)];
    assert_eq!(answering_with("exit 3").member_statuses().await, Some(expected));
}

#[tokio::test]
async fn control_child_survives_callers_that_give_up_during_its_start() {
    let script = r#"sleep 2; read -r hello; read -r line; echo '{"id":1,"leader":"n1"}'; cat"#;
    let driver = driver(&["sh", "-c", script], Inventory::default());
    for _ in 0..30 {
        if let Ok(leader) = tokio::time::timeout(Duration::from_secs(1), driver.leader()).await {
            return assert_eq!(leader, Some("n1".into()));
        }
    }
    panic!("each caller started a new child");
}

#[tokio::test]
async fn failed_control_child_is_replaced() {
    let once = r#"test $i = 1 && echo '{"id":1,"leader":"n1"}' || exit 1"#;
    let driver = shell(once);
    assert_eq!(driver.leader().await, Some("n1".into()));
    assert_eq!(driver.leader().await, None, "the second question ends it");
    assert_eq!(driver.leader().await, Some("n1".into()), "a new one answers");
}

#[tokio::test]
async fn child_and_its_descendants_die_with_the_client() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("pids");
    let script = format!(
        "sleep 60 & echo $$ $! > {p}.new; env > {p}.env; mv {p}.new {p}; wait",
        p = path.display()
    );
    let driver = driver(&["sh", "-c", &script], Inventory::default());
    let client = driver.client(0).unwrap();
    wait_until(|| path.exists()).await;
    let pids = std::fs::read_to_string(&path).unwrap();
    let alive = || pids.split_whitespace().filter(|pid| is_alive(pid)).count();
    assert_eq!(alive(), 2, "the child and its own child");
    let environment = std::fs::read_to_string(path.with_extension("env")).unwrap();
    assert!(environment.contains("FIREDRILL_RUN=exec-test"), "the watchdog finds it by this");
    drop(client);
    wait_until(|| alive() == 0).await;
}

fn is_alive(pid: &str) -> bool {
    let stat = std::fs::read_to_string(Path::new("/proc").join(pid).join("stat"));
    stat.is_ok_and(|s| !s.contains(") Z "))
}

async fn wait_until(holds: impl Fn() -> bool) {
    for _ in 0..4_000 {
        if holds() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    panic!("not within 40 s");
}

/// Two fake nodes that speak the client protocol of the embedded store. The second one is the leader and has one
/// register.
struct FakeStore {
    inventory: Inventory,
    /// The calls that the leader received: client, seq, local.
    requests: Arc<Mutex<Vec<(u64, u64, bool)>>>,
    /// How many of the leader's next answers are lost. These calls still take effect.
    lose: Arc<AtomicU32>,
}

impl FakeStore {
    fn start() -> FakeStore {
        let requests = Arc::<Mutex<Vec<_>>>::default();
        let lose = Arc::new(AtomicU32::new(0));
        let mut nodes = vec![];
        for name in ["n1", "n2"] {
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            let address = listener.local_addr().unwrap().to_string();
            let endpoints = [("client".to_string(), address)].into();
            nodes.push(Node { id: name.into(), zone: "a".into(), endpoints });
            let requests = Arc::clone(&requests);
            let lose = Arc::clone(&lose);
            std::thread::spawn(move || serve(&listener, name == "n2", &requests, &lose));
        }
        FakeStore { inventory: Inventory::new(nodes), requests, lose }
    }
}

fn serve(
    listener: &TcpListener,
    leads: bool,
    requests: &Mutex<Vec<(u64, u64, bool)>>,
    lose: &AtomicU32,
) {
    let mut known = BTreeMap::<(u64, u64), Value>::new();
    let mut value = Value::Null;
    for stream in listener.incoming() {
        let mut stream = stream.unwrap();
        let lines = BufReader::new(stream.try_clone().unwrap()).lines();
        for line in lines.map_while(Result::ok) {
            let request: Value = serde_json::from_str(&line).unwrap();
            let local = request["local"].as_bool().unwrap();
            let name = (request["client"].as_u64().unwrap(), request["seq"].as_u64().unwrap());
            let reply = if !leads && !local {
                json!({"not-leader": {"leader": "n2"}})
            } else {
                requests.lock().unwrap().push((name.0, name.1, local));
                known.entry(name).or_insert_with(|| perform(&mut value, &request["call"])).clone()
            };
            if leads && lose.load(Ordering::Relaxed) > 0 {
                lose.fetch_sub(1, Ordering::Relaxed);
                break;
            }
            if writeln!(stream, "{reply}").is_err() {
                break;
            }
        }
    }
}

fn perform(value: &mut Value, call: &Value) -> Value {
    match call["f"].as_str().unwrap() {
        "read" => json!({"ok": {"value": value}}),
        "write" => {
            *value = call["value"].clone();
            json!({"ok": "done"})
        }
        "cas" if *value == call["from"] => {
            *value = call["to"].clone();
            json!({"ok": {"swapped": true}})
        }
        _ => json!({"ok": {"swapped": false}}),
    }
}

/// A long timeout, because starting Python may take time on a busy machine.
const LONG_TIMEOUT: Duration = Duration::from_secs(5);

fn example() -> Option<String> {
    let python = std::process::Command::new("python3").arg("--version").output();
    if python.is_err() {
        println!("skipped: python3 is not installed");
        return None;
    }
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("scenarios/exec/client.py");
    Some(path.display().to_string())
}

#[tokio::test]
async fn python_example_is_short_and_finds_the_leader() {
    let Some(example) = example() else { return };
    assert!(std::fs::read_to_string(&example).unwrap().lines().count() <= 40);
    let store = FakeStore::start();
    let driver =
        driver_with_long_timeout(&["python3", &example], store.inventory.clone(), LONG_TIMEOUT);
    driver.prepare(ReadyWait::default()).await.unwrap();
    let mut client = driver.client(0).unwrap();
    let request = async |client: &mut Box<dyn Client>, call| client.invoke(&call).await;
    let write = Call::Write { key: 1, value: 5 };
    assert_eq!(request(&mut client, write).await, Outcome::Ok(Reply::Done));
    assert_eq!(request(&mut client, READ).await, Outcome::Ok(Reply::Value(Some(5))));
    let replica = driver.read_replica(&"n1".into(), &READ).await;
    assert_eq!(replica, Some(Outcome::Ok(Reply::Value(None))), "n1 itself, not the leader");
}

#[tokio::test]
async fn python_example_retries_with_the_same_id_after_a_lost_answer() {
    let Some(example) = example() else { return };
    let store = FakeStore::start();
    let driver =
        driver_with_long_timeout(&["python3", &example], store.inventory.clone(), LONG_TIMEOUT);
    let mut client = driver.client(1).unwrap();
    let write = client.invoke(&Call::Write { key: 1, value: 5 }).await;
    assert_eq!(write, Outcome::Ok(Reply::Done));
    store.lose.store(1, Ordering::Relaxed);
    let swapped = client.invoke(&Call::Cas { key: 1, from: 5, to: 6 }).await;
    assert_eq!(swapped, Outcome::Ok(Reply::Swapped(true)), "done once, though asked twice");
    assert_eq!(*store.requests.lock().unwrap(), [(1, 1, false), (1, 2, false), (1, 2, false)]);

    store.lose.store(u32::MAX, Ordering::Relaxed);
    let lost = client.invoke(&Call::Write { key: 1, value: 9 }).await;
    assert!(matches!(lost, Outcome::Unknown(_)), "it took effect, and nobody said so: {lost:?}");
}

#[tokio::test]
async fn python_example_fails_definitely_if_no_node_listens() {
    let Some(example) = example() else { return };
    let closed = ports::address().to_string();
    let endpoints = [("client".to_string(), closed)].into();
    let node = Node { id: "n1".into(), zone: "a".into(), endpoints };
    let driver =
        driver_with_long_timeout(&["python3", &example], Inventory::new(vec![node]), LONG_TIMEOUT);
    let write = driver.client(0).unwrap().invoke(&Call::Write { key: 1, value: 5 }).await;
    assert!(matches!(&write, Outcome::Fail(reason) if reason.contains("refused")), "{write:?}");
}

#[tokio::test]
async fn child_gets_new_addresses_with_the_next_request() {
    let at = |address: &str| Endpoints::from([("client".to_string(), address.to_string())]);
    let node = Node { id: "n1".into(), zone: "a".into(), endpoints: at("10.0.0.1:7") };
    // The script answers with the number of messages that contained the node's address, including the first one.
    let script = r#"told=0; i=-1; while read -r line; do i=$((i+1))
        case "$line" in *endpoints*10.0.0.*) told=$((told+1)) ;; esac
        [ $i = 0 ] || echo '{"id":'$i',"ok":{"value":'$told'}}'; done"#;
    let book = AddressBook::from(&Inventory::new(vec![node]));
    let driver = Exec::new(Options {
        command: ["sh", "-c", script].map(String::from).into(),
        book: book.clone(),
        model: Model::Register,
        keys: 5,
        timeout: Duration::from_secs(1),
        run: "exec-test".into(),
    });
    let mut client = driver.client(0).unwrap();
    let mut read = async || match client.invoke(&READ).await {
        Outcome::Ok(Reply::Value(Some(times))) => times,
        other => panic!("{other:?}"),
    };
    assert_eq!((read().await, read().await), (1, 1));
    book.write(&"n1".into(), at("10.0.0.2:7"));
    assert_eq!((read().await, read().await), (2, 2), "once");
    let mut later = driver.client(1).unwrap();
    assert_eq!(later.invoke(&READ).await, Outcome::Ok(Reply::Value(Some(1))), "it was greeted");
}

#[tokio::test]
async fn python_example_follows_a_node_to_its_new_address() {
    let Some(example) = example() else { return };
    let store = FakeStore::start();
    let leader = store.inventory.get("n2").unwrap().endpoints.clone();
    let closed = ports::address().to_string();
    let book: AddressBook = [("n2".into(), closed)].into_iter().collect();
    let command = ["python3", &example].map(String::from).into();
    let model = Model::Register;
    let run = "exec-test".into();
    let driver = Exec::new(Options {
        command,
        book: book.clone(),
        model,
        keys: 5,
        timeout: LONG_TIMEOUT,
        run,
    });
    let mut client = driver.client(0).unwrap();
    let write = Call::Write { key: 1, value: 5 };
    assert!(matches!(client.invoke(&write).await, Outcome::Fail(_)));
    book.write(&"n2".into(), leader);
    assert_eq!(client.invoke(&write).await, Outcome::Ok(Reply::Done));
}
