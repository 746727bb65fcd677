//! The witness that asks a server itself, and how its words are compared with a report.

use std::io::{BufRead, BufReader, Read};
use std::path::PathBuf;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::Duration;

use serde_json::Value;

use crate::{Home, RunOutput};

/// What the witness saw: the longest time without service, in ms.
#[derive(Debug)]
pub struct ObservedOutage {
    pub min_ms: f64,
    pub max_ms: f64,
    /// From its start to the last error, also if other requests succeeded in between.
    pub errors_for: f64,
}

/// What a writer saw, with times since the start of the drill.
#[derive(Debug)]
pub struct ObservedWrites {
    /// How many acknowledged writes a later read lacked.
    pub missing: u64,
    pub successes: Vec<Duration>,
    pub errors: Vec<(Duration, String)>,
}

#[derive(Debug)]
pub struct Witness {
    process: Child,
    output: BufReader<ChildStdout>,
}

/// A file of `tests/fixtures/witnesses`.
pub fn file(name: &str) -> PathBuf {
    crate::repository().join("tests/fixtures/witnesses").join(name)
}

impl Witness {
    /// Starts to send requests to `address`, or to the address that the file `@PATH` will contain. `wrapper`: a command
    /// that runs the witness, such as one that enters a network namespace.
    pub fn start(wrapper: &[&str], protocol: &str, address: &str) -> Witness {
        let script = file("observer.py").display().to_string();
        Witness::spawn(&[wrapper, &["python3", &script, protocol, address]].concat())
    }

    /// Starts to write numbers, and to read them back, at the addresses that the file `address` will contain.
    pub fn start_writer(home: &Home, protocol: &str) -> Witness {
        let [script, address] = [file("writer.py"), home.path("address")];
        Witness::spawn(&[
            "python3",
            &script.to_string_lossy(),
            protocol,
            &format!("@{}", address.display()),
        ])
    }

    fn spawn(all: &[&str]) -> Witness {
        let mut command = Command::new(all[0]);
        let piped = command.args(&all[1..]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = piped.spawn().unwrap();
        let mut output = BufReader::new(process.stdout.take().unwrap());
        output.read_line(&mut String::new()).unwrap();
        Witness { process, output }
    }

    fn result(mut self) -> Value {
        drop(self.process.stdin.take());
        let mut output = String::new();
        self.output.read_to_string(&mut output).unwrap();
        self.process.wait().unwrap();
        serde_json::from_str(&output).unwrap()
    }

    /// Ends a writer. `origin`: the start of the drill, in seconds since 1970.
    pub fn end_writer(self, origin: f64) -> ObservedWrites {
        let observed = self.result();
        let time = |value: &Value| Duration::from_secs_f64(value.as_f64().unwrap() - origin);
        let [successes, errors] =
            ["successes", "errors"].map(|name| observed[name].as_array().unwrap().iter());
        ObservedWrites {
            missing: observed["missing"].as_u64().unwrap(),
            successes: successes.map(time).collect(),
            errors: errors.map(|error| (time(&error[0]), error[1].to_string())).collect(),
        }
    }

    pub fn end(self) -> ObservedOutage {
        let observed = self.result();
        let [min_ms, max_ms, errors_for] =
            ["least", "most", "errors_for"].map(|name| observed[name].as_f64().unwrap());
        ObservedOutage { min_ms, max_ms, errors_for }
    }
}

/// Returns a figure of a check.
pub fn figure(home: &Home, check: &str, name: &str) -> f64 {
    let report: Value = serde_json::from_str(&home.read("j.json")).unwrap();
    let cases = report["runs"][0]["cases"].as_array().unwrap();
    let case = cases.iter().find(|c| c["name"] == check).unwrap();
    case["figures"][name].as_f64().unwrap_or_else(|| panic!("no {name}: {case:#}"))
}

/// The report's longest outage holds what the witness saw.
pub fn assert_agrees(home: &Home, observed: &ObservedOutage, output: &RunOutput) {
    let [outage, resolution] =
        ["longest_outage_ms", "outage_resolution_ms"].map(|name| figure(home, "recovery", name));
    let agrees = outage - resolution <= observed.max_ms && outage + resolution >= observed.min_ms;
    assert!(
        agrees,
        "{outage} \u{b1} {resolution}, and the witness saw {observed:?}\n{}",
        output.out
    );
    // A resolution that holds everything would agree with anything.
    assert!(resolution < outage.max(1_000.0), "{outage} \u{b1} {resolution}\n{}", output.out);
}
