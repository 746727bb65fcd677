//! Metamorphic tests of all history checkers: changes to a history that must preserve its verdict, that must keep a
//! valid history valid or an invalid one invalid, and that must make any history invalid.
//!
//! These tests need no oracle, because each checker is compared with itself. Valid histories come from a sequential
//! model, others from swapping calls in valid ones. `FIREDRILL_CASES=N` runs N histories for each object instead of
//! [`CASES`].
#![allow(clippy::unwrap_used, clippy::panic)]

mod history;
mod objects;
mod operations;
mod relations;
mod transactions;

use firedrill_check::check::Verdict;
use firedrill_check::check::isolation::Level;

use history::{End, Event, History, Rng, Subject, valid, with};
use relations::{Preserves, relations};

const CASES: u64 = 60;

/// Swaps two calls. In most cases nothing explains their results in the new places.
fn swap_calls<C: Clone>(rng: &mut Rng, history: &[Event<C>]) -> History<C> {
    let mut history = history.to_vec();
    let (a, b) = (rng.index(history.len()), rng.index(history.len()));
    let (one, other) = (history[a].call.clone(), history[b].call.clone());
    history[a].call = other;
    history[b].call = one;
    // Operations of unknown outcome that did not happen may now be necessary.
    let unknown = |e: &&mut Event<C>| matches!(e.end, End::Unknown { .. });
    history.iter_mut().filter(unknown).for_each(|e| e.end = End::Unknown { happened: true });
    history
}

/// Formats a history with one operation per line.
fn describe<C: std::fmt::Debug>(history: &[Event<C>]) -> String {
    let one = |e: &Event<C>| {
        let Event { client, call, from, to, end } = e;
        format!("\n  {from} to {to}, client {client}: {call:?}, {end:?}")
    };
    history.iter().map(one).collect()
}

/// Gives one successful operation an impossible result.
fn corrupted<S: Subject>(
    subject: &S,
    rng: &mut Rng,
    history: &[Event<S::Call>],
) -> Option<History<S::Call>> {
    let from = rng.index(history.len());
    let mut places = (0..history.len()).map(|i| (from + i) % history.len());
    places.find_map(|at| {
        if history[at].end != End::Ok {
            return None;
        }
        let call = subject.corrupted(&history[at].call)?;
        let mut history = history.to_vec();
        history[at].call = call;
        Some(history)
    })
}

/// Tests all relations on generated histories of a subject.
#[track_caller]
fn check_subject<S: Subject>(subject: &S) {
    let cases = std::env::var("FIREDRILL_CASES").ok().and_then(|n| n.parse().ok());
    let mut passed = 0;
    let mut failed = 0;
    let mut corrupted_count = 0;
    let mut undecided = 0;
    let cases = cases.unwrap_or(CASES);
    for case in 0..cases {
        let mut rng = Rng(case);
        let base = valid(subject, &mut rng);
        assert_ne!(subject.judge(&base), Verdict::Fail, "case {case}: valid:{}", describe(&base));
        if let Some(invalid) = corrupted(subject, &mut rng, &base) {
            assert_eq!(
                subject.judge(&invalid),
                Verdict::Fail,
                "case {case}: spoiled:{}",
                describe(&invalid)
            );
            check_relations(subject, &mut rng, case, &invalid, &mut undecided);
            corrupted_count += 1;
        }
        for calls in subject.invalid_sequences() {
            let invalid = with(&base, &calls);
            assert_eq!(
                subject.judge(&invalid),
                Verdict::Fail,
                "case {case}: wrong:{}",
                describe(&invalid)
            );
            check_relations(subject, &mut rng, case, &invalid, &mut undecided);
        }
        let other = swap_calls(&mut rng, &base);
        for history in [&base, &other] {
            match check_relations(subject, &mut rng, case, history, &mut undecided) {
                Verdict::Pass => passed += 1,
                Verdict::Fail => failed += 1,
                Verdict::Inconclusive => {}
            }
        }
    }
    // Inconclusive verdicts prove nothing, so there must be few. They can occur if a history becomes too large for a
    // search, or if the rest of a history has too little evidence.
    assert!(undecided <= 1 + cases / 100, "{undecided} became inconclusive, or ceased to be");
    assert!(passed > cases / 2, "{passed} of {} passed", 2 * cases);
    assert!(failed > cases / 10 || !subject.is_exact(), "{failed} of {} failed", 2 * cases);
    assert!(corrupted_count > cases / 2, "{corrupted_count} of {cases} were spoiled");
}

fn check_relations<S: Subject>(
    subject: &S,
    rng: &mut Rng,
    case: u64,
    history: &[Event<S::Call>],
    undecided: &mut u64,
) -> Verdict {
    let verdict = subject.judge(history);
    for (name, preserves, change) in relations::<S>() {
        let relevant = match preserves {
            Preserves::Verdict => true,
            Preserves::Valid => verdict == Verdict::Pass,
            Preserves::Invalid => verdict == Verdict::Fail,
        };
        let Some(other) = change(subject, rng, history) else { continue };
        if !relevant {
            continue;
        }
        let after = subject.judge(&other);
        if after != verdict && [after, verdict].contains(&Verdict::Inconclusive) {
            *undecided += u64::from(preserves != Preserves::Valid);
            continue;
        }
        let holds = after == verdict || preserves == Preserves::Valid && after != Verdict::Fail;
        assert!(
            holds,
            "case {case}: {name}: {verdict:?} became {after:?}:{}\nby{}",
            describe(history),
            describe(&other)
        );
    }
    verdict
}

macro_rules! subjects {
    ($($name:ident: $subject:expr;)*) => { $(#[test] fn $name() { check_subject(&$subject); })* };
}

subjects! {
    registers: operations::Registers { values: i64::MAX };
    registers_whose_values_recur: operations::Registers { values: 3 };
    locks: operations::Lock;
    queues: operations::Fifo;
    banks: operations::Bank;
    counters_of_a_drill: operations::Counter;
    sets_of_a_drill: operations::Set;
    queues_of_a_drill: operations::Queue;
    logs_of_a_drill: operations::Log;
    stacks: objects::Stack;
    priority_queues: objects::Priority;
    sets: objects::Set;
    growing_sets: objects::GrowingSet;
    counters: objects::Counter;
    texts_by_key: objects::Store;
    several_registers: objects::Registers;
    lists: transactions::Lists;
    lists_of_a_drill: transactions::DrillLists;
    registers_of_transactions: transactions::Registers { level: None };
    read_committed: transactions::Registers { level: Some(Level::ReadCommitted) };
    read_atomic: transactions::Registers { level: Some(Level::ReadAtomic) };
    causal: transactions::Registers { level: Some(Level::Causal) };
    snapshot_isolation: transactions::Registers { level: Some(Level::SnapshotIsolation) };
}
