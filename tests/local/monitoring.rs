//! Drills etcd while Debian's Prometheus and Alertmanager watch it.

use std::path::Path;
use std::process::{Child, Command, Stdio};

use firedrill_testkit::ports;
use firedrill_testkit::{Home, RunOutput, eventually};

/// Ends a server with the test.
struct Server(Child);

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn start(home: &Home, program: &str, arguments: &[String]) -> Server {
    let log = std::fs::File::create(home.path(&format!("{program}.log"))).unwrap();
    let mut command = Command::new(program);
    command.args(arguments).current_dir(home.path("")).stdin(Stdio::null());
    Server(command.stdout(log.try_clone().unwrap()).stderr(log).spawn().unwrap())
}

fn is_installed() -> bool {
    let is_there = Command::new("prometheus").arg("--version").output().is_ok();
    if !is_there {
        println!(
            "skipped: Prometheus is not installed (Debian: prometheus, prometheus-alertmanager)"
        );
    }
    is_there
}

/// Kills the only etcd member for 15 s. `checks`: with the placeholders PROMETHEUS and
/// RECEIVER. `None`: the programs are not installed.
fn drill(query: &str, checks: &str) -> Option<(Home, RunOutput)> {
    if !is_installed() {
        return None;
    }
    let home = Home::new();
    let [prometheus, manager, receiver] = [(); 3].map(|()| ports::one());
    home.write("targets.json", "[]");
    home.write(
        "prometheus.yml",
        &format!(
            "global: {{scrape_interval: 1s, evaluation_interval: 1s}}
rule_files: [rules.yml]
alerting: {{alertmanagers: [{{static_configs: [{{targets: ['127.0.0.1:{manager}']}}]}}]}}
scrape_configs: [{{job_name: etcd, file_sd_configs: [{{files: [targets.json], refresh_interval: 1s}}]}}]
"
        ),
    );
    home.write(
        "rules.yml",
        &format!(
            "groups:
  - name: etcd
    rules:
      - {{alert: EtcdMemberDown, expr: '{DOWN}', labels: {{cluster: im}}}}
      - {{alert: Watchdog, expr: 'vector(1)'}}
"
        ),
    );
    home.write(
        "alertmanager.yml",
        &format!(
            "route: {{receiver: drill, group_wait: 1s, group_interval: 1s, group_by: [alertname]}}
receivers: [{{name: drill, webhook_configs: [{{url: 'http://127.0.0.1:{receiver}', send_resolved: true}}]}}]
"
        ),
    );
    let _servers = [
        start(
            &home,
            "prometheus",
            &[
                "--config.file=prometheus.yml".into(),
                "--storage.tsdb.path=data".into(),
                format!("--web.listen-address=127.0.0.1:{prometheus}"),
            ],
        ),
        start(
            &home,
            "prometheus-alertmanager",
            &[
                "--config.file=alertmanager.yml".into(),
                "--storage.path=notified".into(),
                format!("--web.listen-address=127.0.0.1:{manager}"),
                "--cluster.listen-address=".into(),
            ],
        ),
    ];
    for port in [prometheus, manager] {
        eventually("the monitoring listens", || {
            let connected = std::net::TcpStream::connect(("127.0.0.1", port));
            connected.map(drop).map_err(|e| e.to_string())
        });
    }
    let checks = checks
        .replace("PROMETHEUS", &format!("'http://127.0.0.1:{prometheus}'"))
        .replace("RECEIVER", &format!("'127.0.0.1:{receiver}'"));
    home.write(
        "s.yaml",
        &format!(
            "name: monitored
target:
  local:
    nodes: {{e1: a}}
    command:
      - sh
      - -c
      - >-
        echo '[{{{{\"targets\":[\"'$1'\"]}}}}]' >{targets}.new && mv {targets}.new {targets} &&
        exec etcd --data-dir $2/db --listen-client-urls http://$1 --advertise-client-urls http://$1
        --listen-peer-urls http://{{listen.client.host}}:0 --log-level error
      - sh
      - '{{listen.client}}'
      - '{{data}}'
    ports: [client]
workload: {{client: etcd, model: register, rate: 20/s}}
probes: [{{name: up, prometheus: {{url: 'http://127.0.0.1:{prometheus}', query: '{query}'}}}}]
steady_state: {{probes: [{{probe: up, at_least: 1}}], wait: 5m}}
faults: [{{at: 5s, for: 15s, inject: {{kill: {{nodes: e1}}}}}}]
checks:
{checks}
recover: 2s
",
            targets = home.path("targets.json").display()
        ),
    );
    let output = home.run("run s.yaml --metrics drill.prom");
    Some((home, output))
}

const DOWN: &str = "up{job=\"etcd\"} == 0";
const UP: &str = "sum(up{job=\"etcd\"})";

#[test]
fn alert_fires_arrives_and_is_resolved() {
    let checks = "  - probe: {name: up, at_least: 1, within: 15s, from: heal}
  - alert: {name: EtcdMemberDown, labels: {cluster: im}, prometheus: PROMETHEUS, fires: 5m, resolves: 5m, no_other_alerts: true}
  - alert: {name: EtcdMemberDown, receiver: RECEIVER, delivered: 5m}";
    let Some((home, output)) = drill(UP, checks) else { return };
    output.expect(0, &["PASS", "EtcdMemberDown arrived"]);
    let metrics = std::fs::File::open(home.path("drill.prom")).unwrap();
    let mut promtool = Command::new("promtool");
    let checked = promtool.args(["check", "metrics"]).stdin(metrics).status();
    assert!(checked.unwrap().success());
}

#[test]
fn invalid_query_ends_the_drill_before_any_fault() {
    let checks = "  - probe: {name: up, at_least: 1}";
    let Some((_, output)) = drill("sum(up", checks) else { return };
    let output = output.expect(3, &["probe up", "refused the query"]);
    assert!(!output.err.contains("injected in "), "{}", output.err);
}

mod long {
    use super::*;

    #[test]
    fn shipped_scenario_shows_the_alert_and_the_restart() {
        if !is_installed() {
            return;
        }
        let home = Home::new();
        let scenarios = Path::new(env!("CARGO_MANIFEST_DIR")).join("scenarios");
        std::os::unix::fs::symlink(&scenarios, home.path("scenarios")).unwrap();
        let binary = Path::new(env!("CARGO_BIN_EXE_firedrill")).parent().unwrap();
        let path = format!("{}:{}", binary.display(), std::env::var("PATH").unwrap());
        // The limits depend on the load of the machine.
        let limits = "--set faults.0.for=40s --set checks.0.alert.fires=30s \
                      --set checks.1.alert.delivered=35s --set checks.2.probe.within=40s \
                      --set checks.4.recovery.within=1m --set steady_state.wait=5m";
        let mut command =
            home.command(&format!("run scenarios/monitoring/member-killed.yaml {limits}"));
        command.env("PATH", &path);
        let output = home.run_command(command);
        output
            .expect(0, &["PASS  member-killed", "StoreMemberDown arrived", "replicas: back after"]);
        home.assert_nothing_left();
    }
}
