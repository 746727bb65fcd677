//! Measures a gate: the drills for pull requests that `new` writes for the chat application, with four jobs.
//!
//! `cargo bench --bench suite` prints the time and the failed drills of each round, and the median. `ROUNDS` sets the
//! number of rounds. Needs Docker, Compose, and the images of `scenarios/images/build etcd patroni`.
#![allow(clippy::print_stdout)]

use std::error::Error;
use std::ffi::OsStr;
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use serde_json::Value;

const ROUNDS: usize = 3;

/// What a team writes in place of the request that `new` has guessed.
const WORKLOAD: &str = r#"
workload:
  rate: 20/s
  timeout: 10s
  reaches: [pg]
  model: set
  client:
    http:
      operations:
        insert: {post: "/rooms/{key}/messages", json: {text: "{value}"}}
        elements: {get: "/rooms/{key}/messages", values: "$.messages[*].text"}
"#;

type Outcome<T> = Result<T, Box<dyn Error>>;

/// One run of the gate.
struct Round {
    seconds: f64,
    /// The drills that have not passed, each with its verdict and cause.
    problems: Vec<String>,
    drills: usize,
}

/// Returns the standard error of a command in a folder.
fn firedrill(folder: &Path, arguments: &[&OsStr]) -> Outcome<String> {
    let output =
        Command::new(firedrill_testkit::binary()).args(arguments).current_dir(folder).output()?;
    Ok(String::from_utf8_lossy(&output.stderr).into())
}

/// Replaces the top-level field `workload` of a scenario.
fn describe_workload(file: &Path) -> Outcome<()> {
    let mut text = String::new();
    let mut is_in_workload = false;
    for line in std::fs::read_to_string(file)?.lines() {
        if line.starts_with(char::is_alphabetic) {
            is_in_workload = line.starts_with("workload:");
        }
        if !is_in_workload {
            text += &format!("{line}\n");
        }
    }
    Ok(std::fs::write(file, text + WORKLOAD)?)
}

fn run_gate() -> Outcome<Round> {
    let folder = tempfile::tempdir()?;
    let compose = Path::new(env!("CARGO_MANIFEST_DIR")).join("scenarios/chat-api/compose.yaml");
    let new = ["new".as_ref(), "drills/".as_ref(), "--from".as_ref(), compose.as_os_str()];
    let mut log = firedrill(folder.path(), &new)?;
    describe_workload(&folder.path().join("drills/base.yaml"))
        .map_err(|e| format!("{e}: {log}"))?;

    let started_at = Instant::now();
    let run = ["run", "drills", "--label=tier=pr", "--jobs=4", "--yes", "--json=result.json"];
    log += &firedrill(folder.path(), &run.map(OsStr::new))?;
    let seconds = started_at.elapsed().as_secs_f64();

    let result = std::fs::read(folder.path().join("result.json")).map_err(|_| log)?;
    let result: Value = serde_json::from_slice(&result)?;
    let runs = result["runs"].as_array().ok_or("the result has no runs")?;
    let text = |value: &Value| value.as_str().unwrap_or_default().to_string();
    let describe = |run: &Value| {
        let mut cases = run["cases"].as_array().into_iter().flatten();
        let cause = cases.find(|case| case["status"] == run["verdict"]).unwrap_or(&Value::Null);
        let (name, verdict) = (text(&run["scenario"]), text(&run["verdict"]));
        format!("{name} ({verdict}: {})", text(&cause["summary"]))
    };
    let problems = runs.iter().filter(|run| run["verdict"] != "pass").map(describe).collect();
    Ok(Round { seconds, problems, drills: runs.len() })
}

fn main() -> Outcome<()> {
    let rounds = std::env::var("ROUNDS").map_or(Ok(ROUNDS), |text| text.parse())?;
    let mut times = vec![];
    for _ in 0..rounds {
        let Round { seconds, problems, drills } = run_gate()?;
        println!("{drills} drills in {seconds:.0} s; no pass: {}", problems.join(", "));
        times.push(seconds);
    }
    times.sort_by(f64::total_cmp);
    if let Some(median) = times.get(times.len() / 2) {
        println!("median {median:.0} s");
    }
    Ok(())
}
