//! Checks runs of a correct system, and compares altered runs with a search of every serial order.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;
use crate::Verdict;
use firedrill_record::history::{Outcome, Time};
use firedrill_testkit::records::{add, cases, record, unknown};

#[derive(Debug, Clone)]
struct Plan {
    steps: Vec<(bool, Key)>,
    invoked: u64,
    duration: u64,
    /// When it takes effect, in thousandths of its duration.
    effect_at: u64,
    known: bool,
    happens: bool,
}

fn plan() -> impl Strategy<Value = Plan> {
    let steps = proptest::collection::vec((any::<bool>(), 0u32..2), 1..4);
    (steps, 0u64..30, 0u64..12, 0u64..1000, 0u8..5, any::<bool>()).prop_map(
        |(steps, invoked, duration, effect_at, known, happens)| Plan {
            steps,
            invoked,
            duration,
            effect_at,
            known: known > 0,
            happens,
        },
    )
}

/// Runs the plans one after another on a correct system. `alter_read` may alter the result of each read.
fn run(plans: &[Plan], mut alter_read: impl FnMut(usize, &mut Vec<i64>)) -> Record {
    let mut order: Vec<usize> = (0..plans.len()).collect();
    let at = |p: &Plan| p.invoked * 1000 + p.duration * p.effect_at;
    order.sort_by_key(|i| (at(&plans[*i]), *i));
    let mut lists: BTreeMap<Key, Vec<i64>> = BTreeMap::new();
    let mut answers = vec![None; plans.len()];
    let mut next = 0;
    let mut reads = 0;
    for i in order {
        let mut steps = vec![];
        let mut results = vec![];
        let before = lists.clone();
        for (append, key) in &plans[i].steps {
            let list = lists.entry(*key).or_default();
            if *append {
                next += 1;
                list.push(next);
                steps.push(Step::Append { key: *key, value: next });
                results.push(None);
            } else {
                let mut values = list.clone();
                alter_read(reads, &mut values);
                reads += 1;
                steps.push(Step::Read { key: *key });
                results.push(Some(values));
            }
        }
        if !plans[i].known && !plans[i].happens {
            lists = before;
        }
        answers[i] = Some((steps, results));
    }
    let mut record = record("list-append");
    for (i, (plan, answer)) in plans.iter().zip(answers).enumerate() {
        let (steps, results) = answer.unwrap();
        let outcome = if plan.known { Outcome::Ok(Reply::Txn(results.into())) } else { unknown() };
        let from = plan.invoked * 1000;
        let to = (plan.invoked + plan.duration) * 1000;
        let call = Call::Txn { steps: steps.into() };
        add(&mut record, i as u32, call, Time(from), Time(to), outcome);
    }
    record
}

/// A transaction that took effect or may have.
#[derive(Debug)]
struct Txn<'a> {
    invoked: Time,
    /// The latest time at which it took effect; `None`: the outcome is unknown.
    returned: Option<Time>,
    steps: &'a [Step],
    results: &'a [Option<Vec<i64>>],
}

fn gather(record: &Record) -> Vec<Txn<'_>> {
    let mut all = vec![];
    for o in record.operations.iter().filter(|o| may_take_effect(o)) {
        let Call::Txn { steps } = &o.call else { continue };
        let results = if let Some(Reply::Txn(results)) = reply(o) { &**results } else { &[] };
        let returned = o.outcome.is_ok().then(|| latest_effect(o));
        all.push(Txn { invoked: o.invoked, returned, steps, results });
    }
    all
}

/// Tries every serial order that real time allows. Transactions of unknown outcome are optional.
fn oracle(txns: &[Txn]) -> bool {
    fn search(txns: &[Txn], left: u32, lists: &BTreeMap<Key, Vec<i64>>) -> bool {
        let known = (0..txns.len()).filter(|i| left & (1 << i) != 0 && txns[*i].returned.is_some());
        let Some(first) = known.filter_map(|i| txns[i].returned).min() else { return true };
        (0..txns.len()).filter(|i| left & (1 << i) != 0 && txns[*i].invoked <= first).any(|i| {
            let mut lists = lists.clone();
            let fits = txns[i].steps.iter().enumerate().all(|(at, step)| match step {
                Step::Append { key, value } => {
                    lists.entry(*key).or_default().push(*value);
                    true
                }
                Step::Read { key } => match txns[i].results.get(at) {
                    Some(Some(results)) => {
                        lists.get(key).is_none_or(|l| l == results)
                            && (lists.contains_key(key) || results.is_empty())
                    }
                    _ => true,
                },
            });
            fits && search(txns, left & !(1 << i), &lists)
        })
    }
    search(txns, (1u32 << txns.len()) - 1, &BTreeMap::new())
}

/// Whether the check finds no anomaly.
fn verdict(record: &Record) -> bool {
    DrillTransactions::from_record(record).analyze(Budget::default()).evidence.is_empty()
}

/// Adds a read of all lists at the end, so that their order is known.
fn with_final_reads(mut plans: Vec<Plan>) -> Vec<Plan> {
    let steps = vec![(false, 0), (false, 1)];
    plans.push(Plan {
        steps,
        invoked: 100,
        duration: 1,
        effect_at: 500,
        known: true,
        happens: true,
    });
    plans
}

proptest! {
    #![proptest_config(cases(2000))]

    #[test]
    fn correct_system_passes(plans in proptest::collection::vec(plan(), 1..25)) {
        let record = run(&plans, |_, _| {});
        prop_assert!(verdict(&record), "{:?}", DrillTransactions::from_record(&record).analyze(Budget::default()));
    }

    #[test]
    fn truncated_reads_match_brute_force(
        plans in proptest::collection::vec(plan(), 2..7),
        which in 0usize..6,
        missing in 1usize..3,
    ) {
        let record = run(&with_final_reads(plans), |read, values| {
            if read == which {
                values.truncate(values.len().saturating_sub(missing));
            }
        });
        let txns = gather(&record);
        let found = DrillTransactions::from_record(&record).analyze(Budget::default());
        prop_assert_eq!(found.evidence.is_empty(), oracle(&txns), "{:?} {:?}", txns, found);
    }

    #[test]
    fn invalid_histories_have_no_valid_order(
        plans in proptest::collection::vec(plan(), 2..7),
        which in 0usize..8,
        swap in any::<bool>(),
    ) {
        let record = run(&plans, |read, values| {
            if read == which && swap {
                values.reverse();
            } else if read == which {
                values.pop();
            }
        });
        let txns = gather(&record);
        prop_assert!(verdict(&record) || !oracle(&txns), "{:?}", txns);
    }
}

#[test]
fn ten_thousand_transactions_are_judged() {
    let plans: Vec<_> = (0..10_000)
        .map(|i| Plan {
            steps: vec![(i % 3 == 0, (i % 50) as Key), (false, (i % 50) as Key)],
            invoked: i,
            duration: 20,
            effect_at: 500,
            known: true,
            happens: true,
        })
        .collect();
    let mut record = run(&plans, |_, _| {});
    assert_eq!(ListAppend::default().check(&record).verdict, Verdict::Pass);
    // One late transaction sees an early state of a list.
    let late = record.operations.len() - 1;
    if let Outcome::Ok(Reply::Txn(results)) = &mut record.operations[late].outcome {
        results[1] = results[1].as_ref().map(|v| v[..1].to_vec());
    }
    let finding = ListAppend::default().check(&record);
    assert_eq!((finding.code, finding.operations.last()), (Code::ReadSkew, Some(&(late as u64))));
}
