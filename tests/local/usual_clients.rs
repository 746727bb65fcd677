//! The HTTP load is neither luckier nor more fragile than Go's client.

use std::net::TcpStream;
use std::process::Command;

use crate::recovery::home;
use firedrill_testkit::{Home, eventually, ports, repository};

/// A home whose `s.yaml` sends the load of this `client` to `fixtures/habits.cjs`.
pub fn home_with(client: &str, rest: &str) -> Option<Home> {
    let home = home("node")?;
    let protocol = if client.contains("http2") { "h2" } else { "" };
    std::fs::copy(repository().join("tests/fixtures/habits.cjs"), home.path("s.cjs")).unwrap();
    let scenario = format!(
        "name: habits
target:
  local:
    groups:
      web: {{command: [node, s.cjs, '{{listen.client.host}}', '{{listen.client.port}}', {protocol}]}}
      db: {{count: 2, ports: [], command: [sh, -c, 'echo $$ >>{{name}}.pid; exec sleep 600']}}
workload: {{model: requests, rate: 20/s, workers: 10, timeout: 5s, client: {{http: {{{client}}}}}}}
steady_state: {{window: 1s, success: 1%, rate: 1%}}
recover: 3s
{rest}"
    );
    home.write("s.yaml", &scenario);
    Some(home)
}

const ALL_SUCCEED: &str = "checks: [{availability: {at_least: 99%}}]\n";

/// A method, a path, and whether all requests of Go's client succeed.
const ROWS: [(&str, &str, bool); 4] = [
    ("post", "/headers", true),
    ("get", "/idle", true),
    ("post", "/idle", false),
    ("get", "/order", true),
];

#[test]
fn load_succeeds_where_a_usual_client_does() {
    for (method, path, succeeds) in ROWS {
        let Some(home) = home_with(&format!("requests: [{{{method}: {path}}}]"), ALL_SUCCEED)
        else {
            return;
        };
        let output = home.run("run s.yaml").expect((!succeeds).into(), &[]);
        assert_eq!(output.out.contains("sent again"), (method, path) == ("get", "/idle"));
    }
}

#[test]
fn refused_stream_is_sent_again() {
    let Some(home) = home_with("http2: true, requests: [{post: /refused}]", ALL_SUCCEED) else {
        return;
    };
    home.run("run s.yaml").expect(0, &["sent again"]);
}

#[test]
fn redirect_to_the_name_in_the_host_header_stays_at_the_server() {
    let client = "requests: [{get: /named, headers: {Host: shop.invalid}}]";
    let Some(home) = home_with(client, ALL_SUCCEED) else { return };
    home.run("run s.yaml").expect(0, &[]);
}

#[test]
fn page_of_apology_is_no_success() {
    let fault = "{command: {inject: [touch, down], prove: [test, -e, down], heal: [rm, -f, down]}}";
    let rest = format!("{ALL_SUCCEED}faults: [{{at: 2s, for: 2s, inject: {fault}}}]");
    let Some(home) = home_with("requests: [{get: /order}]", &rest) else { return };
    home.run("run s.yaml").expect(1, &["/sorry.html"]);
}

mod long {
    use super::*;

    #[test]
    fn rows_are_those_of_go() {
        let Some(home) = home("go") else { return };
        let fixtures = repository().join("tests/fixtures");
        let address = ports::address();
        let mut server = Command::new("node");
        server.arg(fixtures.join("habits.cjs")).args(address.to_string().split(':'));
        let mut server = server.current_dir(home.path("")).spawn().unwrap();
        eventually("it listens", || {
            TcpStream::connect(address).map(drop).map_err(|e| e.to_string())
        });
        let seen = ROWS.map(|(method, path, _)| {
            let mut go = Command::new("go");
            go.arg("run").arg(fixtures.join("usual_client.go"));
            go.args([method.to_uppercase(), format!("http://{address}{path}")]);
            (method, path, go.status().unwrap().success())
        });
        server.kill().and_then(|()| server.wait()).unwrap();
        assert_eq!(seen, ROWS);
    }
}
