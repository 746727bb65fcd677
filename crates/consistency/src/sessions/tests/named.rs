//! Covers well-known violations, and which guarantees each one violates.

use super::{oracle, parse};
use crate::sessions::Guarantee::{self, *};
use crate::sessions::{Outcome, check};

/// Compares the verdicts of all guarantees with `violated`, and returns the operations that violate the first of these.
fn assert_violates(text: &str, violated: &[Guarantee]) -> Vec<usize> {
    let operations = parse(text);
    let all: Vec<_> = operations.iter().collect();
    let outcome_of = |g: &Guarantee| check(&all, *g);
    let found: Vec<Guarantee> =
        Guarantee::ALL.into_iter().filter(|g| outcome_of(g) != Outcome::Holds).collect();
    assert_eq!(found, violated, "{text}");
    for guarantee in Guarantee::ALL {
        assert_eq!(oracle::keeps(&operations, guarantee), !violated.contains(&guarantee));
    }
    match violated.first().map(outcome_of) {
        Some(Outcome::Violated { operations, .. }) => operations,
        _ => vec![],
    }
}

#[test]
fn stale_read_of_own_write_violates_read_your_writes() {
    let stale = assert_violates("1 w x 1; 1 w x 2; 1 r x 1", &[ReadYourWrites, Pram, Causal]);
    assert_eq!(stale, [0, 1, 2]);
    assert_eq!(assert_violates("1 w x 1; 1 r x -", &[ReadYourWrites, Pram, Causal]), [0, 1]);
    assert_violates("1 w x 5; 2 w x 7; 2 r x 5; 1 r x 7", &[ReadYourWrites, Pram, Causal]);
    // The other session's value may be the later one.
    assert_violates("1 w x 5; 2 w x 7; 2 r x 5", &[]);
}

#[test]
fn reads_that_go_back_violate_monotonic_reads() {
    let back =
        assert_violates("1 w x 1; 1 w x 2; 2 r x 2; 2 r x 1", &[MonotonicReads, Pram, Causal]);
    assert_eq!(back, [0, 1, 2, 3]);
    assert_violates("1 w x 1; 2 w x 2; 3 r x 1; 3 r x 2; 3 r x 1", &[MonotonicReads, Pram, Causal]);
    assert_violates("1 w x 1; 2 r x 1; 2 r x -", &[MonotonicReads, Pram, Causal]);
    let apart = "1 w x 1; 2 w x 2; 3 r x 1; 3 r x 2; 4 r x 2; 4 r x 1";
    assert_violates(apart, &[MonotonicReads, Pram, Causal]);
}

#[test]
fn missing_earlier_write_violates_monotonic_writes() {
    let missing =
        assert_violates("1 w x 1; 1 w y 2; 2 r y 2; 2 r x -", &[MonotonicWrites, Pram, Causal]);
    assert_eq!(missing, [0, 1, 2, 3]);
    let old = "1 w x 1; 1 w x 2; 1 w y 3; 2 r y 3; 2 r x 1";
    assert_eq!(assert_violates(old, &[MonotonicWrites, Pram, Causal]), [0, 1, 2, 3, 4]);
}

#[test]
fn missing_write_read_by_the_writer_violates_writes_follow_reads() {
    let missing = "1 w x 1; 2 r x 1; 2 w y 2; 3 r y 2; 3 r x -";
    assert_eq!(assert_violates(missing, &[WritesFollowReads, Causal]), [0, 1, 2, 3, 4]);
    assert_violates(
        "1 w x 1; 2 r x 1; 2 w y 2; 3 r y 2; 3 w z 3; 4 r z 3; 4 r x -",
        &[WritesFollowReads, Causal],
    );
    // The last value that process 2 read before its write precedes the value that process 3 read.
    assert_violates(
        "1 w x 1; 1 w x 2; 2 r x 1; 2 r x 2; 2 w y 3; 3 r y 3; 3 r x 1",
        &[WritesFollowReads, Causal],
    );
    let circle =
        assert_violates("1 r x 1; 1 w y 2; 2 r y 2; 2 w x 1", &[WritesFollowReads, Causal]);
    assert_eq!(circle, [0, 1, 2, 3]);
    // Both values that process 2 read before its write must be visible to process 3, in whatever order it read them.
    assert_violates(
        "1 w x 1; 1 w x 2; 2 r x 2; 2 r x 1; 2 w y 3; 3 r y 3; 3 r x 1",
        &[MonotonicReads, WritesFollowReads, Pram, Causal],
    );
}

#[test]
fn guarantees_may_hold_separately_but_not_together() {
    // Read-your-writes places each later write before the other session's earlier one, and monotonic-writes closes
    // the cycle.
    let all =
        assert_violates("1 w x 1; 1 w y 2; 2 w y 3; 2 w x 4; 1 r y 3; 2 r x 1", &[Pram, Causal]);
    assert_eq!(all, [0, 1, 2, 3, 4, 5]);
    // Process 3 learns of the first write through the read of process 2 and the session order of process 1.
    let all = assert_violates("1 w x 1; 1 w y 2; 2 r y 2; 2 w z 3; 3 r z 3; 3 r x -", &[Causal]);
    assert_eq!(all, [0, 1, 2, 3, 4, 5]);
}

#[test]
fn writes_read_earlier_stay_relevant() {
    assert_violates(
        "1 w y 1; 1 w x 2; 1 w z 3; 2 r z 3; 2 r y 1; 2 r x -",
        &[MonotonicWrites, Pram, Causal],
    );
    assert_violates(
        "1 w x 1; 2 w x 2; 3 w x 3; 1 r x 2; 4 r x 1; 4 r x 3; 3 r x 1",
        &[Pram, Causal],
    );
}

#[test]
fn writes_follow_reads_does_not_order_a_sessions_writes() {
    assert_violates(
        "1 w x 1; 1 w y 2; 2 r y 2; 2 w x 3; 3 r x 3; 3 w z 4; 4 r z 4; 4 r x 1",
        &[Causal],
    );
}

#[test]
fn pram_and_causal_require_convergence() {
    // Each session sees the other's write after its own, so the replicas never converge.
    let apart = "1 w x 1; 2 w x 2; 1 r x 2; 2 r x 1";
    assert_violates(apart, &[ReadYourWrites, Pram, Causal]);
    let agree = "1 w x 1; 2 w x 2; 1 r x 2; 2 r x 2";
    assert_violates(agree, &[]);
}

#[test]
fn guarantee_names_round_trip() {
    for guarantee in Guarantee::ALL {
        assert_eq!(Guarantee::from_name(guarantee.name()), Some(guarantee));
    }
    assert_eq!(Guarantee::from_name("linearizable"), None);
}
