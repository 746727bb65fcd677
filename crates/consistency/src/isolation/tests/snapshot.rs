//! Compares snapshot isolation, with and without process and real-time order, with a search of every order of begins
//! and commits.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::oracle::{
    Constraint, Corruption, Step, Txn, history, plan, run, runs, with_final_reads,
};
use crate::Budget;
use crate::foreign::transactions::Outcome;
use crate::isolation::{Model, Options, Verdict, Workload, check, levels};
use firedrill_testkit::records::cases;

const LEVEL: levels::Level = levels::Level::SnapshotIsolation;

const LEVELS: [(Model, Constraint); 3] = [
    (Model::SnapshotIsolation, Constraint::Nothing),
    (Model::StrongSessionSnapshotIsolation, Constraint::Processes),
    (Model::StrongSnapshotIsolation, Constraint::Time),
];

type State = BTreeMap<u32, Vec<i64>>;

/// Whether some order of begins and commits explains the history. Each transaction reads its own writes and all that
/// was committed before it began. It cannot commit if another transaction wrote one of its written keys in the
/// meantime.
fn explained(txns: &[Txn], workload: Workload, constraint: Constraint) -> bool {
    let all: Vec<&Txn> = txns.iter().filter(|t| t.head.outcome != Outcome::Fail).collect();
    extend(
        &all,
        &mut vec![None; all.len()],
        &mut vec![false; all.len()],
        &State::new(),
        workload,
        constraint,
    )
}

fn extend(
    all: &[&Txn],
    snapshots: &mut Vec<Option<State>>,
    done: &mut Vec<bool>,
    state: &State,
    workload: Workload,
    constraint: Constraint,
) -> bool {
    if all.iter().zip(&*done).all(|(t, done)| *done || t.head.outcome == Outcome::Info) {
        return true;
    }
    for i in 0..all.len() {
        if done[i] {
            continue;
        }
        let Some(seen) = snapshots[i].clone() else {
            let precedes = |j: usize| constraint.precedes((j, all[j]), (i, all[i]));
            if (0..all.len()).any(|j| j != i && !done[j] && precedes(j)) {
                continue;
            }
            snapshots[i] = Some(state.clone());
            if runs(all[i], &mut state.clone(), workload)
                && extend(all, snapshots, done, state, workload, constraint)
            {
                return true;
            }
            snapshots[i] = None;
            continue;
        };
        let mut after = state.clone();
        let mut fits = true;
        for (key, step) in &all[i].steps {
            if let Step::Write(value) = step {
                fits &= state.get(key) == seen.get(key);
                after.entry(*key).or_default().push(*value);
            }
        }
        done[i] = true;
        if fits && extend(all, snapshots, done, &after, workload, constraint) {
            return true;
        }
        done[i] = false;
    }
    false
}

proptest! {
    #![proptest_config(cases(500))]

    #[test]
    fn invalid_histories_have_no_valid_snapshots(
        plans in proptest::collection::vec(plan(), 1..5),
    ) {
        let txns = run(&plans);
        for workload in [Workload::ListAppend, Workload::RwRegister] {
            for (model, constraint) in LEVELS {
                let report = check(&history(&txns, workload), workload, &Options::model(model));
                prop_assert!(
                    report.verdict != Verdict::Invalid || !explained(&txns, workload, constraint),
                    "{workload:?} {model} {txns:#?} {report:#?}"
                );
            }
        }
    }

    #[test]
    fn weak_level_matches_brute_force(
        plans in proptest::collection::vec(plan(), 1..5),
    ) {
        let mut txns = run(&plans);
        // Transactions of unknown outcome have no place in a session.
        txns.retain(|t| t.head.outcome != Outcome::Info);
        let report =
            levels::check(&history(&txns, Workload::RwRegister), LEVEL, &Budget::default());
        let explained = explained(&txns, Workload::RwRegister, Constraint::Sessions);
        let expected = if explained { Verdict::Valid } else { Verdict::Invalid };
        prop_assert_eq!(report.verdict, expected, "{:#?} {:#?}", txns, report);
    }

    #[test]
    fn lists_with_final_reads_match_brute_force(
        plans in proptest::collection::vec(plan(), 1..4),
        skewed in any::<bool>(),
    ) {
        let mut txns = run(&with_final_reads(plans));
        if skewed {
            skew(&mut txns);
        }
        for (model, constraint) in LEVELS {
            let workload = Workload::ListAppend;
            let report = check(&history(&txns, workload), workload, &Options::model(model));
            prop_assert_eq!(report.verdict != Verdict::Invalid, explained(&txns, workload, constraint),
                "{} {:#?} {:#?}", model, txns, report);
        }
    }
}

/// Makes the first reads of all but the last transaction miss the others, as if all snapshots were taken at the
/// start.
fn skew(txns: &mut [Txn]) {
    let last = txns.len() - 1;
    for txn in &mut txns[..last] {
        let mut written: Vec<(u32, i64)> = vec![];
        for (key, step) in &mut txn.steps {
            match step {
                Step::Write(value) => written.push((*key, *value)),
                Step::Read(Some(values)) => {
                    *values = written.iter().filter(|(k, _)| k == key).map(|(_, v)| *v).collect();
                }
                Step::Read(None) => {}
            }
        }
    }
}

#[test]
fn snapshot_isolation_allows_write_skew() {
    use crate::foreign::transactions::Transaction;
    let head = |process| Transaction::new(process, 0, Some(10), Outcome::Ok);
    let txn = |process, read, write, value| Txn {
        head: head(process),
        steps: vec![(read, Step::Read(Some(vec![]))), (write, Step::Write(value))],
    };
    let txns = [txn(0, 0, 1, 1), txn(1, 1, 0, 2)];
    for workload in [Workload::ListAppend, Workload::RwRegister] {
        let verdict_of =
            |model| check(&history(&txns, workload), workload, &Options::model(model)).verdict;
        assert_eq!(verdict_of(Model::StrongSnapshotIsolation), Verdict::Valid);
        assert_eq!(verdict_of(Model::Serializable), Verdict::Invalid);
        assert_eq!(verdict_of(Model::RepeatableRead), Verdict::Invalid);
    }
    let _ = Corruption::No;
}
