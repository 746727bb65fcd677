//! Runbooks and custom faults on local processes. The web server fails while the file `down` exists.

use rustix::process::Signal;

use firedrill_testkit::api::Api;
use firedrill_testkit::{Home, eventually, exists};

fn home_with(faults: &str, rest: &str) -> Option<Home> {
    let rest = format!("faults: [{faults}]\nchecks: [{{recovery: {{within: 5s}}}}]\n{rest}");
    crate::usual_clients::home_with("requests: [{get: /}]", &rest)
}

/// A fault that kills db1, with these further fields.
fn kill(fields: &str) -> String {
    format!("{{at: 2s, for: 1s, inject: {{kill: {{nodes: db1}}}}, {fields}}}")
}

fn starts(home: &Home, node: &str) -> usize {
    std::fs::read_to_string(home.path(&format!("{node}.pid"))).unwrap_or_default().lines().count()
}

#[test]
fn fence_and_standby_wait_for_their_steps_and_the_record_names_the_person() {
    let steps = "failover: [{stop: db1}, {ask: <Call> dc2}, {start: db2}], \
                 failback: [{ask: Go back}, {start: db1}, \
                 {run: [sh, -c, 'kill $(cat db2.pid); sleep 1']}, {start: db2}]";
    let Some(home) = home_with(&kill(steps), "accept: [unused-node]") else { return };
    home.run("run s.yaml").expect(2, &["`ask` needs a person"]);
    let mut drill = home.start("run s.yaml --ui --junit j.xml");
    let api = Api::of(&mut drill, "control");
    for (text, expected) in [("<Call> dc2", [1, 0]), ("Go back", [1, 1])] {
        drill.wait_for(&format!("waits for a person: {text}"));
        assert_eq!(["db1", "db2"].map(|node| starts(&home, node)), expected);
        api.act("confirm", 1);
    }
    drill.end().expect(0, &["confirmed by ops"]);
    assert_eq!(["db1", "db2"].map(|node| starts(&home, node)), [2, 2]);
    assert!(home.read("j.xml").contains("fault 1 failback 2: start db1"));
    let page = std::fs::read_to_string(home.run_folder().join("report.html")).unwrap();
    assert!(page.contains("<td>ops</td>") && !page.contains("<Call>"));
}

#[test]
fn failed_step_fails_the_drill_and_nothing_follows() {
    let steps = "failover: [{name: promote, run: [sh, -c, 'echo no {name}-$0; exit 3', quorum]}, \
                 {run: [touch, next]}], failback: [touch, next]";
    let faults = kill(steps) + ", {at: 4s, for: 1s, inject: {kill: {nodes: db2}}}";
    let Some(home) = home_with(&faults, "") else { return };
    home.run("run s.yaml").expect(1, &["step `promote` failed", "db1-quorum"]);
    assert!(!home.path("next").exists() && starts(&home, "db2") == 1);
}

#[test]
fn ctrl_c_heals_at_once_and_lets_the_command_finish() {
    let steps = "failover: [{run: [sh, -c, 'touch a; until [ -e b ]; do sleep 0.1; done; touch c']}, \
                 {run: [touch, next]}], failback: [touch, next]";
    let Some(home) = home_with(&kill(steps), "") else { return };
    let mut drill = home.start("run s.yaml");
    eventually("the command runs", || exists(&home.path("a")));
    drill.signal(Signal::INT).wait_for("fault 1: healed");
    home.write("b", "");
    drill.end().expect(3, &[]);
    assert!(home.path("c").exists() && !home.path("next").exists());
    home.assert_nothing_left();
}

#[test]
fn heal_waits_for_a_failover_only_for_max_hold() {
    let fault = kill("failover: [{until: ['false']}], failback: [touch, next]");
    let Some(home) = home_with(&fault, "max_hold: 2s") else { return };
    home.run("run s.yaml").expect(3, &["`max_hold`", "fault 1: healed"]);
    assert!(!home.path("next").exists());
}

#[test]
fn switchover_needs_evidence() {
    for (file, code, text) in
        [("moved", 0, "succeeded"), ("down", 1, "not back"), ("s.yaml", 3, "even before")]
    {
        let step = format!("{{run: [touch, {file}], until: [test, -e, {file}]}}");
        let Some(home) =
            home_with(&format!("{{at: 2s, inject: {{switchover: {{steps: [{step}]}}}}}}"), "")
        else {
            return;
        };
        home.run("run s.yaml").expect(code, &[text]);
    }
}

#[test]
fn switchover_includes_a_late_restart_of_the_old_leader() {
    // As an operator does, it acts only some time after the step.
    let operator = "(sleep 7; touch down; kill $(cat db1.pid); sleep 1; rm down; echo db2 >leader)";
    let step = format!("{{run: [sh, -c, 'setsid sh -c \"$0\" >/dev/null 2>&1 &', '{operator}']}}");
    let fault =
        format!("{{at: 2s, inject: {{switchover: {{moves: db/leader, steps: [{step}]}}}}}}");
    let Some(home) = home_with(&fault, "groups: {db: {leader: {command: [cat, leader]}}}") else {
        return;
    };
    home.write("leader", "db1");
    let output = home.run("run s.yaml").expect(0, &["db1 ended as intended", ", later "]);
    assert!(!output.out.contains("after the heal"), "{}", output.out);
}

#[test]
fn outage_during_a_slow_command_counts_but_its_preparation_does_not() {
    for (script, code) in
        [("touch down; sleep 8; rm down", 1), ("sleep 8; touch down; sleep 1; rm down", 0)]
    {
        let fault = format!(
            "{{at: 2s, for: 3s, inject: {{command: {{prove: [test, -e, 'on-{{nodes.db1}}'], \
             inject: [sh, -c, '{script}; (sleep 1; touch on-db1) &'], heal: [rm, -f, on-db1]}}}}}}"
        );
        let Some(home) = home_with(&fault, "") else { return };
        home.run("run s.yaml").expect(code, &["outage"]);
    }
}

#[test]
fn slow_heal_does_not_exceed_the_blast_radius() {
    let fault = |at, node| {
        format!(
            "{{at: {at}s, for: 2s, inject: {{command: {{nodes: {node}, inject: [mkdir, only], \
             prove: [test, -e, only], heal: [sh, -c, 'sleep 3; rmdir only']}}}}}}"
        )
    };
    let faults = [fault(2, "db1"), fault(5, "db2")].join(",");
    let Some(home) = home_with(&faults, "blast_radius: {nodes: 1}") else { return };
    home.run("run s.yaml").expect(0, &["the blast radius has no room"]);
}

#[test]
fn mistakes_in_steps_are_found_before_the_drill() {
    let switchover = |fields| format!("{{at: 2s, inject: {{switchover: {{steps: [ls]{fields}}}");
    for (fault, expected) in [
        (kill("failover: [./missing]"), "cannot find the program `./missing`"),
        (kill("failback: [{run: [ls], until: [./missing]}]"), "cannot find the program"),
        (kill("failover: [{stop: db9}]"), "db9"),
        (kill("failover: [ls, '{nodes.db9.client}']"), "db9"),
        (kill("failover: [{wait: 1s, stop: db1}]"), "write a step for each"),
        (kill("failover: [{wait: 1s, in: db1}]"), "`in` has no effect"),
        (switchover("}}"), "nothing would show"),
        (switchover(", moves: db1}}"), "expected `leader`"),
        (switchover("}}, for: 1s"), "remove `for`"),
    ] {
        let Some(home) = home_with(&fault, "") else { return };
        home.run("plan s.yaml").expect(2, &["s.yaml:10:", expected]);
    }
}

#[test]
fn subscribers_and_final_reads_leave_a_fenced_node_alone() {
    for (model, checks) in
        [("messages", "delivery: {within: 10s}, reconnect: {within: 10s}"), ("set", "lost-writes")]
    {
        let home = Home::new();
        let scenario = format!(
            "name: fenced
target: {{local: {{zones: {{dc1: 1, dc2: 1, dc3: 1}}}}}}
workload: {{client: store, model: {model}, rate: 20/s, keys: 2}}
faults: [{{at: 4s, for: 1s, inject: {{partition: {{isolate: n1}}}}, failover: [{{stop: n1}}]}}]
accept: [unmoved-leader]
recover: 2s
checks: [{checks}]
"
        );
        home.write("s.yaml", &scenario);
        let output = home.run("run s.yaml").expect(0, &["n1 ended as intended: signal 9"]);
        assert!(model != "set" || output.err.contains("6 reads at the end"), "{}", output.err);
    }
}

#[test]
fn second_primary_fails_the_drill() {
    let Some(home) = crate::recovery::home("redis-server") else { return };
    let scenario = "name: split
target:
  local:
    zones: {dc1: 1, dc2: 1}
    command: [redis-server, --bind, '{listen.client.host}', --port, '{listen.client.port}',
              --dir, '{data}']
initialize:
  - run: [redis-cli, -u, 'redis://{nodes.n2.client}', replicaof, '{nodes.n1.client.host}',
          '{nodes.n1.client.port}']
workload: {client: redis, model: set, rate: 20/s}
recover: 1s
# Redis replicates asynchronously, so the kill may lose the last writes.
checks: [{availability: {at_least: 10%}}, {lost-writes: null}]
faults:
  - at: 4s
    for: 1s
    inject: {kill: {nodes: leader}}
    failover: [{in: follower, run: [redis-cli, -u, 'redis://{listen.client}', replicaof, 'no', one]}]
";
    home.write("s.yaml", scenario);
    let mut failover = home.command("run s.yaml --set");
    failover.arg("checks.+={one-primary: {within: 1s}}");
    home.run_command(failover).expect(1, &["FAIL  one-primary", "ends with 2 primaries"]);
    home.run("run s.yaml --set faults.0.failback=[ls]").expect(1, &["two-primaries"]);
    let mut silent = home.command("run s.yaml --set");
    silent.arg(
        "faults.0.failback=[redis-cli, -u, 'redis://{nodes.n1.client}', client, pause, '600000']",
    );
    home.run_command(silent).expect(3, &["cannot be counted: n1"]);
}

/// The demo store in three zones. This zone is lost.
fn home_with_loss(zone: &str, steps: &str) -> Home {
    let home = Home::new();
    let scenario = format!(
        "name: lost
target: {{local: {{zones: {{dc1: 1, dc2: 1, dc3: 1}}}}}}
workload: {{client: store, model: set, rate: 20/s, keys: 2}}
faults: [{{at: 4s, for: 1s, inject: {{datacenter-loss: {{zone: {zone}, how: kill}}}}, {steps}}}]
recover: 2s
checks: [lost-writes]
"
    );
    home.write("s.yaml", &scenario);
    home
}

#[test]
fn failover_runs_only_in_the_survivors_of_a_zone() {
    let home = home_with_loss(
        "dc1",
        "failover: [{stop: n1}, {in: all, run: [touch, 'in-{name}']}, {run: [ls]}, {in: n1, run: [touch, in-n1]}]",
    );
    home.run("plan s.yaml").expect(0, &["runs in n1, which is lost with its zone"]);
    home.run("run s.yaml").expect(1, &["n1 is in the lost zone dc1"]);
    assert_eq!(
        ["in-n1", "in-n2", "in-n3"].map(|file| home.path(file).exists()),
        [false, true, true]
    );
    let page = std::fs::read_to_string(home.run_folder().join("report.html")).unwrap();
    assert!(
        page.contains("such as a power switch") && page.contains("could still reach the lost site")
    );
}

#[test]
fn failover_that_spares_the_leader_has_no_verdict() {
    for (leader, is_listed) in [("db1", false), ("db2", true)] {
        let groups = format!("groups: {{db: {{leader: {{command: [echo, {leader}]}}}}}}");
        let Some(home) = home_with(&kill("failover: [ls]"), &groups) else { return };
        home.run("run s.yaml --junit j.xml").expect(if is_listed { 3 } else { 0 }, &[]);
        assert_eq!(
            home.read("j.xml").contains(r#"<testcase name="not tested: unmoved-leader""#),
            is_listed
        );
    }
}

#[test]
fn heal_behind_a_fence_is_proven_after_the_failback() {
    for (failback, code, text) in [("[rm, stopped]", 0, "has ended"), ("[ls]", 3, "still active")] {
        let fault = format!(
            "{{at: 2s, for: 6s, failback: {failback}, \
             inject: {{command: {{inject: [touch, stopped], prove: [test, -e, stopped], heal: [ls]}}}}}}"
        );
        let Some(home) = home_with(&fault, "") else { return };
        home.run("run s.yaml -v").expect(code, &["measured after the failback", text]);
    }
}

/// Two Redis servers that firedrill does not run. The fault stops the primary n1, which comes back with its old data.
fn home_with_external_redis(rest: &str) -> Option<Home> {
    let home = crate::recovery::home("redis-server")?;
    let [n1, n2] = [(); 2].map(|()| firedrill_testkit::ports::one());
    home.write("serve", "redis-server --bind 127.0.0.1 --save '' --dbfilename $1.rdb --repl-diskless-sync-delay 0 --daemonize yes --port \"$@\"");
    let scenario = format!(
        "name: outside
target: {{external: {{nodes: {{n1: '127.0.0.1:{n1}', n2: '127.0.0.1:{n2}'}}}}}}
setup: [{{run: [sh, -c, 'sh serve {n1}; sh serve {n2} --replicaof 127.0.0.1 {n1}']}}]
teardown: [{{run: [sh, -c, 'redis-cli -p {n1} shutdown nosave; redis-cli -p {n2} shutdown nosave; true']}}]
workload: {{client: redis, model: set, rate: 20/s}}
recover: 3s
checks: [{{data-loss: {{at_most: 10m}}}}]
faults:
  - at: 4s
    for: 1s
    inject:
      command: {{nodes: n1, inject: [redis-cli, -p, '{n1}', shutdown, save], prove: [sh, -c, '! redis-cli -p {n1} ping'], heal: [sh, serve, '{n1}']}}
    failback: [redis-cli, -p, '{n2}', replicaof, 127.0.0.1, '{n1}']
    failover: [{{run: [redis-cli, -p, '{n2}', replicaof, 'no', one]}}, {rest}]
"
    );
    home.write("s.yaml", &scenario);
    Some(home)
}

#[test]
fn failback_from_a_stale_external_primary_fails() {
    let Some(home) = home_with_external_redis("{wait: 1s}") else { return };
    home.run("run s.yaml --yes").expect(1, &["lost-in-failback"]);
}

#[test]
fn heal_after_sigkill_names_the_promoted_node() {
    let Some(home) = home_with_external_redis("{wait: 1h}") else { return };
    let mut drill = home.start("run s.yaml --yes");
    drill.wait_for("n2 leads");
    eventually("the journal has the new primary", || {
        let journal = std::fs::read_to_string(home.run_folder().join("journal.jsonl")).unwrap();
        if journal.contains("primary: n2") { Ok(()) } else { Err(journal) }
    });
    drill.signal(Signal::KILL);
    home.assert_nothing_left();
    home.run("heal --machine").expect(4, &["last known primary: n2"]);
}
