//! Real clients and servers at the two ends of the proxy for dependencies.

use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;

use firedrill::agent::calls::{Interceptor, Route, Rules};
use firedrill_record::history::calls::{Acceptance, Answer, CallFact, DependencyCall, Protocol};
use firedrill_testkit::{Home, eventually, repository};
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpStream};

/// A server, and the proxy's port for each of its ports.
struct Bench {
    home: Home,
    server: Child,
    proxy: Arc<Interceptor>,
    addresses: Vec<SocketAddr>,
    _runtime: tokio::runtime::Runtime,
}

impl Bench {
    fn start(home: Home, server: &str) -> Bench {
        let mut server =
            shell(&home, &format!("exec {server}")).stdout(Stdio::piped()).spawn().unwrap();
        let ports = BufReader::new(server.stdout.take().unwrap()).lines().next().unwrap().unwrap();
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let proxy = Arc::new(Interceptor::default());
        let front = |port: &str| {
            let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
            let address = listener.local_addr().unwrap();
            let to = format!("127.0.0.1:{port}");
            let proxy = proxy.clone();
            runtime.spawn(async move {
                while let Ok((caller, _)) = listener.accept().await {
                    let proxy = proxy.clone();
                    let connect = Box::pin(TcpStream::connect(to.clone()));
                    tokio::spawn(async move { proxy.serve(caller, address, connect).await });
                }
            });
            address
        };
        let addresses = ports.split(' ').map(front).collect();
        Bench { home, server, proxy, addresses, _runtime: runtime }
    }

    fn with_node() -> Bench {
        let home = Home::new();
        let key =
            "openssl req -x509 -newkey ed25519 -nodes -subj /CN=a -keyout - >a.pem 2>/dev/null";
        assert!(shell(&home, key).status().unwrap().success());
        Bench::start(home, "node $FIXTURES/server.cjs a.pem")
    }

    /// Records all calls, and sets one fault. Its dependency has the name `a.test` only at the port with TLS.
    fn set(&self, mut fault: Value) {
        let to = json!({"name": "a", "server": {"host": "a"}});
        fault["to"] = to.clone();
        let calls = serde_json::from_value(
            json!({"faults": [fault], "watches": [{"to": to, "mark": "fd12345678v"}]}),
        );
        let host = self.addresses.get(2).map(|address| ("a.test".into(), address.port()));
        let route = |host, addresses: &[SocketAddr]| Route {
            is_received: false,
            name: "a".into(),
            host,
            addresses: addresses.iter().copied().collect(),
        };
        let routes =
            vec![route(None, &self.addresses[..self.addresses.len().min(2)]), route(host, &[])];
        self.proxy.set(Rules::new(calls.unwrap(), routes));
    }

    /// The output of a command. `$ONE`, `$TWO` and `$TLS` are the proxy's addresses.
    fn run(&self, command: &str) -> String {
        let addresses =
            ["ONE", "TWO", "TLS"].into_iter().zip(self.addresses.iter().map(|a| a.to_string()));
        let output =
            shell(&self.home, command).envs(addresses).stderr(Stdio::inherit()).output().unwrap();
        String::from_utf8(output.stdout).unwrap().trim().into()
    }

    /// Waits for the next call that is accepted by `matches`.
    fn call(&self, matches: impl Fn(&DependencyCall) -> bool) -> DependencyCall {
        let mut found = None;
        eventually("the call is recorded", || {
            let mut calls =
                self.proxy.take(false).facts.into_iter().filter_map(|fact| match fact {
                    CallFact::Call(call) => Some(call),
                    _ => None,
                });
            found = calls.find(&matches);
            found.as_ref().map(drop).ok_or(String::new())
        });
        found.unwrap()
    }
}

impl Drop for Bench {
    fn drop(&mut self) {
        self.server.kill().unwrap();
        self.server.wait().unwrap();
    }
}

fn shell(home: &Home, command: &str) -> Command {
    let mut shell = Command::new("sh");
    shell.args(["-c", command]).current_dir(home.path("")).env("no_proxy", "*");
    shell.env("FIXTURES", repository().join("tests/fixtures/calls"));
    shell
}

fn broken() -> Value {
    json!({"path": "/broken", "action": {"answer": {"status": 429, "headers": {"Retry-After": "2"}, "body": "later"}}})
}

#[test]
fn only_matching_requests_of_kept_connections_change() {
    let bench = Bench::with_node();
    bench.set(broken());
    let three = "curl -s -w ' %{http_code} %{num_connects};' $ONE/a $ONE/broken/x $ONE/b";
    assert_eq!(bench.run(three), "/a 200 1;later 429 0;/b 200 0;");
    let told = bench.call(|call| !call.rules.is_empty());
    assert_eq!(
        (told.answer, told.acceptance, told.retry_after.unwrap().as_secs()),
        (Answer::Status(429), Acceptance::No, 2)
    );
    assert_eq!(
        bench.run("node $FIXTURES/client.cjs http://$ONE http://$TWO"),
        "200 /a\n429 later\n200 /b\nframe\nlater 49"
    );
    let python = "import http.client as h, sys\nc = h.HTTPConnection(sys.argv[1])\nfor path in '/broken', '/a':\n \
                  c.request('POST', path, iter([b'fd12345678v', b'3-4z']))\n print(c.getresponse().read().decode())";
    assert_eq!(bench.run(&format!("python3 -c \"{python}\" $ONE")), "later\nfd12345678v3-4z");
    assert_eq!(
        bench.call(|call| call.acceptance == Acceptance::Yes && !call.values.is_empty()).values,
        [[3, 4]]
    );
}

#[test]
fn large_bodies_pass_unchanged() {
    let bench = Bench::with_node();
    bench.set(broken());
    bench.run("head -c 9000000 /dev/urandom >sent");
    for options in [
        "$ONE",
        "-H 'Transfer-Encoding: chunked' $ONE",
        "--http2-prior-knowledge $TWO",
        "-k https://$TLS",
    ] {
        assert_eq!(
            bench.run(&format!("curl -s --data-binary @sent {options} | cmp - sent && echo same")),
            "same",
            "{options}"
        );
    }
}

#[test]
fn held_streams_of_http2_block_no_other_and_continue_after_the_heal() {
    let bench = Bench::with_node();
    let answer = json!({"answer": {"status": 503, "headers": {}, "body": "y".repeat(200_000)}});
    for (action, length) in [(json!("hang"), 300_000), (json!("pass"), 300_000), (answer, 200_000)]
    {
        bench.set(json!({"path": "/held", "latency": "1h", "action": action}));
        std::thread::scope(|scope| {
            let client =
                scope.spawn(|| bench.run("timeout 60 node $FIXTURES/held.cjs http://$TWO"));
            let passed =
                || std::fs::remove_file(bench.home.path("passed")).map_err(|e| e.to_string());
            eventually("the other stream has passed", passed);
            assert!(!client.is_finished());
            bench.set(broken());
            assert_eq!(client.join().unwrap(), format!("300000 {length} {length} 300000"));
        });
    }
}

#[test]
fn each_protocol_feels_each_fault() {
    let bench = Bench::with_node();
    let tls =
        |name| format!("-k --connect-to ::$TLS https://{name}:{}/a", bench.addresses[2].port());
    let curl = |limit, options: &str| {
        bench.run(&format!(
            "curl -s -o /dev/null -m {limit} -w '%{{exitcode}} %{{time_total}}' {options}"
        ))
    };
    for (options, protocol) in [
        ("$ONE", Protocol::Http),
        ("--http2-prior-knowledge $TWO", Protocol::Http),
        (&tls("a.test"), Protocol::Tls),
    ] {
        bench.set(json!({"latency": "300ms", "action": "pass"}));
        let output = curl(60, options);
        assert!(
            output.strip_prefix("0 ").is_some_and(|time| time.parse::<f64>().unwrap() >= 0.3),
            "{options}: {output}"
        );
        for (action, acceptance) in
            [("reset", Acceptance::No), ("hang", Acceptance::No), ("lose-answer", Acceptance::Yes)]
        {
            bench.proxy.take(true);
            bench.set(json!({"action": action}));
            let output = curl(if action == "reset" { 60 } else { 1 }, options);
            assert!(
                !output.starts_with("0 ") && output.starts_with("28 ") == (action != "reset"),
                "{action} {options}: {output}"
            );
            let call = bench.call(|call| !call.rules.is_empty());
            assert_eq!(
                (call.protocol, call.answer),
                (protocol, Answer::None),
                "{action} {options}"
            );
            assert!(
                protocol == Protocol::Tls || call.acceptance == acceptance,
                "{action} {options}"
            );
            assert!(curl(60, &tls("b.test")).starts_with("0 "), "another name is spared");
        }
    }
    bench.set(broken());
    assert!(curl(60, &tls("a.test")).starts_with("0 "));
    bench.call(|call| !call.skipped_rules.is_empty());
}

mod long {
    use super::*;

    #[test]
    fn grpc_of_go_gets_its_status_next_to_a_stream() {
        let home = Home::new();
        assert!(
            shell(&home, "go build -C $FIXTURES/grpc -buildvcs=false -o $PWD/grpc")
                .status()
                .unwrap()
                .success()
        );
        let bench = Bench::start(home, "./grpc");
        bench.set(broken());
        assert_eq!(bench.run("./grpc $ONE"), "SERVING OK NotFound OK");
        assert_eq!(bench.call(|call| call.answer == Answer::Grpc(5)).acceptance, Acceptance::No);
        let unavailable =
            json!({"answer": {"status": 200, "grpc_status": 14, "headers": {}, "body": ""}});
        for (action, code) in
            [(unavailable, "Unavailable"), (json!("lose-answer"), "DeadlineExceeded")]
        {
            bench.set(json!({"path": "/grpc.health.v1.Health/Check", "action": action}));
            assert_eq!(bench.run("./grpc $ONE"), format!("SERVING {code} {code} {code}"));
        }
        assert_eq!(bench.call(|call| call.acceptance == Acceptance::Yes).answer, Answer::None);
        // The client pings at each late answer, long after the server's last frame.
        bench.set(json!({"latency": "1s", "action": "pass"}));
        assert_eq!(bench.run("./grpc $ONE overlap 2>&1"), "SERVING OK NotFound OK");
    }
}
