//! `firedrill explore` on running containers.

use firedrill_testkit::containers::{IMAGE, Nodes, docker, engine};

#[test]
fn running_system_needs_consent_and_fails_only_once() {
    if !engine() {
        return;
    }
    let nodes = Nodes::running("");
    nodes.scenario("  []\n");
    let before = ["n1", "n2", "n3"].map(|node| nodes.snapshot(node));
    let search =
        "explore s.yaml --set explore.faults=[partition] --set explore.for=4s --set recover=3s";
    let preview = nodes.home.run(search).expect(2, &["leader, follower", "add --yes"]);
    assert!(!preview.err.contains("all nodes") && nodes.home.runs().is_empty());
    nodes.home.run(&format!("{search} --yes --jobs 2")).expect(2, &["a new system for each trial"]);
    let mut command = nodes.home.command(&format!("{search} --yes --trials 3"));
    command.arg("--set=checks=[{latency: {max: 50ms}}]");
    nodes
        .home
        .run_command(command)
        .expect(1, &["isolate the leader", "not repeated", "1 finding in 1 trial"]);
    nodes.assert_no_run_containers();
    assert_eq!(["n1", "n2", "n3"].map(|node| nodes.snapshot(node)), before);
}

mod long {
    use super::*;

    #[test]
    fn no_fault_joins_a_member_that_hangs() {
        if !engine() {
            return;
        }
        let nodes = Nodes::running("");
        nodes.scenario("  []\n");
        docker(&format!("kill --signal STOP {}", nodes.container("n3")));
        let search = "explore s.yaml --yes --set explore.faults=[kill] --set steady_state.wait=10s";
        nodes
            .home
            .run(search)
            .expect(3, &["member n3 is absent", "may not be healthy", "after 1 trial"]);
    }

    #[test]
    fn no_fault_joins_a_replica_that_has_exited() {
        if !engine() {
            return;
        }
        let nodes = Nodes::running("");
        nodes.scenario("  []\n");
        let labels = format!(
            "--label com.docker.compose.project={} --label com.docker.compose.service=n4",
            nodes.project.as_ref().unwrap()
        );
        docker(&format!("run --network none {labels} {IMAGE} --version"));
        nodes
            .home
            .run("explore s.yaml --yes --trials 1 --set explore.faults=[kill]")
            .expect(3, &["n4 has exited", "after 0 trials"]);
    }
}
