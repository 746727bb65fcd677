//! Drills of several groups of local nodes: their leaders, their checks, and `initialize`.

use firedrill_testkit::Home;
use serde_json::Value;

/// Two web servers in front of nothing, of which web2 has a page `/primary`, and a store. `REST` is replaced.
const SCENARIO: &str = r#"name: groups
target:
  local:
    groups:
      web:
        count: 2
        command: [sh, -c, 'cd {data}; test {name} = web1 || touch primary;
          exec python3 -m http.server --bind {listen.client.host} {listen.client.port}']
      db: {count: 3}
workload:
  group: web
  model: requests
  rate: 20/s
  timeout: 5s
  client: {http: {requests: [{get: /, name: home}, {get: /missing, status: 404}]}}
steady_state: {window: 900ms, success: 20%, rate: 10%}
recover: 1s
REST
"#;

fn home(rest: &str) -> Home {
    let home = Home::new();
    home.write("s.yaml", &SCENARIO.replace("REST", rest));
    home
}

fn report(home: &Home) -> Value {
    serde_json::from_str::<Value>(&home.read("j.json")).unwrap()["runs"][0].take()
}

fn case<'a>(report: &'a Value, name: &str) -> &'a Value {
    let cases = report["cases"].as_array().unwrap();
    cases.iter().find(|case| case["name"] == name).unwrap_or_else(|| panic!("{report}"))
}

#[test]
fn each_group_has_its_own_leader_and_checks() {
    let home = home(
        "groups: {db: {client: store}, web: {leader: {http: {path: /primary}}}}
initialize: [{run: [sh, -c, 'echo {web/leader} {nodes.db1.client.host} {x} > found']}]
faults:
  - {at: 2s, for: 1s, inject: {kill: {nodes: db/leader}}}
  - {at: 2s, for: 1s, inject: {pause: {nodes: web/follower}}}
checks:
  - redundancy: {group: db, within: 30s}
  - convergence: {group: db}
  - availability: {of: home, at_least: 20%}",
    );
    home.run("plan s.yaml")
        .expect(0, &["group db: db1, db2, db3", "kill the leader of db", "initialize runs: sh -c"]);
    home.run("run s.yaml --json j.json").expect(0, &["pause web1", "home: "]);
    let found = home.read("found");
    assert!(found.starts_with("web2 127.") && found.ends_with(" {x}\n"), "{found}");
    let report = report(&home);
    let events = report["events"].as_array().unwrap().iter().filter_map(|e| e["what"].as_str());
    let leader =
        events.filter_map(|what| what.strip_suffix(" leads")).find(|n| n.starts_with("db"));
    assert_eq!(report["faults"][0]["nodes"][0], leader.unwrap(), "{report}");
    assert_eq!(case(&report, "convergence of db")["summary"], "1 object the same on 3 nodes");
    assert_eq!(report["operations"]["kinds"][0]["name"], "GET /missing");
    let again = format!("check {}", home.runs().last().unwrap().display());
    home.run(&again).expect(0, &["redundancy of db", "convergence of db", "availability of home"]);
    home.assert_nothing_left();
}

#[test]
fn command_finds_the_leader() {
    let home = home(
        "groups: {web: {leader: {command: [echo, '{nodes.web1.client}']}}}
faults: [{at: 2s, for: 500ms, inject: {pause: {nodes: web/leader}}}]
checks: [{availability: {at_least: 20%}}]",
    );
    home.run("run s.yaml").expect(0, &["pause web1"]);
}

#[test]
fn failed_initialize_ends_the_drill_before_the_load() {
    let home = home(
        "initialize: [{run: [sh, -c, 'echo no such role >&2; exit 7']}, {run: [touch, later]}]
faults: [{at: 2s, for: 1s, inject: {kill: {nodes: web/one}}}]
checks: [{availability: {at_least: 20%}}]",
    );
    let output = home.run("run s.yaml").expect(3, &["initialize: ", "no such role"]);
    assert!(!home.path("later").exists() && !output.err.contains("load begins"), "{}", output.err);
    home.assert_nothing_left();
}

mod long {
    use super::*;

    /// The users notice nothing: their servers do not depend on the replica, which stops following its primary.
    #[test]
    fn detached_replica_fails_only_the_checks_of_its_group() {
        if std::process::Command::new("redis-server").arg("--version").output().is_err() {
            return println!("skipped: redis-server is not installed");
        }
        let cli = "redis-cli -h {nodes.cache2.redis.host} -p {nodes.cache2.redis.port}";
        let rest = format!(
            "groups: {{cache: {{client: redis}}}}
initialize:
  - run: [sh, -c, '{cli} replicaof {{nodes.cache1.redis.host}} {{nodes.cache1.redis.port}};
      echo {cli} replicaof 127.0.0.1 {} > detach']
  - {{run: [sh, -c, '{cli} role | grep connected'], retry: true}}
faults:
  - {{at: 2s, for: 1s, inject: {{command: {{inject: [sh, -c, 'sh detach && touch on'],
      prove: [test, -e, on], heal: [rm, -f, on]}}}}}}
checks:
  - redundancy: {{group: cache, within: 2s}}
  - convergence: {{group: cache}}
  - availability: {{at_least: 20%}}",
            firedrill_testkit::ports::one()
        );
        let redis =
            "cache: {count: 2, ports: [redis], command: [redis-server, --dir, '{data}', --bind,
        '{listen.redis.host}', --port, '{listen.redis.port}', --protected-mode, 'no',
        --repl-diskless-sync-delay, '0']}";
        let home = Home::new();
        home.write("s.yaml", &SCENARIO.replace("db: {count: 3}", redis).replace("REST", &rest));
        home.run("run s.yaml --json j.json").expect(1, &["cache2"]);
        let report = report(&home);
        assert_eq!(case(&report, "convergence of cache")["code"], "replicas-differ");
        assert_eq!(case(&report, "redundancy of cache")["status"], "fail");
        assert_eq!(case(&report, "availability")["status"], "pass");
    }

    /// Redis overwrites its environment, and connects to its primary as soon as it starts.
    #[test]
    fn partition_cuts_replicas_that_a_command_line_or_initialize_has_set_up() {
        if std::process::Command::new("redis-server").arg("--version").output().is_err() {
            return println!("skipped: redis-server is not installed");
        }
        let server =
            "ports: [r], command: [redis-server, --dir, '{data}', --bind, '{listen.r.host}',
        --port, '{listen.r.port}', --protected-mode, 'no', --repl-diskless-sync-delay, '0'";
        let follow = "--replicaof, '{nodes.main.r.host}', '{nodes.main.r.port}'";
        let groups = format!(
            "main: {{{server}]}}\n      early: {{{server}, {follow}]}}\n      late: {{{server}]}}"
        );
        let [main, early, late] = ["main", "early", "late"]
            .map(|node| format!("redis-cli -h {{nodes.{node}.r.host}} -p {{nodes.{node}.r.port}}"));
        let rest = format!(
            "initialize:
  - run: [sh, -c, '{late} replicaof {{nodes.main.r.host}} {{nodes.main.r.port}}; {main} set k old;
      echo \"{main} set k new; sleep 0.3; {early} get k; {late} get k\" > look']
  - {{run: [sh, -c, '{early} get k | grep old && {late} get k | grep old'], retry: true}}
faults:
  - {{at: 2s, for: 4s, inject: {{partition: {{halves: [[main], [early, late]]}}}}}}
  - {{at: 2500ms, for: 1s, inject: {{command: {{inject: [sh, -c, 'sh look > seen && touch on'],
      prove: [test, -e, on], heal: [rm, -f, on]}}}}}}
checks: [{{availability: {{at_least: 20%}}}}]"
        );
        let home = Home::new();
        home.write("s.yaml", &SCENARIO.replace("db: {count: 3}", &groups).replace("REST", &rest));
        home.run("run s.yaml").expect(0, &[]);
        assert_eq!(home.read("seen"), "OK\nold\nold\n");
    }
}
