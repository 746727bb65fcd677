//! The scenario of `scenarios/chat-api` on each target: a whole application, drilled through its API.

mod long {
    use std::path::Path;
    use std::process::Command;

    use firedrill_testkit::lab::{Members, cluster};
    use firedrill_testkit::manual::{self, Block};
    use firedrill_testkit::{Home, containers, repository};

    const SCENARIO: &str = "scenarios/chat-api/chat-primary-lost.yaml";

    fn assert_passes(home: &Home, command: impl Fn() -> Command) {
        let expected = [
            "ok    fault 1 kill: healed",
            "ok    fault 2 partition: healed",
            "ok    lost-writes: 0 of",
            "ok    recovery",
            "ok    redundancy",
            "PASS  chat-primary-lost",
        ];
        home.run_until_conclusive(command).expect(0, &expected);
        home.assert_nothing_left();
    }

    /// Runs the shipped file, with the command in its first lines.
    fn assert_passes_unchanged(target: &str) {
        let home = Home::new();
        std::os::unix::fs::symlink(repository().join("scenarios"), home.path("scenarios")).unwrap();
        assert_passes(&home, || home.command(&format!("run {SCENARIO} --target {target} -v")));
    }

    #[test]
    fn local_processes_lose_no_message() {
        let programs = ["/usr/sbin/haproxy", "/usr/bin/patroni", "/usr/bin/etcd"];
        if let Some(missing) = programs.iter().find(|program| !Path::new(program).exists()) {
            assert!(std::env::var("CI").as_deref() != Ok("true"), "CI must have {missing}");
            return println!("skipped: {missing} is not installed");
        }
        assert_passes_unchanged("local");
    }

    #[test]
    fn containers_lose_no_message() {
        if containers::engine() {
            assert_passes_unchanged("docker");
        }
    }

    fn read(path: &str) -> String {
        std::fs::read_to_string(repository().join(path)).unwrap()
    }

    /// Deploys the application in a namespace of its own.
    fn deploy() -> Option<Members> {
        let cluster = cluster().filter(|_| containers::engine())?;
        if !cluster.is_lab() {
            println!("skipped: only the lab can load the images of scenarios/images");
            return None;
        }
        cluster.load_from_docker("firedrill/patroni");
        cluster.load_from_docker("firedrill/etcd");
        let programs = cluster.kubectl(
            "create configmap chat --from-file scenarios/chat-api --dry-run=client --output yaml",
        );
        let manifest = format!("{programs}\n---\n{}", read("scenarios/chat-api/kubernetes.yaml"));
        let members = cluster.system(&manifest, "statefulsets/pg");
        members.await_ready("deployments/lb");
        Some(members)
    }

    #[test]
    fn first_drill_of_a_deployment_gives_the_verdict_on_its_page() {
        let Some(members) = deploy() else { return };
        let (home, page) = (&members.home, "docs/first-drill.md");
        let adapt = |text: &str| {
            let text = text.replace(" chat", &format!(" {}", members.namespace));
            text.replace("registry.example.com/firedrill/agent:0.1.0", &members.cluster.image)
        };
        for block in manual::blocks(page, "Drill a Deployment") {
            match block {
                // The lab has no registry. Its nodes have the agent's image.
                Block::Command { line, .. } if line.ends_with("--push") => {}
                Block::Command { line, output } => match adapt(&line).strip_prefix("kubectl ") {
                    Some(arguments) => drop(members.cluster.kubectl(arguments)),
                    None => drop(manual::run(home, &members.as_admin(""), &adapt(&line), &output)),
                },
                Block::Yaml(target) if target.starts_with("target:") => {
                    for block in manual::blocks(page, "Drill a Compose project") {
                        let Block::Yaml(yaml) = block else { continue };
                        manual::edit_scenario(home, &yaml);
                    }
                    manual::edit_scenario(home, &adapt(&target));
                }
                Block::Yaml(yaml) => manual::edit_scenario(home, &yaml),
            }
        }
        assert!(home.runs().iter().any(|run| run.join("report.json").exists()));
        members.assert_no_agents();
    }

    #[test]
    fn pods_lose_no_message() {
        let Some(members) = deploy() else { return };
        let text = read(SCENARIO)
            .replace("namespace: default", &format!("namespace: {}", members.namespace))
            .replace("firedrill/agent:0.1.0", &members.cluster.image);
        members.home.write("s.yaml", &text);
        let account = members.account("s.yaml --target kubernetes").unwrap();
        assert_passes(&members.home, || {
            let mut command = members.home.command("run s.yaml --target kubernetes -v");
            command.env("KUBECONFIG", &account);
            command
        });
        members.assert_no_agents();
    }
}
