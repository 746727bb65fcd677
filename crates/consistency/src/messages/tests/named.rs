//! Tests each anomaly separately.

use super::super::{Anomaly, Undecided, Verdict};
use super::{check_history, found};

/// The lines of the operations in the only case, which must be of this anomaly.
fn only(lines: &str, anomaly: Anomaly) -> Vec<u32> {
    let report = check_history(lines);
    assert_eq!(found(&report), [(anomaly, false, 1)], "{lines}: {report:?}");
    assert_eq!(report.verdict, Verdict::Violated);
    report.found[0].lines.clone()
}

fn excused(lines: &str, anomaly: Anomaly) {
    let report = check_history(lines);
    assert_eq!(found(&report), [(anomaly, true, 1)], "{lines}: {report:?}");
    assert_eq!(report.verdict, Verdict::Valid);
}

fn valid(lines: &str) {
    let report = check_history(lines);
    assert_eq!((found(&report), report.verdict), (vec![], Verdict::Valid), "{lines}");
}

#[test]
fn lost_write_precedes_a_message_that_was_read() {
    assert_eq!(only("0 s x 1 0; 0 s x 2 1; 1 a x; 1 p x 1:2", Anomaly::LostWrite), [2, 8]);
    // Messages after the last one that was read may still be read later.
    excused("0 s x 1 0; 0 s x 2 1; 1 p x 0:1", Anomaly::Unseen);
    excused("0 s x 1 0; 0 s x 2 -; 1 p x 0:1", Anomaly::Unseen);
    // A send of unknown outcome may not have taken effect, unless one of its messages was read.
    valid("0 s? x 1 0; 1 s x 2 1; 1 p x 1:2");
    only("0 t? s x 1 0 s y 5 0; 1 s x 2 1; 1 p x 1:2 y 0:5", Anomaly::LostWrite);
    // A message is not lost if any operation read it.
    valid("0 s x 1 0; 0 s x 2 1; 1 p? x 0:1; 2 p x 1:2");
}

#[test]
fn aborted_read_returns_a_failed_send() {
    assert_eq!(only("0 s! x 1; 1 p x 0:1", Anomaly::AbortedRead), [2, 4]);
    valid("0 s! x 1; 0 s x 1 0; 1 p x 0:1");
    valid("0 s x 1 0; 0 s! x 1; 1 p x 0:1");
    valid("0 s? x 1; 1 p x 0:1");
}

#[test]
fn phantom_was_never_sent() {
    assert_eq!(only("0 s x 1 0; 0 s y 2 0; 1 p x 0:1 y 0:2 1:1", Anomaly::Phantom), [6]);
}

#[test]
fn operation_must_not_read_its_own_sends() {
    assert_eq!(only("0 t s x 1 0 p x 0:1", Anomaly::PrecommittedRead), [2]);
}

#[test]
fn offset_has_one_message() {
    let both = "0 s? x 1; 3 s? x 2; 1 p x 0:1; 2 p x 0:2";
    assert_eq!(only(both, Anomaly::InconsistentOffsets), [6, 8]);
}

#[test]
fn message_has_one_offset() {
    assert_eq!(only("0 s x 1 0; 1 p x 0:1 1:1", Anomaly::Duplicate), [2, 4]);
}

#[test]
fn later_send_has_a_higher_offset() {
    assert_eq!(only("0 s x 1 1; 1 s x 2 0; 2 p x 0:2 1:1", Anomaly::RealtimeReorder), [2, 4]);
    assert_eq!(only("0 s x 1 1; 0 s x 2 0; 2 p x 0:2 1:1", Anomaly::NonmonotonicSend), [2, 4]);
    only("0 t s x 1 1 s x 2 0; 2 p x 0:2 1:1", Anomaly::IntNonmonotonicSend);
    // One earlier message is from the same process, the other one from another process and at a higher offset.
    let report = check_history("1 s x 1 1; 0 s x 2 2; 0 s x 3 0; 2 p x 0:3 1:1 2:2");
    let expected = [(Anomaly::RealtimeReorder, false, 1), (Anomaly::NonmonotonicSend, false, 1)];
    assert_eq!(found(&report), expected);
}

#[test]
fn later_send_is_compared_with_earliest_of_other_processes() {
    let report = check_history("1 s x 1 9; 1 s x 2 7; 2 s x 3 8; 1 s x 4 0; 3 p x 0:4 7:2 8:3 9:1");
    let expected = [(Anomaly::RealtimeReorder, false, 2), (Anomaly::NonmonotonicSend, false, 2)];
    assert_eq!(found(&report), expected);
}

#[test]
fn concurrent_sends_may_have_any_order() {
    let begin = "{:type :invoke :f :send :process 1 :value [[:send x 2]]}\n";
    let end = "{:type :ok :f :send :process 1 :value [[:send x [0 2]]]}\n";
    let text = format!("{begin}{}{end}{}", super::text("0 s x 1 1"), super::text("2 p x 0:2 1:1"));
    assert_eq!(super::check(&super::messages(&text)).verdict, Verdict::Valid);
}

#[test]
fn poll_returns_consecutive_messages() {
    let sent = "0 s x 1 0; 0 s x 2 3; 0 s x 3 7; 9 p x 0:1 3:2 7:3; ";
    assert_eq!(only(&format!("{sent} 1 p x 0:1 7:3"), Anomaly::IntPollSkip), [4, 10]);
    only(&format!("{sent} 1 p x 3:2 0:1"), Anomaly::IntNonmonotonicPoll);
    only(&format!("{sent} 1 p x 3:2 3:2"), Anomaly::IntNonmonotonicPoll);
    only(&format!("{sent} 1 t p x 0:1 p x 7:3"), Anomaly::IntPollSkip);
    valid(&format!("{sent} 1 p x 3:2 7:3"));
    valid(&format!("{sent} 1 pr x 0:1 7:3"));
}

#[test]
fn process_continues_at_its_position() {
    let sent = "0 s x 1 0; 0 s x 2 3; 0 s x 3 7; 9 p x 0:1 3:2 7:3; ";
    assert_eq!(only(&format!("{sent} 1 p x 0:1; 1 p x 7:3"), Anomaly::PollSkip), [4, 10, 12]);
    only(&format!("{sent} 1 p x 3:2; 1 p x 0:1"), Anomaly::NonmonotonicPoll);
    only(&format!("{sent} 1 p x 3:2; 1 p x 3:2"), Anomaly::NonmonotonicPoll);
    only(&format!("{sent} 1 a x; 1 p x 0:1; 1 a x y; 1 p x 7:3"), Anomaly::PollSkip);
    only(&format!("{sent} 1 p x 0:1; 1 a! y; 1 p x 7:3"), Anomaly::PollSkip);
    only(&format!("{sent} 1 p x 0:1; 1 u x; 1 a x; 1 p x 7:3"), Anomaly::PollSkip);
    // A failed poll does not change the position.
    valid(&format!("{sent} 1 p x 0:1; 1 p! x 3:2; 1 p x 3:2"));
    for turn in ["1 a y", "1 a? x", "1 u y", "1 z x", "1 c"] {
        valid(&format!("{sent} 1 p x 0:1; {turn}; 1 p x 7:3"));
        valid(&format!("{sent} 1 p x 7:3; {turn}; 1 p x 0:1"));
    }
    valid(&format!("{sent} 1 p x 0:1; 1 pr x 7:3"));
    excused(&format!("{sent} 1 u x; 1 p x 0:1; 1 p x 7:3"), Anomaly::PollSkip);
    excused(&format!("{sent} 1 u x; 1 p x 7:3; 1 p x 0:1"), Anomaly::NonmonotonicPoll);
}

#[test]
fn unread_logs_and_repeated_messages_are_undecided() {
    let undecided = |lines: &str| match check_history(lines).verdict {
        Verdict::Undecided(why) => why,
        other => panic!("{other:?}"),
    };
    assert_eq!(undecided("0 s x 1 0"), Undecided::NothingRead);
    let twice = Undecided::SentTwice { key: 0, value: 1, lines: [2, 4] };
    assert_eq!(undecided("0 s x 1 0; 1 s? x 1; 1 p x 0:1"), twice);
    valid("0 s x 1 0; 0 s y 1 0; 1 p x 0:1 y 0:1");
    assert_eq!(undecided("0 p x"), Undecided::NothingRead);
}

#[test]
fn all_cases_are_counted_and_a_few_are_described() {
    let sent: Vec<String> = (0..20).map(|i| format!("0 s x {i} {i}")).collect();
    let report = check_history(&format!("{}; 1 p x 19:19", sent.join(";")));
    assert_eq!(found(&report), [(Anomaly::LostWrite, false, 19)]);
    assert_eq!((report.found[0].cases.len(), report.found[0].lines.len()), (8, 9));
    assert_eq!((report.acknowledged, report.read), (20, 1));
}
