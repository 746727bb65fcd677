//! Drills the delivery of messages on real servers.

mod direct;
mod options;
mod users;
mod witnessed;

use std::process::Command;

use firedrill_testkit::{Home, RunOutput, repository};
use serde_json::Value;

/// Shortens a drill. Subscribers stay away for longer than the fault lasts, so messages are sent in their absence.
const SHORT: &[&str] = &[
    "steady_state={window: 1s, success: 50%, rate: 50%}",
    "workload.keys=2",
    "workload.subscribers=3",
    "workload.reconnect={backoff: 4s, jitter: 0%}",
    "faults.0.at=3s",
    "faults.0.for=1s",
    "recover=6s",
    "checks.1.reconnect.from=heal",
];

/// A folder in which the shipped scenarios run.
struct Drill {
    home: Home,
    /// The `PATH`, with the servers and the Python libraries.
    path: String,
}

impl Drill {
    /// `None`: this program is not installed.
    fn new(server: &str) -> Option<Drill> {
        let [python, synapse, ntfy, centrifugo] = ["python", "synapse", "ntfy", "centrifugo"]
            .map(|name| repository().join("target").join(name).join("bin").display().to_string());
        let path = format!(
            "{python}:{synapse}:{ntfy}:{centrifugo}:{}:/usr/sbin",
            std::env::var("PATH").unwrap()
        );
        if !std::env::split_paths(&path).any(|folder| folder.join(server).exists()) {
            assert!(std::env::var("CI").as_deref() != Ok("true"), "CI must have {server}");
            println!("skipped: {server} is not installed");
            return None;
        }
        let installed = Command::new(repository().join(".ci/python")).arg("install").status();
        assert!(installed.unwrap().success());
        let home = Home::new();
        std::os::unix::fs::symlink(repository().join("scenarios"), home.path("scenarios")).unwrap();
        Some(Drill { home, path })
    }

    /// The command that runs a scenario with these values of `--set`.
    fn command(&self, scenario: &str, settings: &[&str]) -> Command {
        let mut command = self.home.command(&format!("run {scenario} --json j.json"));
        command.args(settings.iter().flat_map(|setting| ["--set", *setting]));
        command.env("PATH", &self.path);
        command.env("NODE_PATH", repository().join("target/javascript/node_modules"));
        command
    }

    /// Runs a scenario, and asserts the exit code.
    fn run(&self, scenario: &str, settings: &[&str], code: i32) -> RunOutput {
        let output = self.home.run_command(self.command(scenario, settings));
        assert_eq!(output.code, Some(code), "{}\n{}", output.out, output.err);
        println!("{}", output.out);
        self.home.assert_nothing_left();
        output
    }

    /// The report of the check `delivery`.
    fn case(&self) -> Value {
        let report: Value = serde_json::from_str(&self.home.read("j.json")).unwrap();
        let mut cases = report["runs"][0]["cases"].as_array().unwrap().iter();
        cases.find(|case| case["name"] == "delivery").unwrap().clone()
    }

    fn figure(&self, name: &str) -> usize {
        self.case()["figures"][name].as_f64().unwrap() as usize
    }
}
