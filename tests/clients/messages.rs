//! Drills the model `messages` over WebSocket, server-sent events and long polling, against `fixtures/rooms.py`:
//! correct, with planted faults, and with wrong mappings. `accuracy/delivery.rs` has the real servers.
#![cfg(feature = "websocket")]

use firedrill_testkit::parallel::map_parallel;
use firedrill_testkit::{Home, RunOutput, certificates};
use serde_json::Value;

const SERVER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/rooms.py");

pub(super) const WEBSOCKET: &str = "websocket: {url: 'ws://{address}/socket', login: {post: /login}, \
    send: [{join: '{key}', after: '{cursor}', as: '{subscriber}'}], confirm: $.joined, \
    replies: [{to: $.challenge, send: {proof: 1}}], gap: {path: $.recovered, equals: false}, \
    publish: {frame: {say: '{value}', ref: '{id}'}, ack: {path: $.ack, equals: '{id}'}, \
    refused: $.error}, receive: {value: $.text, cursor: $.id}}";
pub(super) const EVENTS: &str = "http: {login: {post: /login}, publish: {post: '/say/{key}', body: '{value}'}, \
    subscribe: {get: '/events/{key}'}, gap: {event: reset}}";
pub(super) const POLL: &str = "http: {login: {post: /login}, publish: {post: '/say/{key}', body: '{value}'}, \
    subscribe: {get: '/poll/{key}'}, gap: $.limited, \
    receive: {value: \"$.rooms['{key}'][*].text\", cursor: $.next, query: since}}";

/// A drill that restarts the server. Subscribers come back later than publishers, so they have to resume.
pub(super) fn scenario(behaviour: &str, client: &str, checks: &str) -> String {
    format!(
        "name: rooms\ntarget: {{local: {{nodes: {{a: dc1}}, command: [python3, '{SERVER}', \
         '{{listen.client.host}}', '{{listen.client.port}}', '{{data}}', {behaviour}]}}}}\n\
         steady_state: {{window: 500ms, success: 10%, rate: 10%, wait: 5s}}\nrecover: 2s\n\
         faults: [{{at: 1s, for: 100ms, inject: {{kill: {{nodes: a}}}}}}]\nchecks: [{checks}]\n\
         workload: {{model: messages, rate: 50/s, keys: 2, subscribers: 3, timeout: 5s, \
         reconnect: {{backoff: 2s, jitter: 0%}}, client: {{{client}}}}}\n"
    )
}

/// Returns the output, and the first check of the report.
pub(super) fn drill(home: &Home, scenario: &str) -> (RunOutput, Value) {
    home.write("s.yaml", scenario);
    let output = home.run("run s.yaml --json report.json");
    let report: Value = serde_json::from_str(&home.read("report.json")).unwrap();
    let cases = report["runs"][0]["cases"].as_array().unwrap();
    (output, cases.iter().find(|case| case["kind"] == "check").cloned().unwrap_or_default())
}

#[test]
fn subscribers_resume_after_a_restart() {
    map_parallel(3, &[WEBSOCKET, EVENTS, POLL], |client| {
        let checks = "{delivery: {guarantee: exactly-once, announced_gaps: 0, within: 3s}}, \
                      {reconnect: {within: 30s, from: heal}}";
        let home = Home::new();
        let (output, delivery) = drill(&home, &scenario("correct", client, checks));
        output.expect(0, &["delivered to 6 subscribers exactly once"]);
        let figure = |name: &str| delivery["figures"][name].as_f64().unwrap();
        assert!(figure("deliveries") >= 3.0 * figure("acknowledged_messages"), "{delivery}");
        let report: Value = serde_json::from_str(&home.read("report.json")).unwrap();
        // The outage includes the backoff of the subscribers.
        let outage = &report["runs"][0]["key_figures"]["values"]["recovery_ms"];
        let [value, resolution] =
            ["value", "resolution"].map(|name| outage[name].as_f64().unwrap());
        assert!(value + resolution >= 2_000.0, "{outage}");
        let again = home.run(&format!("check {}", home.run_folder().display()));
        again.expect(0, &[delivery["summary"].as_str().unwrap()]);
    });
}

#[test]
fn websocket_uses_tls() {
    let home = Home::new();
    certificates::make(&home.path(""));
    let [certificate, key] = ["server.pem", "server.key"].map(|name| home.path(name));
    let server = format!("correct, '{}', '{}'", certificate.display(), key.display());
    let client =
        WEBSOCKET.replace("url: 'ws:", "tls: {ca: ca.pem, server_name: shop.example}, url: 'wss:");
    let text = scenario(&server, &client, "{delivery: {within: 3s}}");
    drill(&home, &text).0.expect(0, &["delivered to 6 subscribers"]);
    home.write("s.yaml", &text.replace("ca: ca.pem,", ""));
    home.run("run s.yaml").expect(3, &["certificate rejected"]);
}

#[test]
fn try_shows_frames_and_the_path_of_their_messages() {
    let home = Home::new();
    home.write("s.yaml", &scenario("correct", WEBSOCKET, "{delivery: {within: 3s}}"));
    let expected =
        [r#"frame > {"proof":1}"#, "`ack` matches", "subscriber = message", "=<redacted>"];
    home.run("try s.yaml").expect(0, &expected);
    home.write("s.yaml", &home.read("s.yaml").replace("$.text", "$.body"));
    home.run("try s.yaml").expect(3, &["the written value is at `$.text`"]);
}

mod long {
    use super::*;

    #[test]
    fn restarted_gateway_gets_subscribers_and_publishers() {
        let rows = [
            ("shared", POLL, "ok"),
            ("deaf", EVENTS, "not-reconnected"),
            ("drop", WEBSOCKET, "lost-message"),
        ];
        map_parallel(3, &rows, |(behaviour, client, code)| {
            // All subscribers have moved to the other gateway when this one restarts.
            let text = scenario(behaviour, client, "{delivery: {within: 2s}}")
                .replace("{a: dc1}", "{a: dc1, b: dc1}")
                .replace("for: 100ms", "for: 1s")
                .replace("backoff: 2s,", "backoff: 100ms, max_backoff: 1s, heartbeat: 2s,");
            let (output, delivery) = drill(&Home::new(), &text);
            assert_eq!(delivery["code"], *code, "{behaviour}: {}", output.out);
            assert!(!output.out.contains("untested by new subscribers"), "{}", output.out);
        });
    }

    #[test]
    fn default_check_waits_only_for_missing_messages() {
        map_parallel(2, &[("correct", 0), ("forget", 1)], |(behaviour, code)| {
            let text = scenario(behaviour, EVENTS, "{availability: {at_least: 1%}}");
            let (output, _) = drill(&Home::new(), &text);
            let output = output.expect(*code, &[]);
            assert_eq!(output.err.contains("messages are missing"), *code == 1, "{}", output.err);
            assert_eq!(output.out.contains("by default: delivery"), *code == 0, "{}", output.out);
        });
    }

    #[test]
    fn gap_is_silent_unless_the_client_names_its_signal() {
        let unnamed = POLL.replace("gap: $.limited,", "");
        let rows = [
            (WEBSOCKET, "announced_gaps: 0", "too-many-gaps"),
            (EVENTS, "announced_gaps: 0", "too-many-gaps"),
            (POLL, "announced_gaps: 100", "ok"),
            (POLL, "order: total", "lost-message"),
            (&unnamed, "order: total", "lost-message"),
        ];
        map_parallel(3, &rows, |(client, option, code)| {
            let checks = format!("{{delivery: {{within: 3s, {option}}}}}");
            let (output, delivery) = drill(&Home::new(), &scenario("trim", client, &checks));
            assert_eq!(delivery["code"], *code, "{client}: {}", output.out);
            let is_announced = delivery["figures"]["missing_in_gaps"].as_f64() > Some(0.0);
            assert_eq!(is_announced, *code != "lost-message", "{delivery}");
        });
    }

    #[test]
    fn planted_faults_fail_with_their_code() {
        let rows = [
            ("leak", EVENTS, "wrong-channel"),
            ("refuse", WEBSOCKET, "aborted-read"),
            ("refuse", POLL, "aborted-read"),
            ("damage", POLL, "phantom"),
            ("garbage", EVENTS, "phantom"),
            ("patient", EVENTS, "not-reconnected"),
            ("swap", WEBSOCKET, "out-of-order"),
            ("hold", POLL, "late-message"),
            ("late", WEBSOCKET, "late-message"),
        ];
        map_parallel(3, &rows, |(behaviour, client, code)| {
            // A message that `swap` holds back is lost in the restart.
            let checks = "{delivery: {guarantee: at-most-once, within: 2s}}";
            let (output, delivery) = drill(&Home::new(), &scenario(behaviour, client, checks));
            assert_eq!(delivery["code"], *code, "{behaviour}: {}", output.out);
            let what = match *code {
                "phantom" => "a damaged text",
                "not-reconnected" => "never got back",
                _ => " sent it via a at ",
            };
            output.expect(1, &[what, "fault 1: kill a"]);
        });
    }

    #[test]
    fn mistakes_in_the_mapping_end_the_drill_before_the_fault() {
        let silent = "6 of 6 subscribers received no message before the first fault";
        let rows: [(String, &[&str]); 7] = [
            (POLL.replace("[*].text", "[*].body"), &[silent, "finds no message in what arrives"]),
            (
                EVENTS.replace("login: {post: /login},", ""),
                &[silent, "(401) begins with", "log in first"],
            ),
            (
                POLL.replace(", query: since", "")
                    .replace("/poll/{key}", "/poll/{key}?since={cursor}"),
                &[silent, "use `receive.query`"],
            ),
            (WEBSOCKET.replace("$.id", "$.ID"), &["`receive.cursor` matches nothing"]),
            (EVENTS.replace("gap:", "receive: {event: chat}, gap:"), &[silent, "`event: message`"]),
            (EVENTS.replace("/say/", "/send/"), &["`publish`", "status 404"]),
            (WEBSOCKET.replace("$.ack", "$.ok"), &["`ack` matched no frame"]),
        ];
        map_parallel(3, &rows, |(client, texts)| {
            let home = Home::new();
            home.write("s.yaml", &scenario("correct", client, "delivery"));
            let output = home.run("run s.yaml").expect(3, texts);
            assert!(!output.err.contains("injecting"), "{}", output.err);
        });
    }

    #[test]
    fn too_many_subscribers_for_the_limit_of_files_are_refused() {
        let home = Home::new();
        let text = scenario("correct", EVENTS, "{delivery: {within: 3s}}");
        home.write("s.yaml", &text.replace("subscribers: 3", "subscribers: 100"));
        let run = |limits: &str| {
            let firedrill = home.command("run s.yaml");
            let mut command = std::process::Command::new("prlimit");
            command.arg(format!("--nofile={limits}"));
            if rustix::process::geteuid().is_root() {
                command.args(["setpriv", "--bounding-set=-sys_resource"]);
            }
            command.arg(firedrill.get_program());
            command.args(firedrill.get_args()).current_dir(home.path(""));
            command.envs(firedrill.get_envs().filter_map(|(name, value)| Some((name, value?))));
            command
        };
        home.run_command(run("256:512")).expect(3, &["200 subscribers need about", "only 512"]);
        home.run_command(run("128:4096")).expect(0, &["delivered to 200 subscribers"]);
    }

    #[test]
    fn interrupted_drill_gives_no_verdict_on_delivery() {
        let home = Home::new();
        home.write("s.yaml", &scenario("correct", EVENTS, "{delivery: {within: 1h}}"));
        let mut drill = home.start("run -v s.yaml");
        drill.wait_for("waiting for the last messages");
        drill.interrupt().expect(3, &["before the subscribers were drained"]);
        home.assert_nothing_left();
    }
}
