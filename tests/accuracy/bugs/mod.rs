//! Tests that each bug in the embedded store is detected by the right check, with a report that describes the problem.
//! Without a bug, the same drills pass, and so do drills with random faults.
//!
//! These drills have no checks for availability and recovery, because their results depend on the load of the machine.

mod correct_store;
mod drill;
mod fail_fast;

use drill::{Case, DrillResult, conclusive, map_parallel};

/// A single drill may miss a bug by chance, so each bug gets up to this many drills.
const DRILLS: u64 = 8;

/// A bug, the drill that reveals it, and the expected text in the report. The text must occur in every such report,
/// whichever operations fail, and whenever.
struct Row {
    bug: &'static str,
    model: &'static str,
    keys: u32,
    rate: u32,
    faults: &'static str,
    /// The checks that may fail. The first one must fail.
    caught_by: &'static [&'static str],
    /// Expected in the summary.
    summary_parts: &'static [&'static str],
    /// Expected in the evidence.
    evidence_parts: &'static [&'static str],
}

const ISOLATED_FOLLOWER: &str = "{at: 1s, for: 3s, inject: {partition: {isolate: follower}}}";
const ISOLATED_LEADER: &str = "{at: 1s, for: 3s, inject: {partition: {isolate: leader}}}";
const SLOW_NODE: &str = "{at: 1s, for: 2s, inject: {latency: {nodes: one, latency: 20ms}}}";

const ROWS: [Row; 12] = [
    // Clients still reach the isolated follower, which answers from its stale data.
    Row {
        bug: "stale-reads",
        model: "register",
        keys: 5,
        rate: 200,
        faults: ISOLATED_FOLLOWER,
        caught_by: &["linearizable"],
        summary_parts: &["register k"],
        evidence_parts: &["operations that no order explains, out of ", "read k", "via n"],
    },
    Row {
        bug: "stale-reads",
        model: "log",
        keys: 5,
        rate: 200,
        faults: ISOLATED_FOLLOWER,
        caught_by: &["linearizable"],
        summary_parts: &["log k", "since the one of process "],
        evidence_parts: &["append message ", "read log k", "which found the log shorter"],
    },
    Row {
        bug: "stale-reads",
        model: "counter",
        keys: 5,
        rate: 200,
        faults: ISOLATED_FOLLOWER,
        caught_by: &["linearizable"],
        summary_parts: &["counter k", "since the one of process "],
        evidence_parts: &["total of k"],
    },
    Row {
        bug: "stale-reads",
        model: "set",
        keys: 5,
        rate: 200,
        faults: ISOLATED_FOLLOWER,
        caught_by: &["linearizable"],
        summary_parts: &["set k", "since the one of process "],
        evidence_parts: &[
            "elements of k",
            "the first had returned before the other was called, which lacks ",
        ],
    },
    // An isolated leader acknowledges writes, and discards them when it learns of its successor.
    Row {
        bug: "early-ack",
        model: "set",
        keys: 3,
        rate: 200,
        faults: ISOLATED_LEADER,
        caught_by: &["lost-writes", "set"],
        summary_parts: &["acknowledged writes lost, allowed 0", " fault 1: isolate n"],
        evidence_parts: &["insert ", ": ok", "(final read)  elements of k"],
    },
    // When all nodes are killed at once, no file contains the last acknowledged writes. The nodes are killed twice,
    // because they write their files once a second: a kill directly after that loses nothing (1 of 10 drills).
    Row {
        bug: "lost-fsync",
        model: "set",
        keys: 3,
        rate: 200,
        faults: "{at: 1800ms, for: 500ms, inject: {kill: {nodes: all}}},
         {at: 4600ms, for: 500ms, inject: {kill: {nodes: all}}}",
        caught_by: &["lost-writes", "set"],
        summary_parts: &["acknowledged writes lost, allowed 0", "fault ", ": kill n1, n2, n3"],
        evidence_parts: &["insert ", ": ok", "(final read)  elements of k"],
    },
    // The connection is reset after the message was appended, so the client sends it again.
    Row {
        bug: "duplicate-append",
        model: "log",
        keys: 3,
        rate: 200,
        faults: "{every: 300ms..500ms, from: 1s, until: 5s, for: 200ms, choose: [{reset: {nodes: leader}}]}",
        caught_by: &["log"],
        summary_parts: &["log k", "message ", "is duplicated, at offsets "],
        evidence_parts: &["read log k"],
    },
    // The leader commits messages while the follower's subscribers move to another node.
    Row {
        bug: "resume-skips",
        model: "messages",
        keys: 3,
        rate: 200,
        faults: "{at: 1s, for: 1s, inject: {kill: {nodes: follower}}}",
        caught_by: &["delivery"],
        summary_parts: &[" missed by some: "],
        evidence_parts: &["never received message ", "; publisher ", "fault 1: kill n"],
    },
    // The connection is reset after the message was published, so the client sends it again.
    Row {
        bug: "duplicate-delivery",
        model: "messages",
        keys: 3,
        rate: 200,
        faults: "{every: 300ms..500ms, from: 1s, until: 5s, for: 200ms, choose: [{reset: {nodes: leader}}]}",
        caught_by: &["delivery"],
        summary_parts: &[" received again by "],
        evidence_parts: &["received message ", " again at "],
    },
    // Other clients see partial transactions, whatever the fault is.
    Row {
        bug: "dirty-transactions",
        model: "list-append",
        keys: 5,
        rate: 120,
        faults: SLOW_NODE,
        caught_by: &["list-append"],
        summary_parts: &[" k", ", "],
        evidence_parts: &["transaction [", "append k"],
    },
    Row {
        bug: "dirty-transactions",
        model: "bank",
        keys: 5,
        rate: 120,
        faults: SLOW_NODE,
        caught_by: &["bank"],
        summary_parts: &["total ", "expected 500: ", " missing, read at ", " wrong)"],
        evidence_parts: &[
            "the first wrong reading",
            "balances: [a0=",
            "in flight meanwhile",
            "transfer ",
        ],
    },
    // Two leaders answer clients, and neither knows what the other has acknowledged.
    Row {
        bug: "split-brain",
        model: "register",
        keys: 5,
        rate: 200,
        faults: ISOLATED_LEADER,
        caught_by: &["linearizable", "lost-writes"],
        summary_parts: &["register k"],
        evidence_parts: &["operations that no order explains, out of ", " k", "via n"],
    },
];

impl Row {
    fn scenario(&self) -> String {
        let Row { bug, model, keys, rate, faults, .. } = self;
        let checks = match (self.caught_by[0], *model) {
            ("linearizable", _) => "linearizable, lost-writes, convergence",
            (_, "bank") => "bank, convergence",
            (_, "messages") => "{delivery: {guarantee: exactly-once}}",
            _ => &format!("{model}, lost-writes, convergence"),
        };
        format!(
            "name: {bug}-{model}
target: {{local: {{zones: {{dc1: 1, dc2: 1, dc3: 1}}, bugs: [{bug}]}}}}
workload: {{client: store, model: {model}, workers: 12, rate: {rate}/s, keys: {keys}}}
# Lax, because the machine may be busy with anything.
steady_state: {{window: 500ms, success: 10%, rate: 10%}}
faults: [{faults}]
recover: 2s
checks: [{checks}]
"
        )
    }

    fn name(&self) -> String {
        format!("{} on {}", self.bug, self.model)
    }

    /// The case that reports the bug, if any. Every other failure is a defect of firedrill.
    fn caught(&self, result: &DrillResult) -> Option<Case> {
        let name = self.name();
        let story = || result.describe();
        assert!(result.proven_faults() > 0, "{name}: {}", story());
        let cases = result.cases();
        // Other cases may be inconclusive, because a busy machine completed too few operations.
        let failed: Vec<&Case> = cases.iter().filter(|c| c.status == "fail").collect();
        for case in &failed {
            assert!(self.caught_by.contains(&case.name.as_str()), "{name}: {case:?}: {}", story());
        }
        if failed.is_empty() {
            assert!(result.passed(), "{name}: {}", story())
        } else {
            assert_eq!(result.code, Some(1), "{name}: {}", story())
        }
        result.cases().into_iter().find(|c| c.name == self.caught_by[0] && c.status == "fail")
    }

    /// Repeats the drill until the bug is detected. Returns the number of drills and the case that reports the bug.
    fn drill_until_caught(&self) -> Option<(u64, Case)> {
        for seed in 1..=DRILLS {
            let result = conclusive(&self.scenario(), seed, &[]);
            let caught = self.caught(&result);
            if let Some(case) = &caught {
                self.assert_reported(case, &result);
            }
            result.remove_folder();
            if let Some(case) = caught {
                return Some((seed, case));
            }
        }
        None
    }

    fn assert_reported(&self, case: &Case, result: &DrillResult) {
        // Banks and transactions have several objects.
        let has_object =
            case.object.starts_with(['k', 'c']) || matches!(self.model, "bank" | "list-append");
        let is_known =
            case.code == "lost-write" || (case.name != "lost-writes" && case.code != "other");
        let has_data = has_object && is_known && case.operations > 0;
        assert!(has_data, "{}: {case:?}: {}", self.name(), result.describe());
        for part in self.summary_parts {
            let is_in_summary = case.summary.contains(part);
            assert!(
                is_in_summary,
                "{}: no `{part}` in the summary: {}",
                self.name(),
                result.describe()
            );
        }
        let evidence = case.evidence.join("\n");
        for part in self.evidence_parts {
            let is_in_evidence = evidence.contains(part);
            assert!(
                is_in_evidence,
                "{}: no `{part}` in the evidence: {}",
                self.name(),
                result.describe()
            );
        }
    }
}

#[test]
fn every_bug_is_in_the_table() {
    // `no-fsync` needs root, and is in `tests/local/disks`.
    for bug in firedrill::store::Bug::ALL.into_iter().filter(|bug| bug.name() != "no-fsync") {
        assert!(ROWS.iter().any(|row| row.bug == bug.name()), "{bug} is drilled by nobody");
    }
}

#[test]
fn each_bug_is_detected_by_the_right_check() {
    let caught = map_parallel(&ROWS, Row::drill_until_caught);
    for (row, caught) in ROWS.iter().zip(caught) {
        let name = row.name();
        let Some((drills, case)) = caught else { panic!("{name}: not caught in {DRILLS} drills") };
        println!("{name}: caught at drill {drills} by {}: {}", case.name, case.summary);
    }
}

mod long {
    use super::*;

    #[test]
    fn the_same_drills_pass_without_the_bug() {
        map_parallel(&ROWS, |row| {
            let result = conclusive(&row.scenario(), 1, &["target.local.bugs=[]"]);
            assert!(result.passed(), "{}: {}", row.name(), result.describe());
            result.remove_folder();
        });
    }
}
