//! Drills data models over HTTP against small servers: correct ones, faulty ones, and with wrong mappings.
#![cfg(feature = "http")]

mod application;
mod existing_data;
mod planted;
mod protocol;
mod sessions;

use firedrill_testkit::mock::MockServer;
use firedrill_testkit::{Home, RunOutput};

/// A short drill without faults. `options` are those of the client, except for the URL.
fn scenario(server: &str, model: &str, options: &str, checks: &str) -> String {
    let node = "[python3, -m, http.server, -b, '{listen.client.host}', '{listen.client.port}']";
    // The mock has no queue.
    let checks = checks.replace("lost-writes", "lost-writes: {wait: 1s}");
    format!(
        "name: api\ntarget: {{local: {{nodes: {{a: dc1}}, command: {node}}}}}\nduration: 2s\n\
         checks: {checks}\nworkload:\n  model: {model}\n  rate: 100/s\n  keys: 2\n  workers: 8\n  \
         timeout: 20s\n  client:\n    http: {{url: '{server}', connections: keep, {options}}}\n"
    )
}

fn drill(server: &MockServer, model: &str, options: &str, checks: &str) -> (Home, RunOutput) {
    let home = Home::new();
    home.write("s.yaml", &scenario(&server.url(), model, options, checks));
    let output = home.run("run s.yaml --json report.json");
    (home, output)
}

/// The codes of the scenario's checks in `report.json`, which are its last cases.
fn codes(home: &Home, count: usize) -> Vec<String> {
    let report: serde_json::Value = serde_json::from_str(&home.read("report.json")).unwrap();
    let cases = report["runs"][0]["cases"].as_array().unwrap_or_else(|| panic!("{report}"));
    let code = |case: &serde_json::Value| case["code"].as_str().unwrap_or("ok").to_string();
    let own: Vec<_> = cases.iter().filter(|case| case["default"] != true).map(code).collect();
    own[own.len() - count..].to_vec()
}
