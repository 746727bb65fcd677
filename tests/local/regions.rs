//! Users in several regions, the data at each entry, and the distance between zones.

use serde_json::Value;

use crate::recovery::home;
use firedrill_testkit::{Home, repository};

const REGIONS: &str = "regions: {east: [dc1, dc2], west: [dc2, dc1]}";
const NO_LOSS: &str = "checks: [{lost-writes: {wait: 1s}}]";
const PARTITION: &str = "datacenter-partition: {zone: dc1}";

/// A home whose `s.yaml` drills `fixtures/datacenter.py`.
fn home_with(mode: &str, regions: &str, fault: &str, rest: &str) -> Home {
    let home = home("python3").unwrap();
    std::fs::copy(repository().join("tests/fixtures/datacenter.py"), home.path("s.py")).unwrap();
    let scenario = format!(
        "name: regions
target:
  local:
    nodes: {{site1: dc1, site2: dc2}}
    ports: [client]
    command: [python3, s.py, '{{name}}', '{{listen.client}}', '{{nodes.site1.client}}']
    env: {{MODE: {mode}}}
workload:
  model: set
  rate: 20/s
  keys: 3
  {regions}
  client:
    http:
      operations:
        insert: {{post: '/{{key}}', body: '{{value}}'}}
        elements: {{get: '/{{key}}', values: '$[*]'}}
recover: 3s
faults: [{{at: 4s, for: 5s, inject: {{{fault}}}}}]
{rest}"
    );
    home.write("s.yaml", &scenario);
    home
}

fn report(home: &Home, code: i32) -> Value {
    home.run("run s.yaml --json r.json").expect(code, &[]);
    serde_json::from_str::<Value>(&home.read("r.json")).unwrap()["runs"][0].take()
}

fn case<'a>(report: &'a Value, name: &str) -> &'a Value {
    report["cases"].as_array().unwrap().iter().find(|case| case["name"] == name).unwrap()
}

#[test]
fn errors_of_one_datacenter_fail_its_region() {
    let rest = "links: [{between: [dc1, dc2], latency: 20ms}]
checks: [{availability: {at_least: 80%}}, {availability: {at_least: 80%, region: east}}]";
    let report = report(&home_with("errors", REGIONS, PARTITION, rest), 1);
    assert_eq!(case(&report, "availability")["object"], "west");
    for name in ["availability in east", "links: applied", "links: removed"] {
        assert_eq!(case(&report, name)["status"], "pass");
    }
    let accepted = |side: usize| report["sides"][side]["accepted"].as_u64().unwrap();
    assert!(accepted(0) > 2 * accepted(1), "{}", report["sides"]);
}

#[test]
fn without_regions_a_pass_names_the_avoided_node() {
    let home = home_with("errors", "", PARTITION, "checks: [{availability: {at_least: 80%}}]");
    assert!(report(&home, 0)["not_tested"].to_string().contains("site2 answered with errors"));
}

#[test]
fn users_leave_a_lost_entry_and_return() {
    let checks = "checks: [{availability: {at_least: 90%}}, set, convergence]";
    let home = home_with("works", REGIONS, "datacenter-loss: {zone: dc1}", checks);
    report(&home, 0);
    assert!(
        home.read("site1.db").lines().rev().take(20).filter(|row| row.ends_with("site1")).count()
            > 5
    );
}

#[test]
fn users_leave_an_entry_whose_writes_hang() {
    report(&home_with("hangs", REGIONS, PARTITION, "checks: [{availability: {at_least: 80%}}]"), 0);
}

#[test]
fn writes_that_one_entry_lacks_are_lost() {
    let home = home_with("forgets", "", PARTITION, NO_LOSS);
    let report = report(&home, 1);
    let lost = home.read("site2.db").lines().count() - home.read("site1.db").lines().count();
    let summary = case(&report, "lost-writes")["summary"].as_str().unwrap();
    assert!(summary.ends_with(&format!("dc1 lacks {lost}, dc2 has all")), "{summary}");
}

fn run_with_exec_client(home: &Home, code: i32, text: &str) {
    for (from, to) in [
        ("tests/fixtures/regional_client.py", "c.py"),
        ("scenarios/exec/firedrill_exec/__init__.py", "firedrill_exec.py"),
    ] {
        std::fs::copy(repository().join(from), home.path(to)).unwrap();
    }
    let mut command = home.command("run s.yaml --set");
    command.arg("workload.client={exec: {command: [python3, c.py]}}");
    home.run_command(command).expect(code, &[text]);
}

#[test]
fn exec_client_reads_at_each_entry() {
    for regions in [REGIONS, ""] {
        run_with_exec_client(&home_with("forgets", regions, PARTITION, NO_LOSS), 1, "dc2 has all");
    }
}

#[test]
fn entry_that_stays_fenced_has_lost_no_write() {
    let note = "dc2 did not serve the final reads";
    let checks = "checks: [lost-writes: {wait: 1s}, recovery: null, back-to-normal: null]";
    home_with("fences", REGIONS, PARTITION, checks).run("run s.yaml").expect(0, &[note]);
    run_with_exec_client(&home_with("fences", REGIONS, PARTITION, checks), 0, note);
}

#[test]
fn plan_refuses_what_cannot_work() {
    let home = home_with("works", REGIONS, PARTITION, "checks: [{recovery: {within: 1s}}]");
    for (setting, error) in [
        ("workload.clients_in=dc1", "remove `clients_in`"),
        ("faults.0.inject.datacenter-partition.clients=inside", "remove `clients`"),
        ("workload.regions.east=[dc3]", "unknown zone `dc3`"),
        ("workload.regions.east=[]", "needs an entry"),
        ("workload.regions.east=['ftp://a']", "expected a URL"),
        ("workload.client.http.url=http://a", "remove `url`"),
        ("workload.dns_cache=1s", "with a host name"),
        ("checks.0.recovery.region=north", "has east, west"),
        ("links=[{between: [dc1], latency: 1ms}]", "two different zones"),
        ("links=[{between: [dc1, dc4], latency: 1ms}]", "unknown zone `dc4`"),
    ] {
        let mut command = home.command("plan s.yaml --set");
        command.arg(setting);
        home.run_command(command).expect(2, &[error]);
    }
}
