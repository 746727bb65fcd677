//! Drills `fixtures/rooms.py` with subscribers that go offline, read its history, log in, and send again.
#![cfg(feature = "websocket")]

use firedrill_testkit::Home;
use firedrill_testkit::parallel::map_parallel;

use super::messages::{EVENTS, POLL, WEBSOCKET, drill, scenario};

const DELIVERY: &str = "{delivery: {within: 3s}}";
const HISTORY: &str =
    "history: {get: '/history/{key}', values: '$[*].text', next: {page: page}}, gap:";

#[test]
fn history_shows_losses_and_fills_gaps() {
    let rows = [
        ("correct", HISTORY, "ok", "delivered to 6 subscribers"),
        ("trim", HISTORY, "ok", "left to the history"),
        ("short-memory", HISTORY, "lost-message", "missing from the server's history"),
        ("correct", "history: {get: '/history/{key}'}, gap:", "history-unread", "seems cut at"),
    ];
    map_parallel(4, &rows, |(behaviour, history, code, text)| {
        let home = Home::new();
        home.write("s.yaml", &scenario(behaviour, &POLL.replace("gap:", history), DELIVERY));
        let exit_code = ["ok", "lost-message", "", "history-unread"].iter().position(|c| c == code);
        home.run("run s.yaml").expect(exit_code.unwrap() as i32, &[text]);
    });
    let home = Home::new();
    let wrong = POLL.replace("gap:", &HISTORY.replace(".text", ".room"));
    home.write("s.yaml", &scenario("correct", &wrong, DELIVERY));
    home.run("run s.yaml").expect(3, &["`history`", "which is at `$[*].text`"]);
}

#[test]
fn each_user_logs_in_again_when_its_token_has_expired() {
    let login = "users: 4, prepare: [{post: '/register?name={run}-{user}', for_each: user, capture: {name: $.name}}, \
        {post: '/register?name={name}&room={key}', for_each: [user, key]}], \
        login: {post: '/login?name={name}', capture: {token: $.token}}, headers: {X-Token: '{token}'}";
    map_parallel(3, &[WEBSOCKET, EVENTS, POLL], |client| {
        let home = Home::new();
        let client = client.replace("login: {post: /login}", login);
        let checks = format!("{DELIVERY}, {{forced-logins: null}}");
        drill(&home, &scenario("tokens", &client, &checks)).0.expect(0, &["delivered to 6"]);
        let users = home.read("logins");
        assert_eq!(users.lines().collect::<std::collections::BTreeSet<_>>().len(), 4, "{users}");
    });
}

mod long {
    use super::*;

    #[test]
    fn offline_subscriber_notices_what_a_crash_has_erased() {
        // The other subscribers are caught up, and allowed to miss what is sent while they reconnect.
        map_parallel(3, &[WEBSOCKET, EVENTS, POLL], |client| {
            let text = scenario("forget", client, DELIVERY).replace("at: 1s", "at: 3s");
            let (output, delivery) = drill(&Home::new(), &text);
            output.expect(1, &["offline subscriber", "went away from a", "before fault 1: kill a"]);
            assert!(
                delivery["figures"]["missed_offline_messages"].as_f64() > Some(0.0),
                "{delivery}"
            );
        });
    }

    #[test]
    fn offline_sets_how_many_subscribers_leave_and_for_how_long() {
        let with = |behaviour, offline: &str| {
            let text =
                scenario(behaviour, EVENTS, "{delivery: {guarantee: at-most-once, within: 3s}}");
            let text = text
                .replace("at: 1s", "at: 3s")
                .replace("keys: 2,", &format!("keys: 2, offline: {offline},"));
            drill(&Home::new(), &text).0
        };
        with("forget", "none").expect(0, &["had no such subscribers (offline-users)"]);
        let output = with("forget", "{share: 100%, for: 8s}")
            .expect(0, &["missed by 6 offline subscribers"]);
        assert!(output.err.contains("the load continues"), "{}", output.err);
    }

    #[test]
    fn ids_that_start_again_are_found() {
        let text =
            scenario("renumber", EVENTS, "{delivery: {guarantee: at-most-once, within: 3s}}");
        let (output, delivery) = drill(&Home::new(), &text.replace("at: 1s", "at: 3s"));
        assert_eq!(delivery["code"], "cursor-reused", "{}", output.out);
    }

    #[test]
    fn server_drops_the_copies_of_a_message_only_if_they_have_its_id() {
        map_parallel(2, &[("{id}", "ok"), ("{attempt}", "duplicate")], |(id, code)| {
            let client = EVENTS.replace("/say/{key}", &format!("/say/{{key}}?id={id}"));
            let text =
                scenario("impatient", &client, "{delivery: {guarantee: exactly-once, within: 3s}}");
            let text = text.replace("keys: 2,", "keys: 2, retries: {max: 3, resend: true},");
            let (output, delivery) = drill(&Home::new(), &text);
            assert_eq!(delivery["code"], *code, "{}", output.out);
            assert!(output.out.contains("that were sent again: "), "{}", output.out);
        });
    }

    #[test]
    fn streams_are_read_as_real_clients_read_them() {
        let lines = EVENTS
            .replace("/events/", "/lines/")
            .replace("gap: {event: reset}", "receive: {value: $.text, cursor: $.id, query: since}");
        let slow_poll = POLL.replace("'/poll/{key}'", "'/poll/{key}', interval: 1s");
        let rows = [
            ("gzip", EVENTS, 0, "delivered to 6"),
            ("buffer", EVENTS, 3, "must flush its compressor"),
            ("batch", WEBSOCKET, 0, "delivered to 6"),
            ("correct", &lines, 0, "delivered to 6"),
            ("untyped", &lines, 0, "delivered to 6"),
            ("correct", &slow_poll, 0, "delivered to 6"),
            (
                "bad-gateway",
                EVENTS,
                1,
                "6 of 6 subscribers tried again after an answer such as status 502",
            ),
        ];
        map_parallel(4, &rows, |(behaviour, client, code, text)| {
            let home = Home::new();
            let checks = format!("{DELIVERY}, {{reconnect: {{within: 30s, from: heal}}}}");
            home.write("s.yaml", &scenario(behaviour, client, &checks));
            home.run("run s.yaml").expect(*code, &[text]);
        });
    }
}
