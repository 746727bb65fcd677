//! Systems that firedrill does not run.

use std::process::Command;

use crate::recovery::home;
use firedrill_testkit::witness::figure;
use firedrill_testkit::{Home, binary};

#[test]
fn client_follows_the_name_of_a_database_and_verifies_it() {
    let Some(home) = home("psql") else { return };
    let run = |settings: &str| {
        let firedrill =
            home.command(&format!("run scenarios/external/postgres.yaml --json j.json {settings}"));
        let mut command = Command::new("scenarios/external/provider");
        command.current_dir(home.path(".")).arg(binary()).args(firedrill.get_args());
        command.envs(firedrill.get_envs().filter_map(|(name, value)| Some((name, value?))));
        home.run_command(command)
    };
    run("--set recover=3s").expect(0, &["`provider` succeeded"]);
    assert!(figure(&home, "lost-writes", "judged_writes") > 0.0);
    run("--set target.external.nodes.db=127.0.88.1:25432 --set steady_state.wait=3s")
        .expect(3, &["certificate"]);
}

#[test]
fn plan_refuses_a_fault_that_needs_access_to_a_node() {
    let home = Home::new();
    home.write(
        "s.yaml",
        "name: external
target: {external: {nodes: {db: 'db.example:5432'}}}
workload: {client: postgres, model: set, rate: 20/s}
faults: [{at: 5s, for: 1s, inject: {kill: {nodes: db}}}]
checks: [lost-writes]",
    );
    home.run("plan s.yaml").expect(2, &["s.yaml:4", "`switchover`"]);
    let step = "switchover: {steps: [{in: db, run: [promote], until: [is-primary]}]}";
    home.write(
        "s.yaml",
        &home.read("s.yaml").replace("for: 1s, ", "").replace("kill: {nodes: db}", step),
    );
    home.run("plan s.yaml").expect(2, &["no access to the external node db"]);
}
