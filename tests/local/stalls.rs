//! Tests that a runner which stood still does not pass what it has not seen. Pauses the real binary.

use std::time::Duration;

use firedrill_testkit::{Home, SHORT};
use rustix::process::Signal;

/// Runs a drill whose probe is bad only while the runner is paused.
fn paused_drill(options: &str) -> (Home, firedrill_testkit::RunOutput) {
    let home = Home::new();
    let probe = "probes: [{name: good, every: 100ms, command: {run: [test, '!', -e, bad]}}]\n";
    let scenario = SHORT.replace("checks: [", "checks: [{probe: {name: good}}, ");
    let scenario = scenario.replace("for: 1s", "for: 6s").replace("duration: 3s", "duration: 9s");
    home.write("s.yaml", &(scenario + probe));
    let mut drill = home.start(&format!("run s.yaml {options}"));
    drill.wait_for("fault 1: injected").signal(Signal::STOP);
    // A sample that is in flight ends.
    std::thread::sleep(Duration::from_millis(700));
    let bad = home.write("bad", "");
    std::thread::sleep(Duration::from_millis(500));
    std::fs::remove_file(bad).unwrap();
    drill.signal(Signal::CONT);
    let output = drill.end();
    (home, output)
}

#[test]
fn long_stall_prevents_a_pass_of_data_and_probes_and_may_be_repeated() {
    let (home, output) = paused_drill("--retries 1 --json j.json");
    let first = ["??    probe", "??    linearizable", "??    lost-writes", "stood still for"];
    output.expect(0, &first).expect(0, &["repeating the drill: attempt 2 of 2", "PASS  short"]);
    assert!(home.read("j.json").contains("attempt 1 was inconclusive"));
    home.run(&format!("check {}", home.runs()[0].display())).expect(3, &first);
}

mod long {
    use super::*;

    #[test]
    fn timeout_of_a_sample_in_a_stall_is_no_failure() {
        let home = Home::new();
        // Each sample takes 1 s, so one is in flight at nearly any time.
        let probe = "probes: [{name: slow, every: 1s, command: {run: [sh, -c, 'while test -e held; \
                     do sleep 0.1; done; sleep 1'], timeout: 4s}}]\n";
        let scenario =
            SHORT.replace("linearizable, {lost-writes: {max: 0}}", "{probe: {name: slow}}");
        let scenario = scenario.replace("duration: 3s", "duration: 12s\nlease: 1m");
        home.write("s.yaml", &(scenario + probe));
        let mut drill = home.start("run s.yaml");
        drill.wait_for("fault 1: healed");
        let held = home.write("held", "");
        std::thread::sleep(Duration::from_millis(1_500));
        drill.signal(Signal::STOP);
        std::thread::sleep(Duration::from_secs(5));
        std::fs::remove_file(held).unwrap();
        drill.signal(Signal::CONT);
        drill.end().expect(3, &["??    probe"]);
    }

    #[test]
    fn tolerated_stall_is_named_and_recorded() {
        let (home, output) = paused_drill("--tolerate-stalls 1m");
        let expected = ["ok    probe", "ok    linearizable", "which `--tolerate-stalls` allows"];
        output.expect(0, &expected);
        home.run(&format!("check {}", home.run_folder().display())).expect(0, &expected);
    }
}
