//! Tests the known results of Jepsen's own checker (the cases in its `kafka_test`).

use super::super::Anomaly::{self, *};
use super::{check_history, found};

/// The number of cases of each of these anomalies. Other anomalies are ignored.
fn counts(lines: &str, anomalies: &[Anomaly]) -> Vec<usize> {
    let all = found(&check_history(lines));
    let count = |anomaly: &Anomaly| all.iter().filter(|f| f.0 == *anomaly).map(|f| f.2).sum();
    anomalies.iter().map(count).collect()
}

fn count(lines: &str, anomaly: Anomaly) -> usize {
    counts(lines, &[anomaly])[0]
}

#[test]
fn offsets_conflict_if_both_sends_took_effect() {
    let sent = "0 t? s x 1 0 s y 1; 1 s x 2 0";
    assert_eq!(count(sent, InconsistentOffsets), 0);
    assert_eq!(count(&format!("{sent}; 2 p y 5:1"), InconsistentOffsets), 1);
}

#[test]
fn lost_writes_precede_the_last_read() {
    let consistent = "0 s x 1 0; 0 t s x 2 1 s x 4 3; 1 s? x 3; 2 p x 2:3";
    assert_eq!(count(consistent, LostWrite), 2);
    let overwritten = "0 s x 1 0; 0 t s x 2 0 s x 3 2; 2 p x 0:2 2:3";
    assert_eq!(count(overwritten, LostWrite), 1);
    let parts = "0 t? s x 1 s y 2 0; 1 s? y 3";
    assert_eq!(count(&format!("{parts}; 3 p y 1:3"), LostWrite), 0);
    assert_eq!(count(&format!("{parts}; 2 p x 0:1; 3 p y 1:3"), LostWrite), 1);
}

#[test]
fn poll_skip_requires_a_known_message() {
    let with = |one: &str, two: &str| {
        format!(
            "3 t? s x 1 s x 2 s x 3 s x 4 s x 7; 0 p x 1:1 2:2; 1 p x 3:3; {one} 0 p x 4:4; \
             {two} 2 s x 6 6; 0 p x 7:7"
        )
    };
    assert_eq!(count(&with("", ""), PollSkip), 2);
    assert_eq!(count(&with("0 u y;", "0 a? y;"), PollSkip), 0);
    assert_eq!(count(&with("0 u x y;", "0 a x y;"), PollSkip), 2);
}

#[test]
fn failed_poll_does_not_move_the_position() {
    let sent =
        "0 t s x 10 0 s x 11 1 s x 12 2 s x 13 3 s x 14 4 s x 15 5; 1 p x 0:10; 1 p! x 1:11 2:12";
    assert_eq!(check_history(&format!("{sent}; 1 p? x 1:11 2:12; 2 p x 0:10 1:11")).found.len(), 1);
    assert_eq!(count(&format!("{sent}; 1 p! x 3:13 4:14; 1 p x 5:15"), PollSkip), 2);
    assert_eq!(count(&format!("{sent}; 1 p? x 3:13 4:14"), PollSkip), 1);
}

#[test]
fn nonmonotonic_poll_requires_the_same_assignment() {
    let with = |turn: &str| {
        format!("0 t s x 1 s x 2 s x 3 s x 4; 0 p x 1:1 2:2 3:3; {turn} 0 p x 2:2 3:3 4:4")
    };
    assert_eq!(["", "0 u x y;", "0 a x y;"].map(|t| count(&with(t), NonmonotonicPoll)), [1, 1, 1]);
    assert_eq!(["0 u y;", "0 a y;"].map(|t| count(&with(t), NonmonotonicPoll)), [0, 0]);
}

#[test]
fn nonmonotonic_sends_use_offsets_from_reads() {
    let sent = "0 t s x 3 3 s x 4 4; 0 t s x 1 1 s x 2 2";
    assert_eq!(counts(sent, &[NonmonotonicSend, IntNonmonotonicSend]), [1, 0]);
    let inside = "0 t s x 3 3 s x 1 1; 0 t? s y 4 s y 2; 1 s? y 3; 2 p y 2:2 3:3 4:4";
    assert_eq!(count(inside, IntNonmonotonicSend), 2);
}

#[test]
fn polls_within_an_operation_are_checked() {
    let sent = "1 t? s x 1 s x 2 s x 4";
    let skips = format!("{sent}; 0 p x 1:1 4:4; 0 t p x 1:1 p x 4:4; 0 p x 2:2");
    assert_eq!(count(&skips, IntPollSkip), 2);
    let back = "0 t? s x 1 s x 2 s x 3; 0 p x 3:3 1:1; 0 t p x 2:2 3:3 p x 3:3";
    assert_eq!(count(back, IntNonmonotonicPoll), 2);
}

#[test]
fn duplicates_are_found_among_other_anomalies() {
    assert_eq!(count("0 s x 1 1; 1 s? x 2; 2 p x 2:2 3:1", Duplicate), 1);
    let lines: Vec<String> = (10..20).map(|v| format!("0 s x {v} 0; 1 p x 1:{v}")).collect();
    assert_eq!(counts(&lines.join(";"), &[Duplicate, InconsistentOffsets]), [10, 2]);
    // A failed poll reveals offsets, a failed send does not.
    assert_eq!(count("0 s x 10 1; 0 s! x 11 2; 1 p! x 11:10 12:11", Duplicate), 1);
}

#[test]
fn reading_a_failed_send_is_an_aborted_read() {
    assert_eq!(count("0 t! s x 2 s y 3; 1 p x 0:2", AbortedRead), 1);
}
