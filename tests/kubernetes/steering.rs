//! People steer drills of pods, and halt those of CronJobs.

use firedrill_testkit::api::{assert_steering, steered_faults};
use firedrill_testkit::lab::{Members, cluster, ensure};
use firedrill_testkit::{RunOutput, eventually};
use rustix::process::Signal;

fn as_admin(members: &Members, arguments: &[&str]) -> RunOutput {
    let mut command = members.as_admin("");
    command.args(arguments);
    members.home.run_command(command)
}

fn wait_for_cut(members: &Members, is_cut: bool) {
    eventually(&format!("the pod is cut off: {is_cut}"), || {
        let network = members.network("etcd-1");
        ensure(network.contains("drop") == is_cut, || network)
    });
}

#[test]
fn pods_are_steered_and_restored_after_a_kill() {
    let Some(cluster) = cluster() else { return };
    let members = cluster.members();
    members.scenario(&steered_faults("etcd-1", "etcd-0"));
    let mut drill = members.home.start_command(members.command("run s.yaml --ui"));
    assert_steering(&mut drill, || members.network("etcd-1").contains("drop"));
    let inject = [
        "inject",
        "kill: {nodes: etcd-2}",
        "--for=1s",
        "--yes",
        "--statefulset=etcd",
        "-n",
        &members.namespace,
    ];
    as_admin(&members, &inject).expect(3, &["not run: another drill holds"]);
    drill.signal(Signal::KILL);
    wait_for_cut(&members, false);
    members.home.assert_nothing_left();
    members.assert_no_agents();
    as_admin(&members, &inject).expect(0, &["fault 1: injected", "fault 1: healed"]);
}

mod long {
    use super::*;

    #[test]
    fn halt_stops_the_drill_of_a_cronjob() {
        let Some(cluster) = cluster() else { return };
        let members = cluster.members();
        members.scenario("  - {at: 1s, for: 10m, inject: {partition: {isolate: etcd-1}}}\n");
        let schedule = [
            "schedule",
            "s.yaml",
            "--cron",
            "0 3 29 2 *",
            "--timezone=Europe/Berlin",
            "--as=kubernetes",
        ];
        let printed = as_admin(&members, &schedule).expect(0, &["timeZone: Europe/Berlin"]).out;
        let apply = |text: &str, option: &str| {
            members.kubectl(&format!(
                "apply {option} -f {}",
                members.home.write("job.yaml", text).display()
            ))
        };
        apply(&printed, "--dry-run=server");
        apply(&printed, "");
        let switch = |command: &str| as_admin(&members, &[command, "-n", &members.namespace]);
        let start =
            |job: &str| members.kubectl(&format!("create job {job} --from cronjob/firedrill-pods"));
        let wait_for_log = |job: &str, text: &str| {
            eventually(text, || {
                let log = cluster.try_kubectl(&format!("logs -n {} job/{job}", members.namespace));
                let log = String::from_utf8_lossy(&log.stdout).into_owned();
                ensure(log.contains(text), || log)
            });
        };
        // Kubernetes gives this name to the Job of 2026-01-01, so its pod is late.
        start("firedrill-pods-29453760");
        wait_for_log("firedrill-pods-29453760", "not run: the pod started");
        start("first");
        wait_for_log("first", "fault 1: injected");
        switch("status").expect(0, &["running: pods"]);
        switch("halt").expect(0, &["stopping pods"]);
        wait_for_log("first", "ABORTING: halted by");
        wait_for_cut(&members, false);
        start("second");
        wait_for_log("second", "not run: halted by");
        switch("resume").expect(0, &[]);
        // A drill that could not be halted does not start.
        let old: Vec<&str> = printed
            .lines()
            .filter(|line| !line.contains("firedrill-halt") && !line.contains("[leases]"))
            .collect();
        apply(&old.join("\n"), "");
        start("third");
        wait_for_log("third", "firedrill-halt");
        members.assert_no_agents();
    }
}
