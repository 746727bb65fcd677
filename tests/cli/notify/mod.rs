//! Receives the notifications of real drills, and compares them with the documented requests of each service.
#![cfg(feature = "http")]

mod atlassian;
mod atlassian_site;
mod failures;

use std::net::TcpListener;
use std::path::Path;
use std::process::{Command, Stdio};

use firedrill_testkit::mock::{MockServer, Request, Response};
use firedrill_testkit::ports;
use firedrill_testkit::{Home, RunOutput, SHORT, WAIT_TIMEOUT, wait_up_to, with_faults};
use serde_json::{Value, json};

/// Has all characters that HTML, Slack, JSON or shells escape.
const TEXT: &str = "<b>1 & 2</b> \"x\" 'y' \\ \n\u{1f525}";

/// Starts a server that accepts every notification.
fn receiver() -> MockServer {
    MockServer::always(Response::status(200))
}

/// Runs a short drill with these receivers. Its fault is a command that has `TEXT` as an argument.
fn drill(home: &Home, notify: &[Value]) -> RunOutput {
    let flag = home.path("flag");
    let inject = json!(["sh", "-c", "touch \"$0\"", flag, TEXT]);
    let fault = json!({
        "at": "1s",
        "for": "1s",
        "inject": {"command": {
            "inject": inject,
            "prove": ["test", "-e", flag],
            "heal": ["rm", "-f", flag],
        }},
    });
    let scenario = with_faults(&format!("  - {fault}\n"));
    let labels = json!({ "note": TEXT });
    home.write("s.yaml", &format!("{scenario}\nlabels: {labels}\nnotify: {}\n", json!(notify)));
    let mut command = home.command("run s.yaml --json report.json");
    for name in ["http_proxy", "HTTP_PROXY", "all_proxy", "ALL_PROXY"] {
        command.env_remove(name);
    }
    home.run_command(command)
}

fn unescaped(html: &str) -> String {
    html.replace("&lt;", "<").replace("&gt;", ">").replace("&amp;", "&")
}

/// Asserts that an object has these fields and no others.
fn assert_fields(object: &Value, names: &[&str]) {
    let keys: Vec<&String> = object.as_object().unwrap().keys().collect();
    assert_eq!(keys, names, "{object}");
}

#[test]
fn receivers_get_their_documented_requests() {
    let home = Home::new();
    let receiver = receiver();
    let all = ["started", "injected", "healed", "finished"];
    let at = |path: &str| format!("{}{path}", receiver.url());
    let headers = json!({"X-Team": "im"});
    let login = json!({"username": "u", "password": "p"});
    let notify = [
        json!({"webhook": {"url": at("/hook?id=1"), "on": all, "headers": headers}}),
        json!({"slack": {"url": at("/slack"), "on": all}}),
        json!({"grafana": {"url": at("/grafana/"), "token": "t0ken", "dashboard": "abc"}}),
        json!({"elasticsearch": {"url": at("/es"), "index": "drills", "api_key": "a2V5"}}),
        json!({"pushgateway": {"url": at("/push"), "auth": login}}),
    ];
    let output = drill(&home, &notify).expect(0, &["PASS"]);
    assert!(!output.out.contains("not notified"), "{}", output.out);

    let hooks = receiver.requests_to("/hook?id=1");
    let events: Vec<Value> = hooks.iter().map(|hook| hook.json()["event"].clone()).collect();
    assert_eq!(events, all);
    assert!(hooks.iter().all(|hook| hook.method == "POST" && hook.headers["x-team"] == "im"));
    let hook = hooks[2].json();
    assert_eq!(hook["labels"]["note"], TEXT);
    assert!(hook["fault"]["what"].as_str().unwrap().contains(TEXT), "{hook}");

    // https://api.slack.com/docs/message-formatting
    let slack = receiver.requests_to("/slack");
    assert_eq!(slack.len(), 4);
    let message = slack[1].json();
    assert_fields(&message, &["text"]);
    let text = message["text"].as_str().unwrap();
    assert!(text.contains("&lt;b&gt;1 &amp; 2&lt;/b&gt; \"x\" 'y'"), "{text}");
    assert!(unescaped(text).contains(TEXT), "{text}");

    // https://grafana.com/docs/grafana/latest/developers/http_api/annotations/
    let annotations = receiver.requests_to("/grafana");
    let [annotation] = &annotations[..] else { panic!("{annotations:?}") };
    let method = annotation.method.as_str();
    let path = annotation.path.as_str();
    assert_eq!((method, path), ("POST", "/grafana/api/annotations"));
    assert_eq!(annotation.headers["authorization"], "Bearer t0ken");
    let annotation = annotation.json();
    assert_fields(&annotation, &["dashboardUID", "tags", "text", "time", "timeEnd"]);
    let fault = &hook["fault"];
    assert_eq!(
        (&annotation["time"], &annotation["timeEnd"]),
        (&fault["injected_ms"], &fault["healed_ms"])
    );
    let [from, to] = ["time", "timeEnd"].map(|name| annotation[name].as_i64().unwrap());
    assert!(to - from >= 1000 && from > 1_700_000_000_000, "{annotation}");
    assert_eq!(annotation["dashboardUID"], "abc");
    assert_eq!(annotation["tags"], json!(["firedrill", "short", "local"]));
    assert!(unescaped(annotation["text"].as_str().unwrap()).contains(TEXT), "{annotation}");

    // https://www.elastic.co/docs/reference/ecs/ecs-event
    let documents = receiver.requests_to("/es");
    assert!(documents.len() >= 4);
    for document in &documents {
        assert_eq!((document.method.as_str(), document.path.as_str()), ("POST", "/es/drills/_doc"));
        assert_eq!(document.headers["authorization"], "ApiKey a2V5");
        let document = document.json();
        // An index without a mapping recognizes a date only in this format.
        let time: jiff::Timestamp = document["@timestamp"].as_str().unwrap().parse().unwrap();
        assert!(time.as_millisecond() > 1_700_000_000_000);
        assert_eq!(document["event"]["category"], json!(["process"]));
        assert_eq!(document["labels"]["note"], TEXT);
    }
    let last = documents.last().unwrap().json();
    assert_eq!(last["event"]["outcome"], "success");
    assert!(last["event"]["duration"].as_u64().unwrap() > 3_000_000_000, "{last}");

    // https://github.com/prometheus/pushgateway#api
    let pushes = receiver.requests_to("/push");
    let [push, last_pass] = &pushes[..] else { panic!("{pushes:?}") };
    assert_eq!(push.path, "/push/metrics/job/firedrill/scenario/short");
    assert_eq!(last_pass.path, "/push/metrics/job/firedrill/scenario/short/target/local");
    assert_eq!(
        (push.method.as_str(), push.headers["authorization"].as_str()),
        ("PUT", "Basic dTpw")
    );
    assert!(
        push.body.ends_with('\n') && push.body.contains("verdict=\"pass\"} 1"),
        "{}",
        push.body
    );
}

#[test]
fn refused_notification_is_sent_again() {
    let fail_twice =
        |request: &Request| Response::status(if request.repetition < 2 { 500 } else { 200 });
    let home = Home::new();
    let receiver = MockServer::start(fail_twice);
    let notify = [json!({"webhook": {"url": receiver.url(), "on": ["started"]}})];
    let output = drill(&home, &notify).expect(0, &["PASS"]);
    assert!(!output.out.contains("not notified"), "{}", output.out);
    let bodies: Vec<Value> = receiver.requests_to("/").iter().map(Request::json).collect();
    assert_eq!(bodies.len(), 3);
    assert!(bodies.iter().all(|body| body["event"] == "started" && *body == bodies[0]));
}

#[test]
fn name_with_markup_is_refused_before_the_drill() {
    let home = Home::new();
    home.write("s.yaml", &SHORT.replace("name: short", &format!("name: {}", json!(TEXT))));
    home.run("run s.yaml").expect(2, &["expected a name of letters, digits"]);
}

/// Starts a server, which ends with `home`, because it has the TMPDIR of `home`.
fn serve(home: &Home, program: &str, arguments: &[String]) -> Option<()> {
    let log = std::fs::File::create(home.path("server.log")).unwrap();
    let mut server = Command::new(program);
    server.args(arguments).env("TMPDIR", home.path("tmp")).stdin(Stdio::null());
    server.stdout(log.try_clone().unwrap()).stderr(log).spawn().ok().map(drop)
}

/// Asks a server of this machine with curl.
fn curl_request(url: &str, options: &[&str]) -> Result<String, String> {
    let mut curl = Command::new("curl");
    curl.args(["--silent", "--show-error", "--fail-with-body", "--noproxy", "*"]);
    let output = curl.args(options).arg(url).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    if output.status.success() { Ok(text) } else { Err(text) }
}

#[test]
fn pushgateway_keeps_only_the_time_of_the_last_pass() {
    let home = Home::new();
    let port = ports::one();
    let listen = format!("--web.listen-address=127.0.0.1:{port}");
    if serve(&home, "prometheus-pushgateway", &[listen]).is_none() {
        println!("skipped: the Pushgateway is not installed (Debian: prometheus-pushgateway)");
        return;
    }
    let url = format!("http://127.0.0.1:{port}");
    let metrics = || curl_request(&format!("{url}/metrics"), &[]);
    wait_up_to(WAIT_TIMEOUT, "the Pushgateway answers", || metrics().map(drop));
    let value = |metrics: &str, name: &str| -> String {
        let of_drill = |line: &&str| line.starts_with(name) && line.contains("scenario=\"short\"");
        let line = metrics.lines().find(of_drill).unwrap_or_else(|| panic!("{name}: {metrics}"));
        line.rsplit_once(' ').unwrap().1.to_string()
    };
    drill(&home, &[json!({"pushgateway": {"url": url}})]).expect(0, &["PASS"]);
    let passed = metrics().unwrap();
    // A probe that never holds.
    let never =
        "probes: [{name: never, command: {run: ['false']}}]\nchecks: [{probe: {name: never}}, ";
    home.write("s.yaml", &home.read("s.yaml").replace("checks: [", never));
    home.run("run s.yaml").expect(1, &["FAIL"]);
    let failed = metrics().unwrap();
    let last_pass = "firedrill_last_pass_timestamp_seconds{";
    assert_eq!(value(&failed, last_pass), value(&passed, last_pass));
    let last_run = "firedrill_last_run_timestamp_seconds{";
    assert_ne!(value(&failed, last_run), value(&passed, last_run));
    let verdict = failed.lines().find(|line| line.contains("verdict=\"fail\""));
    assert!(verdict.is_some_and(|line| line.ends_with(" 1")), "{failed}");
    assert!(failed.contains("firedrill_availability_ratio{"), "{failed}");
    home.run("run s.yaml --set workload.rate=fast").expect(2, &[]);
    let refused = metrics().unwrap();
    assert_eq!(value(&refused, last_pass), value(&passed, last_pass));
    assert!(refused.contains("verdict=\"inconclusive\"} 1"), "{refused}");
    assert!(!refused.contains("firedrill_availability_ratio{"), "{refused}");
}

mod long {
    use super::*;

    #[test]
    fn opensearch_finds_the_events_by_their_time() {
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/lab/opensearch/run");
        if !Path::new(env!("CARGO_MANIFEST_DIR")).join("target/opensearch").exists() {
            println!("skipped: OpenSearch is not installed (tests/lab/opensearch/run fetch)");
            return;
        }
        let home = Home::new();
        let port = ports::one();
        let folder = home.path("opensearch").display().to_string();
        serve(&home, script, &["run".into(), folder, port.to_string()]).unwrap();
        let url = format!("http://127.0.0.1:{port}");
        // On a busy machine, the first write takes longer than firedrill waits before it sends an event again.
        let write = ["--header", "Content-Type: application/json", "--data", r#"{"a": "b"}"#];
        wait_up_to(5 * WAIT_TIMEOUT, "OpenSearch stores a document", || {
            let answer = curl_request(&format!("{url}/warm-up/_doc"), &write);
            answer.map(drop).map_err(|reason| format!("{reason}\n{}", home.read("server.log")))
        });
        drill(&home, &[json!({"elasticsearch": {"url": url, "index": "drills"}})])
            .expect(0, &["PASS"]);
        let query = json!({
            "query": {"bool": {"filter": [
                {"range": {"@timestamp": {"gte": "now-1h", "lte": "now"}}},
                {"term": {"event.provider.keyword": "firedrill"}},
            ]}},
            "sort": ["@timestamp"],
        });
        let is_json = ["--header", "Content-Type: application/json", "--data", &query.to_string()];
        curl_request(&format!("{url}/drills/_refresh"), &[]).unwrap();
        let found = curl_request(&format!("{url}/drills/_search"), &is_json).unwrap();
        let found: Value = serde_json::from_str(&found).unwrap();
        let mut hits = found["hits"]["hits"].as_array().unwrap().clone();
        // An event is sent again if the answer comes too late.
        hits.dedup_by_key(|hit| hit["_source"].clone());
        let events: Vec<&str> =
            hits.iter().map(|hit| hit["_source"]["event"]["action"].as_str().unwrap()).collect();
        assert_eq!(events, ["drill-started", "drill-injected", "drill-healed", "drill-finished"]);
        assert_eq!(hits[3]["_source"]["event"]["outcome"], "success");
        assert_eq!(hits[3]["_source"]["labels"]["note"], TEXT);
    }

    #[test]
    fn silent_receiver_is_reported_and_does_not_change_the_verdict() {
        let home = Home::new();
        let silent = TcpListener::bind("127.0.0.1:0").unwrap(); // the kernel accepts the connections
        let url = format!("http://{}", silent.local_addr().unwrap());
        let notify = [json!({"webhook": {"url": url}})];
        drill(&home, &notify).expect(0, &["PASS", "not notified: webhook: not all notifications"]);
        let report = home.read("report.json");
        assert!(report.contains("not all notifications were delivered"), "{report}");
    }
}
