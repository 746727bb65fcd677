//! Tests that all link faults except cuts are confirmed and healed on real containers: latency, bandwidth limits,
//! damaged packets, refused connections.

use std::fs;
use std::process::Command;

use firedrill::drill::journal::{self, Undo};
use firedrill::target::PlatformChange::Docker;
use firedrill::target::docker::restore::{Restore, What};
use firedrill_testkit::containers;
use firedrill_testkit::containers::{Nodes, docker, engine};
use serde_json::json;

/// The faults run one after the other, so that each is measured alone. The second string is part of the measurement.
const FAULTS: &[(&str, &str)] = &[
    ("latency: {between: [n1, n2], latency: 40ms}", "n1 -> n2: 3 of 3 datagrams arrived"),
    ("latency: {nodes: n3, latency: 30ms, jitter: 5ms}", "answered after"),
    ("bandwidth: {nodes: n1, rate: 1mbit}", "a burst of "),
    ("loss: {between: [n1, n2], loss: 30%}", "of 200 datagrams arrived"),
    ("duplicate: {between: [n2, n3], duplicate: 50%}", "n2 -> n3: 2"),
    ("corrupt: {between: [n1, n3], corrupt: 30%}", "n1 -> n3: 1"),
    ("reorder: {between: [n2, n3], reorder: 30%, latency: 20ms}", "out of order"),
    ("reset: {nodes: n1}", "n1 -> n2: connection refused after"),
    ("reject: {nodes: n3}", "n1 -> n3: connection refused after"),
];

#[test]
fn link_faults_are_confirmed_and_healed() {
    if !engine() {
        return;
    }
    let nodes = Nodes::running("");
    let before = nodes.snapshots(["n1", "n2", "n3"]);
    let step = |(i, (fault, _)): (usize, &(&str, &str))| {
        format!("  - {{at: {}s, for: 1s, inject: {{{fault}}}}}\n", 1 + 3 * i)
    };
    nodes.scenario(&FAULTS.iter().enumerate().map(step).collect::<String>());
    let plan = nodes.home.run("plan s.yaml");
    // The plan reports how links are shaped and, without netem, the reason.
    let netem = plan.out.contains("traffic shaping: the kernel's netem\n");
    let because = ["through a TAP device: this kernel does not have sch_netem"];
    plan.expect(0, if netem { &[] } else { &because });
    let output = nodes.home.run("run s.yaml -v");
    let measured: Vec<&str> = FAULTS.iter().map(|(_, measured)| *measured).collect();
    output.expect(0, &measured);
    nodes.assert_no_run_containers();
    assert_eq!(before, nodes.snapshots(["n1", "n2", "n3"]), "every fault is healed");
}

/// The note in the journal is enough to remove the devices of a killed agent, either with `firedrill heal` or by hand.
#[test]
fn devices_of_a_killed_agent_are_removed() {
    if !engine() {
        return;
    }
    let nodes = Nodes::running("");
    let container = nodes.container("n1");
    let pid = docker(&format!("inspect --format {{{{.State.Pid}}}} {container}"));
    let inside = |program: &str, line: &str| {
        let line = format!("--target {pid} --net {program} {line}");
        let out = Command::new("nsenter").args(line.split_whitespace()).output().unwrap();
        assert!(out.status.success(), "{line}: {}", String::from_utf8_lossy(&out.stderr));
        String::from_utf8(out.stdout).unwrap()
    };
    let leave = || inside("ip", "link add firedrill0i type veth peer name firedrill0o");
    let left = || inside("ip", "-o link show").matches("firedrill").count();
    let what = What::Devices {
        name: docker(&format!("inspect --format {{{{.Name}}}} {container}")).replace('/', ""),
        run: "killed".into(),
        image: containers::IMAGE.into(),
        container,
    };
    let note = Restore { engine: None, pin: None, what };
    leave();
    assert!(left() > 0);
    // The helper's image has the program that heals, so this cannot be the test itself.
    let heal = |folder: &str| {
        let path = nodes.home.path(folder);
        fs::create_dir(&path).unwrap();
        let runner = json!({"began": {"run": "killed", "pid": u32::MAX / 2, "started": 1}});
        let helpers = What::Helpers { run: "killed".into(), runner: 0 };
        let changes = [Restore { what: helpers, ..note.clone() }, note.clone()];
        let undo =
            |(id, change)| json!({"undo": {"id": id, "how": Undo::Platform(Docker(change))}});
        let lines = [runner].into_iter().chain((1..).zip(changes).map(undo));
        fs::write(path.join(journal::FILE), lines.map(|l| format!("{l}\n")).collect::<String>())
            .unwrap();
        nodes.home.run(&format!("heal {folder} --allow-commands"))
    };
    heal("first").expect(0, &["removed 2 network devices"]);
    assert_eq!(left(), 0);
    let again = heal("second").expect(0, &[]);
    assert!(!again.out.contains("network devices"), "{}", again.out);
    leave();
    let by_hand = Command::new("sh").arg("-c").arg(note.by_hand()).output().unwrap();
    assert!(by_hand.status.success(), "{}", String::from_utf8_lossy(&by_hand.stderr));
    assert_eq!(left(), 0);
    assert_eq!(docker("ps --all --quiet --filter label=firedrill.run=killed"), "");
    let What::Devices { container, name, run, image } = note.what else { unreachable!() };
    docker(&format!("stop --time 0 {container}"));
    let what = What::Devices { container, name, run, image };
    assert_eq!(
        firedrill::target::docker::revert(&Restore { engine: None, pin: None, what }).unwrap(),
        None,
        "it has no namespace"
    );
}
