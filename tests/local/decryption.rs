//! Dependencies with `decrypt`, called by real programs on local nodes.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};

use crate::recovery::{home, run};
use firedrill_testkit::{Home, repository};

const PROVIDER: &str = "scenarios/https/provider.pem";
/// Prints the status of a call, five times a second.
const CURL: &str = "while sleep 0.2; do curl -s --noproxy '*' -o /dev/null -w '%{http_code}\\n' $OPTIONS $URL; done";
const NODE: &str = "exec node -e 'setInterval(() => fetch(process.env.URL).then((it) => console.log(it.status), () => {}), 200)'";

/// A drill whose only node runs a script, and calls a provider outside the drill.
struct Drill {
    home: Home,
    provider: Child,
}

impl Drill {
    fn new(script: &str, provider_option: &str) -> Option<Drill> {
        let home = home("node")?;
        let mut provider = Command::new("node");
        provider.args(["tests/fixtures/calls/provider.cjs", PROVIDER, provider_option]);
        let mut provider =
            provider.current_dir(repository()).stdout(Stdio::piped()).spawn().unwrap();
        let port = BufReader::new(provider.stdout.take().unwrap()).lines().next().unwrap().unwrap();
        let scenario = format!(
            r#"name: decrypt
target: {{local: {{nodes: {{api: dc1}}, ports: [], command: [sh, caller], env: {{URL: "https://{{dependencies.push}}/send"}}}}}}
dependencies: {{push: {{host: localhost, port: {port}, decrypt: true, ca: {PROVIDER}}}}}
probes: [{{name: called, every: 200ms, command: {{run: [sh, -c, "grep -q 200 reports/*/nodes/api.log"]}}}}]
steady_state: {{probes: [{{probe: called}}]}}
faults: [{{at: 1s, for: 2s, inject: {{dependency: {{to: push, path: /send, status: 503}}}}}}]
recover: 1s
checks: [{{probe: {{name: called, when: recovered}}}}]
"#
        );
        home.write("s.yaml", &scenario);
        home.write("caller", script);
        Some(Drill { home, provider })
    }

    fn shell(&self, script: &str) -> bool {
        let mut shell = Command::new("sh");
        shell.args(["-c", script]).current_dir(self.home.path("")).status().unwrap().success()
    }

    fn assert_fault_reaches_the_caller(&self, settings: &[&str]) {
        run(&self.home, "s.yaml", settings)
            .expect(0, &["firedrill decrypts the calls to localhost:"]);
        assert!(self.shell("grep -q 503 reports/*/nodes/api.log"));
        assert!(!self.shell("grep -r 'PRIVATE KEY' reports"));
    }
}

impl Drop for Drill {
    fn drop(&mut self) {
        self.provider.kill().unwrap();
        self.provider.wait().unwrap();
    }
}

#[test]
fn callers_trust_the_authority_of_the_run() {
    for script in [CURL, NODE] {
        let Some(drill) = Drill::new(script, "") else { return };
        drill.assert_fault_reaches_the_caller(&[]);
    }
}

#[test]
fn node_keeps_a_file_of_authorities_that_it_writes_at_its_start() {
    let script = format!(
        "[ $SSL_CERT_FILE = later.pem ] && cp {PROVIDER} later.pem && exec python3 -uc '
import os, time, urllib.error, urllib.request
while not time.sleep(0.2):
    try: print(urllib.request.build_opener(urllib.request.ProxyHandler({{}})).open(os.environ[\"URL\"]).status)
    except urllib.error.HTTPError as error: print(error.code)'"
    );
    let Some(drill) = Drill::new(&script, "") else { return };
    drill.assert_fault_reaches_the_caller(&["target.local.env.SSL_CERT_FILE=later.pem"]);
}

#[test]
fn test_authority_signs_with_a_key_of_openssl() {
    let Some(drill) = Drill::new(CURL, "") else { return };
    assert!(drill.shell(
        "openssl ecparam -name prime256v1 -genkey -out ca.key && openssl genrsa -out other.key && \
         openssl req -x509 -key ca.key -subj /DC=com/DC=example/CN=Authority -out ca.pem"
    ));
    let mixed = "dependencies.push.decrypt={cert: ca.pem, key: other.key}";
    run(&drill.home, "s.yaml", &[mixed]).expect(2, &["check that `key` belongs to `cert`"]);
    assert!(drill.shell("rm -rf reports"));
    drill.assert_fault_reaches_the_caller(&[
        "dependencies.push.decrypt={cert: ca.pem, key: ca.key}",
        "target.local.env.CURL_CA_BUNDLE=ca.pem",
    ]);
}

#[test]
fn failed_decryption_ends_the_drill_with_its_remedy() {
    let refused = "refuses the certificate";
    for (script, provider_option, setting, expected) in [
        (format!("OPTIONS='--cacert {PROVIDER}'; {CURL}"), "", "recover=1s", refused),
        (format!("unset NODE_EXTRA_CA_CERTS SSL_CERT_FILE; {NODE}"), "", "recover=1s", refused),
        (CURL.into(), "", "dependencies.push.ca=null", "its authority is unknown"),
        (CURL.into(), "mutual", "recover=1s", "wants a client certificate"),
        (format!("OPTIONS='--cert {PROVIDER}'; {CURL}"), "mutual", "recover=1s", "wants a client"),
    ] {
        let Some(drill) = Drill::new(&script, provider_option) else { return };
        let output = run(&drill.home, "s.yaml", &[setting]).expect(3, &[expected]);
        assert!(!output.err.contains("fault 1: injected"), "{}", output.err);
    }
}
