//! A server for all five models with one planted fault at a time. Each fault fails with its code, and the same server
//! without it passes.

use std::collections::HashMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use firedrill_testkit::mock::{MockServer, Request, Response};
use serde_json::{Value, json};

use super::{codes, drill, scenario};

const PAGE: usize = 10;
/// How far the replica of [`Fault::ReadsStale`] lags behind.
const LAG: Duration = Duration::from_millis(600);

#[derive(Debug, Clone, Copy, PartialEq)]
enum Fault {
    None,
    /// Acknowledges from a buffer, which is lost in every second case.
    AcknowledgesEarly,
    /// Repeats every second write after the next one, as a proxy with retries does.
    StoresTwice,
    /// The cursor skips the second page.
    LosesPage,
    ReadsStale,
    /// Appends a letter to every second value.
    Damages,
    /// Also stores every second value under the other key.
    Leaks,
}

/// Each object is the list of its writes.
struct Server {
    fault: Fault,
    objects: HashMap<String, Vec<(u64, Value, Instant)>>,
    /// The ids have gaps, and all keys share them.
    last_id: u64,
    writes: u64,
    retries: HashMap<String, Value>,
}

impl Server {
    fn start(fault: Fault, model: &str) -> MockServer {
        let (objects, retries) = Default::default();
        let mut server = Server { fault, objects, last_id: 1 << 40, writes: 0, retries };
        // The data of others, and of an earlier run.
        let others = if model == "counter" { json!([70, 5]) } else { json!(["hi", "fd00v0-1"]) };
        for (key, value) in ["0", "1"].iter().flat_map(|key| [(key, &others[0]), (key, &others[1])])
        {
            server.store(key, value.clone());
        }
        let server = Mutex::new(server);
        MockServer::start(move |request| server.lock().unwrap().respond(request))
    }

    fn store(&mut self, key: &str, value: Value) -> u64 {
        self.last_id += 3;
        self.objects.entry(key.into()).or_default().push((self.last_id, value, Instant::now()));
        self.last_id
    }

    fn write(&mut self, key: &str, mut value: Value) -> Response {
        self.writes += 1;
        // The first writes are the trial.
        let fault =
            if self.writes > 8 && self.writes.is_multiple_of(2) { self.fault } else { Fault::None };
        match fault {
            Fault::Damages => value = format!("{}x", value.as_str().unwrap()).into(),
            Fault::Leaks => _ = self.store(if key == "0" { "1" } else { "0" }, value.clone()),
            _ => {}
        }
        let id = self.store(key, value.clone());
        if let Some(earlier) = self.retries.remove(key) {
            self.store(key, earlier);
        } else if fault == Fault::StoresTwice {
            self.retries.insert(key.into(), value);
        } else if fault == Fault::AcknowledgesEarly {
            self.objects.get_mut(key).unwrap().pop();
        }
        Response::status(201).body(json!({"id": id}).to_string())
    }

    fn respond(&mut self, request: &Request) -> Response {
        let (path, query) = request.path.split_once('?').unwrap_or((&request.path, ""));
        let (key, action) = path[1..].split_once('/').unwrap();
        let lag = if self.fault == Fault::ReadsStale { LAG } else { Duration::ZERO };
        let all = self.objects.get_mut(key).unwrap();
        let visible = &all[..all.partition_point(|(.., at)| at.elapsed() >= lag)];
        match action {
            "write" => self.write(key, request.json()["value"].clone()),
            "cas" if all.last().unwrap().1 != request.json()["if"] => Response::status(412),
            "cas" => self.write(key, request.json()["value"].clone()),
            "last" | "take" if visible.is_empty() => Response::status(404),
            "last" => Response::json(json!({"value": visible.last().unwrap().1})),
            "take" => Response::json(json!({"value": all.remove(0).1})),
            "sum" => {
                let sum: i64 = visible.iter().map(|(_, n, _)| n.as_i64().unwrap()).sum();
                Response::json(json!({"value": sum}))
            }
            _ => {
                let after = query.strip_prefix("after=").map_or(0, |id| id.parse().unwrap());
                let rest = &visible[visible.partition_point(|(id, ..)| *id <= after)..];
                let skips = self.fault == Fault::LosesPage && after == 0 && rest.len() > 2 * PAGE;
                let last = if skips { 2 * PAGE } else { PAGE };
                let end = rest.get(last).map(|_| rest[last - 1].0);
                let items: Vec<_> = rest.iter().take(PAGE).map(|e| json!({"text": e.1})).collect();
                Response::json(json!({"items": items, "end": end}))
            }
        }
    }
}

fn operations(model: &str) -> String {
    let write = "post: '/{key}/write', json: {value: '{value}'}, status: 201";
    let list = "values: '$.items[*].text', next: {token: $.end, query: after}";
    let cas = "put: '/{key}/cas', json: {if: '{from}', value: '{value}'}";
    let operations = match model {
        "set" => format!("insert: {{{write}}}, elements: {{get: '/{{key}}/list', {list}}}"),
        "log" => format!(
            "append: {{{write}, offset: $.id}}, \
             read-log: {{get: '/{{key}}/list?after={{after}}', {list}}}"
        ),
        "register" => format!(
            "write: {{{write}}}, read: {{get: '/{{key}}/last', value: $.value}}, cas: {{{cas}}}"
        ),
        "counter" => format!("add: {{{write}}}, total: {{get: '/{{key}}/sum', value: $.value}}"),
        _ => format!("enqueue: {{{write}}}, dequeue: {{post: '/{{key}}/take', value: $.value}}"),
    };
    format!("operations: {{{operations}}}")
}

fn check_of(model: &str) -> &str {
    if model == "register" { "linearizable" } else { model }
}

/// Drills the models at the same time. Each has the expected codes of `lost-writes` and of its own check; `*` is any.
fn expect(fault: Fault, models: &[(&str, [&str; 2])]) {
    std::thread::scope(|scope| {
        for &(model, expected) in models {
            scope.spawn(move || {
                let checks = format!("[lost-writes, {}]", check_of(model));
                let (home, output) =
                    drill(&Server::start(fault, model), model, &operations(model), &checks);
                let found = codes(&home, 2);
                let fits = found.iter().zip(expected).all(|(a, b)| a == b || b == "*");
                assert!(fits, "{model}: {found:?}\n{}\n{}", output.out, output.err);
                output.expect(i32::from(fault != Fault::None), &[]);
            });
        }
    });
}

const MODELS: [&str; 5] = ["set", "log", "register", "counter", "queue"];

#[test]
fn correct_server_passes() {
    expect(Fault::None, &MODELS.map(|model| (model, ["ok", "ok"])));
}

#[test]
fn acknowledgement_before_storing_is_a_lost_write() {
    let lost = ["lost-write"; 2];
    let counter = ("counter", ["lost-write", "total-out-of-bounds"]);
    let register = ("register", ["lost-write", "*"]);
    let models = [("set", lost), ("log", lost), ("queue", lost), counter, register];
    expect(Fault::AcknowledgesEarly, &models);
}

#[test]
fn wrong_mapping_ends_the_drill_before_the_load() {
    let mistakes = [
        ("set", "$.items[*].text", "$.messages[*].text", "`$.messages[*].text` matches nothing"),
        ("set", "[*].text", "[*].body", r#"begins with: {"end":null,"items":[{"text":"hi"}"#),
        ("set", "status: 201", "status: 200", "`operations.insert`: POST /{key}/write: status 201"),
        ("set", "/{key}/", "/0/#", "a value of key 0 was read from key 1"),
        ("log", "={after}", "={from}", "is not in a read from that id"),
        ("log", "$.items[*].text", "$.items[::-1].text", "the newest message comes first"),
        ("register", "if: '{from}'", "if: '{from}x'", "reported a mismatch"),
        ("counter", "/{key}/", "/0/#", "the total of key 0 grew"),
        ("queue", "/take", "/last", "does not remove it"),
    ];
    std::thread::scope(|scope| {
        for (model, right, wrong, message) in mistakes {
            scope.spawn(move || {
                let mut options = operations(model).replace(right, &wrong.replace('#', ""));
                if wrong.contains('#') {
                    options += ", headers: {X-Key: '{key}'}";
                }
                let server = Server::start(Fault::None, model);
                let (home, output) = drill(&server, model, &options, "[lost-writes]");
                output.expect(3, &[message]);
                assert_eq!(codes(&home, 1), ["no-success"]);
            });
        }
    });
}

mod long {
    use super::*;

    #[test]
    fn storing_twice_is_a_duplicate() {
        let twice = ["ok", "duplicate"];
        // In a register, the repeated write replaces a later one.
        let others =
            [("counter", ["ok", "total-out-of-bounds"]), ("register", ["lost-write", "*"])];
        expect(Fault::StoresTwice, &[("set", twice), ("log", twice), ("queue", twice)]);
        expect(Fault::StoresTwice, &others);
    }

    #[test]
    fn lost_page_is_a_lost_write() {
        expect(Fault::LosesPage, &[("set", ["lost-write"; 2]), ("log", ["lost-write"; 2])]);
    }

    #[test]
    fn damaged_and_misplaced_values_are_not_ignored() {
        expect(Fault::Damages, &[("set", ["lost-write"; 2]), ("register", ["*", "phantom"])]);
        expect(Fault::Leaks, &["set", "log", "queue"].map(|model| (model, ["ok", "phantom"])));
    }

    #[test]
    fn stale_reads_pass_only_with_visible_within() {
        let stale =
            ["stale-read", "stale-read", "stale-read", "total-out-of-bounds", "out-of-order"];
        std::thread::scope(|scope| {
            for (model, code) in MODELS.into_iter().zip(stale) {
                scope.spawn(move || {
                    let options = format!("visible_within: 700ms, {}", operations(model));
                    let checks = format!("[lost-writes, {}]", check_of(model));
                    let lenient = checks.replace(", linearizable", "");
                    let server = Server::start(Fault::ReadsStale, model);
                    let (home, output) = drill(&server, model, &options, &lenient);
                    output.expect(0, &[]);
                    let check = format!("check {}", home.run_folder().display());
                    home.run(&check).expect(0, &[]);
                    let strict = scenario("http://localhost", model, &operations(model), &checks);
                    home.write("strict.yaml", &strict);
                    let output =
                        home.run(&format!("{check} --scenario strict.yaml --json report.json"));
                    assert_eq!(codes(&home, 1), [code], "{model}: {}", output.out);
                });
            }
        });
    }

    #[test]
    fn list_that_is_cut_at_a_limit_is_not_a_loss() {
        let options = operations("set").replace(", next: {token: $.end, query: after}", "");
        let (_, output) =
            drill(&Server::start(Fault::None, "set"), "set", &options, "[lost-writes, set]");
        output.expect(3, &["seems to cut its list at 10 values", "add or correct `next`"]);
    }

    #[test]
    fn dequeue_of_several_elements_is_not_a_loss() {
        let queue = Mutex::new(vec![]);
        let server = MockServer::start(move |request| {
            let mut queue = queue.lock().unwrap();
            if request.path.ends_with("write") {
                queue.push(request.json()["value"].clone());
                return Response::status(201);
            }
            Response::json(json!({"value": std::mem::take(&mut *queue)}))
        });
        let home = firedrill_testkit::Home::new();
        let scenario =
            super::super::scenario(&server.url(), "queue", &operations("queue"), "[lost-writes]");
        home.write("s.yaml", &scenario.replace("keys: 2", "keys: 1"));
        home.run("run s.yaml").expect(3, &["took several elements at once"]);
    }
}
