//! Deploys and recreated containers in the drill's own Compose project.

use rustix::process::Signal;

use crate::recovery::{assert_no_volume, command, home};
use firedrill_testkit::containers::docker;
use firedrill_testkit::{Home, RunOutput};

/// Redis with two replicas of its service, an anonymous volume and two networks. It logs that volume, and what
/// its image sets.
const COMPOSE: &str = r#"services:
  db:
    image: firedrill/redis
    scale: 2
    entrypoint: [sh, -c, 'grep -o "volumes/[0-9a-f]*/_data" /proc/self/mountinfo; echo "release $$RELEASE"; exec redis-server --protected-mode no $$FLAGS']
    volumes: [/var/lib/redis]
    networks: [a, b]
    restart: always
networks: {a: {}, b: {}}
"#;

/// Writes `s.yaml`, whose clients use `db-1`.
fn redis(faults: &str) -> Option<Home> {
    let home = home()?;
    home.write("compose.yaml", COMPOSE);
    let scenario = format!(
        "name: deploy
target: {{docker: {{compose: compose.yaml, ports: {{client: 6379}}, groups: {{used: [db-1]}}}}}}
workload: {{group: used, client: redis, model: set, rate: 30/s, keys: 2}}
steady_state: {{window: 1s, success: 50%, rate: 30%}}
faults: [{faults}]
checks: [lost-writes]
recover: 4s
"
    );
    home.write("s.yaml", &scenario);
    Some(home)
}

/// Runs the drill, and asserts that its volumes are gone. Those of other tests may come and go meanwhile.
fn run(home: &Home, settings: &[&str]) -> RunOutput {
    let output = home.run_command(command(home, "s.yaml", settings));
    assert_no_volume(home);
    let log = read(home, "nodes/db-1.log");
    let volumes = docker("volume ls --quiet");
    assert!(log.contains("/_data"), "{log}");
    assert_eq!(volumes.lines().find(|name| log.contains(&format!("volumes/{name}/"))), None);
    output
}

fn read(home: &Home, file: &str) -> String {
    std::fs::read_to_string(home.runs().pop().unwrap().join(file)).unwrap()
}

#[test]
fn one_replica_gets_another_image_and_keeps_its_data() {
    let faults = "{at: 2s, for: 5s, inject: {deploy: {nodes: db-1, image: 'firedrill/redis-of-tests:2'}}}, \
                  {at: 16s, for: 1s, inject: {restart: {nodes: db-1, recreate: true}}}";
    let Some(home) = redis(faults) else { return };
    let base = docker("create --env RELEASE=2 firedrill/redis");
    docker(&format!("commit {} firedrill/redis-of-tests:2", base.trim()));
    docker(&format!("rm {}", base.trim()));
    run(&home, &[]).expect(0, &["runs firedrill/redis-of-tests:2", "ok    lost-writes"]);
    let releases = |node: &str| {
        let log = read(&home, &format!("nodes/{node}.log"));
        log.lines()
            .filter_map(|line| Some(line.split_once("Z release")?.1.trim().to_string()))
            .collect::<Vec<_>>()
    };
    assert_eq!(
        (releases("db-1"), releases("db-2").len()),
        (["", "2", "", ""].map(String::from).into(), 1)
    );
    assert!(read(&home, "report.json").contains("its new container has moved from"));
}

#[test]
fn new_container_has_the_configs_secrets_and_hooks_of_compose() {
    let Some(home) = redis("{at: 2s, for: 3s, inject: {deploy: {env: {RELEASE: '2'}, pause: 0s}}}")
    else {
        return;
    };
    let compose = r#"services:
  db:
    image: firedrill/redis
    entrypoint:
      - sh
      - -c
      - |
        until [ -s /tmp/hook ]; do sleep 0.1; done
        set -- /etc/db.conf /run/secrets/token /tmp/hook
        echo files $$(stat -c %a:%u "$$@") $$(cat "$$@")
        exec redis-server --protected-mode no
    configs: [{source: db, target: /etc/db.conf, mode: 0445}]
    secrets: [token]
    post_start: [{command: [sh, -c, 'echo $$WORD >hook; [ "$$RELEASE" != 3 ]'], user: root, working_dir: /tmp, environment: {WORD: c}}]
    volumes: [/var/lib/redis]
configs: {db: {content: "a$$ "}}
secrets: {token: {environment: FROM_FILE}}
"#;
    home.write("compose.yaml", compose);
    home.write(".env", "FROM_FILE=b\n");
    let run = |release| {
        let settings = [
            "target.docker.groups.used=[db]",
            &format!("faults.0.inject.deploy.env.RELEASE={release}"),
        ];
        home.run_command(command(&home, "s.yaml", &settings))
    };
    run(2).expect(0, &[]);
    let log = read(&home, "nodes/db.log");
    assert_eq!(log.matches("files 445:0 444:0 644:0 a$ bc").count(), 3, "{log}");
    run(3).expect(1, &["its post-start hook failed"]);
}

#[test]
fn pre_start_hook_runs_once_for_each_version() {
    let Some(home) = redis("{at: 2s, for: 3s, inject: {deploy: {env: {RELEASE: '2'}, pause: 0s}}}")
    else {
        return;
    };
    let compose = r#"services:
  db:
    image: firedrill/redis
    scale: 2
    entrypoint: [sh, -c, 'echo migrations $$(cat /shared/log) end; exec redis-server --protected-mode no']
    environment: {RELEASE: '1'}
    pre_start: [{command: [sh, -c, 'echo $$RELEASE >>log; echo checked; [ $$RELEASE != 3 ]'], image: firedrill/web, user: root, working_dir: /shared}]
    volumes: [shared:/shared, /var/lib/redis]
volumes: {shared: {}}
"#;
    home.write("compose.yaml", compose);
    let run = |release| {
        let setting = format!("faults.0.inject.deploy.env.RELEASE={release}");
        home.run_command(command(&home, "s.yaml", &[&setting]))
    };
    run(2).expect(0, &[]);
    for node in ["db-1", "db-2"] {
        let log = read(&home, &format!("nodes/{node}.log"));
        let starts = ["1", "1 2", "1 2 1"].map(|list| format!("migrations {list} end"));
        assert!(starts.iter().all(|start| log.contains(start)), "{log}");
    }
    run(3).expect(1, &["its pre-start hook failed", "checked"]);
}

#[test]
fn nothing_remains_after_sigkill_during_a_rollout() {
    let Some(home) =
        redis("{at: 2s, for: 10m, inject: {deploy: {env: {RELEASE: '2'}, pause: 0s}}}")
    else {
        return;
    };
    let mut drill = home.start_command(command(&home, "s.yaml", &[]));
    drill.wait_for("db-1 was replaced");
    drill.signal(Signal::KILL);
    assert_no_volume(&home);
}

mod long {
    use firedrill_record::history::Record;
    use firedrill_record::history::Time;
    use firedrill_record::history::run::find_history;
    use firedrill_testkit::witness::Witness;

    use super::*;

    #[test]
    fn new_format_of_the_chat_fails_only_while_both_versions_run() {
        for format in [2, 1] {
            let Some(home) = home() else { return };
            let announce =
                "initialize=[{run: [sh, -c, 'echo {nodes.lb.client} >new; mv new address']}]";
            let settings = [announce, &format!("faults.0.inject.deploy.env.FORMAT={format}")];
            let witness = Witness::start_writer(&home, "chat");
            let output =
                home.run_command(command(&home, "scenarios/chat-api/new-format.yaml", &settings));
            let run = Record::read(&find_history(&home.runs().pop().unwrap()).unwrap()).unwrap();
            let origin: jiff::Timestamp = run.header.began.parse().unwrap();
            let seen = witness.end_writer(origin.as_duration().as_secs_f64());
            let [start, end] = [run.deploys[0].from, run.deploys.last().unwrap().to]
                .map(|at| at.since(Time::ZERO));
            assert!(
                seen.missing == 0
                    && seen.successes[0] < start
                    && seen.successes.last() > Some(&end),
                "{seen:?}"
            );
            let unreadable: Vec<_> =
                seen.errors.iter().filter(|(_, error)| error.contains("status 500")).collect();
            assert!(unreadable.iter().all(|(at, _)| (start..end).contains(at)), "{seen:?}");
            assert_eq!(unreadable.is_empty(), format == 1, "{seen:?}");
            if format == 1 {
                output.expect(0, &[]);
                continue;
            }
            let output = output.expect(
                1,
                &["FAIL  availability", "status 500", "phase mixed", "ok    lost-writes"],
            );
            let count = |phase| output.out.matches(phase).count();
            assert_eq!([count("phase mixed"), count("phase new")], [1, 0], "{}", output.out);
        }
    }

    #[test]
    fn crash_loop_fails_with_its_log_and_a_missing_image_injects_nothing() {
        let Some(home) = redis("{at: 2s, for: 10m, inject: {deploy: {env: {FLAGS: --unknown}}}}")
        else {
            return;
        };
        run(&home, &["target.docker.ready.timeout=8s"]).expect(
            1,
            &["the new version does not start on db-1", "Bad directive", "db-1 was rolled back"],
        );
        let image = "faults.0.inject.deploy={image: 'localhost:1/missing'}";
        let output = home.run_command(command(&home, "s.yaml", &[image]));
        let output = output.expect(3, &["cannot find image localhost:1/missing"]);
        assert!(!output.out.contains("load begins"), "{}", output.out);
    }

    #[test]
    fn node_without_a_port_in_the_scenario_is_ready_when_it_listens_again() {
        let deploy =
            "{nodes: db, command: [sh, -c, 'sleep 4; exec redis-server --protected-mode no']}";
        let Some(home) = redis(&format!("{{at: 4s, for: 1s, inject: {{deploy: {deploy}}}}}"))
        else {
            return;
        };
        let service = "{image: firedrill/redis, entrypoint: [env], command: [redis-server, --protected-mode, 'no']}";
        home.write("compose.yaml", &format!("services: {{db: {service}, used: {service}}}"));
        let caller = "initialize=[{in: used, run: [sh, -c, 'redis-cli -h db -r -1 -i 0.05 ping >/dev/null 2>&1 &']}]";
        let target = "target={docker: {compose: compose.yaml, ports: {client: {used: 6379}}}}";
        home.run_command(command(&home, "s.yaml", &[caller, target, "recover=1s"]));
        let steps = read(&home, "run.jsonl");
        let step = steps.lines().find(|line| line.contains(r#""kind":"replaced""#)).unwrap();
        let step = &serde_json::from_str::<serde_json::Value>(step).unwrap()["deploy"];
        assert!(step["to"].as_f64().unwrap() - step["from"].as_f64().unwrap() >= 4e9, "{step}");
    }
}
