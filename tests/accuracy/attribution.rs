//! Real drills in which firedrill must neither miss a failure of the system nor charge its own slowness to it.

use serde_json::Value;

use firedrill_testkit::Home;

/// Returns the case with this name in the report `j.json`.
fn case(home: &Home, name: &str) -> Value {
    let report: Value = serde_json::from_str(&home.read("j.json")).unwrap();
    let cases = report["runs"][0]["cases"].as_array().unwrap();
    cases.iter().find(|case| case["name"] == name).unwrap().clone()
}

/// Serves each GET, and each POST unless a file exists.
#[cfg(feature = "http")]
const SERVICE: &str = r#"
import http.server, os, sys
class Service(http.server.BaseHTTPRequestHandler):
    def serve(self):
        self.send_response(503 if self.command == "POST" and os.path.exists(sys.argv[2]) else 200)
        self.send_header("Content-Length", "0")
        self.end_headers()
    do_GET = do_POST = serve
    def log_message(self, *_):
        pass
host, port = sys.argv[1].rsplit(":", 1)
http.server.ThreadingHTTPServer.request_queue_size = 1000
http.server.ThreadingHTTPServer((host, int(port)), Service).serve_forever()
"#;

/// Writes a drill of 3 s without faults. Its client runs `setup`, and then `answer` for each question `$line` with the
/// ID `$i`.
fn exec_drill(setup: &str, answer: &str, workload: &str, check: &str) -> Home {
    let home = Home::new();
    let client = format!(
        r#"{setup}; read -r hello; i=0
say() {{ echo '{{"id":'$i",$1}}"; }}
while read -r line; do i=$((i+1)); case "$line" in
  *replica*|*prepare*|*leader*) say '"unsupported":true' ;;
  *) {answer} ;;
esac; done"#
    );
    home.write("client", &client);
    let scenario = format!(
        "name: exec
target: {{local: {{zones: {{dc1: 1}}}}}}
workload: {{client: {{exec: {{command: [sh, client]}}}}, keys: 1, {workload}}}
duration: 3s
checks: [{check}]
"
    );
    home.write("s.yaml", &scenario);
    home
}

const PAGE: &str = r#"say '"ok":{"value":200}'"#;

#[test]
fn drops_of_a_saturated_runner_are_inconclusive() {
    let workload = "model: requests, rate: 200000/s, workers: 20, timeout: 10s";
    let home = exec_drill(":", PAGE, workload, "{availability: {at_least: 99%}}");
    home.run("run s.yaml --json j.json --set duration=1s").expect(3, &[]);
    assert_eq!(case(&home, "availability")["code"], "runner-busy");
}

mod long {
    use super::*;

    #[cfg(feature = "http")]
    #[test]
    fn recovery_does_not_pass_while_a_rare_request_is_down() {
        let home = Home::new();
        let service = home.write("service.py", SERVICE);
        let down = home.path("down");
        let service = service.display();
        let down = down.display();
        let scenario = format!(
            "name: rare
target:
  local: {{nodes: {{a: dc1}}, ports: [client], command: [python3, {service}, '{{listen.client}}', {down}]}}
workload:
  client: {{http: {{requests: [{{get: /, weight: 999}}, {{post: /}}]}}}}
  model: requests
  rate: 20/s
  timeout: 10s
steady_state: {{window: 900ms, success: 50%, rate: 10%}}
faults:
  - at: 1s
    for: 3s
    inject: {{command: {{inject: [touch, {down}], prove: [test, -e, {down}], heal: [rm, -f, {down}]}}}}
duration: 6s
checks: [{{recovery: {{within: 2s}}}}]
"
        );
        home.write("s.yaml", &scenario);
        let output = home.run("run s.yaml --yes --json j.json");
        assert!(matches!(output.code, Some(1 | 3)), "{output:?}");
        let recovery = case(&home, "recovery");
        assert_ne!(recovery["status"], "pass", "{recovery}");
        // On a busy machine the other request may be late, too.
        let is_named = recovery["summary"].as_str().unwrap().contains("request 2 of the mix");
        assert!(is_named || recovery["code"] != "too-uncertain", "{recovery}");
    }

    #[test]
    fn log_without_an_acknowledged_append_is_inconclusive() {
        let answer = r#"case "$line" in *read-log*) say '"ok":{"messages":[]}' ;; *) say '"ok":"done"' ;; esac"#;
        let home = exec_drill(":", answer, "model: log, rate: 20/s, workers: 3", "log");
        home.run("run s.yaml --json j.json").expect(3, &[]);
        assert_eq!(case(&home, "log")["code"], "no-success");
    }

    #[test]
    fn slow_start_of_clients_is_not_charged_to_the_system() {
        // Each child is retired at its second call.
        let answer = format!(r#"if [ $i = 2 ]; then say '"unknown":"reset"'; else {PAGE}; fi"#);
        let check = "{availability: {at_least: 45%}}, {latency: {max: 1900ms}}";
        let home = exec_drill("sleep 2", &answer, "model: requests, rate: 5/s, timeout: 1s", check);
        home.run("run s.yaml").expect(0, &["PASS"]);
        home.assert_nothing_left();
    }

    #[test]
    fn drops_of_a_slow_system_fail() {
        let workload = "model: requests, rate: 20/s, workers: 2, timeout: 10s";
        let check = "{availability: {at_least: 60%}}";
        let home = exec_drill(":", &format!("sleep 1; {PAGE}"), workload, check);
        home.run("run s.yaml --json j.json").expect(1, &[]);
        assert_eq!(case(&home, "availability")["code"], "availability-too-low");
    }
}
