//! Clients over TLS, with real servers and certificates made by openssl: the right ones, those of an unknown authority,
//! expired ones, and clients that have to identify themselves.
#![cfg(all(feature = "etcd", feature = "http", feature = "postgres", feature = "redis"))]

use std::process::Command;

use firedrill_testkit::Home;
use firedrill_testkit::certificates;

/// A web server with this certificate of `server.key`, or without TLS. With `identity`, it demands a certificate of its
/// clients. With `named`, it has the certificate only for clients that ask for `shop.example`, as servers of several
/// sites do.
const SERVER: &str = r#"
import http.server, ssl, sys
host, port = sys.argv[1].rsplit(":", 1)
def context(certificate, key="server.key"):
    made = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    made.load_cert_chain(certificate, key)
    return made
tls = sys.argv[2] != "plain" and context(sys.argv[2])
if "identity" in sys.argv:
    tls.load_verify_locations("ca.pem")
    tls.verify_mode = ssl.CERT_REQUIRED
if "named" in sys.argv:
    own, tls = tls, context("other.pem", "other.key")
    def select(connection, name, _):
        if name == "shop.example":
            connection.context = own
    tls.sni_callback = select
class Page(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()
    def log_message(self, *_):
        pass
http.server.ThreadingHTTPServer.request_queue_size = 1000
server = http.server.ThreadingHTTPServer((host, int(port)), Page)
if tls:
    server.socket = tls.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
server.serve_forever()
"#;

fn scenario(home: &Home, server: &str, tls: &str) {
    home.write(
        "s.yaml",
        &format!(
            "name: tls
target:
  local:
    nodes: {{a: dc1}}
    command: [python3, {}, '{{listen.client}}', {server}]
    ports: [client]
    ready: {{timeout: 80s}}
workload: {{client: {{http: {{tls: {{{tls}}}}}}}, model: requests, rate: 50/s, workers: 10}}
steady_state: {{window: 900ms}}
faults: [{{at: 1s, for: 1s, inject: {{kill: {{nodes: a}}}}}}]
checks: [{{recovery: {{within: 60s, from: heal}}}}]
recover: 2s
",
            home.path("server.py").display()
        ),
    );
}

#[test]
fn http_clients_verify_the_server_and_identify_themselves() {
    let home = Home::new();
    certificates::make(&home.path(""));
    home.write("server.py", SERVER);
    let name = "server_name: shop.example";
    scenario(&home, "server.pem", &format!("ca: ca.pem, {name}"));
    home.run("run s.yaml").expect(0, &["PASS"]);

    // Each mistake is named at once, and gives no verdict.
    for (server, tls, reason) in [
        ("server.pem", "ca: other.pem, server_name: shop.example", "UnknownIssuer"),
        ("expired.pem", "ca: ca.pem, server_name: shop.example", "expired"),
        ("server.pem", "ca: ca.pem", "not valid for name"),
        ("server.pem, identity", "ca: ca.pem, server_name: shop.example", "ertificate"),
        ("server.pem, named", "ca: ca.pem, server_name: other.example", "CaUsedAsEndEntity"),
    ] {
        scenario(&home, server, tls);
        home.run("run s.yaml").expect(3, &["certificate rejected", reason]);
    }
    scenario(&home, "plain", "ca: ca.pem");
    home.run("run s.yaml").expect(3, &["a: the server does not use TLS on this port"]);
    scenario(&home, "server.pem", "");
    let text = home.read("s.yaml").replace("{http: {tls: {}}}", "http");
    home.write("s.yaml", &text);
    home.run("run s.yaml").expect(3, &["a: the server expects TLS; set `tls`"]);
    scenario(&home, "server.pem, named", &format!("ca: ca.pem, {name}"));
    home.run("run s.yaml").expect(0, &["PASS"]);
    let identity = format!("ca: ca.pem, cert: client.pem, key: client.key, {name}");
    scenario(&home, "server.pem, identity", &identity);
    home.run("run s.yaml").expect(0, &["PASS"]);

    // Files are read while planning.
    scenario(&home, "server.pem", "ca: missing.pem");
    home.run("plan s.yaml").expect(2, &["s.yaml:8:", "missing.pem"]);
    scenario(&home, "server.pem", "ca: ca.pem, cert: client.pem");
    home.run("plan s.yaml").expect(2, &["s.yaml:8:", "a `cert` without its `key`"]);
    scenario(&home, "server.pem", "cert: client.pem, key: encrypted.key");
    home.run("plan s.yaml").expect(2, &["s.yaml:8:", "encrypted.key", "openssl pkey"]);

    // Files may be in the scenario's folder.
    home.write("drills/s.yaml", &home.read("s.yaml").replace("encrypted.key", "moved.key"));
    std::fs::rename(home.path("client.key"), home.path("drills/moved.key")).unwrap();
    home.run("plan drills/s.yaml").expect(0, &["kill a"]);
}

/// etcd that accepts only clients with a certificate. It creates users with a password before clients can reach it.
const ETCD: &str = r#"#!/bin/sh
# etcd.sh HOST:PORT DATA
cd "$(dirname "$0")" || exit
serve() {
	exec etcd --data-dir "$2/db" --listen-client-urls "https://$1" --advertise-client-urls "https://$1" \
		--listen-peer-urls "http://${1%:*}:0" --cert-file server.pem --key-file server.key \
		--client-cert-auth --trusted-ca-file ca.pem --log-level error
}
if [ ! -e "$2/enabled" ]; then
	private=127.0.0.2:${1##*:}
	serve "$private" "$2" &
	ask() { curl --silent --fail --insecure --cert client.pem --key client.key "https://$private/v3/auth/$1" --data "$2"; }
	until ask user/add '{"name": "root", "password": "secret"}'; do sleep 0.1; done
	ask user/add '{"name": "weak", "password": "secret"}' && ask role/add '{"name": "root"}' &&
		ask user/grant '{"user": "root", "role": "root"}' && ask enable '{}' && : >"$2/enabled"
	kill $! && wait $!
fi >/dev/null
serve "$1" "$2"
"#;

/// Writes a drill that kills a single database for a second.
fn database(home: &Home, command: &str, client: &str) {
    home.write(
        "s.yaml",
        &format!(
            "name: tls
target:
  local:
    nodes: {{a: dc1}}
    command: {command}
    ports: [client]
    ready: {{timeout: 80s}}
workload:
  client: {client}
  model: register
  rate: 50/s
  workers: 10
steady_state: {{window: 900ms}}
faults: [{{at: 2s, for: 1s, inject: {{kill: {{nodes: a}}}}}}]
checks: [{{recovery: {{within: 60s, from: heal}}}}]
recover: 6s
"
        ),
    );
}

/// PostgreSQL that accepts only the user `drill` with a password over TLS. It refuses to run as root.
const POSTGRES: &str = r#"#!/bin/sh
# postgres.sh HOST PORT DATA
bin=$(dirname "$(command -v initdb || ls /usr/lib/postgresql/*/bin/initdb | tail -n 1)")
from=$(dirname "$0") data=$3/db as=
if [ "$(id -u)" = 0 ]; then as="runuser -u postgres --"; fi
if [ ! -e "$data/PG_VERSION" ]; then
	mkdir -p "$data" && chmod 700 "$data" && echo secret >"$3/password" && chmod a+r "$3/password"
	if [ -n "$as" ]; then chown postgres "$data" && chmod a+x "$3" "$3/.." "$3/../.." "$3/../../.."; fi
	(cd / && $as "$bin/initdb" --username drill --pwfile "$3/password" --no-sync --pgdata "$data") >/dev/null || exit
	cp "$from/server.pem" "$from/server.key" "$data" && chmod 600 "$data/server.key"
	if [ -n "$as" ]; then chown postgres "$data/server.pem" "$data/server.key"; fi
	echo "hostssl all drill all scram-sha-256" >"$data/pg_hba.conf"
fi
cd / && exec $as "$bin/postgres" -F -D "$data" -h "$1" -p "$2" -k '' -c ssl=on \
	-c ssl_cert_file=server.pem -c ssl_key_file=server.key
"#;

#[test]
fn postgres_clients_use_tls() {
    let home = Home::new();
    let program = home.write("postgres.sh", POSTGRES).display().to_string();
    let command =
        format!("[sh, {program}, '{{listen.client.host}}', '{{listen.client.port}}', '{{data}}']");
    let client = |options: &str| {
        let login = "user: drill, password: secret, database: postgres";
        database(&home, &command, &format!("{{postgres: {{{login}, {options}}}}}"));
    };
    client("sslmode: verify-ca");
    home.run("plan s.yaml")
        .expect(2, &["s.yaml:9:", "`sslmode: verify-ca` needs `tls: {ca: FILE}`"]);
    client("sslmode: disable, tls: {}");
    home.run("plan s.yaml").expect(2, &["s.yaml:9:", "`sslmode: disable` excludes `tls`"]);
    if std::fs::read_dir("/usr/lib/postgresql").is_err() {
        println!("skipped: PostgreSQL is not installed");
        return;
    }
    certificates::make(&home.path(""));
    client("tls: {ca: ca.pem, server_name: shop.example}");
    home.run("run s.yaml").expect(0, &["PASS"]);
    client("tls: {ca: other.pem, server_name: shop.example}");
    home.run("run s.yaml").expect(3, &["a: TLS: certificate rejected", "UnknownIssuer"]);
}

mod long {
    use super::*;

    #[test]
    fn etcd_clients_log_in_over_tls() {
        if Command::new("etcd").arg("--version").output().is_err() {
            println!("skipped: etcd is not installed");
            return;
        }
        let home = Home::new();
        certificates::make(&home.path(""));
        home.write("etcd.sh", ETCD);
        let scenario = |login: &str, tls: &str| {
            let program = home.path("etcd.sh").display().to_string();
            home.write(
                "s.yaml",
                &format!(
                    "name: tls
target:
  local:
    nodes: {{a: dc1}}
    command: [sh, {program}, '{{listen.client}}', '{{data}}']
    ports: [client]
    ready: {{timeout: 80s}}
workload:
  client:
    etcd: {{{login}tls: {{key: client.key, server_name: shop.example, {tls}}}}}
  model: register
  rate: 50/s
  workers: 10
steady_state: {{window: 900ms}}
faults: [{{at: 2s, for: 1s, inject: {{kill: {{nodes: a}}}}}}]
checks: [linearizable, {{recovery: {{within: 60s, from: heal}}}}]
recover: 6s
"
                ),
            );
        };
        let root = "username: root, password: secret, ";
        let tls = "ca: ca.pem, cert: client.pem";
        scenario(root, tls);
        home.run("run s.yaml").expect(0, &["PASS"]);

        // Each mistake is named before the time limit for the system's start, and gives no verdict.
        let [wrong, weak] = [("root", "wrong"), ("weak", "secret")]
            .map(|(name, password)| format!("username: {name}, password: {password}, "));
        let other = "ca: other.pem, cert: client.pem";
        let named = "ca: ca.pem, cert: named.pem";
        for (login, tls, reason) in [
            (&*wrong, tls, ["authentication failed", "check `username` and `password`"]),
            (&*weak, tls, ["permission denied", "keys that begin with `firedrill/`"]),
            ("", tls, ["user name is empty", "set `username` and `password`"]),
            (root, other, ["certificate rejected", "UnknownIssuer"]),
            (root, named, ["CommonName", "a `cert` without a common name"]),
        ] {
            scenario(login, tls);
            let output = home.run("run s.yaml").expect(3, &reason);
            assert!(!output.out.contains("not ready within"), "{}", output.out);
        }
        let text = home.read("s.yaml");
        let (before, rest) = text.split_once("  client:\n").unwrap();
        let (_, after) = rest.split_once("  model:").unwrap();
        home.write("s.yaml", &format!("{before}  client: etcd\n  model:{after}"));
        home.run("run s.yaml").expect(3, &["a: the server expects TLS; set `tls`"]);
    }

    #[test]
    fn redis_clients_use_tls() {
        if Command::new("redis-server").arg("--version").output().is_err() {
            println!("skipped: redis-server is not installed");
            return;
        }
        let home = Home::new();
        certificates::make(&home.path(""));
        let file = |name: &str| home.path(name).display().to_string();
        let command = format!(
            "[redis-server, --bind, '{{listen.client.host}}', --port, '0', --tls-port, '{{listen.client.port}}',
      --tls-cert-file, {}, --tls-key-file, {}, --tls-ca-cert-file, {}, --save, '', --dir, '{{data}}']",
            file("server.pem"),
            file("server.key"),
            file("ca.pem")
        );
        let client = |tls: &str| database(&home, &command, &format!("{{redis: {{{tls}}}}}"));
        client("tls: {ca: ca.pem, cert: client.pem, key: client.key, server_name: shop.example}");
        home.run("run s.yaml").expect(0, &["PASS"]);
        client("");
        home.run("run s.yaml").expect(3, &["a: the server expects TLS; set `tls`"]);
        client("tls: {ca: missing.pem}");
        home.run("plan s.yaml").expect(2, &["s.yaml:10:", "missing.pem"]);
    }
}
