//! Tests that a drill of local processes measures their traffic, and gives no pass if the system avoids its faults.

use std::net::TcpStream;
use std::process::Command;

use firedrill_testkit::{Home, eventually};

const SERVER: &str = include_str!("../fixtures/tiers.py");
/// An `exec` client that sends each call to a server of its own.
const CLIENT_OF_OWN_SERVER: &str = r#"
import collections, json, socket, sys
listener = socket.create_server(("127.0.0.1", 0))
caller = socket.create_connection(listener.getsockname())
server = listener.accept()[0]
totals = collections.Counter()
sys.stdin.readline()
for request in map(json.loads, sys.stdin):
    answer = {"ok": "done"} if "prepare" in request else {"fail": "unsupported"}
    call = request.get("call")
    if call:
        caller.send(b"x")
        server.recv(1)
        totals[call["key"]] += call.get("delta", 0)
        answer = {"ok": {"value": totals[call["key"]]} if call["f"] == "total" else "done"}
    print(json.dumps({"id": request["id"], **answer}), flush=True)
"#;

/// Writes a drill of an API that finds its database at `upstream`, next to a node that nothing uses.
fn home(upstream: &str, client: &str, faults: &str) -> Home {
    let home = Home::new();
    home.write("tiers.py", SERVER);
    let scenario = format!(
        "name: tiers
target:
  local:
    groups:
      api: {{command: [python3, tiers.py, '{{listen.client}}', '{upstream}']}}
      db: {{ports: [sql], command: [python3, tiers.py, '{{listen.sql}}']}}
      spare: {{ports: [sql], command: [python3, tiers.py, '{{listen.sql}}', none]}}
workload: {{client: {client}, rate: 10/s, timeout: 2s}}
steady_state: {{window: 900ms, success: 20%, rate: 10%}}
recover: 2s
faults: [{faults}]
checks: [{{availability: {{at_least: 1%}}}}]
"
    );
    home.write("s.yaml", &scenario);
    home
}

const REQUESTS: &str = "http, model: requests";
const PARTITION: &str = "{at: 3s, for: 3s, inject: {partition: {halves: [api, db]}}}";

#[test]
fn worker_that_fetches_its_jobs_is_reached() {
    let home = Home::new();
    std::fs::copy(
        firedrill_testkit::repository().join("tests/fixtures/outbox.py"),
        home.path("s.py"),
    )
    .unwrap();
    let scenario = "name: worker
target:
  local:
    groups:
      api: {command: [python3, s.py, store, '{listen.client}'], env: {DATA: '{data}'}}
      worker: {ports: [], command: [python3, s.py, worker, '{nodes.api.client}']}
workload:
  reaches: [worker]
  model: set
  rate: 20/s
  keys: 1
  client: {http: {operations: {insert: {post: /, body: '{value}'}, elements: {get: /, values: '$[*]'}}}}
faults: [{at: 5s, for: 1s, inject: {kill: {nodes: worker}}}]
recover: 1s
checks: [lost-writes]
";
    home.write("s.yaml", scenario);
    home.run("run s.yaml").expect(0, &[]);
}

#[test]
fn partition_matches_the_calls_and_an_unused_node_is_not_tested() {
    let faults = format!("{PARTITION}, {{at: 8s, for: 1s, inject: {{kill: {{nodes: spare}}}}}}");
    let home = home("{nodes.db.sql}", REQUESTS, &faults);
    let output = home.run("run s.yaml --json j.json");
    output.expect(0, &["spare got little or none of the load before the fault (unused-node)"]);
    let report: serde_json::Value = serde_json::from_str(&home.read("j.json")).unwrap();
    let cases = report["runs"][0]["cases"].as_array().unwrap();
    let traffic = cases.iter().find(|case| case["name"] == "traffic").unwrap();
    assert!(traffic["figures"]["fault1_matched_connections"].as_f64() > Some(0.0), "{traffic}");
}

#[test]
fn connection_past_the_proxy_makes_a_partition_inconclusive() {
    let home = home("found", REQUESTS, PARTITION);
    home.run("run s.yaml").expect(3, &["api reached db directly at its port"]);
}

#[test]
fn url_of_another_system_ends_the_drill_before_any_write() {
    let port = firedrill_testkit::ports::one();
    let address = format!("127.0.0.1:{port}");
    let client = format!(
        "{{http: {{url: 'http://{address}', operations: {{insert: {{post: '/rooms/{{key}}', body: '{{value}}'}}, \
         elements: {{get: '/rooms/{{key}}', values: '$[*]'}}}}}}}}, model: set"
    );
    let home = home("{nodes.db.sql}", &client, PARTITION);
    let mut command = Command::new("python3");
    command.args(["tiers.py", &address]).env("LOG", "other.log").current_dir(home.path(""));
    let mut other = command.spawn().unwrap();
    eventually("its port", || TcpStream::connect(&address).map(drop).map_err(|e| e.to_string()));
    let output = home.run("run s.yaml");
    other.kill().unwrap();
    other.wait().unwrap();
    output.expect(3, &[&format!("leads to {address}, which belongs to process ")]);
    assert!(home.read("other.log").lines().all(|request| request == "GET /rooms/0"));
}

mod long {
    use super::*;

    /// Each fault makes the calls of the API time out or fail, unless they avoid it.
    #[test]
    fn caller_feels_each_fault_or_the_drill_does_not_pass() {
        for fault in [
            "partition: {halves: [api, db]}",
            "latency: {between: [api, db], latency: 1s}",
            "latency: {nodes: db, latency: 1s}",
            "reset: {nodes: db}",
        ] {
            for (upstream, code, text) in
                [("{nodes.db.sql}", 1, "FAIL  availability"), ("found", 3, "directly at its port")]
            {
                let home =
                    home(upstream, REQUESTS, &format!("{{at: 3s, for: 4s, inject: {{{fault}}}}}"));
                home.run("run s.yaml --set checks.0.availability.at_least=80%")
                    .expect(code, &[text]);
            }
        }
    }

    #[test]
    fn unix_socket_between_the_sides_makes_a_partition_inconclusive() {
        let home = home("{nodes.db.sql}", REQUESTS, PARTITION);
        let connect = "import socket, sys, time
link = socket.socket(socket.AF_UNIX)
if len(sys.argv) == 2:
    link.bind('db.socket')
    link.listen()
    link = link.accept()
elif sys.argv[2] != 'none':
    while link.connect_ex('db.socket'):
        time.sleep(0.05)
";
        home.write("tiers.py", &format!("{connect}{SERVER}"));
        home.run("run s.yaml").expect(3, &["api reached db directly at a Unix socket"]);
    }

    #[test]
    fn exec_client_of_another_system_ends_the_drill_before_the_load() {
        let client = "{exec: {command: [python3, client.py]}}, model: counter, workers: 1";
        let home =
            home("{nodes.db.sql}", client, "{at: 3s, for: 2s, inject: {kill: {nodes: api}}}");
        home.write("client.py", CLIENT_OF_OWN_SERVER);
        home.run("run s.yaml").expect(3, &["got answers, and no node got a request"]);
        // Without an answer to that read, the record decides.
        let refusal = "if call and (totals or call['f'] == 'add'):";
        home.write("client.py", &CLIENT_OF_OWN_SERVER.replace("if call:", refusal));
        home.run("run s.yaml").expect(3, &["the load caused no traffic at any node"]);
    }
}
