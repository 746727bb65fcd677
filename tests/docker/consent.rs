//! Tests that a drill of running containers starts only after the user has agreed, in a real terminal.

use firedrill_testkit::SHORT;
use firedrill_testkit::containers::single_node::SingleNode;
use firedrill_testkit::containers::{Nodes, docker, engine};
use firedrill_testkit::terminal::{answer, in_terminal};

const KILL: &str = "  - {at: 1s, for: 1s, inject: {kill: {nodes: one}}}\n";

#[test]
fn declined_drill_changes_nothing_and_is_reported() {
    if !engine() {
        return;
    }
    let nodes = Nodes::planned("");
    nodes.scenario(KILL);
    nodes.home.write("t.yaml", &nodes.home.read("s.yaml").replace("name: short", "name: other"));
    let arguments = "run s.yaml t.yaml --repeat 2 --json run.json --junit run.xml";
    let mut drill = in_terminal(&nodes.home, arguments);
    drill.wait_for("Run these drills? [y/N]");
    let expected = [
        "short (s.yaml), 2 runs",
        "other (t.yaml), 2 runs",
        "Docker engine",
        "compose.yaml",
        "n1, n2, n3",
        "2 faults: 2 kill",
    ];
    answer(&mut drill, "n\n");
    let output = drill.end().expect(2, &expected).expect(2, &["nothing was changed"]);
    assert_eq!(output.err.matches("[y/N]").count(), 1, "{}", output.err);
    let report: serde_json::Value = serde_json::from_str(&nodes.home.read("run.json")).unwrap();
    let runs = report["runs"].as_array().unwrap();
    assert_eq!((runs.len(), &report["exit_code"]), (4, &2.into()), "{report:#}");
    assert!(nodes.home.read("run.xml").contains("the drill was not confirmed"));
    assert!(!nodes.home.path("reports").exists());
    nodes.home.assert_nothing_left();
}

#[test]
fn running_system_is_drilled_only_after_a_yes() {
    if !engine() {
        return;
    }
    let single_node = SingleNode::start();
    let scenario = SHORT
        .replace(
            "local: {zones: {dc1: 1, dc2: 1, dc3: 1}}",
            &format!("docker: {{containers: [{}], ports: {{client: 7000}}}}", single_node.name),
        )
        .replace("linearizable, {lost-writes: {max: 0}}", "{availability: {at_least: 0%}}");
    single_node.home.write("s.yaml", &scenario);
    let started =
        || docker(&format!("inspect --format {{{{.State.StartedAt}}}} {}", single_node.name));
    let before = started();
    let mut drill = in_terminal(&single_node.home, "run s.yaml");
    drill.wait_for("Run this drill? [y/N]");
    assert!(!single_node.home.path("reports").exists(), "the question comes first");
    answer(&mut drill, "y\n");
    drill.wait_for("fault 1: injected");
    drill.end().expect(0, &["PASS  short"]);
    assert_ne!(started(), before);

    let before = started();
    let home = &single_node.home;
    let mut piped = in_terminal(home, "run s.yaml 2>&1 </dev/null | cat");
    piped.wait_for("Run this drill? [y/N]");
    answer(&mut piped, "n\n");
    piped.end().expect(0, &["nothing was changed"]);
    let inject = format!(
        "inject --containers {} {{\"kill\":{{\"nodes\":\"all\"}}}} --for 1s",
        single_node.name
    );
    for arguments in ["run s.yaml", "try s.yaml", &inject] {
        home.run_command(home.unconfirmed(arguments)).expect(2, &["no terminal", "add --yes"]);
    }
    assert_eq!(started(), before);

    // In a CI job, and with `--yes`, firedrill does not ask.
    let prompt = "[y/N]";
    let mut job = home.unconfirmed("run s.yaml");
    job.env("CI", "true");
    let mut job = home.start_command(job);
    job.wait_for("load begins");
    let output = job.interrupt().expect(3, &["Docker engine", &single_node.name]);
    assert!(!output.err.contains(prompt), "{}", output.err);
    let mut agreed = in_terminal(&single_node.home, "run s.yaml --yes");
    agreed.wait_for("load begins");
    answer(&mut agreed, "\u{3}");
    assert!(!agreed.end().err.contains(prompt));
}
