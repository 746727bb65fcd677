//! Programs of `tests` on local nodes, and the fields that all steps share.

use std::os::unix::fs::symlink;

use firedrill_testkit::{
    Home, RunningProcess, eventually, exists, is_installed, javascript, repository,
};
use rustix::process::Signal;

const SYSTEM: &str = "name: own\ntarget: {local: {zones: {dc1: 1}}}\n";
const KILLS: &str = "faults: [{every: 1s, for: 1s, inject: {kill: {nodes: n1}}}]\n";
const SECRET: &str = "x7Kq-9fLm-2Zpw";

/// Ends with the exit code in its argument after it has seen the node down and up again.
const WATCH: &str = r#"
up() { (: <>/dev/tcp/$FIREDRILL_N1_CLIENT_HOST/$FIREDRILL_N1_CLIENT_PORT) 2>/dev/null; }
while up; do sleep 0.05; done; echo "<b>down</b> $KEY"; until up; do sleep 0.05; done; echo again >&2; exit $1
"#;

/// Fails, because its second request is refused.
const PARALLEL_REQUESTS: &str = r#"
start() { curl -sf -X POST -H "Authorization: Bearer $FIREDRILL_TOKEN" "$FIREDRILL_URL/faults/start"; }
start; start
"#;

fn home_with(rest: &str) -> Home {
    let home = Home::new();
    home.write("s.yaml", &format!("{SYSTEM}{rest}"));
    home.write("watch", WATCH);
    home.write("key", SECRET);
    home
}

#[test]
fn program_on_the_command_line_meets_the_faults() {
    let home = home_with(&format!("{KILLS}checks: [{{invariant: {{run: ['true']}}}}]"));
    home.run("run s.yaml").expect(2, &["missing field `until`"]);
    home.run("plan s.yaml -- bash watch 0").expect(0, &["until the tests have ended"]);
    let passed = ["test bash: exit code 0", "outage not measured", "invariant true"];
    home.run("run s.yaml -- bash watch 0").expect(0, &passed);
    home.run(&format!("check {}", home.run_folder().display())).expect(0, &passed);
    home.run("run s.yaml -- ./missing").expect(3, &["test-not-started"]);
    home.run("try s.yaml -- true").expect(0, &["READY"]);
    home.run("try s.yaml -- cat missing").expect(3, &["even without a fault", "| cat: missing"]);
    home.assert_nothing_left();
}

#[test]
fn failure_shows_the_output_and_the_fault_but_no_secret() {
    let home = home_with(&format!(
        "{KILLS}tests: [{{run: [bash, watch, 3], env: {{KEY: {{file: key}}}}}}]"
    ));
    let shown = ["exit code 3", "kill n1", "| <b>down</b> <redacted>", "| again"];
    home.run("run s.yaml").expect(1, &shown);
    let read = |name| std::fs::read_to_string(home.run_folder().join(name)).unwrap();
    for text in ["tests/1-bash.log", "run.jsonl", "report.html"].map(read) {
        assert!(text.contains("again") && !text.contains(SECRET));
    }
    assert!(!read("report.html").contains("<b>down"));
}

#[test]
fn endless_output_is_limited_and_a_timeout_fails() {
    let home = home_with(
        "tests: [{name: lines, run: [bash, flood]}, {run: [cat, /dev/zero], timeout: 1s}]",
    );
    home.write("flood", "yes $(seq 1000) | head -c 30000000; echo last");
    home.run("run s.yaml")
        .expect(1, &["test cat: still running at its `timeout`", "ok    test lines"]);
    let log = std::fs::read(home.run_folder().join("tests/1-lines.log")).unwrap();
    assert!(log.len() < 10_001_000 && log.ends_with(b"last\n"));
}

#[test]
fn children_end_with_the_drill_however_that_ends() {
    let ends: [fn(&Home, RunningProcess); 2] =
        [|_, drill| drop(drill.interrupt()), |_, mut drill| _ = drill.signal(Signal::KILL)];
    for end in ends {
        let home = home_with(
            "tests: [{run: [sh, -c, 'setsid sleep 600 & touch started; sleep 600']}]
teardown: [{run: [sh, -c, 'echo $KEY $WORD >>torn'], env: {KEY: {file: key}, WORD: plain}}]",
        );
        let drill = home.start("run s.yaml");
        eventually("the program runs", || exists(&home.path("started")));
        end(&home, drill);
        home.assert_nothing_left();
        assert_eq!(home.read("torn"), format!("{SECRET} plain\n"));
    }
}

/// Asks for faults until one is in effect, and requires that none is before and after that.
const ON_REQUEST: &str = r#"
ask() { curl --noproxy '*' -sS -o answer -w '%{http_code}' -X POST -H "Authorization: Bearer $2" $FIREDRILL_URL/faults/$1; }
[ $(ask start wrong) = 401 ] || exit 10
for round in 1 2; do
    sleep 1.5; [ -e on ] && exit 11
    [ $(ask start $FIREDRILL_TOKEN) = 204 ] && [ $(ask start $FIREDRILL_TOKEN) = 409 ] || exit 12
    until [ -e on ]; do sleep 0.05; done
    [ $(ask stop $FIREDRILL_TOKEN) = 204 ] && [ ! -e on ] || exit 13
done
"#;
/// A fault that is in effect while the file `on` exists.
const MARKER: &str =
    "{command: {inject: [touch, 'on'], prove: [test, -e, 'on'], heal: [rm, -f, 'on']}}";

#[test]
fn faults_run_only_between_the_requests_of_a_program() {
    let home = home_with(&format!(
        "tests: [{{run: [bash, ask], faults: on-request, timeout: 2m}}]
faults: [{{every: 200ms, for: 1s, inject: {MARKER}}}]"
    ));
    home.write("ask", ON_REQUEST);
    home.run("run s.yaml").expect(0, &["exit code 0"]);
    home.run("run s.yaml --set tests.0.run=[sleep,1]").expect(3, &["never asked for faults"]);
}

/// Two test files, and a database that needs 8 s to restart. `header`: the start of each file.
fn home_with_js_suite(header: &str, run: &str) -> Home {
    let home = Home::new();
    let cases = repository().join("tests/fixtures/js-suite/cases.cjs");
    for name in ["accounts", "orders"] {
        let call = format!("require({cases:?})({{describe, it, beforeEach, afterEach}}, {name:?})");
        let extension = if header.starts_with("import") { "mjs" } else { "js" };
        home.write(&format!("{name}.test.{extension}"), &format!("{header}\n{call}"));
    }
    home.write("package.json", "{}");
    home.write(
        "vitest.config.mjs",
        "export default {test: {setupFiles: process.env.FIREDRILL_VITEST}}",
    );
    symlink(repository().join("target/javascript/node_modules"), home.path("node_modules"))
        .unwrap();
    home.write(
        "db",
        "[ -e $1/started ] && sleep 8; touch $1/started; exec redis-server --bind $2 --port $3",
    );
    home.write(
        "s.yaml",
        &format!(
            "name: js
target: {{local: {{nodes: {{db: dc1}}, ports: [client], command: [sh, db, '{{data}}', '{{listen.client.host}}', '{{listen.client.port}}']}}}}
tests: [{{name: js, run: [{run}], faults: on-request, junit: junit.xml}}]
faults: [{{every: 500ms, for: 1s, inject: {{kill: {{nodes: db}}}}}}]"
        ),
    );
    home
}

#[test]
fn hooks_give_each_javascript_test_its_own_faults() {
    if !is_installed("redis-server") || !javascript::install_libraries() {
        return;
    }
    let names = "{describe, it, beforeEach, afterEach}";
    let runners = [
        (
            String::new(),
            "npx, jest, --runInBand, --testRunner, firedrill/jest.cjs, --reporters, jest-junit",
        ),
        (
            format!("import {names} from 'vitest'"),
            "npx, vitest, run, --no-file-parallelism, --reporter, junit, --outputFile, junit.xml",
        ),
        (
            format!("const {names} = require('node:test')"),
            "node, --require, firedrill/node.cjs, --test, --test-concurrency=1, --test-reporter, \
             junit, --test-reporter-destination, junit.xml",
        ),
    ];
    let homes = runners.map(|(header, run)| home_with_js_suite(&header, run));
    for home in &homes {
        home.run("run s.yaml").expect(0, &["2 of its 2 cases met a fault"]);
    }
}

#[test]
fn failed_test_is_named_with_its_fault_and_parallel_files_give_no_verdict() {
    if !is_installed("redis-server") || !javascript::install_libraries() {
        return;
    }
    let header = "const {describe, it, beforeEach, afterEach} = require('node:test')";
    let run = "node, --require, firedrill/node.cjs, --test, --test-concurrency=1, --test-reporter, \
               junit, --test-reporter-destination, junit.xml";
    let home = home_with_js_suite(header, run);
    let mut failing = home.command("run s.yaml");
    failing.env("FAILING", "accounts");
    let shown = ["failed (test js > accounts notice the outage)", "cases.cjs:"];
    home.run_command(failing).expect(1, &shown);
    let page = std::fs::read_to_string(home.run_folder().join("report.html")).unwrap();
    assert!(page.contains("“accounts notice the outage” failed with fault 1: kill db."));
    assert!(page.contains("1 of 2 passed") && !page.contains("Data loss"));

    home.write("ask", PARALLEL_REQUESTS);
    home.run("run s.yaml --set tests.0.run=[bash,ask]")
        .expect(3, &["tests-overlap", "--runInBand"]);
}

#[test]
fn cases_of_a_junit_file_become_cases_of_the_drill() {
    let home = home_with("tests: [{name: go, run: [sh, suite], junit: 'out/*.xml'}]");
    let fixture = repository().join("tests/fixtures/junit/gotestsum.xml");
    home.write("suite", &format!("mkdir out && cp {} out; exit 1", fixture.display()));
    let failed = "test go > shop/orders.TestImport";
    let shown = [failed, "status 503, expected 200", "1 of its 2 cases failed"];
    let output = home.run("run s.yaml --junit j.xml").expect(1, &shown);
    assert!(!output.out.contains("TestCreate"), "{}", output.out);
    assert!(home.read("j.xml").contains("shop/orders.TestCreate"));
    home.run("run s.yaml --set tests.0.run=[pwd]").expect(0, &["is older than this run"]);
}

#[test]
fn program_that_uses_the_system_only_after_the_fault_gives_no_verdict() {
    let home = home_with("faults: [{at: 0s, for: 1s, inject: {kill: {nodes: n1}}}]");
    home.write("late", "until [ -e healed ]; do sleep 0.1; done; sleep 8");
    let mut drill = home.start("run s.yaml -- sh late");
    drill.wait_for("fault 1: healed");
    home.write("healed", "");
    drill.end().expect(3, &["no-fault-during-tests"]);
}

#[test]
fn program_shows_its_output_and_cleans_up_after_the_heal() {
    for timeout in ["1h", "4s"] {
        let home = home_with(&format!(
            "tests: [{{name: suite, run: [bash, suite], timeout: {timeout}, env: {{KEY: {{file: key}}}}}}]
faults: [{{at: 0s, for: 10m, inject: {MARKER}}}]"
        ));
        let trap = "trap 'sleep 0.5; [ -e on ] || touch clean; exit 130' INT";
        home.write("suite", &format!("{trap}; echo uses $KEY; while :; do sleep 0.1; done"));
        let mut drill = home.start("run s.yaml");
        drill.wait_for("suite | uses <redacted>").wait_for("fault 1: injected");
        let output = if timeout == "1h" { drill.interrupt() } else { drill.end() };
        assert!(home.path("clean").exists(), "{timeout}: {}", output.err);
    }
}

#[test]
fn program_may_have_the_name_of_a_folder() {
    let home = home_with("");
    home.write("pwd/settings.yaml", "vus: 10");
    home.run("run s.yaml -- pwd").expect(0, &["test pwd: exit code 0"]);
}

#[test]
fn command_of_serve_has_the_addresses_and_leaves_no_child() {
    let home = home_with("");
    home.write("suite", "setsid sleep 600 >/dev/null 2>&1 & echo $FIREDRILL_N1_CLIENT >address");
    home.run("serve --scenario s.yaml -- sh suite").expect(0, &[]);
    assert!(home.read("address").starts_with("127."));
    home.assert_nothing_left();
}

#[test]
fn only_server_is_cut_off_from_its_clients() {
    let home = home_with("");
    for fault in [
        "partition: {isolate: n1, clients: true}",
        "partition: {isolate: n1, clients: only}",
        "reset: {nodes: n1, clients: only}",
        "latency: {nodes: n1, clients: only, latency: 50ms}",
    ] {
        let mut command = home.command("inject --scenario s.yaml --for 200ms");
        command.arg(fault);
        home.run_command(command).expect(0, &["n1 | the clients"]);
    }
}

#[test]
fn fault_of_a_port_spares_the_other_ports() {
    let drill = |port: &str| {
        let home = Home::new();
        let scenario = format!(
            "name: ports
target: {{local: {{zones: {{dc1: 1}}}}}}
workload: {{client: store, model: register, rate: 50/s}}
steady_state: {{success: 50%, rate: 30%}}
faults: [{{at: 1s, for: 3s, inject: {{reset: {{nodes: n1, ports: [{port}]}}}}}}]
recover: 1s
checks: [{{availability: {{at_least: 90%}}}}]"
        );
        home.write("s.yaml", &scenario);
        home.run("run s.yaml -v")
    };
    drill("client").expect(1, &["port client: connection reset"]);
    drill("peer").expect(3, &["port peer: connection reset", "(idle-link)", "ok    availability"]);
    drill("admin").expect(2, &["port `admin` is not defined", "client, peer"]);
    drill("7000").expect(2, &["use the names in the target's `ports`"]);
}

#[test]
fn event_needs_no_heal_and_probes_name_nodes() {
    let home = home_with(
        r#"workload: {client: store, model: register, rate: 50/s}
steady_state: {success: 50%, rate: 30%}
probes: [{name: port, tcp: {address: "{nodes.n1.client}"}}]
faults: [{at: 1s, inject: {command: {inject: [sh, -c, "echo poison >>sent"], once: true}}}]
recover: 2s
checks: [linearizable, {probe: {name: port}}]"#,
    );
    home.run("run s.yaml").expect(0, &["probe: port: held"]);
    assert_eq!(home.read("sent"), "poison\n");
    home.run("run s.yaml --set faults.0.inject.command.inject=['false']").expect(3, &[]);
    home.run("plan s.yaml --set faults.0.for=1s").expect(2, &["remove `for`"]);
    home.run("plan s.yaml --set probes.0.tcp.address='{nodes.n9.client}'").expect(2, &["nodes.n9"]);
}

#[test]
fn each_list_of_steps_has_env_and_until() {
    let step = |list: &str| {
        format!(
            "[{{run: [sh, log, run], until: [sh, log, until], env: {{KEY: {{file: key}}, LIST: '{list}'}}}}]"
        )
    };
    let home = home_with(&format!(
        "inject_only: true\nrecover: 0s\nsetup: {}\ninitialize: {}
faults: [{{at: 0s, inject: {{disaster: {{nodes: n1, restore: {}}}}}, failback: {}}}]",
        step("setup"),
        step("{nodes.n1}"),
        step("restore-{name}"),
        step("failback-{zone}"),
    ));
    // `until` succeeds at its second attempt.
    home.write("log", "echo $LIST $1 $KEY >>steps; [ $(grep -c ^$LIST steps) != 2 ]");
    let output = home.run("run s.yaml");
    let lists = ["setup", "n1", "restore-n1", "failback-dc1"];
    let lines =
        lists.map(|list| ["run", "until", "until"].map(|it| format!("{list} {it} {SECRET}\n")));
    assert_eq!(home.read("steps"), lines.concat().concat(), "{}", output.out);
}

#[test]
fn each_list_refuses_the_fields_of_others() {
    for (rest, error) in [
        ("tests: [{run: [a], sart: n1}]", "known: run, env, timeout, name, in, repeat, faults"),
        ("tests: [{run: [a], retry: true}]", "a test takes no `retry`"),
        ("tests: [{name: a}]", "missing field `run`"),
        ("tests: [{run: [a]}, {run: [a, b]}]", "another test has the name `a`"),
        ("tests: [{run: [a], repeat: true}]", "the plan needs an end"),
        ("tests: [{run: [a], env: {A: '{nodes.n9.client}'}}]", "nodes.n9.client"),
        ("tests: [{run: [a]}]\nsetup: [{run: [a], in: n1}]", "setup takes no `in`"),
    ] {
        home_with(&format!("{KILLS}{rest}")).run("plan s.yaml").expect(2, &[error]);
    }
}

#[test]
fn pause_between_faults_counts_from_a_slow_heal() {
    let home = home_with(
        "tests: [{run: [sh, -c, 'until grep -qs ihi log; do sleep 0.1; done'], timeout: 2m}]
faults:
  - every: 1s
    for: 1s
    inject: {command: {inject: [sh, -c, 'touch on; printf i >>log'], prove: [test, -e, 'on'], heal: [sh, -c, 'sleep 3; rm on; printf h >>log']}}",
    );
    let output = home.run("run s.yaml").expect(0, &[]);
    let text = format!("{}{}", output.out, output.err);
    assert!(
        text.find("fault 1: healed").unwrap() < text.find("fault 2: injecting").unwrap(),
        "{text}"
    );
}
