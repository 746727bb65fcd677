//! Tests version 2 of the exec protocol: with a scripted child that fails in several ways, and with the Python module.

use std::path::Path;
use std::time::Duration;

use firedrill::inventory::{Endpoints, NodeId};
use firedrill::workload::Model;
use firedrill::workload::client::Driver;
use firedrill::workload::client::exec::{Exec, Options};
use firedrill::workload::client::{Leadership, Replicas};
use firedrill_core::address_book::AddressBook;
use firedrill_core::wait::ReadyWait;
use firedrill_record::history::{Call, MemberStatus, Membership, Outcome, Reply};
use firedrill_testkit::{Home, WAIT_TIMEOUT, repository};
use futures::future::join_all;
use rustix::process::{Pid, Signal, kill_process};

/// Longer than a child needs for an answer on a busy machine.
const LONG: Duration = Duration::from_secs(30);
const SHORT: Duration = Duration::from_millis(500);

/// The key of a read selects its behaviour. By default, it returns the child's PID.
const SCRIPTED: &str = r#"
import json, os, sys
def send(id, **answer): print(json.dumps({"id": id, **answer}), flush=True)
input()
held = []
for request in map(json.loads, sys.stdin):
    id, key = request["id"], request.get("call", {}).get("key")
    if "prepare" in request: send(id, ok="done", version=int(sys.argv[1]))
    elif "ping" in request: send(id, ok="done")
    elif key == 1: held.append(request)
    elif key == 2:
        for call in reversed(held): send(call["id"], ok={"value": call["process"]})
        send(id, ok={"value": len(held)})
        held = []
    elif key == 3: send(id, unknown="reset")
    elif key == 4: send(id, ok="done")
    elif key == 5: os._exit(3)
    elif key == 6: print("nonsense", flush=True)
    elif key == 7: send(10**9, ok={"value": 1})
    elif key == 8: send(id, fail="first"); send(id, ok={"value": 1})
    else: send(id, ok={"value": os.getpid()})
"#;
const PID: u32 = 0;
const HOLD: u32 = 1;
const RELEASE: u32 = 2;

/// A client that uses the module. A write adds to `total`, which a read of key 9 returns.
const WITH_MODULE: &str = r#"
import asyncio, os, socket, sys
sys.dont_write_bytecode = True
sys.path.insert(0, sys.argv[1])
from firedrill_exec import Client, Failed, serve
class Example(Client):
    total, members = 0, ["n1"]
    async def start(self): self.resolve_nodes()
    async def call(self, call):
        print("a line for the log")
        match call["key"]:
            case 1: await asyncio.sleep(1000)
            case 2: raise Failed("refused")
            case 3: raise OSError("reset")
            case 4: return {"value": socket.getaddrinfo("n1", 1)[0][4][1]}
            case 5: socket.getaddrinfo("localhost", 1)
            case 9: return {"value": self.total}
        self.total += call.get("value", 0)
        return "done" if "value" in call else {"value": os.getpid()}
    async def leader(self): return "n1"
    async def replica(self, node, call): return {"value": int(node[1:])}
    async def standing(self, node): return {"n1": "full"}[node]
    async def cleanup(self): self.total = -1
asyncio.run(serve(Example))
"#;

fn has_python() -> bool {
    let check = ["-c", "import sys; assert sys.version_info >= (3, 15)"];
    let found = std::process::Command::new("python3").args(check).output();
    let found = found.is_ok_and(|output| output.status.success());
    if !found {
        println!("skipped: Python 3.15 is not installed");
    }
    found
}

fn book() -> AddressBook {
    ["n1", "n2"].into_iter().map(|node| (node.into(), "127.0.0.1:7".to_string())).collect()
}

fn driver(script: &str, argument: &str, timeout: Duration, book: AddressBook) -> Exec {
    let command = ["python3", "-c", script, argument].map(String::from).into();
    let run = "exec-test".into();
    Exec::new(Options { command, book, model: Model::Register, keys: 5, timeout, run })
}

async fn prepared(driver: Exec) -> Exec {
    driver.prepare(ReadyWait::default()).await.unwrap();
    driver
}

async fn scripted(timeout: Duration) -> Exec {
    prepared(driver(SCRIPTED, "2", timeout, book())).await
}

async fn with_module(timeout: Duration, book: AddressBook) -> Exec {
    let folder = repository().join("scenarios/exec").display().to_string();
    prepared(driver(WITH_MODULE, &folder, timeout, book)).await
}

async fn invoke(driver: &Exec, process: u32, call: Call) -> Outcome {
    driver.client(process).unwrap().invoke(&call).await
}

async fn read(driver: &Exec, key: u32) -> Outcome {
    invoke(driver, 0, Call::Read { key }).await
}

async fn write(driver: &Exec, key: u32) -> Outcome {
    invoke(driver, 0, Call::Write { key, value: 1 }).await
}

fn value(value: i64) -> Outcome {
    Outcome::Ok(Reply::Value(Some(value)))
}

/// Repeats a read until it returns a value that `accept` accepts.
async fn read_until(driver: &Exec, key: u32, accept: impl Fn(i64) -> bool) -> i64 {
    let started_at = std::time::Instant::now();
    loop {
        match read(driver, key).await {
            Outcome::Ok(Reply::Value(Some(value))) if accept(value) => return value,
            other => assert!(started_at.elapsed() < WAIT_TIMEOUT, "{other:?}"),
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

async fn pid(driver: &Exec) -> i64 {
    read_until(driver, PID, |_| true).await
}

fn signal(pid: i64, signal: Signal) {
    kill_process(Pid::from_raw(pid as i32).unwrap(), signal).unwrap();
}

fn is_alive(pid: i64) -> bool {
    let stat = std::fs::read_to_string(Path::new("/proc").join(pid.to_string()).join("stat"));
    stat.is_ok_and(|stat| !stat.contains(") Z "))
}

#[track_caller]
fn assert_unknown(outcome: &Outcome, reason: &str) {
    assert!(matches!(outcome, Outcome::Unknown(found) if found.contains(reason)), "{outcome:?}");
}

#[tokio::test]
async fn one_child_answers_many_calls_in_any_order() {
    if !has_python() {
        return;
    }
    let driver = scripted(LONG).await;
    let held = join_all((0..20).map(|process| invoke(&driver, process, Call::Read { key: HOLD })));
    let (held, released) = futures::join!(held, read(&driver, RELEASE));
    assert_eq!((held, released), ((0..20).map(value).collect::<Vec<_>>(), value(20)));
}

#[tokio::test]
async fn child_survives_unknown_outcomes_and_late_answers() {
    if !has_python() {
        return;
    }
    let driver = scripted(LONG).await;
    let child = pid(&driver).await;
    assert_unknown(&read(&driver, 3).await, "reset");
    assert_unknown(&read(&driver, 4).await, "does not match the request");
    let given_up = async {
        tokio::select! {
            biased;
            outcome = invoke(&driver, 7, Call::Read { key: HOLD }) => panic!("{outcome:?}"),
            _ = pid(&driver) => {}
        }
    };
    given_up.await;
    assert_eq!(read(&driver, RELEASE).await, value(1), "not the late answer, which is 7");
    assert_eq!(pid(&driver).await, child);
    drop(driver);
    while is_alive(child) {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test]
async fn unknown_version_is_reported_before_the_load() {
    if !has_python() {
        return;
    }
    let error = driver(SCRIPTED, "3", LONG, book())
        .prepare(ReadyWait::default())
        .await
        .unwrap_err()
        .to_string();
    assert!(error.ends_with("chose version 3 of the protocol; expected 1 or 2"), "{error}");
}

#[tokio::test]
async fn module_answers_each_kind_of_request() {
    if !has_python() {
        return;
    }
    let book = book();
    let driver = with_module(LONG, book.clone()).await;
    assert_eq!(write(&driver, 0).await, Outcome::Ok(Reply::Done));
    assert_eq!(write(&driver, 2).await, Outcome::Fail("Failed: refused".into()));
    assert_unknown(&write(&driver, 3).await, "OSError: reset");
    assert_eq!(read(&driver, 3).await, Outcome::Fail("OSError: reset".into()));

    let [n1, n2] = ["n1", "n2"].map(NodeId::new);
    assert_eq!(driver.leader().await, Some(n1.clone()));
    assert_eq!(driver.read_replica(&n2, &Call::Read { key: 0 }).await, Some(value(2)));
    let members: Vec<_> = driver.members().await.unwrap().into_values().collect();
    assert_eq!(members, [Membership::Replica, Membership::Outsider]);
    let unknown = MemberStatus::Unknown("KeyError('n2')".into());
    let statuses = vec![(n1.clone(), MemberStatus::Full), (n2, unknown)];
    assert_eq!(driver.member_statuses().await, Some(statuses));
    driver.remove_data().await.unwrap();
    assert_eq!(read(&driver, 9).await, value(-1));

    assert_eq!(read(&driver, 4).await, value(7));
    book.write(&n1, Endpoints::from([("client".to_string(), "[::1]:8".to_string())]));
    assert_eq!(read(&driver, 4).await, value(8), "the node has moved");
    assert_unknown(&write(&driver, 5).await, "localhost is not a node");
}

#[tokio::test]
async fn module_does_not_start_a_call_after_its_deadline() {
    if !has_python() {
        return;
    }
    let driver = with_module(SHORT, book()).await;
    let child = pid(&driver).await;
    assert!(!write(&driver, 1).await.is_ok());
    signal(child, Signal::STOP);
    assert_unknown(&write(&driver, 0).await, "no answer within 600ms");
    signal(child, Signal::CONT);
    assert_eq!(read_until(&driver, 9, |_| true).await, 0);
}

/// A drill of a system that is in the client's memory, so that only the client can cause an outage.
fn drill(home: &Home, behaviour: &str) {
    let folder = repository().join("scenarios/exec").display().to_string();
    home.write(
        "client.py",
        &format!(
            "import asyncio, sys, time
sys.dont_write_bytecode = True
sys.path.insert(0, {folder:?})
from firedrill_exec import Client, serve
class Example(Client):
    calls = 0
    async def call(self, call):
        self.calls += 1
        if self.calls == 50:
            open('busy', 'w').close()
            {behaviour}
        return {{'values': []}} if call['f'] == 'elements' else 'done'
asyncio.run(serve(Example))
"
        ),
    );
    home.write(
        "s.yaml",
        "name: slow-client
target: {local: {zones: {dc1: 1}}}
workload: {client: {exec: {command: [python3, client.py]}}, model: set, rate: 50/s, timeout: 500ms}
duration: 4s
checks: [{availability: {at_least: 99%}}]
",
    );
}

#[test]
fn hung_child_does_not_survive_a_killed_runner() {
    if !has_python() {
        return;
    }
    let home = Home::new();
    drill(&home, "time.sleep(1000)");
    let mut runner = home.start("run s.yaml");
    firedrill_testkit::eventually("it hangs", || firedrill_testkit::exists(&home.path("busy")));
    home.process("client.py");
    runner.signal(Signal::KILL);
    runner.end();
    home.assert_nothing_left();
}

mod long {
    use super::*;

    #[tokio::test]
    async fn failing_child_loses_its_calls_and_is_replaced() {
        if !has_python() {
            return;
        }
        let driver = scripted(LONG).await;
        for (key, reason) in [
            (5, "exited with code 3"),
            (6, "invalid response"),
            (7, "request 1000000000, which was not sent"),
            (8, "already answered"),
        ] {
            let child = pid(&driver).await;
            let (held, _) = futures::join!(read(&driver, HOLD), read(&driver, key));
            assert_unknown(&held, reason);
            assert_ne!(pid(&driver).await, child);
            assert_eq!(driver.take_client_delay(), Some(LONG), "it is not the system's outage");
            assert_ne!(driver.take_client_delay(), Some(LONG));
        }
    }

    #[tokio::test]
    async fn child_that_stops_reading_gets_no_more_calls_and_is_replaced() {
        if !has_python() {
            return;
        }
        let driver = scripted(SHORT).await;
        let child = pid(&driver).await;
        signal(child, Signal::STOP);
        // More than a pipe holds, also with pages of 64 KiB.
        let outcomes = join_all((0..15_000).map(|_| write(&driver, HOLD))).await;
        assert!(matches!(outcomes.first(), Some(Outcome::Unknown(_))), "{:?}", outcomes.first());
        assert!(matches!(outcomes.last(), Some(Outcome::Fail(_))), "{:?}", outcomes.last());
        assert!(driver.take_client_delay() >= Some(SHORT));
        read_until(&driver, PID, |pid| pid != child).await;
        assert_eq!(read_until(&driver, RELEASE, |_| true).await, 0, "it got no old call");
    }

    #[test]
    fn slow_child_is_not_an_outage_of_the_system() {
        if !has_python() {
            return;
        }
        let home = Home::new();
        drill(&home, "time.sleep(2)");
        home.run("run s.yaml").expect(3, &["the client program was too slow"]);
        home.run(&format!("check {}", home.run_folder().display())).expect(3, &["client program"]);
        home.assert_nothing_left();
    }
}
