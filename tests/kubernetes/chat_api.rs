//! The scenario of `scenarios/chat-api` on each target: a whole application, drilled through its API.

mod long {
    use std::path::Path;
    use std::process::Command;

    use firedrill_testkit::lab::cluster;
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

    #[test]
    fn pods_lose_no_message() {
        let Some(cluster) = cluster().filter(|_| containers::engine()) else { return };
        if !cluster.is_lab() {
            return println!("skipped: only the lab can load the images of scenarios/images");
        }
        cluster.load_from_docker("firedrill/patroni");
        cluster.load_from_docker("firedrill/etcd");
        let read = |path: &str| std::fs::read_to_string(repository().join(path)).unwrap();
        let programs = cluster.kubectl(
            "create configmap chat --from-file scenarios/chat-api --dry-run=client --output yaml",
        );
        let manifest = format!("{programs}\n---\n{}", read("scenarios/chat-api/kubernetes.yaml"));
        let members = cluster.system(&manifest, "statefulsets/pg");
        members.await_ready("deployments/lb");
        let text = read(SCENARIO)
            .replace("namespace: default", &format!("namespace: {}", members.namespace))
            .replace("firedrill/agent:0.1.0", &cluster.image);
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
