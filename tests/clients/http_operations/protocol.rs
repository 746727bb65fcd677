//! The outcomes of answers, and HTTP/2 and gzip.

use std::collections::HashMap;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::sync::Mutex;

use firedrill_record::history::run::find_history;
use firedrill_record::history::{Call, Outcome, Stage, file};
use firedrill_testkit::Home;
use firedrill_testkit::mock::{MockServer, Response};

use super::{drill, scenario};

const STATUSES: [u16; 9] = [201, 200, 303, 307, 400, 409, 500, 503, 201];

#[test]
fn status_decides_on_the_outcome_and_no_write_is_sent_twice() {
    let elsewhere = MockServer::always(Response::json("[]"));
    let other_url = elsewhere.url();
    let lists = Mutex::new(HashMap::<String, Vec<String>>::new());
    let server = MockServer::start(move |request| {
        let mut lists = lists.lock().unwrap();
        let list = lists.entry(request.path.clone()).or_default();
        let number = request.body.rsplit('-').next().unwrap().parse::<usize>().unwrap_or(0);
        match (request.method.as_str(), STATUSES[number % STATUSES.len()]) {
            ("GET", _) if list.len() > 1 && request.repetition % 3 == 0 => {
                Response::redirect(302, &other_url)
            }
            ("GET", _) => Response::ok(list.join("\n")),
            (_, status) => {
                list.extend((![400, 503].contains(&status)).then(|| request.body.clone()));
                Response::redirect(status, &request.path)
            }
        }
    });
    let options = "operations: {elements: {get: '/{key}', values: body}, \
        insert: {post: '/{key}', body: '{value}', status: 201, fail: 503, unknown: 409}}";
    let (home, output) = drill(&server, "set", options, "[lost-writes, set]");
    output.expect(0, &[]);
    let record = file::read(&find_history(&home.run_folder()).unwrap()).unwrap();
    for operation in record.operations.iter().filter(|o| o.stage == Stage::Load) {
        let Call::Insert { element, .. } = operation.call else { continue };
        let status = STATUSES[element as usize % STATUSES.len()];
        let expected: &[u16] = match operation.outcome {
            Outcome::Ok(_) => &[201],
            Outcome::Fail(_) => &[400, 503],
            Outcome::Unknown(_) => &[200, 303, 307, 409, 500],
        };
        assert!(expected.contains(&status), "{status}: {operation:?}");
    }
    assert!(elsewhere.requests().is_empty());
}

#[test]
fn http2_without_tls_is_an_option() {
    let server = MockServer::always(Response::ok("hello"));
    let options = "http2: true, requests: [{get: /a, contains: hello}]";
    drill(&server, "requests", options, "[{availability: {at_least: 1%}}]").1.expect(0, &[]);
    // Only HTTP/2 has the scheme and the host in each request.
    assert!(server.requests().iter().all(|request| request.path == server.url() + "/a"));
}

#[test]
fn answers_in_gzip_are_decompressed() {
    let mut encoder = flate2::write::GzEncoder::new(vec![], Default::default());
    encoder.write_all("hello ".repeat(100).as_bytes()).unwrap();
    let body = encoder.finish().unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for mut stream in listener.incoming().map(Result::unwrap) {
            BufReader::new(&stream).lines().map_while(Result::ok).find(String::is_empty);
            let head = "HTTP/1.1 200 OK\r\ncontent-encoding: gzip\r\nconnection: close\r\n\r\n";
            _ = stream.write_all(&[head.as_bytes(), &body].concat());
        }
    });
    let options =
        "headers: {Accept-Encoding: gzip}, requests: [{get: /, contains: hello hello hello}]";
    let home = Home::new();
    home.write("s.yaml", &scenario(&url, "requests", options, "[{availability: {at_least: 1%}}]"));
    home.run("run s.yaml").expect(0, &[]);
}
