//! The system feels the fault, and nothing else of firedrill.

use std::process::Command;

use rustix::process::{Pid, Signal, kill_process};

use crate::recovery::{case, home, run};
use firedrill_testkit::{Home, eventually, exists, ports, repository};

const EVENTS: &str = r#"name: events
target:
  local:
    stop_timeout: 60s
    groups:
      web: {command: [python3, -m, http.server, -b, "{listen.client.host}", "{listen.client.port}"]}
      caller: {ports: [], command: [node, events/caller.cjs, "{peers.s}"]}
      s:
        count: 4
        ports: [tcp, http1, http2]
        peers: "{address.tcp}/{address.http1}/{address.http2}"
        command: [node, events/server.cjs, "{name}", "{listen.tcp}", "{listen.http1}", "{listen.http2}"]
dependencies: {tcp: {group: s}, http1: {group: s, port: http1}, http2: {group: s, port: http2}}
initialize: [{run: [test, -e, connected], retry: true}]
workload: {client: http, model: requests, rate: 10/s}
steady_state: {window: 1s}
faults:
  - {at: 2s, for: 5m, inject: {kill: {nodes: s1}}}
  - {at: 2s, for: 5m, inject: {restart: {nodes: s2}}}
  - {at: 2s, for: 5m, inject: {pause: {nodes: s3}}}
  - at: 2s
    for: 5m
    inject: {command: {inject: [sh, -c, "kill -HUP $(cat s4.pid)"], prove: ["true"], heal: ["true"]}}
checks:
  - availability: {at_least: 99%}
"#;

fn home_with_fixtures() -> Option<Home> {
    let home = home("node")?;
    std::os::unix::fs::symlink(repository().join("tests/fixtures/events"), home.path("events"))
        .unwrap();
    Some(home)
}

fn await_file(home: &Home, name: &str) -> String {
    eventually(name, || exists(&home.path(name)));
    home.read(name)
}

fn seen_without_firedrill(home: &Home) -> String {
    let node = |line: String| {
        Command::new("node").args(line.split(' ')).current_dir(home.path("")).spawn().unwrap()
    };
    let signal = |name, signal| {
        let pid = home.read(&format!("{name}.pid")).parse().ok().and_then(Pid::from_raw);
        kill_process(pid.unwrap(), signal).unwrap();
    };
    let addresses = [(); 4].map(|()| [(); 3].map(|()| ports::address().to_string()));
    let server = |(number, all): (u32, &[String; 3])| {
        node(format!("events/server.cjs s{number} {}", all.join(" ")))
    };
    let mut processes: Vec<_> = (1..).zip(&addresses).map(server).collect();
    processes
        .push(node(format!("events/caller.cjs {}", addresses.map(|all| all.join("/")).join(","))));
    await_file(home, "connected");
    for (name, event) in
        [("s1", Signal::KILL), ("s2", Signal::TERM), ("s3", Signal::STOP), ("s4", Signal::HUP)]
    {
        signal(name, event);
    }
    processes[0].wait().unwrap();
    let seen = await_file(home, "seen");
    signal("new", Signal::KILL);
    for mut process in processes {
        process.kill().and_then(|()| process.wait()).unwrap();
    }
    seen
}

#[test]
fn caller_sees_each_event_as_without_firedrill() {
    let Some(home) = home_with_fixtures() else { return };
    let expected = seen_without_firedrill(&home);
    println!("{expected}");
    for line in ["stop, new: ECONNREFUSED", "reload, new: new;bye", "pause, ping: silence"] {
        assert!(expected.contains(line), "{line}");
    }
    let calls =
        ["tcp", "http1", "http2"].map(|to| format!("  - calls: {{to: {to}, at_most: 3x}}\n"));
    for checks in [String::new(), calls.concat()] {
        let home = home_with_fixtures().unwrap();
        home.write("s.yaml", &format!("{EVENTS}{checks}"));
        let mut drill = home.start("run s.yaml");
        drill.wait_for("injected");
        assert_eq!(await_file(&home, "seen"), expected, "{checks}");
        drill.signal(Signal::KILL);
        home.assert_nothing_left();
    }
}

#[test]
fn faults_heal_without_free_files_and_nodes_keep_their_limit() {
    let Some(home) = home("redis-server") else { return };
    let scenario = r#"name: files
target:
  local:
    groups:
      db: {command: [redis-server, --bind, "{listen.client.host}", --port, "{listen.client.port}", --dir, "{data}"]}
      worker: {ports: [], command: [sh, -c, "ulimit -n >>limits; exec sleep 600"]}
workload: {client: redis, model: set, rate: 60/s, timeout: 2s}
steady_state: {window: 1s}
faults:
  - {at: 2s, for: 6s, inject: {pause: {nodes: db}}}
  - {at: 3s, for: 4s, inject: {kill: {nodes: worker}}}
checks: [lost-writes]
recover: 3s
"#;
    home.write("s.yaml", scenario);
    let run_with = |limits: &str, arguments: &str| {
        let drill = home.command(arguments);
        let mut limited = Command::new("prlimit");
        limited.arg(format!("--nofile={limits}")).arg(drill.get_program()).args(drill.get_args());
        limited.envs(drill.get_envs().filter_map(|(name, value)| Some((name, value?))));
        limited.current_dir(home.path(""));
        home.run_command(limited)
    };
    run_with("100:512", "run s.yaml --json j.json").expect(0, &["run out of open files"]);
    assert_eq!(case(&home, "lost-writes")["code"], "ok");
    assert_eq!(home.read("limits"), "100\n100\n");
    let output = run_with("256", "run s.yaml --set steady_state.wait=1s --set workload.rate=90/s");
    assert!(!output.out.contains("was not healthy"), "{}", output.out);
    output.expect(3, &["ran out of its 256 open files"]);
}

#[test]
fn pause_is_healed_although_the_backlog_is_full() {
    let Some(home) = home("python3") else { return };
    let scenario = r#"name: backlog
target:
  local:
    groups:
      web: {command: [python3, -m, http.server, -b, "{listen.client.host}", "{listen.client.port}"]}
      full:
        ports: [tcp]
        command:
          - python3
          - -c
          - import signal, socket; s = socket.create_server(("{listen.tcp.host}", {listen.tcp.port}), backlog=0); signal.pause()
workload: {client: http, model: requests, rate: 10/s}
steady_state: {window: 1s}
faults: [{at: 2s, for: 1s, inject: {pause: {nodes: full}}}]
accept: [unused-node]
checks: [availability: {at_least: 50%}]
recover: 1s
"#;
    home.write("s.yaml", scenario);
    run(&home, "s.yaml", &[]).expect(0, &[]);
    assert!(home.read("j.json").contains("port `tcp` listens, and its backlog is full"));
}

#[test]
fn writes_of_a_pool_lose_their_answers_and_no_connection_is_reset_before() {
    let Some(home) = home("redis-sentinel") else { return };
    assert!(
        Command::new(repository().join(".ci/python")).arg("install").status().unwrap().success()
    );
    let python = repository().join("target/python/bin/python3");
    let python = format!("target.local.groups.api.command.0={}", python.display());
    let scenario = "scenarios/applications/flask/answers-lost.yaml";
    run(&home, scenario, &[&python, "target.local.env.RETRIES=3"]).expect(1, &[]);
    assert_eq!(case(&home, "set")["code"], "duplicate");
    let record = std::fs::read_to_string(home.runs().pop().unwrap().join("run.jsonl")).unwrap();
    assert!(!record.contains(r#"{"reset":{"to""#), "{record}");
}
