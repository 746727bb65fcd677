//! Nothing in a mount is deleted: by a disaster, the end of a run, `heal`, the watchdog or `prune`.

use std::process::Command;

use firedrill_testkit::{Home, RunOutput, SHORT};

/// Runs a script in a private mount namespace, with the function `firedrill`. Asserts that it keeps the folder `disk`.
/// `None`: there can be no such namespace.
fn run_with_disk(home: &Home, script: &str) -> Option<RunOutput> {
    let options = if rustix::process::geteuid().is_root() { "-m" } else { "-rm" };
    if !Command::new("unshare")
        .args([options, "true"])
        .status()
        .is_ok_and(|status| status.success())
    {
        println!("skipped: no mount namespace can be created here");
        return None;
    }
    home.write("disk/older", "mine");
    let mut command = Command::new("unshare");
    command.args([options, "sh", "-c", &format!("firedrill() {{ \"$0\" \"$@\"; }}; {script}")]);
    command.arg(firedrill_testkit::binary()).current_dir(home.path(""));
    command.env("FIREDRILL_STATE_DIR", home.path("state")).env("TMPDIR", home.path("tmp"));
    let output = home.run_command(command);
    assert_eq!(home.read("disk/older"), "mine", "{output:?}");
    assert!(!format!("{output:?}").contains("rm -r"), "{output:?}");
    Some(output)
}

/// Writes a scenario whose only node first mounts `source` at `place`.
fn scenario(home: &Home, source: &str, place: &str, rest: &str) {
    let create = if source == "disk" { "mkdir -p" } else { "touch" };
    let node = format!(
        "{create} {place}; test -e mounted || mount --bind {source} {place}; touch mounted; exec \"$0\" store --name n1 --listen-client {{listen.client}} --listen-peer {{listen.peer}} --member {{peers}} --data store"
    );
    let binary = firedrill_testkit::binary();
    home.write(
        "s.yaml",
        &format!(
            "name: mounts\ntarget: {{local: {{nodes: {{n1: a}}, command: [sh, -c, '{node}', '{}']}}}}\n\
             workload: {{client: store, model: set, rate: 20/s}}\nsteady_state: {{window: 500ms, success: 1%, rate: 1%}}\n{rest}",
            binary.display()
        ),
    );
}

#[test]
fn disaster_and_end_of_the_run_spare_mounted_folders_and_files() {
    let disaster = "faults: [{at: 1s, inject: {disaster: {nodes: all, restore: ['true']}}}]\nchecks: [{data-loss: {at_most: 1m}}]\nrecover: 1s\n";
    for (source, place) in
        [("disk", "{data}/wal"), ("disk", "{data}"), ("disk/older", "{data}/file")]
    {
        let home = Home::new();
        scenario(&home, source, place, disaster);
        let script = "firedrill run s.yaml; echo run=$?; firedrill heal --machine; echo heal=$?";
        let Some(output) = run_with_disk(&home, script) else { return };
        let expected =
            ["is a mount, and firedrill destroys only", "run=4", "because it is a mount", "heal=4"];
        output.expect(0, &expected);
        // The mount has ended with its namespace.
        home.run("heal --machine").expect(0, &["healed"]);
        home.assert_nothing_left();
    }
}

#[test]
fn watchdog_spares_a_mount_and_deletes_the_rest() {
    let home = Home::new();
    scenario(&home, "disk", "{data}/wal", "duration: 10m\nchecks: [lost-writes]\n");
    let script = "\"$0\" run s.yaml 2>log & until grep -q 'load begins' log; do sleep 0.1; done; touch $(echo tmp/*/n1)/own; kill -9 $!; \
                  until test -e reports/*/report.json; do sleep 0.1; done; cat reports/*/watchdog.log; echo left: $(ls tmp/*/n1).";
    let Some(output) = run_with_disk(&home, script) else { return };
    output.expect(0, &["n1/wal, because it is a mount", "left: wal."]);
}

#[test]
fn prune_spares_a_mount_in_a_run() {
    let home = Home::new();
    home.write("s.yaml", &format!("{SHORT}setup: [{{run: ['false']}}]\n"));
    for _ in 0..2 {
        home.run("run s.yaml").expect(3, &[]);
    }
    let script = "for run in reports/*/; do mkdir $run/share; mount --bind disk $run/share; done; firedrill prune --keep 1";
    let Some(output) = run_with_disk(&home, script) else { return };
    home.run("prune --keep 1").expect(0, &["deleted 1 of 2"]);
    assert!(
        output.code != Some(0) && output.err.contains("share, because it is a mount"),
        "{output:?}"
    );
}
