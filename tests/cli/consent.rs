//! Tests that firedrill asks for consent before it changes a foreign system or runs a program from a foreign file,
//! with and without a terminal.

use std::fs;

use firedrill_testkit::mock::{MockServer, Response};
use firedrill_testkit::terminal::{answer, in_terminal};
use firedrill_testkit::{Home, SHORT};

#[test]
fn local_drill_does_not_ask() {
    let home = Home::new();
    home.write("s.yaml", SHORT);
    let mut drill = in_terminal(&home, "run s.yaml");
    drill.wait_for("load begins");
    answer(&mut drill, "\u{3}");
    let output = drill.end();
    assert!(!output.err.contains("[y/N]"), "{}", output.err);
    home.assert_nothing_left();
}

/// A repository with a scenario, and with a kubeconfig file that runs a program. The program creates the file `output`.
fn cloned(kubeconfig: &str) -> Home {
    let home = Home::new();
    fs::create_dir_all(home.path("repo/.git")).unwrap();
    let api_server = MockServer::always(Response::status(403)).url();
    let output = home.path("ran");
    home.write(
        &format!("repo/{kubeconfig}"),
        &format!(
            "current-context: c\ncontexts: [{{name: c, context: {{cluster: c, user: u}}}}]\n\
             clusters: [{{name: c, cluster: {{server: '{api_server}'}}}}]\n\
             users: [{{name: u, user: {{exec: {{apiVersion: client.authentication.k8s.io/v1, command: touch, args: ['{}']}}}}}}]\n",
            output.display()
        ),
    );
    home.write(
        "repo/s.yaml",
        &format!(
            "name: pods\ntarget: {{kubernetes: {{selector: app=etcd, ports: {{client: 2379}}, kubeconfig: {kubeconfig}}}}}\n\
             workload: {{client: etcd, model: register, rate: 1/s}}\nfaults: [{{at: 1s, for: 1s, inject: {{kill: {{nodes: one}}}}}}]\n\
             checks: [lost-writes]\n"
        ),
    );
    home
}

/// Whether firedrill runs the program in the kubeconfig file.
fn runs_program(home: &Home, arguments: &str, kubeconfig: &str) -> bool {
    let mut command = home.command(arguments);
    command.env("HOME", home.path("nobody")).env("KUBECONFIG", home.path(kubeconfig));
    let output = home.run_command(command);
    assert!(output.code != Some(0), "the server allows nothing: {}", output.out);
    let has_run = fs::remove_file(home.path("ran")).is_ok();
    let refused = output.err.contains("firedrill did not run the program")
        && output.err.contains("--allow-commands");
    assert_ne!(has_run, refused, "{arguments}: {}", output.err);
    has_run
}

#[test]
fn read_only_commands_do_not_run_programs_of_a_bundled_kubeconfig() {
    let home = cloned("ci/kubeconfig");
    for arguments in
        ["plan repo/s.yaml", "manifests rbac repo/s.yaml", "heal --cluster-of repo/s.yaml"]
    {
        assert!(!runs_program(&home, arguments, "none"), "{arguments}");
        assert!(runs_program(&home, &format!("{arguments} --allow-commands"), "none"));
        assert!(runs_program(&home, arguments, "repo/ci/kubeconfig"), "the user named it");
    }
    assert!(runs_program(&home, "run repo/s.yaml", "none"), "a script that runs a scenario");
    // The kubeconfig belongs to the user if it is outside the scenario's repository. Without a repository, it may have
    // been unpacked together with the scenario.
    let outside = cloned("../clusters/test");
    assert!(runs_program(&outside, "plan repo/s.yaml", "none"));
    fs::remove_dir(outside.path("repo/.git")).unwrap();
    assert!(!runs_program(&outside, "plan repo/s.yaml", "none"));
}

#[test]
fn run_asks_before_it_runs_a_program_of_a_bundled_kubeconfig() {
    let home = cloned("kubeconfig");
    for (typed, runs) in [("n\n", false), ("y\n", true)] {
        let mut drill = in_terminal(&home, "run repo/s.yaml");
        drill.wait_for("Run this program? [y/N]");
        assert!(!home.path("ran").exists());
        answer(&mut drill, typed);
        drill.end().expect(2, &["touch"]);
        assert_eq!(home.path("ran").exists(), runs);
    }
}

#[test]
fn check_runs_only_programs_that_a_local_run_has_run() {
    let home = Home::new();
    let verdict = r#"{"verdict":"pass","summary":"fine"}"#;
    let program = |mark: &str| {
        format!(
            "{{exec: {{command: [sh, -c, 'cat > /dev/null; echo >> {mark}; echo \"$0\"', '{verdict}']}}}}"
        )
    };
    let with =
        |mark: &str| SHORT.replace("linearizable, ", &format!("linearizable, {}, ", program(mark)));
    home.write("s.yaml", &with("ran"));
    home.run("run s.yaml").expect(0, &["PASS  short"]);
    let output = |mark: &str| fs::remove_file(home.path(mark)).is_ok();
    assert!(output("ran"));
    let run = home.run_folder();
    let check = format!("check {}", run.display());
    home.run(&check).expect(0, &["PASS  short"]);
    assert!(output("ran"));
    // The program of another scenario is not trusted, even for a local run.
    home.write("new.yaml", &with("new"));
    let new = format!("{check} --scenario new.yaml");
    home.run(&new).expect(3, &["INCONCLUSIVE  short", "not run", "--allow-commands"]);
    assert!(!output("new"));
    home.run(&format!("{new} --allow-commands")).expect(0, &["PASS  short"]);
    assert!(output("new"));

    let journal = run.join("journal.jsonl");
    let original = fs::read_to_string(&journal).unwrap();
    let (started_at, rest) = original.split_once('\n').unwrap();
    let rewrite = |change: &dyn Fn(&mut serde_json::Value)| {
        let mut started_at: serde_json::Value = serde_json::from_str(started_at).unwrap();
        change(&mut started_at["began"]);
        fs::write(&journal, format!("{started_at}\n{rest}")).unwrap();
    };
    // A journal of an older release, which identifies the machine only by its host name.
    rewrite(&|started_at| drop(started_at.as_object_mut().unwrap().remove("origin")));
    home.run(&check).expect(0, &["PASS  short"]);
    assert!(output("ran"));
    rewrite(&|started_at| started_at["origin"]["machine"] = "another".into());
    home.run(&format!("{check} --json again.json")).expect(3, &["not run", "--allow-commands"]);
    assert!(!output("ran"));
    let report: serde_json::Value = serde_json::from_str(&home.read("again.json")).unwrap();
    let cases = report["runs"][0]["cases"].as_array().unwrap();
    let verdict = |name: &str| {
        let case = cases.iter().find(|case| case["name"] == name);
        case.unwrap_or_else(|| panic!("{report:#}"))["status"].clone()
    };
    assert_eq!([verdict("linearizable"), verdict("exec")], ["pass", "inconclusive"]);
    home.run(&format!("{check} --allow-commands")).expect(0, &["PASS  short"]);
    assert!(output("ran"));
}
