//! `firedrill serve` and `firedrill inject`, with the target of a scenario.

use std::process::{Command, Stdio};

use rustix::process::{Signal, kill_process};
use serde_json::Value;

use super::is_paused;
use firedrill_testkit::api::Api;
use firedrill_testkit::{Home, eventually, exists, repository, terminal};

fn home() -> Home {
    let home = Home::new();
    home.write("s.yaml", "name: bare\ntarget: {local: {zones: {dc1: 1, dc2: 1, dc3: 1}}}\nrecover: 0s\nmax_hold: 5m\n");
    home
}

#[test]
fn api_is_as_documented() {
    let home = home();
    let mut server = home.start("serve --scenario s.yaml");
    let api = Api::of(&mut server, "control");
    let events = std::thread::spawn({
        let api = api.clone();
        move || api.send("GET /events", &api.headers(), "").1
    });
    let document = api.call("GET /openapi.json", "", 200);
    let call = |request: &str, body: &str, status: u16| {
        let (method, path) = request.split_once(' ').unwrap();
        let path = if path.starts_with("/faults/") { "/faults/{name}" } else { path };
        assert!(
            document["paths"][path][method.to_lowercase()]["responses"][status.to_string()]
                .is_object()
        );
        api.call(request, body, status)
    };
    let assert_fields = |value: &Value, schema: &str| {
        let known = document["components"]["schemas"][schema]["properties"].as_object().unwrap();
        assert!(value.as_object().unwrap().keys().eq(known.keys()), "{value}");
    };
    assert_fields(&call("GET /nodes", "", 200)[0], "Node");
    assert_fields(&call("PUT /faults/a", "pause: {nodes: n1}", 200), "Fault");
    assert!(is_paused(&home, "n1"));
    for (request, body, status, text) in [
        ("PUT /faults/a", "pause: {nodes: n2}", 409, "a is active"),
        ("PUT /faults/b", "paus: {nodes: n2}", 400, "did you mean `pause`"),
        ("PUT /faults/b", "pause: {nodes: n9}", 422, "n9"),
        (
            "PUT /faults/b",
            r#"{"inject": {"pause": {"nodes": "n2"}}, "for": "6m"}"#,
            400,
            "at most 5m",
        ),
        (
            "PUT /faults/b",
            "command: {inject: [touch, x], heal: [rm, x], prove: [ls, x]}",
            403,
            "no commands",
        ),
        ("PUT /faults/b", "", 404, "on demand: none"),
        ("DELETE /faults/b", "", 404, "no fault"),
        ("POST /actions", r#"{"action": "heal", "fault": 7}"#, 409, "fault 7 is not active"),
        ("POST /actions", r#"{"action": "note", "text": " "}"#, 400, "1 to 1000"),
    ] {
        let answer = call(request, body, status);
        assert!(answer["error"].as_str().unwrap().contains(text), "{answer}");
    }
    for _ in 0..2 {
        assert_eq!(call("DELETE /faults/a", "", 200)["state"], "healed");
        assert!(!is_paused(&home, "n1"));
    }
    assert_eq!(call("PUT /faults/a", "kill: {nodes: n1}", 200)["number"], 2);
    server.interrupt().expect(0, &["fault 2: healed", "restored; report:"]);
    let events = events.join().unwrap();
    assert_eq!(
        ["injected", "healed", "ended"]
            .map(|kind| events.matches(&format!("\"type\":\"{kind}\"")).count()),
        [2, 2, 1]
    );
    home.assert_nothing_left();
}

#[test]
fn exit_code_is_that_of_the_command() {
    let home = home();
    home.write("exit.sh", "exit 7");
    home.run("serve --scenario s.yaml -- sh exit.sh").expect(7, &[]);
    home.run("serve --scenario s.yaml -- no-such-program")
        .expect(2, &["cannot run no-such-program"]);
    home.write("wait.sh", "env >env; touch started; exec sleep 1234");
    let start = || {
        let server = home.start("serve -vv --scenario s.yaml -- sh wait.sh");
        let api = Api::of_command(&home);
        api.call("PUT /faults/a", "pause: {nodes: n1}", 200);
        eventually("the command runs", || exists(&home.path("started")));
        std::fs::remove_file(home.path("started")).unwrap();
        (server, api.token)
    };
    let (server, token) = start();
    kill_process(home.process("sleep 1234"), Signal::KILL).unwrap();
    let output = server.end().expect(137, &["restored", "watch    http://"]);
    assert!(!output.out.contains(&token) && !output.err.contains(&token));
    let search = Command::new("grep").args(["-rq", &token]).arg(home.path("reports")).status();
    assert_eq!(search.unwrap().code(), Some(1), "a run's folder has the token");
    home.assert_nothing_left();
    start().0.signal(Signal::KILL);
    home.assert_nothing_left();
    home.write("wait.sh", "sleep 1234 & env >env; touch started; wait");
    let (server, _) = start();
    home.run("halt --machine --reason incident").expect(0, &[]);
    server.end().expect(3, &["incident"]);
    home.assert_nothing_left();
}

#[test]
fn example_for_pytest_passes() {
    assert!(
        Command::new(repository().join(".ci/python")).arg("install").status().unwrap().success()
    );
    let home = home();
    let folder = repository().join("scenarios/game-day");
    assert!(
        std::fs::read_to_string(folder.join("test_failover.py")).unwrap().lines().count() <= 20
    );
    let mut command = home.command("serve --scenario s.yaml --");
    command
        .arg(repository().join("target/python/bin/pytest"))
        .args(["-p", "no:cacheprovider"])
        .arg(folder);
    command.env("PYTHONDONTWRITEBYTECODE", "1");
    home.run_command(command).expect(0, &["1 passed"]);
}

#[test]
fn inject_holds_its_fault_until_a_line() {
    let home = home();
    let inject = |more: &[&str]| {
        let mut command = home.command("inject --scenario s.yaml");
        command.args(more).stdin(Stdio::piped());
        home.start_command(command)
    };
    inject(&["pause: {nodes: n1}", "--for", "1s"])
        .end()
        .expect(0, &["fault 1: injected", "  n1: ", "fault 1: healed"]);
    inject(&["pause: {nods: n1}"]).end().expect(2, &["did you mean `nodes`"]);
    let mut held = inject(&["pause: {nodes: n1}"]);
    held.wait_for("Enter or Ctrl-C heals");
    assert!(is_paused(&home, "n1"));
    terminal::answer(&mut held, "\n");
    held.end().expect(0, &["fault 1: healed"]);
    home.run("nodes --scenario s.yaml").expect(0, &["n3    dc3"]);
    home.assert_nothing_left();
}

mod long {
    use super::*;

    #[test]
    fn fault_that_reached_its_limit_is_reported_at_its_heal() {
        let home = home();
        let mut server = home.start("serve --scenario s.yaml --set max_hold=1s");
        let api = Api::of(&mut server, "control");
        api.call("PUT /faults/a", "pause: {nodes: n1}", 200);
        firedrill_testkit::eventually("the fault ends", || {
            let faults = api.call("GET /faults", "", 200);
            (faults[0]["state"] == "healed").then_some(()).ok_or(faults.to_string())
        });
        assert!(api.call("DELETE /faults/a", "", 409).to_string().contains("max_hold"));
        server.interrupt().expect(0, &[]);
    }

    #[test]
    fn checks_do_not_pass_without_a_fault_or_after_its_limit() {
        let home = Home::new();
        let workload = "workload: {client: store, model: register, rate: 20/s, timeout: 5s}";
        home.write("s.yaml", &format!("name: s\ntarget: {{local: {{zones: {{dc1: 3}}}}}}\n{workload}\nsteady_state: {{window: 1s, success: 1%, rate: 1%}}\nrecover: 0s\nmax_hold: 1s\nchecks: [linearizable]\n"));
        home.run("serve --scenario s.yaml -- true").expect(3, &["before any fault was injected"]);
        home.write("wait.sh", "env >env; until test -e done; do sleep 0.1; done");
        let server = home.start("serve --scenario s.yaml -- sh wait.sh");
        let api = Api::of_command(&home);
        api.call("PUT /faults/a", "{inject: {pause: {nodes: n1}}, for: 100ms}", 200);
        api.call("PUT /faults/b", "{inject: {pause: {nodes: n1}}, for: 200ms}", 200);
        api.call("PUT /faults/c", "pause: {nodes: n1}", 200);
        eventually("the faults end", || {
            let faults = api.call("GET /faults", "", 200);
            (0..3).all(|n| faults[n]["state"] == "healed").then_some(()).ok_or(faults.to_string())
        });
        api.call("DELETE /faults/b", "", 200);
        home.write("done", "");
        server.end().expect(3, &[]);
        let report =
            home.read(&home.runs().pop().unwrap().join("report.json").display().to_string());
        assert_eq!(
            ["100ms", "200ms", "1s"].map(|limit| report.contains(&format!("its limit of {limit}"))),
            [false, true, true]
        );
    }
}
