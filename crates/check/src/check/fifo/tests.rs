//! Compares the check with a search of every order, and covers each kind of violation.

use proptest::prelude::*;

use super::*;
use crate::check::invented::cases;
use crate::history::{Stage, Time};

#[derive(Debug, Clone, Copy)]
enum What {
    Enqueue,
    Take(i64),
    Empty,
}

/// The operation, its start, its duration, and whether the outcome is known.
type Op = (What, u64, u64, bool);

fn operations(ops: &[Op]) -> Vec<Operation> {
    let one = |(id, (what, call, length, known)): (usize, &Op)| {
        let (call_of, reply) = match what {
            What::Enqueue => (Call::Enqueue { key: 0, element: id as i64 }, Reply::Done),
            What::Take(value) => (Call::Dequeue { key: 0 }, Reply::Value(Some(*value))),
            What::Empty => (Call::Dequeue { key: 0 }, Reply::Value(None)),
        };
        Operation {
            id: id as u64,
            process: id as u32,
            node: None,
            intended: Time(*call),
            invoked: Time(*call),
            returned: known.then_some(Time(call + length)),
            stage: Stage::Load,
            call: call_of,
            outcome: match known {
                true => Outcome::Ok(reply),
                false => Outcome::Unknown("lost".into()),
            },
        }
    };
    ops.iter().enumerate().map(one).collect()
}

/// Whether some order explains the operations, by trying all.
fn oracle(operations: &[Operation]) -> bool {
    let all: Vec<&Operation> = operations.iter().collect();
    proof::explains(&Queue, &ops(&all), u64::MAX).unwrap()
}

fn any_op() -> impl Strategy<Value = Op> {
    let what = prop_oneof![
        4 => Just(What::Enqueue),
        4 => (0..6_i64).prop_map(What::Take),
        1 => Just(What::Empty),
    ];
    (what, 0..14_u64, 0..6_u64, prop::bool::weighted(0.8))
}

proptest! {
    #![proptest_config(cases(5000))]

    #[test]
    fn verdict_matches_brute_force(ops in proptest::collection::vec(any_op(), 1..8)) {
        let operations = operations(&ops);
        let truth = oracle(&operations);
        let all: Vec<&Operation> = operations.iter().collect();
        match Fifo::default().one(&all) {
            One::Linearizable => {
                let (all, order) = (self::ops(&all), queue::order(&self::ops(&all)));
                prop_assert_eq!(proof::confirm(&Queue, &all, order.clone()), Ok(()), "{:?}: {:?}", all, order);
                prop_assert!(truth, "{ops:?}");
            }
            One::Broken(why, culprits) => {
                prop_assert!(!truth, "{why:?}: {ops:?}");
                let shown: Vec<Operation> = culprits.into_iter().cloned().collect();
                let alone = oracle(&shown);
                prop_assert!(!alone, "{why:?}, by {shown:?}: {ops:?}");
            }
            One::Undecided(limit) => prop_assert!(false, "{limit:?}: {ops:?}"),
            One::Unproven(why) => prop_assert!(false, "{why}: {ops:?}"),
        }
    }
}

/// Returns why the queue is not linearizable; `Some(None)` if only a search found it.
fn wrong(ops: &[Op]) -> Option<Option<QueueViolation>> {
    match Fifo::default().one(&operations(ops).iter().collect::<Vec<_>>()) {
        One::Linearizable => None,
        One::Broken(why, _) => Some(why),
        One::Undecided(limit) => panic!("{limit:?}"),
        One::Unproven(why) => panic!("{why}"),
    }
}

#[test]
fn each_violation_is_identified() {
    let put = |at| (What::Enqueue, at, 1, true);
    let take = |value, at| (What::Take(value), at, 1, true);
    let two = [put(0), put(2)];
    let with = |more: &[Op]| wrong(&[&two[..], more].concat());
    let simply = |why| Some(Some(why));
    assert_eq!(with(&[take(0, 4), take(1, 6)]), None);
    assert_eq!(with(&[take(1, 4), take(0, 6)]), simply(QueueViolation::Overtaken(0, 1)));
    assert_eq!(with(&[take(1, 4)]), simply(QueueViolation::Skipped(0, 1)));
    assert_eq!(with(&[take(0, 4), take(0, 6)]), simply(QueueViolation::Twice(0)));
    assert_eq!(with(&[take(9, 4)]), simply(QueueViolation::Invented(9)));
    assert_eq!(wrong(&[(What::Enqueue, 5, 1, true), take(0, 1)]), simply(QueueViolation::Early(0)));
    let empty = (What::Empty, 4, 1, true);
    assert_eq!(with(&[empty]), simply(QueueViolation::FoundEmpty(vec![0])));
    let long = (What::Empty, 2, 6, true);
    assert_eq!(with(&[take(0, 4), long]), simply(QueueViolation::FoundEmpty(vec![0, 1])));
    let others = [(What::Enqueue, 4, 1, true), (What::Enqueue, 6, 1, true)];
    let taken = [take(0, 4), take(1, 6), take(2, 8)];
    let (all, long) = ([two, others].concat(), (What::Empty, 2, 10, true));
    let held = simply(QueueViolation::FoundEmpty(vec![0, 1, 2, 3]));
    assert_eq!(wrong(&[&all[..], &taken, &[long]].concat()), held);
    // The first element is dequeued at the instant at which the second is enqueued, so the queue may be empty in
    // between.
    let touching = [put(0), (What::Enqueue, 3, 1, true), take(0, 4), (What::Empty, 3, 2, true)];
    assert_eq!(wrong(&touching), None);
    // The dequeue of unknown outcome may have taken the first element.
    let lost = (What::Empty, 3, 1, false);
    assert_eq!(with(&[lost, take(1, 6)]), None);
    let third = (What::Enqueue, 4, 1, true);
    assert_eq!(with(&[third, lost, take(2, 6)]), Some(None));
    let late = (What::Empty, 8, 1, false);
    assert_eq!(with(&[late, take(1, 6)]), Some(None));
    assert_eq!(with(&[lost, take(1, 6), take(0, 8)]), simply(QueueViolation::Overtaken(0, 1)));
}

#[test]
fn element_of_a_failed_enqueue_is_reported_with_that_enqueue() {
    let mut record = crate::check::invented::record("queue");
    record.operations = operations(&[(What::Enqueue, 0, 1, true), (What::Take(0), 2, 1, true)]);
    record.operations[0].outcome = Outcome::Fail("refused".into());
    let finding = Fifo::default().check(&record);
    assert_eq!(finding.code, Code::AbortedRead);
    assert!(finding.summary.contains("`enqueue 0 into k0` of process 0 was reported as failed"));
    assert!(finding.evidence.iter().any(|line| line.starts_with("reported as failed: ")));
}
