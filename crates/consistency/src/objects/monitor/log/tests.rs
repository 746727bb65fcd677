//! Compares the monitor with trying every order of small logs, and with the search.

use proptest::prelude::*;

use super::super::super::models::{Log, judge_log};
use super::super::super::search::search;
use super::super::super::tests::{Sample, agrees, all, history, raw, some};
use super::super::super::{Answer, Budget, oracle};
use super::*;
use firedrill_testkit::records::cases;

impl Sample for Log {
    fn sample(&self, state: &Self::State, pick: u8, value: i64, lie: Option<i64>) -> LogCall {
        let mut values = vec![];
        let mut rest = state;
        while let Some((value, below)) = rest.pop() {
            values.insert(0, value);
            rest = below;
        }
        let from = (value % 4) as usize * usize::from(pick > 7);
        let read =
            |skip: usize| LogCall::From(from, values.iter().skip(from + skip).copied().collect());
        match (pick, lie) {
            (0..=2, _) => LogCall::Append(value, None),
            (3..=5, _) => LogCall::Append(value, Some(state.len() + lie.map_or(0, |_| 1))),
            (_, Some(lie)) if lie < 3 => read(1),
            (_, Some(lie)) => match read(0) {
                LogCall::From(from, mut values) => {
                    values.push(lie);
                    LogCall::From(from, values)
                }
                other => other,
            },
            (_, None) => read(0),
        }
    }
}

/// Removes the positions of appends with unknown outcome, since no client received them.
fn answered(mut ops: Vec<Op<LogCall>>) -> Vec<Op<LogCall>> {
    for op in ops.iter_mut().filter(|op| op.returned.is_none()) {
        if let LogCall::Append(_, place) = &mut op.call {
            *place = None;
        }
    }
    ops
}

proptest! {
    #![proptest_config(cases(3000))]

    #[test]
    fn logs(raw in some()) { agrees(&Log, &raw)?; }

    /// If each value is appended once, the monitor gives the same answer as trying every order, with the same first
    /// violation.
    #[test]
    fn monitored_logs(raw in some(), known: bool) {
        let ops = history(&Log, &raw, true);
        let ops = if known { ops } else { answered(ops) };
        let truth = oracle::judge(&Log, &ops);
        match judge(&ops) {
            Verdict::Linearizable => {
                prop_assert_eq!(truth, Answer::Yes, "{:?}", &ops);
                let order = order(&ops).expect("an order");
                prop_assert!(crate::objects::proof::holds(&Log, &ops, &order), "{order:?} of {:?}", &ops);
            }
            Verdict::Broken { at, exact: true } => {
                prop_assert_eq!(truth, Answer::No(at), "{:?}", &ops);
                prop_assert!(find_violation(&ops, at).is_some(), "{:?}", &ops);
            }
            Verdict::Broken { .. } => prop_assert!(matches!(truth, Answer::No(_)), "{:?}", &ops),
            Verdict::Undecided => prop_assert!(known, "{:?}", &ops),
        }
        prop_assert_eq!(judge_log(&ops, &mut all()), truth, "{:?}", ops);
    }

    #[test]
    fn monitor_matches_search_in_longer_histories(raw in proptest::collection::vec(raw(0.9, 60, 50), 15..50)) {
        let ops = answered(history(&Log, &raw, true));
        let expected = match search(&Log, &ops, &mut Budget::of_steps(30_000)) {
            Answer::Yes => Verdict::Linearizable,
            Answer::No(at) => Verdict::Broken { at, exact: true },
            Answer::GaveUp(_) | Answer::Unproven(_) => return Ok(()),
        };
        let result = judge(&ops);
        let is_consistent = match (result, expected) {
            (Verdict::Broken { exact: false, .. }, Verdict::Broken { .. }) => true,
            _ => result == expected,
        };
        prop_assert!(is_consistent, "{result:?}, not {expected:?}, of {ops:?}");
    }
}

#[test]
fn impossible_positions_are_violations() {
    let op = |call, invoked| Op { call, invoked, returned: Some(invoked + 1) };
    let append = op(LogCall::Append(5, None), 0);
    for (call, place) in [
        (LogCall::From(usize::MAX, vec![5, 5]), usize::MAX),
        (LogCall::Append(6, Some(usize::MAX)), usize::MAX),
        (LogCall::From(1, vec![5]), 1),
    ] {
        let ops = [append.clone(), op(call, 2)];
        let result = judge(&ops);
        assert!(matches!(result, Verdict::Broken { at: 1, exact: true }), "{result:?} of {ops:?}");
        let is_missing =
            matches!(find_violation(&ops, 1), Some(LogViolation::Missing { place: 0, .. }));
        assert!(
            is_missing || find_violation(&ops, 1) == Some(LogViolation::Beyond { by: 1, place }),
            "{ops:?}"
        );
    }
    let ops = [append, op(LogCall::From(usize::MAX, vec![]), 2)];
    assert_eq!(judge(&ops), Verdict::Linearizable);
}
