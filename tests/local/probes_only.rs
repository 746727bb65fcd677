//! Drills without a workload: probes judge a system that others use.

use firedrill_testkit::Home;
use firedrill_testkit::ports;

/// A page on the address that firedrill assigns, and on a port that the probe knows. If MARK is a file name, the page
/// is broken after a restart.
const SERVER: &str = r#"
import http.server, os, sys, threading

listen, port, mark = sys.argv[1:]
status = 503 if os.path.exists(mark) else 200
if mark != 'none':
    open(mark, 'w').close()

class Page(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(status)
        self.end_headers()

    def log_message(self, *_):
        pass

def serve(host, port):
    http.server.ThreadingHTTPServer.request_queue_size = 1000
    http.server.ThreadingHTTPServer((host, int(port)), Page).serve_forever()

threading.Thread(target=serve, args=listen.rsplit(':', 1), daemon=True).start()
serve('127.0.0.1', port)
"#;

/// The web server is killed for two seconds.
const SCENARIO: &str = r#"
name: real-traffic
target: {local: {nodes: {web: a}, command: [python3, SERVER, "{listen.client}", "PORT", MARK], ports: [client]}}
probes: [{name: page, http: {url: "http://127.0.0.1:PORT/"}, every: 200ms}]
steady_state: {probes: [{probe: page}], wait: 5m}
faults:
  - {at: 1s, for: 2s, inject: {kill: {nodes: web}}}
checks:
  - probe: {name: page, within: 8s, from: heal}
  - node-deaths: {max: 0}
recover: 1s
"#;

/// `mark`: the file that tells the server of its restart, or `none`.
fn home(scenario: &str, mark: &str) -> Home {
    let home = Home::new();
    let free = ports::one();
    let server = home.write("server.py", SERVER);
    let text = scenario.replace("SERVER", server.to_str().unwrap());
    let text = text.replace("MARK", mark).replace("PORT", &free.to_string());
    home.write("s.yaml", &text);
    home
}

/// No line may describe clients or operations, because there are none. The proof of a heal names the links to and from
/// all clients.
fn assert_no_clients(text: &str) {
    let text = text.replace("(clients)", "");
    for word in ["operation", "client", "latency", "0/s", "of load", "enough work", "workload"] {
        assert!(!text.contains(word), "{word}: {text}");
    }
}

#[test]
fn try_samples_a_rare_probe_under_load() {
    let rest = "checks: [{availability: {at_least: 99%}}]
probes: [{name: lag, every: 1m, command: {run: [sh, -c, 'echo >>samples; wc -l <samples']}}]";
    let Some(home) = crate::usual_clients::home_with("requests: [{get: /}]", rest) else { return };
    let mut command = home.command("try s.yaml --set");
    command.arg("steady_state={wait: 3s, probes: [{probe: lag, at_most: 2}]}");
    home.run_command(command).expect(3, &["NOT READY", "probe lag: 3"]);
}

#[test]
fn probes_judge_a_drill_without_workload() {
    let home = home(SCENARIO, "none");
    let plan = home.run("plan s.yaml").expect(0, &["of observation, 1 fault", "probes: page"]);
    assert_no_clients(&plan.out);
    let outputs = "--json r.json --junit r.xml --metrics r.prom";
    let output = home.run(&format!("run s.yaml {outputs}"));
    let output = output.expect(
        0,
        &["PASS", "observation begins", "ok    probe: page: ", "; required within 8s of the heal"],
    );
    assert_no_clients(&output.out);
    assert_no_clients(&output.err);
    assert!(
        output.err.contains("steady state holds: the probes meet their limits"),
        "{}",
        output.err
    );
    let report: serde_json::Value = serde_json::from_str(&home.read("r.json")).unwrap();
    assert!(report["runs"][0].get("workload").is_none() && home.read("r.xml").contains("page"));
    for name in ["r.json", "r.xml", "r.prom"] {
        assert!(
            !home.read(name).contains("\"operations\"") && !home.read(name).contains("_operations")
        );
        assert!(!home.read(name).contains("availability_percent"));
    }
    let record = home.run_folder();
    let again = home.run(&format!("check {}", record.display()));
    assert_no_clients(&again.expect(0, &["PASS", "ok    probe: page: "]).out);
    let requests =
        home.run(&format!("check {} --model register", record.join("history.jsonl.zst").display()));
    requests.expect(2, &["judges the operations of clients, but the drill has no `workload`"]);
    home.assert_nothing_left();
}

#[test]
fn failing_probe_fails_the_drill() {
    let home = home(&SCENARIO.replace("within: 8s", "within: 2s"), "mark");
    home.run("run s.yaml").expect(1, &["FAIL  probe: ", "page not back after", "status 503"]);
}

#[test]
fn planning_refuses_what_needs_clients() {
    for (line, from, to, message) in [
        (1, "probes: [{name: page", "labels: {x: y} #", "a `workload`, `tests`, or `probes`"),
        (9, "node-deaths: {max: 0}", "linearizable", "`linearizable` judges the operations"),
        (9, "node-deaths: {max: 0}", "availability: {at_least: 1%}", "`availability` judges"),
        (9, "node-deaths: {max: 0}", "redundancy: {within: 5s}", "the state of members"),
        (4, "wait: 5m", "success: 50%", "`success` judges the operations of clients"),
        (6, "nodes: web", "nodes: leader", "`kill` needs the leader"),
        (10, "recover: 1s", "fail_fast: true", "`fail_fast` judges the operations"),
        (
            10,
            "recover: 1s",
            "guards: [{abort_when: {availability: 9%, for: 1s}}]",
            "`availability` judges the operations",
        ),
    ] {
        let scenario = SCENARIO.trim_start().replace(from, to);
        let scenario = match line {
            1 => scenario.split("steady_state").next().unwrap().to_string(),
            _ => scenario,
        };
        let output = home(&scenario, "none").run("plan s.yaml").expect(2, &[]);
        let place = format!("s.yaml:{line}:");
        let errors = output.err.lines().filter(|text| text.starts_with("s.yaml:"));
        assert!(errors.count() == 1 && output.err.starts_with(&place), "{to}: {}", output.err);
        assert!(output.err.contains(message) && output.err.contains(" = "), "{to}: {}", output.err);
    }
}

mod long {
    use super::*;

    #[test]
    fn probe_that_fails_for_too_long_aborts_the_drill() {
        let guard = "guards: [{abort_when: {probe: page, for: 600ms}}]\nrecover: 1s";
        let scenario = SCENARIO.replace("for: 2s", "for: 5m").replace("recover: 1s", guard);
        let home = home(&scenario, "none");
        let output = home.run("run s.yaml").expect(3, &["ABORTING", "page", "fault 1: healed"]);
        assert!(!output.out.contains("PASS"), "{}", output.out);
        home.assert_nothing_left();
    }

    #[test]
    fn blind_guard_prevents_the_fault_unless_that_is_allowed() {
        let blind = "probes:\n  - {name: errors, command: {run: [echo, NaN]}, every: 200ms}\n  - {name: page";
        let scenario = SCENARIO.replace("probes: [{name: page", blind).replace("200ms}]", "200ms}");
        let scenario = scenario
            .replace("  - probe: {name: page, within: 8s, from: heal}\n", "")
            .replace("probes: [{probe: page}], wait: 5m", "wait: 1s");
        let guarded = |more: &str| {
            let guard =
                format!("guards: [{{abort_when: {{probe: errors, for: 1s{more}}}}}]\nrecover: 1s");
            home(&scenario.replace("recover: 1s", &guard), "none").run("run s.yaml -v")
        };
        let output = guarded(", above: 1%").expect(3, &["probe errors", "NaN"]);
        assert!(!output.err.contains("injecting"), "{}", output.err);
        guarded(", above: 1%, on_no_data: continue")
            .expect(0, &["guards: probe errors had no result for"]);
    }
}
