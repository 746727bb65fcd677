//! People and programs steer drills of local processes.

mod page;
mod permits;
mod schedules;
mod serve;

use firedrill_testkit::api::{Api, assert_steering, steered_faults};
use firedrill_testkit::{Home, eventually, with_faults};
use rustix::process::Signal;
use serde_json::Value;

/// A home whose `s.yaml` has these faults and further fields, and ends a second after them.
fn home_with(faults: &str) -> Home {
    let home = Home::new();
    home.write("s.yaml", &with_faults(faults).replace("duration: 3s", "recover: 1s"));
    home
}

fn result(home: &Home) -> Value {
    let text = std::fs::read_to_string(home.run_folder().join("report.json")).unwrap();
    serde_json::from_str::<Value>(&text).unwrap()["runs"][0].clone()
}

/// Whether the kernel has stopped the process of this node.
fn is_paused(home: &Home, node: &str) -> bool {
    let nodes = home
        .processes()
        .into_iter()
        .filter(|(_, command)| command.contains(&format!("--name {node} ")));
    let stat = |pid: rustix::process::Pid| {
        std::fs::read_to_string(format!("/proc/{}/stat", pid.as_raw_nonzero()))
    };
    nodes.filter_map(|(pid, _)| stat(pid).ok()).any(|stat| stat.contains(") T "))
}

#[test]
fn steered_drill_is_recorded_and_judged_alike_offline() {
    let home =
        home_with(&steered_faults("n1", "n2").replace("partition: {isolate", "pause: {nodes"));
    let mut drill = home.start("run s.yaml --ui");
    assert_steering(&mut drill, || is_paused(&home, "n1")).act("stop", 1);
    let expected = ["stopped by ops", "kill n2 (dc2): skipped by ops", "ops holds the plan"];
    drill.end().expect(3, &expected);
    home.assert_nothing_left();
    home.run(&format!("check {}", home.run_folder().display())).expect(3, &expected);
}

#[test]
fn drill_ends_when_people_have_ended_its_last_fault() {
    let faults = "  - {at: 10m, for: 10m, inject: {pause: {nodes: n1}}}\n  - {at: 1h, for: 1s, \
                  inject: {pause: {nodes: n2}}}\n";
    let home = home_with(faults);
    let mut drill = home.start("run s.yaml --ui");
    let api = Api::of(&mut drill, "control");
    api.act("inject-now", 1);
    api.wait_for(1, "active");
    api.act("heal", 1);
    api.wait_for(1, "healed");
    api.act("skip", 2);
    drill.end().expect(3, &["skipped by ops"]);
    assert!(result(&home)["aborted"].is_null());
}

#[test]
fn runner_that_is_killed_during_a_hold_leaves_nothing() {
    let home = home_with("  - {at: 1s, for: 1m, inject: {pause: {nodes: n1}}}\n");
    let mut drill = home.start("run s.yaml --ui");
    let api = Api::of(&mut drill, "control");
    api.wait_for(1, "active");
    api.act("hold", 1);
    drill.signal(Signal::KILL);
    home.assert_nothing_left();
    eventually("the entry is removed", || {
        match std::fs::read_dir(home.path("state")).unwrap().count() {
            0 => Ok(()),
            count => Err(format!("{count} files")),
        }
    });
}

#[test]
fn held_fault_ends_at_its_limit_and_guards_stay_active() {
    let faults = "  - {at: 10m, for: 1s, inject: {pause: {nodes: n1}}}\nmax_hold: 1s\non_demand: [{name: all, for: 5m, \
                  inject: {pause: {nodes: all}}}]\nguards: [{abort_when: {availability: 1%, for: 8s}}]\n";
    let home = home_with(faults);
    let mut drill = home.start("run s.yaml --ui");
    let api = Api::of(&mut drill, "control");
    api.act("hold", 1);
    api.act("inject-now", 1);
    api.wait_for(1, "healed");
    eventually("the guard allows a fault", || {
        match api.send("PUT /faults/all", &api.headers(), "") {
            (200, _) => Ok(()),
            (_, answer) => Err(answer),
        }
    });
    drill.end().expect(3, &["fault 1 has reached its longest duration", "guard: availability"]);
    home.assert_nothing_left();
}

#[test]
fn steps_wait_for_their_conditions() {
    let faults = "  - {after: previous, for: 1s, inject: {pause: {nodes: n1}}}\n  - {after: {probe: replicas, at_least: 3}, \
                  for: 1s, inject: {pause: {nodes: n2}}}\n  - {after: confirm, for: 1s, inject: {pause: {nodes: n3}}}\n  - \
                  {after: confirm, timeout: 1s, for: 1s, inject: {kill: {nodes: n3}}}\nprobes: [{name: replicas, every: \
                  100ms, command: {run: [cat, replicas]}}]\n";
    let home = home_with(faults);
    home.write("replicas", "2");
    home.run("plan s.yaml").expect(0, &["for probe replicas", "waits up to 1s for a confirmation"]);
    home.run("run s.yaml").expect(2, &["`after: confirm` needs a person"]);
    let mut drill = home.start("run s.yaml --ui");
    let api = Api::of(&mut drill, "control");
    api.wait_for(1, "healed");
    std::thread::sleep(std::time::Duration::from_secs(1));
    assert_eq!(api.call("GET /faults", "", 200)[1]["state"], "planned");
    home.write("replicas", "3");
    drill.wait_for("fault 3 waits");
    api.act("inject-now", 3);
    drill
        .end()
        .expect(3, &["fault 4 was not injected after waiting for 1s: nobody has confirmed it"]);
    let events = result(&home)["events"].to_string();
    for event in
        ["condition of fault 2 is met", "ops starts fault 3 now", "wait of fault 4 has timed out"]
    {
        assert!(events.contains(event), "{event}: {events}");
    }
}

mod long {
    use super::*;

    #[test]
    fn step_without_a_workload_waits_for_the_checked_probes() {
        let home = Home::new();
        home.write(
            "s.yaml",
            "name: s\ntarget: {local: {zones: {a: 1}}}\nprobes: [{name: errors, every: 200ms, command: {run: [echo, '1']}}]\nfaults: [{at: 1s, for: 1s, \
             inject: {pause: {nodes: all}}}, {after: previous, timeout: 2s, for: 1s, inject: {pause: {nodes: all}}}]\n\
             checks: [{probe: {name: errors, at_most: 0, within: 1m}}]\n",
        );
        home.run("run s.yaml").expect(3, &["fault 2 was not injected after waiting"]);
    }
}
