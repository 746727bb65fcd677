//! Neither the load nor the machine of a drill decides its verdict.

use firedrill_testkit::Home;
use firedrill_testkit::containers::{docker, engine};

/// Stores texts, and answers 503 while it has more than 60 connections. With `DEAF`, it stores nothing after a pause.
const SERVER: &str = r#"
import http.server, json, os, threading, time
while time.process_time() < float(os.environ.get("WORK", 0)): pass
stored, last, is_deaf = [], None, False
class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    wbufsize = -1
    def do_GET(self):
        body = self.rfile.read(int(self.headers["Content-Length"] or 0))
        watch()
        if body and not is_deaf: stored.append(json.loads(body)["text"])
        answer = json.dumps(stored).encode()
        self.send_response(503 if threading.active_count() > 60 else 200)
        self.send_header("Content-Length", len(answer)); self.end_headers(); self.wfile.write(answer)
    do_POST = do_GET
    def log_message(self, *arguments): pass
def watch():
    global last, is_deaf
    if "DEAF" in os.environ and len(stored) > 20 and last and time.time() - last > 1.5:
        is_deaf = True
        stored.extend(["of others"] * (-len(stored) % 50))
    last = time.time()
http.server.ThreadingHTTPServer.request_queue_size = 256
http.server.ThreadingHTTPServer(("", 8000), Handler).serve_forever()
"#;

/// `settings`: further fields of the service. `rest`: the scenario without its target.
fn project(settings: &str, rest: &str) -> Option<Home> {
    if !engine() {
        return None;
    }
    let home = Home::new();
    let command = serde_json::json!(["python3", "-c", SERVER]);
    let web = format!("image: firedrill/patroni, init: true, entrypoint: {command}, {settings}");
    home.write("compose.yaml", &format!("services:\n  web: {{{web}}}\n"));
    let target = "target: {docker: {compose: compose.yaml, ports: {client: 8000}}}";
    home.write("s.yaml", &format!("{target}\n{rest}"));
    Some(home)
}

#[test]
fn load_keeps_few_connections_also_after_an_outage() {
    let rest = "workload: {client: http, model: requests, rate: 40/s, timeout: 10s}
faults: [{at: 4s, for: 3s, inject: {pause: {nodes: web}}}]
recover: 5s
checks: [recovery: {within: 3s, from: heal}]";
    let Some(home) = project("", rest) else { return };
    home.run("run s.yaml").expect(0, &[]);
}

#[test]
fn list_that_grew_until_a_fault_is_not_taken_for_a_cut_one() {
    let rest = "workload:
  model: set
  rate: 10/s
  keys: 1
  client:
    http:
      operations:
        insert: {post: /, json: {text: '{value}'}}
        elements: {get: /, values: '$[*]'}
faults: [{at: 4s, for: 2s, inject: {pause: {nodes: web}}}]
recover: 2s
checks: [lost-writes: {wait: 1s}]";
    let Some(home) = project("environment: [DEAF=yes]", rest) else { return };
    home.run("run s.yaml").expect(1, &["explain lost-write"]);
}

#[test]
fn network_with_a_container_of_others_is_one_leftover() {
    let label = format!("web-{:08x}", rand::random::<u32>());
    let rest = "workload: {client: http, model: requests, rate: 10/s}
faults: [{at: 3s, for: 5s, inject: {pause: {nodes: web}}}]
recover: 1s
checks: [availability: {at_least: 1%}]";
    let Some(home) = project(&format!("labels: [{label}]"), rest) else { return };
    let mut drill = home.start("run s.yaml --json r.json");
    drill.wait_for("web is ready");
    let network = docker(&format!("ps --filter label={label} --format {{{{.Networks}}}}"));
    let sleep = "--entrypoint sleep firedrill/redis 600";
    let other = docker(&format!("run --detach --network {network} {sleep}"));
    let output = drill.end();
    docker(&format!("rm --force {other}"));
    home.run("heal --machine").expect(0, &[]);

    output.expect(4, &["has active endpoints"]);
    let report: serde_json::Value = serde_json::from_str(&home.read("r.json")).unwrap();
    assert_eq!(report["runs"][0]["left_behind"].as_array().unwrap().len(), 1, "{report}");
    assert!(!docker("network ls --format {{.Name}}").contains(&network));
}

mod long {
    use super::{docker, project};

    const RESTART: &str = "workload: {client: http, model: requests, rate: 10/s}
faults: [{at: 5s, for: 1s, inject: {kill: {nodes: web}}}]
recover: 3s
checks: [recovery: {within: 4s, from: heal}]";

    /// Containers that use all processors, until they are dropped.
    struct OtherProgram(String);

    impl OtherProgram {
        fn start() -> OtherProgram {
            let processors = std::thread::available_parallelism().unwrap().get();
            let run = "run --detach --entrypoint sha256sum firedrill/redis /dev/zero";
            OtherProgram((0..processors).map(|_| docker(run) + " ").collect())
        }
    }

    impl Drop for OtherProgram {
        fn drop(&mut self) {
            docker(&format!("rm --force {}", self.0));
        }
    }

    #[test]
    fn starved_node_has_no_verdict_but_a_slow_one_fails() {
        let Some(home) = project("cpu_shares: 128, environment: [WORK=1]", RESTART) else { return };
        home.run("run s.yaml").expect(0, &[]);
        let other = OtherProgram::start();
        let expected = ["kept nodes from running", "repeating the drill: attempt 2 of 2"];
        home.run("run s.yaml --retries 1").expect(3, &expected);
        drop(other);

        // The first needs that much time, and the second waits for its own quota.
        for settings in ["environment: [WORK=6]", "cpus: 0.15, environment: [WORK=1]"] {
            let home = project(settings, RESTART).unwrap();
            home.run("run s.yaml").expect(1, &["explain recovery-too-slow"]);
        }
    }
}
