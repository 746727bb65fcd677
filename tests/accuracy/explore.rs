//! Real searches, from the shipped scenarios without faults.

#[path = "../fixtures/store_bugs.rs"]
mod store_bugs;

mod long {
    use firedrill_testkit::parallel::map_parallel;
    use firedrill_testkit::{Home, containers, repository};
    use serde_json::Value;

    /// Returns the saved state.
    fn explore(scenario: &str, options: &str, set: &[String]) -> Value {
        let home = Home::new();
        let mut command = home.command(&format!("explore --seed 1 --fail-fast {options}"));
        command.arg(repository().join("scenarios/explore").join(scenario));
        let output = command.args(set.iter().map(|set| format!("--set={set}"))).output().unwrap();
        println!("{set:?}\n{}", String::from_utf8_lossy(&[output.stderr, output.stdout].concat()));
        serde_json::from_slice(&std::fs::read(home.run_folder().join("exploration.json")).unwrap())
            .unwrap()
    }

    fn assert_small(finding: &Value) {
        let faults = finding["schedule"]["steps"].as_array().map(Vec::len);
        assert!(
            matches!(faults, Some(0..=2)) && finding["reproduced"].as_u64() >= Some(2),
            "{finding}"
        );
    }

    #[test]
    fn each_bug_of_the_store_is_found_and_shrunk() {
        let searches = map_parallel(4, &super::store_bugs::all(), |(_, set)| {
            explore("store.yaml", "--budget 20m", set)
        });
        searches.iter().for_each(|search| assert_small(&search["findings"][0]));
    }

    #[test]
    fn lost_writes_of_sentinel_are_found() {
        if containers::engine() {
            let search = explore("redis-sentinel.yaml", "--trials 12", &[]);
            assert_small(&search["findings"][0]);
            assert_eq!(search["findings"][0]["failures"][0]["code"], "lost-write");
        }
    }

    #[test]
    fn correct_systems_have_no_finding() {
        map_parallel(2, &["store.yaml", "etcd.yaml"], |scenario| {
            let search = explore(scenario, "--trials 64 --budget 50m --jobs 4", &[]);
            let survived = search["trials"]
                .as_array()
                .unwrap()
                .iter()
                .filter(|trial| trial["outcome"]["survived"].is_object());
            assert!(search["findings"][0].is_null() && survived.count() > 32, "{scenario}");
        });
    }
}
