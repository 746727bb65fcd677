//! Tests that a drill of running containers does not damage anything else: containers that Docker removes when they
//! stop, disks that others need, and changes that users make before `firedrill heal`.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use firedrill_testkit::containers;
use firedrill_testkit::containers::private_engine::Engine;
use firedrill_testkit::containers::single_node::SingleNode;
use firedrill_testkit::containers::{docker, engine, try_docker};

/// The `faults` section of a scenario with these faults, each for 60 s.
fn faults(inject: &[&str]) -> String {
    let line = |inject: &&str| format!("  - {{at: 1s, for: 60s, inject: {{{inject}}}}}\n");
    inject.iter().map(line).collect()
}

fn runs(container: &str) -> bool {
    SingleNode::inspect(container, ".State.Running") == "true"
}

#[test]
fn container_with_auto_remove_is_not_stopped() {
    if !engine() {
        return;
    }
    let single_node = SingleNode::with("--rm --volume /mine");
    for fault in ["kill: {nodes: all}", "stop: {nodes: all}", "crash: {nodes: all}"] {
        single_node.scenario(&faults(&[fault]));
        for command in ["plan s.yaml", "run s.yaml"] {
            single_node.home.run(command).expect(2, &["s.yaml:9", "--rm", "anonymous volumes"]);
        }
    }
    single_node.scenario(&faults(&["memory-limit: {nodes: all, limit: 100MiB}"]));
    single_node.home.run("plan s.yaml").expect(2, &["--rm"]);
    single_node.scenario(&faults(&["pause: {nodes: all}"]));
    single_node.home.run("plan s.yaml").expect(0, &["was started with `--rm`"]);
    assert!(runs(&single_node.name));
}

#[test]
fn disk_with_other_users_is_not_filled() {
    if !engine() {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let bind = folder.path().display();
    let single_node = SingleNode::with(&format!(
        "--volume NAME:/volume --volume {bind}:/bind --tmpfs /own:size=8m"
    ));
    for path in ["/volume", "/bind", "/data"] {
        single_node.scenario(&faults(&[&format!(
            "disk-full: {{nodes: all, path: {path}, at_most: 1TiB}}"
        )]));
        let reason = format!("{path} cannot be filled");
        single_node
            .home
            .run("plan s.yaml")
            .expect(2, &["s.yaml:9", &reason, "other containers would also run out"]);
    }
    single_node.scenario(&faults(&["disk-full: {nodes: all, path: /own}"]));
    single_node.home.run("plan s.yaml").expect(0, &[]);
}

/// Only the agent can see where a symbolic link leads.
#[test]
fn symlink_to_a_shared_disk_is_detected_before_writing() {
    if !engine() {
        return;
    }
    let single_node = SingleNode::with("--tmpfs /own:size=8m");
    let pid = SingleNode::inspect(&single_node.name, ".State.Pid");
    let private_path = std::path::Path::new("/proc").join(pid).join("root").join("own");
    std::os::unix::fs::symlink("/data", private_path.join("link")).unwrap();
    single_node.scenario("  - {at: 1s, for: 1s, inject: {disk-full: {nodes: all, path: /own/link, at_most: 1TiB}}}\n");
    single_node
        .home
        .run("run s.yaml")
        .expect(3, &["/own/link cannot be filled", "the engine's data"]);
}

#[test]
fn heal_contacts_only_the_engine_of_the_run() {
    if !engine() {
        return;
    }
    let single_node = SingleNode::start();
    single_node.scenario(&faults(&["kill: {nodes: all}"]));
    single_node.abandon_drill(1);
    let journal = single_node.home.run_folder().join("journal.jsonl");
    let text = fs::read_to_string(&journal).unwrap();
    let id = docker("info --format {{.ID}}");
    assert!(text.contains(&id), "{text}");
    fs::write(&journal, text.replace(&id, "another")).unwrap();
    single_node
        .home
        .run("heal --machine")
        .expect(4, &["engine another", &id, "nothing was changed"]);
    assert!(!runs(&single_node.name));
    fs::write(&journal, text).unwrap();
    let mut heal = single_node.home.command("heal --machine");
    heal.env("DOCKER_HOST", "unix:///nowhere.sock");
    single_node.home.run_command(heal).expect(0, &["started", "healed"]);
    assert!(runs(&single_node.name));
}

#[test]
fn container_stopped_by_a_user_stays_stopped() {
    if !engine() {
        return;
    }
    let single_node = SingleNode::start();
    single_node.scenario(&faults(&["kill: {nodes: all}"]));
    single_node.abandon_drill(1);
    docker(&format!("start {}", single_node.name));
    docker(&format!("stop --time 0 {}", single_node.name));
    single_node
        .home
        .run("heal --machine")
        .expect(0, &["left", "not because of the drill", "healed"]);
    assert!(!runs(&single_node.name));
}

#[test]
fn limit_changed_by_a_user_is_kept() {
    if !engine() {
        return;
    }
    let quota = |name: &str| {
        let pid = SingleNode::inspect(name, ".State.Pid");
        containers::limits(&pid)
    };
    let limit = "cpu-limit: {nodes: all, cpus: 0.5}";
    // The heal at the end of a drill.
    let single_node = SingleNode::with("--cpus 0.9 --memory 500m");
    single_node.scenario(&format!("  - {{at: 1s, for: 4s, inject: {{{limit}}}}}\n"));
    let mut drill = single_node.home.start("run s.yaml");
    drill.wait_for("fault 1: injected");
    docker(&format!("update --cpus 0.7 {}", single_node.name));
    drill.end().expect(3, &["the fault ended early", "lifted its limit"]);
    assert!(quota(&single_node.name).contains("70000"), "{}", quota(&single_node.name));
    // The heal by `firedrill heal`, which restores only the memory limit, because the user did not change it.
    let memory = "memory-limit: {nodes: all, limit: 300MiB}";
    single_node.scenario(&faults(&[limit, memory]));
    fs::remove_dir_all(single_node.home.path("reports")).unwrap();
    single_node.abandon_drill(2);
    docker(&format!("update --cpus 0.8 {}", single_node.name));
    single_node.home.run("heal --machine").expect(0, &["healed"]);
    let now = quota(&single_node.name);
    assert!(now.contains("80000") && now.contains("524288000"), "{now}");
}

mod long {
    use super::*;

    #[test]
    fn size_limited_volume_is_filled_and_its_other_users_are_listed() {
        if !engine() {
            return;
        }
        let name = format!("small-{:08x}", rand::random::<u32>());
        docker(&format!(
            "volume create --opt type=tmpfs --opt device=tmpfs --opt o=size=8m {name}"
        ));
        let options = format!("--volume {name}:/small");
        let single_node = SingleNode::with(&options);
        let other = format!("{}-other", single_node.name);
        single_node.run(&other, &options);
        single_node
            .scenario("  - {at: 1s, for: 1s, inject: {disk-full: {nodes: all, path: /small}}}\n");
        let shared = format!("writes also fail in {other}");
        single_node.home.run("plan s.yaml").expect(0, &[&shared]);
        single_node
            .home
            .run("run s.yaml -v")
            .expect(0, &[&shared, "/small is full", "/small has room"]);
        drop(single_node);
        try_docker(&format!("volume rm {name}"));
    }

    #[test]
    fn killed_container_is_not_restarted_next_to_its_replacement() {
        if !engine() {
            return;
        }
        for renamed in [true, false] {
            let single_node = SingleNode::with("--volume NAME:/data");
            single_node.scenario(&faults(&["kill: {nodes: all}"]));
            single_node.abandon_drill(1);
            let name = &single_node.name;
            let other = format!("{}-other", single_node.name);
            if renamed {
                docker(&format!("rename {name} {other}"));
                single_node.run(name, "");
            } else {
                single_node.run(&other, "--volume NAME:/data");
            }
            let old = if renamed { &other } else { name };
            let reason =
                if renamed { "now has the same name" } else { "now writes to the same volume" };
            single_node.home.run("heal --machine").expect(0, &["left", reason, "healed"]);
            assert!(!runs(old));
            single_node.home.run("heal --machine").expect(0, &["nothing to heal"]);
        }
    }

    /// The nodes run from an image of this binary, so this image exists before the drill, which uses and keeps it. The
    /// image of another binary is loaded for the drill and removed afterwards.
    #[test]
    fn plan_and_run_leave_no_image_or_container() {
        let Some(engine) = Engine::start(&[]) else { return };
        let single_node = SingleNode::start();
        single_node
            .scenario("  - {at: 1s, for: 1s, inject: {latency: {nodes: all, latency: 20ms}}}\n");
        let another = single_node.home.path("another");
        let mut binary = fs::read(env!("CARGO_BIN_EXE_firedrill")).unwrap();
        binary.push(0);
        fs::write(&another, binary).unwrap();
        fs::set_permissions(&another, fs::Permissions::from_mode(0o755)).unwrap();
        let exists = || {
            ["images --all", "ps --all", "volume ls"].map(|what| docker(&format!("{what} --quiet")))
        };
        let before = exists();
        let private_path = env!("CARGO_BIN_EXE_firedrill");
        for (binary, command) in
            [(private_path, "plan"), (private_path, "run"), (another.to_str().unwrap(), "plan")]
        {
            let mut firedrill = engine.inside(binary);
            firedrill.args([command, "s.yaml"]).current_dir(single_node.home.path("."));
            firedrill.args((command == "run").then_some("--yes"));
            firedrill
                .env("DOCKER_HOST", format!("unix://{}", engine.path("docker.sock").display()));
            single_node.home.run_command(firedrill).expect(0, &[]);
            assert_eq!(exists(), before, "{binary} {command}");
        }
    }

    #[test]
    fn node_log_contains_only_output_from_the_drill() {
        if !engine() {
            return;
        }
        let single_node = SingleNode::start();
        let before = docker(&format!("logs --timestamps {}", single_node.name));
        single_node.scenario("  - {at: 1s, for: 1s, inject: {kill: {nodes: all}}}\n");
        std::thread::sleep(std::time::Duration::from_millis(1100)); // logs are selected by second
        single_node.home.run("run s.yaml").expect(0, &[]);
        let log =
            single_node.home.run_folder().join("nodes").join(format!("{}.log", single_node.name));
        let log = fs::read_to_string(log).unwrap();
        assert!(
            !log.is_empty() && before.lines().all(|line| !log.contains(line)),
            "{before}\n--\n{log}"
        );
    }
}
