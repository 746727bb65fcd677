//! Sites that share an engine, and containers in the host's network.

use firedrill_testkit::containers::{IMAGE, Nodes, docker, engine};
use firedrill_testkit::{Home, ports};

fn address(nodes: &Nodes, node: &str) -> String {
    let format = "{{range.NetworkSettings.Networks}}{{.IPAddress}}{{end}}";
    docker(&format!("inspect --format {format} {}", nodes.container(node)))
}

/// Writes a scenario in which n1 is the site `east`, and the other nodes are `west` with these gateways.
fn write_scenario(nodes: &Nodes, gateways: &[&str], fault: &str) {
    let project = nodes.project.as_ref().unwrap();
    let site = |members: &[&str], gateways: &[&str]| {
        let names: Vec<_> = members.iter().map(|node| format!("{project}_{node}_1")).collect();
        let gateways: Vec<_> =
            gateways.iter().map(|node| format!("{}:7001", address(nodes, node))).collect();
        format!(
            "{{docker: {{containers: {names:?}, ports: {{client: 7000}}}}, gateways: {gateways:?}}}"
        )
    };
    let scenario = format!(
        "name: sites
target: {{sites: {{east: {}, west: {}}}}}
lease: 2s
workload: {{client: store, model: register, workers: 20, rate: 25/s, keys: 5, timeout: 2s}}
steady_state: {{window: 900ms, success: 20%, rate: 10%}}
faults: [{{at: 3s, for: 5s, inject: {{{fault}}}}}]
recover: 3s
checks: [linearizable]",
        site(&["n1"], &["n1"]),
        site(&["n2", "n3"], gateways),
    );
    nodes.home.write("s.yaml", &scenario);
}

const PARTITION: &str = "datacenter-partition: {zone: east}";

#[test]
fn cut_between_sites_holds_for_an_outside_observer_and_locks_both() {
    if !engine() {
        return;
    }
    let nodes = Nodes::running("");
    let before = nodes.snapshots(["n1", "n2", "n3"]);
    write_scenario(&nodes, &["n2", "n3"], PARTITION);
    let [n1, n2] = ["n1", "n2"].map(|node| address(&nodes, node));
    let mut drill = nodes.home.start("run s.yaml --set faults.0.for=1h");
    drill.wait_for("fault 1: injected");
    assert!(!nodes.can_connect("n1", &n2, 7001) && !nodes.can_connect("n3", &n1, 7001));
    assert!(nodes.can_connect("n3", &n2, 7001) && nodes.can_connect("n1", &n2, 7000));
    let other = Home::new();
    nodes.scenario("  - {at: 1s, for: 1s, inject: {kill: {nodes: n3}}}\n");
    other.write("s.yaml", &nodes.home.read("s.yaml"));
    other.run("run s.yaml").expect(3, &["another drill holds"]);
    write_scenario(&nodes, &["n2", "n3"], PARTITION);
    drill.interrupt();
    assert_eq!(nodes.snapshots(["n1", "n2", "n3"]), before);
    nodes.home.run("run s.yaml").expect(0, &[]);
}

#[test]
fn forgotten_gateway_prevents_a_pass_and_is_named() {
    if !engine() {
        return;
    }
    let nodes = Nodes::running("");
    // n1 would have no reason to call n3 while it follows n2.
    write_scenario(&nodes, &["n2"], PARTITION);
    let forgotten = format!(
        "at {}:7001 during the cut; add that address to the `gateways` of site west",
        address(&nodes, "n3")
    );
    nodes.home.run("run s.yaml").expect(3, &[&forgotten]);
    write_scenario(
        &nodes,
        &["n2"],
        "latency: {between: [{zone: east}, {zone: west}], latency: 400ms}",
    );
    nodes.home.run("run s.yaml").expect(3, &["without the delay or loss; add that address"]);
    let part = format!("partition: {{isolate: west-{}_n2_1}}", nodes.project.as_ref().unwrap());
    write_scenario(&nodes, &["n2"], &part);
    nodes.home.run("plan s.yaml").expect(2, &["share its gateways"]);
}

#[test]
fn container_in_the_hosts_network_is_killed_but_not_cut() {
    if !engine() {
        return;
    }
    let home = Home::new();
    let [client, peer] = [ports::one(), ports::one()];
    let command = format!(
        "store --name n1 --listen-client 127.0.0.1:{client} --listen-peer 127.0.0.1:{peer} --member n1=127.0.0.1:{peer} --data /data"
    );
    home.write(
        "compose.yaml",
        &format!("services: {{n1: {{image: {IMAGE}, network_mode: host, command: {command}}}}}"),
    );
    let scenario = format!(
        "name: host
target: {{docker: {{compose: compose.yaml, ports: {{client: {client}}}}}}}
workload: {{client: store, model: set, rate: 25/s}}
faults: [{{at: 3s, for: 1s, inject: {{kill: {{nodes: n1}}}}}}]
recover: 3s
checks: [lost-writes]"
    );
    home.write("s.yaml", &scenario);
    home.run("run s.yaml").expect(0, &["fault 1: injected"]);
    home.write("s.yaml", &scenario.replace("kill: {", "latency: {latency: 50ms, "));
    home.run("plan s.yaml").expect(2, &["network_mode"]);
}
