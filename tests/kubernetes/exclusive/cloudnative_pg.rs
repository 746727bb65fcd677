//! Drills a cluster of the operator CloudNativePG, behind an API.

mod long {
    use firedrill_testkit::containers;
    use firedrill_testkit::lab::{Members, cluster};

    const WORKLOAD: &str = r#"  model: set
  client:
    http:
      operations:
        insert: {post: "/rooms/{key}/messages", json: {text: "{value}"}}
        elements: {get: "/rooms/{key}/messages", values: "$.messages[*].text"}
"#;

    /// Deploys the application, writes the suite of `new` with these options, and describes its workload.
    fn suite(options: &str) -> Option<Members> {
        let cluster = cluster().filter(|cluster| cluster.is_lab() && containers::engine())?;
        cluster.run_script("cloudnative-pg", &[]);
        let members = cluster.deploy(&cluster.kubectl(
            "create configmap chat --from-file scenarios/chat-api --dry-run=client --output yaml",
        ));
        let manifest = members.home.write("chat.yaml", include_str!("cloudnative-pg.yaml"));
        members.kubectl(&format!("apply --filename {}", manifest.display()));
        members.kubectl("wait cluster/pg --for=jsonpath={.status.readyInstances}=3 --timeout=5m");
        members.await_ready("deployments/api");

        let sources = "--from deployment/api --from clusters.postgresql.cnpg.io/pg";
        let options = options.replace("IMAGE", &cluster.image);
        members
            .run(&format!("new drills/ {sources} -n {} {options}", members.namespace))
            .expect(0, &[]);
        let base = members.home.read("drills/base.yaml");
        let guess = base.find("  model: requests").unwrap()..base.find("\nblast_radius").unwrap();
        members.home.write("drills/base.yaml", &base.replace(&base[guess], WORKLOAD));
        Some(members)
    }

    /// Runs each drill by itself, with its own role.
    fn assert_all_pass(members: &Members, count: usize) {
        let files = std::fs::read_dir(members.home.path("drills")).unwrap();
        let mut names: Vec<_> =
            files.map(|file| file.unwrap().file_name().into_string().unwrap()).collect();
        names.retain(|name| name != "base.yaml");
        names.sort();
        assert_eq!(names.len(), count, "{names:?}");
        for name in names {
            members.run(&format!("run drills/{name}")).expect(0, &[]);
        }
    }

    #[test]
    fn suite_of_new_passes_without_an_agent() {
        let Some(members) = suite("") else { return };
        members.run("try drills/base.yaml").expect(0, &["READY"]);
        let stranger = "try drills/base.yaml --set groups.pg.client.postgres.user=stranger";
        members.run(stranger).expect(3, &["NOT READY", "login refused"]);
        assert_all_pass(&members, 4);
    }

    #[test]
    fn suite_of_new_passes_with_an_agent() {
        let Some(members) = suite("--agent-image IMAGE") else { return };
        assert_all_pass(&members, 9);
    }
}
