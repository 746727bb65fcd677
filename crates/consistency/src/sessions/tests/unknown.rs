//! Covers operations of unknown outcome, failed operations, and histories that cannot be judged.

use super::random::check_history;
use super::{oracle, parse};
use crate::sessions::reason::{Reason, Undecided, Version};
use crate::sessions::{Guarantee, Outcome};
use firedrill_record::history::Time;

fn all(text: &str) -> Vec<bool> {
    let operations = parse(text);
    let result: Vec<bool> =
        Guarantee::ALL.iter().map(|g| check_history(&operations, *g) == Outcome::Holds).collect();
    let expected: Vec<bool> =
        Guarantee::ALL.iter().map(|g| oracle::keeps(&operations, *g)).collect();
    assert_eq!(result, expected, "{text}");
    result
}

fn kept(text: &str) {
    assert_eq!(all(text), [true; 6], "{text}");
}

fn violated(text: &str, guarantee: Guarantee) -> Vec<Reason> {
    match check_history(&parse(text), guarantee) {
        Outcome::Violated { reasons, .. } => reasons,
        other => panic!("{text}: {other:?}"),
    }
}

#[test]
fn unknown_write_counts_once_it_was_read() {
    kept("1 w? x 1; 2 r x -; 2 r x -");
    kept("1 w? x 1; 2 r x -; 2 r x 1");
    violated("1 w? x 1; 2 r x 1; 2 r x -", Guarantee::MonotonicReads);
    // A reader of the unknown write must also see the earlier writes of its process.
    violated("1 w x 1; 1 w? y 2; 2 r y 2; 2 r x -", Guarantee::MonotonicWrites);
}

#[test]
fn unknown_write_may_take_effect_after_later_operations() {
    kept("1 w? x 1; 1 r x -; 1 w x 3; 2 r x 3; 2 r x 1");
}

#[test]
fn unknown_compare_and_set_read_its_expected_value_if_it_happened() {
    kept("1 c? x 5 6; 2 r x -");
    assert_eq!(all("1 c? x 5 6; 2 r x 6"), [false; 6]);
    let reasons = violated("1 w x 5; 2 c? x 5 6; 3 r x 6; 3 r x 5", Guarantee::MonotonicReads);
    let swapped = Reason::Swapped(2, [5, 6].map(|value| Version { key: 0, value: Some(value) }));
    assert!(
        matches!(&reasons[..], [Reason::Overwritten { process: 3, .. }, last] if *last == swapped)
    );
    // The compare-and-set happened, because its value was read. Therefore the write that it read from happened, too.
    let chain = "1 w? x 5; 2 c? x 5 6; 3 r x 6; 3 r x -";
    assert_eq!(all(chain), [true, false, true, false, false, false]);
}

#[test]
fn reader_of_an_unknown_write_is_part_of_the_evidence() {
    let operations = parse("1 w x 5; 1 w x 7; 1 c? x 5 6; 2 r y -; 2 r x 6");
    let Outcome::Violated { operations, reasons } =
        check_history(&operations, Guarantee::ReadYourWrites)
    else {
        panic!()
    };
    assert_eq!(operations, [0, 1, 2, 4], "{reasons:?}");
}

#[test]
fn values_never_or_unsuccessfully_written_cannot_be_read() {
    let read = Version { key: 0, value: Some(1) };
    for guarantee in Guarantee::ALL {
        let failed = Reason::Failed { process: 2, read, writer: 1 };
        assert_eq!(violated("1 w! x 1; 2 r x 1", guarantee), [failed]);
        assert_eq!(violated("1 w y 1; 2 r x 1", guarantee), [Reason::NeverWritten(2, read)]);
        assert_eq!(violated("1 r x 1; 1 w x 1", guarantee), [Reason::WrittenLater(1, read)]);
    }
    kept("1 w! x 1; 1 w x 1; 2 r x 1");
}

#[test]
fn value_written_twice_is_undecided() {
    let twice = parse("1 w x 1; 2 w? x 1; 2 w y 1");
    for guarantee in Guarantee::ALL {
        let expected = Outcome::Undecided(Undecided::WrittenTwice(0, 1));
        assert_eq!(check_history(&twice, guarantee), expected);
    }
}

#[test]
fn overlapping_operations_of_a_process_are_undecided() {
    let mut operations = parse("1 w x 1; 2 w x 2; 1 r x 1");
    operations[0].returned = Some(Time(25));
    let Outcome::Undecided(why) = check_history(&operations, Guarantee::Causal) else { panic!() };
    assert!(matches!(why, Undecided::Overlap(1, _)), "{why:?}");
}

#[test]
fn operations_are_sorted_by_invocation_and_reported_by_input_index() {
    let mut operations = parse("1 w x 1; 1 w x 2; 1 r x 1");
    operations.reverse();
    let Outcome::Violated { operations, .. } =
        check_history(&operations, Guarantee::ReadYourWrites)
    else {
        panic!()
    };
    assert_eq!(operations, [0, 1, 2]);
    let mut swapped = parse("1 r x 1; 1 w x 2; 1 w x 1");
    swapped.reverse();
    swapped[0].invoked = Time(0);
    swapped[2].invoked = Time(20);
    swapped[0].returned = Some(Time(1));
    swapped[2].returned = Some(Time(21));
    assert_violated(&swapped);
}

fn assert_violated(operations: &[firedrill_record::history::Operation]) {
    let result = check_history(operations, Guarantee::ReadYourWrites);
    assert!(matches!(result, Outcome::Violated { .. }), "{result:?}");
}

#[test]
fn empty_history_satisfies_every_guarantee() {
    assert_eq!(check_history(&[], Guarantee::Causal), Outcome::Holds);
}
