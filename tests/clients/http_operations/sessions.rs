//! Tokens that expire, counted pages, copies of writes, errors with status 200, and caches.

use std::collections::{HashMap, HashSet};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use firedrill_testkit::mock::{MockServer, Request, Response};
use firedrill_testkit::parallel::map_parallel;
use serde_json::json;

use super::{codes, drill};

const INSERT: &str = "insert: {post: '/{key}?id={id}', body: '{value}'}";

fn parameter(request: &Request, name: &str) -> Option<usize> {
    request
        .path
        .split(['?', '&'])
        .find_map(|pair| pair.strip_prefix(name)?.strip_prefix('=')?.parse().ok())
}

/// A server of lists. `answer` gets each request with its list, and stores nothing by itself.
fn lists(
    answer: impl Fn(&Request, &mut Vec<String>) -> Response + Send + Sync + 'static,
) -> MockServer {
    let all = Mutex::new(HashMap::<String, Vec<String>>::new());
    MockServer::start(move |request| {
        let key = request.path.split('?').next().unwrap().into();
        answer(request, all.lock().unwrap().entry(key).or_default())
    })
}

fn append(request: &Request, list: &mut Vec<String>) -> Response {
    list.push(request.body.clone());
    Response::ok("")
}

#[test]
fn login_captures_a_new_token_after_a_401() {
    let uses = Mutex::new(vec![]);
    let server = MockServer::start(move |request| {
        let mut uses = uses.lock().unwrap();
        if request.path == "/login" {
            assert_eq!(request.header("authorization"), None);
            uses.push(0);
            return Response::json(json!({"token": format!("token-number-{}", uses.len() - 1)}));
        }
        let number = request.header("authorization").unwrap().rsplit('-').next().unwrap();
        let count = &mut uses[number.parse::<usize>().unwrap()];
        *count += 1;
        Response::status(if *count > 5 { 401 } else { 200 })
    });
    let options = "headers: {Authorization: 'Bearer {token}'}, requests: [{get: /a}], \
        login: {post: /login, capture: {token: $.token}}";
    drill(&server, "requests", options, "[{availability: {at_least: 50%}}]")
        .1
        .expect(0, &[" 0 failed"]);
    assert!(server.requests_to("/login").len() > 8);
}

#[test]
fn new_logins_show_that_fresh_tokens_are_refused() {
    let started_at = Mutex::new(None);
    let server = MockServer::start(move |request| {
        if request.path != "/login" {
            let is_valid = request.header("authorization") == Some("valid-token");
            return Response::status(if is_valid { 200 } else { 403 });
        }
        let first = *started_at.lock().unwrap().get_or_insert_with(Instant::now);
        let is_late = first.elapsed() > Duration::from_millis(500);
        Response::json(json!({"token": if is_late { "future-token" } else { "valid-token" }}))
    });
    let options = "headers: {Authorization: '{token}'}, requests: [{get: /a}], new_logins: true, \
        login: {post: /login, capture: {token: $.token}}";
    drill(&server, "requests", options, "[{availability: {at_least: 100%}}]")
        .1
        .expect(1, &["status 403"]);
}

mod long {
    use super::*;

    #[test]
    fn pages_are_counted_from_zero_or_one_or_by_offset() {
        let rows = [("page", 0, 7), ("page", 1, 7), ("skip", 0, 1)];
        map_parallel(3, &rows, |&(name, first, step)| {
            let server = lists(move |request, list| {
                if request.method == "POST" {
                    return append(request, list);
                }
                let start = (parameter(request, name).unwrap_or(first) - first) * step;
                match list.iter().skip(start).take(7).collect::<Vec<_>>() {
                    page if page.is_empty() && start > 0 && first == 1 => Response::status(404),
                    page => Response::json(json!(page)),
                }
            });
            let next = if name == "page" { "{page: page}" } else { "{offset: skip}" };
            let options = format!(
                "operations: {{append: {{post: '/{{key}}', body: '{{value}}'}}, \
                 read-log: {{get: '/{{key}}', values: '$[*]', next: {next}}}}}"
            );
            drill(&server, "log", &options, "[lost-writes, log]").1.expect(0, &[]);
            assert!(server.requests().iter().any(|request| parameter(request, name) > Some(3)));
        });
    }

    #[test]
    fn set_finds_the_copies_that_a_server_keeps() {
        map_parallel(2, &[("{id}", "ok"), ("{id}{attempt}", "duplicate")], |(id, code)| {
            let seen = Mutex::new(HashSet::new());
            let server = lists(move |request, list| match request.method.as_str() {
                "POST" if seen.lock().unwrap().insert(request.path.clone()) => {
                    let is_late = request.body.ends_with('7') && !list.contains(&request.body);
                    list.push(request.body.clone());
                    Response::status(if is_late { 408 } else { 200 })
                }
                _ => Response::json(json!(list)),
            });
            let options = format!(
                "operations: {{{}, elements: {{get: '/{{key}}', values: '$[*]'}}}}}}\n  \
                 retries: {{max: 1, resend: true",
                INSERT.replace("{id}", id)
            );
            let (home, output) = drill(&server, "set", &options, "[set]");
            assert_eq!(codes(&home, 1), [*code], "{}", output.out);
        });
    }

    #[test]
    fn errors_with_status_200_are_no_success() {
        let server = MockServer::start(|request| match request.repetition % 2 {
            0 => Response::json(json!({"data": {"room": 1}})),
            _ => Response::json(json!({"errors": [{"message": "no database"}], "data": null})),
        });
        let (_, output) = drill(
            &server,
            "requests",
            "requests: [{get: /a}]",
            "[{availability: {at_least: 90%}}]",
        );
        output.expect(1, &["the answer reports an error"]);
    }

    #[test]
    fn cache_is_not_taken_for_a_cut_list() {
        let cache = Mutex::new(HashMap::<String, (Instant, Vec<String>)>::new());
        let server = lists(move |request, list| {
            if request.method == "POST" {
                return append(request, list);
            }
            let mut cache = cache.lock().unwrap();
            cache.retain(|_, (at, _)| at.elapsed() < Duration::from_secs(25));
            Response::json(json!(
                cache.entry(request.path.clone()).or_insert((Instant::now(), list.clone())).1
            ))
        });
        let options =
            format!("operations: {{{INSERT}, elements: {{get: '/{{key}}', values: '$[*]'}}}}");
        drill(&server, "set", &options, "[lost-writes]")
            .1
            .expect(3, &["appear only later", "set `visible_within`"]);
    }
}
