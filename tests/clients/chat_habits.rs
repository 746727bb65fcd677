//! Drills direct messages and the habits of real chat servers, against `fixtures/mailboxes.py`.
#![cfg(feature = "websocket")]

use std::process::Command;

use firedrill_testkit::parallel::map_parallel;
use firedrill_testkit::{Home, repository};

use super::messages::drill;

const FRAMES: &str = "url: 'ws://{address}/ws?user=u{user}', \
    publish: {frame: {ref: '{id}', to: 'u{key}', text: '{value}'}, ack: {path: $.ref, equals: '{id}'}}, \
    replies: [{to: $.seq, capture: {seq: $.seq}, send: {ack: '{seq}'}}]";
const REQUESTS: &str = "url: 'ws://{address}/ws?user=u{key}&from={cursor+1}', \
    receive: {value: $.text, cursor: $.seq, first_cursor: 0}, \
    publish: {post: /send, json: {to: 'u{key}', text: '{value}', uuid: '{uuid}'}, refused: $.code}";
const DIRECT: &str = "conversations: direct, keys: 3";

/// A drill that resets the connections. Subscribers come back later than publishers.
fn scenario(habits: &str, workload: &str, client: &str, delivery: &str) -> String {
    let root = repository().display().to_string();
    assert!(Command::new(format!("{root}/.ci/python")).arg("install").status().unwrap().success());
    format!(
        "name: mailboxes\ntarget: {{local: {{nodes: {{a: dc1}}, command: ['{root}/target/python/bin/python', \
         '{root}/tests/fixtures/mailboxes.py', '{{listen.client.host}}', '{{listen.client.port}}', {habits}]}}}}\n\
         steady_state: {{window: 500ms, success: 10%, rate: 10%}}\nrecover: 2s\n\
         faults: [{{at: 3s, for: 100ms, inject: {{reset: {{nodes: a}}}}}}]\n\
         checks: [{{delivery: {{within: 3s, {delivery}}}}}]\n\
         workload: {{model: messages, rate: 30/s, timeout: 5s, {workload}, \
         reconnect: {{backoff: 2s, jitter: 0%}}, client: {{websocket: {{{client}}}}}}}\n"
    )
}

/// Asserts the code of `delivery`, and a text in its summary, its evidence or its facts.
fn expect(scenario: &str, code: &str, text: &str) {
    let (output, delivery) = drill(&Home::new(), scenario);
    assert_eq!(delivery["code"], code, "{scenario}\n{}\n{}", output.out, output.err);
    let lists = ["evidence", "facts"].map(|name| delivery[name].as_array());
    let mut lines = lists.into_iter().flatten().flatten().chain([&delivery["summary"]]);
    assert!(lines.any(|line| line.as_str().unwrap().contains(text)), "{delivery}");
}

#[test]
fn mailbox_passes_as_direct_messages_and_is_recognized_as_rooms() {
    let as_rooms = FRAMES.replace("{user}", "{key}");
    let rooms = "keys: 3, subscribers: 1, offline: none";
    let rows = [
        ("", DIRECT, FRAMES, "", "ok", "delivered to 3 users, on some device"),
        ("once", DIRECT, FRAMES, "to: every-device", "missed-message", "of offline user 2"),
        ("leaks", DIRECT, FRAMES, "", "wrong-channel", "that another user sent"),
        ("", rooms, &as_rooms, "", "shared-login", "conversations: direct"),
    ];
    map_parallel(3, &rows, |(habits, workload, client, delivery, code, text)| {
        expect(&scenario(habits, workload, client, delivery), code, text);
    });
}

#[test]
fn server_may_serve_only_the_newest_connection_of_a_user() {
    let scenario = scenario("newest", DIRECT, FRAMES, "");
    let scenario =
        scenario.replace("checks: [", "checks: [{reconnect: {within: 10s, from: heal}}, ");
    expect(&scenario, "ok", "");
}

#[test]
fn error_with_status_200_is_a_refusal() {
    let unaware = REQUESTS.replace(", refused: $.code", "");
    let answer = r#"status 200 {"code": 1004, "reason": "not sent"}"#;
    let rows = [
        ("sequence, drops", REQUESTS, "ok", "delivered to 4 subscribers"),
        ("sequence, says-no", REQUESTS, "aborted-read", "received although refused"),
        ("sequence, drops", &unaware, "lost-message", answer),
    ];
    map_parallel(3, &rows, |(habits, client, code, text)| {
        expect(&scenario(habits, "keys: 2, subscribers: 2", client, ""), code, text);
    });
}

#[test]
fn each_message_of_a_batch_in_base64_is_acknowledged() {
    let client = FRAMES
        .replace("'{value}'", "'{base64({value})}'")
        .replace("to: $.seq,", "to: $.messages, for_each: '$.messages[*]',");
    // A message that is not acknowledged comes again with the next connection.
    let text = scenario("base64, batches", &format!("{DIRECT}, subscribers: 1"), &client, "")
        .replace("}}}]\n", "}}}, {at: 9s, for: 100ms, inject: {reset: {nodes: a}}}]\n");
    let (output, delivery) = drill(&Home::new(), &text);
    assert_eq!(delivery["code"], "ok", "{}", output.out);
    // Only an acknowledgement that a reset has cut off causes a copy.
    assert!(delivery["figures"]["duplicate_deliveries"].as_f64() < Some(10.0), "{delivery}");
}

#[test]
fn plan_lists_all_connections() {
    let home = Home::new();
    home.write("s.yaml", &scenario("", DIRECT, FRAMES, ""));
    let direct = "2 devices for each of users 0 to 2; those of user 2 go offline; 15 publishers";
    home.run("plan s.yaml").expect(0, &[direct, "users 3 to 52"]);
    home.write("s.yaml", &scenario("", "keys: 3", &FRAMES.replace("{user}", "{key}"), ""));
    let rooms = "5 subscribers, 1 offline subscriber and a late joiner for each of 3 channels";
    home.run("plan s.yaml").expect(0, &[rooms, "who connect as subscribers do"]);
    home.run("plan s.yaml --set workload.conversations=direct")
        .expect(2, &["senders would log in as the recipient"]);
    home.run("plan s.yaml --set checks.0.delivery.to=any-device")
        .expect(2, &["the conversations are rooms"]);
}

#[test]
fn django_is_drilled_through_its_login_form() {
    let home = Home::new();
    std::os::unix::fs::symlink(repository().join("scenarios"), home.path("scenarios")).unwrap();
    assert!(
        Command::new(repository().join(".ci/python")).arg("install").status().unwrap().success()
    );
    let path = format!("{}:/usr/bin:/bin", repository().join("target/python/bin").display());
    let run = |options: &str| {
        let scenario = "scenarios/applications/django/server-killed.yaml";
        let mut command = home.command(&format!("try {scenario} {options}"));
        command.env("PATH", &path).env("DRILL_PASSWORD", "correct-horse-battery");
        home.run_command(command)
    };
    let expected = ["login.1", "`{cookie: csrftoken}` matches <redacted>", "READY"];
    let output = run("").expect(0, &expected);
    assert!(!output.out.contains("correct-horse-battery"));
    run("--set workload.client.http.login.1.form.username=nobody")
        .expect(3, &["POST /accounts/login/: status 200"]);
}
