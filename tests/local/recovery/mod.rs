//! Drills of disaster recovery, with real servers on this machine.

mod access;
mod applications;
mod copies;
mod encryption;
mod remains;
mod restores;

use std::process::{Child, Command, Stdio};

use firedrill_testkit::{Home, RunOutput, eventually, ports, repository};
use serde_json::Value;

/// A home with the shipped scenarios. `None`: this program is not installed.
pub fn home(program: &str) -> Option<Home> {
    if !std::env::split_paths(&path()).any(|folder| folder.join(program).exists()) {
        assert!(std::env::var("CI").as_deref() != Ok("true"), "CI must have {program}");
        println!("skipped: {program} is not installed");
        return None;
    }
    let home = Home::new();
    std::os::unix::fs::symlink(repository().join("scenarios"), home.path("scenarios")).unwrap();
    Some(home)
}

fn path() -> String {
    format!(
        "{0}/target/synapse/bin:{0}/target/nats/bin:{1}:/usr/sbin",
        repository().display(),
        std::env::var("PATH").unwrap()
    )
}

/// The command that runs a file, or a scenario of `scenarios/disaster-recovery`, with these values of `--set`.
pub fn command(home: &Home, scenario: &str, settings: &[&str]) -> Command {
    let file = if scenario.ends_with(".yaml") {
        scenario.into()
    } else {
        format!("scenarios/disaster-recovery/{scenario}.yaml")
    };
    let mut command = home.command(&format!("run {file} --json j.json"));
    if !scenario.ends_with(".yaml") || home.read(&file).contains("workload:") {
        // Other tests run on the same machine.
        command.args(["--set", "steady_state.success=50%", "--set", "steady_state.rate=30%"]);
    }
    command.args(settings.iter().flat_map(|setting| ["--set", *setting])).env("PATH", path());
    command
}

pub fn run(home: &Home, scenario: &str, settings: &[&str]) -> RunOutput {
    let output = home.run_command(command(home, scenario, settings));
    println!("{}", output.out);
    home.assert_nothing_left();
    output
}

pub fn case(home: &Home, name: &str) -> Value {
    let report: Value = serde_json::from_str(&home.read("j.json")).unwrap();
    report["runs"][0]["cases"]
        .as_array()
        .unwrap()
        .iter()
        .find(|case| case["name"] == name)
        .unwrap()
        .clone()
}

/// Asserts the code of a case, and a text in its summary or evidence.
pub fn assert_case(home: &Home, name: &str, code: &str, text: &str) {
    let case = case(home, name);
    assert!(case["code"] == code && case.to_string().contains(text), "{case:#}");
}

/// A Redis server that outlives the drill.
struct Redis {
    child: Child,
    port: u16,
}

impl Redis {
    fn start(home: &Home) -> Redis {
        let port = ports::one();
        let mut server = Command::new("redis-server");
        server.args(["--port", &port.to_string(), "--save", "", "--repl-diskless-sync-delay", "0"]);
        let redis = Redis {
            child: server.current_dir(home.path("")).stdout(Stdio::null()).spawn().unwrap(),
            port,
        };
        eventually("Redis answers", || {
            (redis.ask("ping") == "PONG").then_some(()).ok_or(String::new())
        });
        redis
    }

    fn ask(&self, command: &str) -> String {
        let output = Command::new("redis-cli")
            .args(["-p", &self.port.to_string()])
            .args(command.split(' '))
            .output()
            .unwrap();
        String::from_utf8_lossy(&output.stdout).trim().into()
    }
}

impl Drop for Redis {
    fn drop(&mut self) {
        let _ = (self.child.kill(), self.child.wait());
    }
}
