//! Compares the check with a search of every order, and covers each kind of violation.

use proptest::prelude::*;

use super::*;
use firedrill_record::history::{Stage, Time};
use firedrill_testkit::records::cases;

#[derive(Debug, Clone, Copy)]
enum Action {
    Enqueue,
    Take(i64),
    Empty,
}

/// The operation, its start, its duration, and whether the outcome is known.
type Op = (Action, u64, u64, bool);

fn operations(ops: &[Op]) -> Vec<Operation> {
    let convert = |(id, (action, call, length, known)): (usize, &Op)| {
        let (queue_call, reply) = match action {
            Action::Enqueue => (Call::Enqueue { key: 0, element: id as i64 }, Reply::Done),
            Action::Take(value) => (Call::Dequeue { key: 0 }, Reply::Value(Some(*value))),
            Action::Empty => (Call::Dequeue { key: 0 }, Reply::Value(None)),
        };
        Operation {
            id: id as u64,
            process: id as u32,
            node: None,
            intended: Time(*call),
            invoked: Time(*call),
            returned: known.then_some(Time(call + length)),
            stage: Stage::Load,
            call: queue_call,
            outcome: if *known { Outcome::Ok(reply) } else { Outcome::Unknown("lost".into()) },
        }
    };
    ops.iter().enumerate().map(convert).collect()
}

/// Whether some order explains the operations, by trying all.
fn oracle(operations: &[Operation]) -> bool {
    let all: Vec<&Operation> = operations.iter().collect();
    proof::explains(&Queue, &ops(&all), u64::MAX).unwrap()
}

fn any_op() -> impl Strategy<Value = Op> {
    let action = prop_oneof![
        4 => Just(Action::Enqueue),
        4 => (0..6_i64).prop_map(Action::Take),
        1 => Just(Action::Empty),
    ];
    (action, 0..14_u64, 0..6_u64, prop::bool::weighted(0.8))
}

proptest! {
    #![proptest_config(cases(5000))]

    #[test]
    fn verdict_matches_brute_force(ops in proptest::collection::vec(any_op(), 1..8)) {
        let operations = operations(&ops);
        let expected = oracle(&operations);
        let all: Vec<&Operation> = operations.iter().collect();
        match Fifo::default().check_queue(&all) {
            QueueResult::Linearizable => {
                let (all, order) = (self::ops(&all), queue::order(&self::ops(&all)));
                prop_assert_eq!(proof::confirm(&Queue, &all, order.clone()), Ok(()), "{:?}: {:?}", all, order);
                prop_assert!(expected, "{ops:?}");
            }
            QueueResult::Broken(reason, culprits) => {
                prop_assert!(!expected, "{reason:?}: {ops:?}");
                let evidence_ops: Vec<Operation> = culprits.into_iter().cloned().collect();
                let is_explained = oracle(&evidence_ops);
                prop_assert!(!is_explained, "{reason:?}, by {evidence_ops:?}: {ops:?}");
            }
            QueueResult::Undecided(limit) => prop_assert!(false, "{limit:?}: {ops:?}"),
            QueueResult::Unproven(reason) => prop_assert!(false, "{reason}: {ops:?}"),
        }
    }
}

/// Returns why the queue is not linearizable; `Some(None)` if only a search found it.
fn violation(ops: &[Op]) -> Option<Option<QueueViolation>> {
    match Fifo::default().check_queue(&operations(ops).iter().collect::<Vec<_>>()) {
        QueueResult::Linearizable => None,
        QueueResult::Broken(reason, _) => Some(reason),
        QueueResult::Undecided(limit) => panic!("{limit:?}"),
        QueueResult::Unproven(reason) => panic!("{reason}"),
    }
}

#[test]
fn each_violation_is_identified() {
    let put = |at| (Action::Enqueue, at, 1, true);
    let take = |value, at| (Action::Take(value), at, 1, true);
    let two = [put(0), put(2)];
    let with = |more: &[Op]| violation(&[&two[..], more].concat());
    let by_monitor = |reason| Some(Some(reason));
    assert_eq!(with(&[take(0, 4), take(1, 6)]), None);
    assert_eq!(with(&[take(1, 4), take(0, 6)]), by_monitor(QueueViolation::Overtaken(0, 1)));
    assert_eq!(with(&[take(1, 4)]), by_monitor(QueueViolation::Skipped(0, 1)));
    assert_eq!(with(&[take(0, 4), take(0, 6)]), by_monitor(QueueViolation::Twice(0)));
    assert_eq!(with(&[take(9, 4)]), by_monitor(QueueViolation::Invented(9)));
    assert_eq!(
        violation(&[(Action::Enqueue, 5, 1, true), take(0, 1)]),
        by_monitor(QueueViolation::Early(0))
    );
    let empty = (Action::Empty, 4, 1, true);
    assert_eq!(with(&[empty]), by_monitor(QueueViolation::FoundEmpty(vec![0])));
    let long = (Action::Empty, 2, 6, true);
    assert_eq!(with(&[take(0, 4), long]), by_monitor(QueueViolation::FoundEmpty(vec![0, 1])));
    let others = [(Action::Enqueue, 4, 1, true), (Action::Enqueue, 6, 1, true)];
    let taken = [take(0, 4), take(1, 6), take(2, 8)];
    let all = [two, others].concat();
    let long = (Action::Empty, 2, 10, true);
    let held = by_monitor(QueueViolation::FoundEmpty(vec![0, 1, 2, 3]));
    assert_eq!(violation(&[&all[..], &taken, &[long]].concat()), held);
    // The first element is dequeued at the instant at which the second is enqueued, so the queue may be empty in
    // between.
    let touching = [put(0), (Action::Enqueue, 3, 1, true), take(0, 4), (Action::Empty, 3, 2, true)];
    assert_eq!(violation(&touching), None);
    // The dequeue of unknown outcome may have taken the first element.
    let lost = (Action::Empty, 3, 1, false);
    assert_eq!(with(&[lost, take(1, 6)]), None);
    let third = (Action::Enqueue, 4, 1, true);
    assert_eq!(with(&[third, lost, take(2, 6)]), Some(None));
    let late = (Action::Empty, 8, 1, false);
    assert_eq!(with(&[late, take(1, 6)]), Some(None));
    assert_eq!(with(&[lost, take(1, 6), take(0, 8)]), by_monitor(QueueViolation::Overtaken(0, 1)));
}

#[test]
fn element_of_a_failed_enqueue_is_reported_with_that_enqueue() {
    let mut record = firedrill_testkit::records::record("queue");
    record.operations = operations(&[(Action::Enqueue, 0, 1, true), (Action::Take(0), 2, 1, true)]);
    record.operations[0].outcome = Outcome::Fail("refused".into());
    let finding = Fifo::default().check(&record);
    assert_eq!(finding.code, Code::AbortedRead);
    assert!(finding.summary.contains("`enqueue 0 into k0` of process 0 was reported as failed"));
    assert!(finding.evidence.iter().any(|line| line.starts_with("reported as failed: ")));
}
