//! Compares what the sockets of containers feel under faults with the real events.

use firedrill_testkit::api::Api;
use firedrill_testkit::containers::{docker, engine};
use firedrill_testkit::wire::{self, MAIN_ROWS, POWER_LOSS, Row};
use firedrill_testkit::{Home, may_mount};

fn compare(rows: &[Row]) {
    if !engine() || !may_mount() {
        return;
    }
    let home = Home::new();
    let mount = format!("{}:/wire.py:ro", wire::program().display());
    let test = std::process::id();
    let service = |zone| {
        format!(
            "{{image: firedrill/patroni, entrypoint: [python3, /wire.py, serve], dns: [127.0.0.1], volumes: ['{mount}', /data], labels: {{zone: {zone}, wire: '{test}'}}}}"
        )
    };
    home.write(
        "compose.yaml",
        &format!("services: {{server: {}, caller: {}}}", service("dc1"), service("dc2")),
    );
    home.write(
        "s.yaml",
        "name: wire
target: {docker: {compose: compose.yaml, zone_label: zone, ports: {client: 5000}}}
on_demand: [{name: power, inject: {power-loss: {nodes: server}}}]",
    );
    let mut drill = home.start("serve --scenario s.yaml --yes");
    let api = Api::of(&mut drill, "control");
    api.call("GET /nodes", "", 200);
    let of_caller = |field| {
        docker(&format!(
            "ps --no-trunc --filter label=wire={test} --filter label=zone=dc2 --format {{{{.{field}}}}}"
        ))
    };
    let observe = "/wire.py observe server server";
    let node = format!("docker exec -i {} python3 {observe}", of_caller("ID"));
    let no_node = format!(
        "docker run -i --rm --dns 127.0.0.1 --network {} -v '{mount}' --entrypoint python3 firedrill/patroni {observe}",
        of_caller("Networks")
    );
    wire::assert_like_real_events(&api, rows, |row| {
        if row.ends_server() { vec![node.clone(), no_node.clone()] } else { vec![node.clone()] }
    });
    drill.interrupt();
}

#[test]
fn faults_feel_like_the_real_events() {
    compare(&[MAIN_ROWS, &[POWER_LOSS]].concat());
}

#[test]
fn idle_connection_at_a_published_port_ends_as_after_a_reboot() {
    if !engine() || !may_mount() {
        return;
    }
    let home = Home::new();
    let mount = format!("{}:/wire.py:ro", wire::program().display());
    home.write(
        "compose.yaml",
        &format!(
            "services: {{server: {{image: firedrill/patroni, entrypoint: [python3, /wire.py, serve], volumes: ['{mount}'], ports: ['127.0.0.1::5000']}}}}"
        ),
    );
    // Only a node that the scenario lets die silently gets a relay.
    home.write(
        "s.yaml",
        "name: wire
target: {docker: {compose: compose.yaml, ports: {client: 5000}}}
on_demand: [{name: death, inject: {kill: {nodes: server, silent: true}}}]",
    );
    let mut drill = home.start("serve --scenario s.yaml --yes");
    let api = Api::of(&mut drill, "control");
    let nodes = api.call("GET /nodes", "", 200);
    let address = nodes[0]["ports"]["client"].as_str().unwrap();
    assert!(address.starts_with("127.0.0.1:"), "{address}");
    wire::assert_like_real_reboot(&api, address);
    drill.interrupt();
}

mod long {
    #[test]
    fn other_faults_feel_like_the_real_events() {
        super::compare(super::wire::LONG_ROWS);
    }
}
