//! `prepare`, `capture` and `cleanup` against a chat server with users and rooms.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use firedrill_testkit::mock::{MockServer, Response};
use firedrill_testkit::{Home, eventually};
use serde_json::{Value, json};

use super::{drill, scenario};

const TOKEN: &str = "syt_kept0ut0fSight";
const OPTIONS: &str = "headers: {Authorization: 'Bearer {token}'}, \
    prepare: [{post: /register, json: {user: '{run}'}, capture: {token: $.session, me: $.id}}, \
      {post: /rooms, json: {owner: '{me}'}, for_each: key, capture: {room: {header: X-Room}}}], \
    operations: {insert: {put: '/rooms/{room}/{id}', json: {body: 'drill {value}'}}, \
      elements: {get: '/rooms/{room}?page=0', values: '$[*].body', next: {header: Link}}}, \
    cleanup: [{delete: '/rooms/{room}', for_each: key}, {post: /logout}]";

type Rooms = Arc<Mutex<BTreeMap<String, Vec<Value>>>>;

/// Starts a server that is not ready for its first request, and stores every `stride`-th message.
fn chat(stride: usize) -> (MockServer, Rooms) {
    let rooms = Rooms::default();
    let shared = rooms.clone();
    let sent = Mutex::new(0_usize);
    let server = MockServer::start(move |request| {
        let mut rooms = shared.lock().unwrap();
        let parts: Vec<&str> = request.path.split(['/', '?', '=']).skip(1).collect();
        let is_known = request.header("authorization") == Some(&format!("Bearer {TOKEN}"));
        match (request.method.as_str(), &parts[..]) {
            ("POST", ["register"]) if request.repetition == 0 => Response::status(503),
            ("POST", ["register"]) if request.header("authorization").is_none() => {
                Response::json(json!({"session": TOKEN, "id": 7}))
            }
            _ if !is_known => Response::status(401),
            ("POST", ["rooms"]) if request.json() == json!({"owner": 7}) => {
                let number = rooms.len();
                rooms.insert(format!("%21a%2F{number}%3Ab"), vec![json!({"joined": true})]);
                Response::status(201).header("x-room", format!("!a/{number}:b"))
            }
            ("PUT", ["rooms", room, _]) => {
                let mut sent = sent.lock().unwrap();
                rooms
                    .get_mut(*room)
                    .unwrap()
                    .extend((*sent).is_multiple_of(stride).then(|| request.json()));
                *sent += 1;
                Response::status(200)
            }
            ("GET", ["rooms", room, "page", page]) => {
                let page: usize = page.parse().unwrap();
                // The server does not know its public address.
                let link =
                    format!("<http://chat.invalid/rooms/{room}?page={}>; rel=next", page + 1);
                match rooms[*room].chunks(20).nth(page) {
                    Some(messages) => Response::json(json!(messages)).header("link", link),
                    None => Response::json("[]"),
                }
            }
            ("DELETE", ["rooms", room]) if rooms.remove(*room).is_some() => Response::status(204),
            ("POST", ["logout"]) => Response::status(204),
            _ => Response::status(400).body(format!("not for {TOKEN}")),
        }
    });
    (server, rooms)
}

fn assert_token_is_hidden(home: &Home, printed: &str) {
    let mut search = std::process::Command::new("grep");
    let found = search.args(["-rl", TOKEN]).arg(home.path("")).output().unwrap().stdout;
    assert_eq!(String::from_utf8_lossy(&found), "");
    assert!(!printed.contains(TOKEN) && !printed.contains("clear text"), "{printed}");
}

#[test]
fn captured_values_reach_later_requests_and_cleanup_removes_the_rooms() {
    let (server, rooms) = chat(1);
    let (home, output) = drill(&server, "set", OPTIONS, "[lost-writes, set]");
    let output = output.expect(0, &["removed the data of `cleanup`"]);
    assert_eq!((rooms.lock().unwrap().len(), server.requests_to("/logout").len()), (0, 1));
    assert_token_is_hidden(&home, &(output.out + &output.err));
    let copy = std::fs::read_to_string(home.run_folder().join("scenario.yaml")).unwrap();
    assert_eq!(copy, home.read("s.yaml"));
}

#[test]
fn try_shows_each_request_once_and_cleans_up() {
    let (server, rooms) = chat(1);
    let home = Home::new();
    let rest = "steady_state: {success: 10%, rate: 10%}\n\
                faults: [{at: 1s, for: 1s, inject: {command: {inject: [touch, injected], prove: ['true'], heal: ['true']}}}]\n";
    let text =
        scenario(&server.url(), "set", OPTIONS, "[lost-writes]").replace("duration: 2s\n", rest);
    home.write("s.yaml", &text);
    let expected = [
        r#"< {"id":"<redacted>","session":"<redacted>"}"#,
        r#"= `{header: X-Room}` matches "!a/0:b""#,
        r#"= `$[*].body` matches "drill fd"#,
        "cleanup.1",
        "READY  a drill can start: firedrill run s.yaml",
    ];
    let output = home.run("try s.yaml").expect(0, &expected);
    assert_eq!(output.out.matches("> PUT ").count(), 1, "{}", output.out);
    assert_token_is_hidden(&home, &(output.out + &output.err));
    assert!(rooms.lock().unwrap().is_empty() && !home.path("injected").exists());
    assert_eq!(home.runs(), [home.path("reports/.try")]);
    home.assert_nothing_left();
}

#[test]
fn try_keeps_the_system_until_the_target_changes() {
    let (server, rooms) = chat(1);
    let home = Home::new();
    let text = scenario(&server.url(), "set", OPTIONS, "[lost-writes]")
        + "steady_state: {success: 10%, rate: 10%}\nteardown: [{run: [sh, -c, 'echo >>ends']}]\n";
    home.write("s.yaml", &text.replace("$[*].body", "$[*].text"));
    let mut watch = home.start("try s.yaml --watch");
    let await_attempt = |count: usize| {
        eventually("the attempt has ended", || {
            let output = watch.stderr();
            if output.matches("to try again").count() >= count { Ok(()) } else { Err(output) }
        });
    };
    await_attempt(1);
    for (count, text) in [(2, "name: ["), (3, &text)] {
        home.write("s.yaml", text);
        await_attempt(count);
    }
    assert!(!home.path("ends").exists());
    home.write("s.yaml", &text.replace("a: dc1", "b: dc1"));
    await_attempt(4);
    watch.wait_for("the target has changed");
    let output = watch.interrupt().expect(0, &["the written value, which is at `$[*].body`"]);
    assert_eq!(output.out.matches("a drill can start").count(), 2, "{}", output.out);
    assert_eq!((home.read("ends").lines().count(), rooms.lock().unwrap().len()), (2, 0));
    home.assert_nothing_left();
}

#[test]
fn killed_try_is_healed() {
    let (server, _) = chat(1);
    let home = Home::new();
    let text = scenario(&server.url(), "set", OPTIONS, "[lost-writes]")
        + "teardown: [{run: [sh, -c, 'echo >>ends']}]\n";
    home.write("s.yaml", &text);
    let mut watch = home.start("try s.yaml --watch");
    watch.wait_for("to try again");
    home.kill_all(watch);
    home.run("heal").expect(0, &[]);
    assert_eq!(home.read("ends").lines().count(), 1);
    home.assert_nothing_left();
}

mod long {
    use super::*;

    #[test]
    fn data_stays_after_a_failure_or_with_keep() {
        let (server, rooms) = chat(2);
        drill(&server, "set", OPTIONS, "[lost-writes]")
            .1
            .expect(1, &["kept the data of `cleanup`"]);
        assert_eq!(rooms.lock().unwrap().len(), 2);
        let (server, rooms) = chat(1);
        let home = Home::new();
        home.write("s.yaml", &scenario(&server.url(), "set", OPTIONS, "[lost-writes]"));
        home.run("run s.yaml --set workload.keep=true").expect(0, &[]);
        assert_eq!(rooms.lock().unwrap().len(), 2);
    }

    #[test]
    fn failed_preparation_shows_the_answer_without_secrets_and_cleans_up() {
        let answer = r#"cannot capture `token`: `$.jwt` matches nothing; there are values at `$.id`, `$.session`; the answer (200) begins with: {"id":7,"session":"<redacted>"}"#;
        for (right, wrong, message, logouts) in [
            ("$.session", "$.jwt", answer, None),
            ("owner:", "user:", "`prepare.1`: POST /rooms: status 400", Some(1)),
            ("$[*].body", "$.chunk", "`operations.elements`", Some(1)),
        ] {
            let (server, rooms) = chat(1);
            let (home, output) =
                drill(&server, "set", &OPTIONS.replace(right, wrong), "[lost-writes]");
            let output = output.expect(3, &[message]);
            assert_token_is_hidden(&home, &(output.out + &output.err));
            assert!(rooms.lock().unwrap().is_empty());
            assert!(logouts.is_none_or(|count| count == server.requests_to("/logout").len()));
        }
    }
}
