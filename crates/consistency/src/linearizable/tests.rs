//! Compares the register search with trying every order, and tests the findings of the check.

use proptest::prelude::*;

use super::judge::search;
use super::model::{Action, Cell, Op};
use super::*;
use crate::Verdict;
use crate::objects::{alone, proof};
use firedrill_record::history::{Call, Outcome, Reply, Stage, Time};
use firedrill_testkit::records::{add, cases, done, ms, record, unknown, value};

fn verdict(ops: &[Op]) -> Answer {
    search(ops.to_vec(), &mut Budget::of_steps(1_000_000))
}

/// Tries every order.
pub(super) fn oracle(ops: &[Op]) -> bool {
    proof::explains(&Cell, ops, u64::MAX).unwrap()
}

fn any_op(values: u32) -> impl Strategy<Value = Op> {
    let action = prop_oneof![
        3 => (0..=values).prop_map(Action::Read),
        3 => (0..=values).prop_map(Action::Write),
        2 => (0..=values, 0..=values).prop_map(|(a, b)| Action::Swap(a, b)),
        1 => (0..=values).prop_map(Action::Missed),
    ];
    (action, 0u64..24, 0u64..10, 0u8..5).prop_map(|(action, invoked, took, unknown)| {
        let observes = matches!(action, Action::Read(_) | Action::Missed(_));
        let returned = (unknown > 0 || observes).then_some(invoked + took);
        Op { call: action, invoked, returned }
    })
}

/// A run of a correct register: each operation takes effect at one instant. Some outcomes are then replaced by
/// unknown.
fn correct_run() -> impl Strategy<Value = Vec<Op>> {
    let one = (0u8..4, 1u32..4, 1u32..4, 0u64..40, 0u64..6, 0u64..6, 0u8..6);
    proptest::collection::vec(one, 1..14).prop_map(|mut plans| {
        plans.sort_by_key(|p| p.3);
        let mut value = 0;
        let mut ops = vec![];
        for (kind, a, b, at, before, after, known) in plans {
            let at = at * 10 + 100;
            let happens = known > 0 || a > 1;
            let (action, new) = match kind {
                0 => (Action::Read(value), value),
                1 => (Action::Write(a), a),
                2 if value == 0 || value == a => (Action::Missed(value + 1), value),
                _ if value == 0 => (Action::Missed(a), 0),
                _ => (Action::Swap(value, b), b),
            };
            let observes = matches!(action, Action::Read(_) | Action::Missed(_));
            if happens || observes {
                value = new;
            }
            let returned = (known > 0 || observes).then_some(at + after * 10);
            ops.push(Op { call: action, invoked: at - before * 10, returned });
        }
        ops
    })
}

/// A correct run in which each value is written once, with long overlaps and compare-and-sets that miss.
pub(super) fn distinct_run() -> impl Strategy<Value = Vec<Op>> {
    let one = (0u8..7, any::<u8>(), 0u64..60, 0u64..120, 0u64..120, 0u8..6);
    proptest::collection::vec(one, 1..40).prop_map(|mut plans| {
        plans.sort_by_key(|p| p.2);
        let mut value = 0;
        let mut ops = vec![];
        for (i, (kind, pick, at, before, after, known)) in plans.into_iter().enumerate() {
            let at = at * 10 + i as u64 + 1000;
            let fresh = i as u32 + 1;
            let other = u32::from(pick) % fresh;
            let action = match kind {
                0..=2 => Action::Read(value),
                3 | 4 => Action::Write(fresh),
                5 if other != 0 && other != value => Action::Missed(other),
                _ if known == 0 && pick % 2 == 0 && other != 0 => Action::Swap(other, fresh),
                _ if value != 0 => Action::Swap(value, fresh),
                _ => Action::Write(fresh),
            };
            let observes = matches!(action, Action::Read(_) | Action::Missed(_));
            let happens = known > 0 || pick % 3 > 0;
            value = match action {
                Action::Write(v) if happens => v,
                Action::Swap(from, to) if from == value && happens => to,
                _ => value,
            };
            let returned = (known > 0 || observes).then_some(at + after);
            ops.push(Op { call: action, invoked: at - before, returned });
        }
        ops
    })
}

proptest! {
    #![proptest_config(cases(3000))]

    #[test]
    fn verdict_matches_brute_force(
        ops in proptest::collection::vec(any_op(3), 1..9)
    ) {
        let expected = oracle(&ops);
        prop_assert_eq!(verdict(&ops) == Answer::Yes, expected, "{:?}", ops);
    }

    /// Both searches also name the same operation as the first violation.
    #[test]
    fn each_search_matches_brute_force(
        ops in proptest::collection::vec(any_op(3), 1..12)
    ) {
        let [depth, breadth] = alone(&Cell, &ops);
        prop_assert_eq!(depth, breadth, "{:?}", ops);
        prop_assert_eq!(depth == Answer::Yes, oracle(&ops), "{:?}", ops);
    }

    /// An observation of a value that no operation set makes the history illegal.
    #[test]
    fn unset_values_are_violations(
        ops in proptest::collection::vec(any_op(5), 1..10)
    ) {
        if let Some(answer) = unset::judge(&ops, |before| verdict(&before)) {
            prop_assert!(matches!(answer, Answer::No(_)) && !oracle(&ops), "{:?}", ops);
            prop_assert!(matches!(verdict(&ops), Answer::No(_)), "{:?}", ops);
        }
    }

    #[test]
    fn few_values_match_brute_force(
        ops in proptest::collection::vec(any_op(2), 1..12)
    ) {
        prop_assert_eq!(verdict(&ops) == Answer::Yes, oracle(&ops), "{:?}", ops);
    }

    #[test]
    fn distinct_values_match_brute_force(ops in proptest::collection::vec(any_op(7), 3..12)) {
        prop_assert_eq!(verdict(&ops) == Answer::Yes, oracle(&ops), "{:?}", ops);
    }

    #[test]
    fn overlapping_writes_of_a_correct_run_pass(ops in distinct_run()) {
        prop_assert_eq!(verdict(&ops), Answer::Yes, "{:?}", ops);
    }

    #[test]
    fn correct_register_passes(ops in correct_run()) {
        prop_assert_eq!(verdict(&ops), Answer::Yes, "{:?}", ops);
    }

    #[test]
    fn shrunk_legal_history_is_legal(
        ops in proptest::collection::vec(any_op(3), 3..9), removal_mask: u16
    ) {
        let marked: Vec<bool> = (0..ops.len()).map(|i| removal_mask >> i & 1 == 1).collect();
        let retained = shrink::retained(&ops, &marked);
        let left: Vec<Op> = ops.iter().zip(&retained).filter(|s| *s.1).map(|s| *s.0).collect();
        prop_assert!(marked.iter().zip(&retained).all(|(marked, retained)| *marked || *retained));
        prop_assert!(!oracle(&ops) || oracle(&left), "{:?} of {:?}", left, ops);
    }

    #[test]
    fn proof_is_illegal_by_itself(ops in proptest::collection::vec(any_op(3), 3..9)) {
        prop_assert_eq!(proven(&ops), !oracle(&ops), "{:?}", ops);
    }
}

/// Whether the operations are judged illegal. Asserts that the reported proof is illegal by itself.
fn proven(ops: &[Op]) -> bool {
    let record = as_record(ops);
    let operations = record.operations.iter().collect();
    let register = Register { operations, ops: ops.to_vec() };
    let mut budget = Budget::of_steps(1_000_000);
    let Answer::No(at) = judge(register.ops.clone(), &mut budget) else { return false };
    let proof = explain::proof(&register, at, budget);
    assert!(!oracle(&proof.ops), "{:?} of {ops:?}", proof.ops);
    assert_eq!(proof.ops.len(), proof.operations.len());
    true
}

#[test]
fn proof_keeps_required_operations() {
    let op = |action, invoked, returned| Op { call: action, invoked, returned: Some(returned) };
    // The operations that returned before the last one have an order: 1, then 2.
    let ops = [
        op(Action::Write(2), 59, 74),
        op(Action::Write(1), 73, 86),
        op(Action::Missed(0), 83, 102),
        op(Action::Read(2), 104, 114),
        op(Action::Read(1), 105, 115),
    ];
    assert!(oracle(&ops[..4]) && proven(&ops));
}

/// Old and overwritten values are not part of the proof.
#[test]
fn proof_omits_overwritten_values() {
    let op = |action, at| Op { call: action, invoked: at, returned: Some(at + 5) };
    let mut ops: Vec<Op> =
        (0..3_000).map(|i| op(Action::Write(1 + i % 3), u64::from(i) * 10)).collect();
    ops.push(op(Action::Missed(2), 15_001));
    ops.push(op(Action::Read(1), 30_000));
    let record = as_record(&ops);
    let register = Register { operations: record.operations.iter().collect(), ops };
    let proof = explain::proof(&register, 3_001, Budget::of_steps(1_000_000));
    let actions: Vec<Action> = proof.ops.iter().map(|op| op.call).collect();
    assert_eq!(actions, [Action::Write(1), Action::Write(3), Action::Read(1)]);
}

/// Each operation of a lock observes the result of the previous one. All but the last few are removed as a whole.
#[test]
fn proof_of_double_acquisition_is_short() {
    let op =
        |from, to, at| Op { call: Action::Swap(from, to), invoked: at, returned: Some(at + 5) };
    let mut ops: Vec<Op> = (0..1_000).map(|i| op(i % 2, 1 - i % 2, u64::from(i) * 10)).collect();
    ops.push(op(0, 1, 10_000));
    ops.push(op(0, 1, 10_010));
    let record = as_record(&ops);
    let register = Register { operations: record.operations.iter().collect(), ops };
    let proof = explain::proof(&register, 1_001, Budget::of_steps(1_000_000));
    let actions: Vec<Action> = proof.ops.iter().map(|op| op.call).collect();
    assert_eq!(actions, [Action::Write(1), Action::Swap(0, 1)]);
}

pub(super) fn as_record(ops: &[Op]) -> Record {
    let mut record = record("register");
    let number = i64::from;
    for (i, op) in ops.iter().enumerate() {
        let (call, outcome) = match op.call {
            Action::Read(v) => (Call::Read { key: 0 }, value((v > 0).then_some(number(v)))),
            Action::Write(v) => (Call::Write { key: 0, value: number(v) }, done()),
            Action::Swap(a, b) => (
                Call::Cas { key: 0, from: number(a), to: number(b) },
                Outcome::Ok(Reply::Swapped(true)),
            ),
            Action::Missed(a) => {
                (Call::Cas { key: 0, from: number(a), to: 99 }, Outcome::Ok(Reply::Swapped(false)))
            }
        };
        let from = Time(op.invoked);
        let to = op.returned.map_or(Time(op.invoked + 1), Time);
        let outcome = if op.returned.is_some() { outcome } else { unknown() };
        add(&mut record, i as u32, call, from, to, outcome);
    }
    record
}

fn write(v: i64) -> Call {
    Call::Write { key: 0, value: v }
}

const READ: Call = Call::Read { key: 0 };

fn run(record: &Record) -> crate::Finding {
    Linearizable::default().check(record)
}

#[test]
fn stale_read_names_the_missed_write() {
    let mut r = record("register");
    for i in 0..200 {
        let t = f64::from(i) * 10.0;
        add(&mut r, 1, write(i64::from(i)), ms(t), ms(t + 2.0), done());
        add(&mut r, 2, READ, ms(t + 3.0), ms(t + 4.0), value(Some(i64::from(i))));
    }
    add(&mut r, 3, READ, ms(1995.0), ms(1996.0), value(Some(198)));
    r.faults.push(firedrill_testkit::records::kill(0, ms(1994.0), ms(3000.0)));
    let finding = run(&r);
    assert_eq!((finding.code, finding.fault), (Code::StaleRead, Some(0)));
    assert_eq!(finding.object.as_deref(), Some("k0"));
    assert!(finding.operations.contains(&400), "the read: {finding:?}");
    assert!(
        finding.evidence.len() <= 4,
        "the smallest history has three operations: {:#?}",
        finding.evidence
    );
}

#[test]
fn reappearing_value_names_the_reads_that_order_it() {
    // The two writes overlap. Value 1 is read, then 2, then 1 again after write 2 was acknowledged.
    let read = |value, invoked, returned| Op { call: Action::Read(value), invoked, returned };
    let write = |value, invoked, returned| Op { call: Action::Write(value), invoked, returned };
    let ops = [
        write(1, 10, Some(70)),
        write(2, 11, Some(60)),
        read(1, 20, Some(30)),
        read(2, 65, Some(90)),
        read(1, 80, Some(95)),
    ];
    let finding = run(&as_record(&ops));
    assert_eq!(finding.code, Code::StaleRead);
    let order = "process 2 had read 1 before process 3 read 2";
    assert!(finding.summary.contains(order), "{}", finding.summary);
}

#[test]
fn unknown_write_may_take_effect_late_or_never() {
    let mut r = record("register");
    add(&mut r, 1, write(1), ms(0.0), ms(1.0), done());
    add(&mut r, 2, write(2), ms(2.0), ms(3.0), unknown());
    add(&mut r, 3, READ, ms(10.0), ms(11.0), value(Some(1)));
    add(&mut r, 3, READ, ms(20.0), ms(21.0), value(Some(2)));
    assert_eq!(run(&r).verdict, Verdict::Pass);
    add(&mut r, 3, READ, ms(30.0), ms(31.0), value(Some(1)));
    assert_eq!(run(&r).verdict, Verdict::Fail, "it cannot take effect twice");
}

#[test]
fn failed_writes_and_unknown_reads_have_no_effect() {
    let mut r = record("register");
    add(&mut r, 1, write(1), ms(0.0), ms(1.0), done());
    add(&mut r, 2, write(2), ms(2.0), ms(3.0), Outcome::Fail("refused".into()));
    add(&mut r, 2, READ, ms(4.0), ms(5.0), unknown());
    add(&mut r, 3, READ, ms(10.0), ms(11.0), value(Some(1)));
    assert_eq!(run(&r).verdict, Verdict::Pass);
    add(&mut r, 3, READ, ms(12.0), ms(13.0), value(Some(2)));
    let finding = run(&r);
    assert_eq!(finding.code, Code::AbortedRead);
    assert!(finding.evidence.iter().any(|line| line.starts_with("reported as failed: 0.002 s")));
}

#[test]
fn calls_precede_returns_at_equal_times() {
    let mut r = record("register");
    add(&mut r, 1, write(1), ms(0.0), ms(5.0), done());
    add(&mut r, 2, READ, ms(5.0), ms(6.0), value(None));
    assert_eq!(run(&r).verdict, Verdict::Pass);
}

#[test]
fn replica_reads_are_ignored() {
    let mut r = record("register");
    add(&mut r, 1, write(1), ms(0.0), ms(1.0), done());
    add(&mut r, 2, READ, ms(5.0), ms(6.0), value(None));
    add(&mut r, 2, READ, ms(7.0), ms(8.0), value(Some(1)));
    r.operations[1].stage = Stage::Replica;
    assert_eq!(run(&r).verdict, Verdict::Pass);
    r.operations[1].stage = Stage::Final;
    assert_eq!(run(&r).verdict, Verdict::Fail);
}

#[test]
fn exceeded_budget_is_inconclusive() {
    let mut r = record("register");
    for i in 0..40 {
        add(&mut r, i, write(i64::from(i % 7)), ms(0.0), ms(100.0), done());
    }
    for i in 0..20 {
        add(&mut r, 50, READ, ms(101.0 + f64::from(i)), ms(101.5 + f64::from(i)), value(Some(9)));
    }
    add(&mut r, 60, write(9), ms(0.0), ms(100.0), done());
    for i in 0..20 {
        add(
            &mut r,
            51,
            READ,
            ms(50.0 + f64::from(i)),
            ms(50.5 + f64::from(i)),
            value(Some(i64::from(i % 7))),
        );
    }
    add(&mut r, 52, READ, ms(200.0), ms(201.0), value(Some(3)));
    let finding =
        Linearizable { budget: Budget::of_steps(10), ..Linearizable::default() }.check(&r);
    assert_eq!(finding.code, Code::LimitReached);
    assert!(finding.evidence[0].contains("of its 82 operations had returned"), "{finding:?}");
    assert!(finding.evidence[1].contains("process"), "{:?}", finding.evidence);
}

/// A long run of a correct register with about thirty operations in flight. It has writes, and compare-and-sets that
/// guess values which may not be written yet. One operation in twenty has an unknown outcome.
fn long_run(seed: u64) -> Vec<Op> {
    use rand::{RngExt, SeedableRng};
    let mut rng = rand_chacha::ChaCha8Rng::seed_from_u64(seed);
    let mut value = 0;
    let mut ops = vec![];
    for i in 0..20_000u64 {
        let at = 100_000 + i * 100;
        let written = i as u32 + 1;
        let guess = written.saturating_sub(rng.random_range(0..4)).max(1);
        let unknown = rng.random_bool(0.05);
        let happens = !unknown || rng.random_bool(0.5);
        let action = match rng.random_range(0..4) {
            0 | 1 => Action::Read(value),
            2 => Action::Write(written),
            _ if guess == value || unknown => Action::Swap(guess, written),
            _ => Action::Missed(guess),
        };
        value = match action {
            Action::Write(new) if happens => new,
            Action::Swap(from, to) if happens && from == value => to,
            _ => value,
        };
        let around = |rng: &mut rand_chacha::ChaCha8Rng| rng.random_range(0..3000u64);
        let invoked = at - around(&mut rng);
        let returned = at + around(&mut rng);
        let unknown = unknown && !matches!(action, Action::Read(_) | Action::Missed(_));
        ops.push(Op { call: action, invoked, returned: (!unknown).then_some(returned) });
    }
    ops
}

#[test]
fn long_concurrent_runs_need_no_search() {
    for seed in 0..5 {
        let mut ops = long_run(seed);
        assert_eq!(judge(ops.clone(), &mut Budget::of_steps(0)), Answer::Yes, "seed {seed}");
        let stale = ops.iter().find_map(|op| match op.call {
            Action::Read(value) if value > 0 => Some(value),
            _ => None,
        });
        let late = 100_000 + 21_000 * 100;
        let action = Action::Read(stale.unwrap());
        ops.push(Op { call: action, invoked: late, returned: Some(late + 1) });
        assert_eq!(judge(ops.clone(), &mut Budget::of_steps(0)), Answer::No(20_000), "seed {seed}");
    }
}
