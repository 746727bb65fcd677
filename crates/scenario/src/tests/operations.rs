//! Tests the rules for data models over HTTP.

use crate::Scenario;

const SET: &str = "operations: {insert: {post: '/r/{key}', json: {text: '{value}'}}, \
                   elements: {get: '/r/{key}', values: '$.m[*]'}}";

fn errors(model: &str, options: &str, checks: &str) -> Vec<String> {
    let text = format!(
        "name: x\ntarget: {{local: {{zones: {{a: 1}}, command: [cat]}}}}\nchecks: [{checks}]\n\
         workload: {{model: {model}, rate: 1/s, client: {{http: {{{options}}}}}}}\n"
    );
    let errors = Scenario::parse("s.yaml", &text, &[]).err().unwrap_or_default();
    errors.iter().map(ToString::to_string).collect()
}

#[test]
fn each_mistake_in_a_mapping_has_one_error() {
    let login = "prepare: [{post: /u, capture: {token: $.t}}], operations";
    let room = "prepare: [{post: /r, for_each: key, capture: {room: $.id}}, {get: '/{room}'}], op";
    assert_eq!(errors("set", SET, "set, linearizable"), [""; 0]);
    assert_eq!(errors("set", &SET.replace("{value}", "{ {value} {graphql} }"), ""), [""; 0]);
    for (right, wrong, message) in [
        ("insert", "add", "the model `set` has no operation `add`"),
        ("{value}", "hello", "`insert` does not send `{value}`"),
        ("{value}", "{base64({value})", "`{base64(` has no end"),
        (", values: '$.m[*]'", "", "`elements` needs `values`"),
        ("'$.m[*]'", "m", "expected a JSONPath"),
        ("$.m[*]", "$.m[", "invalid JSONPath"),
        ("'$.m[*]'", "$.m, next: {token: $.end}", "either `query` or `json`"),
        ("'$.m[*]'", "$.m, next: {token: $.end, json: from}", "no JSON object"),
        ("'$.m[*]'", "$.m, capture: {a: $.a}", "`capture` has no effect in `elements`"),
        ("get: '/r/{key}'", "get: /r", "`elements` sends the same request for all 10 keys"),
        ("get: '/r/{key}'", "get: '/{key}/{value}'", "unknown placeholder `{value}`"),
        ("operations", &format!("headers: {{A: 'Bearer {{tokn}}'}}, {login}"), "`{tokn}`"),
        ("operations", &login.replace("token", "value"), "invalid name for a captured value"),
        ("operations", &format!("{room}erations"), "`{room}` has no value in this request"),
        ("operations", "path: /a, operations", "`path` applies only to the model `requests`"),
    ] {
        let found = errors("set", &SET.replace(right, wrong), "");
        assert!(found.len() == 1 && found[0].contains(message), "{wrong}: {found:?}");
    }
    assert!(errors("set", "", "")[0].contains("needs a request for `insert`"));
    assert!(errors("requests", SET, "")[0].contains("no effect with the model `requests`"));
}

#[test]
fn checks_that_cannot_work_are_refused() {
    let stale = format!("visible_within: 1s, {SET}");
    let pages = SET.replace("[*]'", "', next: $.n");
    for (options, check, message) in [
        (SET, "convergence", "convergence"),
        (&stale, "linearizable", "forbids the stale reads"),
        (&pages, "linearizable", "several pages"),
    ] {
        let found = errors("set", options, check);
        assert!(found.len() == 1 && found[0].contains(message), "{check}: {found:?}");
    }
}
