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
        members.cluster.kubectl(&format!(
            "label --overwrite namespace {} pod-security.kubernetes.io/enforce=privileged",
            members.namespace
        ));
        let adapt = |text: &str| {
            let text = text.replace(" chat", &format!(" {}", members.namespace));
            text.replace("registry.example.com/firedrill/agent:0.2.0", &members.cluster.image)
        };
        // The test has no terminal on which it could confirm the drill.
        let mut confirmed = members.as_admin("");
        confirmed.env("CI", "true");
        for block in manual::blocks("docs/kubernetes.md", "Drill a Deployment") {
            match block {
                Block::Command { line, output } => {
                    manual::run(home, &confirmed, &adapt(&line), &output);
                }
                Block::Yaml(target) => {
                    manual::edit(home, &adapt(&target));
                    for block in manual::blocks("docs/first-drill.md", "Describe a write") {
                        if let Block::Yaml(workload) = block {
                            manual::edit(home, &workload);
                        }
                    }
                }
            }
        }
        assert!(home.runs().iter().any(|run| run.join("report.json").exists()));
        members.assert_no_agents();
    }
}
