//! A cancelled job loses its runner, and often its watchdog and its folder, too.

use std::fs;
use std::process::Command;

use firedrill_testkit::{Home, RunningProcess, SHORT, eventually, exists, with_faults};
use rustix::process::{Signal, kill_process};

/// Starts a drill whose fault has these `prove` and `heal` commands, as lines for `sh`.
fn start(home: &Home, length: &str, prove: &str, heal: &str) -> RunningProcess {
    let fault = format!(
        "  - {{at: 1s, for: {length}, inject: {{command: {{inject: [touch, fault], prove: [sh, -c, '{prove}'], heal: [sh, -c, '{heal}']}}}}}}\n"
    );
    home.write("s.yaml", &with_faults(&fault).replace("duration: 3s\n", ""));
    home.write("next.yaml", SHORT);
    let mut command = home.command("run s.yaml");
    command.env("RUNNER_TRACKING_ID", "job-1");
    home.start_command(command)
}

fn start_and_inject(home: &Home) -> RunningProcess {
    let mut drill = start(home, "10m", "test -e fault", "rm -f fault");
    drill.wait_for("fault 1: injected");
    drill
}

#[test]
fn command_of_a_dead_drill_is_named_and_blocks_the_next_drill() {
    let home = Home::new();
    let run = home.cancel_job(start_and_inject(&home));
    let command = "this command reverts: sh -c 'rm -f fault'";
    let status = home
        .run("status --machine")
        .expect(0, &["no drill is running", "dead: short", command, "left: the folder"]);
    assert!(!status.out.contains("running: "), "{}", status.out);
    let forget = format!("firedrill heal --forget {run}");
    let refused =
        home.run("run next.yaml").expect(3, &["not run: the dead drill", command, &forget]);
    assert!(!refused.err.contains("injecting"), "{}", refused.err);
    home.run("heal --machine").expect(4, &[command, &forget]);
    home.assert_nothing_left();
    home.run(&format!("heal --machine --forget {run}")).expect(0, &["forgot", "rm -f fault"]);
    assert!(home.path("fault").exists());
    home.run("status --machine --json").expect(0, &["\"dead\": []"]);
    home.run("heal --machine").expect(0, &["nothing to heal"]);
    home.run("run next.yaml").expect(0, &[]);
}

#[test]
fn status_shows_a_fault_whose_heal_has_failed() {
    let home = Home::new();
    let fault = "  - {at: 0s, for: 100ms, inject: {command: {inject: ['true'], prove: ['true'], heal: ['true']}}}\n";
    // The teardown keeps the drill running.
    let teardown = "teardown: [{run: [sh, -c, 'until test -e seen; do sleep 0.1; done']}]\n";
    home.write("s.yaml", &(with_faults(fault) + teardown));
    let drill = home.start("run s.yaml");
    eventually("status shows the fault", || {
        let status = home.run("status --machine").out;
        status.contains("(its heal is not proven)").then_some(()).ok_or(status)
    });
    home.write("seen", "");
    drill.end();
}

#[test]
fn next_drill_heals_with_the_journal_of_its_own_user() {
    let home = Home::new();
    home.kill_all(start_and_inject(&home));
    home.run("run next.yaml --out other")
        .expect(0, &["healing the dead drill short-", "ran sh -c"]);
    assert!(!home.path("fault").exists());
    home.assert_nothing_left();
    home.run("heal --machine").expect(0, &["nothing to heal"]);
}

#[test]
fn entry_of_another_user_deletes_nothing() {
    if !rustix::process::geteuid().is_root() {
        println!("skipped: not root");
        return;
    }
    let home = Home::new();
    let run = home.cancel_job(start_and_inject(&home));
    for entry in fs::read_dir(home.path("state")).unwrap() {
        std::os::unix::fs::chown(entry.unwrap().path(), Some(12345), None).unwrap();
    }
    // The first attempt must not make the entry this user's own.
    for _ in 0..2 {
        home.run("heal --machine").expect(4, &["it belongs to another user"]);
    }
    assert!(home.path(&format!("tmp/firedrill-{run}")).exists());
}

#[test]
fn watchdog_is_no_part_of_the_job_and_needs_no_folder() {
    let home = Home::new();
    home.write("s.yaml", &SHORT.replace("duration: 3s", "duration: 10m"));
    let mut command = home.command("run s.yaml");
    command.env("RUNNER_TRACKING_ID", "job-1");
    let mut drill = home.start_command(command);
    drill.wait_for("load begins");
    fs::remove_dir_all(home.path("reports")).unwrap();
    for (pid, _) in home.processes() {
        let environment =
            fs::read(format!("/proc/{}/environ", pid.as_raw_nonzero())).unwrap_or_default();
        if String::from_utf8_lossy(&environment).contains("RUNNER_TRACKING_ID=job-1") {
            let _ = kill_process(pid, Signal::KILL);
        }
    }
    drill.end();
    home.assert_nothing_left();
    home.run("status --machine --json").expect(0, &["\"dead\": []", "\"drills\": []"]);
}

#[test]
fn children_of_unfinished_prove_and_heal_commands_end_with_the_runner() {
    let hangs = "test -e started || { setsid sleep 600 & touch started; wait; }";
    for (prove, heal) in [(hangs, "true"), ("test -e fault", hangs)] {
        let home = Home::new();
        let mut drill = start(&home, "100ms", prove, heal);
        eventually("the child runs", || exists(&home.path("started")));
        drill.signal(Signal::KILL);
        drill.end();
        home.assert_nothing_left();
    }
}

#[test]
fn service_that_a_finished_heal_command_has_started_keeps_running() {
    let home = Home::new();
    let mut drill = start(&home, "100ms", "test -e fault", "rm fault; sleep 600 >/dev/null 2>&1 &");
    drill.wait_for("fault 1: healed").signal(Signal::KILL);
    drill.end();
    eventually("only the service is left", || match &home.processes()[..] {
        [(_, command)] if command.starts_with("sleep 600") => Ok(()),
        other => Err(format!("{other:?}")),
    });
}

#[test]
fn heal_ends_the_children_of_a_command_whose_reaper_was_killed() {
    let home = Home::new();
    let mut drill = start(&home, "10m", "sleep 600 & touch started; wait", "true");
    eventually("the child runs", || exists(&home.path("started")));
    drill.signal(Signal::STOP);
    for name in [" watchdog ", " reaper "] {
        kill_process(home.process(name), Signal::KILL).unwrap();
    }
    drill.signal(Signal::KILL);
    drill.end();
    home.process("sleep 600");
    home.run("heal --machine").expect(0, &["killed"]);
    home.assert_nothing_left();
}

#[test]
fn damaged_entry_blocks_drills_until_it_is_forgotten() {
    let home = Home::new();
    home.write("s.yaml", SHORT);
    home.write("state/drill-0a.json", r#"{"id": "0a", "scen"#);
    home.run("status --machine").expect(0, &["dead: unknown-0a", "its entry is damaged"]);
    home.run("run s.yaml").expect(3, &["not run", "heal --forget unknown-0a"]);
    home.run("heal --machine").expect(4, &["its entry is damaged"]);
    home.run("heal --machine --forget unknown-0a").expect(0, &[]);
    home.run("heal --machine").expect(0, &["nothing to heal"]);
}

/// There, the process group of the job has no number.
#[test]
fn drill_runs_in_a_pid_namespace() {
    let options = ["--pid", "--fork", "--mount-proc"];
    if !Command::new("unshare")
        .args(options)
        .arg("true")
        .output()
        .is_ok_and(|out| out.status.success())
    {
        println!("skipped: no PID namespace can be created here");
        return;
    }
    let home = Home::new();
    home.write("s.yaml", SHORT);
    let mut command = Command::new("unshare");
    command
        .args(options)
        .args(["sh", "-c", "\"$0\" run s.yaml; true"])
        .arg(firedrill_testkit::binary());
    command
        .current_dir(home.path(""))
        .env("FIREDRILL_STATE_DIR", home.path("state"))
        .env("TMPDIR", home.path("tmp"));
    home.run_command(command).expect(0, &["nodes are ready"]);
}
