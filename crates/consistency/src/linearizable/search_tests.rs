//! Compares the search with trying every order, for whole histories and for their prefixes.

use proptest::prelude::*;

use super::judge::{judge, search};
use super::model::{Action, Cell, Op};
use super::tests::oracle;
use super::zones;
use crate::Budget;
use crate::objects::{Answer, alone, proof};
use firedrill_testkit::records::cases;

/// The history up to `end`. An operation that returned later is of unknown outcome; if it only observes, it is left
/// out.
fn until(ops: &[Op], end: (u64, usize)) -> Vec<Op> {
    let invoked_ops = ops.iter().enumerate().filter(|(_, op)| op.invoked <= end.0);
    let cut =
        invoked_ops.map(|(i, op)| Op { returned: op.returned.filter(|t| (*t, i) <= end), ..*op });
    let sets = |op: &Op| matches!(op.call, Action::Write(_) | Action::Swap(..));
    cut.filter(|op| op.returned.is_some() || sets(op)).collect()
}

/// The first operation up to whose return the history has no linearization.
fn expected(ops: &[Op]) -> Answer {
    let mut returns: Vec<(u64, usize)> =
        ops.iter().enumerate().filter_map(|(i, op)| Some((op.returned?, i))).collect();
    returns.sort_unstable();
    let broken = returns.into_iter().find(|end| !oracle(&until(ops, *end)));
    broken.map_or(Answer::Yes, |(_, i)| Answer::No(i))
}

/// The answers of each search alone, and of the combined search.
fn all(ops: &[Op]) -> [Answer; 3] {
    let [depth, breadth] = alone(&Cell, ops);
    [depth, breadth, search(ops.to_vec(), &mut budget())]
}

fn budget() -> Budget {
    Budget::of_steps(10_000_000)
}

/// Asserts that a valid order is found if and only if the operations are linearizable.
fn assert_proven(ops: &[Op], expected: Answer) {
    if let Some(order) = zones::order(ops) {
        assert!(proof::holds(&Cell, ops, &order), "{order:?} of {ops:?}");
    }
    let answer = judge(ops.to_vec(), &mut budget().with_proofs());
    assert_eq!(answer == Answer::Yes, expected == Answer::Yes, "{ops:?}");
}

fn any_op(values: u32, span: u64, long: u64) -> impl Strategy<Value = Op> {
    let action = prop_oneof![
        3 => (0..=values).prop_map(Action::Read),
        3 => (0..=values).prop_map(Action::Write),
        2 => (0..=values, 0..=values).prop_map(|(a, b)| Action::Swap(a, b)),
        1 => (0..=values).prop_map(Action::Missed),
    ];
    (action, 0..span, 0..long, 0u8..5).prop_map(|(action, invoked, took, unknown)| {
        let observes = matches!(action, Action::Read(_) | Action::Missed(_));
        let returned = (unknown > 0 || observes).then_some(invoked + took);
        Op { call: action, invoked, returned }
    })
}

fn any_ops(values: u32, most: usize) -> impl Strategy<Value = Vec<Op>> {
    (4u64..30, 1u64..20).prop_flat_map(move |(span, long)| {
        proptest::collection::vec(any_op(values, span, long), 1..=most)
    })
}

proptest! {
    #![proptest_config(cases(3000))]

    #[test]
    fn searches_find_the_first_violation(ops in any_ops(3, 8)) {
        let expected = expected(&ops);
        prop_assert_eq!(expected == Answer::Yes, oracle(&ops));
        for answer in all(&ops) {
            prop_assert_eq!(answer, expected, "{:?}", ops);
        }
    }

    #[test]
    fn searches_find_the_first_violation_in_larger_histories(ops in any_ops(2, 14)) {
        let expected = expected(&ops);
        for answer in all(&ops) {
            prop_assert_eq!(answer, expected, "{:?}", ops);
        }
    }
}

/// A small random number generator for many cheap cases (splitmix64).
struct Rng(u64);

impl Rng {
    fn below(&mut self, n: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (z ^ (z >> 31)) % n
    }
}

/// Runs of a correct register with a few changed results, so that violations appear late or never.
fn nearly_correct(rng: &mut Rng) -> Vec<Op> {
    let n = 2 + rng.below(9);
    let values = 1 + rng.below(4);
    let long = 1 + rng.below(24);
    let mut value = 0u32;
    let mut ops = vec![];
    for i in 0..n {
        let at = 100 + i * 4 + rng.below(4);
        let v = rng.below(values + 1) as u32;
        let unknown = rng.below(4) == 0;
        let happens = !unknown || rng.below(2) == 0;
        let mut action = match rng.below(6) {
            0 | 1 => Action::Read(value),
            2 | 3 => Action::Write(v),
            4 => Action::Swap(value, v),
            _ if v != value => Action::Missed(v),
            _ => Action::Read(value),
        };
        if let (true, Action::Write(v) | Action::Swap(_, v)) = (happens, action) {
            value = v;
        }
        if rng.below(7) == 0 {
            let other = rng.below(values + 1) as u32;
            action = match action {
                Action::Read(_) => Action::Read(other),
                Action::Write(_) => Action::Write(other),
                Action::Swap(_, to) => Action::Swap(other, to),
                Action::Missed(_) => Action::Missed(other),
            };
        }
        let observes = matches!(action, Action::Read(_) | Action::Missed(_));
        let invoked = at - rng.below(long);
        let returned = at + rng.below(long);
        ops.push(Op {
            call: action,
            invoked,
            returned: (observes || !unknown).then_some(returned),
        });
    }
    // Shuffle.
    for i in (1..ops.len()).rev() {
        ops.swap(i, rng.below(i as u64 + 1) as usize);
    }
    ops
}

fn random(rng: &mut Rng) -> Vec<Op> {
    let n = 1 + rng.below(8);
    let values = 1 + rng.below(4);
    let span = 1 + rng.below(40);
    let long = 1 + rng.below(30);
    let kinds = 4 + rng.below(5);
    (0..n)
        .map(|_| {
            let (a, b) = (rng.below(values + 1) as u32, rng.below(values + 1) as u32);
            let action = match rng.below(kinds) {
                0 | 4 => Action::Read(a),
                1 | 5 => Action::Write(a),
                2 | 6 | 7 => Action::Swap(a, b),
                _ => Action::Missed(a),
            };
            let observes = matches!(action, Action::Read(_) | Action::Missed(_));
            let invoked = rng.below(span);
            let known = observes || rng.below(4) > 0;
            Op { call: action, invoked, returned: known.then_some(invoked + rng.below(long)) }
        })
        .collect()
}

fn compare(from: u64, cases: u64) {
    for case in from..from + cases {
        let mut rng = Rng(case);
        let ops = match case % 2 {
            0 => random(&mut rng),
            _ => nearly_correct(&mut rng),
        };
        let expected = expected(&ops);
        assert_proven(&ops, expected);
        assert_eq!(all(&ops), [expected; 3], "case {case}: {ops:?}");
    }
}

/// For more cases: `FIREDRILL_CASES=10000000 cargo test --release -p firedrill-consistency --lib search_tests`.
#[test]
fn small_histories_match_brute_force() {
    compare(0, cases(10_000).cases.into());
}

/// The reads find some of the values in order, then one of them
/// again.
#[test]
fn operations_in_flight_are_unlimited() {
    for n in [60u32, 100, 200, 1000] {
        let write = |v| Op { call: Action::Write(v), invoked: u64::from(v), returned: Some(9000) };
        let read = |v, at| Op { call: Action::Read(v), invoked: at, returned: Some(at + 1) };
        let mut ops: Vec<Op> = (1..=n).map(write).collect();
        ops.extend((1..=20u32).map(|v| read(v * n / 20, 2000 + 10 * u64::from(v))));
        assert_eq!(judge(ops.clone(), &mut budget()), Answer::Yes, "{n}");
        ops.push(read(n / 20, 8000));
        assert_eq!(judge(ops.clone(), &mut budget()), Answer::No(ops.len() - 1), "{n}");
    }
}

/// One value is written twice, so zones cannot decide. One write in ten has an unknown outcome.
#[test]
fn many_unknown_writes_do_not_slow_down_the_search() {
    let mut ops = vec![];
    for i in 1..=4_000u32 {
        let at = u64::from(i) * 10;
        let value = if i == 4_000 { 1 } else { i };
        let returned = (i % 10 > 0).then_some(at + 15);
        ops.push(Op { call: Action::Write(value), invoked: at, returned });
        if returned.is_some() {
            ops.push(Op { call: Action::Read(value), invoked: at + 2, returned: Some(at + 9) });
        }
    }
    assert_eq!(judge(ops, &mut Budget::of_steps(200_000)), Answer::Yes);
}

#[test]
fn search_gives_up_when_budget_is_spent() {
    let ops = nearly_correct(&mut Rng(1));
    let most = ops.len();
    assert!(matches!(search(ops, &mut Budget::of_steps(1)), Answer::GaveUp(at) if at < most));
}
