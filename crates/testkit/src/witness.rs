//! The witness that asks a server itself, and how its words are compared with a report.

use std::io::{BufRead, BufReader, Read};
use std::path::PathBuf;
use std::process::{Child, ChildStdout, Command, Stdio};

use serde_json::Value;

use crate::{Home, Ran};

/// What the witness saw: the longest time without service, in ms.
#[derive(Debug)]
pub struct Seen {
    pub least: f64,
    pub most: f64,
    /// From its start to the last error, also if other requests succeeded in between.
    pub errors_for: f64,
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
        let all = [wrapper, &["python3", &script, protocol, address]].concat();
        let mut command = Command::new(all[0]);
        let piped = command.args(&all[1..]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = piped.spawn().unwrap();
        let mut output = BufReader::new(process.stdout.take().unwrap());
        output.read_line(&mut String::new()).unwrap();
        Witness { process, output }
    }

    pub fn end(mut self) -> Seen {
        drop(self.process.stdin.take());
        let mut said = String::new();
        self.output.read_to_string(&mut said).unwrap();
        self.process.wait().unwrap();
        let seen: Value = serde_json::from_str(&said).unwrap();
        let [least, most, errors_for] =
            ["least", "most", "errors_for"].map(|name| seen[name].as_f64().unwrap());
        Seen { least, most, errors_for }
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
pub fn assert_agrees(home: &Home, seen: &Seen, ran: &Ran) {
    let [outage, by] =
        ["longest_outage_ms", "outage_resolution_ms"].map(|name| figure(home, "recovery", name));
    let agrees = outage - by <= seen.most && outage + by >= seen.least;
    assert!(agrees, "{outage} \u{b1} {by}, and the witness saw {seen:?}\n{}", ran.out);
    // A resolution that holds everything would agree with anything.
    assert!(by < outage.max(1_000.0), "{outage} \u{b1} {by}\n{}", ran.out);
}
