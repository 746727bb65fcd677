//! Tests that the operations leave the data of a running service as it is.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};

use firedrill_testkit::mock::{MockServer, Response};
use firedrill_testkit::{Home, RunOutput};
use serde_json::{Value, json};

type Lists = Arc<Mutex<BTreeMap<String, VecDeque<Value>>>>;

/// A service with a list for each path: PUT replaces it, POST appends, GET returns its first value, DELETE takes that.
fn service(path: &str, values: &[Value]) -> (MockServer, Lists) {
    let lists = Lists::new(Mutex::new([(path.into(), values.iter().cloned().collect())].into()));
    let shared = lists.clone();
    let server = MockServer::start(move |request| {
        let mut lists = shared.lock().unwrap();
        let list = lists.entry(request.path.split('?').next().unwrap().into()).or_default();
        let value = match request.method.as_str() {
            "GET" => list.front().cloned(),
            "DELETE" => list.pop_front(),
            "PUT" | "POST" => {
                list.retain(|_| request.method == "POST");
                list.push_back(request.json()["value"].clone());
                Some(Value::Null)
            }
            _ => Some(Value::Null),
        };
        value.map_or(Response::status(404), |value| Response::json(json!({"value": value})))
    });
    (server, lists)
}

fn try_out(server: &MockServer, workload: &str, operations: &str) -> RunOutput {
    let home = Home::new();
    let url = server.url();
    let client = format!("{{http: {{url: '{url}', operations: {{{operations}}}}}}}");
    let workload = format!("{{{workload}, rate: 20/s, keys: 2, timeout: 20s, client: {client}}}");
    home.write(
        "s.yaml",
        &format!("target: {{external: {{}}}}\nworkload: {workload}\nduration: 2s\n"),
    );
    home.run("try s.yaml")
}

const REGISTER: &str =
    "write: {put: '/{key}', json: {value: '{value}'}}, read: {get: '/{key}', value: $.value}";

#[test]
fn register_with_a_value_of_others_is_overwritten_only_if_the_scenario_allows_it() {
    let (server, lists) = service("/1", &["mine".into()]);
    try_out(&server, "model: register", REGISTER).expect(3, &["key 1 already has data"]);
    assert!(server.requests().iter().all(|request| request.method != "PUT"));

    try_out(&server, "model: register, change_existing_data: true", REGISTER).expect(0, &["READY"]);
    assert_ne!(lists.lock().unwrap()["/1"][0], "mine");
    // The values of an earlier drill are no data of others.
    try_out(&server, "model: register", REGISTER).expect(0, &["READY"]);
}

#[test]
fn wrong_path_or_a_label_with_the_run_overwrites_nothing() {
    let (server, _) = service("/1", &["mine".into()]);
    for (old, new, error) in [
        ("$.value", "$.text", "key 1 has no $.text, but other data"),
        ("/{key}", "/{key}?trace={run}", "key 1 already has data"),
        ("'/{key}'", "'/{key}', headers: {X-Request-Id: '{run}'}", "key 1 already has data"),
    ] {
        try_out(&server, "model: register", &REGISTER.replace(old, new)).expect(3, &[error]);
    }
    assert!(server.requests().iter().all(|request| request.method != "PUT"));
}

#[test]
fn counter_with_a_total_gets_no_addition() {
    let (server, _) = service("/0", &[7.into()]);
    let operations =
        "add: {post: '/{key}', json: {value: 1}}, total: {get: '/{key}', value: $.value}";
    try_out(&server, "model: counter", operations).expect(3, &["key 0 already has data"]);
    assert!(server.requests().iter().all(|request| request.method != "POST"));
}

#[test]
fn queue_needs_the_name_of_the_run_and_loses_no_second_element() {
    let (server, lists) = service("/0", &["first".into(), "second".into()]);
    let queue = |path: &str| {
        format!(
            "enqueue: {{post: '{path}', json: {{value: '{{value}}'}}}}, \
             dequeue: {{delete: '{path}', value: $.value}}"
        )
    };
    try_out(&server, "model: queue", &queue("/{key}")).expect(2, &["s.yaml:2:", "put {run} into"]);
    assert!(server.requests().is_empty());
    try_out(&server, "model: queue", &queue("/{run}-{key}")).expect(0, &["READY"]);

    // This service ignores the query, so only its answer shows whose queue it is.
    try_out(&server, "model: queue", &queue("/{key}?run={run}"))
        .expect(3, &["no drill has enqueued", "first"]);
    assert_eq!(lists.lock().unwrap()["/0"][0], "second");
}
