//! Tests that a drill heals, writes its reports and leaves nothing behind, however it ends. Sends signals to the real
//! binary during short drills.

use std::fs;

use firedrill_testkit::{Home, SHORT, eventually, exists, with_faults};
use rustix::process::{Signal, kill_process};

/// A killed node and a custom fault: a file that exists during the fault. The paths are relative, because the commands
/// run in the folder where firedrill was started.
const CUSTOM_FAULT: &str = r#"
  - {at: 1s, for: 1500ms, inject: {kill: {nodes: one}}}
  - at: 1s
    for: 1500ms
    inject:
      command:
        inject: [touch, own-fault]
        prove: [test, -e, own-fault]
        heal: [rm, -f, own-fault]
"#;

/// Starts a drill, and waits until both faults are injected.
fn start_until_fault(home: &Home, scenario: &str) -> firedrill_testkit::RunningProcess {
    home.write("s.yaml", scenario);
    let mut drill = home.start("run s.yaml --junit j.xml --json j.json");
    drill.wait_for("fault 1: injected").wait_for("fault 2: injected");
    drill
}

fn assert_interrupted_by(signal: Signal, expected: &str) {
    let home = Home::new();
    // The faults and the load last longer than the test.
    let long = with_faults(&CUSTOM_FAULT.replace("1500ms", "60s"));
    let mut drill = start_until_fault(&home, &long.replace("duration: 3s", "duration: 2m"));
    drill.signal(signal);
    let expected =
        [expected, "healing all faults, then reporting", "fault 1: healed", "s: interrupted"];
    drill.end().expect(3, &expected).expect(3, &["INCONCLUSIVE  short"]);
    home.assert_nothing_left();
    assert!(!home.path("own-fault").exists());
    let junit = home.read("j.xml");
    assert!(junit.contains("<error") && junit.contains("interrupted"), "{junit}");
    let json: serde_json::Value = serde_json::from_str(&home.read("j.json")).unwrap();
    assert_eq!(json["runs"][0]["verdict"], "inconclusive", "{json:#}");
    assert_eq!(json["runs"][0]["aborted"], "interrupted", "{json:#}");
    home.run("heal --machine").expect(0, &["nothing to heal"]);
}

#[test]
fn ctrl_c_during_a_fault_heals_and_is_inconclusive() {
    assert_interrupted_by(Signal::INT, "Ctrl-C");
}

#[test]
fn sigterm_during_a_fault_heals_and_is_inconclusive() {
    assert_interrupted_by(Signal::TERM, "SIGTERM");
}

/// The heal command hangs when it runs for the first time.
#[test]
fn second_ctrl_c_leaves_a_hanging_heal_command_to_the_watchdog() {
    let home = Home::new();
    let hanging = "sh, -c, 'if [ -e once ]; then rm own-fault; else touch once; sleep 600; fi'";
    let scenario = with_faults(CUSTOM_FAULT).replace("rm, -f, own-fault", hanging);
    let mut drill = start_until_fault(&home, &scenario);
    drill.signal(Signal::INT);
    eventually("the heal command runs", || exists(&home.path("once")));
    drill.signal(Signal::INT);
    let expected = [
        "Ctrl-C again: exiting without waiting",
        "NOT RESTORED",
        "rm own-fault; else",
        "(interrupted); the watchdog tries again", // and not: it took too long
    ];
    drill.end().expect(4, &expected);
    eventually("the watchdog heals", || {
        if home.path("own-fault").exists() {
            Err("own-fault is still there".into())
        } else {
            Ok(())
        }
    });
    home.assert_nothing_left();
    let run = home.run_folder();
    home.run(&format!("heal {}", run.display())).expect(0, &[": nothing to heal"]);
}

#[test]
fn ctrl_c_during_setup_stops_its_command() {
    let home = Home::new();
    home.write("s.yaml", &format!("{SHORT}setup: [{{run: [sleep, '600'], timeout: 1h}}]\n"));
    let mut drill = home.start("run s.yaml --junit j.xml");
    drill.wait_for("setup: sleep 600").signal(Signal::INT);
    drill.end().expect(3, &["interrupted"]);
    home.assert_nothing_left();
    assert!(home.read("j.xml").contains("<error"));
}

#[test]
fn ctrl_c_before_the_nodes_are_ready_stops_them() {
    let home = Home::new();
    let never = "local: {command: [sleep, '600'], ready: {timeout: 10m}, zones";
    home.write("s.yaml", &SHORT.replace("local: {zones", never));
    let mut drill = home.start("run s.yaml --junit j.xml");
    drill.wait_for("n3 is started").signal(Signal::INT);
    drill.end().expect(3, &["interrupted"]);
    home.assert_nothing_left();
    assert!(home.read("j.xml").contains("<error"));
}

#[test]
fn ctrl_c_before_the_final_reads_is_inconclusive() {
    let home = Home::new();
    home.write("s.yaml", SHORT);
    let mut drill = home.start("run s.yaml --junit j.xml");
    drill.wait_for("load ends").signal(Signal::INT);
    drill.end().expect(3, &["interrupted"]);
    home.assert_nothing_left();
    assert!(home.read("j.xml").contains("<error"));
}

#[test]
fn ctrl_c_reports_remaining_scenarios_as_not_started() {
    let home = Home::new();
    home.write("a.yaml", SHORT);
    home.write("b.yaml", &SHORT.replace("name: short", "name: other"));
    let mut drill = home.start("run a.yaml b.yaml --junit j.xml");
    drill.wait_for("load begins").signal(Signal::INT);
    drill.end().expect(3, &["other", "interrupted before the drill started"]);
    assert_eq!(home.runs().len(), 1);
    let junit = home.read("j.xml");
    assert_eq!(junit.matches("<testsuite ").count(), 2, "{junit}");
    assert!(junit.contains("interrupted before the drill started"), "{junit}");
    home.assert_nothing_left();
}

#[test]
fn runner_paused_beyond_its_lease_aborts_with_everything_healed() {
    let home = Home::new();
    let long = CUSTOM_FAULT.replace("1500ms", "60s");
    let scenario = with_faults(&long).replace("duration: 3s", "duration: 2m\nlease: 3s");
    let mut drill = start_until_fault(&home, &scenario);
    drill.signal(Signal::STOP);
    let runner = drill.child.id().to_string();
    eventually("the watchdog heals", || {
        let others: Vec<String> =
            home.leftovers().into_iter().filter(|l| !l.starts_with(&runner)).collect();
        if others.is_empty() && !home.path("own-fault").exists() {
            Ok(())
        } else {
            Err(format!("{others:#?}"))
        }
    });
    drill.signal(Signal::CONT);
    drill.end().expect(3, &["s: the watchdog died"]);
    home.assert_nothing_left();
    home.run("heal --machine").expect(0, &["nothing to heal"]);
}

#[test]
fn heal_reverts_faults_once_after_runner_and_watchdog_were_killed() {
    let home = Home::new();
    let mut drill = start_until_fault(
        &home,
        &with_faults(CUSTOM_FAULT).replace("1500ms", "30s").replace("duration: 3s", ""),
    );
    let run = home.run_folder();
    let heal = format!("heal {}", run.display());
    home.run(&heal).expect(2, &["the drill is still running"]);
    home.run("heal --machine").expect(0, &["nothing to heal"]);
    kill_process(home.process(" watchdog "), Signal::KILL).unwrap();
    drill.signal(Signal::KILL);
    drill.end();
    eventually("the nodes die", || match &home.processes()[..] {
        [] => Ok(()),
        left => Err(format!("{left:?}")),
    });
    assert_eq!(home.leftovers().len(), 1, "the data folder: {:?}", home.leftovers());
    assert!(home.path("own-fault").exists());
    // Simulates a runner that was killed while it wrote to the journal.
    let journal = run.join("journal.jsonl");
    fs::write(&journal, fs::read_to_string(&journal).unwrap() + r#"{"undo":{"id":99,"#).unwrap();
    let mut from_elsewhere = home.command(&heal);
    from_elsewhere.current_dir("/");
    let healed = home.run_command(from_elsewhere);
    healed.expect(0, &["removed ", "ran rm -f own-fault", "healed"]);
    assert!(!home.path("own-fault").exists());
    home.assert_nothing_left();
    home.run(&heal).expect(0, &["nothing to heal"]);
    home.run(&format!("check {}", run.display())).expect(3, &["the runner died"]);
}

#[test]
fn failed_heal_command_is_reported_with_its_own_exit_code() {
    let home = Home::new();
    let failing = "sh, -c, 'echo no such tenant; exit 7'";
    home.write("s.yaml", &with_faults(CUSTOM_FAULT).replace("rm, -f, own-fault", failing));
    let expected = ["NOT RESTORED", "sh -c 'echo no such tenant; exit 7'", "exit code 7"];
    home.run("run s.yaml --json j.json").expect(4, &expected);
    let json: serde_json::Value = serde_json::from_str(&home.read("j.json")).unwrap();
    assert_eq!(json["exit_code"], 4, "{json:#}");
    home.assert_nothing_left();
    let run = home.run_folder();
    home.run(&format!("heal {}", run.display())).expect(4, &["not restored"]);
}

#[test]
fn node_killed_from_outside_makes_the_drill_inconclusive() {
    let home = Home::new();
    home.write("s.yaml", SHORT);
    let mut drill = home.start("run s.yaml --set faults.0.inject.kill.nodes=n1");
    drill.wait_for("load begins");
    let pid = home.process(" store --name n2 ");
    kill_process(pid, Signal::KILL).unwrap();
    drill.wait_for("n2 DIED unexpectedly");
    let ended = drill.end().expect(3, &["n2 died", "INCONCLUSIVE  short"]);
    assert!(ended.out.contains("node n2 died ("), "{}", ended.out);
    home.assert_nothing_left();
}

/// Needs root to mount a small file system for the test.
#[test]
fn full_disk_ends_the_drill_as_inconclusive_and_healed() {
    if !rustix::process::geteuid().is_root() {
        println!("skipped: not root");
        return;
    }
    let home = Home::new();
    let disk = home.path("disk");
    fs::create_dir(&disk).unwrap();
    let mount = |program: &str, arguments: &[&str]| {
        let ended = std::process::Command::new(program).args(arguments).arg(&disk).status();
        ended.is_ok_and(|status| status.success())
    };
    if !mount("mount", &["-t", "tmpfs", "-o", "size=200k", "firedrill-test"]) {
        println!("skipped: no file system can be mounted here");
        return;
    }
    let long = with_faults(CUSTOM_FAULT).replace("1500ms", "60s").replace("50/s", "300/s");
    home.write("s.yaml", &long.replace("duration: 3s", "duration: 2m"));
    let output = home.run("run s.yaml --out disk --junit j.xml");
    let heal = home.run("heal --out disk --machine");
    let unmounted = mount("umount", &[]);
    output.expect(3, &["cannot write the history", "no storage space"]);
    heal.expect(0, &[]);
    assert!(unmounted && !home.path("own-fault").exists());
    assert!(home.read("j.xml").contains("<error"));
    home.assert_nothing_left();
}

/// Acknowledges every write immediately. When the next request arrives, firedrill must have read the previous answer,
/// so the client then writes that answer to a file.
const NOTING_CLIENT: &str = r#"
import json, os, sys
process = json.loads(sys.stdin.readline())["hello"]["process"]
notes = os.open(f"notes/{os.getpid()}", os.O_CREAT | os.O_WRONLY | os.O_APPEND)
answered = None
for question in map(json.loads, sys.stdin):
    if answered is not None:
        os.write(notes, (json.dumps([process, answered]) + "\n").encode())
    call = question.get("call")
    answered = call["value"] if call and call["f"] == "write" else None
    if call is None:
        reply = {"unsupported": True}
    elif call["f"] == "read":
        reply = {"fail": "it stores nothing"}
    else:
        reply = {"ok": {"swapped": False} if call["f"] == "cas" else "done"}
    print(json.dumps({"id": question["id"], **reply}), flush=True)
"#;

/// The writes whose acknowledgement firedrill has certainly read, each with its process.
fn acknowledged(home: &Home) -> Vec<(u64, i64)> {
    let notes = fs::read_dir(home.path("notes")).unwrap().flatten();
    let notes: String = notes.map(|n| fs::read_to_string(n.path()).unwrap()).collect();
    notes.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

#[test]
fn history_of_a_killed_runner_contains_all_acknowledged_writes() {
    let home = Home::new();
    home.write("client.py", NOTING_CLIENT);
    fs::create_dir(home.path("notes")).unwrap();
    let scenario = with_faults(CUSTOM_FAULT)
        .replace("client: store", "client: {exec: {command: [python3, client.py]}}")
        // The client stores no data, so consistency checks would fail.
        .replace("linearizable, {lost-writes: {max: 0}}", "{availability: {at_least: 0%}}")
        .replace("rate: 50/s", "rate: 400/s")
        .replace("at: 1s", "at: 4s") // a busy machine needs time to start ten interpreters
        .replace("duration: 3s", "duration: 8s")
        .replace("success: 20%, rate: 10%", "success: 1%, rate: 1%");
    let mut drill = start_until_fault(&home, &scenario);
    eventually("there is enough to lose", || match acknowledged(&home).len() {
        n @ 0..=20 => Err(format!("only {n} writes were acknowledged")),
        _ => Ok(()),
    });
    drill.signal(Signal::KILL);
    drill.end();
    home.assert_nothing_left();
    assert!(!home.path("own-fault").exists(), "the watchdog runs the heal command");

    let history = fs::read_to_string(home.run_folder().join("history.jsonl")).unwrap();
    let mut writes = std::collections::HashMap::new();
    let mut recorded = std::collections::HashSet::<(u64, i64)>::new();
    // The last line may be incomplete because of the kill.
    let whole = &history[..history.rfind('\n').unwrap()];
    for line in whole.lines() {
        let line: serde_json::Value = serde_json::from_str(line).unwrap();
        if let (Some(i), "write") = (line.get("i"), line["i"]["c"]["f"].as_str().unwrap_or("")) {
            let write = (i["p"].as_u64().unwrap(), i["c"]["value"].as_i64().unwrap());
            writes.insert(i["id"].as_u64().unwrap(), write);
        } else if let Some(r) = line.get("r").filter(|r| r["o"]["ok"] == "done") {
            recorded.extend(writes.get(&r["id"].as_u64().unwrap()));
        }
    }
    let acknowledged = acknowledged(&home);
    let missing: Vec<_> = acknowledged.iter().filter(|w| !recorded.contains(w)).collect();
    assert!(missing.is_empty(), "{missing:?} of {}", acknowledged.len());

    let run = home.run_folder();
    home.run(&format!("check {}", run.display())).expect(3, &["the runner died"]);
}

#[test]
fn unsupported_fault_is_refused_before_anything_starts() {
    let home = Home::new();
    let loss = "  - {at: 1s, for: 1s, inject: {loss: {nodes: leader, loss: 10%}}}\n";
    home.write("s.yaml", &with_faults(loss));
    let drill = home.run("run s.yaml");
    let reason =
        ["loss: not possible on target local: its proxies forward streams", "docker", "s.yaml:"];
    let drill = drill.expect(2, &reason);
    assert!(!drill.err.contains("ready") && !drill.err.contains("fault 1"), "{}", drill.err);
    home.run("plan s.yaml").expect(2, &reason);
    assert!(home.runs().is_empty(), "nothing was begun");
}
