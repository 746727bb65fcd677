//! Tests drills of Compose projects whose services have different ports or none, use several networks, start slowly,
//! exit by themselves, or are recreated during the drill.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Command;
use std::time::Duration;

use firedrill_record::history::file;
use firedrill_testkit::containers;
use firedrill_testkit::containers::{docker, engine, try_docker};
use firedrill_testkit::{Home, RunningProcess, eventually};
use rustix::process::Signal;

/// A web server. Its arguments are the port, the seconds before it starts to listen, and the seconds for which it
/// stops listening after a pause. It also stops listening while the file `/tmp/shut` exists.
const SERVER: &str = r#"
import http.server, os, sys, threading, time
port, before, after = int(sys.argv[1]), float(sys.argv[2]), float(sys.argv[3])
class Answer(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"x" * int(self.path[1:] or 0))
    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.do_GET()
    def log_message(self, *_):
        pass
time.sleep(before)
while True:
    server = http.server.ThreadingHTTPServer(("", port), Answer)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    seen = time.monotonic()
    while not os.path.exists("/tmp/shut") and (after == 0 or time.monotonic() - seen < 1):
        seen = time.monotonic()
        time.sleep(0.05)
    server.shutdown()
    server.server_close()
    time.sleep(after)
    while os.path.exists("/tmp/shut"):
        time.sleep(0.05)
"#;

/// The only objection to a proven cut between these servers, which never call each other.
const NEVER_TALKED: &str = " inconclusive (traffic)";

/// A Compose project for a single test.
struct Project {
    home: Home,
    name: String,
}

impl Project {
    /// In `services`, `WEB(PORT BEFORE AFTER)` stands for a web server.
    fn new(services: &str) -> Project {
        let home = Home::new();
        let name = format!("tested-{:08x}", rand::random::<u32>());
        home.write("server.py", SERVER);
        let mut text = format!("version: '2.4'\nservices:\n{services}");
        while let Some((head, rest)) = text.split_once("WEB(") {
            let (arguments, tail) = rest.split_once(')').unwrap();
            let arguments = arguments.replace(' ', "', '");
            text = format!(
                "{head}image: firedrill/patroni, entrypoint: [python3, /server.py, '{arguments}'], volumes: \
                 ['./server.py:/server.py:ro'], stop_grace_period: 0s{tail}"
            );
        }
        home.write("compose.yaml", &text);
        Project { home, name }
    }

    /// Starts the project before the drill.
    fn up(services: &str) -> Project {
        let project = Project::new(services);
        project.compose("up --detach");
        project
    }

    fn compose(&self, arguments: &str) {
        let mut command = Command::new("docker-compose");
        command.args(["--project-name", &self.name]).args(arguments.split_whitespace());
        let out = command.current_dir(self.home.path("")).output().unwrap();
        assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
    }

    /// Writes a scenario with these faults. `target`: additional settings of the target.
    fn scenario(&self, target: &str, faults: &str) {
        let what = if target.contains("compose:") {
            String::new()
        } else {
            format!("project: {}, ", self.name)
        };
        self.home.write(
            "s.yaml",
            &format!(
                "name: services\ntarget: {{docker: {{{what}{target}}}}}\nlease: 2s\nworkload: {{client: {{http: \
                 {{path: /}}}}, model: requests, rate: 20/s, timeout: 1s}}\nsteady_state: {{window: 900ms, success: \
                 20%, rate: 10%}}\nblast_radius: {{nodes: 3, zones: 1}}\nfaults:\n{faults}checks: [{{availability: \
                 {{at_least: 0%}}}}]\nrecover: 3s\n"
            ),
        );
    }

    fn start(&self) -> RunningProcess {
        self.home.start("run s.yaml -v")
    }

    fn container(&self, service: &str) -> String {
        docker(&format!("ps --quiet --no-trunc {}", self.container_of(service)))
    }

    /// The name of a service's container, which depends on the version of Compose.
    fn name_of(&self, service: &str) -> String {
        docker(&format!("ps --all --format {{{{.Names}}}} {}", self.container_of(service)))
    }

    fn container_of(&self, service: &str) -> String {
        let label = "--filter label=com.docker.compose";
        format!("{label}.project={} {label}.service={service}", self.name)
    }
}

impl Drop for Project {
    fn drop(&mut self) {
        let project_filter = format!("label=com.docker.compose.project={}", self.name);
        for (list, remove) in [("ps --all", "rm --force --volumes"), ("network ls", "network rm")] {
            let ids = try_docker(&format!("{list} --quiet --filter {project_filter}")).stdout;
            let ids = String::from_utf8_lossy(&ids).replace('\n', " ");
            if !ids.trim().is_empty() {
                try_docker(&format!("{remove} {ids}"));
            }
        }
    }
}

/// Whether a web server answers on this port of the host.
fn answers(port: u16) -> bool {
    answers_to(&format!("127.0.0.1:{port}"), "GET / HTTP/1.0\r\n\r\n")
}

fn answers_to(at: &str, request: &str) -> bool {
    let exchange = || -> std::io::Result<bool> {
        let mut stream = TcpStream::connect(at)?;
        stream.set_read_timeout(Some(Duration::from_secs(60)))?;
        stream.write_all(request.as_bytes())?;
        let mut output = String::new();
        stream.read_to_string(&mut output)?;
        Ok(output.contains(" 200 "))
    };
    exchange().unwrap_or(false)
}

const CUT: &str = "  - {at: 1s, for: 1s, inject: {partition: {isolate: a}}}\n";

#[test]
fn partition_survives_force_recreate() {
    if !engine() {
        return;
    }
    let project = Project::up("  a: {WEB(8000 0 0)}\n  b: {WEB(8000 0 0)}\n");
    project.scenario(
        "ports: {client: 8000}",
        "  - {at: 1s, for: 10m, inject: {partition: {isolate: a}}}\n",
    );
    let mut drill = project.start();
    drill.wait_for("fault 1: injected");
    let before = project.container("a");
    project.compose("up --detach --force-recreate --no-deps a");
    assert_ne!(before, project.container("a"));
    // Compose needs seconds for this, and more on a busy machine.
    eventually("the new container is ready", || {
        let printed = drill.stderr();
        if printed.matches("a is ready").count() > 1 { Ok(()) } else { Err(printed) }
    });
    let output = drill.interrupt();
    let printed = format!("{}{}", output.out, output.err);
    assert!(!printed.contains("NOT PROVEN") && !printed.contains("No such container"), "{printed}");
    output.expect(3, &["a died", "b -> a: 3 of 3"]);
}

#[test]
fn invariant_in_a_container_fails_with_its_output() {
    if !engine() {
        return;
    }
    let project = Project::up("  a: {WEB(8000 0 0)}\n");
    project.scenario("ports: {client: 8000}", "  []\n");
    let check = "invariant: {in: a, run: [sh, -c, 'mkdir /tmp/once'], within: 1s}";
    let scenario = project.home.read("s.yaml").replace("availability: {at_least: 0%}", check);
    project.home.write("s.yaml", &(scenario + "duration: 2s\n"));
    project.home.run("run s.yaml").expect(1, &["invariant sh", "exit code 1", "File exists"]);
}

mod long {
    use super::*;

    #[test]
    fn completed_services_and_one_off_containers_are_not_nodes() {
        if !engine() {
            return;
        }
        let migrate = "  migrate: {image: firedrill/patroni, entrypoint: ['true']}\n";
        let project =
            Project::up(&format!("  a: {{WEB(8000 0 0)}}\n  b: {{WEB(8000 0 0)}}\n{migrate}"));
        project.compose("run --detach a");
        project.scenario("ports: {client: 8000}", CUT);
        let noted =
            format!("{} has exited with code 0, so it is not a node", project.name_of("migrate"));
        project.home.run("plan s.yaml").expect(0, &["a, b", &noted]);
        project.home.run("run s.yaml -v").expect(3, &[NEVER_TALKED, "b -> a: none of 3 datagrams"]);
        // Before the project runs, firedrill cannot know which services exit by themselves.
        project.scenario("compose: compose.yaml, ports: {client: 8000}", CUT);
        project.home.run("run s.yaml -v").expect(3, &[NEVER_TALKED, "b -> a: none of 3 datagrams"]);
        let kill = "  - {at: 1s, for: 1s, inject: {kill: {nodes: migrate}}}\n";
        project.scenario("compose: compose.yaml, ports: {client: 8000}", kill);
        project.home.run("run s.yaml").expect(3, &["migrate", "name the services that are nodes"]);
    }

    #[test]
    fn pause_is_healed_when_the_node_accepts_connections_again() {
        if !engine() {
            return;
        }
        let project = Project::up("  a: {WEB(8000 0 3)}\n  b: {WEB(8000 0 0)}\n");
        project.scenario(
            "ports: {client: 8000}",
            "  - {at: 1s, for: 2s, inject: {pause: {nodes: a}}}\n",
        );
        project.home.run("run s.yaml -v").expect(0, &["PASS", "healed"]);
    }

    #[test]
    fn commands_may_stop_a_container_or_close_its_port() {
        if !engine() {
            return;
        }
        let project = Project::up("  a: {WEB(8000 0 0)}\n  b: {WEB(8000 0 0)}\n");
        let a = project.name_of("a");
        let command = |at, inject: &str, prove: &str, heal: &str| {
            format!(
                "  - at: {at}\n    for: 1s\n    inject:\n      command:\n        nodes: a\n        inject: [docker, \
                 {inject}]\n        prove: [{prove}]\n        heal: [docker, {heal}]\n"
            )
        };
        let stopped = format!("! docker top {a}");
        let stop = command(
            "1s",
            &format!("stop, --time, '0', {a}"),
            &format!("sh, -c, '{stopped}'"),
            &format!("start, {a}"),
        );
        let shut = |what: &str| format!("exec, {a}, {what}, /tmp/shut");
        let shut = command(
            "6s",
            &shut("touch"),
            &format!("docker, {}", shut("test, -e")),
            &shut("rm, -f"),
        );
        project.scenario("ports: {client: 8000}", &(stop + &shut));
        let mut drill = project.start();
        drill.wait_for("fault 1: healed");
        assert!(!project.container("a").is_empty(), "it runs again during the drill");
        let expected = ["PASS", "reports that the fault has ended", "no node died unexpectedly"];
        drill.end().expect(0, &expected);
        // A closed port proves nothing about the command, so firedrill does not wait until it is open.
        let record = file::read(&project.home.run_folder().join("history.jsonl.zst")).unwrap();
        let injected = record.faults[1].injected.as_ref().unwrap();
        let took = injected.measured.since(injected.effective);
        assert!(took < Duration::from_secs(10), "{took:?}");
    }

    #[test]
    fn links_are_measured_on_a_shared_network() {
        if !engine() {
            return;
        }
        let net = containers::free_prefix();
        let low = rand::random_range(1..=120u8);
        let networks = format!(
            "networks:\n  front: {{ipam: {{config: [{{subnet: {net}.{}.0/24}}]}}}}\n  back: {{ipam: {{config: \
             [{{subnet: {net}.{low}.0/24}}]}}}}\n",
            low + 100
        );
        let project = Project::up(&format!(
            "  a: {{WEB(8000 0 0), networks: [front, back]}}\n  b: {{WEB(8000 0 0), networks: [back]}}\n  c: \
             {{WEB(8000 0 0), networks: [front]}}\n{networks}"
        ));
        project.scenario(
            "ports: {client: 8000}",
            "  - {at: 1s, for: 1s, inject: {partition: {isolate: a}}}\n  - {at: 4s, for: 1s, inject: {partition: \
             {halves: [b, c]}}}\n",
        );
        let expected = [
            NEVER_TALKED,
            "c -> a: none of 3",
            "c -> a: 3 of 3",
            "b -> a: 3 of 3",
            "no common network",
        ];
        project.home.run("run s.yaml -v").expect(3, &expected);
    }

    #[test]
    fn published_port_is_ready_when_the_service_answers() {
        if !engine() {
            return;
        }
        let port = 20_000 + rand::random::<u16>() % 10_000;
        let project =
            Project::up(&format!("  a: {{WEB(8000 4 0), ports: ['127.0.0.1:{port}:8000']}}\n"));
        project.scenario(
            "ports: {client: 8000}",
            "  - {at: 1s, for: 1s, inject: {kill: {nodes: a}}}\n",
        );
        let mut drill = project.start();
        drill.wait_for("a is ready");
        assert!(answers(port), "ready before it listened: {}", drill.stderr());
        drill.wait_for("fault 1: healed");
        assert!(answers(port), "healed before it listened: {}", drill.stderr());
        drill.end().expect(0, &["PASS"]);
        // The name of the port makes no difference for the heal.
        project
            .scenario("ports: {http: 8000}", "  - {at: 3s, for: 1s, inject: {kill: {nodes: a}}}\n");
        let mut drill = project.start();
        drill.wait_for("fault 1: healed");
        assert!(answers(port), "healed before it listened: {}", drill.stderr());
        drill.end().expect(0, &["PASS"]);
    }

    /// The start of another container makes the runner search for its nodes. If the runner is behind, it finds the new
    /// container before it reads that the old one has ended.
    #[test]
    fn death_is_reported_if_the_new_container_is_found_first() {
        if !engine() {
            return;
        }
        let project = Project::up("  a: {WEB(8000 0 0)}\n  b: {WEB(8000 0 0)}\n");
        project.scenario(
            "ports: {client: 8000}",
            "  - {at: 1s, for: 10m, inject: {pause: {nodes: b}}}\n",
        );
        // The watchdog must not take over while the runner is stopped.
        project
            .home
            .write("s.yaml", &project.home.read("s.yaml").replace("lease: 2s", "lease: 5m"));
        let mut drill = project.start();
        drill.wait_for("fault 1: injected").signal(Signal::STOP);
        let _other = Project::up("  c: {WEB(8000 0 0)}\n");
        project.compose("up --detach --force-recreate --no-deps a");
        drill.signal(Signal::CONT);
        eventually("the new container is ready", || {
            let output = drill.stderr();
            if output.matches("a is ready").count() > 1 { Ok(()) } else { Err(output) }
        });
        drill.interrupt().expect(3, &["a died"]);
    }

    #[test]
    fn services_may_have_different_ports_or_none() {
        if !engine() {
            return;
        }
        let balancer = "  balancer: {WEB(8080 0 0), expose: ['8080']}\n";
        let worker = "  worker: {image: firedrill/patroni, entrypoint: [sleep, '1000'], stop_grace_period: 0s}\n";
        let web = "  a: {WEB(8000 0 0), expose: ['8000']}\n";
        let declared = Project::up(&format!("{web}{balancer}"));
        declared.scenario("ports: {client: 8000}", CUT);
        declared.home.run("run s.yaml -v").expect(3, &[NEVER_TALKED, "balancer -> a: none of 3"]);
        let project = Project::up(&format!("{web}{balancer}{worker}"));
        project.scenario("ports: {client: {a: 8000, balancer: 8080}}", CUT);
        project.home.run("run s.yaml -v").expect(3, &[NEVER_TALKED, "worker -> a: none of 3"]);
        project.scenario("ports: {client: {a: 8000, balancr: 8080}}", CUT);
        project
            .home
            .run("plan s.yaml")
            .expect(2, &["`balancr`", "the nodes are a, balancer, worker"]);
        project.scenario("ports: {client: 8000}, ready: {timeout: 1s}", CUT);
        project
            .home
            .run("run s.yaml")
            .expect(3, &["not ready after 1s", "{client: {SERVICE: 8000}}"]);
    }

    #[test]
    fn client_bandwidth_is_limited_in_each_direction() {
        if !engine() {
            return;
        }
        let project = Project::up("  a: {WEB(8000 0 0)}\n");
        let fault = |direction, at| {
            format!(
                "  - {{at: {at}, for: 10s, inject: {{bandwidth: {{nodes: a, rate: 1mbit, direction: \
                 {direction}}}}}}}\n"
            )
        };
        project.scenario("ports: {client: 8000}", &(fault("from", "1s") + &fault("both", "13s")));
        let template = "{{range.NetworkSettings.Networks}}{{.IPAddress}}{{end}}";
        let address = docker(&format!("inspect --format {template} {}", project.container("a")));
        let mut drill = project.start();
        for number in [1, 2] {
            drill.wait_for(&format!("fault {number}: injected"));
            let begin = std::time::Instant::now();
            let length = 300_000;
            let upload = format!(
                "POST / HTTP/1.0\r\nContent-Length: {length}\r\n\r\n{}",
                "x".repeat(length)
            );
            assert!(answers_to(&format!("{address}:8000"), &upload));
            let took = begin.elapsed();
            assert!(took > Duration::from_secs(2), "300 kB in {took:?}: {}", drill.stderr());
        }
        let up = format!("clients -> {address}: a burst of 19 datagrams took");
        let down = format!("{address} -> clients: a burst of 19 datagrams took");
        drill.end().expect(0, &["PASS", &up, &down]);
    }

    #[test]
    fn limit_that_changes_nothing_is_not_a_fault() {
        if !engine() {
            return;
        }
        let project = Project::up("  a: {WEB(8000 0 0), cpus: 0.5}\n");
        let limit = "  - {at: 1s, for: 1s, inject: {cpu-limit: {nodes: a, cpus: 1}}}\n";
        project.scenario("ports: {client: 8000}", limit);
        let expected = ["already as low, so the fault has no effect", "INCONCLUSIVE"];
        project.home.run("run s.yaml").expect(3, &expected);
    }

    #[test]
    fn bandwidth_limit_is_confirmed_on_a_saturated_link() {
        if !engine() {
            return;
        }
        let project = Project::up("  a: {WEB(8000 0 0)}\n");
        project.scenario(
            "ports: {client: 8000}",
            "  - {at: 1s, for: 5s, inject: {bandwidth: {nodes: a, rate: 40kbit}}}\n",
        );
        let large = project.home.read("s.yaml").replace("path: /", "path: /20000");
        project.home.write("s.yaml", &large);
        project.home.run("run s.yaml -v").expect(0, &["PASS"]);
    }

    /// The starter's image is not available without a registry, so a copy of this machine's busybox replaces it.
    #[test]
    fn starter_for_docker_plans_and_runs() {
        if !engine() {
            return;
        }
        let home = Home::new();
        let image = format!("firedrill/busybox-of-tests:{:08x}", rand::random::<u32>());
        let bin = home.path("image/bin");
        let build = format!(
            "mkdir -p {0} && cp $(command -v busybox) {0}/busybox && {0}/busybox --install -s {0} && ln -sf busybox {0}/sh && \
             for it in mkdir httpd; do ln -sf busybox {0}/$it; done && tar -C {0}/.. -c . | docker import - {image}",
            bin.display()
        );
        assert!(Command::new("sh").args(["-c", &build]).status().unwrap().success(), "{build}");
        home.run("new s.yaml --target docker").expect(0, &["s.yaml", "s-compose.yaml"]);
        let compose = home.read("s-compose.yaml").replace("busybox:1.37", &image);
        home.write("s-compose.yaml", &compose);
        home.run("plan s.yaml").expect(0, &["kill web-", "web-3"]);
        let output = home.run("run s.yaml --yes --set workload.rate=20/s");
        docker(&format!("rmi --force {image}"));
        output.expect(0, &["PASS  my-first-drill"]);
    }
}
