//! Drills of APIs that are read by id or at another service, and of a team's own rules.
#![cfg(feature = "http")]

use firedrill_testkit::witness::figure;
use firedrill_testkit::{Home, RunOutput, repository};

const BY_ID: &str = "operations: {insert: {post: /orders, json: {note: '{value}'}, capture: {order: $.id}}, lookup: {get: '/orders/{order}', value: $.note}}";

/// A scenario for two groups that share their orders. `client`: the options of the client.
fn orders(client: &str, rest: &str) -> Home {
    let home = Home::new();
    let program = repository().join("tests/fixtures/orders.py");
    let group =
        format!("{{command: [python3, {}, '{{listen.client}}', orders.jsonl]}}", program.display());
    let scenario = format!(
        "name: orders\ntarget: {{local: {{groups: {{api: {group}, search: {group}}}}}}}\n\
         workload: {{group: api, model: set, rate: 20/s, keys: 1, timeout: 10s, client: {{http: {{{client}}}}}}}\n{rest}"
    );
    home.write("s.yaml", &scenario);
    home
}

fn run(home: &Home, options: &str) -> RunOutput {
    home.run(format!("run s.yaml --json j.json {options}").trim())
}

#[test]
fn each_kind_of_id_is_read_back_by_its_owner() {
    let by_location = BY_ID.replace("$.id", "{header: Location}");
    let by_uuid = "operations: {insert: {put: '/orders/{uuid}', json: {note: '{value}'}}, lookup: {get: '/orders/{uuid}', value: $.note}}";
    for operations in [&by_location, &by_location.replace("/orders/{order}", "{order}"), by_uuid] {
        let home = orders(
            &format!("users: 3, headers: {{User: '{{user}}'}}, {operations}"),
            "duration: 2s\nchecks: [lost-writes, set]",
        );
        run(&home, "").expect(0, &["no-list", "lookup"]);
        assert!(figure(&home, "lost-writes", "acknowledged_writes") > 0.0);
    }
}

#[test]
fn lost_order_fails_and_its_id_is_given_twice() {
    let rest = "faults: [{at: 3s, for: 1s, inject: {kill: {nodes: api}}}]\nrecover: 3s\nchecks: [{lost-writes: {wait: 1s}}]";
    let home = orders(BY_ID, rest);
    run(&home, "--set target.local.groups.api.env.DEFECT=forgets").expect(1, &["given twice"]);
    assert!(figure(&home, "lost-writes", "ids_given_twice") > 0.0);
}

#[test]
fn lookups_outlast_a_rate_limit() {
    let home = orders(BY_ID, "duration: 8s\nchecks: [lost-writes]");
    run(&home, "--set target.local.groups.api.env.RATE_LIMIT=20").expect(0, &[]);
}

#[test]
fn lookup_that_cannot_miss_a_value_is_refused() {
    let operations = "operations: {insert: {put: '/orders/{value}', json: {note: '{value}'}}, lookup: {get: '/orders/{value}', value: $.note}}";
    let home = orders(operations, "duration: 2s\nchecks: [lost-writes]");
    run(&home, "--set target.local.groups.api.env.DEFECT=echoes").expect(3, &["never written"]);
    let home = orders(
        &BY_ID.replace("/orders/{order}", "/orders/1"),
        "duration: 2s\nchecks: [lost-writes]",
    );
    run(&home, "").expect(2, &["does not send the id of a write"]);
}

#[test]
fn request_goes_to_its_own_group() {
    let home = orders(
        &BY_ID.replace("{get:", "{group: search, get:"),
        "duration: 2s\nchecks: [lost-writes]",
    );
    let roles = "--set target.local.groups.api.env.DEFECT=write-only --set target.local.groups.search.env.DEFECT=read-only";
    run(&home, roles).expect(0, &[]);
    run(&home, "--set workload.client.http.operations.lookup.group=serch").expect(2, &["serch"]);
}

#[test]
fn graphql_list_ends_where_it_has_no_next_page() {
    let operations = "operations: {insert: {post: /orders, json: {note: '{value}'}}, elements: {post: /graphql, json: {query: orders, variables: {}}, \
        values: '$.data.orders.nodes[*]', next: {token: $.data.orders.pageInfo.endCursor, json: variables.after}}}";
    let home =
        orders(operations, "duration: 2s\nchecks: [lost-writes, {availability: {at_least: 100%}}]");
    run(&home, "").expect(0, &[]);
}

#[test]
fn invariant_must_hold_before_the_load_and_decides_after_it() {
    let rule = |script: &str| {
        let check = format!(
            "invariant: {{name: few orders, run: [sh, -c, 'echo run >>runs; {script}'], within: 1s}}"
        );
        orders(BY_ID, &format!("duration: 2s\nchecks: [{{{check}}}]"))
    };
    let many = "test $(wc -l <orders.jsonl) -gt 10";
    run(&rule("echo broken; false"), "").expect(3, &["does not succeed before the load", "broken"]);
    run(&rule(&format!("if {many}; then no-such-program; fi")), "").expect(3, &["could not run"]);
    let home = rule(&format!("if {many}; then echo too many orders; false; fi"));
    run(&home, "").expect(1, &["invariant few orders", "too many orders"]);
    let runs = home.read("runs");
    home.run(&format!("check {}", home.run_folder().display())).expect(1, &["too many orders"]);
    assert_eq!(home.read("runs"), runs);
    home.run("try s.yaml").expect(3, &["NOT READY", "too many orders"]);
}

#[test]
fn scenario_from_a_description_alone_has_a_plan_and_does_not_run() {
    let home = Home::new();
    let note = "{content: {application/json: {schema: {type: object, properties: {id: {type: integer, readOnly: true}, text: {type: string}}}}}}";
    let paths = format!(
        "/notes: {{post: {{requestBody: {note}, responses: {{'201': {note}}}}}}}, '/notes/{{id}}': {{get: {{responses: {{'200': {note}}}}}}}"
    );
    home.write("api.yaml", &format!("openapi: 3.0.0\npaths: {{{paths}}}\n"));
    home.run("new --api api.yaml s.yaml").expect(0, &["POST /notes"]);
    home.run("plan s.yaml").expect(0, &["switchover"]);
    home.run("run s.yaml --yes")
        .expect(2, &["./start-failover", "replace it with your own command"]);
}
