//! Tests that each bug in the embedded store is detected by the right check, with a report that describes the problem.
//! Without a bug, the same drills pass, and so do drills with random faults.
//!
//! These drills have no checks for availability and recovery, because their results depend on the load of the machine.

mod correct_store;
mod drill;
mod fail_fast;

use drill::{Case, Drilled, at_once, conclusive};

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
    says: &'static [&'static str],
    /// Expected in the evidence.
    shows: &'static [&'static str],
}

const ISOLATED_FOLLOWER: &str = "{at: 1s, for: 3s, inject: {partition: {isolate: follower}}}";
const ISOLATED_LEADER: &str = "{at: 1s, for: 3s, inject: {partition: {isolate: leader}}}";
const SLOW_NODE: &str = "{at: 1s, for: 2s, inject: {latency: {nodes: one, latency: 20ms}}}";

const ROWS: [Row; 10] = [
    // Clients still reach the isolated follower, which answers from its stale data.
    Row {
        bug: "stale-reads",
        model: "register",
        keys: 5,
        rate: 200,
        faults: ISOLATED_FOLLOWER,
        caught_by: &["linearizable"],
        says: &["register k"],
        shows: &["operations that no order explains, out of ", "read k", "via n"],
    },
    Row {
        bug: "stale-reads",
        model: "log",
        keys: 5,
        rate: 200,
        faults: ISOLATED_FOLLOWER,
        caught_by: &["linearizable"],
        says: &["log k", "since the one of process "],
        shows: &["append message ", "read log k", "which found the log shorter"],
    },
    Row {
        bug: "stale-reads",
        model: "counter",
        keys: 5,
        rate: 200,
        faults: ISOLATED_FOLLOWER,
        caught_by: &["linearizable"],
        says: &["counter k", "since the one of process "],
        shows: &["total of k"],
    },
    Row {
        bug: "stale-reads",
        model: "set",
        keys: 5,
        rate: 200,
        faults: ISOLATED_FOLLOWER,
        caught_by: &["linearizable"],
        says: &["set k", "since the one of process "],
        shows: &[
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
        says: &["acknowledged writes lost, allowed 0", " fault 1: isolate n"],
        shows: &["insert ", ": ok", "(final read)  elements of k"],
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
        says: &["acknowledged writes lost, allowed 0", "fault ", ": kill n1, n2, n3"],
        shows: &["insert ", ": ok", "(final read)  elements of k"],
    },
    // The connection is reset after the message was appended, so the client sends it again.
    Row {
        bug: "duplicate-append",
        model: "log",
        keys: 3,
        rate: 200,
        faults: "{every: 300ms..500ms, from: 1s, until: 5s, for: 200ms, choose: [{reset: {nodes: leader}}]}",
        caught_by: &["log"],
        says: &["log k", "message ", "is duplicated, at offsets "],
        shows: &["read log k"],
    },
    // Other clients see partial transactions, whatever the fault is.
    Row {
        bug: "dirty-transactions",
        model: "list-append",
        keys: 5,
        rate: 120,
        faults: SLOW_NODE,
        caught_by: &["list-append"],
        says: &[" k", ", "],
        shows: &["transaction [", "append k"],
    },
    Row {
        bug: "dirty-transactions",
        model: "bank",
        keys: 5,
        rate: 120,
        faults: SLOW_NODE,
        caught_by: &["bank"],
        says: &["total ", "expected 500: ", " missing, read at ", " wrong)"],
        shows: &["the first wrong reading", "balances: [a0=", "in flight meanwhile", "transfer "],
    },
    // Two leaders answer clients, and neither knows what the other has acknowledged.
    Row {
        bug: "split-brain",
        model: "register",
        keys: 5,
        rate: 200,
        faults: ISOLATED_LEADER,
        caught_by: &["linearizable", "lost-writes"],
        says: &["register k"],
        shows: &["operations that no order explains, out of ", " k", "via n"],
    },
];

impl Row {
    fn scenario(&self) -> String {
        let Row { bug, model, keys, rate, faults, .. } = self;
        let own = match (self.caught_by[0], *model) {
            ("linearizable", _) => "linearizable, lost-writes",
            (_, "bank") => "bank",
            _ => &format!("{model}, lost-writes"),
        };
        format!(
            "name: {bug}-{model}
target: {{local: {{zones: {{dc1: 1, dc2: 1, dc3: 1}}, bugs: [{bug}]}}}}
workload: {{client: store, model: {model}, workers: 12, rate: {rate}/s, keys: {keys}}}
# Lax, because the machine may be busy with anything.
steady_state: {{window: 500ms, success: 10%, rate: 10%}}
faults: [{faults}]
recover: 2s
checks: [{own}, convergence]
"
        )
    }

    fn name(&self) -> String {
        format!("{} on {}", self.bug, self.model)
    }

    /// The case that reports the bug, if any. Every other failure is a defect of firedrill.
    fn caught(&self, drilled: &Drilled) -> Option<Case> {
        let (name, story) = (self.name(), || drilled.story());
        assert!(drilled.proven_faults() > 0, "{name}: {}", story());
        let cases = drilled.cases();
        // Other cases may be inconclusive, because a busy machine completed too few operations.
        let failed: Vec<&Case> = cases.iter().filter(|c| c.status == "fail").collect();
        for case in &failed {
            assert!(self.caught_by.contains(&case.name.as_str()), "{name}: {case:?}: {}", story());
        }
        match failed.is_empty() {
            true => assert!(drilled.passed(), "{name}: {}", story()),
            false => assert_eq!(drilled.code, Some(1), "{name}: {}", story()),
        }
        drilled.cases().into_iter().find(|c| c.name == self.caught_by[0] && c.status == "fail")
    }

    /// Repeats the drill until the bug is detected. Returns the number of drills and the case that reports the bug.
    fn drill_until_caught(&self) -> Option<(u64, Case)> {
        for seed in 1..=DRILLS {
            let drilled = conclusive(&self.scenario(), seed, &[]);
            let caught = self.caught(&drilled);
            if let Some(case) = &caught {
                self.assert_told(case, &drilled);
            }
            drilled.forget();
            if let Some(case) = caught {
                return Some((seed, case));
            }
        }
        None
    }

    fn assert_told(&self, case: &Case, drilled: &Drilled) {
        // Banks and transactions have several objects.
        let has_object =
            case.object.starts_with('k') || matches!(self.model, "bank" | "list-append");
        let is_known =
            case.code == "lost-write" || (case.name != "lost-writes" && case.code != "other");
        let has_data = has_object && is_known && case.operations > 0;
        assert!(has_data, "{}: {case:?}: {}", self.name(), drilled.story());
        for words in self.says {
            let said = case.summary.contains(words);
            assert!(said, "{}: no `{words}` in the summary: {}", self.name(), drilled.story());
        }
        let evidence = case.evidence.join("\n");
        for words in self.shows {
            let shown = evidence.contains(words);
            assert!(shown, "{}: no `{words}` in the evidence: {}", self.name(), drilled.story());
        }
    }
}

#[test]
fn every_bug_is_in_the_table() {
    for bug in firedrill::store::Bug::ALL {
        assert!(ROWS.iter().any(|row| row.bug == bug.name()), "{bug} is drilled by nobody");
    }
}

#[test]
fn each_bug_is_detected_by_the_right_check() {
    let caught = at_once(&ROWS, Row::drill_until_caught);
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
        at_once(&ROWS, |row| {
            let drilled = conclusive(&row.scenario(), 1, &["target.local.bugs=[]"]);
            assert!(drilled.passed(), "{}: {}", row.name(), drilled.story());
            drilled.forget();
        });
    }
}
