//! Tests local processes: a drill stops everything that its nodes started, even daemons, and `heal` does not touch
//! anything else.

use std::fs;
use std::os::unix::fs::chown;
use std::path::PathBuf;

use firedrill_testkit::mock::{MockServer, Response};
use firedrill_testkit::{Home, RunOutput, eventually};
use rustix::process::{Pid, Signal, kill_process, test_kill_process};

/// A server that becomes a daemon: it starts a new session, gets another parent, and overwrites its environment.
const DAEMON: &str = r#"
name: daemon
target:
  local:
    zones: {dc1: 1}
    command: [sh, -c, 'a={listen.client}; redis-server --bind ${{a%:*}} --port ${{a#*:}} --dir {data} --save "" --daemonize yes; exec sleep 1000']
    ports: [client]
workload: {client: redis, model: register, workers: 3, rate: 50/s, keys: 5, timeout: 500ms}
steady_state: {window: 500ms, success: 20%, rate: 10%}
faults:
  - {at: 500ms, for: 1s, inject: {stop: {nodes: one}}}
checks: [{availability: {at_least: 1%}}, {lost-writes: null}]
duration: 3s
"#;

/// Runs `heal` without access to the machine's Docker engine, which may have runs of other tests.
fn heal(home: &Home, arguments: &str) -> RunOutput {
    home.run(&format!("heal --machine {arguments}"))
}

/// The processes whose working directory is in this home. Does not rely on the marks that firedrill sets.
fn servers(home: &Home) -> Vec<Pid> {
    let tmp = fs::canonicalize(home.path("tmp")).unwrap();
    let works_there = |pid: &Pid| {
        let folder = fs::read_link(format!("/proc/{}/cwd", pid.as_raw_nonzero()));
        folder.is_ok_and(|folder| folder.starts_with(&tmp))
    };
    let entries = fs::read_dir("/proc").unwrap().flatten();
    let pids = entries.filter_map(|e| Pid::from_raw(e.file_name().to_str()?.parse().ok()?));
    pids.filter(works_there).collect()
}

#[test]
fn daemonized_server_is_stopped_by_faults_and_by_the_end_of_the_drill() {
    let home = Home::new();
    // A process that `setup` starts in the background belongs to the user.
    let setup = "setup: [{run: [sh, -c, 'setsid sleep 600 >/dev/null 2>&1 & echo $! >own']}]\n";
    home.write("s.yaml", &format!("{DAEMON}{setup}"));
    let output = home.run("run s.yaml -v");
    let user_process = Pid::from_raw(home.read("own").trim().parse().unwrap()).unwrap();
    let is_alive = test_kill_process(user_process).is_ok();
    let _ = kill_process(user_process, Signal::KILL);
    output.expect(0, &["none of its processes is left", "connection refused", "PASS  daemon"]);
    assert_eq!(servers(&home), []);
    assert!(is_alive, "a daemon of set-up stays");
}

#[test]
fn heal_stops_a_daemonized_server_after_a_kill() {
    let home = Home::new();
    home.write("s.yaml", DAEMON);
    let mut drill = home.start("run s.yaml");
    drill.wait_for("load begins");
    assert!(!servers(&home).is_empty());
    kill_process(home.process(" watchdog "), Signal::KILL).unwrap();
    drill.signal(Signal::KILL);
    drill.end();
    assert!(!servers(&home).is_empty(), "nothing is left that could end it");
    heal(&home, "").expect(0, &["killed ", "healed"]);
    eventually("the server ends", || match &servers(&home)[..] {
        [] => Ok(()),
        left => Err(format!("{left:?}")),
    });
}

/// Starts a drill in the folder `work`, and kills the runner and its watchdog during `setup`.
fn killed_in_setup(home: &Home) -> PathBuf {
    let hooks =
        "setup: [{run: [sleep, '600'], timeout: 1h}]\nteardown: [{run: [rm, -r, ./data]}]\n";
    home.write("work/s.yaml", &format!("{}{hooks}", firedrill_testkit::SHORT));
    home.write("work/data/mine", "");
    home.write("data/precious", "");
    let mut command = home.command("run s.yaml --out ../reports");
    command.current_dir(home.path("work"));
    let mut drill = home.start_command(command);
    drill.wait_for("setup: sleep 600");
    kill_process(home.process(" watchdog "), Signal::KILL).unwrap();
    drill.signal(Signal::KILL);
    drill.end();
    home.run_folder()
}

#[test]
fn heal_runs_commands_only_in_their_original_folder() {
    let home = Home::new();
    killed_in_setup(&home);
    fs::rename(home.path("work"), home.path("away")).unwrap();
    let folder = home.path("work").display().to_string();
    heal(&home, "").expect(4, &["rm -r ./data", &folder, "no longer exists"]);
    assert!(home.path("data/precious").exists());
    fs::rename(home.path("away"), home.path("work")).unwrap();
    heal(&home, "").expect(0, &["ran rm -r ./data", "healed"]);
    assert!(home.path("data/precious").exists() && !home.path("work/data").exists());
}

#[test]
fn heal_refuses_runs_of_other_machines_and_users_by_default() {
    let home = Home::new();
    let run = killed_in_setup(&home);
    let journal = run.join("journal.jsonl");
    let user_process = fs::read_to_string(&journal).unwrap();
    let name = run.file_name().unwrap().to_str().unwrap();

    if rustix::process::geteuid().is_root() {
        chown(&journal, Some(12345), None).unwrap();
        let expected = ["belongs to another user", "rm -r ./data", "--allow-commands"];
        heal(&home, "").expect(4, &expected);
        chown(&journal, Some(0), None).unwrap();
    }

    let elsewhere = [r#""machine":""#, r#""boot":""#]
        .iter()
        .fold(user_process, |text, field| text.replacen(field, &format!("{field}other-"), 1));
    fs::write(&journal, elsewhere).unwrap();
    heal(&home, "")
        .expect(4, &["the run was started elsewhere (machine ", "may still run there", "--force"]);
    let force = format!("{name} --force");
    heal(&home, &force)
        .expect(4, &["it was created elsewhere", "rm -r ./data", "--allow-commands"]);
    assert!(home.path("work/data").exists());
    heal(&home, &format!("{force} --allow-commands")).expect(0, &["ran rm -r ./data", "healed"]);
    assert!(!home.path("work/data").exists());
}

#[test]
fn heal_reports_where_it_found_no_runs() {
    let home = Home::new();
    heal(&home, "--out nowhere").expect(2, &["the folder nowhere does not exist", "--out DIR"]);
    fs::create_dir(home.path("reports")).unwrap();
    heal(&home, "").expect(0, &["no runs in reports"]);
    let mut command = home.command("heal");
    command.env("DOCKER_HOST", "unix:///dev/null");
    home.run_command(command).expect(4, &["cannot look for dead drills in the Docker engine"]);
}

/// Starts a fake API server with one Kubernetes node that a run has cordoned, and writes a kubeconfig for it.
fn api_server(home: &Home) -> MockServer {
    let node = r#"{"metadata":{"name":"m1","annotations":{"firedrill.held":"{\"run\":\"gone\",\"closed\":true}"}},"spec":{"unschedulable":true}}"#;
    let version = r#"{"major":"1","minor":"34","gitVersion":"","gitCommit":"","gitTreeState":"","buildDate":"","goVersion":"","compiler":"","platform":""}"#;
    let list = |kind: &str, items: &str| {
        format!(r#"{{"apiVersion":"v1","kind":"{kind}","metadata":{{}},"items":[{items}]}}"#)
    };
    let server = MockServer::start(move |request| match &request.path {
        path if path.starts_with("/version") => Response::json(version),
        path if path.starts_with("/api/v1/nodes/m1") => Response::json(node),
        path if path.starts_with("/api/v1/nodes") => Response::json(list("NodeList", node)),
        _ => Response::json(list("List", "")),
    });
    let url = server.url();
    let kubeconfig = format!(
        "{{clusters: [{{name: c, cluster: {{server: '{url}'}}}}], users: [{{name: u, user: {{}}}}], \
         contexts: [{{name: x, context: {{cluster: c, user: u}}}}], current-context: x}}"
    );
    home.write("kubeconfig", &kubeconfig);
    server
}

#[test]
fn heal_does_not_uncordon_for_a_drill_that_may_still_run_elsewhere() {
    let home = Home::new();
    let server = api_server(&home);
    let is_patched = || server.requests().iter().any(|request| request.method == "PATCH");
    let target =
        "target: {kubernetes: {selector: app=db, kubeconfig: kubeconfig, ports: {client: 1}}}";
    let scenario = firedrill_testkit::SHORT
        .replace("target: {local: {zones: {dc1: 1, dc2: 1, dc3: 1}}}", target)
        .replace("client: store", "client: etcd");
    // The cleanup does not need the configuration, not even for a probe that the scenario names.
    home.write("s.yaml", &format!("{scenario}preflight: [{{probe: configured}}]\n"));
    std::os::unix::fs::symlink("gone", home.path("firedrill.yaml")).unwrap();
    let heal = |arguments: &str| heal(&home, &format!("{arguments} --cluster-of s.yaml"));
    heal("").expect(
        4,
        &[
            "gone: its changes to the cluster were not reverted",
            "firedrill heal gone --cluster-of s.yaml",
        ],
    );
    heal("another").expect(0, &["nothing to heal"]);
    assert!(!is_patched());
    heal("gone").expect(0, &["gone: gave Kubernetes node m1 back"]);
    assert!(is_patched());
    heal("--force").expect(0, &["gone: gave Kubernetes node m1 back"]);
}
