//! Tests for failures during a drill: of the Docker engine, a target container or its network. Also tests an engine
//! behind TLS. Each test has its own engine.

use std::path::Path;
use std::process::Command;

use firedrill_testkit::containers::private_engine::Engine;
use firedrill_testkit::containers::{Nodes, docker};
use firedrill_testkit::eventually;
use firedrill_testkit::parallel::map_parallel;

/// A scenario that kills n1 and isolates n3 for `length`.
fn start_faulted_drill(nodes: &Nodes, length: &str) {
    nodes.brief_scenario(&format!(
        "  - {{at: 600ms, for: {length}, inject: {{kill: {{nodes: n1}}}}}}\n  - {{at: 600ms, for: {length}, \
         inject: {{partition: {{isolate: n3}}}}}}\n"
    ));
    let text = nodes.home.read("s.yaml") + "blast_radius: {nodes: 3, zones: 3}\n";
    nodes.home.write("s.yaml", &text);
}

fn status(nodes: &Nodes, node: &str) -> String {
    docker(&format!("inspect --format {{{{.State.Status}}}} {}", nodes.container(node)))
}

fn assert_runs(nodes: &Nodes, node: &str) {
    eventually(&format!("{node} runs"), || match status(nodes, node) {
        status if status == "running" => Ok(()),
        other => Err(other),
    });
}

#[test]
fn engine_restart_reports_stopped_nodes_and_restarts_killed_ones() {
    let Some(mut engine) = Engine::start(&[]) else { return };
    let nodes = Nodes::running("");
    start_faulted_drill(&nodes, "15s");
    let mut drill = engine.drill(&nodes.home);
    drill.wait_for("fault 1: injected").wait_for("fault 2: injected");
    engine.restart();
    drill.wait_for("fault 1: healed");
    // Restarts n2 as a user would. Without it, the store has no leader, and the final reads would wait for their time
    // limit.
    docker(&format!("start {}", nodes.container("n2")));
    drill.end().expect(3, &["n2 DIED unexpectedly", "n3 DIED unexpectedly"]);
    assert_runs(&nodes, "n1");
    nodes.assert_no_run_containers();
    nodes.home.assert_nothing_left();
}

fn a_target(engine: &Engine) {
    let nodes = Nodes::running("");
    let before = nodes.snapshot("n2");
    start_faulted_drill(&nodes, "4s");
    let mut drill = engine.drill(&nodes.home);
    drill.wait_for("fault 1: injected").wait_for("fault 2: injected");
    docker(&format!("rm --force {}", nodes.container("n3")));
    drill.end().expect(3, &["n3 DIED unexpectedly"]);
    assert_runs(&nodes, "n1");
    nodes.assert_no_run_containers();
    nodes.home.assert_nothing_left();
    assert_eq!(before, nodes.snapshot("n2"));
}

/// firedrill does not recreate a container that a user has removed.
fn a_killed_target(engine: &Engine) {
    let nodes = Nodes::running("");
    let before = nodes.snapshots(["n2", "n3"]);
    start_faulted_drill(&nodes, "4s");
    let mut drill = engine.drill(&nodes.home);
    drill.wait_for("fault 1: injected").wait_for("fault 2: injected");
    docker(&format!("rm --force {}", nodes.container("n1")));
    drill.end().expect(3, &["n1", "No such container"]);
    nodes.assert_no_run_containers();
    nodes.home.assert_nothing_left();
    assert_eq!(before, nodes.snapshots(["n2", "n3"]));
}

/// No firewall rules or queues remain.
fn a_network(engine: &Engine) {
    let nodes = Nodes::running("");
    let before = nodes.snapshots(["n1", "n2"]);
    nodes.brief_scenario(
        "  - {at: 600ms, for: 4s, inject: {latency: {nodes: n3, latency: 100ms}}}\n",
    );
    let mut drill = engine.drill(&nodes.home);
    drill.wait_for("fault 1: injected");
    let network = nodes.network();
    let node = nodes.container("n3");
    docker(&format!("network disconnect --force {network} {node}"));
    drill.end().expect(3, &["n3"]);
    nodes.assert_no_run_containers();
    nodes.home.assert_nothing_left();
    assert_eq!(before, nodes.snapshots(["n1", "n2"]));
    eventually("n3 has neither rule nor device of the agent's", || match nodes.snapshot("n3") {
        rest if !rest.contains("firedrill") && rest.ends_with(r#"["lo"]"#) => Ok(()),
        rest => Err(rest),
    });
}

/// Creates a certificate authority with a server and a client certificate: `ca.pem`, `server.pem`, `cert.pem`, and
/// their keys.
fn certificates(folder: &Path) {
    std::fs::create_dir_all(folder).unwrap();
    let openssl = |arguments: &str| {
        let mut openssl = Command::new("openssl");
        let out = openssl.args(arguments.split_whitespace()).current_dir(folder).output().unwrap();
        assert!(out.status.success(), "{arguments}: {}", String::from_utf8_lossy(&out.stderr));
    };
    let extensions = |name: &str, text: &str| std::fs::write(folder.join(name), text).unwrap();
    openssl(
        "req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN=ca -keyout ca-key.pem -out ca.pem",
    );
    extensions("server.ext", "subjectAltName=IP:127.0.0.1\nextendedKeyUsage=serverAuth\n");
    extensions("client.ext", "extendedKeyUsage=clientAuth\n");
    for (name, cert, key) in
        [("server", "server.pem", "server-key.pem"), ("client", "cert.pem", "key.pem")]
    {
        openssl(&format!(
            "req -newkey rsa:2048 -nodes -subj /CN={name} -keyout {key} -out {name}.csr"
        ));
        openssl(&format!(
            "x509 -req -in {name}.csr -CA ca.pem -CAkey ca-key.pem -CAcreateserial -days 2 -extfile \
             {name}.ext -out {cert}"
        ));
    }
}

mod long {
    use super::*;

    #[test]
    fn engine_restart_with_live_restore_leaves_nothing_behind() {
        let Some(mut engine) = Engine::start(&["--live-restore"]) else { return };
        let nodes = Nodes::running("");
        let before = nodes.snapshots(["n2", "n3"]);
        start_faulted_drill(&nodes, "15s");
        let mut drill = engine.drill(&nodes.home);
        drill.wait_for("fault 1: injected").wait_for("fault 2: injected");
        engine.restart();
        let output = drill.end();
        assert!(
            matches!(output.code, Some(0 | 3)),
            "{:?}\n{}\n{}",
            output.code,
            output.out,
            output.err
        );
        assert!(!output.err.contains("DIED"), "{}", output.err);
        assert_runs(&nodes, "n1");
        nodes.assert_no_run_containers();
        nodes.home.assert_nothing_left();
        eventually("the nodes are as they were", || match nodes.snapshots(["n2", "n3"]) {
            now if now == before => Ok(()),
            now => Err(now.join("\n")),
        });
    }

    /// Runs three drills on one engine.
    #[test]
    fn removed_containers_and_networks_are_reported_and_the_rest_is_healed() {
        let Some(engine) = Engine::start(&[]) else { return };
        let removed: [fn(&Engine); 3] = [a_target, a_killed_target, a_network];
        map_parallel(removed.len(), &removed, |of_one| {
            engine.select();
            of_one(&engine);
        });
    }

    #[test]
    fn tls_engine_is_drilled_and_an_unknown_authority_is_refused() {
        if Command::new("openssl").arg("version").output().is_err() {
            assert!(std::env::var("CI").as_deref() != Ok("true"), "CI must have openssl");
            println!("skipped: `openssl` is not installed");
            return;
        }
        let made = tempfile::tempdir().unwrap();
        let right = made.path().join("right");
        let wrong = made.path().join("wrong");
        certificates(&right);
        certificates(&wrong);
        let options = Engine::tls_options(&right);
        let options: Vec<&str> = options.iter().map(String::as_str).collect();
        let Some(engine) = Engine::start(&options) else { return };
        let nodes = Nodes::running("");
        let before = nodes.snapshots(["n1", "n2", "n3"]);
        nodes.brief_scenario(
            "  - {at: 600ms, for: 1s, inject: {kill: {nodes: n1}}}\n  - {at: 3s, for: 1s, inject: {partition: \
             {isolate: n3}}}\n",
        );
        let drill = |certificates: &Path| {
            let command = engine.firedrill(&nodes.home, "run s.yaml -v");
            nodes.home.run_command(engine.over_tls(command, certificates))
        };
        drill(&right).expect(0, &["is down (exit code 137)", "none of 3 datagrams arrived"]);
        nodes.assert_no_run_containers();
        nodes.home.assert_nothing_left();
        assert_eq!(before, nodes.snapshots(["n1", "n2", "n3"]));
        let refused = drill(&wrong);
        let printed = format!("{}{}", refused.out, refused.err);
        let place = "no Docker engine answers at tcp://127.0.0.1:2376";
        assert!(printed.contains(place) && printed.contains("certificate"), "{printed}");
        assert_eq!(printed.matches("no Docker engine").count(), 1, "said once: {printed}");
        assert!(matches!(refused.code, Some(2 | 3)), "{:?}: {printed}", refused.code);
    }
}
