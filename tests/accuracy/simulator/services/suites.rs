//! The team's own test suite, which runs in the node `api` while the drill kills `db`.

use std::sync::Arc;

use super::platform::{Behavior, Platform};
use crate::simulator::{Millis, drill};
use firedrill::check::Code;
use firedrill_record::history::{FaultSpan, Record};

const ENDLESS: &str = "faults: [{every: 5s..20s, for: 2s..5s, inject: {kill: {nodes: db}}}]";
const ONCE: &str = "faults: [{at: 10s, for: 5s, inject: {kill: {nodes: db}}}]";

struct Suite {
    seconds: f64,
    exit_code: i64,
}

impl Behavior for Suite {
    fn command_time(&self) -> Millis {
        self.seconds * 1e3
    }

    fn exit_code(&self, _: Millis) -> i64 {
        self.exit_code
    }
}

/// Returns the run, and the codes of the cases that have not passed. `fields`: those of the test.
fn run(seconds: f64, exit_code: i64, fields: &str, rest: &str) -> (Record, Vec<Code>) {
    let yaml = format!(
        "name: simulated
seed: 7
target: {{local: {{groups: {{api: {{command: [sh]}}, db: {{ports: [sql], command: [sh]}}}}}}}}
tests: [{{run: [sh, suite], in: api, {fields}}}]
{rest}"
    );
    let suite = Arc::new(Suite { seconds, exit_code });
    let (drill, ()) = drill::run(&yaml, None, |all| Platform::new(all, suite), |_| ());
    let cases = drill::judge(&drill.run, &drill.checks).cases.into_iter();
    let codes = cases.map(|case| case.finding.code);
    (drill.run, codes.filter(|code| !matches!(code, Code::Ok | Code::NotApplicable)).collect())
}

fn load_seconds(record: &Record) -> f64 {
    let load = record.load.unwrap();
    load.ended.unwrap().since(load.began).as_secs_f64()
}

#[test]
fn same_faults_go_on_for_as_long_as_the_suite_and_keep_their_length() {
    let (longest, _) = run(300.0, 0, "", ENDLESS);
    // Each pause counts from the end of a heal, so faults start later than planned.
    let began = longest.load.unwrap().began;
    let start = |fault: &FaultSpan| fault.injected.as_ref().unwrap().issued.since(began);
    for seconds in (21..90).step_by(3).map(f64::from) {
        let (run, codes) = run(seconds, 0, "", ENDLESS);
        assert_eq!(codes, []);
        let due = longest.faults.iter().filter(|one| start(one).as_secs_f64() < seconds);
        assert_eq!(
            run.faults.iter().collect::<Vec<_>>(),
            due.into_iter().collect::<Vec<_>>(),
            "{seconds} s"
        );
        let last = run.faults.last().unwrap();
        let end = seconds.max((start(last) + last.planned_for).as_secs_f64());
        assert!((end..end + 0.3).contains(&load_seconds(&run)), "{seconds} s");
    }
}

#[test]
fn verdict_follows_from_how_the_suite_has_ended() {
    let limited = format!("{ENDLESS}\nduration: 1m");
    let own_node = ONCE.replace("db", "api");
    for (seconds, exit_code, rest, expected) in [
        (30.0, 1, ENDLESS, Code::TestFailed),
        (1.0, 1, ENDLESS, Code::TestFailed),
        (12.0, 137, ONCE, Code::TestFailed),
        (12.0, 137, &own_node, Code::TestNotFinished),
        (90.0, 0, &limited, Code::TestNotFinished),
        (12.0, 127, ONCE, Code::TestNotStarted),
        (1.0, 0, ENDLESS, Code::NoFaultDuringTests),
        (9.0, 0, ONCE, Code::NoFaultDuringTests),
    ] {
        assert_eq!(run(seconds, exit_code, "", rest).1, [expected], "{seconds} s: {rest}");
    }
    assert_eq!(run(1.0, 0, "", "").1, []);
}

#[test]
fn repeated_suite_finishes_its_last_run() {
    for rest in [ONCE.into(), format!("{ONCE}\nduration: 25s")] {
        let (run, codes) = run(4.0, 0, "repeat: true", &rest);
        assert_eq!((codes, run.tests[0].runs, load_seconds(&run).round()), (vec![], 7, 28.0));
    }
}

#[test]
fn workload_keeps_its_time_to_recover() {
    let rest = "faults: [{every: 10s, for: 5s, inject: {kill: {nodes: db}}}]
workload: {client: store, model: set, rate: 20/s}
checks: [{recovery: {within: 3s}}]";
    let (run, codes) = run(26.0, 0, "", rest);
    assert_eq!((codes, run.faults.len(), load_seconds(&run).round()), (vec![], 2, 40.0));
}
