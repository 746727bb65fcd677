//! Restores next to a system that keeps running.

use firedrill_testkit::{Home, eventually, exists};
use rustix::process::Signal;

use super::{Redis, assert_case, command, home, run};

const LOCAL: &str = "{run: [./restore.sh, '{backups}', '{data}'], cleanup: [touch, cleaned], into: {local: {nodes: {copy: dc1}, ports: [client], \
         command: [redis-server, --bind, '{listen.client.host}', --port, '{listen.client.port}', --dir, '{data}']}}}";

/// Runs the shipped scenario of Redis with a copy in place of its disaster.
fn settings(copy: &str) -> [String; 2] {
    [
        format!("faults=[{{at: 25s, inject: {{restore-copy: {copy}}}}}]"),
        "checks.0.data-loss.at_most=20s".into(),
    ]
}

/// A copy whose restore makes it a replica of the source, and ends with this command.
fn following(other: &Redis, end: &str) -> String {
    format!(
        "{{into: {{address: 'localhost:{0}'}}, cleanup: [touch, cleaned], run: [sh, -c, 'redis-cli -p {0} replicaof \
         {{nodes.db.client.host}} {{nodes.db.client.port}}; until redis-cli -p {0} role | grep connected; do sleep 1; done; {end}']}}",
        other.port
    )
}

fn early(home: &Home, copy: &str) -> firedrill_testkit::RunningProcess {
    home.start_command(command(home, "redis-restore", &[&settings(copy)[0], "faults.0.at=6s"]))
}

#[test]
fn copy_in_local_processes_is_read() {
    let Some(home) = home("redis-server") else { return };
    let [fault, limit] = settings(LOCAL);
    run(&home, "redis-restore", &[&fault, &limit]).expect(0, &["ok    data-loss", "ok    set"]);
    assert_case(&home, "recovery", "ok", "the copy answered after");
    let report: serde_json::Value = serde_json::from_str(&home.read("j.json")).unwrap();
    let compared = report["runs"][0]["key_figures"]["values"]["recovery_ms"]["value"].as_f64();
    assert!(
        compared
            >= super::case(&home, "fault 1 restore-copy: restored")["figures"]["restore_ms"]
                .as_f64()
    );
    exists(&home.path("cleaned")).unwrap();
}

#[test]
fn copy_that_follows_the_source_is_not_cleaned_up() {
    let Some(home) = home("redis-server") else { return };
    let other = Redis::start(&home);
    early(&home, &following(&other, "true"))
        .end()
        .expect(3, &["`cleanup` did not run", "follows it"]);
    assert!(!home.path("cleaned").exists());
    home.assert_nothing_left();
}

#[test]
fn killed_runner_leaves_no_copy() {
    let Some(home) = home("redis-server") else { return };
    let other = Redis::start(&home);
    let copy = format!(
        "{{into: {{address: 'localhost:{}'}}, cleanup: [touch, cleaned], run: [sleep, '999']}}",
        other.port
    );
    let mut drill = early(&home, &copy);
    drill.wait_for("restore: sleep");
    // A misplaced or broken configuration stops new drills, but not the cleanup.
    home.write("firedrill.yml", "windows: [{days: mon}]");
    home.write("firedrill.yaml", "windows: [");
    drill.signal(Signal::KILL);
    eventually("the watchdog runs the cleanup", || exists(&home.path("cleaned")));
    home.assert_nothing_left();
}

mod long {
    use super::*;

    #[test]
    fn failed_restore_does_not_clean_up_what_follows_the_source() {
        let Some(home) = home("redis-server") else { return };
        let other = Redis::start(&home);
        early(&home, &following(&other, "false")).end().expect(1, &["`cleanup` did not run"]);
        assert!(!home.path("cleaned").exists());
    }

    #[test]
    fn copy_is_read_again_when_its_last_erasures_are_due() {
        let Some(home) = home("redis-server") else { return };
        let erasure = "checks.1={erasure: {within: 6s}}";
        let times = ["faults.0.at=7s", "backup.every=1h", "backup.at=3s", "recover=1s"];
        run(&home, "redis-restore", &[&[&settings(LOCAL)[0], erasure], &times[..]].concat())
            .expect(1, &[]);
        assert_case(&home, "erasure", "erased-data-found", "in the copy");
    }
}
