//! Compares the time until `firedrill explore` reports a failure with that of drills with random faults, which choose
//! among the same faults and durations. `cargo bench --bench explore [NAME]` prints the median of five seeds.
#![allow(clippy::print_stdout, clippy::unwrap_used)]

#[path = "../tests/fixtures/store_bugs.rs"]
mod store_bugs;

use std::process::Command;
use std::time::{Duration, Instant};

use firedrill_testkit::parallel::map_parallel;
use firedrill_testkit::{Home, repository};
use serde_json::{Value, json};

const BUDGET: Duration = Duration::from_secs(300);
const SEEDS: [u64; 5] = [1, 2, 3, 4, 5];

struct System {
    name: &'static str,
    scenario: &'static str,
    set: Vec<String>,
    /// The durations of the search's faults.
    lengths: &'static str,
}

impl System {
    fn command(&self, home: &Home, arguments: &str) -> Command {
        let mut command = home.command(arguments);
        command.arg(repository().join("scenarios/explore").join(self.scenario));
        command.args(self.set.iter().map(|set| format!("--set={set}")));
        command
    }

    /// The seconds that the search and the random drills take.
    fn measure(&self, seed: u64) -> [f64; 2] {
        let home = Home::new();
        std::os::unix::fs::symlink(repository().join("scenarios"), home.path("scenarios")).unwrap();
        let searched = until_failure(|turn| {
            let resume = if turn > 0 { "--resume" } else { "" };
            self.command(&home, &format!("explore --trials 1 --seed {seed} {resume}"))
        });
        let state = std::fs::read(home.run_folder().join("exploration.json")).unwrap();
        let state: Value = serde_json::from_slice(&state).unwrap();
        let faults: Vec<_> = state["matrix"]["cells"]
            .as_array()
            .unwrap()
            .iter()
            .map(|cell| &cell["inject"])
            .collect();
        // Short drills, because each has its verdict only at its end.
        let step = json!([{"every": "2s..4s", "from": "2s", "until": "30s", "for": self.lengths, "choose": faults}]);
        let random = until_failure(|turn| {
            let mut command = self.command(&home, &format!("run --seed {}", 100 * seed + turn));
            command.arg(format!("--set=faults={step}"));
            command
        });
        [searched, random]
    }
}

/// Infinite if no command fails within the budget.
fn until_failure(command: impl Fn(u64) -> Command) -> f64 {
    let started_at = Instant::now();
    let has_failed = (0..).take_while(|_| started_at.elapsed() < BUDGET).any(|turn| {
        let output = command(turn).output().unwrap();
        assert_ne!(output.status.code(), Some(2), "{}", String::from_utf8_lossy(&output.stderr));
        output.status.code() == Some(1)
    });
    if has_failed { started_at.elapsed().as_secs_f64() } else { f64::INFINITY }
}

fn main() {
    let filter =
        std::env::args().skip(1).find(|argument| !argument.starts_with('-')).unwrap_or_default();
    let bugs = store_bugs::all().into_iter().map(|(name, set)| System {
        name,
        scenario: "store.yaml",
        set: set.into(),
        lengths: "1s..4s",
    });
    let sentinel = System {
        name: "sentinel",
        scenario: "redis-sentinel.yaml",
        set: vec![],
        lengths: "1s..10s",
    };
    let fallback =
        System { name: "fallback", scenario: "fallback.yaml", set: vec![], lengths: "1s..3s" };
    for system in bugs.chain([sentinel, fallback]).filter(|system| system.name.contains(&filter)) {
        let times = map_parallel(SEEDS.len(), &SEEDS, |seed| system.measure(*seed));
        let [searched, random] = [0, 1].map(|method| {
            let mut all: Vec<_> = times.iter().map(|pair| pair[method]).collect();
            all.sort_by(f64::total_cmp);
            format!("{:.0} s {all:.0?}", all[all.len() / 2])
        });
        println!("{}: explore {searched}, random {random}", system.name);
    }
}
