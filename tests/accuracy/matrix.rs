//! Drills Matrix Synapse with `scenarios/matrix`, and compares the report with the tables of both databases.

mod long {
    use firedrill_record::history::Record;
    use std::collections::BTreeSet;
    use std::path::PathBuf;
    use std::process::{Command, Stdio};

    use firedrill_record::history::run::find_history;
    use firedrill_record::history::{Call, Key, Operation, Outcome, Reply, Stage};
    use firedrill_testkit::{Home, RunOutput, eventually, ports, repository};
    use rustix::process::Signal;
    use serde_json::Value;

    /// A room, and the number of a message in it.
    type Element = (Key, i64);

    /// The `PATH` with the programs of Synapse, which `.ci/run long` installs.
    fn path_with_synapse() -> Option<String> {
        let programs = repository().join("target/synapse/bin");
        if !programs.join("synapse_homeserver").exists() {
            assert!(std::env::var("CI").as_deref() != Ok("true"), "CI must have Synapse");
            println!("skipped: Synapse is not installed in target/synapse");
            return None;
        }
        Some(format!("{}:{}", programs.display(), std::env::var("PATH").unwrap()))
    }

    fn example(name: &str) -> PathBuf {
        repository().join("scenarios/matrix").join(name)
    }

    /// Runs the shipped scenario, but with data folders that outlive the drill.
    fn drill(options: &str) -> Option<(Home, RunOutput)> {
        let path = path_with_synapse()?;
        let home = Home::new();
        std::os::unix::fs::symlink(repository().join("scenarios"), home.path("scenarios")).unwrap();
        let text = std::fs::read_to_string(example("primary-lost.yaml")).unwrap();
        let data = home.path("data");
        home.write("s.yaml", &text.replace("{data}", &format!("{}/{{name}}", data.display())));
        for node in ["synapse", "primary", "standby"] {
            std::fs::create_dir_all(data.join(node)).unwrap();
        }
        let mut command = home.command(&format!("run s.yaml --json report.json {options}"));
        command.env("PATH", &path);
        let output = home.run_command(command);
        home.assert_nothing_left();
        Some((home, output))
    }

    /// The elements of the messages in a database. Starts it by itself, so no cache of Synapse is involved.
    fn stored_elements(home: &Home, node: &str) -> BTreeSet<Element> {
        let address = format!("127.0.0.1:{}", ports::one());
        let mut postgres = Command::new(example("postgres"));
        postgres.arg(home.path("data").join(node)).args([&address, "asynchronous"]);
        postgres.env("TMPDIR", home.path("tmp"));
        let mut server = home.start_command(postgres);
        let query = "SELECT json::json #>> '{content,body}' FROM events JOIN event_json \
                     USING (event_id) WHERE type = 'm.room.message'";
        let mut psql = Command::new("psql");
        psql.args(["-XAt", "-c", query, &format!("postgresql://postgres@{address}/postgres")]);
        let mut bodies = String::new();
        eventually("the database answers", || {
            let output = psql.stdin(Stdio::null()).output().unwrap();
            bodies = String::from_utf8(output.stdout).unwrap();
            output.status.success().then_some(()).ok_or_else(|| server.stderr())
        });
        server.signal(Signal::INT);
        server.end();
        // A body such as `fd3f9a1c2b7dv0-17`. Trial values have no number.
        let parse = |body: &str| {
            let (key, number) = body.rsplit_once('v')?.1.split_once('-')?;
            Some((key.parse().ok()?, number.parse().ok()?))
        };
        bodies.lines().filter_map(parse).collect()
    }

    fn acknowledged_element(operation: &Operation) -> Option<Element> {
        match operation.call {
            Call::Insert { key, element } if operation.outcome.is_ok() => Some((key, element)),
            _ => None,
        }
    }

    fn final_elements(operation: &Operation) -> Vec<Element> {
        match (&operation.stage, &operation.call, &operation.outcome) {
            (Stage::Final, Call::Elements { key }, Outcome::Ok(Reply::Values(values))) => {
                values.iter().map(|number| (*key, *number)).collect()
            }
            _ => vec![],
        }
    }

    /// Asserts that the report has exactly the acknowledged messages as lost that the promoted standby lacks, and that
    /// the old primary has them. Returns their number.
    fn assert_agrees_with_databases(home: &Home) -> usize {
        let run = Record::read(&find_history(&home.run_folder()).unwrap()).unwrap();
        let operations = &run.operations;
        let acknowledged: BTreeSet<_> =
            operations.iter().filter_map(acknowledged_element).collect();
        let read: BTreeSet<_> = operations.iter().flat_map(final_elements).collect();
        let [primary, standby] = ["primary", "standby"].map(|node| stored_elements(home, node));
        let lost = &acknowledged - &standby;
        assert_eq!(read, standby);
        assert!(lost.is_subset(&primary), "lost {lost:?}, the old primary has {primary:?}");
        assert!(!(&acknowledged - &primary).is_empty(), "the standby has taken over");
        assert!(read.len() > 2 * 10, "a room has several pages");

        let report: Value = serde_json::from_str(&home.read("report.json")).unwrap();
        let mut cases = report["runs"][0]["cases"].as_array().unwrap().iter();
        let case = cases.find(|case| case["name"] == "lost-writes").unwrap();
        assert_eq!(case["figures"]["lost_writes"], lost.len() as f64);
        // The report names the first 20 lost writes.
        let ids = case["operations"].as_array().into_iter().flatten();
        let named = ids.map(|id| operations.iter().find(|operation| *id == operation.id).unwrap());
        let named: BTreeSet<_> = named.filter_map(acknowledged_element).collect();
        assert!(named.is_subset(&lost) && named.len() == lost.len().min(20), "{named:?} {lost:?}");
        lost.len()
    }

    #[test]
    fn asynchronous_standby_loses_the_reported_messages() {
        let Some((home, output)) = drill("") else { return };
        output.expect(1, &["FAIL  lost-writes", "ok    recovery"]);
        assert!(assert_agrees_with_databases(&home) > 0);
    }

    #[test]
    fn synchronous_standby_loses_no_message() {
        let synchronous = "--set target.local.groups.primary.command.3=synchronous";
        let Some((home, output)) = drill(synchronous) else { return };
        output.expect(0, &["ok    lost-writes: 0 of", "PASS  primary-lost"]);
        assert_eq!(assert_agrees_with_databases(&home), 0);
    }
}
