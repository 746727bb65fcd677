//! Compares serializability, with and without process and real-time order, with a search of every order.

use proptest::prelude::*;

use super::oracle::{
    Constraint, Corruption, Step, Txn, explained, history, plan, run, with_final_reads,
};
use crate::foreign::transactions::Outcome;
use crate::isolation::{Model, Options, Verdict, Workload, check};
use firedrill_testkit::records::cases;

const LEVELS: [(Model, Constraint); 3] = [
    (Model::Serializable, Constraint::Nothing),
    (Model::StrongSessionSerializable, Constraint::Processes),
    (Model::StrongSerializable, Constraint::Time),
];

/// Counts the transactions that may have appended values to a key which no transaction read.
fn unread(txns: &[Txn], key: u32) -> usize {
    let key_steps =
        |t: &Txn| t.steps.iter().filter(|(k, _)| *k == key).cloned().collect::<Vec<_>>();
    let seen: Vec<i64> = txns
        .iter()
        .flat_map(key_steps)
        .filter_map(|(_, step)| if let Step::Read(values) = step { values } else { None })
        .flatten()
        .collect();
    let unread = |t: &&Txn| {
        let appends = |(_, step): (u32, Step)| matches!(step, Step::Write(v) if !seen.contains(&v));
        t.head.outcome != Outcome::Fail && key_steps(t).into_iter().any(appends)
    };
    txns.iter().filter(unread).count()
}

proptest! {
    #![proptest_config(cases(2000))]

    #[test]
    fn invalid_histories_have_no_valid_order(plans in proptest::collection::vec(plan(), 1..7)) {
        let txns = run(&plans);
        for workload in [Workload::ListAppend, Workload::RwRegister] {
            let history = history(&txns, workload);
            for (model, constraint) in LEVELS {
                let report = check(&history, workload, &Options::model(model));
                prop_assert!(
                    report.verdict != Verdict::Invalid || !explained(&txns, workload, constraint),
                    "{workload:?} {model} {txns:#?} {report:#?}"
                );
            }
        }
    }

    #[test]
    fn lists_with_final_reads_match_brute_force(
        plans in proptest::collection::vec(plan(), 1..6),
    ) {
        let txns = run(&with_final_reads(plans));
        // The final reads show all appends that took effect.
        let history = history(&txns, Workload::ListAppend);
        for (model, constraint) in LEVELS {
            let report = check(&history, Workload::ListAppend, &Options::model(model));
            let explained = explained(&txns, Workload::ListAppend, constraint);
            prop_assert_eq!(report.verdict != Verdict::Invalid, explained,
                "{} {:#?} {:#?}", model, txns, report);
        }
    }

    #[test]
    fn missed_violations_have_unread_appends(
        plans in proptest::collection::vec(plan(), 1..6),
    ) {
        let txns = run(&plans);
        let history = history(&txns, Workload::ListAppend);
        for (model, constraint) in LEVELS {
            let report = check(&history, Workload::ListAppend, &Options::model(model));
            if report.verdict != Verdict::Invalid
                && !explained(&txns, Workload::ListAppend, constraint)
            {
                // A single unread append to a key has a known position: after all others.
                prop_assert!((0..3).any(|key| unread(&txns, key) > 1), "{model} {txns:#?}");
            }
        }
    }

    #[test]
    fn correct_system_passes(mut plans in proptest::collection::vec(plan(), 1..40)) {
        for plan in &mut plans {
            plan.steps.iter_mut().for_each(|step| step.2 = Corruption::No);
        }
        let txns = run(&plans);
        for workload in [Workload::ListAppend, Workload::RwRegister] {
            let options = Options::model(Model::StrongSerializable);
            let report = check(&history(&txns, workload), workload, &options);
            prop_assert!(report.verdict != Verdict::Invalid, "{txns:#?} {report:#?}");
        }
    }
}

/// Some invalid register histories pass because their version order is unknown. At most 1 % may.
#[test]
fn most_invalid_register_histories_are_detected() {
    use proptest::strategy::ValueTree;
    use proptest::test_runner::TestRunner;
    let mut runner = TestRunner::deterministic();
    let plans = proptest::collection::vec(plan(), 2..6);
    for (model, constraint) in LEVELS {
        let mut invalid = 0;
        let mut found = 0;
        for _ in 0..2000 {
            let txns = run(&plans.new_tree(&mut runner).unwrap().current());
            let workload = Workload::RwRegister;
            if !explained(&txns, workload, constraint) {
                invalid += 1;
                let report = check(&history(&txns, workload), workload, &Options::model(model));
                found += u32::from(report.verdict == Verdict::Invalid);
            }
        }
        println!("{model}: {found} of {invalid}");
        assert!(invalid > 150 && found * 100 >= invalid * 99, "{model}: {found} of {invalid}");
    }
}
