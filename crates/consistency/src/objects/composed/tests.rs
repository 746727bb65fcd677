//! Tests transactions on registers and sets that are read as a whole, with histories too long to try every
//! combination.

use proptest::prelude::*;

use super::super::tests::{Raw, Sample, all, history, raw};
use super::super::{Answer, Object, Op, evidence, models::*, oracle};
use crate::Budget;
use firedrill_testkit::records::cases;

/// A history in which every answer is correct.
fn legal<O: Sample>(object: &O, raw: &[Raw]) -> Vec<Op<O::Call>> {
    let raw: Vec<Raw> = raw.iter().map(|raw| Raw { lie: None, ..*raw }).collect();
    history(object, &raw, false)
}

fn long() -> impl Strategy<Value = Vec<Raw>> {
    proptest::collection::vec(raw(0.95, 1, 800), 200..400)
}

proptest! {
    #![proptest_config(cases(10))]

    #[test]
    fn long_histories_are_decided(raw in long()) {
        let registers = Registers { initial: Some(0) };
        let set = Set { is_read: true };
        let ops = legal(&registers, &raw);
        prop_assert_eq!(judge_registers(&registers, &ops, &mut all().with_proofs()), Answer::Yes);
        prop_assert_eq!(judge_set(&legal(&set, &raw), &mut all().with_proofs()), Answer::Yes);
    }
}

proptest! {
    #![proptest_config(cases(2_000))]

    /// Evidence relies on this: a legal history stays legal without an unobserved write.
    #[test]
    fn unobserved_writes_can_be_removed(raw in proptest::collection::vec(raw(0.75, 8, 14), 1..8)) {
        let registers = Registers { initial: Some(0) };
        let ops = legal(&registers, &raw);
        let calls: Vec<_> = ops.iter().map(|op| &op.call).collect();
        for (gone, _) in registers.unseen(&calls).iter().enumerate().filter(|(_, unseen)| **unseen) {
            let mut less = ops.clone();
            less.remove(gone);
            prop_assert_eq!(oracle::judge(&registers, &less), Answer::Yes, "{} of {:?}", gone, ops);
        }
    }
}

/// A hundred transactions, and one that reads a value which was overwritten long before.
#[test]
fn evidence_of_stale_read_is_small() {
    let registers = Registers::default();
    let op = |call, at: u64| Op { call, invoked: 10 * at, returned: Some(10 * at + 5) };
    let mut ops: Vec<Op<Vec<Access>>> = vec![];
    for at in 0..100_u64 {
        let value = Some(at as i64);
        ops.push(op(vec![Access::Write(1, value), Access::Write(2, value)], 2 * at));
        ops.push(op(vec![Access::Read(1, value), Access::Read(2, value)], 2 * at + 1));
    }
    ops.push(op(vec![Access::Read(1, Some(99)), Access::Read(2, Some(40))], 200));
    let judge = |ops: &[_], budget: &mut Budget| judge_registers(&registers, ops, budget);
    assert_eq!(judge(&ops, &mut all()), Answer::No(200));
    let found = evidence::find(&registers, &ops, 200, judge, all());
    assert!(found.is_minimal);
    assert_eq!(found.culprits.len(), 3, "{found:?}");
}
