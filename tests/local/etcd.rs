//! Runs the shipped scenarios with a real etcd: three and five members behind link proxies. Checks the data and the
//! confirmation of the faults, but no durations, because the speed of elections depends on the load of the machine.

use std::process::Command;

use firedrill_testkit::Home;

/// Runs a shipped scenario without its time limits.
fn assert_holds(name: &str) {
    if Command::new("etcd").arg("--version").output().is_err() {
        println!("skipped: etcd is not installed");
        assert!(std::env::var_os("CI").is_none(), "CI must have etcd");
        return;
    }
    let home = Home::new();
    let scenario = format!("{}/scenarios/{name}.yaml", env!("CARGO_MANIFEST_DIR"));
    let drill = || {
        let mut drill = home.command(&format!("run {scenario}"));
        drill.args(["--set", "checks=[linearizable, {lost-writes: {max: 0}}, convergence]"]);
        drill.args(["--set", "steady_state={success: 20%, rate: 10%}"]);
        drill.args(["--set", "workload.rate=100/s"]);
        drill
    };
    let proven = ["injected in ", "healed in ", "linearizable: ", "lost-writes: 0 of ", "PASS"];
    home.run_until_conclusive(drill).expect(0, &proven);
}

#[test]
fn three_members_survive_a_killed_and_an_isolated_leader() {
    assert_holds("etcd-three");
}

mod long {
    use super::*;

    #[test]
    fn five_members_survive_the_loss_of_the_leaders_datacenter() {
        assert_holds("etcd-five");
    }
}
