//! Runs a drill of the embedded store with the firedrill binary, and reads its report.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use firedrill_testkit::parallel;
use serde_json::Value;

/// How many drills of one test run at once, at most. Each drill starts a runner and three to five nodes.
const CONCURRENCY: usize = 3;

/// The result of a drill.
pub struct DrillResult {
    /// The scenario's name and seed, for messages.
    pub what: String,
    /// The exit code of the binary.
    pub code: Option<i32>,
    run: Value,
    output_text: String,
    folder: PathBuf,
}

/// A test case of the report.
#[derive(Debug, Clone)]
pub struct Case {
    /// For example `lost-writes` or `fault 1 kill: injected`.
    pub name: String,
    /// `drill`, `injection`, `heal` or `check`.
    pub kind: String,
    /// The verdict.
    pub status: String,
    /// For example `stale-read`.
    pub code: String,
    /// The object that the finding is about: `k5`.
    pub object: String,
    /// The number of operations that show it.
    pub operations: usize,
    /// With the lines of its blame.
    pub summary: String,
    pub evidence: Vec<String>,
}

/// Runs `scenario` once, in its own folders. A failed drill keeps them for debugging.
fn drill(scenario: &str, seed: u64, set: &[&str]) -> DrillResult {
    let home = tempfile::Builder::new().prefix("firedrill-bugs-").tempdir().unwrap().keep();
    let temporary = home.join("tmp");
    fs::create_dir(&temporary).unwrap();
    let file = home.join("drill.yaml");
    let json = home.join("report.json");
    fs::write(&file, scenario).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_firedrill"));
    command.arg("run").arg(&file).arg("--yes").args(["--seed", &seed.to_string()]);
    command.arg("--json").arg(&json).arg("--out").arg(home.join("reports"));
    set.iter().for_each(|set| _ = command.args(["--set", set]));
    let ended = command.env("TMPDIR", &temporary).stdin(Stdio::null()).output().unwrap();
    let report = fs::read_to_string(&json).unwrap_or_default();
    let report: Value = serde_json::from_str(&report).unwrap_or_default();
    let output_text =
        [ended.stdout, ended.stderr].map(|s| String::from_utf8_lossy(&s).into_owned());
    DrillResult {
        what: format!("seed {seed}, {}", set.join(" ")),
        code: ended.status.code(),
        run: report["runs"][0].clone(),
        output_text: output_text.concat(),
        folder: home,
    }
}

/// The maximum number of attempts to get a conclusive result.
const ATTEMPTS: u32 = 10;

/// Repeats a drill until it is conclusive. A drill is inconclusive if, for example, a busy machine completed too few
/// operations; then it says nothing about the store. A failed check is never repeated.
pub fn conclusive(scenario: &str, seed: u64, set: &[&str]) -> DrillResult {
    for _ in 1..ATTEMPTS {
        let result = drill(scenario, seed, set);
        if result.code != Some(3) || result.has_only_unknown_dequeues() {
            return result;
        }
        eprintln!("{}: inconclusive: {:?}; again", result.what, result.not_passed());
        result.remove_folder();
    }
    drill(scenario, seed, set)
}

impl DrillResult {
    /// Whether the only doubt is that dequeues of unknown outcome may hide a loss, as they often do after many faults.
    pub fn has_only_unknown_dequeues(&self) -> bool {
        let cases = self.cases();
        let mut open = cases.iter().filter(|case| case.status != "pass");
        self.code == Some(3)
            && cases.iter().any(|case| case.name == "queue")
            && open.all(|case| case.kind == "check" && case.code == "too-uncertain")
    }

    /// All cases of the report.
    pub fn cases(&self) -> Vec<Case> {
        let text = |case: &Value, field: &str| case[field].as_str().unwrap_or_default().to_string();
        let lines = |case: &Value| {
            let lines = case["evidence"].as_array().into_iter().flatten();
            lines.filter_map(Value::as_str).map(String::from).collect()
        };
        let cases = self.run["cases"].as_array().into_iter().flatten();
        let case = |case: &Value| Case {
            name: text(case, "name"),
            kind: text(case, "kind"),
            status: text(case, "status"),
            code: text(case, "code"),
            object: text(case, "object"),
            operations: case["operations"].as_array().map_or(0, Vec::len),
            summary: format!("{} {}", text(case, "summary"), case["blame"]["lines"]),
            evidence: lines(case),
        };
        cases.map(case).collect()
    }

    pub fn not_passed(&self) -> Vec<String> {
        self.cases().into_iter().filter(|c| c.status != "pass").map(|c| c.name).collect()
    }

    /// How many faults were confirmed to be injected and healed.
    pub fn proven_faults(&self) -> usize {
        let faults = self.run["faults"].as_array().into_iter().flatten();
        let proven = |change: &Value| change.is_object() && change["unproven"].is_null();
        faults.filter(|f| proven(&f["injected"]) && proven(&f["healed"])).count()
    }

    /// Whether all cases passed, and they include a check and a confirmed fault.
    pub fn passed(&self) -> bool {
        let cases = self.cases();
        let has = |kind: &str| cases.iter().any(|c| c.kind == kind);
        let all = cases.iter().all(|c| c.status == "pass");
        self.code == Some(0) && all && has("check") && has("injection") && self.proven_faults() > 0
    }

    /// The complete output, for the message of a failed assertion. Keeps the folder.
    pub fn describe(&self) -> String {
        let folder = self.folder.display();
        format!("{}: exit {:?}, see {folder}\n{}", self.what, self.code, self.output_text)
    }

    /// Removes the folder of a drill that needs no debugging.
    pub fn remove_folder(self) {
        remove(&self.folder);
    }
}

fn remove(folder: &Path) {
    // A folder that cannot be removed stays in the system's temporary folder.
    let _ = fs::remove_dir_all(folder);
}

/// Runs `work` for each job, several at once. Returns the results in the order of the jobs.
pub fn map_parallel<J: Sync, R: Send>(jobs: &[J], work: impl Fn(&J) -> R + Sync) -> Vec<R> {
    parallel::map_parallel(CONCURRENCY, jobs, work)
}
