//! Drills whose scenario has a `known_failure`.

use firedrill_testkit::{Home, SHORT};
use serde_json::Value;

/// Its only node is down for a third of the time, so `availability` fails on any machine.
const FAILING: &str = "
name: known
target: {local: {zones: {dc1: 1}}}
workload: {client: store, model: set, workers: 10, rate: 50/s, timeout: 500ms}
steady_state: {window: 900ms, success: 20%, rate: 10%}
faults: [{at: 1s, for: 2s, inject: {pause: {nodes: all}}}]
duration: 6s
checks: [availability: {at_least: 99%}]
";
const MARK: &str = "known_failure: {check: availability, reason: SHOP-142, until: 2999-01-01}\n";

fn json(home: &Home, file: &str) -> Value {
    serde_json::from_str(&home.read(file)).unwrap()
}

#[test]
fn known_failure_passes_the_pipeline_but_is_no_pass() {
    let home = Home::new();
    home.write("s.yaml", &format!("{FAILING}{MARK}"));
    home.run("run s.yaml --json r.json --junit r.xml --metrics r.prom")
        .expect(0, &["KNOWN FAILURE known: 1 of", "SHOP-142 (until 2999-01-01)"]);
    let run = home.run_folder().display().to_string();
    for file in ["r.json", &format!("{run}/report.json")] {
        let document = json(&home, file);
        assert!(document["verdict"] == "pass" && document["exit_code"] == 0, "{document}");
        assert_eq!(document["runs"][0]["verdict"], "fail");
        assert_eq!(document["runs"][0]["known_failure"]["state"], "applies");
    }
    assert!(home.read("r.xml").contains("<skipped") && !home.read("r.xml").contains("<failure"));
    assert!(home.read("r.prom").contains("verdict=\"known-failure\"} 1"));
    home.run("history").expect(0, &["no pass among them", "known-failure", "SHOP-142"]);
    assert!(!home.run("history --coverage").expect(0, &["failed"]).out.contains("passed"));
    home.run("baseline reports -o baseline.json").expect(0, &["1 run failed a check"]);
    home.run(&format!("check {run}")).expect(0, &["KNOWN FAILURE"]);
    std::fs::remove_file(format!("{run}/report.json")).unwrap();
    home.run(&format!("report {run}")).expect(0, &[]);
    assert!(home.read(&format!("{run}/report.html")).contains("<title>KNOWN FAILURE"));

    home.run("run s.yaml --last-failed").expect(0, &["nothing to run"]);
    let unmarked = "--set known_failure=null --set requires=[no-such]";
    home.run(&format!("run s.yaml --last-failed {unmarked}")).expect(3, &["SKIPPED"]);

    // The same record, with marks that must not apply.
    let check = |scenario: String| {
        home.write("other.yaml", &scenario);
        home.run(&format!("check {run} --scenario other.yaml"))
    };
    let with_checks = |checks: &str| FAILING.replace("availability: {at_least: 99%}", checks);
    check(FAILING.into()).expect(1, &["FAIL known"]);
    check(format!("{FAILING}{}", MARK.replace("2999", "2020"))).expect(1, &["expired after 2020"]);
    let two_kinds = with_checks("availability: {at_least: 99%}, recovery: {within: 10ms}");
    check(format!("{two_kinds}{MARK}")).expect(1, &["does not apply"]);
    let both = MARK.replace("availability", "[recovery, availability]");
    check(format!("{two_kinds}{both}")).expect(0, &["KNOWN FAILURE"]);
    let twice = with_checks("availability: {at_least: 99%}, availability: {at_least: 98%}");
    check(format!("{twice}{MARK}")).expect(0, &["KNOWN FAILURE"]);
    check(format!("{twice}{}", MARK.replace("availability", "availability 2"))).expect(1, &[]);
    check(format!("{}{MARK}", with_checks("lost-writes"))).expect(2, &["no check `availability`"]);
    let repaired = MARK.replace("availability", "lost-writes");
    check(format!("{}{repaired}", with_checks("lost-writes"))).expect(0, &["keep its"]);
}

#[test]
fn mark_can_go_after_three_passes_in_a_row() {
    let home = Home::new();
    home.write("s.yaml", &format!("{SHORT}known_failure: {{check: linearizable, reason: SHOP-7}}"));
    home.run("run s.yaml --repeat 3 --json r.json").expect(0, &["keep its", "can go: SHOP-7"]);
    let runs = json(&home, "r.json")["runs"].as_array().unwrap().clone();
    let passes: Vec<_> = runs.iter().map(|run| &run["known_failure"]["passes_in_a_row"]).collect();
    assert_eq!(passes, [1, 2, 3]);
}

#[test]
fn mark_covers_a_program_and_its_own_cases() {
    let home = Home::new();
    home.write("cases", "<testsuite><testcase name='login'><failure/></testcase></testsuite>");
    let tests = "tests: [{name: e2e, run: [sh, -c, 'sleep 5; cp cases e2e.xml; exit 1'], \
                 junit: e2e.xml}]";
    let scenario = FAILING.replace("checks: [availability: {at_least: 99%}]", tests);
    let scenario = scenario.replace("duration: 6s", "recover: 2s");
    home.write("s.yaml", &format!("{scenario}{}", MARK.replace("availability", "test e2e")));
    home.run("run s.yaml").expect(0, &["KNOWN FAILURE", "test e2e > login"]);
}

#[cfg(feature = "http")]
#[test]
fn receivers_get_no_failure() {
    use firedrill_testkit::mock::{MockServer, Response};

    let home = Home::new();
    let receiver = MockServer::always(Response::status(200));
    let url = receiver.url();
    let notify = serde_json::json!([
        {"webhook": {"url": format!("{url}/failed"), "on": ["failed"]}},
        {"slack": {"url": format!("{url}/failed"), "on": ["failed"]}},
        {"jira": {"url": format!("{url}/failed"), "project": "OPS", "token": "t0ken-of-jira"}},
        {"webhook": {"url": format!("{url}/finished"), "on": ["finished"]}},
    ]);
    home.write("s.yaml", &format!("{FAILING}{MARK}notify: {notify}\n"));
    let mut command = home.command("run s.yaml");
    for name in ["http_proxy", "HTTP_PROXY", "all_proxy", "ALL_PROXY"] {
        command.env_remove(name);
    }
    home.run_command(command).expect(0, &["KNOWN FAILURE"]);
    assert!(receiver.requests_to("/failed").is_empty());
    let notice = receiver.requests_to("/finished")[0].json();
    assert!(notice["verdict"] == "fail" && notice["known_failure"] == "SHOP-142", "{notice}");
}
