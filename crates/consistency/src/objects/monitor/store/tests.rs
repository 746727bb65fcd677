//! Compares the monitor with trying every order of small histories, and with the search.

use proptest::prelude::*;

use super::super::super::models::{Text, judge_text};
use super::super::super::search::search;
use super::super::super::tests::{Raw, all, raw, some};
use super::super::super::{Answer, Budget, Object, oracle, proof};
use super::*;
use firedrill_testkit::records::cases;

/// The value that each operation would write, by its index.
type Naming = fn(usize) -> String;

const DISTINCT: Naming = |op| format!("x {op} y");
const NAMINGS: [Naming; 5] = [
    DISTINCT,
    // Some are the start of others, but each text has one split.
    |op| format!(" {}", "1".repeat(op)),
    // Some consist of others.
    |op| format!("{:b}", op + 1),
    // Some are repeated.
    |op| format!("x {} y", op % 3),
    // One is empty.
    |op| "é".repeat(op % 8),
];

/// A history whose wrong reads are stale, or lack, swap or invent values.
fn history(raw: &[Raw], name: Naming) -> Vec<Op<TextCall>> {
    let mut order: Vec<_> = (0..raw.len()).collect();
    order.sort_by_key(|op| raw[*op].effect);
    let mut states: Vec<Vec<String>> = vec![vec![]];
    let mut ops = vec![None; raw.len()];
    for op in order {
        let Raw { pick, value, call: invoked, length, lie, known, never, .. } = raw[op];
        let mut values = states.last().unwrap().clone();
        let call = if pick < 5 {
            let is_put = pick == 4;
            values.retain(|_| !is_put);
            values.push(name(op));
            if known || !never {
                states.push(values);
            }
            if is_put { TextCall::Put(name(op).into()) } else { TextCall::Append(name(op).into()) }
        } else {
            let place = value as usize % values.len().max(1);
            match lie {
                Some(0) if !values.is_empty() => drop(values.remove(place)),
                Some(1) if !values.is_empty() => values.swap(0, place),
                Some(2) => values.push(name(value as usize)),
                Some(_) => values = states[states.len().saturating_sub(2 + place)].clone(),
                None => {}
            }
            TextCall::Get(values.concat().into())
        };
        ops[op] = Some(Op { call, invoked, returned: known.then_some(invoked + length) });
    }
    ops.into_iter().flatten().collect()
}

/// Whether the culprits have no order, even if each other write may take effect at any time.
fn is_proof(ops: &[Op<TextCall>], culprits: &[usize]) -> bool {
    let mut relaxed = vec![];
    for (at, op) in ops.iter().enumerate() {
        if culprits.contains(&at) {
            relaxed.push(op.clone());
        } else if !Text.observes(&op.call) {
            relaxed.push(Op { call: op.call.clone(), invoked: 0, returned: None });
        }
    }
    proof::explains(&Text, &relaxed, u64::MAX) == Some(false)
}

proptest! {
    #![proptest_config(cases(5000))]

    #[test]
    fn monitor_matches_trying_every_order(raw in some(), naming in 0..NAMINGS.len()) {
        let ops = history(&raw, NAMINGS[naming]);
        let truth = oracle::judge(&Text, &ops);
        match judge(&ops) {
            Verdict::Linearizable => prop_assert_eq!(truth, Answer::Yes, "{:?}", &ops),
            Verdict::Broken { at, exact } => {
                prop_assert!(truth == Answer::No(at) || !exact && truth != Answer::Yes, "{:?}", &ops);
                let violation = find_violation(&ops, at).expect("a violation");
                // With repeated values, the proof also needs the times of their other writes.
                let is_proven = naming > 1 || is_proof(&ops, &violation.culprits);
                prop_assert!(is_proven, "{violation:?} of {:?}", &ops);
            }
            Verdict::Undecided => prop_assert!(naming > 1, "{:?}", &ops),
        }
        prop_assert_eq!(judge_text(&ops, &mut all().with_proofs()), truth, "{:?}", ops);
    }

    #[test]
    fn monitor_matches_search_in_longer_histories(
        raw in proptest::collection::vec(raw(0.9, 20, 60), 12..30),
        naming in 0..NAMINGS.len(),
    ) {
        let ops = history(&raw, NAMINGS[naming]);
        let expected = search(&Text, &ops, &mut Budget::of_steps(5_000));
        if !matches!(expected, Answer::GaveUp(_)) {
            prop_assert_eq!(judge_text(&ops, &mut all().with_proofs()), expected, "{:?}", ops);
        }
    }
}

/// Operations that follow each other: `+` appends, `=` puts and `?` reads.
fn sequence(calls: &str) -> Vec<Op<TextCall>> {
    let op = |(time, call): (u64, &str)| {
        let call = match call.split_at(1) {
            ("+", text) => TextCall::Append(text.into()),
            ("=", text) => TextCall::Put(text.into()),
            (_, text) => TextCall::Get(text.into()),
        };
        Op { call, invoked: 2 * time, returned: Some(2 * time + 1) }
    };
    (0..).zip(calls.split(' ')).map(op).collect()
}

#[test]
fn times_tell_the_writes_of_one_value_apart() {
    let calls = "+a +b +a ?aba =a +b ?ab";
    assert_eq!(judge(&sequence(calls)), Verdict::Linearizable);
    let stale = sequence(&format!("{calls} ?a"));
    assert_eq!(judge(&stale), Verdict::Broken { at: 7, exact: true });
}

#[test]
fn each_violation_has_its_cause() {
    let cases = [
        ("+a ?ax", vec![1], Cause::Invented("x".into())),
        ("+a ?aa", vec![1], Cause::Twice("a".into())),
        ("+a +b ?ab ?b", vec![2, 3], Cause::DifferentBefore("b".into())),
        ("+a ?a +b ?b", vec![1, 3], Cause::DifferentAfter("a".into(), "b".into())),
        ("+a +b ?ba", vec![0, 1, 2], Cause::Reversed),
        ("+a ?a ?", vec![0, 2, 1], Cause::Stale),
        ("=a =a =b ?a", vec![2, 3], Cause::Untimely("a".into())),
        ("+a +b ?a", vec![1, 2], Cause::Lost("b".into())),
        ("=a =b ?a", vec![0, 1, 2], Cause::Overlap("b".into())),
    ];
    for (calls, culprits, cause) in cases {
        let ops = sequence(calls);
        let at = ops.len() - 1;
        assert_eq!(judge_text(&ops, &mut Budget::of_steps(0)), Answer::No(at), "{calls}");
        assert_eq!(find_violation(&ops, at), Some(TextViolation { culprits, cause }), "{calls}");
    }
}
