//! A probe of a protected Prometheus: TLS, a client certificate, a password, and a proxy.
#![cfg(feature = "http")]

use std::net::TcpStream;
use std::process::{Child, Command, Stdio};

use firedrill_testkit::{Home, eventually};
use firedrill_testkit::{certificates, connect_proxy, ports};

/// The password is `secret`.
const ACCESS: &str = "
tls_server_config:
  cert_file: server.pem
  key_file: server.key
  client_auth_type: RequireAndVerifyClientCert
  client_ca_file: ca.pem
basic_auth_users: {drill: $2b$05$abcdefghijklmnopqrstuuOQiyCxlgf/oeuTqixKmWdcYUh4Hjl0a}
";

/// Ends Prometheus with the test.
struct Prometheus(Child);

impl Drop for Prometheus {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
fn probe_identifies_itself_to_a_protected_prometheus() {
    let home = Home::new();
    certificates::make(&home.path(""));
    home.write("access.yml", ACCESS);
    home.write("prometheus.yml", "{}");
    let port = ports::one();
    let mut command = Command::new("prometheus");
    command.args(["--config.file=prometheus.yml", "--web.config.file=access.yml"]);
    command.args(["--storage.tsdb.path=data", &format!("--web.listen-address=127.0.0.1:{port}")]);
    command.current_dir(home.path("")).stdin(Stdio::null());
    let Ok(server) = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn() else {
        assert_ne!(std::env::var("CI").as_deref(), Ok("true"), "CI has Prometheus");
        return println!("skipped: Prometheus is not installed (Debian: prometheus)");
    };
    let _server = Prometheus(server);
    eventually("Prometheus listens", || {
        TcpStream::connect(("127.0.0.1", port)).map(drop).map_err(|e| e.to_string())
    });
    let (proxy, requests) = connect_proxy::start(port);

    let drill = |host: &str, password: &str, tls: &str, more: &str| {
        home.write(
            "s.yaml",
            &format!(
                "name: access
target: {{local: {{zones: {{a: 1}}}}}}
probes:
  - name: one
    prometheus:
      url: 'https://{host}:{port}'
      query: vector(1)
      auth: {{username: drill, password: {password}}}
      tls: {{{tls}}}
{more}
faults: [{{at: 300ms, for: 300ms, inject: {{pause: {{nodes: one}}}}}}]
checks: [{{probe: {{name: one, at_least: 1}}}}]
recover: 300ms
accept: [unused-node]
"
            ),
        );
        home.run("run s.yaml")
    };
    let right = "ca: ca.pem, cert: client.pem, key: client.key, server_name: shop.example";
    drill("127.0.0.1", "secret", right, "").expect(0, &["PASS  access", "one: 1 in "]);
    let proxied = format!("      proxy: 'http://{proxy}'");
    let by_name = "ca: ca.pem, cert: client.pem, key: client.key";
    drill("shop.example", "secret", by_name, &proxied).expect(0, &["PASS  access"]);
    assert_eq!(requests.recv().unwrap(), format!("CONNECT shop.example:{port} HTTP/1.1"));

    for (password, tls, reason) in [
        ("wrong", right, "refused the login"),
        ("secret", &right.replace("ca: ca.pem", "ca: other.pem"), "certificate rejected"),
        ("secret", "ca: ca.pem, server_name: shop.example", "ertificate"),
    ] {
        let output = drill("127.0.0.1", password, tls, "").expect(3, &["probe one", reason]);
        assert!(!output.err.contains("injected in "), "{}", output.err);
    }
}
