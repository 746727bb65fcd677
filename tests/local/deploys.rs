//! Deploys of real processes on this machine.

use crate::recovery::{assert_case, case, command, home, run};
use firedrill_testkit::{Home, repository};

const VERSIONS: &str = "fault 1 deploy: versions";

/// Writes `s.yaml`: two nodes of the group `web`, which append their `VERSION` to a file at each start.
fn web(faults: &str) -> Option<Home> {
    let home = home("python3")?;
    let script = r#"echo "$3 $VERSION" >>"$4/starts"
[ "$VERSION" != broken ] || { echo "no such setting"; exit 3; }
exec python3 -m http.server --bind "$1" "$2" --directory "$4""#;
    let script = home.write("web", script);
    let folder = home.path(".");
    let scenario = format!(
        "name: web
target:
  local:
    groups:
      web:
        count: 2
        command: [sh, {}, '{{listen.client.host}}', '{{listen.client.port}}', '{{name}}', {}]
        env: {{VERSION: old}}
workload: {{client: {{http: {{url: 'http://{{address}}/web'}}}}, model: requests, rate: 20/s}}
steady_state: {{window: 1s}}
faults: [{faults}]
checks: [{{availability: {{at_least: 10%}}}}]
recover: 3s
",
        script.display(),
        folder.display()
    );
    home.write("s.yaml", &scenario);
    Some(home)
}

/// The versions with which a node has started.
fn starts(home: &Home, node: &str) -> Vec<String> {
    home.read("starts")
        .lines()
        .filter_map(|line| Some(line.strip_prefix(node)?.trim().into()))
        .collect()
}

#[test]
fn version_that_does_not_start_is_rolled_back_at_once() {
    let Some(home) =
        web("{at: 2s, for: 10m, inject: {deploy: {env: {VERSION: broken}, rollback: false}}}")
    else {
        return;
    };
    run(&home, "s.yaml", &[]).expect(1, &["the new version does not start on web1"]);
    assert_case(&home, VERSIONS, "deploy-failed", "web1: no such setting");
    assert_eq!(starts(&home, "web1"), ["old", "broken", "old"]);
    assert_eq!(starts(&home, "web2"), ["old"]);
}

#[test]
fn same_version_is_a_rolling_replacement() {
    let Some(home) = web(
        "{at: 2s, inject: {deploy: {env: {VERSION: old}, at_once: true, pause: 2s, rollback: false}}}",
    ) else {
        return;
    };
    run(&home, "s.yaml", &[]).expect(0, &["deployed what the nodes already ran"]);
    let injection = case(&home, "fault 1 deploy: injected")["summary"].to_string();
    assert!(injection.ends_with(" s\"") && !injection.contains(" 0.0 "), "{injection}");
    assert_eq!(case(&home, VERSIONS)["figures"]["new_errors"], 0.0);
}

mod long {
    use firedrill_record::history::Record;
    use std::time::Duration;

    use firedrill_record::history::Time;
    use firedrill_record::history::deploys::DeployStep;
    use firedrill_record::history::run::find_history;
    use firedrill_testkit::RunOutput;
    use firedrill_testkit::witness::{ObservedWrites, Witness};

    use super::*;

    /// A home in which the shipped scenarios find this folder of `target`, which `.ci/run long` installs.
    fn with_program(folder: &str) -> Option<Home> {
        let home = home("sh")?;
        std::os::unix::fs::symlink(repository().join("target"), home.path("target")).unwrap();
        let is_installed = home.path("target").join(folder).exists();
        if !is_installed {
            println!("skipped: target/{folder} is not installed");
        }
        is_installed.then_some(home)
    }

    /// Runs a drill next to an independent client of these nodes. Also returns the times of the deploy's steps.
    fn witnessed(
        home: &Home,
        (protocol, nodes): (&str, &[&str]),
        setting: &str,
    ) -> (RunOutput, ObservedWrites, Vec<[Duration; 2]>) {
        let addresses: Vec<_> =
            nodes.iter().map(|node| format!("{{nodes.{node}.client}}")).collect();
        let announce = format!(
            "initialize=[{{run: [sh, -c, 'echo {} >new; mv new address']}}]",
            addresses.join(",")
        );
        let file = format!("scenarios/deploy/{protocol}.yaml");
        let witness = Witness::start_writer(home, protocol);
        let output = home.run_command(command(home, &file, &[&announce, setting]));
        let run = Record::read(&find_history(&home.runs().pop().unwrap()).unwrap()).unwrap();
        let origin: jiff::Timestamp = run.header.began.parse().unwrap();
        let times = |step: &DeployStep| [step.from, step.to].map(|at| at.since(Time::ZERO));
        (
            output,
            witness.end_writer(origin.as_duration().as_secs_f64()),
            run.deploys.iter().map(times).collect(),
        )
    }

    #[test]
    fn redis_is_upgraded_and_cannot_be_rolled_back() {
        for has_rollback in [false, true] {
            let Some(home) = with_program("new-redis") else { return };
            let setting = format!("faults.0.inject.deploy.rollback={has_rollback}");
            let (output, seen, steps) = witnessed(&home, ("redis", &["db"]), &setting);
            let is_served_after = |step: &[Duration; 2]| seen.successes.last() > Some(&step[1]);
            assert!(
                seen.missing == 0 && seen.successes[0] < steps[0][0] && is_served_after(&steps[0]),
                "{seen:?}"
            );
            assert_eq!(steps.last().is_some_and(is_served_after), !has_rollback, "{seen:?}");
            if has_rollback {
                output.expect(1, &[]);
                assert_case(&home, VERSIONS, "rollback-failed", "Can't handle RDB format version");
            } else {
                output.expect(0, &["ok    lost-writes"]);
            }
        }
    }

    #[test]
    fn etcd_is_upgraded_without_a_lost_write() {
        let Some(home) = with_program("new-etcd") else { return };
        let (output, seen, steps) = witnessed(&home, ("etcd", &["n1", "n2", "n3"]), "recover=5s");
        output.expect(0, &["replaced 3 nodes", "ok    lost-writes"]);
        assert!(seen.missing == 0 && seen.successes[0] < steps[0][0], "{seen:?}");
        assert!(seen.successes.last() > steps.last().map(|step| &step[1]), "{seen:?}");
        let log = std::fs::read_to_string(home.runs().pop().unwrap().join("nodes/n3.log")).unwrap();
        assert!(
            log.contains("etcd Version: 3.4") && log.contains(r#""etcd-version":"3.5"#),
            "{log}"
        );
    }

    #[test]
    fn killed_node_returns_in_its_current_version() {
        let faults = "{at: 2s, for: 12s, inject: {deploy: {nodes: web/all, env: {VERSION: new}, pause: 2s, before: [touch, migrated]}}}, \
                      {at: 9s, for: 1s, inject: {kill: {nodes: web1}}}";
        let Some(home) = web(faults) else { return };
        run(&home, "s.yaml", &[]).expect(0, &["replaced 2 nodes in", "step `migration` took"]);
        assert!(starts(&home, "web1").ends_with(&["old", "new", "new", "old"].map(String::from)));
        assert!(home.path("migrated").exists());
        assert_case(&home, VERSIONS, "ok", "phase rolled back");
        assert!(!home.read("j.json").contains("same-version"));
    }

    #[test]
    fn missing_program_and_failed_migration_replace_no_node() {
        let Some(home) = web("{at: 2s, for: 10m, inject: {deploy: {command: [./missing]}}}") else {
            return;
        };
        let drill = home.start_command(command(&home, "s.yaml", &[]));
        drill.end().expect(3, &["cannot find `./missing`"]);
        let migration = "faults.0.inject.deploy={env: {VERSION: new}, before: ['false']}";
        run(&home, "s.yaml", &[migration])
            .expect(1, &["step `migration` failed, so no node was replaced"]);
        assert!(!home.read("starts").contains("new"));
    }
}
