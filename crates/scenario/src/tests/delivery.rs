//! Tests the rules for the model `messages`.

use crate::Scenario;

const WEBSOCKET: &str = "websocket: {url: 'ws://{address}/rooms/{key}?after={cursor}', \
    publish: {post: '/rooms/{key}', json: {text: '{value}'}}, receive: {value: $.text, cursor: $.id}}";
const REQUEST: &str = "post: '/rooms/{key}', json: {text: '{value}'}";

fn scenario(client: &str) -> String {
    format!(
        "name: x\ntarget: {{local: {{zones: {{a: 1}}, command: [cat]}}}}\nchecks: [delivery]\n\
         workload: {{model: messages, rate: 1/s, client: {{{client}}}}}\n"
    )
}

fn errors(text: &str) -> Vec<String> {
    let errors = Scenario::parse("s.yaml", text, &[]).err().unwrap_or_default();
    errors.iter().map(ToString::to_string).collect()
}

#[test]
fn each_mistake_has_one_error() {
    let http = format!("http: {{publish: {{{REQUEST}}}, subscribe: {{get: '/e/{{key}}'}}}}");
    let mqtt = "mqtt: {version: 5}";
    let nats = "nats: {jetstream: {}}";
    for (client, right, wrong, message) in [
        (WEBSOCKET, "ws://", "http://", "starts with `ws://`"),
        (WEBSOCKET, "{cursor}", "{cursor}&{name}", "unknown placeholder `{name}`"),
        (WEBSOCKET, "{cursor}", "{cursor}&{user}", "is for `users`, which is not set"),
        (
            WEBSOCKET,
            "receive:",
            "prepare: [{post: /a, for_each: user}], receive:",
            "is for `users`",
        ),
        (WEBSOCKET, "receive:", "prepare: [{post: /a, for_each: room}], receive:", "`[key, user]`"),
        (WEBSOCKET, "receive:", "replies: [{to: $.a}], receive:", "neither `send` nor `capture`"),
        (
            WEBSOCKET,
            "receive:",
            "replies: [{to: $.a, capture: {b: body}}], receive:",
            "needs a JSONPath",
        ),
        (WEBSOCKET, "receive:", "login: {post: /a, capture: {key: $.a}}, receive:", "invalid name"),
        (
            WEBSOCKET,
            "receive:",
            "history: {get: /all}, receive:",
            "`history` sends the same request",
        ),
        (
            WEBSOCKET,
            "receive:",
            "history: {get: '/{key}', next: {page: p}}, receive:",
            "needs `values`",
        ),
        (WEBSOCKET, "rate:", "offline: 20%, rate:", "`none`, or a mapping"),
        (WEBSOCKET, "rate:", "offline: {for: 0s}, rate:", "above 0s"),
        (mqtt, "5", "5, websocket: mqtt", "such as `/mqtt`"),
        (WEBSOCKET, ", cursor: $.id", "", "does not say where messages have it"),
        (WEBSOCKET, "?after={cursor}", "", "never sends it"),
        (WEBSOCKET, "{value}", "hello", "`publish` does not send `{value}`"),
        (
            WEBSOCKET,
            "/rooms/{key}?",
            "/room?",
            "`subscribe` sends the same request for all 10 keys",
        ),
        (WEBSOCKET, "post: '/rooms/{key}'", "post: /room", "`publish` sends the same request"),
        (WEBSOCKET, REQUEST, "frame: '{value}'", "`frame` needs `ack`"),
        (WEBSOCKET, "post:", "frame: '{value}', ack: $.ok, post:", "both a `frame` and"),
        (WEBSOCKET, "post:", "ack: $.ok, post:", "no effect without `frame`"),
        (WEBSOCKET, "receive:", "gap: {}, receive:", "or a mapping with `path`"),
        (WEBSOCKET, "receive:", "send: [{room: '{rom}'}], receive:", "unknown placeholder `{rom}`"),
        (WEBSOCKET, "value: $.text", "value: text", "invalid JSONPath `text`"),
        (
            &http,
            ", subscribe: {get: '/e/{key}'}",
            "",
            "needs the requests `publish` and `subscribe`",
        ),
        (&http, REQUEST, "frame: '{key} {value}', ack: $.ok", "only the client `websocket`"),
        (&http, "publish", "path: /, publish", "`path` has no effect with the model `messages`"),
        (mqtt, "5", "4", "version 3.1.1 or 5"),
        (mqtt, "5", "5, topic: 'a/#/{key}'", "wildcards"),
        (mqtt, "5", "5, topic: chat", "the same for all 10 keys"),
        (mqtt, "5", "5, password: {env: P}", "`password` needs `username`"),
        (mqtt, "[delivery]", "[{redundancy: {within: 1s}}]", "cannot tell the state of members"),
        (nats, "{}", "{stream: A, replicas: 3}", "an existing `stream`"),
        (nats, "[delivery]", "[delivry]", "unknown name `delivry`"),
        (nats, "[delivery]", "[lost-writes]", "cannot judge a workload of model `messages`"),
        (nats, "[delivery]", "[{delivery: {within: 0s}}]", "longer than zero"),
        (nats, "rate:", "subscribers: 10001, rate:", "100010 subscribers in all, limit 100000"),
        (
            nats,
            "rate:",
            "reconnect: {backoff: 2s, max_backoff: 1s}, rate:",
            "longer than `max_backoff`",
        ),
        (
            nats,
            "[delivery]\nworkload: {",
            "[{delivery: {order: total}}]\nworkload: {subscribers: 1, ",
            "only one",
        ),
        ("exec: {command: [a]}", "messages", "log", "needs a workload of the model `messages`"),
    ] {
        let text = scenario(client);
        assert_eq!(errors(&text), [""; 0], "{client}");
        let found = errors(&text.replace(right, wrong));
        assert!(found.len() == 1 && found[0].contains(message), "{wrong}: {found:?}");
    }
}

#[test]
fn secrets_of_frames_and_brokers_are_found() {
    let frames = WEBSOCKET.replace("receive:", "send: [{token: {env: T}}], receive:");
    for (client, path) in [
        (frames.as_str(), "workload.client.websocket.send.0.token"),
        ("mqtt: {username: a, password: {env: P}}", "workload.client.mqtt.password"),
        ("nats: {credentials: {file: a.creds}}", "workload.client.nats.credentials"),
    ] {
        let mut scenario = Scenario::parse("s.yaml", &scenario(client), &[]).unwrap();
        assert!(scenario.secrets().iter().any(|secret| secret.path == path), "{path}");
    }
}

#[test]
fn token_in_the_text_of_a_frame_is_redacted() {
    let frames = r#"send: ['42["auth",{"token": "t0k3n-in-frame", "key": "{key}"}]'], receive:"#;
    let text = scenario(&WEBSOCKET.replace("receive:", frames));
    Scenario::parse("s.yaml", &text, &[]).unwrap();
    let copy = firedrill_core::secret::scrub(&text);
    assert!(!copy.contains("t0k3n") && copy.contains(r#""key": "{key}""#), "{copy}");
    firedrill_core::secret::remember(r#"42["auth",{"token":"t0k3n-in-variable"}]"#);
    assert!(!firedrill_core::secret::scrub("invalid token t0k3n-in-variable").contains("t0k3n"));
}

#[test]
fn resend_needs_a_model_and_a_client_that_can_drop_copies() {
    for (workload, message) in [
        ("client: store, model: counter", "not with `counter`"),
        ("client: redis, model: set", "client `redis` sends no id"),
    ] {
        let retries = "retries: {max: 1, resend: true}";
        let text = scenario("store").replace("[delivery]", "[lost-writes]");
        let text = format!(
            "{}workload: {{rate: 1/s, {workload}, {retries}}}",
            text.split("workload:").next().unwrap()
        );
        let found = errors(&text);
        assert!(found.len() == 1 && found[0].contains(message), "{found:?}");
    }
}
