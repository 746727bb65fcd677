//! The suites that `new` writes for the stacks in `scenarios/stacks` pass, and find the one defect of each.
#![cfg(all(feature = "docker", feature = "http", feature = "postgres", feature = "redis"))]

mod long {
    use std::process::Command;

    use firedrill_testkit::containers::engine;
    use firedrill_testkit::{Home, repository};

    /// Writes the suite, and describes only the workload, from the stack's `client.yaml`.
    fn home_with_suite(stack: &str) -> Home {
        let home = Home::new();
        let mut copy = Command::new("sh");
        // The containers' user reads the folder.
        copy.args(["-c", "cp -r \"$0\"/. . && chmod a+rx ."]);
        copy.arg(repository().join("scenarios/stacks").join(stack));
        assert!(copy.current_dir(home.path("")).status().unwrap().success());
        home.run("new drills/ --from compose.yaml").expect(0, &[]);
        if home.path("client.yaml").exists() {
            let base = home.read("drills/base.yaml");
            let (before, rest) = base.split_once("  model: requests").unwrap();
            let (_, after) = rest.split_once("\nblast_radius").unwrap();
            let client = home.read("client.yaml").replace('\n', "\n  ");
            home.write("drills/base.yaml", &format!("{before}  {client}\nblast_radius{after}"));
        }
        home
    }

    /// `group`: the one whose drills expose the defect.
    fn assert_finds(stack: &str, defect: &str, group: &str, check: &str) {
        if !engine() {
            return;
        }
        let home = home_with_suite(stack);
        for event in ["crashes", "machine-dies", "restarts"] {
            home.run(&format!("run drills/{group}-{event}.yaml --yes")).expect(0, &[]);
        }
        let mut broken = home.command(&format!("run drills/{group}-crashes.yaml --yes"));
        broken.env("DEFECT", defect);
        home.run_command(broken).expect(1, &[&format!("FAIL  {check}")]);
    }

    #[test]
    fn proxy_without_failover() {
        assert_finds("proxy", "no-failover", "api", "recovery");
    }

    #[test]
    fn queue_without_persistence() {
        assert_finds("queue", "no-persistence", "redis", "lost-writes");
    }

    #[test]
    fn pool_without_an_error_handler() {
        assert_finds("pool", "no-pool-handler", "db", "recovery");
    }

    #[test]
    fn listener_that_is_not_reopened() {
        assert_finds("listener", "no-relisten", "db", "lost-writes");
    }

    #[test]
    fn sessions_in_memory() {
        assert_finds("sessions", "sessions-in-memory", "api", "forced-logins");
    }

    #[test]
    fn worker_that_does_not_reconnect() {
        assert_finds("worker", "no-reconnect", "redis", "back-to-normal");
    }
}
