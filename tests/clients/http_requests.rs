//! Drills a web service with users who log in, read and post, and compares the results with the service's own log.
#![cfg(feature = "http")]

use std::collections::BTreeMap;
use std::fs;

use firedrill_testkit::mock::{MockServer, Response};
use firedrill_testkit::{Home, RunOutput};

/// A service with sessions, each of which ends after 20 requests. It writes a line for each request: the method, the
/// path, the status and the body.
const SERVICE: &str = r#"
import http.server, itertools, json, sys, urllib.parse
host, port = sys.argv[1].rsplit(":", 1)
log = open(sys.argv[2], "a", buffering=1)
sessions, numbers, posted = {}, itertools.count(1), set()
class Service(http.server.BaseHTTPRequestHandler):
    protocol_version, disable_nagle_algorithm = "HTTP/1.1", True
    def reply(self, status, text="", cookie=None):
        log.write(f"{self.command} {self.path} {status} {self.body}\n")
        self.send_response(status)
        if status == 302:
            self.send_header("Location", "/login")
        if cookie:
            self.send_header("Set-Cookie", f"session={cookie}; Path=/; HttpOnly; Secure; Domain=shop.example")
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text.encode())
    def serve(self):
        self.body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        if self.headers.get("X-Api-Key") != "Gr&en Eggs":
            return self.reply(403)
        if self.path == "/login" and self.command == "GET":
            return self.reply(200, "Please log in.")
        if self.path == "/login":
            form = urllib.parse.parse_qs(self.body)
            fits = form == {"user": ["drill & co"], "password": ["Gr&en Eggs"]}
            cookie = str(next(numbers))
            sessions[cookie] = 20
            return self.reply(200, "", cookie) if fits else self.reply(401)
        cookie = self.headers.get("Cookie", "").removeprefix("session=")
        if sessions.get(cookie, 0) == 0:
            return self.reply(302 if self.command == "GET" else 401)
        sessions[cookie] -= 1
        if self.path == "/messages":
            message, key = json.loads(self.body), self.headers["Idempotency-Key"]
            fits = message == {"text": f"drill {key}", "count": 1, "to": ["all", None]} and key not in posted
            posted.add(key)
            return self.reply(201 if fits else 409, '{"id": 1}')
        self.reply(502 if self.path == "/broken" else 200, '{"messages": []}')
    do_GET = do_POST = do_PUT = do_PATCH = do_DELETE = serve
    def log_message(self, *_):
        pass
http.server.ThreadingHTTPServer.request_queue_size = 1000
http.server.ThreadingHTTPServer((host, int(port)), Service).serve_forever()
"#;

const SCENARIO: &str = r#"
name: users
target:
  local:
    nodes: {a: dc1}
    command: [python3, SERVICE, '{listen.client}', LOG]
    ports: [client]
workload:
  client:
    http:
      url: http://{address}/
      headers: {X-Api-Key: {env: API_KEY}}
      login: {post: /login, form: {user: drill & co, password: {env: API_KEY}}}
      requests:
        - {get: /timeline, weight: 8, contains: '"messages"'}
        - post: /messages
          headers: {Idempotency-Key: "{id}"}
          json: {text: "drill {id}", count: 1, to: [all, null]}
          status: 201
          weight: 3
        - {put: "/users/{key}?full=1", body: "name={id}", status: [2xx, 304]}
  model: requests
  rate: 100/s
  workers: 5
  timeout: 10s
steady_state: {window: 900ms, success: 50%, rate: 10%}
checks: [{availability: {at_least: 1%}}]
duration: 4s
"#;

fn home(scenario: &str) -> Home {
    let home = Home::new();
    home.write("service.py", SERVICE);
    let at = |name: &str| home.path(name).display().to_string();
    let text = scenario.replace("SERVICE", &at("service.py")).replace("LOG", &at("requests.log"));
    home.write("s.yaml", &text);
    home
}

fn run(home: &Home, arguments: &str, env: &[(&str, &str)]) -> RunOutput {
    let mut command = home.command(arguments);
    command.env("API_KEY", "Gr&en Eggs").envs(env.iter().copied());
    home.run_command(command)
}

/// How many requests the service answered, by method, path without its last number, and status.
fn answered(home: &Home) -> BTreeMap<String, u64> {
    let mut counts = BTreeMap::new();
    for line in home.read("requests.log").lines() {
        let [method, path, status] = line.split(' ').collect::<Vec<_>>()[..3] else { panic!() };
        let path = path.split('?').next().unwrap().trim_end_matches(|c: char| c.is_ascii_digit());
        *counts.entry(format!("{method} {path} {status}")).or_default() += 1;
    }
    counts
}

#[test]
fn weighted_requests_of_users_reach_the_service() {
    let home = home(SCENARIO);
    let output = run(&home, "run s.yaml --json j.json", &[]).expect(0, &["PASS"]);
    let report: serde_json::Value = serde_json::from_str(&home.read("j.json")).unwrap();
    let operations = report.pointer("/runs/0/operations").unwrap_or_else(|| panic!("{report}"));
    let [invoked, ok] = ["invoked", "ok"].map(|name| operations[name].as_u64().unwrap());
    assert_eq!(invoked, ok, "{}", output.out);
    let answered = answered(&home);
    let count = |name: &str| answered.get(name).copied().unwrap_or_default();
    // One GET comes from the preparation of the drill.
    let sent =
        [count("GET /timeline 200") - 1, count("POST /messages 201"), count("PUT /users/ 200")];
    assert_eq!(sent.iter().sum::<u64>(), invoked, "{answered:?}");
    for (sent, weight) in sent.into_iter().zip([8, 3, 1]) {
        assert!(sent.abs_diff(invoked * weight / 12) <= 4, "{weight} of 12: {answered:?}");
    }
    // Each session ends after 20 requests, and a rejected request is sent again after a login.
    let redirected = count("GET /timeline 302");
    let rejected = redirected + count("POST /messages 401") + count("PUT /users/ 401");
    assert!(redirected > 0 && count("POST /login 200") >= rejected, "{answered:?}");
    assert!(count("POST /login 200") <= rejected + 5, "{answered:?}");
    // Neither the report nor the files of the run contain the secret.
    assert!(!output.err.contains("clear text"), "{}", output.err);
    let mut texts = vec![output.err, output.out, home.read("j.json")];
    for file in fs::read_dir(home.run_folder()).unwrap().map(|entry| entry.unwrap().path()) {
        let Ok(bytes) = fs::read(&file) else { continue }; // a folder
        let is_packed = file.extension().is_some_and(|extension| extension == "zst");
        let bytes = if is_packed { zstd::stream::decode_all(&bytes[..]).unwrap() } else { bytes };
        texts.push(String::from_utf8_lossy(&bytes).into_owned());
    }
    assert!(texts.len() > 4);
    let secret = texts.iter().find(|text| text.contains("Gr&en") || text.contains("Gr%26en"));
    assert_eq!(secret, None);
}

#[test]
fn requests_that_cannot_be_sent_are_refused_with_a_remedy() {
    let refused = |from: &str, to: &str, line: u32, expected: &[&str]| {
        assert!(SCENARIO.contains(from), "{from}");
        let home = home(&SCENARIO.replacen(from, to, 1));
        let place = format!("s.yaml:{line}:");
        run(&home, "plan s.yaml", &[]).expect(2, &[&[place.as_str()], expected].concat());
    };
    let timeline = "get: /timeline";
    refused(timeline, "get: timeline", 15, &["begins with `/`", "the host belongs in `url`"]);
    refused(timeline, "get: /a b", 15, &["cannot contain ' '", "`%20`"]);
    refused(timeline, "get: '/{keys}'", 15, &["unknown placeholder `{keys}`", "{id}"]);
    refused(timeline, "fetch: /", 15, &["unknown field `fetch`"]);
    refused(timeline, "json: 1", 15, &["a request without a method", "get, head, post"]);
    refused(timeline, "head: /", 15, &["a HEAD request has no content", "use `get`"]);
    refused(timeline, "get: /, post: /", 15, &["two methods", "a request for each"]);
    refused("weight: 8", "weight: 0", 15, &["from 1 to 1000000"]);
    refused("body: ", "form: {a: b}, body: ", 21, &["two bodies", "only one of"]);
    refused("\"name={id}\"", "\"a\\nb\"", 21, &["a line break", "body: {file: PATH}"]);
    refused("status: 201", "status: 2x", 19, &["invalid HTTP status `2x`", "`2xx`"]);
    refused("\"{id}\"", "\"a\\nb\"", 17, &["`Idempotency-Key` contains a line break"]);
    refused("Idempotency-Key", "Idempotency Key", 17, &["invalid name of a header"]);
    refused("Idempotency-Key", "Content-Length", 17, &["sets the header `Content-Length` itself"]);
    refused("{address}/", "{address}/?a=b", 11, &["cannot be appended", "to the paths"]);
    refused("{address}/", "{address}:80/", 11, &["`{address.PORT}`"]);
    refused("{address}/", "{address.web}/", 11, &["unknown port `web`", "known: client"]);
    refused("{post: /login", "{weight: 2, post: /login", 13, &["`login` has no `weight`"]);
    refused("url: http://{address}/", "path: /", 11, &["`path` has no effect", "- get: /"]);
    refused("{env: API_KEY}}}", "{env: NOT_SET}}}", 13, &["variable NOT_SET is not set"]);
    let home = home(SCENARIO);
    run(&home, "plan s.yaml", &[("API_KEY", "a\nb")])
        .expect(2, &["s.yaml:12:", "{env: API_KEY} contains a line break"]);
}

mod long {
    use super::*;

    #[test]
    fn path_is_appended_to_the_url() {
        let start = SCENARIO.find("      requests:").unwrap();
        let end = SCENARIO.find("  model:").unwrap();
        let home = home(&SCENARIO.replace(&SCENARIO[start..end], "      path: /cart/{key}\n"));
        run(&home, "run s.yaml", &[]).expect(0, &["PASS"]);
        assert!(answered(&home).contains_key("GET /cart/ 200"), "{:?}", answered(&home));
    }

    #[test]
    fn report_counts_unexpected_answers_by_request() {
        let requests = "requests:
        - {get: /timeline, weight: 20}
        - {get: /timeline, contains: '\"massages\"'}
        - {delete: /broken}
        - {get: /timeline, status: 201-204}
  model: requests";
        let (begin, rest) = SCENARIO.split_once("requests:\n").unwrap();
        let (_, end) = rest.split_once("  model: requests").unwrap();
        let home = home(&format!("{begin}{requests}{end}"));
        run(&home, "run s.yaml --set checks.0.availability.at_least=100%", &[]).expect(
            1,
            &[
                "GET /timeline: no \"massages\" in the answer",
                ": DELETE /broken: status 502",
                ": GET /timeline: status 200",
            ],
        );
    }

    #[test]
    fn clients_do_not_use_the_proxies_of_the_environment() {
        let proxy = MockServer::always(Response::status(502));
        let home = home(SCENARIO);
        let url = proxy.url();
        let proxies = ["http_proxy", "HTTP_PROXY", "ALL_PROXY"].map(|name| (name, url.as_str()));
        run(&home, "run s.yaml", &proxies).expect(0, &["PASS"]);
        assert!(proxy.requests().is_empty(), "{proxy:?}");
    }
}
