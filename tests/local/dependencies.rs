//! Faults of dependencies, and the check `calls`, with local processes.

use crate::recovery::{assert_case, case, command, home, run};
use firedrill_testkit::{Home, repository};

const PUSH: &str = "calls: {to: push, guarantee: exactly-once, idempotency_key: {header: Idempotency-Key}, within: 5s}";

/// Writes `s.yaml`: the chat API in memory, with its user service and its push provider.
fn chat(faults: &[&str], check: &str) -> Option<Home> {
    let home = home("python3")?;
    let api = repository().join("tests/fixtures/calls/api.py");
    let fault = |(index, fault)| {
        format!("{{at: {}s, for: 2500ms, inject: {{dependency: {{{fault}}}}}}}", 3 + 3 * index)
    };
    let scenario = format!(
        r#"name: chat
target:
  local:
    groups:
      api:
        command: [python3, {}, "{{listen.client}}"]
        env: {{USERS: "http://{{peers.users}}", PUSH: "http://{{peers.push}}"}}
      users: {{ports: [http], command: [python3, scenarios/chat-api/provider.py, "{{listen.http}}"]}}
      push: {{ports: [http], command: [python3, scenarios/chat-api/provider.py, "{{listen.http}}"]}}
dependencies: {{users: {{group: users}}, push: {{group: push, port: 8080}}}}
workload:
  model: set
  rate: 15/s
  keys: 1
  timeout: 3s
  client: {{http: {{operations: {{insert: {{post: "/{{key}}", json: {{text: "{{value}}"}}}}, elements: {{get: "/{{key}}", values: "$[*]"}}}}}}}}
steady_state: {{window: 1s}}
faults: [{}]
checks: [{{{check}}}]
recover: 1s
"#,
        api.display(),
        faults.iter().enumerate().map(fault).collect::<Vec<_>>().join(", ")
    );
    home.write("s.yaml", &scenario);
    Some(home)
}

fn defect(name: &str) -> String {
    format!("target.local.groups.api.env.DEFECT={name}")
}

/// Asserts that the provider's own log has as many losses and repetitions as the check.
fn assert_provider_agrees(home: &Home) {
    let log = std::fs::read_to_string(home.runs().pop().unwrap().join("nodes/push.log")).unwrap();
    let mut counts = std::collections::BTreeMap::<_, u32>::new();
    log.lines()
        .filter(|line| line.ends_with("z\"}"))
        .for_each(|line| *counts.entry(line).or_default() += 1);
    let figures = &case(home, "calls to push")["figures"];
    let [writes, lost, repeated] = ["writes", "lost_calls", "duplicate_calls"]
        .map(|name| figures[name].as_f64().unwrap() as usize);
    assert_eq!(
        (counts.len(), counts.values().filter(|count| **count > 1).count()),
        (writes - lost, repeated)
    );
}

#[test]
fn retries_with_a_key_notify_once() {
    let faults = ["to: push, status: 429, headers: {Retry-After: 1}", "to: push, lose: answer"];
    let Some(home) = chat(&faults, &PUSH.replace("within", "retry_after: true, within")) else {
        return;
    };
    run(&home, "s.yaml", &[]).expect(0, &["had one accepted call within 5s", "all after the wait"]);
    assert_provider_agrees(&home);
    let page = std::fs::read_to_string(home.runs().pop().unwrap().join("report.html")).unwrap();
    assert!(
        ["Calls to push per second", "status 429", "accepted, no answer"]
            .iter()
            .all(|text| page.contains(text))
    );
}

#[test]
fn missing_key_repeats_calls() {
    let Some(home) = chat(&["to: push, lose: answer"], PUSH) else { return };
    run(&home, "s.yaml", &[&defect("no-idempotency-key")]).expect(1, &[]);
    assert_case(&home, "calls to push", "duplicate-call", "without the `idempotency_key`");
    assert_provider_agrees(&home);
}

/// Keeps one connection to a server, and opens it again after `PAUSE` seconds.
const DRIVER: &str = r"
import os, socket, time
while True:
    try:
        with socket.create_connection(os.environ['DB'].split(':')) as server:
            while server.sendall(b'PING\r\n') or server.recv(99):
                time.sleep(0.05)
    except OSError:
        pass
    time.sleep(float(os.environ['PAUSE']))
";

#[test]
fn driver_without_a_backoff_opens_too_many_connections() {
    let Some(home) = home("redis-server") else { return };
    home.write("driver.py", DRIVER);
    home.write(
        "s.yaml",
        r#"name: pool
target:
  local:
    groups:
      db: {command: [redis-server, --dir, "{data}", --bind, "{listen.client.host}", --port, "{listen.client.port}"]}
      worker: {ports: [], command: [python3, driver.py], env: {DB: "{peers.db}", PAUSE: "0.5"}}
dependencies: {db: {group: db}}
workload: {client: redis, group: db, model: register, rate: 20/s}
faults: [{at: 2s, for: 3s, inject: {kill: {nodes: db/all}}}]
recover: 1s
checks: [{calls: {to: db, at_most: 5/s}}, {lost-writes: null}]
"#,
    );
    run(&home, "s.yaml", &[]).expect(0, &["connections in the 5s"]);
    run(&home, "s.yaml", &["target.local.groups.worker.env.PAUSE='0.001'"]).expect(1, &[]);
    assert_case(&home, "calls to db", "too-many-calls", "limit 5/s");

    let share = "faults.0.inject={dependency: {to: db, reset: true, share: 99.99%}}";
    run(&home, "s.yaml", &[share]).expect(0, &[]);
    assert_case(&home, "fault 1 dependency: calls", "ok", "it affected");
}

#[test]
fn mistakes_name_their_remedy() {
    let Some(home) = chat(&["to: users, hang: true"], PUSH) else { return };
    for (setting, expected) in [
        ("faults.0.inject.dependency={to: user, hang: true}", "unknown dependency `user`"),
        ("faults.0.inject.dependency={to: users}", "expected `latency`, `hang`"),
        ("faults.0.inject.dependency.status=503", "`hang` and `status` exclude each other"),
        (
            "faults.0.inject.dependency={to: users, grpc_status: gone}",
            "such as UNAVAILABLE, found `GONE`",
        ),
        (
            "faults.0.inject.dependency={to: 'a.test:443', status: 503}",
            "the calls to `a.test:443` are encrypted",
        ),
        ("faults.0.inject.dependency.from=users/all", "cannot choose"),
        ("dependencies.push.tls=true", "so `calls` cannot work"),
        ("dependencies.push.port=rest", "has no port `rest`; it has http"),
        ("dependencies.users={host: 'http://a.test', port: 80}", "without a scheme"),
        ("checks.0.calls.at_most=0.5x", "a factor of at least 1x"),
        ("checks.0.calls={to: push}", "expected `at_most`, `retry_after` or `guarantee`"),
    ] {
        home.run_command(command(&home, "s.yaml", &[setting])).expect(2, &[expected]);
    }
}

mod long {
    use super::*;

    #[test]
    fn search_says_which_dependency_the_service_needs() {
        let Some(home) = chat(&[], "availability: {at_least: 90%}") else { return };
        let mut search = home.command("explore s.yaml --trials 16 --set explore.for=2s");
        search.args([
            "--set",
            "explore.faults=[dependency]",
            "--set",
            "target.local.groups.api.env.NEEDS='http://{peers.users}'",
        ]);
        home.run_command(search).expect(
            1,
            &["the service cannot do without users", "the service went on without push"],
        );
    }

    #[test]
    fn missing_retry_loses_calls() {
        let Some(home) = chat(&["to: push, reset: true"], PUSH) else { return };
        run(&home, "s.yaml", &[&defect("no-retry")]).expect(1, &[]);
        assert_case(&home, "calls to push", "lost-call", "had no accepted call within 5s");
        assert_provider_agrees(&home);
    }

    #[test]
    fn endless_retries_are_a_storm() {
        let Some(home) =
            chat(&["to: users, path: /v1/profile, status: 503"], "calls: {to: users, at_most: 4x}")
        else {
            return;
        };
        run(&home, "s.yaml", &[&defect("endless-retries")]).expect(1, &[]);
        assert_case(&home, "calls to users", "too-many-calls", "during and after fault 1");
    }

    #[test]
    fn fault_that_matches_no_call_is_inconclusive() {
        let Some(home) =
            chat(&["to: users, path: /v2, status: 503"], "availability: {at_least: 10%}")
        else {
            return;
        };
        home.run_command(command(&home, "s.yaml", &[])).expect(3, &[]);
        assert_case(&home, "fault 1 dependency: calls", "no-calls", "`path`");
    }

    #[test]
    fn host_is_reached_through_its_placeholder() {
        let Some(home) = chat(&["to: sms, hang: true"], "availability: {at_least: 99%}") else {
            return;
        };
        let port = firedrill_testkit::ports::one();
        let mut provider = std::process::Command::new("python3");
        provider.arg(home.path("scenarios/chat-api/provider.py")).arg(format!("127.0.0.1:{port}"));
        let _provider = home.start_command(provider);
        let host = format!("dependencies.sms={{host: localhost, port: {port}}}");
        home.run_command(command(&home, "s.yaml", &[&host]))
            .expect(2, &["pass `{dependencies.NAME}`"]);
        let output = home.run_command(command(
            &home,
            "s.yaml",
            &[&host, "target.local.groups.api.env.NEEDS='http://{dependencies.sms}'"],
        ));
        output.expect(1, &["FAIL  availability", &format!("the outside host localhost:{port}")]);
    }
}
