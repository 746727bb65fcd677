//! Compares each judge with trying every order, for small random histories with some wrong answers and some unknown
//! outcomes.

mod samples;

use proptest::prelude::*;
use samples::Rising;

use super::models::*;
use super::search::{alone, search};
use super::*;
use firedrill_testkit::records::cases;

pub(super) fn all() -> Budget {
    Budget::of_steps(STEPS)
}

/// A model that generates calls: `pick` and `value` choose the call, `lie` is a wrong answer.
pub(super) trait Sample: Object {
    fn sample(&self, state: &Self::State, pick: u8, value: i64, lie: Option<i64>) -> Self::Call;
}

/// The plan for a random operation: the call, its time, its length, the time at which it takes effect, and whether
/// its answer is wrong or its outcome unknown.
#[derive(Debug, Clone, Copy)]
pub(super) struct Raw {
    pub pick: u8,
    pub value: i64,
    pub call: u64,
    pub length: u64,
    pub effect: u64,
    pub lie: Option<i64>,
    pub known: bool,
    pub never: bool,
}

pub(super) fn raw(known: f64, true_to_false: u32, end: u64) -> impl Strategy<Value = Raw> {
    let lie = prop_oneof![true_to_false => Just(None), 1 => (-1..6_i64).prop_map(Some)];
    let completion = (prop::bool::weighted(known), any::<bool>());
    let when = (0..end, 0..7_u64, 0..7_u64);
    (0..10_u8, 0..6_i64, when, lie, completion).prop_map(
        |(pick, value, (call, length, effect), lie, (known, never))| {
            let effect = call + effect.min(length);
            Raw { pick, value, call, length, effect, lie, known, never }
        },
    )
}

/// The object's answers to these calls. `unique`: no value is put twice.
pub(super) fn history<O: Sample>(object: &O, raw: &[Raw], unique: bool) -> Vec<Op<O::Call>> {
    let mut order: Vec<usize> = (0..raw.len()).collect();
    order.sort_by_key(|i| raw[*i].effect);
    let mut state = object.first();
    let mut ops = vec![None; raw.len()];
    for i in order {
        let r = raw[i];
        let value_of = |i: i64| i / 7 * 7 + i * 5 % 7;
        let (value, lie) = if unique {
            (value_of(i as i64), r.lie.map(|lie| if lie < 0 { lie } else { value_of(lie) }))
        } else {
            (r.value, r.lie)
        };
        let call = object.sample(&state, r.pick, value, lie);
        if r.known || !r.never {
            state = object.apply(&state, &call).unwrap_or(state);
        }
        ops[i] = Some(Op { call, invoked: r.call, returned: r.known.then_some(r.call + r.length) });
    }
    ops.into_iter().flatten().collect()
}

pub(super) fn agrees<O: Sample>(object: &O, raw: &[Raw]) -> Result<(), TestCaseError>
where
    O::Call: std::fmt::Debug,
{
    let ops = history(object, raw, false);
    let truth = oracle::judge(object, &ops);
    prop_assert_eq!(search(object, &ops, &mut all()), truth, "{:?}", &ops);
    prop_assert_eq!(alone(object, &ops), [truth; 2], "{:?}", &ops);
    prop_assert_eq!(search(object, &ops, &mut all().with_proofs()), truth, "{:?}", ops);
    Ok(())
}

pub(super) fn some() -> impl Strategy<Value = Vec<Raw>> {
    proptest::collection::vec(raw(0.75, 8, 14), 1..8)
}

proptest! {
    #![proptest_config(cases(2000))]

    #[test]
    fn stacks(raw in some()) { agrees(&Stack, &raw)?; }
    #[test]
    fn queues(raw in some()) { agrees(&Queue, &raw)?; }
    #[test]
    fn priority_queues(raw in some(), smallest_first: bool) {
        agrees(&Priority { smallest_first }, &raw)?;
    }
    #[test]
    fn sets(raw in some(), is_read: bool) {
        agrees(&Set { is_read }, &raw)?;
        let ops = history(&Set { is_read }, &raw, false);
        let truth = oracle::judge(&Set { is_read }, &ops);
        prop_assert_eq!(judge_set(&ops, &mut all()), truth, "{:?}", ops);
        prop_assert_eq!(judge_set(&ops, &mut all().with_proofs()), truth, "{:?}", ops);
    }
    #[test]
    fn grow_only_sets(raw in proptest::collection::vec(raw(0.8, 12, 14), 1..8)) {
        // Only reads, and additions without an answer.
        let pick = |raw: &Raw| Raw { pick: if raw.pick < 4 { 0 } else { 7 }, ..*raw };
        let raw: Vec<Raw> = raw.iter().map(pick).collect();
        let ops = history(&Set { is_read: true }, &raw, false);
        let truth = oracle::judge(&Set { is_read: true }, &ops);
        // If the set is read as a whole, no search is needed.
        let is_read = ops.iter().any(|op| matches!(op.call, SetCall::All(_)));
        let steps = if is_read { 0 } else { STEPS };
        prop_assert_eq!(judge_set(&ops, &mut Budget::of_steps(steps)), truth, "{:?}", ops);
        for at in (0..ops.len()).filter(|at| find_set_violation(&ops, *at).is_some()) {
            prop_assert!(is_broken_by(&ops, truth, at), "{at} of {:?}", ops);
        }
    }
    #[test]
    fn counters(raw in some(), initial in -2..2_i64) {
        agrees(&Counter { initial }, &raw)?;
        let ops = history(&Counter { initial }, &raw, false);
        if let Some(out_of_bounds) = find_out_of_bounds(&Counter { initial }, &ops) {
            let truth = oracle::judge(&Counter { initial }, &ops);
            prop_assert!(is_broken_by(&ops, truth, out_of_bounds.at), "{:?}", ops);
        }
    }
    /// For counters that only go up, the sums agree whenever they decide, regardless of the number of unknown
    /// additions.
    #[test]
    fn sums_of_counters(raw in proptest::collection::vec(raw(0.6, 12, 14), 1..8)) {
        let ops = history(&Rising, &raw, false);
        let truth = oracle::judge(&Rising, &ops);
        let counter = Counter::default();
        match models::judge_sums(&counter, &ops, &mut all()) {
            Some(Answer::No(at)) => prop_assert!(is_broken_by(&ops, truth, at), "{:?}", ops),
            Some(answer) => prop_assert_eq!(answer, truth, "{:?}", ops),
            None => {}
        }
        if let Some(out_of_bounds) = find_out_of_bounds(&counter, &ops) {
            prop_assert!(is_broken_by(&ops, truth, out_of_bounds.at), "{:?}", ops);
        }
        prop_assert_eq!(judge_counter(&counter, &ops, &mut all()), truth, "{:?}", ops);
    }
    #[test]
    fn semaphores(raw in some(), initial in 0..2_u64) { agrees(&Semaphore { initial }, &raw)?; }
    #[test]
    fn locks(raw in some()) { agrees(&Mutex, &raw)?; }
    #[test]
    fn read_modify_writes(raw in some(), initial in 0..2_i64) {
        agrees(&Rmw { initial }, &raw)?;
        let ops = history(&Rmw { initial }, &raw, false);
        let truth = oracle::judge(&Rmw { initial }, &ops);
        prop_assert_eq!(judge_rmw(Rmw { initial }, &ops, &mut all()), truth, "{:?}", ops);
    }
    #[test]
    fn several_registers(raw in some(), initial in prop_oneof![Just(None), Just(Some(0))]) {
        let registers = Registers { initial };
        agrees(&registers, &raw)?;
        let ops = history(&registers, &raw, false);
        let truth = oracle::judge(&registers, &ops);
        prop_assert_eq!(judge_registers(&registers, &ops, &mut all()), truth, "{:?}", ops);
        prop_assert_eq!(judge_registers(&registers, &ops, &mut all().with_proofs()), truth, "{:?}", ops);
    }
    #[test]
    fn texts(raw in some()) { agrees(&Text, &raw)?; }

    /// If each value is put once, monitors agree. They always decide unless there is a take with an unknown value.
    #[test]
    fn monitored_stacks(raw in some(), takes: bool) { assert_monitor_matches_oracle(&Stack, &raw, takes)?; }
    #[test]
    fn monitored_priority_queues(raw in some(), smallest_first: bool, takes: bool) {
        assert_monitor_matches_oracle(&Priority { smallest_first }, &raw, takes)?;
    }

    #[test]
    fn monitors_match_the_search(
        raw in proptest::collection::vec(raw(0.95, 60, 50), 15..50),
        which in 0..3_u8,
    ) {
        match which {
            0 => assert_monitor_matches_search(&Priority { smallest_first: true }, &raw)?,
            _ => assert_monitor_matches_search(&Stack, &raw)?,
        }
    }

    /// Evidence relies on this: a legal history stays legal without a group.
    #[test]
    fn groups_can_be_removed(raw in some(), which in 0..4_u8) {
        match which {
            0 => assert_groups_removable(&Stack, &raw)?,
            3 => assert_groups_removable(&Queue, &raw)?,
            1 => assert_groups_removable(&Priority { smallest_first: false }, &raw)?,
            _ => assert_groups_removable(&Set { is_read: false }, &raw)?,
        }
    }

    /// The evidence is illegal by itself and minimal, and the history before it is legal.
    #[test]
    fn evidence_is_illegal_and_minimal(raw in some(), which in 0..3_u8) {
        match which {
            0 => assert_minimal_evidence(&Stack, &raw)?,
            1 => assert_minimal_evidence(&Priority { smallest_first: true }, &raw)?,
            _ => assert_minimal_evidence(&Set { is_read: false }, &raw)?,
        }
    }
}

/// Whether the history is in fact illegal at this return, since then or earlier.
fn is_broken_by<C>(ops: &[Op<C>], truth: Answer, at: usize) -> bool {
    let when = |at: usize| (ops[at].returned, at);
    matches!(truth, Answer::No(first) if when(first) <= when(at))
}

/// `takes`: whether takes of unknown outcome also have an unknown value.
fn assert_monitor_matches_oracle<O>(
    object: &O,
    raw: &[Raw],
    takes: bool,
) -> Result<(), TestCaseError>
where
    O: Sample + Container,
{
    let mut ops = history(object, raw, true);
    for op in ops.iter_mut().filter(|op| takes && op.returned.is_none()) {
        if matches!(op.call, ContainerCall::Take(_)) {
            op.call = ContainerCall::Take(Found::Unknown);
        }
    }
    let truth = oracle::judge(object, &ops);
    match object.monitor(&ops) {
        monitor::Verdict::Linearizable => prop_assert_eq!(truth, Answer::Yes, "{:?}", ops),
        monitor::Verdict::Broken { at, exact: true } => {
            prop_assert_eq!(truth, Answer::No(at), "{:?}", ops);
        }
        monitor::Verdict::Broken { exact: false, .. } => {
            prop_assert!(takes && matches!(truth, Answer::No(_)), "{:?}", ops);
        }
        monitor::Verdict::Undecided => {
            let unknown = |op: &Op<_>| op.call == ContainerCall::Take(Found::Unknown);
            prop_assert!(ops.iter().any(unknown), "{:?}", ops);
        }
    }
    let verdict = object.monitor(&ops);
    let both = monitor::with_search(verdict, &mut all(), |all| search(object, &ops, all));
    prop_assert_eq!(both, truth, "{:?}", ops);
    Ok(())
}

fn assert_monitor_matches_search<O: Sample + Container>(
    object: &O,
    raw: &[Raw],
) -> Result<(), TestCaseError> {
    let ops = history(object, raw, true);
    let expected = match search(object, &ops, &mut Budget::of_steps(300_000)) {
        Answer::Yes => monitor::Verdict::Linearizable,
        Answer::No(at) => monitor::Verdict::Broken { at, exact: true },
        Answer::GaveUp(_) | Answer::Unproven(_) => return Ok(()),
    };
    prop_assert_eq!(object.monitor(&ops), expected, "{:?}", ops);
    Ok(())
}

fn assert_groups_removable<O: Sample>(object: &O, raw: &[Raw]) -> Result<(), TestCaseError>
where
    O::Call: std::fmt::Debug,
{
    let raw: Vec<Raw> = raw.iter().map(|raw| Raw { lie: None, ..*raw }).collect();
    let ops = history(object, &raw, false);
    prop_assert_eq!(oracle::judge(object, &ops), Answer::Yes);
    for gone in ops.iter().filter_map(|op| object.group(&op.call)) {
        let mut less = ops.clone();
        less.retain(|op| object.group(&op.call) != Some(gone));
        prop_assert_eq!(oracle::judge(object, &less), Answer::Yes, "{:?} of {:?}", less, ops);
    }
    Ok(())
}

fn assert_minimal_evidence<O: Sample>(object: &O, raw: &[Raw]) -> Result<(), TestCaseError>
where
    O::Call: std::fmt::Debug,
{
    let ops = history(object, raw, false);
    let Answer::No(at) = oracle::judge(object, &ops) else { return Ok(()) };
    let judge = |ops: &[Op<O::Call>], budget: &mut Budget| search(object, ops, budget);
    let found = evidence::find(object, &ops, at, judge, all());
    prop_assert!(found.is_minimal);
    let subset: Vec<Op<O::Call>> = found.culprits.iter().map(|(_, op)| op.clone()).collect();
    prop_assert!(
        matches!(oracle::judge(object, &subset), Answer::No(_)),
        "{:?} of {:?}",
        subset,
        ops
    );
    for (_, gone) in &found.culprits {
        let group = object.group(&gone.call);
        let mut less = subset.clone();
        match group {
            Some(_) => less.retain(|op| object.group(&op.call) != group),
            None if object.observes(&gone.call) => less.retain(|op| op != gone),
            None => continue,
        }
        prop_assert_eq!(oracle::judge(object, &less), Answer::Yes, "{:?} of {:?}", less, subset);
    }
    let when = |op: &Op<O::Call>, i: usize| op.returned.map(|t| (t, i));
    let before = ops
        .iter()
        .enumerate()
        .filter(|(i, op)| when(op, *i).is_some_and(|subset| Some(subset) < when(&ops[at], at)));
    prop_assert_eq!(found.explained, before.count());
    Ok(())
}

#[test]
fn more_than_64_operations_in_flight_are_supported() {
    let up = |invoked| Op { call: CounterCall::Add(1), invoked, returned: Some(1_000) };
    let mut ops: Vec<_> = (0..200).map(up).collect();
    let read = |n, at| Op { call: CounterCall::Read(n), invoked: at, returned: Some(at + 1) };
    ops.extend([read(70, 300), read(199, 500), read(200, 2_000)]);
    assert_eq!(search(&Counter::default(), &ops, &mut all()), Answer::Yes);
    ops.push(read(198, 600));
    let result = search(&Counter::default(), &ops, &mut all());
    assert!(matches!(result, Answer::No(203)), "{result:?}");
}

/// A thousand additions and reads, about ten at a time. One in twenty has an unknown outcome.
#[test]
fn counters_with_many_unknown_amounts_are_decided() {
    let mut seed = 7_u64;
    let mut rng = |below: u64| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (seed >> 33) % below
    };
    let raw: Vec<Raw> = (0..1_000_u64)
        .map(|i| {
            let call = 4 * i;
            let length = 10 + rng(60);
            let pick = rng(10) as u8;
            let value = rng(6) as i64;
            let effect = call + rng(length);
            let known = rng(20) > 0;
            let never = rng(2) > 0;
            Raw { pick, value, call, length, effect, lie: None, known, never }
        })
        .collect();
    let ops = history(&Rising, &raw, false);
    let counter = Counter::default();
    assert!(matches!(search(&counter, &ops, &mut Budget::of_steps(500_000)), Answer::GaveUp(_)));
    assert_eq!(judge_counter(&counter, &ops, &mut all()), Answer::Yes);
    // The last read returns more than all additions together.
    let mut altered = ops.clone();
    let is_read = |op: &Op<_>| matches!(op.call, CounterCall::Read(_)) && op.returned.is_some();
    let last = altered.iter().rposition(is_read).unwrap();
    altered[last].call = CounterCall::Read(1_000_000);
    assert_eq!(judge_counter(&counter, &altered, &mut all()), Answer::No(last));
}

#[test]
fn search_names_the_operation_where_it_gave_up() {
    // 2^40 sums are possible, but not this one.
    let one = |v: u64| Op { call: CounterCall::Add(1_i64 << v), invoked: 5, returned: Some(9 + v) };
    let mut ops = vec![Op { call: CounterCall::Read(0), invoked: 0, returned: Some(1) }];
    ops.extend((0..40).map(one));
    ops.push(Op { call: CounterCall::Read(-1), invoked: 5, returned: Some(7) });
    let mut budget = Budget::of_steps(100_000);
    assert_eq!(search(&Counter::default(), &ops, &mut budget), Answer::GaveUp(41));
    assert_eq!(budget.steps, 0);
    // The same with unknown additions and an odd sum.
    let one = |by: i64, returned| Op { call: CounterCall::Add(by), invoked: 5, returned };
    let mut ops: Vec<_> = (1..40).map(|v| one(1 << v, Some(9))).collect();
    ops.extend([one(2, None), one(4, None)]);
    ops.push(Op { call: CounterCall::Read((1 << 39) + 1), invoked: 5, returned: Some(7) });
    let result = judge_counter(&Counter::default(), &ops, &mut Budget::of_steps(100_000));
    assert!(matches!(result, Answer::GaveUp(_)), "{result:?}");
}
