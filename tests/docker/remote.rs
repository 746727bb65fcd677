//! Drills on engines whose container addresses the runner cannot reach: a remote one over TLS, and over SSH with a
//! context, and rootless Podman. Also tests an engine with `userns-remap`. Each test has its own engine.

use firedrill_testkit::containers::remote_engine::Remote;
use firedrill_testkit::containers::{IMAGE, Nodes, docker, limits};

/// Clients reach the nodes at ports that the engine chooses.
const PUBLISHED: &str = "--publish 7000";

/// Cuts one node off from its peers and the clients, delays another, and kills the third. Each fault heals.
const FAULTS: &str = "  - {at: 600ms, for: 1s, inject: {partition: {isolate: n3, clients: true}}}\n  \
                      - {at: 4s, for: 1s, inject: {latency: {nodes: n2, latency: 100ms}}}\n  \
                      - {at: 7s, for: 1s, inject: {kill: {nodes: n1}}}\n";

/// What the proofs of these faults measure from the clients' side.
const MEASURED: [&str; 3] = [": no answer within", "clients -> ", "is down (exit code 137)"];

fn nodes_with(faults: &str) -> Nodes {
    let nodes = Nodes::running(PUBLISHED);
    nodes.brief_scenario(faults);
    let text = nodes.home.read("s.yaml") + "blast_radius: {nodes: 3, zones: 3}\n";
    nodes.home.write("s.yaml", &text);
    nodes
}

#[test]
fn faults_heal_provably_without_a_route_to_the_containers() {
    let Some(engine) = Remote::start(&[]) else { return };
    let certificates = engine.path("certs").display().to_string();
    let over_tls = [
        ("DOCKER_HOST", "tcp://198.18.0.2:2376"),
        ("DOCKER_TLS_VERIFY", "1"),
        ("DOCKER_CERT_PATH", &certificates),
    ];
    let nodes = nodes_with(FAULTS);
    let before = nodes.snapshots(["n1", "n2", "n3"]);
    engine.drill("runner", &nodes.home, &over_tls).end().expect(0, &MEASURED);
    nodes.assert_no_run_containers();
    nodes.home.assert_nothing_left();
    assert_eq!(before[1..], nodes.snapshots(["n1", "n2", "n3"])[1..]);

    // The cut affects the traffic of real clients, which come from another address than the measurements.
    let nodes = nodes_with(
        "  - {at: 600ms, for: 10m, inject: {partition: {isolate: n3, clients: true}}}\n",
    );
    let mut drill = engine.drill("runner", &nodes.home, &over_tls);
    drill.wait_for("fault 1: injected");
    assert_eq!(["n1", "n3"].map(|node| reaches(&engine, &nodes, node)), [true, false]);
    drill.interrupt();
    assert!(reaches(&engine, &nodes, "n3"), "the cut has healed");

    let unpublished = Nodes::running("");
    unpublished.brief_scenario("  - {at: 600ms, for: 1s, inject: {kill: {nodes: n1}}}\n");
    let refused = engine.drill("runner", &unpublished.home, &over_tls).end();
    let refused =
        refused.expect(3, &["publish port 7000 (`ports` in the Compose file), on all addresses"]);
    assert!(!refused.out.contains("not ready after"), "{}", refused.out);
}

/// Whether the runner can connect to the port that the engine publishes for a node.
fn reaches(engine: &Remote, nodes: &Nodes, node: &str) -> bool {
    let published = docker(&format!("port {} 7000/tcp", nodes.container(node)));
    let port = published.lines().next().unwrap().rsplit(':').next().unwrap().to_string();
    let mut connect = engine.on_host("runner", "timeout");
    connect.args(["1", "bash", "-c", &format!("exec 3<>/dev/tcp/198.18.0.2/{port}")]);
    connect.output().unwrap().status.success()
}

mod long {
    use super::*;

    #[test]
    fn engine_of_the_current_context_is_drilled_over_ssh() {
        let Some(engine) = Remote::start(&[]) else { return };
        let nodes = nodes_with(FAULTS);
        let settings = nodes.home.path(".docker");
        let of_client = |arguments: &str| {
            let mut docker = std::process::Command::new("docker");
            docker
                .args(arguments.split(' '))
                .env("DOCKER_CONFIG", &settings)
                .env_remove("DOCKER_HOST");
            let out = docker.output().unwrap();
            assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
        };
        of_client("context create there --docker host=ssh://root@198.18.0.2:2222");
        of_client("context create nowhere --docker host=ssh://root@198.18.0.2:2223");
        of_client("context use there");
        engine.drill("runner", &nodes.home, &[]).end().expect(0, &MEASURED);
        nodes.assert_no_run_containers();
        nodes.home.assert_nothing_left();

        let absent = engine.drill("runner", &nodes.home, &[("DOCKER_CONTEXT", "nowhere")]).end();
        let printed = format!("{}{}", absent.out, absent.err);
        let expected = "no Docker engine answers at ssh://root@198.18.0.2:2223 (Docker context \
                        `nowhere`, set in DOCKER_CONTEXT): ssh: connect to host 198.18.0.2 port 2223: \
                        Connection refused";
        assert_eq!(printed.matches(expected).count(), 1, "{printed}");
    }

    #[test]
    fn sixteen_containers_are_drilled_through_a_default_sshd() {
        let Some(engine) = Remote::start(&[]) else { return };
        let nodes = nodes_with("  - {at: 600ms, for: 1s, inject: {partition: {isolate: n3}}}\n");
        let label =
            format!("--label com.docker.compose.project={}", nodes.project.as_ref().unwrap());
        for number in 4..=16 {
            docker(&format!(
                "run --detach {label} --label dc=idle --label com.docker.compose.service=idle{number} {IMAGE} agent-idle"
            ));
        }
        let ports = "ports: {client: {n1: 7000, n2: 7000, n3: 7000}";
        nodes
            .home
            .write("s.yaml", &nodes.home.read("s.yaml").replace("ports: {client: 7000", ports));
        let over_ssh = [("DOCKER_HOST", "ssh://root@198.18.0.2:2222")];
        engine.drill("runner", &nodes.home, &over_ssh).end().expect(0, &["idle16"]);
        let log = std::fs::read_to_string(engine.path("sshd.log")).unwrap();
        assert!(!log.contains("MaxStartups"), "{log}");
    }

    #[test]
    fn context_in_the_scenario_has_the_certificates_for_the_drill_and_its_heal() {
        let Some(engine) = Remote::start(&[]) else { return };
        let nodes = nodes_with("  - {at: 600ms, for: 1h, inject: {kill: {nodes: n1}}}\n");
        let settings = nodes.home.path(".docker");
        let certificates = engine.path("certs");
        let files = ["ca", "cert", "key"]
            .map(|name| format!("{name}={}/{name}.pem", certificates.display()));
        docker(&format!(
            "--config {} context create east --docker host=tcp://198.18.0.2:2376,{}",
            settings.display(),
            files.join(",")
        ));
        let mut scenario: serde_json::Value =
            serde_yaml::from_str(&nodes.home.read("s.yaml")).unwrap();
        scenario["target"]["docker"]["context"] = "east".into();
        nodes.home.write("s.yaml", &scenario.to_string());
        let of_another_site = [("DOCKER_TLS_VERIFY", "1"), ("DOCKER_CERT_PATH", "/nowhere")];
        let mut drill = engine.drill("runner", &nodes.home, &of_another_site);
        drill.wait_for("fault 1: injected");
        let folder = nodes.home.run_folder();
        nodes.home.kill_all(drill);
        std::fs::remove_dir_all(folder).unwrap();
        let mut heal = engine.on_host("runner", firedrill_testkit::binary());
        heal.args(["heal", "--engine", "context://east"]).env("DOCKER_CONFIG", settings);
        heal.current_dir(nodes.home.path(".")).env("FIREDRILL_STATE_DIR", nodes.home.path("other"));
        nodes.home.run_command(heal).expect(0, &["started"]);
    }

    #[test]
    fn process_crashes_and_limits_hold_with_remapped_users() {
        let Some(engine) = Remote::start(&["--userns-remap=daemon"]) else { return };
        let nodes = Nodes::running("--publish 7000 --restart always");
        let pid = |node| {
            docker(&format!("inspect --format {{{{.State.Pid}}}} {}", nodes.container(node)))
        };
        let crashed = pid("n1");
        let limited = limits(&pid("n2"));
        nodes.brief_scenario(
            "  - {at: 600ms, for: 1s, inject: {crash: {nodes: n1}}}\n  \
             - {at: 4s, for: 1s, inject: {cpu-limit: {nodes: n2, cpus: 0.5}}}\n",
        );
        let socket = format!("unix://{}", engine.path("docker.sock").display());
        let drill = engine.drill("engine", &nodes.home, &[("DOCKER_HOST", &socket)]).end();
        drill.expect(0, &["is gone"]);
        assert_ne!(pid("n1"), crashed, "the restart policy has started a new process");
        assert_eq!(limits(&pid("n2")), limited);
        nodes.assert_no_run_containers();
        nodes.home.assert_nothing_left();
    }

    #[test]
    fn silence_works_in_a_user_namespace() {
        // Rootless Podman cannot prove a fault of the clients' links, which `reject` includes.
        for (option, socket, fault) in [
            ("--userns-remap=daemon", "docker.sock", "reject: {nodes: n2}"),
            ("podman", "run/podman/podman.sock", "partition: {isolate: n2}"),
        ] {
            let Some(engine) = Remote::start(&[option]) else { return };
            let nodes = nodes_with(&format!(
                "  - {{at: 600ms, for: 1s, inject: {{kill: {{nodes: n1, silent: true}}}}}}\n  \
                 - {{at: 4s, for: 1s, inject: {{{fault}}}}}\n",
            ));
            let socket = format!("unix://{}", engine.path(socket).display());
            let drill = engine.drill("engine", &nodes.home, &[("DOCKER_HOST", &socket)]).end();
            let drill = drill.expect(0, &["is down (exit code 137)"]);
            assert!(!drill.out.contains("silent-loss"), "{}", drill.out);
            nodes.assert_no_run_containers();
        }
    }

    #[test]
    fn rootless_podman_is_found_and_drilled() {
        let Some(engine) = Remote::start(&["podman"]) else { return };
        let nodes = nodes_with(
            "  - {at: 600ms, for: 1s, inject: {partition: {isolate: n3}}}\n  \
             - {at: 4s, for: 1s, inject: {kill: {nodes: n1}}}\n",
        );
        let runtime = engine.path("run").display().to_string();
        let drill =
            |nodes: &Nodes| engine.drill("engine", &nodes.home, &[("XDG_RUNTIME_DIR", &runtime)]);
        let measured =
            ["podman/podman.sock", "none of 3 datagrams arrived", "is down (exit code 137)"];
        drill(&nodes).end().expect(0, &measured);
        nodes.assert_no_run_containers();
        nodes.home.assert_nothing_left();

        // Its port forwarder connects from within the container, so a cut does not affect the clients.
        nodes.brief_scenario(
            "  - {at: 600ms, for: 10m, inject: {partition: {isolate: n3, clients: true}}}\n",
        );
        let mut drill = drill(&nodes);
        drill.wait_for("fault 1: injected, NOT PROVEN");
        drill.interrupt().expect(3, &["past their links; run firedrill in a container"]);
    }
}
