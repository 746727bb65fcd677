//! Snapshot isolation and serializability: compares small histories with a search of every order, and decides large
//! ones.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::levels::{Facts, INIT, facts};
use super::oracle::{Plan, Step, Txn, history, plan, run};
use crate::Budget;
use crate::foreign::transactions::{Action, Name, Outcome, Transaction, Transactions};
use crate::isolation::levels::{Level, check};
use crate::isolation::proof::{Dependency, Proof};
use crate::isolation::{Anomaly, Report, Verdict, VerdictReason, Workload};
use firedrill_testkit::records::cases;

const LEVELS: [Level; 2] = [Level::SnapshotIsolation, Level::Serializable];

type Relation = Vec<Vec<bool>>;

/// Returns all permutations.
fn orders(all: &[usize]) -> Vec<Vec<usize>> {
    if all.is_empty() {
        return vec![vec![]];
    }
    let first = |i: usize| {
        let rest = [&all[..i], &all[i + 1..]].concat();
        orders(&rest).into_iter().map(move |rest| [vec![all[i]], rest].concat())
    };
    (0..all.len()).flat_map(first).collect()
}

fn is_acyclic(mut edges: Relation) -> bool {
    let n = edges.len();
    for k in 0..n {
        for a in 0..n {
            for b in 0..n {
                edges[a][b] |= edges[a][k] && edges[k][b];
            }
        }
    }
    (0..n).all(|i| !edges[i][i])
}

/// Whether ((SO ∪ WR ∪ WW) ; RW?) is acyclic for this order of writers of each key.
fn is_snapshot_isolated(facts: &Facts, versions: &[Vec<usize>]) -> bool {
    let n = facts.direct.len();
    let mut before = facts.direct.clone();
    let mut anti = vec![vec![false; n]; n];
    for (key, order) in versions.iter().enumerate() {
        let place = |txn: usize| order.iter().position(|o| *o == txn);
        for writer in order {
            for later in order.iter().filter(|later| place(**later) > place(*writer)) {
                before[*writer][*later] = true;
            }
        }
        for reader in &facts.counts {
            let key_reads = facts.reads[*reader].iter().filter(|(k, _)| *k as usize == key);
            for (_, from) in key_reads {
                let later = |w: &&usize| *from == INIT || place(**w) > place(*from);
                for writer in order.iter().filter(later).filter(|w| *w != reader) {
                    anti[*reader][*writer] = true;
                }
            }
        }
    }
    let mut edges = before.clone();
    for a in 0..n {
        for b in 0..n {
            let via = (0..n).any(|k| before[a][k] && anti[k][b]);
            edges[a][b] |= via;
        }
    }
    is_acyclic(edges)
}

fn some_versions(facts: &Facts, versions: &mut Vec<Vec<usize>>) -> bool {
    let key = versions.len() as u32;
    if key == 3 {
        return is_snapshot_isolated(facts, versions);
    }
    let writes = |txn: &usize| facts.writes[*txn].contains(&key);
    let writers: Vec<usize> = facts.counts.iter().copied().filter(writes).collect();
    orders(&writers).into_iter().any(|order| {
        versions.push(order);
        let fits = some_versions(facts, versions);
        versions.pop();
        fits
    })
}

/// Whether each transaction reads the last write before it in this order.
fn is_serial(facts: &Facts, order: &[usize]) -> bool {
    let mut state = [INIT; 3];
    let place = |txn: usize| order.iter().position(|o| *o == txn);
    let in_order = |(a, b): (usize, usize)| !facts.direct[a][b] || place(a) < place(b);
    order.iter().all(|a| order.iter().all(|b| in_order((*a, *b))))
        && order.iter().all(|txn| {
            let fits = facts.reads[*txn].iter().all(|(key, from)| state[*key as usize] == *from);
            facts.writes[*txn].iter().for_each(|key| state[*key as usize] = *txn);
            fits
        })
}

fn explained(facts: &Facts, level: Level) -> bool {
    match level {
        Level::SnapshotIsolation => some_versions(facts, &mut vec![]),
        _ => orders(&facts.counts).iter().any(|order| is_serial(facts, order)),
    }
}

/// Generates transactions of a few sessions that read values of arbitrary other transactions. Each read names the
/// transaction whose value it returns.
fn arbitrary_txns() -> impl Strategy<Value = Vec<Txn>> {
    let step = (0_u32..3, prop_oneof![Just(None), (0_usize..6).prop_map(Some)]);
    let txn = (0_u32..4, proptest::collection::vec(step, 1..4), 0_u32..12);
    proptest::collection::vec(txn, 2..6).prop_map(|plans| {
        let value = |txn: usize, key: u32| (txn * 3) as i64 + i64::from(key) + 1;
        let writes =
            |txn: usize, key: u32| plans.get(txn).is_some_and(|plan| plan.1.contains(&(key, None)));
        let txns = plans.iter().enumerate().map(|(i, (process, steps, outcome_choice))| {
            let outcome = if *outcome_choice == 0 { Outcome::Info } else { Outcome::Ok };
            let mut written_keys: Vec<u32> = vec![];
            let mut all = vec![];
            for (key, from) in steps {
                let step = match from {
                    None if written_keys.contains(key) => continue,
                    None => Step::Write(value(i, *key)),
                    Some(_) if outcome == Outcome::Info => Step::Read(None),
                    Some(_) if written_keys.contains(key) => Step::Read(Some(vec![value(i, *key)])),
                    Some(from) if *from != i && writes(*from, *key) => {
                        Step::Read(Some(vec![value(*from, *key)]))
                    }
                    Some(_) => Step::Read(Some(vec![])),
                };
                written_keys.extend(from.is_none().then_some(*key));
                all.push((*key, step));
            }
            Txn { head: Transaction::new(*process, i as u64, Some(i as u64), outcome), steps: all }
        });
        txns.collect()
    })
}

fn check_history(txns: &[Txn], level: Level) -> Report {
    check(&history(txns, Workload::RwRegister), level, &Budget::default())
}

/// Restricts the facts to a subset of the transactions.
fn only(all: &Facts, subset: &[usize]) -> Facts {
    let mut facts = Facts {
        reads: all.reads.clone(),
        writes: all.writes.clone(),
        direct: all.direct.clone(),
        counts: subset.to_vec(),
    };
    let known = |from: usize| from == INIT || subset.contains(&from);
    facts.reads.iter_mut().for_each(|key_reads| key_reads.retain(|(_, from)| known(*from)));
    for (a, row) in facts.direct.iter_mut().enumerate() {
        row.iter_mut().enumerate().for_each(|(b, is)| *is &= known(a) && known(b));
    }
    facts
}

fn assert_matches_brute_force(txns: &[Txn]) -> Result<(), TestCaseError> {
    for level in LEVELS {
        let report = check_history(txns, level);
        let facts = facts(txns);
        let fits = facts.as_ref().is_some_and(|facts| explained(facts, level));
        let expected = if fits { Verdict::Valid } else { Verdict::Invalid };
        prop_assert_eq!(report.verdict, expected, "{:?} {:#?} {:#?}", level, txns, report);
        let (Some(facts), [evidence]) = (facts, report.evidence.as_slice()) else { continue };
        if evidence.anomaly == Anomaly::LostUpdate {
            continue;
        }
        // The evidence is a violation on its own, and minimal: without any one of its transactions there is none.
        let subset: Vec<usize> = evidence.txns.iter().map(|txn| *txn as usize).collect();
        prop_assert!(
            !explained(&only(&facts, &subset), level),
            "{level:?} {txns:#?} {evidence:#?}"
        );
        for txn in &subset {
            let fewer: Vec<usize> = subset.iter().copied().filter(|t| t != txn).collect();
            prop_assert!(
                explained(&only(&facts, &fewer), level),
                "{level:?} {txns:#?} {evidence:#?}"
            );
        }
    }
    Ok(())
}

proptest! {
    #![proptest_config(cases(2000))]

    #[test]
    fn system_histories_match_brute_force(
        plans in proptest::collection::vec(plan(), 1..6),
    ) {
        let plans: Vec<Plan> = plans;
        assert_matches_brute_force(&run(&plans))?;
    }

    #[test]
    fn arbitrary_histories_match_brute_force(txns in arbitrary_txns()) {
        assert_matches_brute_force(&txns)?;
    }
}

/// Each step: the key, the value, and whether it is a write.
type Steps = Vec<(usize, Option<i64>, bool)>;

/// Simulates a system with snapshots and ten clients that begin and commit in turn. A transaction aborts if another
/// one committed a write to a key that it writes, too; with `serial`, also to a key that it reads. `skewed`: the
/// first two transactions are exempt, and each reads what the other writes.
fn snapshots(txns: usize, serial: bool, skewed: bool) -> Transactions {
    let mut all = Transactions::new(true);
    let keys: Vec<u32> = (0..102).map(|key| all.intern(Name::Number(key))).collect();
    let mut state = [None::<i64>; 102];
    let mut committed = [0_u64; 102];
    let mut open: Vec<Option<(u64, Steps)>> = vec![None; 10];
    let mut seed = 1_u64;
    let mut now = 0_u64;
    let mut draw = |below: u64| {
        seed = seed.wrapping_mul(6364136223846793005).wrapping_add(1442695040888963407);
        ((seed >> 33) % below) as usize
    };
    while all.len() < txns {
        now += 1;
        let first = skewed && now <= 4;
        let process = if first { now as usize % 2 } else { draw(10) };
        let Some((started_at, steps)) = open[process].take() else {
            let plan: BTreeMap<usize, bool> = match (first, process) {
                (true, 0) => [(100, false), (101, true)].into(),
                (true, _) => [(100, true), (101, false)].into(),
                _ => (0..6).map(|_| (draw(100), draw(2) == 0)).collect(),
            };
            let value = |key: usize, writes| if writes { Some(now as i64) } else { state[key] };
            let steps = plan.into_iter().map(|(key, writes)| (key, value(key, writes), writes));
            open[process] = Some((now, steps.collect()));
            continue;
        };
        let counts = |writes: bool| writes || (serial && !first);
        if steps.iter().any(|(key, _, writes)| counts(*writes) && committed[*key] > started_at) {
            continue;
        }
        for (key, value, writes) in steps {
            let action = match value {
                Some(value) if writes => Action::Write(value),
                Some(value) => Action::Value(value),
                None => Action::Nil,
            };
            all.push(keys[key], action);
            if writes {
                state[key] = value;
                committed[key] = now;
            }
        }
        all.add(Transaction::new(process as u32, started_at, Some(now), Outcome::Ok));
    }
    all
}

#[test]
fn ten_thousand_transactions_are_decided() {
    let verdict = |history: &Transactions, level| {
        let report = check(history, level, &Budget::default());
        (report.verdict, report.evidence.first().map(|evidence| evidence.txns.clone()))
    };
    let valid = (Verdict::Valid, None);
    assert_eq!(verdict(&snapshots(10_000, false, false), Level::SnapshotIsolation), valid);
    let serial = snapshots(10_000, true, false);
    assert_eq!(LEVELS.map(|level| verdict(&serial, level)), [valid.clone(), valid.clone()]);
    let skewed = snapshots(10_000, true, true);
    let invalid = (Verdict::Invalid, Some(vec![1, 0]));
    assert_eq!(LEVELS.map(|level| verdict(&skewed, level)), [valid, invalid]);
}

#[test]
fn transactions_that_write_the_same_key_see_each_other() {
    let history = Transactions::read(b"r 1 0\nw 0 1\n=====\nr 0 0\nw 0 2\nw 1 1\n", None).unwrap();
    for level in LEVELS {
        let report = check(&history, level, &Budget::default());
        assert_eq!(report.verdict, Verdict::Invalid);
        let proof = &report.evidence[0].proof;
        let Proof::Cycle { steps, since: None } = proof else { panic!("{proof:?}") };
        let dependencies =
            [Dependency::Replaced { key: 1, is_initial: true }, Dependency::ReadOlder { key: 0 }];
        let steps: Vec<(u32, Dependency)> =
            steps.iter().map(|step| (step.txn, step.dependency)).collect();
        assert_eq!(steps, [(1, dependencies[0]), (0, dependencies[1])]);
    }
}

#[test]
fn exhausted_budget_is_inconclusive() {
    let history = snapshots(100, false, false);
    let report = check(&history, Level::SnapshotIsolation, &Budget::of_steps(0));
    assert_eq!(report.verdict, Verdict::Unknown);
    assert!(matches!(report.why, Some(VerdictReason::OrderUnknown { .. })), "{:?}", report.why);
}
