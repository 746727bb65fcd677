//! Follows the manual's first drill on Kubernetes, with the application of `scenarios/chat-api`.

mod long {
    use firedrill_testkit::lab::{Members, cluster};
    use firedrill_testkit::manual::{self, Block};
    use firedrill_testkit::{containers, repository};

    fn read(path: &str) -> String {
        std::fs::read_to_string(repository().join(path)).unwrap()
    }

    /// Deploys the application in a namespace of its own.
    fn deploy() -> Option<Members> {
        let cluster = cluster()?;
        if !containers::engine() {
            return None;
        }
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
        let home = &members.home;
        let page = "docs/first-drill.md";
        let adapt = |text: &str| {
            let text = text.replace(" chat", &format!(" {}", members.namespace));
            text.replace("registry.example.com/firedrill/agent:0.2.0", &members.cluster.image)
        };
        // The test has no terminal on which it could confirm the drill.
        let mut confirmed = members.as_admin("");
        confirmed.env("CI", "true");
        for block in manual::blocks(page, "Drill a Deployment") {
            match block {
                // The lab has no registry. Its nodes have the agent's image.
                Block::Command { line, .. } if line.ends_with("--push") => {}
                Block::Command { line, output } => match adapt(&line).strip_prefix("kubectl ") {
                    Some(arguments) => drop(members.cluster.kubectl(arguments)),
                    None => drop(manual::run(home, &confirmed, &adapt(&line), &output)),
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
}
