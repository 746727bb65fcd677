//! A web service behind HAProxy, with a witness that shares no code with firedrill: see `truth`.

use std::process::Command;

use firedrill_testkit::Home;
use firedrill_testkit::containers::{docker, engine};
use firedrill_testkit::witness::{Witness, assert_agrees, file};

const PROXY: &str = "defaults
  mode http
  timeout connect 500ms
  timeout client 5s
  timeout server 5s
  retries 0
frontend all
  bind :8080
  default_backend web
backend web
  server web web:8000 init-addr none resolvers docker
resolvers docker
  nameserver docker 127.0.0.11:53
  hold valid 100ms
";

#[test]
fn outage_behind_a_load_balancer_matches_the_witness() {
    if !engine() {
        return;
    }
    let home = Home::new();
    let name = format!("tested-{:08x}", rand::random::<u32>());
    home.write("haproxy.cfg", PROXY);
    let web = file("web.py").display().to_string();
    home.write(
        "compose.yaml",
        &format!(
            "version: '2.4'
services:
  web:
    image: firedrill/patroni
    entrypoint: [python3, /web.py, '0.0.0.0:8000', /tmp]
    volumes: ['{web}:/web.py:ro']
  balancer:
    image: firedrill/patroni
    entrypoint: [/usr/sbin/haproxy, -f, /haproxy.cfg]
    volumes: ['./haproxy.cfg:/haproxy.cfg:ro']
"
        ),
    );
    let compose = |arguments: &str| {
        let mut command = Command::new("docker-compose");
        command.args(["--project-name", &name]).args(arguments.split_whitespace());
        let out = command.current_dir(home.path("")).output().unwrap();
        assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
    };
    compose("up --detach");
    let id = docker(&format!(
        "ps --quiet --filter label=com.docker.compose.project={name} --filter label=com.docker.compose.service=balancer"
    ));
    let address = docker(&format!(
        "inspect --format {{{{range.NetworkSettings.Networks}}}}{{{{.IPAddress}}}}{{{{end}}}} {}",
        id.trim()
    ));
    let address = format!("{}:8080", address.trim());
    home.write(
        "s.yaml",
        &format!(
            "name: truth
target: {{docker: {{project: {name}, ports: {{client: {{web: 8000, balancer: 8080}}}}}}}}
workload: {{client: {{http: {{url: 'http://{address}/'}}}}, model: requests, rate: 40/s, workers: 40}}
blast_radius: {{nodes: 1, zones: 1}}
faults: [{{at: 4s, for: 2s, inject: {{kill: {{nodes: web}}}}}}]
checks: [{{recovery: {{within: 60s, from: heal}}}}]
recover: 4s
"
        ),
    );
    let mut drill = home.start("run s.yaml --json j.json");
    drill.wait_for("load begins");
    let witness = Witness::start(&[], "http", &address);
    let output = drill.end();
    let observed = witness.end();
    compose("down --volumes --timeout 0");
    assert!(observed.min_ms > 500.0, "the witness saw no outage: {observed:?}\n{}", output.out);
    assert_agrees(&home, &observed, &output);
    output.expect(0, &["PASS"]);
}
