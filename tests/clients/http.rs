//! Tests which responses the http client accepts, and runs a drill of real web servers with it.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener};
use std::num::NonZeroU64;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use firedrill::inventory::{Endpoints, Inventory, Node, NodeId};
use firedrill::workload::client::RunState;
use firedrill::workload::client::http::{Api, Http, Options, Request, Routing};
use firedrill::workload::client::{Client, Driver};
use firedrill_core::address_book::{AddressBook, Backend};
use firedrill_core::wait::ReadyWait;
use firedrill_record::history::{Call, Outcome, Reply};
use firedrill_testkit::Home;
use firedrill_testkit::mock::{MockServer, Response};
use firedrill_testkit::ports;

const TIMEOUT: Duration = Duration::from_millis(500);

/// Starts a server for broken HTTP. It reads the first line of a request, sends the text that `respond` returns for
/// it, and closes the connection.
fn raw_server(respond: impl Fn(&str) -> &'static str + Send + 'static) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().map(Result::unwrap) {
            let mut line = String::new();
            BufReader::new(&stream).read_line(&mut line).unwrap();
            stream.write_all(respond(line.trim()).as_bytes()).unwrap();
        }
    });
    address
}

fn with_status(status: u16) -> SocketAddr {
    MockServer::always(Response::status(status)).address()
}

fn options(routing: Routing, request: Request) -> Options {
    Options { routing, requests: vec![request], login: vec![], timeout: TIMEOUT, tls: None }
}

fn driver(address: &[SocketAddr], options: Options) -> Http {
    let node = |(i, address): (usize, &SocketAddr)| Node {
        id: NodeId::new(format!("n{}", i + 1)),
        zone: "z".into(),
        endpoints: Endpoints::from([("web".to_string(), address.to_string())]),
    };
    let inventory = Inventory::new(address.iter().enumerate().map(node).collect());
    Http::new(&AddressBook::from(&inventory), options).unwrap()
}

fn nodes(path: &str) -> Options {
    options(Routing::Nodes { port: None, is_https: false }, Request::get(path))
}

async fn read(client: &mut Box<dyn Client>) -> Outcome {
    client.invoke(&Call::Read { key: 3 }).await
}

#[tokio::test]
async fn withdrawn_node_gets_no_requests() {
    let address = [200, 201].map(|status| with_status(status).to_string());
    let [n1, n2] = ["n1", "n2"].map(NodeId::new);
    let book: AddressBook =
        [(n1.clone(), address[0].clone()), (n2.clone(), address[1].clone())].into_iter().collect();
    let mut client = Http::new(&book, nodes("/")).unwrap().client(0).unwrap();
    assert_eq!(read(&mut client).await, Outcome::Ok(Reply::Value(Some(200))));
    book.withdraw(&n1);
    assert_eq!(client.node(&Call::Read { key: 3 }), Some(n2.clone()));
    assert_eq!(read(&mut client).await, Outcome::Ok(Reply::Value(Some(201))));
    book.withdraw(&n2);
    assert!(
        matches!(read(&mut client).await, Outcome::Fail(reason) if reason.contains("its address is unknown"))
    );
}

#[tokio::test]
async fn connection_is_kept_across_a_redirect_and_ends_when_the_server_closes_it() {
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt};
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut client = driver(&[listener.local_addr().unwrap()], nodes("/a")).client(0).unwrap();
    for _ in 0..2 {
        let serve = async {
            let (reader, mut writer) = listener.accept().await.unwrap().0.into_split();
            let mut lines = tokio::io::BufReader::new(reader).lines();
            for (path, head) in [("/a", "302 Found\r\nlocation: /b"), ("/b", "200 OK")] {
                assert_eq!(lines.next_line().await.unwrap(), Some(format!("GET {path} HTTP/1.1")));
                while !lines.next_line().await.unwrap().unwrap().is_empty() {}
                let answer = format!("HTTP/1.1 {head}\r\ncontent-length: 1\r\n\r\n.");
                writer.write_all(answer.as_bytes()).await.unwrap();
            }
            drop(writer);
            assert_eq!(lines.next_line().await.unwrap(), None, "the idle client closes its side");
        };
        assert_eq!(tokio::join!(serve, read(&mut client)).1, Outcome::Ok(Reply::Value(Some(200))));
    }
}

#[tokio::test]
async fn only_a_success_status_is_a_success() {
    let redirect = MockServer::always(Response::redirect(308, "https://127.0.0.1:1/"));
    let servers = [
        (MockServer::always(Response::ok("ok")).address(), Ok(200)),
        (
            redirect.address(),
            Err(
                "n1: Connection refused (os error 111); after a redirect (308) to https://127.0.0.1:1/",
            ),
        ),
        (with_status(304), Err("n1: status 304")),
        (with_status(404), Err("n1: status 404")),
        (with_status(503), Err("n1: status 503")),
        // The connection ends before the response is complete.
        (raw_server(|_| "HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nok"), Err("n1: ")),
        (raw_server(|_| ""), Err("n1: ")),
    ];
    for (address, expected) in servers {
        let mut client = driver(&[address], nodes("/")).client(0).unwrap();
        match (read(&mut client).await, expected) {
            (Outcome::Ok(reply), Ok(status)) => assert_eq!(reply, Reply::Value(Some(status))),
            (Outcome::Fail(reason), Err(expected)) => {
                assert!(reason.starts_with(expected), "{reason}")
            }
            other => panic!("{other:?}"),
        }
    }
}

#[tokio::test]
async fn redirect_of_a_container_to_another_port_of_this_machine_needs_a_node_there() {
    let other = MockServer::always(Response::status(200));
    let container = MockServer::always(Response::redirect(302, other.url() + "/")).address();
    let book: AddressBook = [("n1".into(), container.to_string())].into_iter().collect();
    let publish = |node: &str, address: SocketAddr| {
        let published = [(80, address.to_string())].into();
        let location = firedrill_core::address_book::Location::new([].into(), [].into(), published);
        book.write_location(&node.into(), location);
    };
    publish("n1", container);
    let mut client = Http::new(&book, nodes("/")).unwrap().client(0).unwrap();
    let refused = read(&mut client).await;
    assert!(
        matches!(&refused, Outcome::Fail(reason) if reason.contains("sends nothing")),
        "{refused:?}"
    );
    assert!(other.requests().is_empty());
    publish("n2", other.address());
    assert_eq!(read(&mut client).await, Outcome::Ok(Reply::Value(Some(200))));
}

#[tokio::test]
async fn redirects_are_followed_unless_they_count_as_success() {
    let destination = format!("http://{}/", with_status(200));
    let one = MockServer::always(Response::redirect(302, destination)).address();
    let mut client = driver(&[one], nodes("/")).client(0).unwrap();
    assert_eq!(read(&mut client).await, Outcome::Ok(Reply::Value(Some(200))));
    let request = Request { status: vec![200..=299, 302..=302], ..Request::get("/") };
    let routing = Routing::Nodes { port: None, is_https: false };
    let mut client = driver(&[one], options(routing, request)).client(0).unwrap();
    assert_eq!(read(&mut client).await, Outcome::Ok(Reply::Value(Some(302))));
    let redirect_loop = MockServer::always(Response::redirect(302, "/"));
    let mut client = driver(&[redirect_loop.address()], nodes("/")).client(0).unwrap();
    assert_eq!(read(&mut client).await, Outcome::Fail("n1: more than 5 redirects".into()));
    assert_eq!(redirect_loop.requests().len(), 6);
}

#[tokio::test]
async fn rejected_login_is_reported_with_the_remedy() {
    let address = with_status(401);
    let reason =
        driver(&[address], nodes("/")).prepare(ReadyWait::default()).await.unwrap_err().to_string();
    let expected = "client `http`: n1: status 401; `headers` or `login` identifies the client";
    assert_eq!(reason, expected);
}

#[tokio::test]
async fn redirects_and_refused_logins_count_only_if_they_are_named_or_not_alone() {
    let server = MockServer::start(|request| match request.line().as_str() {
        "GET /moved" => Response::redirect(301, "https://shop/?token=1"),
        "GET /private" => Response::status(401),
        _ => Response::status(404),
    });
    let rows: [(&[&str], _, _); 6] = [
        (&["/moved"], 200..=499, Some("only redirects, such as status 301 to https://shop/,")),
        (&["/private", "/moved"], 200..=499, Some("only refused logins (status 401)")),
        (&["/moved", "/other"], 200..=499, None),
        (&["/moved"], 301..=301, None),
        (&["/moved"], 300..=399, None),
        (&["/private"], 401..=401, None),
    ];
    for (paths, status, expected) in rows {
        let request = |path: &&str| Request { status: vec![status.clone()], ..Request::get(path) };
        let requests = paths.iter().map(request).collect();
        let timeout = Duration::from_secs(30);
        let runner = driver(&[server.address()], Options { requests, timeout, ..nodes("/") });
        let generator = runner.resume(runner.state()).unwrap().unwrap();
        for _ in paths {
            assert!(read(&mut generator.client(0).unwrap()).await.is_ok());
        }
        runner.merge(generator.run_state().unwrap().state());
        let objection = runner.prepare_final_reads().await.err().map(|error| error.to_string());
        assert_eq!(objection.is_some(), expected.is_some(), "{paths:?}: {objection:?}");
        assert!(objection.unwrap_or_default().contains(expected.unwrap_or_default()));
    }
}

#[test]
fn load_of_refused_logins_is_no_steady_state() {
    let home = Home::new();
    let server = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/rooms.py");
    let scenario = format!(
        "name: web\ntarget: {{local: {{zones: {{a: 1}}, command: [python3, '{server}', \
         '{{listen.client.host}}', '{{listen.client.port}}', '{{data}}', correct]}}}}\n\
         workload: {{client: {{http: {{status: 200-499}}}}, model: requests, rate: 20/s, timeout: 5s}}\n\
         steady_state: {{window: 900ms, success: 10%, rate: 10%, wait: 2s}}\n\
         faults: [{{at: 1s, for: 1s, inject: {{kill: {{nodes: one}}}}}}]\n\
         checks: [{{availability: {{at_least: 1%}}}}]\n"
    );
    home.write("s.yaml", &scenario);
    let output = home.run("run s.yaml").expect(3, &["only refused logins (status 401)"]);
    assert!(!output.err.contains("injecting"), "{}", output.err);
}

#[tokio::test]
async fn missing_response_is_a_failure() {
    let slow = MockServer::start(|_| {
        std::thread::sleep(10 * TIMEOUT);
        Response::status(200)
    });
    let mut client = driver(&[slow.address()], nodes("/")).client(0).unwrap();
    assert_eq!(read(&mut client).await, Outcome::Fail("n1: time-out".into()));
}

#[tokio::test]
async fn post_without_an_answer_is_unknown_and_the_next_client_continues_the_session() {
    let requests = Arc::new(Mutex::new(vec![]));
    let log = Arc::clone(&requests);
    let address = raw_server(move |line| {
        log.lock().unwrap().push(line.to_string());
        if line.starts_with("POST /login ") {
            "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: 0\r\n\r\n"
        } else {
            ""
        }
    });
    let post = |path: &str| Request {
        name: Some(format!("POST {path}")),
        method: "POST".parse().unwrap(),
        ..Request::get(path)
    };
    let routing = Routing::Nodes { port: None, is_https: false };
    let options = Options { login: vec![post("/login").into()], ..options(routing, post("/a")) };
    let up = driver(&[address], options.clone());
    for _ in 0..2 {
        let outcome = read(&mut up.client(0).unwrap()).await;
        let is_unknown = |reason: &str| reason.starts_with("n1: POST /a: ");
        assert!(matches!(&outcome, Outcome::Unknown(reason) if is_unknown(reason)), "{outcome:?}");
    }
    let expected = ["/login", "/a", "/a"].map(|path| format!("POST {path} HTTP/1.1"));
    assert_eq!(*requests.lock().unwrap(), expected);
    // Without a login, the request is never sent.
    let closed = ports::address();
    let outcome = read(&mut driver(&[closed], options).client(0).unwrap()).await;
    assert_eq!(outcome, Outcome::Fail("n1: POST /login: Connection refused (os error 111)".into()));
}

#[tokio::test]
async fn client_stays_with_its_node_until_a_failure() {
    let server = MockServer::start(|request| {
        Response::status(if request.line() == "GET /page/3?a=b" { 200 } else { 404 })
    });
    let one = server.address();
    let closing = raw_server(|_| "");
    let driver = driver(&[closing, one], nodes("/page/{key}?a=b"));
    let mut client = driver.client(0).unwrap();
    let first = client.node(&Call::Read { key: 3 }).unwrap();
    assert_eq!(first.as_str(), "n1");
    assert!(matches!(read(&mut client).await, Outcome::Fail(_)));
    for _ in 0..3 {
        assert_eq!(read(&mut client).await, Outcome::Ok(Reply::Value(Some(200))));
    }
    assert_eq!(server.requests().len(), 3);
    // The next process starts with the next node. A `url` for the whole service is used as it is.
    let second = driver.client(1).unwrap().node(&Call::Read { key: 3 }).unwrap();
    assert_eq!(second.as_str(), "n2");
    let url = Routing::Url(format!("http://{one}/page/{{key}}?a=b").into());
    let url = options(url, Request::get(""));
    let mut client = self::driver(&[closing], url).client(0).unwrap();
    assert_eq!(client.node(&Call::Read { key: 3 }), None);
    assert_eq!(read(&mut client).await, Outcome::Ok(Reply::Value(Some(200))));
}

fn backend(name: &str, node: Option<&str>, address: SocketAddr) -> Backend {
    Backend::new(
        name.into(),
        node.map(NodeId::new),
        [("client".into(), address.to_string())].into(),
    )
}

#[tokio::test]
async fn clients_use_all_backends_even_if_one_fails() {
    let [good, bad, added] = [200, 503, 404].map(with_status);
    let book: AddressBook = [("n1", good), ("n2", bad)]
        .map(|(n, address)| (n.into(), address.to_string()))
        .into_iter()
        .collect();
    let n1 = backend("a", Some("n1"), good);
    let n2 = backend("b", Some("n2"), bad);
    book.route(vec![n1, n2, backend("c", None, added)]);
    let driver = Http::new(&book, nodes("/")).unwrap().with_renewal(NonZeroU64::new(1));
    let mut client = driver.client(0).unwrap();
    for _ in 0..3 {
        assert_eq!(read(&mut client).await, Outcome::Ok(Reply::Value(Some(200))));
        assert_eq!(read(&mut client).await, Outcome::Fail("n2: status 503".into()));
        assert_eq!(client.node(&Call::Read { key: 3 }), None);
        assert_eq!(read(&mut client).await, Outcome::Fail("status 404; at c".into()));
    }
    book.route(vec![]);
    assert_eq!(read(&mut client).await, Outcome::Fail("no ready endpoint".into()));
}

#[tokio::test]
async fn added_backends_get_their_share_of_the_kept_connections() {
    let servers = [200, 201, 202].map(with_status);
    let book: AddressBook = [("n1".into(), servers[0].to_string())].into_iter().collect();
    let options = Options { timeout: Duration::from_secs(30), ..nodes("/") };
    let driver = Http::new(&book, options).unwrap();
    let mut clients: Vec<_> = (0..6).map(|process| driver.client(process).unwrap()).collect();
    for count in 1..=3 {
        if count > 1 {
            book.route(servers[..count].iter().map(|at| backend("web", None, *at)).collect());
        }
        let mut shares = vec![0; count];
        for client in &mut clients {
            let Outcome::Ok(Reply::Value(Some(status))) = read(client).await else { panic!() };
            shares[status as usize - 200] += 1;
        }
        assert_eq!(shares, vec![6 / count; count]);
    }
}

#[tokio::test]
async fn every_nth_operation_closes_its_connection() {
    for (every, expected) in [(0, 1), (1, 6), (3, 3)] {
        let server = MockServer::always(Response::status(200));
        let address = server.address();
        let url = options(Routing::Url(format!("http://{address}/").into()), Request::get(""));
        let url = Options { timeout: Duration::from_secs(30), ..url };
        let mut client =
            driver(&[address], url).with_renewal(NonZeroU64::new(every)).client(0).unwrap();
        for _ in 0..6 {
            assert_eq!(read(&mut client).await, Outcome::Ok(Reply::Value(Some(200))));
        }
        let connections: BTreeSet<_> = server.requests().iter().map(|r| r.peer).collect();
        assert_eq!(connections.len(), expected, "every {every}");
    }
}

#[tokio::test]
async fn new_user_leaves_the_kept_connection_as_it_is() {
    for (has_new_users, expected) in [(true, [true, false, true]), (false, [true; 3])] {
        let server = MockServer::always(Response::status(200));
        let url = Routing::Url(format!("http://{}/", server.address()).into());
        let url = Options { timeout: Duration::from_secs(30), ..options(url, Request::get("")) };
        let api = Api { has_new_users, ..Api::default() };
        let book = AddressBook::default();
        let mut client = Http::with_api(&book, url, api).unwrap().client(0).unwrap();
        read(&mut client).await;
        assert_eq!(client.arrive(), has_new_users);
        read(&mut client).await;
        read(&mut client).await;
        let peers: Vec<_> = server.requests().iter().map(|request| request.peer).collect();
        assert_eq!(peers.iter().map(|peer| *peer == peers[0]).collect::<Vec<_>>(), expected);
    }
}

#[tokio::test]
async fn health_check_sends_no_get_to_the_path_of_a_post() {
    let server = MockServer::always(Response::status(501));
    let address = server.address();
    let post = Request { method: "POST".parse().unwrap(), ..Request::get("/orders") };
    let driver =
        driver(&[address, address], options(Routing::Nodes { port: None, is_https: false }, post));
    driver.prepare(ReadyWait::default()).await.unwrap();
    assert!(matches!(read(&mut driver.client(0).unwrap()).await, Outcome::Fail(_)));
    let expected = ["OPTIONS", "POST", "OPTIONS"].map(|method| format!("{method} /orders"));
    // The last health check runs in the background.
    while server.requests().len() < expected.len() {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    let lines: Vec<String> = server.requests().iter().map(|request| request.line()).collect();
    assert_eq!(lines[..3], expected);
}

#[test]
fn unknown_port_is_reported() {
    let inventory = Inventory::new(vec![]);
    let error_of = |port: Option<&str>, inventory: &Inventory| {
        let routing = Routing::Nodes { port: port.map(String::from), is_https: false };
        let options = options(routing, Request::get("/"));
        Http::new(&AddressBook::from(inventory), options).unwrap_err().to_string()
    };
    assert!(error_of(None, &inventory).contains("no node"));
    let id = NodeId::new("n1");
    let zone = "z".into();
    let one = Inventory::new(vec![Node { id, zone, endpoints: Endpoints::default() }]);
    assert!(error_of(Some("web"), &one).contains("node n1 has no port `web`"));
}

/// A drill of three web servers: one is killed, another one is frozen.
fn web(home: &Home, server: &str, checks: &str) {
    home.write("www/index.html", "good day\n");
    let www = home.path("www");
    home.write(
        "s.yaml",
        &format!(
            "name: web\ntarget: {{local: {{zones: {{a: 1, b: 1, c: 1}}, ports: [web], ready: {{port: web}}, command: \
             [{server}, '{}']}}}}\nworkload: {{client: http, model: requests, rate: 100/s, timeout: \
             300ms}}\nsteady_state: {{window: 900ms, success: 90%, rate: 50%}}\nfaults:\n  - {{at: 1s, for: 1s, inject: \
             {{kill: {{nodes: one}}}}}}\n  - {{at: 4s, for: 1s, inject: {{pause: {{nodes: one}}}}}}\nrecover: \
             2s\nchecks: [{checks}]\n",
            www.display()
        ),
    );
}

fn busybox() -> bool {
    let is_installed = std::process::Command::new("busybox").arg("true").output().is_ok();
    assert!(is_installed || std::env::var("CI").as_deref() != Ok("true"), "CI must have busybox");
    if !is_installed {
        println!("skipped: no busybox, whose httpd is drilled (Debian: busybox-static)");
    }
    is_installed
}

#[test]
fn drill_of_web_servers_checks_their_responses() {
    if !busybox() {
        return;
    }
    let home = Home::new();
    let server = "busybox, httpd, -f, -p, '{listen.web}', -h";
    web(&home, server, "{availability: {at_least: 80%}}, {recovery: {within: 5s, from: heal}}");
    let note = "firedrill acts as the load balancer";
    home.run("plan s.yaml").expect(0, &[note]);
    home.run("run s.yaml -v").expect(0, &["fault 1 kill: healed", "PASS  web", note]);
    home.run(&format!("check {} --json j.json", home.run_folder().display())).expect(0, &[note]);
    assert!(home.read("j.json").contains(note));
    // One of three servers was down, so some clients must have noticed.
    std::fs::remove_dir_all(home.path("reports")).unwrap();
    web(&home, server, "{availability: {at_least: 100%}}");
    home.run("run s.yaml").expect(1, &["FAIL  web", "availability"]);
    // The workload contains no data that a consistency check could use.
    web(&home, server, "linearizable");
    home.run("plan s.yaml").expect(2, &["cannot judge a workload of model `requests`"]);
    let invalid =
        home.read("s.yaml").replace("client: http,", "client: {http: {url: 'ftp://x/'}},");
    home.write("s.yaml", &invalid);
    home.run("plan s.yaml").expect(2, &["s.yaml:3:", "expected `http://HOST[:PORT]/PATH`"]);
}
