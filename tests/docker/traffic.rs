//! Tests that agents count the traffic of containers, and that a drill gives no pass if the system avoids its faults.

use std::process::Command;

use firedrill_record::history::Record;
use firedrill_record::history::run::find_history;
use firedrill_record::history::traffic::Party;
use firedrill_testkit::Home;
use firedrill_testkit::containers::{docker, engine};

/// A project of an API, its database, and a node that nothing uses.
struct Project(Home, String);

impl Project {
    fn new() -> Project {
        Project::calling(None)
    }

    /// `published`: the API calls the database at this port of the host, and not by its name.
    fn calling(published: Option<u16>) -> Project {
        let home = Home::new();
        home.write("tiers.py", include_str!("../fixtures/tiers.py"));
        let service = |name: &str, arguments: &str, more: &str| {
            format!(
                "  {name}: {{image: firedrill/patroni, working_dir: /tmp, stop_grace_period: 0s, labels: {{tier: {name}}}, \
                 volumes: ['./tiers.py:/tiers.py:ro'], entrypoint: [python3, /tiers.py, '0.0.0.0:8080'{arguments}]{more}}}\n"
            )
        };
        let upstream = published.map_or(", 'db:8080'".into(), |port| format!(", 'host:{port}'"));
        let ports = published.map(|port| format!(", ports: ['{port}:8080']")).unwrap_or_default();
        let services = [
            service("api", &upstream, ", extra_hosts: ['host:host-gateway']"),
            service("db", "", &ports),
            service("spare", "", ""),
        ];
        home.write("compose.yaml", &format!("version: '2.4'\nservices:\n{}", services.concat()));
        Project(home, format!("tiers-{:08x}", rand::random::<u32>()))
    }

    fn compose(&self, arguments: &str) {
        let mut command = Command::new("docker-compose");
        command.args(["--project-name", &self.1]).args(arguments.split_whitespace());
        assert!(command.current_dir(self.0.path("")).output().unwrap().status.success());
    }

    /// Starts it, and returns the URL of its API.
    fn up(&self) -> String {
        self.compose("up --detach");
        let id = docker(&format!("ps --quiet {} --filter label=tier=api", self.filter()));
        let format = "{{range.NetworkSettings.Networks}}{{.IPAddress}}{{end}}";
        format!("http://{}:8080", docker(&format!("inspect --format {format} {id}")))
    }

    fn filter(&self) -> String {
        format!("--filter label=com.docker.compose.project={}", self.1)
    }

    fn scenario(&self, target: &str, client: &str, faults: &str) -> &Home {
        let scenario = format!(
            "name: tiers\ntarget: {{docker: {{{target}}}}}\nrecover: 2s\nfaults: [{faults}]\n\
             workload: {{client: {client}, model: requests, rate: 10/s, timeout: 2s}}\n\
             steady_state: {{window: 900ms, success: 20%, rate: 10%}}\nblast_radius: {{nodes: 3, zones: 1}}\n\
             checks: [{{availability: {{at_least: 1%}}}}]\n"
        );
        self.0.write("s.yaml", &scenario);
        &self.0
    }
}

impl Drop for Project {
    fn drop(&mut self) {
        self.compose("down --timeout 0");
    }
}

#[test]
fn faults_have_the_traffic_that_they_matched_and_a_silent_group_is_inconclusive() {
    if !engine() {
        return;
    }
    let project = Project::new();
    let home = project.scenario(
        "compose: compose.yaml, ports: {client: {api: 8080}}",
        "http",
        "{at: 2s, for: 3s, inject: {partition: {halves: [api, db]}}}, \
         {at: 7s, for: 2s, inject: {dns: {nodes: api, names: [db], answer: not-found}}}, \
         {at: 7s, for: 2s, inject: {dns: {nodes: db, names: [api], answer: error}}}, \
         {at: 11s, for: 1s, inject: {partition: {halves: [api, spare]}}}",
    );
    let output = home.run("run s.yaml --json j.json");
    output.expect(3, &["the group spare had no traffic with others"]);
    let report: serde_json::Value = serde_json::from_str(&home.read("j.json")).unwrap();
    let cases = report["runs"][0]["cases"].as_array().unwrap();
    let figures = &cases.iter().find(|case| case["name"] == "traffic").unwrap()["figures"];
    let names = ["1_matched_bytes", "2_matched_queries", "3_matched_queries", "4_matched_bytes"];
    let has_matched = names.map(|name| figures[format!("fault{name}")].as_f64().unwrap() > 0.0);
    assert_eq!(has_matched, [true, true, false, false], "the proofs do not count: {figures}");
    let run = Record::read(&find_history(&home.run_folder()).unwrap()).unwrap();
    let routes = run.traffic.all().flows().into_keys().filter(|r| r.server.node().is_some());
    let routes = routes.map(|route| (route.caller.clone(), route.server.to_string(), route.port));
    let expected = [(Party::Clients, "api"), (Party::Node("api".into()), "db")];
    assert_eq!(
        routes.into_iter().collect::<Vec<_>>(),
        expected.map(|(from, to)| (from, to.to_string(), 8080))
    );
}

mod long {
    use super::*;

    /// Each fault makes the calls of the API time out or fail, unless they avoid it.
    #[test]
    fn caller_feels_each_fault_or_the_drill_does_not_pass() {
        if !engine() {
            return;
        }
        for published in [None, Some(firedrill_testkit::ports::one())] {
            let project = Project::calling(published);
            project.up();
            let target = format!("project: {}, ports: {{client: {{api: 8080}}}}", project.1);
            for fault in [
                "partition: {halves: [api, db]}",
                "latency: {between: [api, db], latency: 1s}",
                "loss: {between: [api, db], loss: 90%}",
                "latency: {nodes: db, latency: 1s}",
                "reject: {nodes: db}",
                "reset: {nodes: db}",
            ] {
                let faults = format!("{{at: 3s, for: 4s, inject: {{{fault}}}}}");
                let home = project.scenario(&target, "http", &faults);
                let output = home.run("run s.yaml --set checks.0.availability.at_least=80%");
                let is_felt = output.out.contains("FAIL  availability");
                assert!(
                    is_felt || published.is_some() && output.code == Some(3),
                    "{fault}: {}",
                    output.out
                );
            }
        }
    }

    #[test]
    fn load_that_misses_the_nodes_or_their_fault_is_inconclusive() {
        if !engine() {
            return;
        }
        let project = Project::new();
        let client = format!("{{http: {{url: '{}'}}}}", project.up());
        for (node, message) in [
            ("spare", "the load caused no traffic at any node"),
            ("db", "at its port 8080, which this fault does not affect; make that caller a node"),
        ] {
            let target = format!("project: {}, services: [{node}]", project.1);
            let fault = "{at: 3s, for: 3s, inject: {reject: {nodes: all}}}";
            project.scenario(&target, &client, fault).run("run s.yaml").expect(3, &[message]);
        }
    }
}
