//! Runs the scenarios of the exec clients for MongoDB and Kafka, and compares the lost writes that they report with
//! what the servers' own tools find. Also runs the drills that `new --from` writes for these two and RabbitMQ.

mod long {
    use std::collections::BTreeSet;
    use std::process::Command;

    use firedrill_record::history::{Call, Record, file};
    use firedrill_testkit::containers::{docker, engine};
    use firedrill_testkit::{Home, repository};
    use serde_json::Value;

    /// A running Compose project of `scenarios/exec/docker`; removed on drop.
    struct Project {
        home: Home,
        name: String,
        system: &'static str,
    }

    fn run(command: &mut Command) -> String {
        let out = command.current_dir(repository()).output().unwrap();
        assert!(out.status.success(), "{command:?}: {}", String::from_utf8_lossy(&out.stderr));
        String::from_utf8(out.stdout).unwrap()
    }

    /// Whether Docker and the program that downloads the server are available.
    fn can_build_with(program: &str) -> bool {
        let is_installed = Command::new(program).arg("--version").output().is_ok();
        if !is_installed {
            println!("skipped: {program} is not installed");
        }
        is_installed && engine()
    }

    impl Project {
        fn up(system: &'static str) -> Project {
            run(Command::new(repository().join(".ci/python")).arg("install"));
            run(Command::new(repository().join("scenarios/images/build")).arg(system));
            let name = format!("{system}-{:08x}", rand::random::<u32>());
            let project = Project { home: Home::new(), name, system };
            std::os::unix::fs::symlink(
                repository().join("scenarios"),
                project.home.path("scenarios"),
            )
            .unwrap();
            run(project.compose().args(["up", "--detach"]));
            project
        }

        fn compose(&self) -> Command {
            let mut command = Command::new("docker-compose");
            let file =
                repository().join(format!("scenarios/exec/docker/compose-{}.yaml", self.system));
            command.args(["--project-name", &self.name, "--file"]).arg(file);
            command
        }

        /// Runs a shell command in a service's container, and parses each line of its output.
        fn json_lines(&self, service: &str, script: &str) -> Vec<Value> {
            let label = "--filter label=com.docker.compose";
            let id = docker(&format!(
                "ps --quiet {label}.project={} {label}.service={service}",
                self.name
            ));
            let output = run(Command::new("docker").args(["exec", &id, "sh", "-c", script]));
            output.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
        }

        /// Runs a shipped scenario on this project. Returns its record, and the number of lost writes in its report.
        fn drill(&self, name: &str, code: i32) -> (Record, usize) {
            let scenario = self.home.read(&format!("scenarios/exec/docker/{name}.yaml"));
            let compose = format!("compose: compose-{}.yaml", self.system);
            let scenario = scenario.replace(&compose, &format!("project: {}", self.name));
            let scenario = scenario.replace("workload:\n", "workload:\n  keep: true\n");
            // The time of the recovery depends on the machine's load.
            let lines = scenario.lines().filter(|line| !line.contains("- recovery:"));
            self.home.write("s.yaml", &lines.collect::<Vec<_>>().join("\n"));
            let python = repository().join("target/python/bin");
            let mut command = self.home.command("run s.yaml --yes --json report.json");
            command.env("PATH", format!("{}:{}", python.display(), std::env::var("PATH").unwrap()));
            let output = self.home.run_command(command).expect(code, &[]);
            println!("{}", output.out);
            let report: Value = serde_json::from_str(&self.home.read("report.json")).unwrap();
            let record = file::read(&self.home.run_folder().join("history.jsonl.zst")).unwrap();
            (record, lost_writes(&report))
        }
    }

    impl Drop for Project {
        fn drop(&mut self) {
            let _ = self.compose().args(["down", "--volumes", "--timeout", "0"]).output();
        }
    }

    fn lost_writes(report: &Value) -> usize {
        let cases = report["runs"][0]["cases"].as_array().unwrap();
        let case = cases.iter().find(|case| case["name"] == "lost-writes").unwrap();
        case["figures"]["lost_writes"].as_f64().unwrap() as usize
    }

    fn acknowledged<T: Ord>(record: &Record, written: impl Fn(&Call) -> Option<T>) -> BTreeSet<T> {
        let succeeded = record.operations.iter().filter(|operation| operation.outcome.is_ok());
        succeeded.filter_map(|operation| written(&operation.call)).collect()
    }

    /// Returns the number of acknowledged writes that are missing. They must be in the server's rollback files.
    fn drill_mongodb(scenario: &str, code: i32) -> usize {
        let project = Project::up("mongodb");
        let (record, reported) = project.drill(scenario, code);
        let inserted = acknowledged(&record, |call| match call {
            Call::Insert { element, .. } => Some(*element),
            _ => None,
        });
        let export = format!(
            "mongoexport --quiet --host drill/mongo1,mongo2,mongo3 -d firedrill -c {}",
            record.header.run
        );
        let stored = project.json_lines("mongo1", &export);
        let stored = stored.iter().map(|document| document["element"].as_i64().unwrap()).collect();
        let lost = &inserted - &stored;
        let dump = "find . -path './rollback/*.bson' -exec bsondump --quiet {} ';'";
        let removed =
            ["mongo1", "mongo2", "mongo3"].map(|node| project.json_lines(node, dump)).concat();
        let removed = removed
            .iter()
            .filter_map(|document| document["element"]["$numberInt"].as_str()?.parse().ok());
        assert_eq!(&inserted & &removed.collect(), lost);
        assert_eq!(reported, lost.len());
        lost.len()
    }

    /// Returns the number of acknowledged messages that the console consumer does not find.
    fn drill_kafka(scenario: &str, code: i32) -> usize {
        let project = Project::up("kafka");
        let (record, reported) = project.drill(scenario, code);
        let sent = acknowledged(&record, |call| match call {
            Call::Append { message, .. } => Some(*message),
            _ => None,
        });
        let consume = format!(
            "java org.apache.kafka.tools.consumer.ConsoleConsumer --bootstrap-server kafka1:9092 --topic {} \
             --partition 0 --offset earliest --timeout-ms 20000 --consumer-property enable.auto.commit=false",
            record.header.run
        );
        let stored = project.json_lines("kafka1", &consume);
        let stored =
            stored.into_iter().map(|message| serde_json::from_value(message).unwrap()).collect();
        let lost = &sent - &stored;
        assert_eq!(reported, lost.len());
        lost.len()
    }

    /// The drill that `new --from` writes must pass, and must lose writes with these settings.
    fn assert_pair(system: &str, addition: &str, unsafe_settings: &[&str]) {
        run(Command::new(repository().join(".ci/python")).arg("install"));
        run(Command::new(repository().join("scenarios/images/build")).arg(system));
        let home = Home::new();
        std::os::unix::fs::symlink(repository().join("scenarios"), home.path("scenarios")).unwrap();
        home.run(&format!("new s.yaml --from scenarios/exec/docker/compose-{system}.yaml"))
            .expect(0, &[]);
        home.write("s.yaml", &(home.read("s.yaml") + addition));
        let python = repository().join("target/python/bin");
        for (settings, code, text) in
            [(&[][..], 0, "PASS"), (unsafe_settings, 1, "FAIL lost-writes")]
        {
            let mut command = home.command("run s.yaml --yes");
            command.env("PATH", format!("{}:{}", python.display(), std::env::var("PATH").unwrap()));
            command
                .args(settings.iter().map(|one| format!("--set=workload.client.exec.env.{one}")));
            println!("{}", home.run_command(command).expect(code, &[text]).out);
        }
    }

    #[test]
    fn new_drill_of_kafka_fails_only_with_acks_1() {
        if can_build_with("mvn") {
            assert_pair("kafka", "", &["KAFKA_ACKS=1"]);
        }
    }

    /// The image has no shell for `rs.initiate()`.
    #[test]
    fn new_drill_of_mongodb_fails_only_with_write_concern_1() {
        if can_build_with("micromamba") {
            let initiate = "initialize: [{run: [python3, scenarios/exec/mongodb_initiate.py, '{nodes.mongo1.client}']}]";
            assert_pair("mongodb", initiate, &["MONGODB_WRITE_CONCERN=1"]);
        }
    }

    #[test]
    fn new_drill_of_rabbitmq_fails_only_with_transient_messages() {
        if engine() {
            assert_pair(
                "rabbitmq",
                "",
                &["RABBITMQ_QUEUE_TYPE=classic", "RABBITMQ_PERSISTENT=false"],
            );
        }
    }

    #[test]
    fn mongodb_loses_writes_only_with_write_concern_1() {
        if can_build_with("micromamba") {
            assert_ne!(drill_mongodb("mongodb-w1", 1), 0);
            assert_eq!(drill_mongodb("mongodb-majority", 0), 0);
        }
    }

    #[test]
    fn kafka_loses_messages_only_with_acks_1() {
        if can_build_with("mvn") {
            assert_ne!(drill_kafka("kafka-acks-1", 1), 0);
            assert_eq!(drill_kafka("kafka-acks-all", 0), 0);
        }
    }
}
