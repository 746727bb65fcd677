//! A cancelled job loses its runner, its watchdog and its folder at once. Each test has an engine of its own, because
//! `heal` without a run concerns all dead drills of an engine.

use std::thread;
use std::time::Duration;

use firedrill_testkit::containers::private_engine::Engine;
use firedrill_testkit::containers::{IMAGE, Nodes, docker};
use firedrill_testkit::{Home, RunOutput, eventually};
use rustix::process::Signal;

/// Runs a command in an empty folder, with the state of a new machine.
fn in_next_job(engine: &Engine, arguments: &str) -> RunOutput {
    let home = Home::new();
    home.run_command(engine.firedrill(&home, arguments))
}

/// Starts a drill with these faults, and cancels its job when they are injected. Returns the run's name.
fn cancel(engine: &Engine, nodes: &Nodes, faults: &[&str]) -> String {
    write_scenario(nodes, faults, "10m");
    let mut drill = engine.drill(&nodes.home);
    for number in 1..=faults.len() {
        drill.wait_for(&format!("fault {number}: injected"));
    }
    nodes.home.cancel_job(drill)
}

fn write_scenario(nodes: &Nodes, faults: &[&str], length: &str) {
    let step = |fault: &&str| format!("  - {{at: 600ms, for: {length}, inject: {{{fault}}}}}\n");
    nodes.brief_scenario(&faults.iter().map(step).collect::<String>());
    nodes
        .home
        .write("s.yaml", &(nodes.home.read("s.yaml") + "blast_radius: {nodes: 3, zones: 3}\n"));
}

/// All objects of the engine.
fn objects() -> String {
    let lists = [
        "ps --all --format {{.Names}}:{{.State}}",
        "images --all --format {{.Repository}}:{{.Tag}}",
        "network ls --format {{.Name}}",
        "volume ls --format {{.Name}}",
    ];
    let lists = lists.map(docker);
    let mut lines: Vec<_> = lists.iter().flat_map(|list| list.lines()).collect();
    lines.sort();
    lines.join("\n")
}

fn is_paused(nodes: &Nodes, node: &str) -> bool {
    docker(&format!("inspect --format {{{{.State.Paused}}}} {}", nodes.container(node))) == "true"
}

#[test]
fn heal_needs_no_folder_and_keeps_what_a_person_has_changed() {
    let Some(engine) = Engine::start(&[]) else { return };
    let nodes = Nodes::running("");
    let before = objects();
    cancel(&engine, &nodes, &["pause: {nodes: n1}", "pause: {nodes: n2}", "kill: {nodes: n3}"]);
    let left = [
        "dead: brief",
        "left: paused container",
        "left: stopped container",
        "left: the clients' data",
    ];
    let status = in_next_job(&engine, "status").expect(0, &left);
    assert!(!status.out.contains("running: "), "{}", status.out);
    let n2 = nodes.container("n2");
    for command in ["unpause", "pause"] {
        docker(&format!("{command} {n2}"));
    }
    let expected =
        ["unpaused", "started", "paused again after the drill", "kept the clients' data", "healed"];
    in_next_job(&engine, "heal").expect(0, &expected);
    assert!(is_paused(&nodes, "n2"));
    docker(&format!("unpause {n2}"));
    assert_eq!(objects(), before);
    in_next_job(&engine, "heal --engine").expect(0, &["nothing to heal"]);
    // On the machine of the job, the folder of the nodes' data is left.
    nodes.home.run_command(engine.firedrill(&nodes.home, "heal")).expect(0, &["removed"]);
    nodes.home.assert_nothing_left();
}

#[test]
fn project_of_a_dead_drill_is_removed_unless_it_is_kept() {
    let Some(engine) = Engine::start(&[]) else { return };
    let nodes = Nodes::planned("");
    let before = objects();
    cancel(&engine, &nodes, &["pause: {nodes: n1}"]);
    in_next_job(&engine, "status").expect(0, &["left: Compose project firedrill-brief-"]);
    in_next_job(&engine, "heal").expect(0, &["of project firedrill-brief-"]);
    assert_eq!(objects(), before);
    let mut drill = nodes
        .home
        .start_command(engine.firedrill(&nodes.home, "run s.yaml --set target.docker.keep=true"));
    drill.wait_for("fault 1: injected");
    nodes.home.cancel_job(drill);
    in_next_job(&engine, "heal").expect(0, &["unpaused"]);
    assert_eq!(docker("ps --format {{.State}}"), ["running"; 3].join("\n"));
}

/// Cancels drills of these faults at random times. `heal` in a new job must restore the engine.
fn cancel_at_random_times(is_running: bool, faults: &[&str]) {
    let Some(engine) = Engine::start(&[]) else { return };
    let nodes =
        if is_running { Nodes::running("--tmpfs /full:size=4m") } else { Nodes::planned("") };
    let snapshot = || (objects(), is_running.then(|| nodes.snapshots(["n1", "n2", "n3"])));
    let before = snapshot();
    write_scenario(&nodes, faults, "700ms");
    for (marker, range) in [
        ("", 100..2_500),
        ("fault 1: injecting", 0..150),
        ("fault 1: injected", 0..650),
        ("fault 1: injected", 650..900),
        ("fault 1: healed", 0..3_000),
    ] {
        for _ in 0..2 {
            let mut drill =
                firedrill_testkit::drill_until(&nodes.home, marker, || engine.drill(&nodes.home));
            let delay = rand::random_range(range.clone());
            thread::sleep(Duration::from_millis(delay));
            println!(
                "cancelled {delay} ms after `{marker}`; ended before: {:?}",
                drill.child.try_wait()
            );
            nodes.home.cancel_job(drill);
            in_next_job(&engine, "heal").expect(0, &[]);
            eventually("the engine is as before", || {
                let now = snapshot();
                (now == before).then_some(()).ok_or(format!("{now:#?}\n--- was ---\n{before:#?}"))
            });
        }
    }
}

mod long {
    use super::*;

    #[test]
    fn heal_gives_no_all_clear_while_the_lock_of_a_silent_drill_lasts() {
        let home = Home::new();
        let entry = r#"{"id": "0a", "scenario": "far", "revision": 1, "expires": 9999999999, "changes": [{"manual": "x"}]}"#;
        home.write("state/drill-0a.json", entry);
        home.run("heal --machine")
            .expect(4, &["it has not renewed its lock", "firedrill heal far --force"]);
    }

    #[test]
    fn job_cancelled_during_kill_stop_and_pause() {
        cancel_at_random_times(
            true,
            &["kill: {nodes: n3}", "stop: {nodes: n1}", "pause: {nodes: n2}"],
        );
    }

    #[test]
    fn job_cancelled_during_limits_shaping_and_a_full_disk() {
        let limits =
            ["cpu-limit: {nodes: n3, cpus: 0.5}", "memory-limit: {nodes: n3, limit: 512MiB}"];
        let others = ["latency: {nodes: n1, latency: 50ms}", "disk-full: {nodes: n2, path: /full}"];
        cancel_at_random_times(true, &[limits, others].concat());
    }

    #[test]
    fn job_cancelled_with_its_own_project() {
        cancel_at_random_times(false, &["kill: {nodes: n3}", "pause: {nodes: n2}"]);
    }

    #[test]
    fn next_drill_heals_first_or_does_not_run() {
        let Some(engine) = Engine::start(&[]) else { return };
        let nodes = Nodes::running("");
        let before = objects();
        let next = || {
            let arguments =
                format!("inject --project {} --for 100ms", nodes.project.as_ref().unwrap());
            let home = Home::new();
            let fault = "pause: {nodes: n3}";
            let mut command = engine.firedrill(&home, &arguments);
            command.arg(fault);
            home.run_command(command)
        };
        // A container that has exited with 0 is not a node, so n3 must be back before planning.
        cancel(&engine, &nodes, &["pause: {nodes: n1}", "stop: {nodes: n3}"]);
        next().expect(
            0,
            &["healing the dead drill brief-", "unpaused", "started", "fault 1: injected"],
        );
        assert_eq!(objects(), before);
        let ran = nodes.home.path("ran").display().to_string();
        let run = cancel(
            &engine,
            &nodes,
            &[&format!("command: {{inject: ['true'], prove: ['true'], heal: [touch, {ran}]}}")],
        );
        let forget = format!("heal --forget {run}");
        next().expect(3, &["not run: the dead drill", &format!("touch {ran}"), &forget]);
        in_next_job(&engine, "heal").expect(4, &[&format!("touch {ran}"), &forget]);
        in_next_job(&engine, &forget).expect(0, &["forgot"]);
        next().expect(0, &["fault 1: injected"]);
        assert!(!nodes.home.path("ran").exists());
        // Pruning may have removed the entry of a dead drill.
        docker(&format!("pause {}", nodes.container("n1")));
        let refused = next().expect(3, &["is paused, but not by this drill"]);
        assert!(
            refused.out.contains("never injected") && is_paused(&nodes, "n1"),
            "{}",
            refused.out
        );
    }

    /// In its own PID namespace, a drill counts as one of another machine.
    #[test]
    fn drill_elsewhere_is_dead_only_when_its_lock_has_expired() {
        let Some(engine) = Engine::start(&[]) else { return };
        let nodes = Nodes::running("");
        let before = objects();
        write_scenario(&nodes, &["pause: {nodes: n1}"], "10m");
        let plain = engine.firedrill(&nodes.home, "run s.yaml");
        let mut command = engine.inside("unshare");
        command.args(["--pid", "--kill-child", "--mount-proc"]).arg(firedrill_testkit::binary());
        command.args(["run", "s.yaml", "--yes"]);
        command.envs(plain.get_envs().filter_map(|(name, value)| Some((name, value?))));
        command.current_dir(nodes.home.path(""));
        let mut drill = nodes.home.start_command(command);
        drill.wait_for("fault 1: injected");
        in_next_job(&engine, "heal").expect(0, &["nothing to heal; still running: brief-"]);
        let run = nodes.home.run_folder().file_name().unwrap().display().to_string();
        in_next_job(&engine, &format!("heal --forget {run}")).expect(2, &["still running"]);
        assert!(is_paused(&nodes, "n1"));
        nodes.home.kill_all(drill);
        // The step after a cancelled one may have its folder, but not its processes.
        let heal = || nodes.home.run_command(engine.firedrill(&nodes.home, "heal"));
        heal().expect(0, &["waiting to see whether this drill still runs", "unpaused"]);
        assert_eq!(objects(), before);
        heal().expect(0, &["nothing to heal"]);
    }

    #[test]
    fn drill_that_was_taken_for_dead_leaves_the_pause_of_the_next_one() {
        let Some(engine) = Engine::start(&[]) else { return };
        let nodes = Nodes::running("");
        let other = Home::new();
        write_scenario(&nodes, &["pause: {nodes: n1}"], "10m");
        other.write("s.yaml", &nodes.home.read("s.yaml"));
        let mut first = engine.drill(&nodes.home);
        first.wait_for("fault 1: injected");
        // As if its machine were suspended. The watchdog would heal first, and is not the subject.
        rustix::process::kill_process(nodes.home.process(" watchdog "), Signal::KILL).unwrap();
        first.signal(Signal::STOP);
        let mut second = other.start_command(engine.firedrill(&other, "run s.yaml --wait 5m"));
        second.wait_for("healing the dead drill").wait_for("fault 1: injected");
        first.signal(Signal::CONT);
        first.end().expect(3, &["it stays paused"]);
        assert!(is_paused(&nodes, "n1"));
        second.interrupt().expect(3, &["fault 1: healed in"]);
    }

    #[test]
    fn machine_of_the_job_heals_after_its_entry_was_pruned() {
        let Some(engine) = Engine::start(&[]) else { return };
        let nodes = Nodes::running("");
        let before = objects();
        let here =
            |arguments: &str| nodes.home.run_command(engine.firedrill(&nodes.home, arguments));
        let command = "command: {inject: ['true'], prove: ['true'], heal: [touch, ran]}";
        let run = cancel(&engine, &nodes, &["pause: {nodes: n1}", command]);
        docker(&format!(
            "volume rm {}",
            docker("volume ls --quiet --filter label=firedrill.state")
        ));
        here("status").expect(0, &["left: paused container", "touch ran"]);
        here("run s.yaml").expect(3, &["unpaused", "not run: the dead drill", "touch ran"]);
        here(&format!("heal --forget {run}")).expect(0, &[]);
        assert_eq!(objects(), before);
    }

    #[test]
    fn container_that_was_pruned_while_it_was_down_is_named() {
        let Some(engine) = Engine::start(&[]) else { return };
        let nodes = Nodes::running("");
        cancel(&engine, &nodes, &["kill: {nodes: n1}"]);
        docker("container prune --force");
        in_next_job(&engine, "heal").expect(0, &["it was removed, and has no replacement"]);
    }

    #[test]
    fn heal_removes_the_helper_of_a_killed_plan() {
        let Some(engine) = Engine::start(&[]) else { return };
        let before = objects();
        docker(&format!("create --label firedrill.run=planning-0a1b2c3d {IMAGE} agent-idle"));
        in_next_job(&engine, "heal").expect(0, &[]);
        assert_eq!(objects(), before);
    }

    #[test]
    fn pruning_does_not_clear_the_switch() {
        let Some(engine) = Engine::start(&[]) else { return };
        let before = objects();
        for reason in ["INC-6", "INC-7"] {
            let halted = in_next_job(&engine, &format!("halt --engine --reason {reason}"))
                .expect(0, &["halted"]);
            assert!(!halted.out.contains("warning"), "{}", halted.out);
        }
        in_next_job(&engine, "heal").expect(0, &["nothing to heal"]);
        in_next_job(&engine, "resume --engine").expect(0, &["INC-7"]);
        assert_eq!(objects(), before);
        in_next_job(&engine, "halt --engine --reason INC-8").expect(0, &[]);
        docker("system prune --all --volumes --force");
        for volume in docker("volume ls --quiet --filter dangling=true").lines() {
            docker(&format!("volume rm {volume}")); // as the pruning of engines before Docker 23
        }
        in_next_job(&engine, "status --engine").expect(0, &["INC-8"]);
    }
}
