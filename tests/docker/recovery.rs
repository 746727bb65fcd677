//! Drills of disaster recovery in containers.

use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::os::unix::process::CommandExt;
use std::process::Command;

use firedrill_testkit::containers::{docker, engine, try_docker};
use firedrill_testkit::{Home, eventually, repository};
use rustix::process::Signal;

pub fn home() -> Option<Home> {
    let home = engine().then(Home::new)?;
    std::os::unix::fs::symlink(repository().join("scenarios"), home.path("scenarios")).unwrap();
    Some(home)
}

pub fn command(home: &Home, file: &str, settings: &[&str]) -> Command {
    let mut command = home.command(&format!("run {file} --yes"));
    command.args(settings.iter().flat_map(|setting| ["--set", *setting]));
    command
}

fn shipped(system: &str) -> String {
    format!("scenarios/disaster-recovery/docker/{system}.yaml")
}

pub fn assert_no_volume(home: &Home) {
    let run = home.runs().pop().unwrap().file_name().unwrap().to_string_lossy().into_owned();
    eventually("the project is removed", || {
        let left = docker("volume ls --quiet") + &docker("ps --all --format {{.Names}}");
        if left.contains(&run) { Err(left) } else { Ok(()) }
    });
    home.assert_nothing_left();
}

fn assert_restored(system: &str) {
    let Some(home) = home() else { return };
    let wide = ["checks.0.data-loss.at_most=20s", "faults.0.at=25s"];
    home.run_command(command(&home, &shipped(system), &wide)).expect(0, &["ok    data-loss"]);
    assert_no_volume(&home);
}

#[test]
fn redis_is_restored_from_this_machine() {
    assert_restored("redis");
}

/// A Redis server with a volume, which belongs to the user.
struct Server(String);

impl Server {
    fn start(volume: Option<&str>) -> Server {
        let name = format!("tested-{:08x}", rand::random::<u32>());
        let volume = volume.unwrap_or(&name);
        docker(&format!(
            "run --detach --name {name} --volume {volume}:/var/lib/redis --entrypoint redis-server firedrill/redis --protected-mode no"
        ));
        Server(name)
    }

    fn ask(&self, command: &str) -> String {
        docker(&format!("exec {} redis-cli {command}", self.0))
    }

    fn target(&self) -> String {
        format!("{{docker: {{containers: [{}], ports: {{client: 6379}}}}}}", self.0)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        try_docker(&format!("rm --force {}", self.0));
        try_docker(&format!("volume rm {}", self.0));
    }
}

#[test]
fn volumes_of_the_user_outlast_a_disaster_and_a_killed_runner() {
    let Some(home) = home() else { return };
    let server = Server::start(None);
    server.ask("save");
    let contents = || docker(&format!("exec {} md5sum dump.rdb", server.0));
    let before = contents();
    let compose = |mount: &str| {
        let text = format!(
            "version: '2.4'\nservices:\n  redis:\n    image: firedrill/redis\n    entrypoint: [redis-server, --protected-mode, 'no']\n    \
             volumes: ['{mount}:/var/lib/redis']\nvolumes: {{data: {{external: true, name: {}}}}}\n",
            server.0
        );
        home.write("compose.yaml", &text);
    };
    home.write(
        "s.yaml",
        "name: lost\ntarget: {docker: {compose: compose.yaml, ports: {client: 6379}}}\nworkload: {client: redis, model: set, rate: 20/s}\n\
         faults: [{at: 3s, inject: {disaster: {nodes: all, restore: [{run: [sleep, '999'], in: all}]}}}]\n",
    );
    std::fs::create_dir(home.path("mine")).unwrap();
    compose("./mine");
    home.run("plan s.yaml").expect(2, &["destroys data only in volumes that this run created"]);
    compose("data");
    home.start_command(command(&home, "s.yaml", &[]))
        .wait_for("restore: sleep")
        .signal(Signal::KILL);
    assert_no_volume(&home);
    assert_eq!(contents(), before);
}

#[test]
fn credentials_are_removed_also_by_the_watchdog() {
    let Some(home) = home() else { return };
    let server = Server::start(None);
    let text = format!(
        "name: users\ntarget: {}\nworkload: {{client: redis, model: access, rate: 20/s}}\nduration: 3s\n",
        server.target()
    );
    home.write("s.yaml", &text);
    let users = |are_some: bool| {
        let all = server.ask("acl users");
        if all.contains("firedrill_") == are_some { Ok(()) } else { Err(all) }
    };
    home.start("run s.yaml --yes")
        .wait_for("removed the drill's credentials")
        .wait_for("target restored");
    users(false).unwrap();
    let mut drill = home.start("run s.yaml --yes --set duration=5m");
    drill.wait_for("load begins");
    users(true).unwrap();
    drill.signal(Signal::KILL);
    eventually("the users are removed", || users(false));
    home.assert_nothing_left();
}

#[test]
fn clear_text_is_found_between_containers_and_in_volumes() {
    let Some(home) = home() else { return };
    let service = |name: &str, options: &str| {
        format!(
            "  {name}:\n    image: firedrill/redis\n    volumes: [/var/lib/redis]\n    entrypoint: [redis-server, --protected-mode, 'no', {options}]\n"
        )
    };
    let services = service("a", "--appendonly, 'yes', --repl-diskless-sync-delay, '0'")
        + &service("b", "--replicaof, a, '6379'");
    home.write("compose.yaml", &format!("version: '2.4'\nservices:\n{services}"));
    home.write(
        "s.yaml",
        "name: clear\ntarget: {docker: {compose: compose.yaml, ports: {client: 6379}}}\nworkload: {client: redis, model: set, rate: 20/s}\n\
         duration: 8s\nchecks: [{no-plaintext: {in: [links, data]}}, {no-plaintext: {in: [logs]}}]\n",
    );
    home.run("run s.yaml --yes")
        .expect(1, &["links (a to b)", "data: a:/var/lib/redis/", "ok    no-plaintext 2"]);
}

mod long {
    use super::*;

    #[test]
    fn postgres_is_restored_in_its_volume() {
        assert_restored("postgres");
    }

    #[test]
    fn etcd_is_restored_in_its_volume() {
        assert_restored("etcd");
    }

    #[test]
    fn watchdog_removes_the_project_during_a_restore_step() {
        let Some(home) = home() else { return };
        let step = "faults.0.inject.disaster.restore=[{run: [sleep, '600'], in: all}]";
        let mut drill = home.start_command(command(&home, &shipped("redis"), &[step]));
        drill.wait_for("restore: sleep 600");
        let run = home.run_folder().file_name().unwrap().display().to_string();
        eventually("the step runs", || {
            let names = docker("ps --format {{.Names}}");
            names.contains(&format!("{run}-restore")).then_some(()).ok_or(names)
        });
        drill.signal(Signal::KILL);
        assert_no_volume(&home);
        assert!(!docker("network ls").contains(&run));
    }

    #[test]
    fn watchdog_of_another_user_than_root_removes_the_backups_of_containers() {
        let Some(home) = home() else { return };
        if !rustix::process::geteuid().is_root() || std::env::var_os("DOCKER_HOST").is_some() {
            println!("skipped: needs root and the standard engine");
            return;
        }
        // That user may not be allowed to enter the repository.
        std::fs::copy(firedrill_testkit::binary(), home.path("firedrill")).unwrap();
        home.write(
            "compose.yaml",
            "services: {db: {image: 'debian:bookworm', command: [sleep, '600'], stop_signal: SIGKILL}}",
        );
        home.write(
            "s.yaml",
            "name: backups\ntarget: {docker: {compose: compose.yaml}}\ninject_only: true\nfaults: [{at: 5m, for: 1s, inject: {pause: {nodes: db}}}]\n\
             backup: {run: [sh, -c, 'mkdir -p {backups}/d; touch {backups}/d/f'], in: all, every: 1s}\n",
        );
        let group = std::fs::metadata("/var/run/docker.sock").unwrap().gid();
        for folder in ["", "tmp"] {
            std::os::unix::fs::chown(home.path(folder), Some(65534), None).unwrap();
        }
        let mut command = Command::new(home.path("firedrill"));
        command.args(["run", "s.yaml", "--yes"]).uid(65534).gid(group).current_dir(home.path(""));
        command
            .env("TMPDIR", home.path("tmp"))
            .env("HOME", home.path(""))
            .env("FIREDRILL_STATE_DIR", home.path("state"));
        let mut drill = home.start_command(command);
        drill.wait_for("backup: sh");
        let data = home
            .path(&format!("tmp/firedrill-{}", home.run_folder().file_name().unwrap().display()));
        eventually("the backup exists", || firedrill_testkit::exists(&data.join(".backups/d/f")));
        // A folder of the user that a program has made read-only.
        std::fs::create_dir_all(data.join("cache/module")).unwrap();
        std::os::unix::fs::chown(data.join("cache"), Some(65534), None).unwrap();
        std::fs::set_permissions(data.join("cache"), std::fs::Permissions::from_mode(0o555))
            .unwrap();
        drill.signal(Signal::KILL);
        assert_no_volume(&home);
    }

    #[test]
    fn copy_that_shares_something_with_the_source_is_refused() {
        let Some(home) = home() else { return };
        let server = Server::start(None);
        let other = Server::start(Some(&server.0));
        let address = docker(&format!(
            "inspect --format {{{{.NetworkSettings.Networks.bridge.IPAddress}}}} {}",
            server.0
        ));
        let address = format!("{{address: '{}:6379'}}", address.trim());
        for (into, shared) in
            [(server.target(), "container"), (other.target(), "volume"), (address, "the address")]
        {
            let text = format!(
                "name: copy\ntarget: {}\nworkload: {{client: redis, model: set, rate: 20/s}}\nchecks: [{{data-loss: {{at_most: 1s}}}}]\nrecover: 1s\nfaults: [{{at: 3s, inject: \
                 {{restore-copy: {{run: [touch, ran], into: {into}, cleanup: [touch, ran]}}}}}}]\n",
                server.target()
            );
            home.write("s.yaml", &text);
            home.run("run s.yaml --yes").expect(3, &[&format!("the copy shares {shared}")]);
            assert!(!home.path("ran").exists());
        }
    }

    #[test]
    fn files_outside_volumes_are_searched() {
        let Some(home) = home() else { return };
        let script = "(sleep 1; redis-cli monitor | tee /run/app/a.log >/var/log/b.log) & \
                      exec redis-server --protected-mode no --appendonly yes --dir /opt";
        let service = "image: firedrill/redis, user: root, tmpfs: [/run/app]";
        home.write(
            "compose.yaml",
            &format!(
                "version: '2.4'\nservices:\n  a: {{{service}, entrypoint: [sh, -c, '{script}']}}"
            ),
        );
        home.write(
            "s.yaml",
            "name: clear\ntarget: {docker: {compose: compose.yaml, ports: {client: 6379}}}\n\
             workload: {client: redis, model: set, rate: 40/s}\nduration: 5s\n\
             checks: [{no-plaintext: {in: [logs]}}, {erasure: {within: 1s, in: [data]}}]\n",
        );
        home.run("run s.yaml --yes")
            .expect(1, &["logs: a:/run/app/a.log", "logs: a:/var/log/b.log", "still in the data"]);
    }
}
