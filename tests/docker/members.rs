//! Tests drills of databases whose projects also contain proxies, Sentinels and applications.
#![cfg(all(feature = "docker", feature = "postgres", feature = "redis"))]

use std::process::Command;

use firedrill_testkit::containers::{docker, engine, try_docker};
use firedrill_testkit::{Home, eventually};

/// The Sentinel names the primary by the container's address, while clients use its published port.
const REDIS: &str = r#"version: "2.4"
x-redis: &redis {image: firedrill/redis, stop_signal: SIGKILL}
services:
  primary:
    <<: *redis
    entrypoint: redis-server --protected-mode no --dir /tmp --repl-diskless-sync-delay 0
    ports: ["127.0.0.1::6379"]
  replica: {<<: *redis, entrypoint: redis-server --protected-mode no --dir /tmp --replicaof primary 6379}
  watch:
    <<: *redis
    depends_on: [primary]
    entrypoint: [sh, -c, 'printf "protected-mode no\nsentinel resolve-hostnames yes\nsentinel monitor mymaster primary 6379 1\n" >/tmp/s.conf; exec redis-sentinel /tmp/s.conf']
  worker: {<<: *redis, entrypoint: sleep infinity}
"#;

const POSTGRES: &str = r#"version: "2.4"
services:
  db:
    image: firedrill/patroni
    stop_signal: SIGKILL
    entrypoint: [sh, -c, 'initdb -N -A trust -D d >/dev/null && echo host all all all trust >>d/pg_hba.conf; exec postgres -D d -h "*"']
  proxy:
    image: firedrill/patroni
    depends_on: [db]
    stop_signal: SIGKILL
    entrypoint: [sh, -c, 'printf "listen pg\n mode tcp\n bind *:6432\n server db db:5432\n" >/tmp/h.cfg; exec /usr/sbin/haproxy -f /tmp/h.cfg']
"#;

/// A running Compose project; removed on drop.
struct Project {
    home: Home,
    name: String,
}

impl Project {
    fn up(file: &str) -> Project {
        let name = format!("members-{:08x}", rand::random::<u32>());
        let project = Project { home: Home::new(), name };
        project.home.write("compose.yaml", file);
        let out = project.compose("up --detach").output().unwrap();
        assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
        project
    }

    fn compose(&self, arguments: &str) -> Command {
        let mut command = Command::new("docker-compose");
        command.args(["--project-name", &self.name]).args(arguments.split_whitespace());
        command.current_dir(self.home.path(""));
        command
    }

    fn container(&self, service: &str) -> String {
        let label = "--filter label=com.docker.compose";
        docker(&format!("ps --quiet {label}.project={} {label}.service={service}", self.name))
    }

    /// Runs a drill until it is conclusive.
    fn drill(&self, ports: &str, workload: &str, rest: &str) -> firedrill_testkit::RunOutput {
        let scenario = format!(
            "name: members
target: {{docker: {{project: {}, ports: {ports}}}}}
workload: {{model: set, rate: 20/s, keys: 1, timeout: 5s, {workload}}}
steady_state: {{window: 900ms, success: 20%, rate: 10%}}
{rest}
",
            self.name
        );
        self.home.write("s.yaml", &scenario);
        self.home.run("run s.yaml --yes")
    }
}

impl Drop for Project {
    fn drop(&mut self) {
        let _ = self.compose("down --volumes --timeout 0").output();
    }
}

fn pause(nodes: &str) -> String {
    format!("faults: [{{at: 2s, for: 1s, inject: {{pause: {{nodes: {nodes}}}}}}}]\nrecover: 2s")
}

mod long {
    use super::*;

    #[test]
    fn only_servers_are_followers_and_only_a_failed_drill_leaves_its_keys() {
        if !engine() {
            return;
        }
        let project = Project::up(REDIS);
        let cli = format!("exec {} redis-cli", project.container("primary"));
        eventually("the replica is attached", || {
            let info = try_docker(&format!("{cli} info replication")).stdout;
            let info = String::from_utf8_lossy(&info).into_owned();
            if info.contains("state=online") { Ok(()) } else { Err(info) }
        });
        docker(&format!("{cli} set users 1"));
        let ports = "{client: {primary: 6379, replica: 6379}, sentinel: {watch: 26379}}";
        let checks = "checks: [convergence, {redundancy: {within: 60s}}]";
        let output =
            project.drill(ports, "client: redis", &format!("{}\n{checks}", pause("followers")));
        let same = "the same on 2 nodes; not replicas: watch, worker";
        let output =
            output.expect(0, &["primary leads", "pause replica", same, "removed the keys"]);
        assert!(!output.out.contains("pause replica, "), "{}", output.out);
        assert_eq!(docker(&format!("{cli} keys *")), "users");

        let failing = r#"duration: 2s
checks: [{exec: {command: [sh, -c, 'cat >/dev/null; echo "{\"verdict\": \"fail\", \"summary\": \"no\"}"']}}]"#;
        project
            .drill(ports, "client: redis", failing)
            .expect(1, &["kept the keys", "drill failed"]);
        assert!(docker(&format!("{cli} keys *")).contains("firedrill:members-"));

        docker(&format!("{cli} flushall"));
        project
            .drill(ports, "client: redis, keep: true", "duration: 2s\nchecks: [set]")
            .expect(0, &[]);
        assert!(docker(&format!("{cli} keys *")).contains("firedrill:members-"));
    }

    #[test]
    fn leader_is_the_server_behind_a_proxy() {
        if !engine() {
            return;
        }
        let project = Project::up(POSTGRES);
        for (ports, check) in [
            ("{client: {proxy: 6432}}", "set"),
            ("{client: {db: 5432, proxy: 6432}}", "convergence"),
        ] {
            let rest = format!("{}\nchecks: [{check}]", pause("leader"));
            let output = project.drill(ports, "client: postgres", &rest);
            output.expect(0, &["db leads", "pause db", "removed the rows"]);
        }
    }
}
