//! What the faults of disks refuse, and what remains of them.

use std::os::unix::process::CommandExt;
use std::process::Command;

use rustix::process::{Signal, kill_process};

use super::*;
use firedrill_testkit::{RunningProcess, eventually};

/// Starts a drill with both layers, and returns while a sync is blocked.
fn start_stalled(home: &Home) -> RunningProcess {
    let faults = "{at: 4s, for: 5m, inject: {disk-stall: {nodes: all}}}, \
                  {at: 6m, for: 1s, inject: {power-loss: {nodes: all}}}";
    write_journal_drill(home, ("fsync", "{data}"), faults);
    let mut drill = home.start_command(command(home, "s.yaml", &[]));
    drill.wait_for("injected");
    assert_eq!(mounts(home).len(), 2);
    drill
}

fn assert_no_disk_left(home: &Home) {
    home.assert_nothing_left();
    assert_eq!(mounts(home), [""; 0]);
    eventually("the loop device is gone", || {
        let devices = std::fs::read_dir("/sys/block").unwrap().flatten();
        let read =
            |device: std::fs::DirEntry| std::fs::read(device.path().join("loop/backing_file"));
        let files = String::from_utf8(devices.flat_map(read).flatten().collect()).unwrap();
        if files.contains(home.path("tmp").to_str().unwrap()) { Err(files) } else { Ok(()) }
    });
}

#[test]
fn nothing_remains_after_sigkill_of_the_runner() {
    let Some(home) = home("python3") else { return };
    start_stalled(&home).signal(Signal::KILL);
    assert_no_disk_left(&home);
}

#[test]
fn heal_removes_the_disks_of_a_cancelled_job() {
    let Some(home) = home("python3") else { return };
    home.cancel_job(start_stalled(&home));
    assert_eq!(mounts(&home).len(), 2);
    home.run("heal").expect(0, &[]);
    assert_no_disk_left(&home);
}

#[test]
fn plan_names_the_missing_privilege() {
    let home = Home::new();
    write_journal_drill(
        &home,
        ("fsync", "{data}"),
        "{at: 4s, for: 1s, inject: {power-loss: {nodes: all}}}",
    );
    // Another user may not be allowed to enter the repository.
    std::fs::copy(firedrill_testkit::binary(), home.path("firedrill")).unwrap();
    let mut plan = Command::new(home.path("firedrill"));
    plan.args(["plan", "s.yaml"]).current_dir(home.path("")).env("HOME", home.path(""));
    if rustix::process::geteuid().is_root() {
        std::os::unix::fs::chown(home.path(""), Some(65534), None).unwrap();
        plan.uid(65534);
    }
    home.run_command(plan).expect(2, &["which needs root"]);
}

#[test]
fn plan_refuses_data_that_the_run_has_not_created() {
    let home = Home::new();
    for (target, expected) in [
        ("kubernetes: {namespace: chat, selector: app=db}", "`machine-off`"),
        ("docker: {project: chat}", "use a target with `compose`"),
        ("docker: {compose: compose.yaml, keep: true}", "remove `keep`"),
        ("local: {zones: {dc1: 1}, command: [server]}", "keep their data in `{data}`"),
    ] {
        // A stall needs no data of its own in containers and pods.
        let stall = target.starts_with("local").then_some("disk-stall");
        for fault in ["power-loss", "damage"].into_iter().chain(stall) {
            let faults = format!("[{{at: 5s, for: 1s, inject: {{{fault}: {{nodes: one}}}}}}]");
            let text =
                format!("name: s\ntarget: {{{target}}}\ninject_only: true\nfaults: {faults}\n");
            home.write("s.yaml", &text);
            home.run("plan s.yaml").expect(2, &[expected]);
        }
    }
}

mod long {
    use super::*;

    #[test]
    fn end_of_the_disk_agent_aborts_the_drill() {
        let Some(home) = home("python3") else { return };
        let drill = start_stalled(&home);
        kill_process(home.process("agent-disks"), Signal::KILL).unwrap();
        drill.end().expect(3, &["the agent of the nodes' disks has ended"]);
        assert_no_disk_left(&home);
    }
}
