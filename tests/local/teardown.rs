//! Tests that the teardown runs exactly once, however the drill ends, and that no setup command outlives a killed
//! runner.

use firedrill_testkit::{Home, SHORT, eventually, exists, with_faults};
use rustix::process::Signal;

/// Appends a line each time it runs, and fails if the fault is still active.
const TEARDOWN: &str = "teardown: [{run: [sh, -c, 'test ! -e own-fault && echo torn >> torn-down && rm -f set-up']}]\n";

const CUSTOM_FAULT: &str = r#"
  - at: 1s
    for: 60s
    inject:
      command:
        inject: [touch, own-fault]
        prove: [test, -e, own-fault]
        heal: [rm, -f, own-fault]
"#;

/// Asserts that the teardown ran once and nothing is left to clean up.
fn assert_torn_down_once(home: &Home) {
    home.assert_nothing_left();
    assert!(!home.path("set-up").exists());
    assert_eq!(home.read("torn-down"), "torn\n");
    home.run("heal --machine").expect(0, &["nothing to heal"]);
    assert_eq!(home.read("torn-down"), "torn\n");
}

#[test]
fn watchdog_runs_the_teardown_after_a_kill_during_setup() {
    let home = Home::new();
    let set_up = "setup: [{run: [touch, set-up]}, {run: [sleep, '600'], timeout: 1h}]\n";
    home.write("s.yaml", &format!("{SHORT}{set_up}{TEARDOWN}"));
    let mut drill = home.start("run s.yaml");
    drill.wait_for("setup: sleep 600");
    eventually("the command runs", || {
        let sleeps = home.processes().iter().any(|(_, command)| command.starts_with("sleep 600"));
        if sleeps { Ok(()) } else { Err("no sleep".into()) }
    });
    drill.signal(Signal::KILL);
    drill.end();
    assert_torn_down_once(&home);
}

#[test]
fn watchdog_kills_the_children_of_an_unfinished_setup_command() {
    let home = Home::new();
    let set_up =
        "setup: [{run: [sh, -c, 'touch set-up; sleep 600 & touch started; wait'], timeout: 1h}]\n";
    home.write("s.yaml", &format!("{SHORT}{set_up}{TEARDOWN}"));
    let mut drill = home.start("run s.yaml");
    eventually("the child runs", || exists(&home.path("started")));
    drill.signal(Signal::KILL);
    drill.end();
    assert_torn_down_once(&home);
}

#[test]
fn watchdog_heals_before_the_teardown() {
    let home = Home::new();
    let set_up = "setup: [{run: [sh, -c, 'touch set-up; sleep 600 & echo $! > daemon']}]\n";
    let teardown = TEARDOWN.replace("test !", "kill $(cat daemon) && test !");
    let scenario = with_faults(CUSTOM_FAULT).replace("duration: 3s", "duration: 2m");
    home.write("s.yaml", &format!("{scenario}{set_up}{teardown}"));
    let mut drill = home.start("run s.yaml");
    drill.wait_for("fault 1: injected");
    assert!(home.path("own-fault").exists() && !home.path("torn-down").exists());
    home.process("sleep 600");
    drill.signal(Signal::KILL);
    drill.end();
    assert_torn_down_once(&home);
}

#[test]
fn heal_runs_the_teardown_after_the_watchdog_was_killed() {
    let home = Home::new();
    let set_up = "setup: [{run: [touch, set-up]}, {run: [sleep, '600'], timeout: 1h}]\n";
    home.write("s.yaml", &format!("{SHORT}{set_up}{TEARDOWN}"));
    let mut drill = home.start("run s.yaml");
    drill.wait_for("setup: sleep 600");
    rustix::process::kill_process(home.process(" watchdog "), Signal::KILL).unwrap();
    drill.signal(Signal::KILL);
    drill.end();
    eventually("the command dies", || match &home.processes()[..] {
        [] => Ok(()),
        left => Err(format!("{left:?}")),
    });
    assert!(home.path("set-up").exists() && !home.path("torn-down").exists());
    home.run("heal --machine").expect(0, &["ran sh -c ", "healed"]);
    assert_torn_down_once(&home);
}

#[test]
fn teardown_runs_once_after_a_normal_end_or_an_interrupt() {
    let home = Home::new();
    let set_up = "setup: [{run: [touch, set-up]}]\n";
    home.write("s.yaml", &format!("{SHORT}{set_up}{TEARDOWN}"));
    let output = home.run("run s.yaml");
    // On a busy machine, the drill may be inconclusive, which does not matter here.
    assert!(matches!(output.code, Some(0 | 3)), "{output:?}");
    assert_torn_down_once(&home);

    let home = Home::new();
    let set_up = "setup: [{run: [touch, set-up]}, {run: [sleep, '600'], timeout: 1h}]\n";
    home.write("s.yaml", &format!("{SHORT}{set_up}{TEARDOWN}"));
    let mut drill = home.start("run s.yaml");
    drill.wait_for("setup: sleep 600").signal(Signal::INT);
    drill.end().expect(3, &["interrupted"]);
    assert_torn_down_once(&home);
}

#[test]
fn failed_teardown_command_is_left_to_heal_and_others_still_run() {
    let home = Home::new();
    let set_up = "setup: [{run: [no-such-setup]}]\n";
    let fails = "sh, -c, 'echo tried >> tried; test -e granted || { echo no right; exit 7; }'";
    let teardown = TEARDOWN.replace("[{run", &format!("[{{run: [{fails}]}}, {{run"));
    home.write("s.yaml", &format!("{SHORT}{set_up}{teardown}"));
    let expected =
        ["NOT RESTORED", "`no-such-setup` could not be started", "exit code 7", "no right"];
    home.run("run s.yaml").expect(4, &expected);
    assert_eq!((home.read("tried"), home.read("torn-down")), ("tried\n".into(), "torn\n".into()));
    home.assert_nothing_left();
    home.write("granted", "");
    let run = home.run_folder();
    home.run(&format!("heal {}", run.display())).expect(0, &["ran sh -c 'echo tried", "healed"]);
    assert_eq!(home.read("tried"), "tried\ntried\n");
    assert_torn_down_once(&home);
}

#[test]
fn second_ctrl_c_leaves_the_teardown_to_the_watchdog() {
    let home = Home::new();
    let set_up = "setup: [{run: [sleep, '600'], timeout: 1h}]\n";
    let hangs =
        "sh, -c, 'if [ -e once ]; then echo torn >> torn-down; else touch once; sleep 600; fi'";
    home.write("s.yaml", &format!("{SHORT}{set_up}teardown: [{{run: [{hangs}]}}]\n"));
    let mut drill = home.start("run s.yaml");
    drill.wait_for("setup: sleep 600").signal(Signal::INT);
    eventually("the teardown runs", || exists(&home.path("once")));
    drill.signal(Signal::INT);
    drill.end().expect(4, &["NOT RESTORED", "(interrupted); the watchdog tries again"]);
    eventually("the watchdog tears down", || exists(&home.path("torn-down")));
    assert_torn_down_once(&home);
}
