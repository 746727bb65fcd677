//! Faults of dependencies in containers.

use crate::recovery::{command, home};
use firedrill_testkit::containers::{Nodes, Outsider, docker, engine};
use firedrill_testkit::{Home, RunOutput, eventually};

const SHIPPED: &str = "scenarios/chat-api/dependencies.yaml";

fn run(home: &Home, defect: &str, settings: &[&str]) -> RunOutput {
    let mut command = command(home, SHIPPED, settings);
    command
        .args(["--set", "steady_state={success: 50%, rate: 30%}", "--json", "j.json"])
        .env("DEFECT", defect);
    home.run_command(command)
}

/// Sends a request from the network of a container, with a program of this machine. Returns its status and its time.
fn request(container: &str, url: &str) -> (String, f64) {
    let pid = docker(&format!("inspect --format {{{{.State.Pid}}}} {container}"));
    let mut curl = std::process::Command::new("nsenter");
    curl.args([
        "--target",
        pid.trim(),
        "--net",
        "curl",
        "--noproxy",
        "*",
        "-s",
        "-m",
        "20",
        "-w",
        "%{http_code} %{time_total}",
        url,
    ]);
    let output = String::from_utf8(curl.output().unwrap().stdout).unwrap();
    let (status, time) = output.split_once(' ').unwrap();
    (status.into(), time.parse().unwrap())
}

#[test]
fn calls_inside_https_get_faults_and_are_judged() {
    let Some(home) = home() else { return };
    let mut command = command(&home, "scenarios/https/push-provider.yaml", &[]);
    command.args(["--set", "steady_state={success: 50%, rate: 30%}"]).env("DEFECT", "no-wait");
    home.run_command(command).expect(1, &["retried-too-early"]);
    crate::recovery::assert_no_volume(&home);
}

#[test]
fn connections_that_a_link_fault_refuses_are_counted() {
    let Some(home) = home() else { return };
    let ping =
        "while sleep $PAUSE; do redis-cli -h db -r 1000 -i 0.05 ping; done".replace('$', "$$");
    home.write(
        "compose.yaml",
        &format!(
            "services:
  db: {{image: firedrill/redis, entrypoint: [redis-server, --protected-mode, 'no', --save, '']}}
  worker: {{image: firedrill/redis, init: true, entrypoint: [sh, -c, '{ping}'], environment: [PAUSE]}}"
        ),
    );
    home.write(
        "s.yaml",
        "name: pool
target: {docker: {compose: compose.yaml, ports: {client: {db: 6379}}}}
dependencies: {db: {group: db, port: 6379}}
workload: {client: redis, group: db, model: register, rate: 20/s}
steady_state: {success: 50%, rate: 30%}
faults: [{at: 3s, for: 5s, inject: {reset: {nodes: db}}}]
recover: 1s
checks: [{calls: {to: db, at_most: 2/s}}]",
    );
    for (pause, code, text) in [("1", 0, "connections in the 5s"), ("0.01", 1, "too-many-calls")] {
        let mut command = command(&home, "s.yaml", &[]);
        command.env("PAUSE", pause);
        home.run_command(command).expect(code, &[text]);
    }
}

#[test]
fn calls_of_an_outbox_are_seen_from_the_start_of_its_container() {
    for (role, code, text) in [("sender", 0, "ok    calls"), ("forgetful", 1, "lost-call")] {
        let Some(home) = home() else { return };
        let program = firedrill_testkit::repository().join("tests/fixtures/outbox.py");
        let service =
            format!("image: firedrill/patroni, volumes: ['{}:/s.py:ro']", program.display());
        let compose = format!(
            "services:
  hooks: {{{service}, entrypoint: [python3, /s.py, store, ':8000']}}
  api: {{{service}, entrypoint: [python3, /s.py, {role}, ':8000', 'hooks:8000']}}
"
        );
        home.write("compose.yaml", &compose);
        let scenario = "name: outbox
target: {docker: {compose: compose.yaml, ports: {client: {api: 8000}}}}
dependencies: {hooks: {group: hooks, port: 8000}}
workload:
  model: set
  rate: 20/s
  keys: 1
  client: {http: {operations: {insert: {post: /, body: '{value}'}, elements: {get: /, values: '$[*]'}}}}
faults:
  - {at: 4s, for: 1s, inject: {kill: {nodes: api}}}
  - {at: 11s, for: 1s, inject: {kill: {nodes: api}}}
recover: 4s
checks: [{calls: {to: hooks, guarantee: at-least-once}}]
";
        home.write("s.yaml", scenario);
        home.run("run s.yaml").expect(code, &[text]);
    }
}

#[test]
fn injected_fault_of_an_outside_host_ends_with_its_agent() {
    if !engine() {
        return;
    }
    let nodes = Nodes::running("");
    let outsider = Outsider::next_to(&nodes);
    let host = docker(&format!(
        "inspect --format {{{{range.NetworkSettings.Networks}}}}{{{{.IPAddress}}}}{{{{end}}}} {}",
        outsider.0
    ));
    let host = host.trim();
    let project = nodes.project.as_ref().unwrap();
    let call = |node| request(&nodes.container(node), &format!("http://{host}:443/"));
    let inject = |fault: String| {
        // Only the latest run is examined.
        let _ = std::fs::remove_dir_all(nodes.home.path("reports"));
        let mut command = nodes.home.command(&format!("inject --project {project}"));
        command.arg(fault);
        let mut drill = nodes.home.start_command(command);
        drill.wait_for("Enter or Ctrl-C heals");
        drill
    };
    let drill = inject(format!("latency: {{nodes: n1, outside: [{host}], latency: 400ms}}"));
    assert!(call("n1").1 >= 0.4);
    drill.interrupt().expect(0, &["fault 1: healed"]);
    let call = |node| request(&nodes.container(node), &format!("http://{host}:80/")).0;
    let drill = inject(format!("dependency: {{to: '{host}:80', from: n1, status: 503}}"));
    assert_eq!([call("n1"), call("n2")], ["503", "000"]);
    drill.interrupt().expect(0, &["fault 1: healed"]);
    let mut drill = inject(format!("dependency: {{to: '{host}:80', from: n1, status: 503}}"));
    drill.signal(rustix::process::Signal::KILL);
    eventually("calls take their normal way", || {
        Some(()).filter(|()| call("n1") == "000").ok_or(String::new())
    });
    nodes.assert_no_run_containers();
}

mod long {
    use super::*;

    #[test]
    fn chat_survives_its_dependencies() {
        let Some(home) = home() else { return };
        let expected = [
            "the outside host sms.example.com:443",
            "ok    calls to users",
            "had one accepted call",
        ];
        run(&home, "", &["checks.0.latency.p99=5s"]).expect(0, &expected);
    }
}
