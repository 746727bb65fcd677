//! The drills of a suite use a started copy in turn, and nothing of it remains.

use std::net::TcpListener;

use firedrill_testkit::containers::{docker, engine};
use firedrill_testkit::{Home, RunningProcess, eventually};
use rustix::process::Signal;
use serde_json::Value;

const PAUSE: &str = "faults: [{at: 3s, for: 1s, inject: {pause: {nodes: web}}}]";
const PASSES: &str = "checks: [availability: {at_least: 50%}]";
const FAILS: &str = "checks: [latency: {p99: 100ms}]";

/// A web server at a fixed port of the host, and the drills of it.
struct Suite {
    home: Home,
    /// The label of its containers.
    label: String,
}

impl Suite {
    /// `drills`: the name of each, and its fault and checks.
    fn new(drills: &[(&str, &str, &str)]) -> Option<Suite> {
        if !engine() {
            return None;
        }
        let home = Home::new();
        let label = format!("suite-{:08x}", rand::random::<u32>());
        let port = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
        let compose = format!(
            "services:
  web:
    image: firedrill/patroni
    entrypoint: [python3, -m, http.server, '8000']
    init: true
    ports: ['127.0.0.1:{port}:8000']
    labels: [{label}]
"
        );
        let base = format!(
            "target: {{docker: {{compose: ../compose.yaml, reuse: true, ports: {{client: 8000}}}}}}
workload: {{client: {{http: {{url: 'http://127.0.0.1:{port}/'}}}}, model: requests, rate: 10/s}}
initialize: [{{run: [sh, -c, 'echo started >> starts']}}]
recover: 2s
"
        );
        home.write("compose.yaml", &compose);
        std::fs::create_dir(home.path("drills")).unwrap();
        home.write("drills/base.yaml", &base);
        for (name, faults, checks) in drills {
            let text = format!("extends: base.yaml\n{faults}\n{checks}\n");
            home.write(&format!("drills/{name}.yaml"), &text);
        }
        Some(Suite { home, label })
    }

    /// For each drill in `r.json`, the names of those that ran on its copy before, joined with commas.
    fn earlier(&self) -> Vec<String> {
        let report: Value = serde_json::from_str(&self.home.read("r.json")).unwrap();
        let names = |run: &Value| {
            let earlier = run["earlier_on_copy"].as_array().into_iter().flatten();
            earlier.map(|drill| drill["scenario"].as_str().unwrap()).collect::<Vec<_>>().join(",")
        };
        report["runs"].as_array().unwrap().iter().map(names).collect()
    }

    fn starts(&self) -> usize {
        self.home.read("starts").lines().count()
    }

    /// The names of its Compose projects that have a container.
    fn projects(&self) -> Vec<String> {
        let names =
            docker(&format!("ps --all --filter label={} --format {{{{.Names}}}}", self.label));
        names.lines().map(|name| name[..name.len() - "-web-1".len()].to_string()).collect()
    }

    /// Starts it, and returns when a second drill has begun on a copy.
    fn start_until_reused(&self, options: &str) -> RunningProcess {
        let suite = self.home.start(&format!("run drills {options}"));
        eventually("a drill reuses a copy", || {
            let origins = self.home.runs().into_iter().map(|run| run.join("origin.json"));
            let mut texts = origins.filter_map(|file| std::fs::read_to_string(file).ok());
            let is_reused = texts.any(|text| text.contains("earlier_on_copy"));
            if is_reused { Ok(()) } else { Err(suite.stderr()) }
        });
        suite
    }

    /// The names of the owners of its copies and its agents, as tags of images have them.
    fn owners(&self) -> Vec<String> {
        let folders = std::fs::read_dir(self.home.path("reports/.shared")).unwrap().flatten();
        folders.map(|folder| folder.file_name().display().to_string().replace('-', "_")).collect()
    }

    fn assert_nothing_left(&self, projects: &[String], owners: &[String]) {
        self.home.assert_nothing_left();
        assert_eq!(self.projects(), [""; 0]);
        let networks = docker("network ls --format {{.Name}}");
        assert!(projects.iter().all(|project| !networks.contains(project)), "{networks}");
        let tags = docker("images firedrill/agent --format {{.Tag}}");
        assert!(owners.iter().all(|owner| !tags.contains(owner)), "{tags}");
    }
}

#[test]
fn copy_is_reused_only_after_a_pass_that_left_it_as_it_was() {
    let recreates = "faults: [{at: 3s, for: 1s, inject: {restart: {nodes: web, recreate: true}}}]";
    let drills = [
        ("a", PAUSE, PASSES),
        ("b", PAUSE, FAILS),
        ("c", PAUSE, PASSES),
        ("d", recreates, "checks: [availability: {at_least: 10%}]"),
        ("e", PAUSE, PASSES),
    ];
    let Some(suite) = Suite::new(&drills) else { return };
    let expected = ["used before by a;", "4 passed, 1 failed", "time of all drills: start"];
    let output = suite.home.run("run drills --json r.json").expect(1, &expected);
    assert_eq!(suite.earlier(), ["", "a", "", "", ""]);
    assert_eq!(suite.starts(), 4);
    suite.assert_nothing_left(&[], &[]);
    assert!(!suite.home.path("reports/.shared").exists());

    let command = output.out.lines().find(|line| line.contains("--seeds")).unwrap();
    let arguments = command.trim().strip_prefix("firedrill ").unwrap();
    assert!(arguments.starts_with("run drills/a.yaml drills/b.yaml --seeds "), "{arguments}");
    suite.home.run(&format!("{arguments} --json r.json")).expect(1, &[command.trim()]);
    assert_eq!(suite.earlier(), ["", "a"]);
}

#[test]
fn each_job_has_a_copy_at_its_own_port() {
    // Only a load that reaches the paused copy has this latency.
    let is_felt =
        "checks: [latency: {p99: 100ms}]\nknown_failure: {check: latency, reason: paused}";
    let long = "faults: [{at: 3s, for: 8s, inject: {pause: {nodes: web}}}]";
    let drills = [("a", long, PASSES), ("b", PAUSE, PASSES), ("c", PAUSE, is_felt)];
    let Some(suite) = Suite::new(&drills) else { return };
    suite.home.run("run drills --jobs 2 --json r.json").expect(0, &["2 passed, 1 known failure"]);
    assert!(suite.starts() <= 2 && !suite.earlier()[2].is_empty(), "{:?}", suite.earlier());
    suite.assert_nothing_left(&[], &[]);
}

#[test]
fn nothing_remains_after_ctrl_c_or_sigkill() {
    let drills = ["a", "b", "c", "d"].map(|name| (name, PAUSE, PASSES));
    for (options, signal) in [("", Signal::INT), ("", Signal::KILL), ("--jobs 2", Signal::KILL)] {
        let Some(suite) = Suite::new(&drills) else { return };
        let mut running = suite.start_until_reused(options);
        let (projects, owners) = (suite.projects(), suite.owners());
        assert!(!projects.is_empty() && owners.len() >= 2, "{projects:?} {owners:?}");
        running.signal(signal);
        running.end();
        suite.assert_nothing_left(&projects, &owners);
    }
}

#[test]
fn sigkill_during_a_fault_leaves_no_journal() {
    let long = "faults: [{at: 3s, for: 1m, inject: {pause: {nodes: web}}}]";
    let Some(suite) = Suite::new(&[("a", PAUSE, PASSES), ("b", long, PASSES)]) else { return };
    let mut running = suite.start_until_reused("");
    let (projects, owners) = (suite.projects(), suite.owners());
    eventually("the node is paused", || {
        let paused = format!("ps --quiet --filter status=paused --filter label={}", suite.label);
        if docker(&paused).trim().is_empty() { Err(running.stderr()) } else { Ok(()) }
    });
    running.signal(Signal::KILL);
    running.end();
    suite.assert_nothing_left(&projects, &owners);
}

#[test]
fn heal_removes_the_copy_of_a_cancelled_job() {
    let Some(suite) = Suite::new(&["a", "b"].map(|name| (name, PAUSE, PASSES))) else { return };
    let running = suite.start_until_reused("");
    let (projects, owners) = (suite.projects(), suite.owners());
    suite.home.kill_all(running);
    assert_eq!(suite.projects(), projects);
    suite.home.run("heal --machine").expect(0, &[]);
    suite.assert_nothing_left(&projects, &owners);
}
