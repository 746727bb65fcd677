//! Tests that a drill of a Compose project removes and changes only what it created, and never the data of the user's
//! own project.

use std::fs;
use std::path::PathBuf;

use firedrill_testkit::Home;
use firedrill_testkit::containers::{IMAGE, docker, engine, try_docker};
use rustix::process::Signal;

/// A volume with data and a network that exist before the drill, both with fixed names.
struct Existing {
    home: Home,
    name: String,
}

impl Existing {
    fn new() -> Existing {
        let name = format!("precious-{:08x}", rand::random::<u32>());
        docker(&format!("volume create {name}"));
        docker(&format!("network create {name}"));
        let before = Existing { home: Home::new(), name };
        fs::write(before.data().join("mine"), "seven years of messages").unwrap();
        before
    }

    /// The volume's folder on the host.
    fn data(&self) -> PathBuf {
        docker(&format!("volume inspect --format {{{{.Mountpoint}}}} {}", self.name)).into()
    }

    fn write(&self, services: &str, faults: &str) {
        let name = &self.name;
        self.home.write(
            "compose.yaml",
            &format!(
                "services:\n{services}volumes: {{data: {{name: {name}}}}}\nnetworks: {{default: {{name: {name}}}}}\n"
            ),
        );
        self.home.write(
            "s.yaml",
            &format!(
                "name: owned\ntarget: {{docker: {{compose: compose.yaml, ports: {{client: 7000}}}}}}\nlease: 2s\n\
                 workload: {{client: store, model: register, workers: 20, rate: 25/s, keys: 5, timeout: 2s}}\n\
                 steady_state: {{window: 500ms, success: 1%, rate: 1%}}\nfaults:\n{faults}checks: [linearizable]\n"
            ),
        );
    }

    /// One node of the store with its data in the volume.
    fn store() -> String {
        format!(
            "  n1:\n    image: {IMAGE}\n    volumes: ['data:/data']\n    command: [store, --name, n1, --listen-client, \
             '0.0.0.0:7000', --listen-peer, '127.0.0.1:7001', --member, 'n1=127.0.0.1:7001', --data, /data]\n"
        )
    }

    fn assert_kept(&self) {
        let entries = fs::read_dir(self.data()).unwrap().flatten();
        let names: Vec<_> = entries.map(|entry| entry.file_name()).collect();
        assert_eq!(names, ["mine"], "the drill wrote nothing into the volume");
        let mine = fs::read_to_string(self.data().join("mine")).unwrap();
        assert_eq!(mine, "seven years of messages");
        docker(&format!("network inspect {}", self.name));
    }
}

impl Drop for Existing {
    fn drop(&mut self) {
        try_docker(&format!("volume rm {}", self.name));
        try_docker(&format!("network rm {}", self.name));
    }
}

#[test]
fn existing_volume_and_network_survive_the_heal_after_sigkill() {
    if !engine() {
        return;
    }
    let before = Existing::new();
    before.write(&Existing::store(), "  - {at: 1s, for: 60s, inject: {pause: {nodes: n1}}}\n");
    let mut drill = before.home.start("run s.yaml");
    drill.wait_for("fault 1: injected").signal(Signal::KILL);
    drill.end();
    let run = before.home.run_folder().file_name().unwrap().to_string_lossy().to_lowercase();
    let label = format!("label=com.docker.compose.project=firedrill-{run}");
    firedrill_testkit::eventually("the watchdog removes the project", || {
        let left = docker(&format!("ps --all --quiet --filter {label}"));
        if left.is_empty() { Ok(()) } else { Err(left) }
    });
    before.home.run("heal --machine");
    before.assert_kept();
    let volumes = docker(&format!("volume ls --quiet --filter {label}"));
    assert_eq!(volumes, "", "the drill's own volumes are removed");
}

/// The project has a fixed container name, a published port, a folder of settings, a folder that does not exist yet,
/// and a service that exits by itself. It is running while the same project is drilled.
#[test]
fn running_copy_of_the_project_is_not_disturbed() {
    if !engine() {
        return;
    }
    let before = Existing::new();
    let name = &before.name;
    let port = 20_000 + rand::random::<u16>() % 10_000;
    let more = format!(
        "    container_name: {name}\n    ports: ['127.0.0.1:{port}:7000']\n  migrate:\n    image: {IMAGE}\n    \
         command: [--version]\n"
    );
    let store = Existing::store()
        .replace("'data:/data'", "'data:/data', './settings:/settings', './logs:/logs'");
    before.write(&(store + &more), "  - {at: 1s, for: 1s, inject: {kill: {nodes: n1}}}\n");
    let scenario =
        before.home.read("s.yaml").replace("compose.yaml", "compose.yaml, services: [n1]");
    before.home.write("s.yaml", &scenario);
    before.home.write("settings/store.conf", "colour = blue");
    let compose = |arguments: &str| {
        let mut command = std::process::Command::new("docker-compose");
        command.args(["--project-name", name]).args(arguments.split_whitespace());
        let out = command.current_dir(before.home.path("")).output().unwrap();
        assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
    };
    compose("up --detach n1");
    fs::remove_dir(before.home.path("logs")).unwrap();
    let snapshot = || {
        docker(&format!("inspect --format {{{{.State.StartedAt}}}}{{{{.State.Running}}}} {name}"))
    };
    let running = snapshot();
    let files = || before.home.path("settings").read_dir().unwrap().count();
    before.home.run("plan s.yaml").expect(0, &["is used by container", "its own copy of"]);
    before.home.run("run s.yaml").expect(0, &["PASS"]);
    assert_eq!((snapshot(), files()), (running, 1));
    assert!(!before.home.path("logs").exists(), "the drill creates no folder on the host");

    // A drill must not start a second server on data that the running project writes to.
    let bound = before.home.read("compose.yaml").replace("./settings:", "./data:");
    before.home.write("compose.yaml", &bound);
    compose("up --detach n1");
    before.home.write("data/PG_VERSION", "15");
    let refused = before
        .home
        .run("run s.yaml")
        .expect(2, &["s.yaml:2:", "while the running container", "`project: "]);
    assert!(refused.out.is_empty());
    compose("down --timeout 0");
}

mod long {
    use super::*;

    #[test]
    fn existing_volume_and_network_survive_a_drill() {
        if !engine() {
            return;
        }
        let before = Existing::new();
        before.write(&Existing::store(), "  - {at: 1s, for: 1s, inject: {kill: {nodes: n1}}}\n");
        before.home.run("run s.yaml").expect(0, &["PASS"]);
        before.assert_kept();
    }
}
