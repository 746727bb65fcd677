//! Tests systems that serve every client although they have permanently lost a member. The check `redundancy` must
//! report which member is missing, its state, and since when.

use std::process::Command;

use firedrill_testkit::{Home, RunOutput};

/// Kills a follower for one second. The check verifies that it returns.
const WORKLOAD: &str = r#"
steady_state: {window: 900ms, success: 20%, rate: 10%}
faults:
  - {at: 2s, for: 1s, inject: {kill: {nodes: follower}}}
checks: [{redundancy: {within: 3s}}, {lost-writes: {max: 0}}]
recover: 2s
"#;

/// A scenario with the embedded store, started by this shell command. `"$@"` stands for the store's own command line.
fn store(command: &str) -> String {
    let binary = env!("CARGO_BIN_EXE_firedrill");
    format!(
        "name: lost-member
target:
  local:
    zones: {{dc1: 1, dc2: 1, dc3: 1}}
    command: [sh, -c, '{command}', '{{data}}', {binary}, store, '--name={{name}}', '--data={{data}}',
      '--listen-client={{listen.client}}', '--listen-peer={{listen.peer}}', '--member={{peers}}']
    peers: '{{name}}={{address.peer}}'
    ready: {{timeout: 4s}}
workload: {{client: store, model: register, workers: 10, rate: 50/s, keys: 5, timeout: 500ms}}
{WORKLOAD}"
    )
}

/// The status and the summary of the check `redundancy` in the report.
fn redundancy(home: &Home, output: &RunOutput) -> (String, String) {
    let report: serde_json::Value = serde_json::from_str(&home.read("j.json")).unwrap();
    let cases = report["runs"][0]["cases"].as_array().unwrap();
    let case = cases.iter().find(|case| case["name"] == "redundancy");
    let case = case.unwrap_or_else(|| panic!("{}\n{}", output.out, output.err));
    let text = |field: &str| case[field].as_str().unwrap().to_string();
    (text("status"), text("summary"))
}

/// The node hangs when it is started the second time. It never listens, so the heal cannot be confirmed.
#[test]
fn node_that_hangs_after_a_restart_is_reported_missing() {
    let home = Home::new();
    let once = "if [ -e \"$0\"/was ]; then exec sleep 600; fi; mkdir -p \"$0\"; : >\"$0\"/was; exec \"$@\"";
    home.write("s.yaml", &store(once));
    let output = home.run("run s.yaml --json j.json");
    let output = output.expect(1, &["waiting for all members to catch up", "FAIL  lost-member"]);
    let (status, text) = redundancy(&home, &output);
    assert_eq!(status, "fail", "{text}");
    for part in
        [" is not back ", "allowed 3s: absent (", "not full since ", "the heal is not proven"]
    {
        assert!(text.contains(part), "no `{part}`: {text}");
    }
}

mod long {
    use super::*;

    /// Like an etcd member on an emptyDir: the member loses its data with its process, and the others do not accept it
    /// again.
    #[test]
    fn etcd_member_without_its_data_is_reported_missing() {
        if Command::new("etcd").arg("--version").output().is_err() {
            println!("skipped: etcd is not installed");
            assert!(std::env::var_os("CI").is_none(), "CI must have etcd");
            return;
        }
        let home = Home::new();
        let scenario = "name: lost-member
target:
  local:
    zones: {dc1: 1, dc2: 1, dc3: 1}
    command: [sh, -c, 'rm -rf \"$0\"/*; exec \"$@\"', '{data}', etcd, '--name={name}', '--data-dir={data}',
      '--listen-client-urls=http://{listen.client}', '--advertise-client-urls=http://{address.client}',
      '--listen-peer-urls=http://{listen.peer}', '--initial-advertise-peer-urls=http://{address.peer}',
      '--initial-cluster={peers}', '--initial-cluster-state=new']
    peers: '{name}=http://{address.peer}'
    ready: {timeout: 10s}
workload: {client: etcd, model: register, workers: 10, rate: 50/s, keys: 5, timeout: 500ms}
";
        home.write("s.yaml", &(scenario.to_string() + WORKLOAD));
        let output = home.run("run s.yaml --json j.json");
        let output = output.expect(1, &["FAIL  lost-member"]);
        let (status, text) = redundancy(&home, &output);
        assert_eq!(status, "fail", "{text}");
        for part in
            [" is not back ", "allowed 3s: absent (", "not full since ", "its process died at "]
        {
            assert!(text.contains(part), "no `{part}`: {text}");
        }
    }

    #[test]
    fn client_without_member_states_makes_redundancy_inconclusive() {
        let home = Home::new();
        // Answers each call with a constant, and supports no other request. It uses no node, so it avoids the test of
        // that.
        let client = r#"read -r hello; case $hello in *1000000*) exit;; esac; i=0; while read -r line; do i=$((i+1)); case $line in
      *call*) echo "{\"id\":$i,\"ok\":{\"value\":null}}";; *) echo "{\"id\":$i,\"unsupported\":true}";; esac; done"#;
        home.write("client", client);
        let scenario = format!(
            "name: lost-member
target: {{local: {{zones: {{dc1: 1, dc2: 1, dc3: 1}}}}}}
workload: {{client: {{exec: {{command: [sh, client]}}}}, model: register, workers: 5, rate: 20/s, keys: 5}}
{}",
            WORKLOAD.replace("follower", "one").replace("{lost-writes: {max: 0}}", "{node-deaths: {max: 0}}")
        );
        home.write("s.yaml", &scenario);
        let output = home.run("run s.yaml --json j.json");
        assert_eq!(output.code, Some(3), "{}\n{}", output.out, output.err);
        let (status, text) = redundancy(&home, &output);
        assert_eq!(status, "inconclusive", "{text}");
        for expected in ["the state of n", "let your client answer the question `standings`"] {
            assert!(text.contains(expected), "no `{expected}`: {text}");
        }
    }

    #[test]
    fn members_of_the_steady_state_must_be_back_at_the_end() {
        let home = firedrill_testkit::Home::new();
        home.write(
            "s.yaml",
            &firedrill_testkit::SHORT
                .replace("nodes: one", "nodes: n1")
                .replace("duration: 3s", "duration: 8s"),
        );
        let mut drill = home.start("run s.yaml --set steady_state.members=true --set steady_state.wait=15s --set workload.keys=1");
        drill.wait_for("fault 1: healed");
        for (pid, _) in home
            .processes()
            .into_iter()
            .filter(|(_, line)| line.contains("--name n1") && !line.contains(" guard "))
        {
            rustix::process::kill_process(pid, rustix::process::Signal::STOP).unwrap();
        }
        drill.end().expect(3, &["after the last heal, member n1 is absent"]);
    }
}
