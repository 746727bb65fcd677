//! Tests drills of Compose files as teams write them, also next to a running project of the same file.

use std::process::Command;

use firedrill_record::history::file;
use firedrill_testkit::Home;
use firedrill_testkit::containers::{docker, engine, free_prefix, try_docker};

const PYTHON: &str = "image: firedrill/patroni, init: true, stop_grace_period: 0s";
const WEB: &str = "entrypoint: [python3, -u, -m, http.server, '8000']";
const REQUESTS: &str = "workload: {client: http, model: requests, rate: 10/s}\nchecks: [{availability: {at_least: 0%}}]\n";

/// A folder with a scenario, and the name of the test's own project and network.
struct Team {
    home: Home,
    name: String,
}

impl Team {
    fn new(compose: &str, scenario: &str) -> Team {
        let team = Team { home: Home::new(), name: format!("team-{:08x}", rand::random::<u32>()) };
        team.home.write("compose.yaml", &compose.replace("TEAM", &team.name));
        let head =
            "name: team\nsteady_state: {window: 500ms, success: 20%, rate: 10%}\nrecover: 1s\n";
        team.home.write("s.yaml", &format!("{head}{scenario}"));
        team
    }

    fn compose(&self, arguments: &str) -> String {
        let mut command = Command::new("docker-compose");
        command.args(["--project-name", &self.name]).args(arguments.split_whitespace());
        let out = command.current_dir(self.home.path("")).output().unwrap();
        assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
        String::from_utf8(out.stdout).unwrap()
    }

    fn last_run(&self, file: &str) -> String {
        std::fs::read_to_string(self.home.runs().last().unwrap().join(file)).unwrap()
    }
}

impl Drop for Team {
    fn drop(&mut self) {
        let project_filter = format!("label=com.docker.compose.project={}", self.name);
        let ids = try_docker(&format!("ps --all --quiet --filter {project_filter}")).stdout;
        try_docker(&format!("rm --force --volumes {}", String::from_utf8_lossy(&ids)));
        try_docker(&format!("network rm {0} {0}_default", self.name));
    }
}

fn free_port() -> u16 {
    rand::random_range(20_000..30_000)
}

#[test]
fn try_keeps_the_logs_of_a_container_that_compose_gives_up_on() {
    let Some(home) = crate::recovery::home() else { return };
    let compose = "version: '2.4'
services:
  db:
    image: firedrill/redis
    entrypoint: [sh, -c, 'echo wrong password; exec sleep 600']
    healthcheck: {test: [CMD, 'false'], interval: 1s, retries: 1}
  api: {image: firedrill/redis, depends_on: {db: {condition: service_healthy}}}
";
    home.write("compose.yaml", compose);
    let scenario = "name: x
target: {docker: {compose: compose.yaml, ports: {client: {api: 6379}}}}
workload: {client: redis, model: set, rate: 5/s}
checks: [lost-writes]
";
    home.write("s.yaml", scenario);
    home.run("try s.yaml").expect(3, &["unhealthy"]);
    assert!(home.read("reports/.try/logs/db.log").contains("wrong password"));
}

#[test]
fn signal_ends_the_wait_for_a_job_that_loops() {
    if !engine() {
        return;
    }
    let team = Team::new(
        &format!(
            "services:\n  migrate: {{{PYTHON}, entrypoint: [sleep, infinity], labels: [TEAM]}}\n  web: {{{PYTHON}, \
             {WEB}, depends_on: {{migrate: {{condition: service_completed_successfully}}}}}}\n"
        ),
        &format!(
            "target: {{docker: {{compose: compose.yaml, ports: {{client: {{web: 8000}}}}}}}}\n{REQUESTS}"
        ),
    );
    let mut drill = team.home.start("run s.yaml --yes");
    drill.wait_for("waiting for Compose to start the project, and run migrate to the end");
    drill.interrupt().expect(3, &["interrupted"]);
    assert_eq!(docker(&format!("ps --all --quiet --filter label={}", team.name)), "");
    team.home.assert_nothing_left();
}

#[test]
fn wait_that_runs_out_names_the_worker_that_has_died() {
    if !engine() {
        return;
    }
    let team = Team::new(
        &format!(
            "services:\n  worker: {{{PYTHON}, entrypoint: [python3, -c, 'import time; time.sleep(1); import absent']}}\n  \
             web: {{{PYTHON}, entrypoint: [sleep, infinity]}}\n"
        ),
        &format!(
            "target: {{docker: {{compose: compose.yaml, ports: {{client: {{web: 8000}}}}, ready: {{timeout: 10s}}}}}}\n{REQUESTS}"
        ),
    );
    let result = team.home.run("run s.yaml --yes").expect(3, &["node worker", "named 'absent'"]);
    assert!(!result.out.contains("ready.timeout"), "{}", result.out);
}

#[test]
fn port_of_a_killed_node_is_not_given_to_another_drill() {
    if !engine() {
        return;
    }
    let port = free_port();
    let team = Team::new(
        &format!("services: {{web: {{{PYTHON}, {WEB}, ports: ['127.0.0.1:{port}:8000']}}}}"),
        &format!(
            "target: {{docker: {{compose: compose.yaml}}}}
workload: {{client: {{http: {{url: 'http://127.0.0.1:{port}'}}}}, model: requests, rate: 10/s}}
faults: [{{at: 1s, for: 10m, inject: {{kill: {{nodes: web}}}}}}]
checks: [{{recovery: {{within: 60s, from: heal}}}}]
"
        ),
    );
    let mut first = team.home.start("run s.yaml --yes");
    first.wait_for("injected");
    let moved = format!("port {port} of the host is used");
    team.home.run("run s.yaml --yes --set faults.0.for=2s").expect(0, &[&moved]);
    first.interrupt().expect(3, &[]);
}

#[test]
fn clients_feel_a_silent_death_at_a_published_port() {
    if !engine() {
        return;
    }
    let port = free_port();
    let team = Team::new(
        &format!("services: {{web: {{{PYTHON}, {WEB}, ports: ['127.0.0.1:{port}:8000']}}}}"),
        "target: {docker: {compose: compose.yaml, ports: {client: 8000}}}
workload: {client: http, model: requests, rate: 10/s, timeout: 1s}
faults: [{at: 1s, for: 3s, inject: {kill: {nodes: web, silent: true}}}]
checks: [{recovery: {within: 60s, from: heal}}]
",
    );
    let result = team.home.run("run s.yaml --yes").expect(0, &[]);
    assert!(!result.out.contains("silent-loss"), "{}", result.out);
    let record = file::read(&team.home.run_folder().join("history.jsonl.zst")).unwrap();
    let fault = &record.faults[0];
    let dead = fault.injected.as_ref().unwrap().effective..fault.healed.as_ref().unwrap().issued;
    let sent = record.operations.iter().filter(|one| dead.contains(&one.invoked));
    let ended =
        sent.filter_map(|one| Some((one.invoked, one.returned.filter(|at| dead.contains(at))?)));
    let waited: Vec<_> = ended.map(|(invoked, returned)| returned.since(invoked)).collect();
    assert!(!waited.is_empty() && waited.iter().all(|time| time.as_millis() > 500), "{waited:?}");

    let with_url = format!("client: {{http: {{url: 'http://127.0.0.1:{port}'}}}}");
    team.home.write("s.yaml", &team.home.read("s.yaml").replace("client: http", &with_url));
    team.home.run("run s.yaml --yes").expect(0, &["silent-loss"]);
}

#[test]
fn files_are_drilled_as_they_are() {
    if !engine() {
        return;
    }
    let network = format!("{}.{}", free_prefix(), rand::random::<u8>());
    let slow = "[bash, -c, 'echo code $$CODE; ls /share; trap \"sleep 11; echo drained; exit\" TERM; \
                sleep infinity & wait']";
    let team = Team::new(
        &format!(
            "services:\n  web: {{build: ., image: TEAM, init: true, {WEB}, networks: {{corp: {{ipv4_address: \
             {network}.9}}}}}}\n  sidecar: {{image: TEAM, init: true, entrypoint: [sleep, infinity], network_mode: \
             'service:web'}}\n  debug: {{image: absent, profiles: [debug]}}\nnetworks: {{corp: {{external: true, \
             name: TEAM}}}}\n"
        ),
        "target: {docker: {compose: compose.yaml, ports: {client: {web: 8000}}}}\n\
         workload: {client: http, model: requests, rate: 10/s, timeout: 5s}\n\
         faults: [{at: 1s, for: 1s, inject: {stop: {nodes: one}}}]\n\
         accept: [unused-node]\nchecks: [{availability: {at_least: 0%}}]\n",
    );
    let share = team.home.write("share/precious", "").parent().unwrap().display().to_string();
    team.home.write("Dockerfile", "FROM firedrill/patroni\n");
    team.home.write(
        "compose.override.yaml",
        &format!(
            "services:\n  slow: {{image: firedrill/patroni, entrypoint: {slow}, stop_grace_period: 60s, profiles: \
             [extra], environment: {{CODE: '089'}}, volumes: ['share:/share']}}\nvolumes: {{share: {{driver_opts: \
             {{type: none, o: bind, device: {share}}}}}}}\n"
        ),
    );
    docker(&format!("network create --subnet {network}.0/24 {}", team.name));
    let notes = ["compose.override.yaml is not used", "sidecar shares the network of web"];
    team.home.run("plan s.yaml").expect(0, &notes);
    let files = "[compose.yaml, compose.override.yaml], profiles: [extra]";
    let scenario = team.home.read("s.yaml").replace("compose.yaml", files);
    team.home.write("s.yaml", &scenario.replace("nodes: one", "nodes: slow"));
    let started_at = jiff::Timestamp::now();
    team.home.run("run s.yaml").expect(0, &["PASS"]);
    let log = team.last_run("nodes/slow.log");
    assert!(log.contains("code 089\n") && log.contains("drained"), "{log}");
    assert!(!log.contains("precious"), "{log}");

    // Compose reads the files between the creation of the run's folder and time zero.
    let run = team.home.runs().pop().unwrap();
    let modified = |file| std::fs::metadata(run.join(file)).unwrap().modified().unwrap();
    let planned_at = jiff::Timestamp::try_from(modified("plan.json")).unwrap();
    let record = firedrill_record::history::file::read(&run.join("history.jsonl.zst")).unwrap();
    let since: jiff::Timestamp = record.header.began.parse().unwrap();
    assert!(started_at < planned_at && planned_at < since, "{planned_at} {since}");
}

mod long {
    use super::*;

    #[test]
    fn addresses_of_the_scenario_follow_a_moved_port() {
        if !engine() {
            return;
        }
        let port = free_port();
        let web =
            format!("services:\n  web: {{{PYTHON}, {WEB}, ports: ['127.0.0.1:{port}:8000']}}\n");
        let team = Team::new(
            &web,
            &format!(
                "target: {{docker: {{compose: compose.yaml, ports: {{client: 8000}}}}}}\nworkload: {{client: {{http: \
                 {{url: 'http://127.0.0.1:{port}/?client'}}}}, model: requests, rate: 10/s, timeout: 5s}}\nprobes:\n  \
                 - {{name: page, http: {{url: 'http://localhost:{port}/?probe'}}}}\nduration: 2s\n\
                 checks: [{{availability: {{at_least: 50%}}}}]\n"
            ),
        );
        team.compose("up --detach");
        team.home.run("run s.yaml").expect(0, &["PASS"]);
        let project_filter = team.compose("logs");
        let copy = team.last_run("nodes/web.log");
        assert!(!project_filter.contains("GET"), "{project_filter}");
        assert!(copy.contains("?client") && copy.contains("?probe"), "{copy}");

        // These would reach the running project, or its metrics.
        let scenario = team.home.read("s.yaml");
        for (check, cause) in [
            (format!("exec: {{command: [curl, 'http://localhost:{port}/']}}"), team.name.as_str()),
            ("exec: {command: [docker, compose, exec, web, ls]}".into(), "your own project"),
            (
                "alert: {name: Down, prometheus: 'http://127.0.0.1:1', fires: 1s}".into(),
                "a Prometheus outside",
            ),
        ] {
            team.home
                .write("other.yaml", &scenario.replace("availability: {at_least: 50%}", &check));
            team.home.run("plan other.yaml").expect(2, &[cause]);
        }

        let url = format!("environment: {{URL: 'http://host.docker.internal:{port}'}}");
        team.home.write("compose.yaml", &format!("{web}  app: {{{PYTHON}, {url}}}\n"));
        team.home.run("run s.yaml").expect(2, &["`environment` of service `app`", &team.name]);
    }

    #[test]
    fn cut_is_inconclusive_if_nodes_talk_through_a_published_port() {
        if !engine() {
            return;
        }
        let network = format!("{}.{}", free_prefix(), rand::random::<u8>());
        let port = free_port();
        let caller = format!("while sleep 0.2; do (exec 3<>/dev/tcp/{network}.1/{port}); done");
        let team = Team::new(
            &format!(
                "services:\n  a: {{{PYTHON}, {WEB}, ports: ['{port}:8000']}}\n  b: {{{PYTHON}, entrypoint: [bash, -c, \
                 '{caller}']}}\n  c: {{{PYTHON}, {WEB}}}\nnetworks: {{default: {{ipam: {{config: [{{subnet: \
                 {network}.0/24}}]}}}}}}\n"
            ),
            "target: {docker: {compose: compose.yaml, ports: {client: {a: 8000}}}}\n\
             workload: {client: http, model: requests, rate: 10/s, timeout: 5s}\nfaults:\n  \
             - {at: 1s, for: 1s, inject: {partition: {halves: [a, c]}}}\n  \
             - {at: 3s, for: 1s, inject: {partition: {halves: [a, b]}}}\n\
             checks: [{availability: {at_least: 0%}}]\n",
        );
        let found = format!("b: it reaches a through the published port {port}");
        let output = team.home.run("run s.yaml -v").expect(3, &[&found, "fault 1: healed"]);
        assert!(!output.out.contains("c: it reaches"), "{}", output.out);
    }
}
