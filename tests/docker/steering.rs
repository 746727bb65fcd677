//! People inject faults into containers and steer their drills; drills respect each other and the stop switch.

use std::process::Command;

use firedrill_testkit::api::{Api, assert_steering, steered_faults};
use firedrill_testkit::containers::{Nodes, docker, engine};
use firedrill_testkit::{Home, eventually, javascript};
use rustix::process::Signal;

fn inject(home: &Home, nodes: &Nodes, fault: &str, more: &str) -> Command {
    let mut command =
        home.command(&format!("inject --project {} {more}", nodes.project.as_ref().unwrap()));
    command.arg(fault);
    command
}

#[test]
fn containers_are_steered_and_restored_after_a_kill() {
    if !engine() {
        return;
    }
    let nodes = Nodes::running("");
    nodes.scenario(&steered_faults("n2", "n1"));
    let before = nodes.snapshot("n2");
    let mut drill = nodes.home.start("run s.yaml --ui");
    assert_steering(&mut drill, || nodes.snapshot("n2").contains("drop"));
    drill.signal(Signal::KILL);
    nodes.assert_no_run_containers();
    nodes.home.assert_nothing_left();
    assert_eq!(nodes.snapshot("n2"), before);
    let status = nodes.home.run("status --engine").expect(0, &["left: the clients' data"]).out;
    let process = format!("(process {})", drill.child.id());
    assert!(
        status.lines().all(|line| !line.contains(&process) || line.contains("dead: ")),
        "{status}"
    );
}

#[test]
fn game_day_is_improvised_repaired_by_hand_and_written_up() {
    if !engine() {
        return;
    }
    let Some(mut browser) = javascript::browser_script("improvised-day.cjs") else { return };
    let nodes = Nodes::running("");
    let home = &nodes.home;
    let rest = "workload: {client: store, model: register, rate: 25/s}\nchecks: [linearizable]\n";
    let start = format!("name: day\ntarget: {{{}}}\n{rest}", nodes.target());
    home.write("s.yaml", &format!("{start}improvise: true\nrecover: 3s\n"));
    let mut drill = home.start("run s.yaml --ui");
    let control = Api::of(&mut drill, "control");
    control.call("PUT /faults/full", "disk-full: {nodes: n1, path: /data}", 403);
    browser.args([control.link(), Api::of(&mut drill, "watch").link()]);
    browser.args(["n1", "n2"].map(|node| nodes.container(node)));
    assert_eq!(home.run_command(browser).expect(0, &[]).out, "");
    drill.wait_for("the page shows the report");
    drill.interrupt().expect(0, &["people ended fault 2", "time to mitigate"]);
    nodes.assert_no_run_containers();

    home.run(&format!("report {} --markdown day.md", home.run_folder().display())).expect(0, &[]);
    let text = home.read("day.md");
    assert!(text.contains("facilitator") && text.contains("people ended fault 2"), "{text}");
    assert!(text.contains("nobody") && !text.contains("<b>"), "{text}");
    assert!(text.contains("n1 starts again"), "{text}");
    let steps: Vec<&str> = text.lines().filter(|line| line.contains("- {at: ")).collect();
    assert_eq!(steps.len(), 2, "{text}");
    home.write("tonight.yaml", &format!("{start}faults:\n{}\n", steps.join("\n")));
    home.run("plan tonight.yaml").expect(0, &["20ms of latency to n2", "kill n1"]);
}

#[test]
fn blind_game_day_with_a_runbook_ends_after_its_repair() {
    if !engine() {
        return;
    }
    let Some(mut browser) = javascript::browser_script("blind-day.cjs") else { return };
    let nodes = Nodes::running("");
    let home = &nodes.home;
    let rest = "
workload: {client: store, model: register, rate: 25/s}
probes: [{name: replica-lag, every: 1s, command: {run: [echo, '1']}}]
faults:
  - after: confirm
    for: 30m
    inject: {kill: {nodes: [n1, n2]}}
    repair: team
    expect: the hypothesis holds
    failover: [{name: decide, ask: Is dc1 lost}, {name: promote, wait: 1s}]
checks: [linearizable, recovery: {within: 2m}]
blast_radius: {nodes: 2}
blind: true
accept: [unmoved-leader]
recover: 3s
";
    home.write("s.yaml", &format!("name: day\ntarget: {{{}}}{rest}", nodes.target()));
    let mut drill = home.start("run s.yaml --ui");
    browser.args(["control", "watch"].map(|name| Api::of(&mut drill, name).link()));
    browser.args(["n1", "n2"].map(|node| nodes.container(node)));
    assert_eq!(home.run_command(browser).expect(0, &[]).out, "");
    drill.interrupt().expect(0, &["people ended fault 1", "the page shows the report"]);

    home.run(&format!("report {} --markdown day.md", home.run_folder().display())).expect(0, &[]);
    let text = home.read("day.md");
    for once in ["pager rang", "we noticed it", "**Took part:** facilitator\n"] {
        assert_eq!(text.matches(once).count(), 1, "{once}: {text}");
    }
    let image = docker(&format!("inspect --format {{{{.Image}}}} {}", nodes.container("n1")));
    let page = std::fs::read_to_string(home.run_folder().join("report.html")).unwrap();
    assert!(page.contains(image.trim()), "{image}");
}

#[test]
fn two_drills_never_strike_the_same_container() {
    if !engine() {
        return;
    }
    let nodes = Nodes::running("");
    let other = Home::new();
    let is_paused = |node| {
        docker(&format!("inspect --format {{{{.State.Paused}}}} {}", nodes.container(node)))
            .contains("true")
    };
    other
        .run(&format!("nodes --project {}", nodes.project.as_ref().unwrap()))
        .expect(0, &["n1", "n3"]);
    let mut first = nodes.home.start_command(inject(&nodes.home, &nodes, "pause: {nodes: n1}", ""));
    first.wait_for("Enter or Ctrl-C heals");
    assert!(is_paused("n1"));
    let second = |fault, more| other.start_command(inject(&other, &nodes, fault, more));
    let holder = format!("(process {})", first.child.id());
    second("kill: {nodes: n1}", "--for 1s")
        .end()
        .expect(3, &["not run: another drill holds", &holder]);
    // The first drill has agents in all nodes.
    second("pause: {nodes: n2}", "--for 1s").end().expect(3, &["not run: another drill holds"]);
    let mut waiting = second("partition: {isolate: n1}", "--for 1s --wait 5m");
    waiting.wait_for("waiting, because another drill holds");
    first.interrupt().expect(0, &["fault 1: healed"]);
    waiting.end().expect(0, &["fault 1: injected", "fault 1: healed"]);
    assert!(!is_paused("n1"));
    nodes.assert_no_run_containers();
}

#[test]
fn serve_heals_when_its_command_is_killed() {
    if !engine() {
        return;
    }
    let nodes = Nodes::running("");
    nodes.home.write("wait.sh", "env >env; exec sleep 1234");
    let server = nodes
        .home
        .start(&format!("serve --project {} -- sh wait.sh", nodes.project.as_ref().unwrap()));
    Api::of_command(&nodes.home).call("PUT /faults/cut", "partition: {isolate: n2}", 200);
    assert!(nodes.snapshot("n2").contains("drop"));
    let command =
        nodes.home.processes().into_iter().find(|(_, command)| command.starts_with("sleep 1234"));
    rustix::process::kill_process(command.unwrap().0, Signal::KILL).unwrap();
    server.end().expect(137, &["restored"]);
    assert!(!nodes.snapshot("n2").contains("drop"));
    nodes.assert_no_run_containers();
}

/// The switch of the engine stops all other tests.
mod exclusive {
    use super::*;

    struct Resume(Home);

    impl Drop for Resume {
        fn drop(&mut self) {
            self.0.run("resume --engine");
        }
    }

    #[test]
    fn switch_of_the_engine_reaches_other_machines() {
        if !engine() {
            return;
        }
        // Each home has its own switch for the machine.
        let nodes = Nodes::running("");
        let other = Resume(Home::new());
        let start =
            || nodes.home.start_command(inject(&nodes.home, &nodes, "pause: {nodes: n1}", ""));
        let mut drill = start();
        drill.wait_for("Enter or Ctrl-C heals");
        eventually("the fault is listed", || {
            let status = other.0.run("status").out;
            status.contains("active: pause n1").then_some(()).ok_or(status)
        });
        other
            .0
            .run("halt --reason INC-7")
            .expect(0, &["the Docker engine: halted", "stopping inject"]);
        drill.end().expect(3, &["fault 1: healed", "INC-7"]);
        start().end().expect(3, &["not run: halted by"]);
    }
}

mod long {
    use super::*;

    #[test]
    fn traffic_is_listed_without_a_fault() {
        if !engine() {
            return;
        }
        let nodes = Nodes::running("");
        let before = nodes.snapshot("n2");
        let command = format!("nodes --project {} --traffic", nodes.project.as_ref().unwrap());
        let out = nodes.home.run(&format!("{command} 3s")).expect(0, &["caller", "map: "]).out;
        let is_between_nodes = |line: &str| {
            line.split_whitespace().take(2).filter(|name| ["n1", "n2", "n3"].contains(name)).count()
                == 2
        };
        assert!(out.lines().any(is_between_nodes) && !out.contains("not measured"), "{out}");
        nodes.assert_no_run_containers();
        std::fs::rename(nodes.home.path("reports"), nodes.home.path("first")).unwrap();
        let mut killed = nodes.home.start(&format!("{command} 10m"));
        killed.wait_for("measuring for").signal(Signal::KILL);
        nodes.assert_no_run_containers();
        nodes.home.assert_nothing_left();
        assert_eq!(nodes.snapshot("n2"), before);
    }
}
