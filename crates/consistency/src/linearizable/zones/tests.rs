//! Compares the verdicts of zones with trying every order.

use proptest::prelude::*;

use super::super::fast_path::{FastVerdict, fast_path};
use super::super::gather::gather;
use super::super::tests::{as_record, distinct_run, oracle};
use super::*;
use crate::Budget;
use crate::objects::Answer;
use firedrill_testkit::records::cases;

/// Random operations that each set a different value.
fn unique_values(misses: u32) -> impl Strategy<Value = Vec<Op>> {
    let one = (0u32..9 + misses, 0u32..9, 0u64..24, 0u64..10, 0u8..5);
    proptest::collection::vec(one, 1..10).prop_map(|plans| {
        let n = plans.len() as u32;
        let op = |(i, (kind, pick, invoked, took, known))| {
            let written = i as u32 + 1;
            let other = pick % (n + 1);
            let action = match kind {
                0..=3 => Action::Read(other),
                4 | 5 => Action::Write(written),
                6..=8 => Action::Swap(other.max(1), written),
                _ => Action::Missed(other.max(1)),
            };
            let observes = matches!(action, Action::Read(_) | Action::Missed(_));
            Op {
                call: action,
                invoked,
                returned: (known > 0 || observes).then_some(invoked + took),
            }
        };
        plans.into_iter().enumerate().map(op).collect()
    })
}

/// The history up to the return of operation `at`. `itself`: whether that return is included.
fn until(ops: &[Op], at: usize, itself: bool) -> Vec<Op> {
    let end = (ops[at].returned.unwrap(), at);
    let invoked_ops = ops.iter().enumerate().filter(|(_, op)| op.invoked <= end.0);
    let cut = invoked_ops.map(|(i, op)| {
        let before = |t: &u64| (*t, i) < end || (itself && i == at);
        Op { returned: op.returned.filter(before), ..*op }
    });
    let answered =
        |op: &Op| op.returned.is_some() || matches!(op.call, Action::Write(_) | Action::Swap(..));
    cut.filter(answered).collect()
}

proptest! {
    #![proptest_config(cases(3000))]

    #[test]
    fn zones_match_brute_force_for_unique_values(ops in unique_values(0)) {
        let expected = oracle(&ops);
        let zones = judge(&ops);
        prop_assert_ne!(&zones, &Zones::Undecided, "{:?}", ops);
        prop_assert_eq!(zones == Zones::Linearizable, expected, "{:?}", ops);
        if let Zones::Broken(culprits) = zones {
            // Together with the operations that set the values they found, the culprits are illegal by themselves.
            let mut subset: Vec<Op> = culprits.iter().map(|op| ops[*op]).collect();
            subset.extend(ops.iter().enumerate().filter(|(i, op)| {
                let sets = matches!(op.call, Action::Write(_) | Action::Swap(..));
                sets && !culprits.contains(i)
            }).map(|(_, op)| Op { returned: None, ..*op }));
            prop_assert!(!oracle(&subset), "{:?} of {:?}", culprits, ops);
            let at = first_broken(&ops, culprits);
            prop_assert!(!oracle(&until(&ops, at, true)), "{} of {:?}", at, ops);
            prop_assert!(oracle(&until(&ops, at, false)), "{} of {:?}", at, ops);
        }
    }

    #[test]
    fn zones_are_right_about_failed_compare_and_set(ops in unique_values(3)) {
        match judge(&ops) {
            Zones::Linearizable => prop_assert!(oracle(&ops), "{:?}", ops),
            Zones::Broken(_) => prop_assert!(!oracle(&ops), "{:?}", ops),
            Zones::Undecided => {}
        }
        let result = super::super::judge(ops.clone(), &mut Budget::of_steps(1_000_000));
        prop_assert_eq!(result == Answer::Yes, oracle(&ops), "{:?}", ops);
    }

    /// The subset of operations becomes illegal at the same return as the whole history.
    #[test]
    fn fast_path_finds_the_first_violation(mut ops in unique_values(0)) {
        for op in &mut ops {
            if let Action::Swap(_, written) = op.call {
                op.call = Action::Write(written);
            }
        }
        let record = as_record(&ops);
        let Some((_, all)) = gather(&record).pop() else { return Ok(()) };
        match fast_path(all, None).1 {
            FastVerdict::Linearizable => prop_assert!(oracle(&ops), "{:?}", ops),
            FastVerdict::Undecided => prop_assert!(false, "{:?}", ops),
            FastVerdict::Broken(subset, indexes) => {
                let Zones::Broken(culprits) = judge(&subset) else { panic!("{subset:?} of {ops:?}") };
                let at = indexes[first_broken(&subset, culprits)] as usize;
                prop_assert!(!oracle(&until(&ops, at, true)), "{} of {:?}", at, ops);
                prop_assert!(oracle(&until(&ops, at, false)), "{} of {:?}", at, ops);
            }
        }
    }

    #[test]
    fn zones_accept_correct_runs(ops in distinct_run()) {
        prop_assert!(!matches!(judge(&ops), Zones::Broken(_)), "{:?}", ops);
    }
}
