//! The findings for the recorded runs in `tests/deliveries`. The name of a run's folder starts with the expected code,
//! and its label `check` has the check.

use std::path::Path;

use crate::{Code, Finding, Spec};
use firedrill_record::history::deliveries::SubscriberEvent;
use firedrill_record::history::run::HISTORY_FILE;
use firedrill_record::history::{Call, Record};
use firedrill_testkit::records::{kill, ms, unknown};
use std::sync::Arc;

fn judged() -> Vec<(String, Finding)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../check/tests/deliveries");
    let mut folders: Vec<_> = root.read_dir().unwrap().map(|entry| entry.unwrap().path()).collect();
    folders.sort();
    let judge = |folder: &Path| {
        let run = Record::read(&folder.join(HISTORY_FILE)).unwrap();
        let check: Spec = serde_json::from_str(&run.header.labels["check"]).unwrap();
        (folder.file_name().unwrap().to_string_lossy().into_owned(), check.check(&run))
    };
    folders.iter().map(|folder| judge(folder)).collect()
}

pub(super) fn all() -> Vec<Finding> {
    judged().into_iter().map(|(_, finding)| finding).chain([shared_login()]).collect()
}

/// The message that no subscriber got was acknowledged by another connection of the drill.
fn shared_login() -> Finding {
    let mut run = recorded("lost-message--acknowledged-before-the-kill");
    let check: Spec = serde_json::from_str(&run.header.labels["check"]).unwrap();
    let lost = check.check(&run).operations[0];
    let Call::Append { key, message } = run.operations[lost as usize].call else {
        panic!("operation {lost} sent no message")
    };
    run.subscriptions.as_mut().map(Arc::make_mut).unwrap().acknowledged.push((key, message));
    check.check(&run)
}

#[test]
fn shared_login_points_to_direct_messages() {
    let finding = shared_login();
    assert_eq!(finding.code, Code::SharedLogin);
    assert!(finding.summary.contains("`conversations: direct`"), "{}", finding.summary);
}

#[test]
fn recorded_runs_have_their_code() {
    for (name, finding) in judged() {
        assert!(name.starts_with(&format!("{}--", finding.code)), "{name}: {finding:?}");
    }
}

#[test]
fn findings_have_their_data() {
    let all = judged();
    let find = |name: &str| &all.iter().find(|(other, _)| other.ends_with(name)).unwrap().1;
    let missed = find("skipped-on-resume");
    assert_eq!((missed.object.as_deref(), missed.fault), (Some("channel 0"), Some(0)));
    assert_eq!(missed.operations, [8]);
    for (name, figure, value) in [
        ("skipped-on-resume", "missing_deliveries", 1.0),
        ("acknowledged-before-the-kill", "lost_messages", 1.0),
        ("before-an-announced-gap", "missing_in_gaps", 2.0),
        ("resumed-after-a-kill", "lag_steady_p50_ms", 20.0),
        ("resumed-after-a-kill", "lag_faulted_max_ms", 410.0),
        ("back-in-time", "reconnect_ms", 870.0),
        ("no-backoff", "peak_connections_per_s", 22.0),
    ] {
        let found = find(name).figures[figure];
        assert!((found - value).abs() < 0.5, "{name}: {figure} is {found}");
    }
}

pub(super) fn recorded(name: &str) -> Record {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../check/tests/deliveries");
    Record::read(&root.join(name).join(HISTORY_FILE)).unwrap()
}

#[test]
fn reconnection_without_a_replay_is_no_pass() {
    let mut run = recorded("ok--resumed-after-a-kill");
    // The subscribers are away from 2 s to 2.5 s.
    for operation in &mut run.operations[8..10] {
        operation.outcome = unknown();
    }
    assert_eq!(code(&run, r#"{"delivery": {}}"#), Code::ResumeUntested);
    assert_eq!(code(&run, r#"{"delivery": {"guarantee": "at-most-once"}}"#), Code::Ok);
}

fn code(record: &Record, check: &str) -> Code {
    serde_json::from_str::<Spec>(check).unwrap().check(record).code
}

#[test]
fn later_fault_does_not_excuse_a_silence() {
    let mut run = recorded("ok--dead-connection-noticed-late");
    run.faults.push(kill(1, ms(4_900.0), ms(5_000.0)));
    assert_eq!(code(&run, r#"{"delivery": {"within": "1s"}}"#), Code::LateMessage);
}

#[test]
fn short_disconnection_during_a_fault_counts_on_its_own() {
    let mut run = recorded("ok--back-in-time");
    let closed = SubscriberEvent::Disconnected { reason: "too old".into(), is_local: false };
    let events = [(ms(3_500.0), closed), (ms(3_550.0), SubscriberEvent::Subscribed { node: None })];
    run.subscriptions.as_mut().map(Arc::make_mut).unwrap().subscribers[0].events.extend(events);
    assert_eq!(code(&run, r#"{"reconnect": {"within": "1s"}}"#), Code::Ok);
}

#[test]
fn channel_that_takes_no_more_messages_is_no_pass() {
    let mut run = recorded("ok--resumed-after-a-kill");
    run.operations[20..].iter_mut().for_each(|operation| operation.outcome = unknown());
    for subscriber in &mut run.subscriptions.as_mut().map(Arc::make_mut).unwrap().subscribers {
        subscriber.deliveries.truncate(10);
    }
    assert_eq!(code(&run, r#"{"delivery": {"within": "1s"}}"#), Code::TooShort);
}

#[test]
fn silence_at_the_end_is_no_pass_with_a_longer_limit() {
    let run = recorded("not-reconnected--stops-receiving-later");
    for text in
        [r#"{"delivery": {"guarantee": "at-most-once"}}"#, r#"{"reconnect": {"within": "5s"}}"#]
    {
        assert_eq!(code(&run, text), Code::TooShort, "{text}");
    }
}

#[test]
fn recorded_runs_are_described() {
    let describe = |(name, finding): &(String, Finding)| {
        let evidence = finding.evidence.first().filter(|line| !line.starts_with("lag "));
        let evidence = evidence.map(|line| format!("    {line}\n")).unwrap_or_default();
        format!("{name}\n    {}\n{evidence}", finding.summary.replace("; ", ";\n      "))
    };
    insta::assert_snapshot!(judged().iter().map(describe).collect::<String>(), @r"
    aborted-read--refused-message-arrives
        1 message received although refused;
          in all 31 acknowledged messages for 4 subscribers
        subscriber 0 (connected to n2) received the refused message 0-0-4 at 2.51 s; publisher 0 sent it via n2 at 2.10 s, refused: status 429 (during fault 1: kill n1)
    duplicate--with-exactly-once
        1 message received again by 1 subscriber;
          in all 32 acknowledged messages for 4 subscribers
        subscriber 0 (connected to n2) received message 0-0-3 again at 2.55 s; publisher 0 sent it via n2 at 1.60 s, acknowledged at 1.61 s (400 ms before fault 1: kill n1)
    late-message--connected-to-a-hanging-node
        3 messages later than 1s at 1 subscriber;
          in all 32 acknowledged messages for 4 subscribers
        subscriber 1 (connected to n2) received message 0-0-4 only at 4.50 s; publisher 0 sent it via n2 at 2.10 s, acknowledged at 2.11 s (during fault 1: kill n1)
    late-message--further-reconnections-do-not-excuse
        1 message later than 1s at 1 subscriber;
          in all 32 acknowledged messages for 4 subscribers;
          allowed: 1 message delayed by reconnections
        subscriber 0 (connected to n2) received message 0-0-4 only at 4.01 s; publisher 0 sent it via n2 at 2.10 s, acknowledged at 2.11 s (during fault 1: kill n1)
    late-message--overdue-before-the-fault
        1 message later than 1s at 1 subscriber;
          in all 32 acknowledged messages for 4 subscribers;
          allowed: 1 message delayed by reconnections
        subscriber 0 (connected to n2) received message 0-0-1 only at 2.51 s; publisher 0 sent it via n2 at 0.60 s, acknowledged at 0.61 s (1.40 s before fault 1: kill n1)
    late-message--silence-without-a-fault
        3 messages later than 1s at 1 subscriber;
          in all 32 acknowledged messages for 4 subscribers
        subscriber 1 (connected to n2) received message 0-0-10 only at 7.31 s; publisher 0 sent it via n2 at 5.10 s, acknowledged at 5.11 s (1.10 s after the heal of fault 1: kill n1)
    lost-message--acknowledged-before-the-kill
        1 message lost for all subscribers;
          in all 32 acknowledged messages for 4 subscribers
        subscriber 0 (connected to n1) and all others never received message 0-0-3; publisher 0 sent it via n2 at 1.60 s, acknowledged at 1.61 s (400 ms before fault 1: kill n1)
    lost-message--gap-without-history
        2 messages missing in gaps that no `history` fills (`announced_gaps` allows that);
          in all 32 acknowledged messages for 4 subscribers;
          allowed: 1 message delayed by reconnections
        subscriber 0 (disconnected from n1 at 2.00 s, back on n2 at 3.50 s) missed message 0-0-4 in an announced gap; publisher 0 sent it via n2 at 2.10 s, acknowledged at 2.11 s (during fault 1: kill n1)
    missed-message--after-an-announced-gap
        1 message missed by some: 1 delivery to 1 subscriber;
          in all 32 acknowledged messages for 4 subscribers;
          allowed: 1 message delayed by reconnections;
          1 announced gap with 2 deliveries missing
        subscriber 0 (connected to n2) never received message 0-0-9; publisher 0 sent it via n2 at 4.60 s, acknowledged at 4.61 s (600 ms after the heal of fault 1: kill n1)
    missed-message--before-an-announced-gap
        1 message missed by some: 1 delivery to 1 subscriber;
          in all 32 acknowledged messages for 4 subscribers;
          allowed: 1 message delayed by reconnections;
          1 announced gap with 2 deliveries missing
        subscriber 0 (connected to n1) never received message 0-0-1; publisher 0 sent it via n2 at 0.60 s, acknowledged at 0.61 s (1.40 s before fault 1: kill n1)
    missed-message--skipped-on-resume
        1 message missed by some: 1 delivery to 1 subscriber;
          in all 32 acknowledged messages for 4 subscribers
        subscriber 0 (disconnected from n1 at 2.00 s, back on n2 at 2.50 s) never received message 0-0-4; publisher 0 sent it via n2 at 2.10 s, acknowledged at 2.11 s (during fault 1: kill n1)
    missed-message--the-last-one
        1 message missed by some: 1 delivery to 1 subscriber;
          in all 32 acknowledged messages for 4 subscribers
        subscriber 3 (connected to n2) never received message 1-1-15; publisher 1 sent it via n2 at 7.85 s, acknowledged at 7.86 s (3.85 s after the heal of fault 1: kill n1)
    no-deliveries--nothing-before-the-fault
        subscriber 1 (connected to n2) of channel 0 received nothing before the first fault
    not-drained--interrupted
        the drill ended before the subscribers were drained
    not-drained--longer-limit-than-the-drain
        subscriber 3 (connected to n2) had not received message 1-1-15 at the end, but its 5s were not over;
          publisher 1 sent it via n2 at 7.85 s, acknowledged at 7.86 s (3.85 s after the heal of fault 1: kill n1)
    not-interrupted--fault-misses-the-subscribers
        no fault disconnected a subscriber or stopped its messages, so nothing shows that they can reconnect;
          inject a fault into the nodes that serve them
        fault 1: kill n1: 0 of 4 subscribers disconnected; subscriber 3 (connected to n2) received again last, after 370 ms
    not-reconnected--never-back
        1 subscriber did not receive all messages again after fault 1, limit 2s;
          at most 2 connections/s
        fault 1: kill n1: 2 of 4 subscribers disconnected; subscriber 0 (disconnected from n1 at 2.00 s) was not back; last error: n2: status 503
    not-reconnected--no-subscription-at-the-end
        1 subscriber never got back;
          in all 32 acknowledged messages for 4 subscribers;
          allowed: 12 messages missed by some: 12 deliveries to 1 subscriber
        subscriber 0 (disconnected from n1 at 2.00 s) never got back; last error: n2: status 503 (during fault 1: kill n1)
    not-reconnected--only-the-replay
        1 subscriber did not receive all messages again after fault 1, limit 2s;
          at most 2 connections/s
        fault 1: kill n1: 2 of 4 subscribers disconnected; subscriber 0 (disconnected from n1 at 2.00 s, back on n2 at 2.50 s) was not back; last error: n1: the server closed the connection
    not-reconnected--silent-after-a-few-messages
        1 subscriber did not receive all messages again after fault 1, limit 2s;
          at most 2 connections/s
        fault 1: kill n1: 2 of 4 subscribers disconnected; subscriber 0 (disconnected from n1 at 2.00 s, back on n2 at 2.50 s) was not back; last error: n1: the server closed the connection
    not-reconnected--stops-receiving-later
        1 subscriber stopped receiving;
          in all 32 acknowledged messages for 4 subscribers;
          allowed: 5 messages missed by some: 5 deliveries to 1 subscriber
        subscriber 0 (connected to n2) received none of the messages of channel 0 after 5.10 s (1.10 s after the heal of fault 1: kill n1)
    not-reconnected--subscribed-but-silent
        1 subscriber stopped receiving;
          in all 32 acknowledged messages for 4 subscribers;
          allowed: 12 messages missed by some: 12 deliveries to 1 subscriber
        subscriber 0 (connected to n2) received none of the messages of channel 0 after 2.50 s (during fault 1: kill n1)
    ok--announced-gap
        32 acknowledged messages delivered to 4 subscribers at least once, in each publisher's order, within 1s, except as allowed: 1 message delayed by reconnections;
          1 announced gap with 2 deliveries missing;
          lag p99: steady 20 ms, faulted 1.16 s, recovered 20 ms
        subscriber 0 (connected to n2) was notified of a gap at 3.50 s: $.limited (during fault 1: kill n1)
    ok--back-in-time
        all subscribers received again 870 ms after fault 1, limit 2s;
          at most 2 connections/s
        fault 1: kill n1: 2 of 4 subscribers disconnected; subscriber 2 (disconnected from n1 at 2.00 s, back on n2 at 2.50 s) received again last, after 870 ms
    ok--dead-connection-noticed-late
        32 acknowledged messages delivered to 4 subscribers at least once, in each publisher's order, within 1s, except as allowed: 4 messages delayed by reconnections;
          lag p99: steady 20 ms, faulted 2.91 s, recovered 910 ms
    ok--duplicate-with-at-least-once
        32 acknowledged messages delivered to 4 subscribers at least once, in each publisher's order, within 1s, except as allowed: 1 message received again by 1 subscriber;
          lag p99: steady 20 ms, faulted 410 ms, recovered 20 ms
    ok--interrupted-only-until-the-heal
        all subscribers received again 370 ms after the heal of fault 1, limit 2s;
          at most 0 connections/s;
          fault 1 disconnected no subscriber
        fault 1: kill n1: 0 of 4 subscribers disconnected; subscriber 3 (connected to n2) received again last, after 370 ms
    ok--limit-counts-from-the-reconnection
        32 acknowledged messages delivered to 4 subscribers at least once, in one order, within 1s, except as allowed: 8 messages delayed by reconnections;
          lag p99: steady 20 ms, faulted 2.91 s, recovered 910 ms
    ok--loss-with-at-most-once
        32 acknowledged messages delivered to 4 subscribers at most once, in each publisher's order, within 1s, except as allowed: 1 message missed by some: 1 delivery to 1 subscriber;
          lag p99: steady 20 ms, faulted 160 ms, recovered 20 ms
    ok--no-subscriber-disconnected
        32 acknowledged messages delivered to 4 subscribers at least once, in each publisher's order, within 1s;
          lag p99: steady 20 ms, faulted 20 ms, recovered 20 ms;
          no subscriber was disconnected
    ok--resumed-after-a-kill
        32 acknowledged messages delivered to 4 subscribers exactly once, in each publisher's order, within 1s;
          lag p99: steady 20 ms, faulted 410 ms, recovered 20 ms
    ok--unknown-outcome-may-be-missing
        31 acknowledged messages delivered to 4 subscribers at least once, in each publisher's order, within 1s;
          lag p99: steady 20 ms, faulted 410 ms, recovered 20 ms
    orders-differ--new-message-before-the-replay
        the subscribers of 1 channel disagree on the order;
          in all 32 acknowledged messages for 4 subscribers
        subscriber 1 (connected to n2) received message 0-0-4 before message 0-0-5 (during fault 1: kill n1)
    out-of-order--new-message-before-the-replay
        1 message out of the publisher's order at 1 subscriber;
          in all 32 acknowledged messages for 4 subscribers
        subscriber 0 (connected to n2) received message 0-0-4 at 2.70 s, after the later message 0-0-5; publisher 0 sent it via n2 at 2.10 s, acknowledged at 2.11 s (during fault 1: kill n1)
    phantom--damaged-text
        1 delivery of a text that was never sent;
          in all 32 acknowledged messages for 4 subscribers
        subscriber 1 (connected to n2) received a damaged text at 3.00 s; firedrill.log has the first one (during fault 1: kill n1)
    phantom--never-sent
        1 delivery of a text that was never sent;
          in all 32 acknowledged messages for 4 subscribers
        subscriber 1 (connected to n2) received message 0-7-7 at 3.00 s, which was never sent (during fault 1: kill n1)
    reconnect-storm--no-backoff
        subscribers tried 22 connections in one second, limit 10/s
        fault 1: kill n1: 2 of 4 subscribers disconnected; subscriber 2 (disconnected from n1 at 2.00 s, back on n2 at 2.50 s) received again last, after 870 ms
    reconnect-too-slow--back-after-three-seconds
        all subscribers received again 3.37 s after fault 1, limit 2s;
          at most 2 connections/s
        fault 1: kill n1: 2 of 4 subscribers disconnected; subscriber 2 (disconnected from n1 at 2.00 s, back on n2 at 5.00 s) received again last, after 3.37 s
    reconnect-too-slow--hanging-node
        all subscribers received again 2.50 s after fault 1, limit 2s;
          at most 2 connections/s
        fault 1: kill n1: 2 of 4 subscribers disconnected; subscriber 1 (connected to n2) received again last, after 2.50 s
    reconnect-too-slow--silence-before-a-disconnection
        all subscribers received again 2.52 s after an interruption at 5.10 s, limit 2s;
          at most 2 connections/s
        fault 1: kill n1: 3 of 4 subscribers disconnected; subscriber 1 (connected to n2) received again last, after 2.52 s
    reconnect-too-slow--silent-again-without-a-disconnection
        all subscribers received again 2.90 s after an interruption at 3.10 s, limit 2s;
          at most 2 connections/s
        fault 1: kill n1: 2 of 4 subscribers disconnected; subscriber 0 (connected to n2) received again last, after 2.90 s
    runner-busy--client-program-failed
        1 message missed by some: 1 delivery to 1 subscriber;
          in all 32 acknowledged messages for 4 subscribers;
          the runner or the client program was slow or failed, and may be the cause: use fewer subscribers, a lower rate or a faster machine
        subscriber 0 (disconnected from n1 at 2.00 s, back on n2 at 2.50 s) never received message 0-0-4; publisher 0 sent it via n2 at 2.10 s, acknowledged at 2.11 s (during fault 1: kill n1)
    runner-busy--late-during-a-stall
        1 message later than 1s at 1 subscriber;
          in all 32 acknowledged messages for 4 subscribers;
          the runner or the client program was slow or failed, and may be the cause: use fewer subscribers, a lower rate or a faster machine
        subscriber 1 (connected to n2) received message 0-0-15 only at 9.00 s; publisher 0 sent it via n2 at 7.60 s, acknowledged at 7.61 s (3.60 s after the heal of fault 1: kill n1)
    too-many-gaps--limit-zero
        1 announced gap with 2 deliveries missing, limit 0;
          in all 32 acknowledged messages for 4 subscribers;
          allowed: 1 message delayed by reconnections
        subscriber 0 (connected to n2) was notified of a gap at 3.50 s: $.limited (during fault 1: kill n1)
    too-short--no-message-after-the-fault
        subscriber 0 (disconnected from n1 at 2.00 s, back on n2 at 2.50 s) received no message from after 2.00 s, but too few were acknowledged on channel 0 to tell whether it is back
    too-uncertain--few-messages
        all subscribers received again 2.12 s after fault 1, limit 1s;
          at most 2 connections/s;
          too few messages were sent to tell: raise `rate`, or use fewer `keys`
        fault 1: kill n1: 2 of 4 subscribers disconnected; subscriber 0 (disconnected from n1 at 2.00 s, back on n2 at 2.15 s) received again last, after 2.12 s
    wrong-channel--message-of-another-channel
        1 message received on another channel;
          in all 32 acknowledged messages for 4 subscribers
        subscriber 1 (connected to n2) of channel 0 received message 1-1-5 of another channel at 3.00 s; publisher 1 sent it via n2 at 2.85 s, acknowledged at 2.86 s (during fault 1: kill n1)
    ");
}
